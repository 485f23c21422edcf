# SPDX-License-Identifier: Apache-2.0
"""The reports of gateways reach avocado top and the console through the CAS. CAS-91"""

import contextlib
import json
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import Any

from cluster import BUILD, HANG_S, Case, Cluster, run, total
from gateway import PATIENT_MS, Connection, Error, Gateway, tls_context
from shared_keys import Load
from test_gateway_users import ATTESTED, CLIENTS, UsersCase, hashed
from watching import running
from world import digest

KEY, VALUE = "a/private-key\x1b", "private-value"
SHOWN_KEY = r"a/private-key\x1b"
# On a busy machine the CAS may answer too late for one update.
NOTHING: dict[str, list[Any]] = {name: [] for name in ("gateways", "commands", "users", "slowlog", "forwarding")}


@contextlib.contextmanager
def top(*options: object) -> Iterator[Callable[[], Any]]:
    """Yields a function that returns the Redis side of the next update."""
    with running(BUILD / "avocado", "top", "--json", "--count", 0, "--interval", "200ms", *options,
                 stdout=subprocess.PIPE) as process:
        yield lambda: json.loads(process.stdout.readline()).get("redis", NOTHING)


def log_one_command(redis: Connection) -> None:
    redis("CONFIG", "SET", "slowlog-log-slower-than", 0)
    redis("HSET", KEY, "field", VALUE)
    redis("CONFIG", "SET", "slowlog-log-slower-than", -1)


def logged(view: Any) -> list[Any]:
    return [entry for entry in view["slowlog"] if entry["command"] == "hset"]


class FromFiles(Case):
    def test_top_shows_gateways_commands_users_and_the_executor(self) -> None:
        def is_complete() -> Any:
            view = update()
            rates = {row["command"]: row["per_s"] and row["p99_us"] for row in view["commands"]}
            return rates.get("lpush") and any(row["per_s"] and row["executor"] for row in view["forwarding"]) and view

        with Cluster() as c, Gateway(c) as one, Gateway(c) as two, top("--dir", c.dir, "--keys") as update:
            with Load(self, [one.connect, two.connect], lambda redis, name: (redis("LPUSH", KEY, name), redis("RPOP", KEY))) as load:
                view = load.until("one gateway forwards to the other", is_complete)
                names = {row["name"] for row in view["gateways"]}
                self.assertEqual({int(name.split(":")[-1]) for name in names}, {one.port, two.port})
                row = next(row for row in view["forwarding"] if row["per_s"] and row["executor"])
                self.assertEqual(({row["gateway"], row["executor"]}, row["user"], row["key"]), (names, "default", SHOWN_KEY))
                load.until("all connections count", lambda: [(u["user"], u["connections"]) for u in update()["users"]] == [("default", 6)])
            self.eventually("the table names both", lambda: all(name.encode() in c.avocado("top").stdout for name in names))


class Trouble(Case):
    def test_status_names_a_gateway_that_hangs_and_counts_restarts(self) -> None:
        """CAS-95"""
        def silent() -> list[str]:
            return [alarm["text"] for alarm in c.status()[1]["alarms"] if alarm["name"] == "GATEWAY SILENT"]

        with Cluster(restart=True) as c, Gateway(c) as stops, Gateway(c) as restarts, Gateway(c) as hangs:
            stops.stop()
            for _ in range(2):
                restarts.kill()
                restarts.start()
            hangs.process.send_signal(signal.SIGSTOP)
            try:
                c.kill(2)
                self.eventually("the node is back", lambda: b"node 2 has restarted 1 time," in c.avocado("status").stdout and c.whole())
                alarm, = self.eventually("the alarm", silent)
                self.assertIn(f":{hangs.port} ", alarm)
                said = c.avocado("status").stdout.decode()
            finally:
                hangs.process.send_signal(signal.SIGCONT)
            self.assertNotIn("healthy", said)
            self.assertIn(f":{restarts.port} has restarted 2 times", said)
            self.assertEqual(said.count("has restarted"), 2)
            self.eventually("the alarm ends", lambda: not silent())

    def test_each_write_that_a_full_store_refuses_counts_once(self) -> None:
        def has_failures() -> bool:
            refuse("SET", "more", value)
            load = json.loads(process.stdout.readline())["load"]
            return bool(load["redis_failed_per_s"] and load["redis_errors_per_s"] and load["failed_per_s"])

        def refuse(*words: object) -> None:
            refusals.append(redis(*words))
            self.assertEqual(refusals[-1].code, "OOM")

        value = "v" * 200_000
        with Cluster("--host-memory", "8M", "--workers", 1, nodes=1) as c, Gateway(c) as g, g.connect() as redis:
            refusals = [next(reply for i in range(1000) if isinstance(reply := redis("SET", i, value), Error))]
            refuse("EVAL", "return redis.call('set', KEYS[1], ARGV[1])", 1, "more", value)
            redis("MULTI")
            redis("SET", "more", value)
            refuse("EXEC")
            with running(BUILD / "avocado", "top", "--json", "--count", 0, "--interval", "200ms", "--dir", c.dir,
                         stdout=subprocess.PIPE) as process:
                self.eventually("top shows the failures", has_failures)
            self.assertEqual(redis.info("avocado_no_room"), len(refusals))
            before = total(c.status()[1], "requests_no_room")
            self.assertIn(b"memory", c.avocado("mput", *[word for i in range(20) for word in (f"k{i}", "v" * 30_000)]).stderr)
            self.assertGreater(total(c.status()[1], "requests_no_room"), before, "a native client's batch counts too")


class KnownLoad(Case):
    """One cycle has 67 commands: 20 reads, 45 writes, a MULTI and an EXEC."""
    USES = {("counter", 0): 20, ("cached", 0): 10, ("account", 0): 30, ("limit", 0): 3, ("jobs", 0): 2}

    @staticmethod
    def cycle(redis: Connection, name: str) -> None:
        redis.pipeline(*["INCR counter"] * 20, *["GET cached"] * 10)
        redis.pipeline("MULTI", *["HINCRBY account balance 1"] * 20, *["HGET account balance"] * 10, "EXEC")
        for _ in range(3):
            redis("EVAL", "return redis.call('incr', KEYS[1])", 1, "limit")
        redis("LPUSH", "jobs", name)
        redis("BRPOP", "jobs", 0)

    def test_top_agrees_with_what_several_gateways_receive(self) -> None:
        def agrees() -> bool:
            began, cycles = time.monotonic(), sum(load.cycles)
            view = json.loads(c.avocado("top", "--json", "--keys").stdout)
            cycles_per_s = (sum(load.cycles) - cycles) / (time.monotonic() - began)
            rates = [view["load"][f"redis_{kind}_per_s"] or 0 for kind in ("commands", "reads", "writes")]
            keys = {(k["key"], k["db"]): k["per_s"] for k in view["hot_keys"]}
            seen.append([rate / (n * cycles_per_s + 1e-9) for rate, n in
                         (*zip(rates, (67, 20, 45)), *((keys.get(key, 0), n) for key, n in self.USES.items()))])
            return (all(0.75 < share < 1.33 for share in seen[-1]) and
                    all(view["load"][name] for name in ("redis_read_p50_us", "redis_write_p99_us", "writes_per_s", "write_p99_us")))

        seen: list[list[float]] = []
        with (Cluster("--workers", 2) as c, Gateway(c) as one, Gateway(c, "--threads", 2, "--scaling", "all") as two,
              Load(self, [one.connect, two.connect], self.cycle) as load):
            load.goes_on(5)
            first = json.loads(c.avocado("top", "--json", "--keys", "--interval", "9s").stdout)
            self.assertEqual(len(first["redis"]["gateways"]), 2, "the first update lacks gateways")
            self.assertTrue(all(g["commands_per_s"] for g in first["redis"]["gateways"]), "the first update lacks rates")
            try:
                load.until("top shows each rate", agrees)
            except AssertionError as error:
                raise AssertionError(f"the shares of the true rates were {seen}") from error
            self.assertNotRegex(c.avocado("top", "--json").stdout, b'"(counter|cached|account)"|hot_keys')
            self.assertRegex(c.avocado("top").stdout, rb"Redis: \d.* commands/s")


class Attested(UsersCase):
    def test_keys_reach_the_owner_who_asks_and_no_file(self) -> None:
        w = self.world
        self.serve(ATTESTED.format(measurement=digest(BUILD / "avocado-gateway"), ms=PATIENT_MS, hash=hashed("pw")),
                   CLIENTS + "  - client: owner\n")
        g = self.start("--cas", w.cas_address, "--cas-ca", w.dir / "ca.pem", "--evidence", f"software:{w.dir}/sw/platform",
                       "--host", "127.0.0.1", attested=True)
        log_one_command(self.enterContext(g.connect(tls_context(w.dir / "ca.pem", self.web))))
        pair = "owner-client.crt", "owner-client.key"
        (w.dir / pair[0]).write_text(w.owner("/v1/client", {"name": "owner", "key": w.new_key(pair[1])})["certificate"])
        owner_yaml = w.client_yaml(pair).rename(w.dir / "owner.yaml")

        with top("--cluster", owner_yaml, "--keys") as owner, top("--cluster", self.place.yaml) as admin:
            self.eventually("the owner sees the key", lambda: [e.get("key") for e in logged(owner())] == [SHOWN_KEY], HANG_S)
            self.assertNotIn(VALUE, json.dumps(owner()))
            view = self.eventually("another client sees the entry", lambda: logged(view := admin()) and view, HANG_S)
        self.assertEqual([(row["name"], row["reporter"], row["tee"]) for row in view["gateways"]],
                         [(f"127.0.0.1:{g.tls_port}", "host 127.0.0.1", "software")])
        self.assertEqual(logged(view)[0]["user"], "web")
        g.kill()
        g.start()
        self.eventually("its restart counts", lambda: [row["restarts"] for row in w.ask("/v1/health")["gateways_restarted"]] == [1])
        self.assertNotIn("private", json.dumps(view))
        self.assertNotIn(b"hset", run("avocado", "top", "--json", "--cluster", self.web).stdout)
        for file in filter(lambda path: path.is_file(), w.dir.rglob("*")):
            with contextlib.suppress(FileNotFoundError):
                self.assertFalse(any(secret in file.read_bytes() for secret in (b"private-key", KEY.encode().hex().encode())), file)
