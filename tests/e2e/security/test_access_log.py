# SPDX-License-Identifier: Apache-2.0
"""The access log: what gateways record, who can read or change it, and how its gaps show. LOG-1 to LOG-11"""

import collections
import difflib
import itertools
import json
import random
import re
import shlex
import socket
import subprocess
import unittest

from cluster import BUILD, HANG_S, OK, REFUSED, USAGE, run
from gateway import Connection, Error, Gateway, request, tls_context
from oracle import SERVER, start_redis
from redis_forms import FAMILIES, Draw
from shared_keys import MixedLoad
from test_clients import ClientsCase
from world import digest

LOG_SPACE = b"\xff\xff\xfe\x00\x9d\x41\xc7\x1c\x11"
ATTESTED = """  - role: gateway
    evidence: |
      version: 1
      software:
        mrenclave: [{}]
"""
CALL = "return redis.pcall(unpack(ARGV))"


def brief(events):
    return [" ".join(str(e[name]) for name in ("user", "method", "command", "key", "outcome") if name in e)
            + ("" if e.get("context", "toplevel") == "toplevel" else " in " + e["context"]) for e in events]


def by_command(uses):
    """The order of the commands, and the keys of each. Redis lists some destinations first."""
    return [f"{command} {sorted({key for _, key, _ in group})}" for command, group in itertools.groupby(uses, lambda use: use[::2])]


class LogCase(ClientsCase):
    """The tests of a class share a cluster, and each sees the log from where it began."""

    maxDiff = None

    def set_log(self, mapping, edit=lambda policy: policy, *options):
        shown = run("avocado", "policy", "show", "--dir", self.cluster.dir).stdout.decode()
        policy = re.sub(r"(?m)^access_log:.*\n", "", re.sub(r"(?m)^policy: (\d+)", lambda m: f"policy: {int(m[1]) + 1}", shown))
        path = self.cluster.base / "next.yaml"
        path.write_text(edit(policy) + (f"access_log: {mapping}\n" if mapping else ""))
        self.expect(run("avocado", "policy", "set", path, "--dir", self.cluster.dir, *options), OK)

    def read(self, *words, after=None):
        done = self.expect(self.cluster.avocado("audit", "--json", "--after", after or self.cursor, *words), OK)
        return [json.loads(line) for line in done.stdout.splitlines()]

    def connect(self, gateway):
        """On a busy machine a gateway may start without the CAS's answer, and then knows nothing of the log."""
        self.eventually("the gateway has the access list", lambda: "can log in here" in gateway.log.read_text())
        return self.enterContext(gateway.connect())

    def crash(self):
        self.gateway.kill()
        self.gateway.log.write_text("")
        self.redis = self.connect(self.gateway.start())

    def begin(self, mapping, *options):
        self.set_log(mapping)
        self.cursor = ["start", *(e["cursor"] for e in self.read(after="start"))][-1]
        self.gateway = self.enterContext(Gateway(self.cluster, *options))
        self.redis = self.connect(self.gateway)
        self.new_events()

    def fill(self, redis):
        for size in 50000, 5000, 500, 50:
            next(i for i in range(10**6) if redis("SET", f"fill:{size}:{i}", "x" * size) != "OK")

    def new_events(self, *others):
        """The events since the last call. A gateway writes in order, so an administrative command marks their end."""
        def has_marks():
            events[:] = self.read()
            return sum(e.get("command") == "acl|users" for e in events) == 1 + len(others)

        events = []
        for redis in self.redis, *others:
            redis("ACL", "USERS")
        self.eventually("the log has the marks", has_marks)
        self.cursor = events[-1]["cursor"]
        return [e for e in events if e.get("command") != "acl|users"]


class Engines(LogCase):
    def test_each_use_at_any_engine_is_recorded_once_and_in_order(self):
        self.begin('{size: 64MiB, prefixes: ["card:"]}', "--threads", 6, "--scaling", "shuffle")
        links, keys = [self.connect(self.gateway) for _ in range(6)], []
        wanted = self.redis.info("avocado_connections_moved") + 200

        def has_moved():
            for redis in links * 10:
                keys.extend([f"card:{len(keys)}"] * 2)
                self.assertEqual(redis.pipeline(f"SET {keys[-2]} 1", f"GET {keys[-1]}"), ["OK", b"1"])
            return self.redis.info("avocado_connections_moved") >= wanted

        self.eventually("connections move", has_moved)
        self.assertEqual([e.get("key") for e in self.new_events() if e.get("method") is None], keys)


class Recording(LogCase):
    def test_logins_refusals_and_named_keys_but_no_secret(self):
        password = self.ordered("add", "shop", "--password", "--prefix", "card:", "--prefix", "cart:", "--deny", "del")["password"]
        self.begin('{size: 16MiB, prefixes: ["card:"]}')
        shop = self.enterContext(self.gateway.connect())
        shop.pipeline("AUTH shop secret-guess", f"AUTH {password} shop", f"HELLO 3 AUTH shop {password}",
                      "SET card:1 secret-value", "SET cart:1 x", "GET other", "DEL cart:1", "LPUSH card:1 secret-value",
                      "MGET cart:1 card:1 card:2", "CONFIG SET requirepass secret-value", "secret-typo", "SCAN 0",
                      "MULTI", "HGETALL card:3", "INCR card:1", "PING", "GET card:4", "EXEC",
                      "MULTI", "HGETALL card:3", "LRANGE card:1 0 -1", "GET card:4", "EXEC", "MULTI", "GET card:5", "DISCARD",
                      "RPUSH cart:ids 7", "SORT cart:ids GET card:*")
        shop("EVAL", "redis.pcall('get', 'other') return redis.error_reply(redis.call('get', 'card:1'))", 0)
        self.redis.pipeline("SELECT 2", "FLUSHDB", "GET card:1")
        events = self.new_events()
        self.assertEqual(brief(events), [
            "default local ok", "shop password denied", "None password denied", "shop password ok",
            "shop set card:1 ok", "shop get denied", "shop del denied", "shop lpush card:1 error",
            "shop mget card:1 ok", "shop mget card:2 ok", "shop config|set error", "shop scan ok",
            *["shop hgetall card:3 ok in multi", "shop incr card:1 error in multi", "shop get card:4 ok in multi"],
            *["shop hgetall card:3 ok in multi", "shop lrange card:1 error in multi", "shop get card:4 ok in multi"],
            "shop sort card:7 ok", "shop get denied in script", "shop get card:1 ok in script",
            "default flushdb ok", "default get card:1 ok"])
        self.assertEqual({e["address"] for e in events[:-2]}, {"127.0.0.1:%d" % shop.socket.getsockname()[1]})
        self.assertEqual([e["db"] for e in events[-3:]], [0, 2, 2])
        self.assertNotRegex(json.dumps(events), f"secret|other|cart|{password}")
        self.assertEqual(brief(self.read("--user", "shop", "--outcome", "ok", "--prefix", "card:1", "--command", "GET",
                                         "--address", "127.0.0.1", "--since", "1h", after=events[0]["cursor"])),
                         ["shop get card:1 ok in script"])
        self.assertEqual(brief(self.read("--outcome", "denied", "--command", "get", after=events[0]["cursor"])),
                         ["shop get denied", "shop get denied in script"])

        self.set_log(None)
        self.eventually("the gateway stops recording", lambda: [e for e in self.read() if e["event"] == "stop"])
        self.redis("GET", "card:1")
        self.gateway.stop()
        self.assertEqual([e["event"] for e in self.read()], ["stop"])

    def test_a_stranger_is_summed_up_and_a_probe_is_no_refusal(self):
        self.begin('{size: 16MiB, prefixes: ["card:"]}')
        gateway = self.enterContext(Gateway(self.cluster, "--client-certificates", "optional", tls=True))
        second = self.connect(gateway)
        self.new_events(second)
        stranger = self.enterContext(gateway.connect(tls_context(gateway.cert)))
        self.assertEqual(stranger("PING").code, "NOAUTH")
        socket.create_connection(("127.0.0.1", gateway.tls_port)).close()
        stranger.pipeline(*[f"GET card:{'x' * 900}"] * 2000)

        def has_all():
            second("ACL", "USERS")  # Summaries wait for a block.
            events[:] = self.read("--outcome", "denied", "--prefix", "card:", "--address", "127.0.0.1")
            return sum(e.get("count", 1) for e in events) == 2000

        events = []
        self.eventually("the log counts every refusal", has_all)
        self.assertEqual(self.read("--outcome", "denied"), events)
        self.assertLess(len(events), 100)
        self.assertEqual({(e["command"], e["address"]) for e in events}, {("get", "127.0.0.1:%d" % stranger.socket.getsockname()[1])})
        self.assertLessEqual(events[-1]["from"], events[-1]["until"])
        self.assertEqual(self.read("--command", "set"), [])

    def test_a_gateway_that_cannot_know_of_the_log_is_not_served(self):
        self.begin('{size: 16MiB, prefixes: ["card:"]}')
        self.redis("SET", "card:1", "4111")
        yaml = self.added("plain", "--all")
        yaml.write_text(yaml.read_text() + "cas: none\n")
        user = {"user": "default", "uid": "own", "client": yaml, "timeout_ms": 500}
        with Gateway(self.cluster, users=[user]) as gateway, gateway.connect() as redis:
            self.eventually("it says why", lambda: "the access log is on" in gateway.log.read_text())
            self.assertIsInstance(redis("GET", "card:1"), Error)
            self.set_log(None)
            self.eventually("it is served without the log", lambda: redis("GET", "card:1") == b"4111")

    def test_keys_stay_text(self):
        self.begin('{size: 16MiB, prefixes: [""]}')
        before = self.cursor
        for key in b"a\n2027 login user=root\x1b[2J\x7f\xc2\x9b\xe2\x80\xae", b"\xff\x00", b"", b"k" * 5000:
            self.redis("GET", key)
        events = self.new_events()
        self.assertEqual([(e.get("key"), e.get("key_hex"), e.get("key_length")) for e in events],
                         [("a\n2027 login user=root\x1b[2J\x7f\x9b\u202e", None, None), (None, "ff00", None), ("", None, None),
                          ("k" * 1024, None, 5000)])
        for form in [], ["--json"]:
            text = self.cluster.avocado("audit", "--after", before, "--command", "get", *form).stdout
            self.assertRegex(text, rb"\A([ -~]*\n){4}\Z")
        self.assertNotIn(b" user=root", self.cluster.avocado("audit", "--after", before).stdout)

    @unittest.skipUnless(SERVER, "takes redis-tools")
    def test_it_names_the_commands_and_keys_that_monitor_shows_on_redis(self):
        """redis-cli sends the same random commands to both. Redis itself says which arguments are keys."""
        self.begin('{size: 16MiB, prefixes: [""]}')
        oracle, rng, lines = start_redis(self), random.Random(1), []
        draw = Draw(rng, list(FAMILIES), 0)
        for _ in range(500):
            commands = [draw.command() for _ in range(rng.choice([1, 4]))]
            # If the count of keys is wrong, no key is used, and it is arbitrary which arguments pass for keys.
            commands = [words for words in commands if not re.match("ERR (Unbalanced|at least 1 input|syntax)", str(oracle(*words)))]
            lines += rng.choice([commands, [["multi"], *commands, ["exec"]], [["eval", CALL, 1, "tag", *words] for words in commands]])
        oracle("FLUSHALL")
        path = oracle.socket.getpeername()
        monitor = self.enterContext(Connection(socket.socket(socket.AF_UNIX)))
        monitor.socket.settimeout(HANG_S)
        monitor.socket.connect(path)
        self.assertEqual(monitor("MONITOR"), "OK")
        self.redis("FLUSHALL")
        self.new_events()
        for target in ["-s", path], ["-p", str(self.gateway.port)]:
            subprocess.run(["redis-cli", *target, "--pipe"], input=b"".join(request(*words) for words in lines),
                           capture_output=True, timeout=HANG_S)

        oracle("ECHO", "the end")
        shown = [(" lua]" in line, shlex.split(line.partition("] ")[2]))
                 for line in itertools.takewhile(lambda line: '"the end"' not in line, iter(monitor.reply, None))]
        wanted = []
        for is_in_script, words in shown:
            keys = oracle("COMMAND", "GETKEYS", *words)
            if not isinstance(keys, Error):
                wanted += [(words[0].lower(), key.decode(), is_in_script) for key in keys]
        self.assertGreater(len({name for name, _, _ in wanted}), 100)
        # Only the log has the keys that SORT reads by a pattern, and MOVE's key in the other database.
        recorded = [(e["command"].partition("|")[0], e["key"], e["context"] == "script") for e in self.new_events()
                    if "key" in e and not re.fullmatch(r"sort(_ro)? [wo].*|move .* 1", "{command} {key} {db}".format(**e))]
        self.assertEqual(list(difflib.unified_diff(by_command(wanted), by_command(recorded), n=1)), [])

    def test_forwarded_commands_are_recorded_once(self):
        self.begin('{size: 16MiB, prefixes: ["a/"]}')
        other = self.enterContext(Gateway(self.cluster))
        second = self.connect(other)
        with MixedLoad(self, [self.gateway.connect, other.connect]) as load:
            load.until("they forward", lambda: self.redis.info("avocado_forwarded") + second.info("avocado_forwarded") > 100)
        counts = collections.Counter((e["command"], e["context"], e["outcome"]) for e in self.new_events(second) if "key" in e)
        self.assertEqual(counts, {("pexpire", "script", "ok"): 1} | {(name, context, "ok"): sum(load.cycles) for name, context in (
            ("lpush", "toplevel"), ("brpop", "toplevel"), ("eval", "toplevel"), ("incr", "script"), ("rpush", "multi"), ("incr", "multi"))})

    def test_only_its_own_right_reads_it_and_nobody_changes_it(self):
        self.begin("{size: 16MiB}")
        almighty, siem = self.added("almighty", "--all"), self.added("siem", "audit:")
        backup, export = self.cluster.base / "backup", self.cluster.base / "export"
        self.redis.__exit__()
        self.gateway.stop()
        before = self.read(after="start")
        self.expect(run("avocado", "--cluster", almighty, "audit"), REFUSED, "audit:")
        self.expect(run("avocado", "--cluster", siem, "audit"), OK, "login")
        self.expect(run("avocado", "--cluster", siem, "get", "key"), REFUSED)
        self.expect(self.cluster.avocado("audit", "--after", "12"), USAGE, "cursor")
        first = (LOG_SPACE + bytes(8)).hex()
        self.expect(run("avocado", "--cluster", almighty, "get", "--key-hex", first), REFUSED)
        for yaml in almighty, siem, self.cluster.yaml:
            for words in ["del", first], ["put", first, "x"], ["expire", first, "1ms"]:
                self.expect(run("avocado", "--cluster", yaml, words[0], "--key-hex", *words[1:]), REFUSED)

        self.expect(self.cluster.avocado("put", "key", "value"), OK)
        self.expect(self.cluster.avocado("backup", backup), OK)
        saved = self.expect(self.cluster.avocado("audit", "--json", "--backup", backup), OK).stdout
        self.assertEqual([json.loads(line) for line in saved.splitlines()], before)
        elsewhere = ("avocado", "--cluster", self.cluster.base / "none.yaml", "audit", "--json", "--backup", backup,
                     "--key", self.cluster.dir / "recovery.key")
        self.assertEqual(self.expect(run(*elsewhere), REFUSED, "--ca", "--any-signer").stdout, b"")
        for trust in ["--ca", self.cluster.dir / "ca/ca.crt"], ["--any-signer"]:
            done = self.expect(run(*elsewhere, *trust), OK)
            self.assertEqual((done.stdout, done.stderr), (saved, b""))
        export.write_bytes(self.expect(self.cluster.avocado("export"), OK).stdout)
        self.assertNotIn(b"default", export.read_bytes())
        self.expect(self.cluster.avocado("del", "--prefix", "", "--yes"), OK)
        self.expect(self.cluster.avocado("restore", backup), OK)
        self.expect(self.cluster.avocado("check"), OK)
        with self.gateway.start().connect() as redis:
            self.assertEqual([redis("FLUSHALL"), redis("DBSIZE"), redis("RANDOMKEY"), redis("KEYS", "*"), redis("KEYS", LOG_SPACE + b"*"),
                              redis("SCAN", 0, "MATCH", LOG_SPACE + b"\0*")[1], redis("GET", LOG_SPACE + bytes(8)).code],
                             ["OK", 0, None, [], [], [], "ERR"])
        self.assertEqual(self.read(after="start")[:len(before)], before)

    def test_an_attested_gateway_without_users(self):
        block = "gateway: |\n  hosts: [127.0.0.1]\n  users: []\n"
        role = "\nroles:\n" + ATTESTED.format(digest(BUILD / "avocado-gateway"))
        self.set_log(None, lambda policy: policy.replace("\nroles:\n", role) + block, "--new-evidence", "software")
        self.begin('{size: 16MiB, prefixes: [""]}')
        ca, yaml = self.cluster.base / "app/ca.crt", self.added("app", "--all")
        with Gateway(self.cluster, "--cas", (self.cluster.dir / "cas/address").read_text().strip(), "--cas-ca", ca, "--host", "127.0.0.1",
                     "--evidence", f"software:{self.cluster.dir}/sw/platform", attested=True) as gateway:
            with gateway.connect(tls_context(ca, yaml)) as redis:
                redis("GET", "key")
        events = self.read()
        self.assertEqual([e["event"] for e in events], ["start", "login", "command", "stop"])
        self.assertEqual(brief(events[1:3]), ["app certificate ok", "app get key ok"])


class Gaps(LogCase):
    options = ("--host-memory", "8M", "--value-max", "64k", "--workers", 2)

    def test_a_follower_resumes_without_a_loss_and_a_crash_shows(self):
        self.begin('{size: 2MiB, prefixes: ["n:"]}')
        keys = []
        for begin in range(0, 3000, 1000):  # Each follower ends within a block.
            follower = self.cluster.start("audit", "--follow", "--json", "--prefix", "n:", "--after", self.cursor)
            with follower:
                self.addCleanup(follower.kill)
                self.redis.pipeline(*(f"GET n:{i}" for i in range(begin, begin + 1000)))
                events = [json.loads(follower.stdout.readline()) for _ in range(900)]
                follower.kill()
            keys += [e["key"] for e in events]
            self.cursor = events[-1]["cursor"]
        self.assertEqual(keys + [e["key"] for e in self.new_events()], [f"n:{i}" for i in range(3000)])

        self.crash()
        self.redis("GET", "n:0")  # A gateway that has served a named key cannot vanish without a trace.
        self.crash()
        events = [e.get("reason", e["event"]) for e in self.new_events()]
        self.assertEqual([e for e in events if e not in ("login", "command")], ["silent", "start"] * 2)

    def test_its_size_is_bounded_and_overwritten_events_are_a_gap(self):
        self.begin('{size: 256KiB, prefixes: ["n:"]}')
        old = self.cursor
        for _ in range(2):
            self.redis.pipeline(*[f"GET n:{'x' * 900}"] * 1000)
        self.redis("GET", "n:last")

        def is_trimmed():
            events[:] = self.read(after="start")
            return events[-1].get("key") == "n:last" and len(events) < 256 * 1024 / 900

        events = []
        self.eventually("only the newest events are left", is_trimmed)
        self.assertEqual([e.get("reason") for e in events[:2]], ["overwritten", None])
        self.assertGreater(len(events), 200)
        self.assertEqual(self.read("--user", "nobody", after=old)[0]["reason"], "cursor")

    def test_no_writer_takes_the_room_of_the_log(self):
        self.begin('{size: 2MiB, prefixes: ["n:"]}')
        for _ in range(4):  # The log wraps around.
            self.fill(self.redis)
            self.redis.pipeline(*[f"GET n:{'x' * 900}"] * 1000)
            self.assertEqual([e.get("command") for e in self.new_events()], ["get"] * 1000)
        self.assertEqual(self.redis("FLUSHALL"), "OK")


class FullStore(LogCase):
    options = Gaps.options

    def alarms(self):
        status = run("avocado", "status", "--json", "--dir", self.cluster.dir)
        return [a["name"] for a in json.loads(status.stdout)["alarms"]]

    def test_a_log_without_room_raises_an_alarm_and_loses_no_event(self):
        """The store is full before the log is turned on, so nothing could be reserved."""
        with Gateway(self.cluster) as first, first.connect() as redis:
            self.fill(redis)
        self.begin('{size: 2MiB, prefixes: ["n:"]}')
        self.assertNotIn("ACCESS LOG NOT WRITTEN", self.alarms())
        self.redis.pipeline(*[f"GET n:{'x' * 900}"] * 1500)
        self.eventually("status has the alarm", lambda: "ACCESS LOG NOT WRITTEN" in self.alarms())
        self.assertGreater(self.redis.info("avocado_access_log_delay_ms"), 0)
        self.assertEqual([self.redis("GET", "n:1"), self.redis("FLUSHALL")], [None, "OK"])
        self.assertEqual([e["command"] for e in self.new_events()], ["get"] * 1501 + ["flushall"])
        self.eventually("the alarm ends", lambda: "ACCESS LOG NOT WRITTEN" not in self.alarms())
