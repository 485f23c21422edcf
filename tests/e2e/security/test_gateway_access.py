# SPDX-License-Identifier: Apache-2.0
"""Denied commands, overlapping passwords, the pause and the audit log of gateways. ACL-12 to ACL-15"""

import contextlib
import socket
import ssl
import unittest

from cluster import OK, REFUSED, USAGE
from gateway import Gateway, tls_context
from oracle import SERVER, start_redis
from shared_keys import Load
from test_clients import ClientsCase, put


def entries(redis):
    return [{name.decode(): value for name, value in zip(entry[::2], entry[1::2])} for entry in redis("ACL", "LOG", 1000)]


class Access(ClientsCase):
    def setUp(self):
        self.gateway = self.enterContext(Gateway(self.cluster))
        self.admin = self.enterContext(self.gateway.connect())

    def add_user(self, name, *words):
        return self.ordered("add", name, "--password", *words)["password"]

    def connect(self, name, password, gateway=None):
        redis = self.enterContext((gateway or self.gateway).connect())
        self.assertEqual(redis("AUTH", name, password), "OK")
        return redis

    def try_password(self, name, password):
        with self.gateway.connect() as redis:
            return redis("AUTH", name, password).split()[0]

    def test_a_denied_command_runs_nowhere(self):
        redis = self.connect("web", self.add_user("web", "--all", "--deny", "@dangerous,+INFO", "--deny", "del,object|encoding"))
        self.assertEqual(redis("SET", "kept", 1), "OK")
        for line in ("FLUSHALL", "flushdb", "DEL kept", "KEYS *", "CONFIG GET x", "OBJECT ENCODING kept"):
            self.assertRegex(redis(*line.split()), "^NOPERM User web has no permissions to run", line)
        self.assertEqual([reply.split()[0] for reply in redis.pipeline("MULTI", "SET kept 2", "FLUSHALL", "EXEC")],
                         ["OK", "QUEUED", "NOPERM", "EXECABORT"])
        self.assertIn("no permissions", redis("EVAL", "return redis.call('del', 'kept')", 0))
        self.assertIsNone(redis("EVAL", "return redis.acl_check_cmd('swapdb', 0, 1)", 0))
        self.assertEqual([redis("GET", "kept"), redis("OBJECT", "REFCOUNT", "kept"), redis.info("arch_bits")], [b"1", 1, 64])
        self.assertEqual([(e["object"], e["context"]) for e in entries(self.admin)[:3]],
                         [(b"del", b"lua"), (b"flushall", b"multi"), (b"object|encoding", b"toplevel")])

        redis.pipeline("MULTI", "INCR kept")
        self.expect(self.client("grant", "web", "--deny", "@write"), OK, "@write")
        self.try_password("web", "A login makes the gateway fetch the list.")
        self.assertEqual([redis("EXEC").code, redis("GET", "kept")], ["NOPERM", b"1"])
        self.ordered("grant", "web", "--deny", "none")
        self.eventually("nothing is denied", lambda: redis("DEL", "kept") == 1)

    def test_only_an_administrator_closes_the_connections_of_others(self):
        leaky = self.add_user("leaky", "--prefix", "leak:")
        leaked = [self.connect("leaky", leaky) for _ in range(3)]
        watcher = self.connect("reports", self.add_user("reports", "read,scan:", "status:"))
        self.assertEqual(watcher("CLIENT", "KILL", "USER", "leaky").code, "NOPERM")
        self.assertEqual(watcher("CLIENT", "KILL", "ID", leaked[0]("CLIENT", "ID")), 0)
        self.assertEqual(self.admin("CLIENT", "KILL", "ID", leaked[0]("CLIENT", "ID")), 1)
        self.assertEqual(self.admin("CLIENT", "KILL", "USER", "leaky"), 2)
        self.assertEqual([redis.rest() for redis in leaked], [[], [], []])
        self.assertEqual(watcher("PING"), "PONG")

    def test_idle_connections_are_closed_but_not_those_that_wait(self):
        password = self.add_user("idler", "--prefix", "idle:")
        listener, worker, idle = (self.connect("idler", password) for _ in range(3))
        listener("SUBSCRIBE", "idle:news")
        worker.send(b"BLPOP idle:jobs 0\r\n")
        self.assertIn("all users", idle("CONFIG", "SET", "timeout", 1))
        self.assertIn("between", self.admin("CONFIG", "SET", "timeout", -1))
        self.assertEqual(self.admin("CONFIG", "SET", "timeout", 1), "OK")
        self.assertEqual(idle.rest(), [])
        with self.gateway.connect() as redis:
            self.assertEqual(redis.pipeline("PUBLISH idle:news a", "RPUSH idle:jobs b"), [1, 1])
        self.assertEqual([listener.reply()[2], worker.reply()[1]], [b"a", b"b"])
        with Gateway(self.cluster, "--idle-timeout", 1) as other, other.connect() as redis:
            self.assertEqual([redis("CONFIG", "GET", "timeout"), redis.rest()], [[b"timeout", b"1"], []])

    def test_the_right_status_shows_the_slow_commands_of_all_users_but_not_their_keys(self):
        shop, other = (self.connect(name, self.add_user(name, "--prefix", name)) for name in ("store", "diary"))
        monitoring = self.connect("monitoring", self.add_user("monitoring", "status:"))
        self.assertEqual(shop("CONFIG", "SET", "slowlog-log-slower-than", 0), "OK")
        self.assertEqual(shop("INCR", "store:visits"), 1)

        def increments(redis):
            return [entry[3] for entry in redis("SLOWLOG", "GET", -1) if entry[3][0] == b"INCR"]

        self.assertEqual(increments(self.admin), [[b"INCR", b"store:visits"]])
        self.assertEqual(increments(monitoring), [[b"INCR", b"... (1 more arguments)"]])
        self.assertEqual([increments(other), other("SLOWLOG", "RESET"), len(increments(shop))], [[], "OK", 1])
        self.assertEqual([self.admin("SLOWLOG", "RESET"), increments(shop)], ["OK", []])

    def test_a_list_that_would_not_work_is_refused(self):
        for wrong in ("flushal", "@dangerus", "config|nothing", "auth", "+get", "", "get,,set", "get set", "get," * 70):
            self.expect(self.client("add", "typo", "--all", "--deny", wrong), USAGE, "--deny")

    @unittest.skipUnless(SERVER, "takes redis-tools")
    def test_categories_are_those_of_redis(self):
        real = start_redis(self)
        ours, theirs = ({(name, command) for name in redis("ACL", "CAT") for command in redis("ACL", "CAT", name)}
                        for redis in (self.admin, real))
        shared = {command for _, command in ours} & {command for _, command in theirs}
        self.assertGreater(len(shared), 250)
        self.assertEqual([pair for pair in sorted(ours ^ theirs) if pair[1] in shared], [])

    def test_a_forwarded_script_keeps_the_denials_of_its_user(self):
        """The third gateway's user has the same rules for keys, and is denied nothing."""
        password = self.add_user("worker", "--all", "--deny", "lpush")
        gateways = [self.gateway, self.enterContext(Gateway(self.cluster)), self.enterContext(Gateway(self.cluster))]
        admins = [self.enterContext(gateway.connect()) for gateway in gateways]
        script = "redis.call('incr', KEYS[1]); return ARGV[1] == 'True' and redis.pcall('lpush', KEYS[2], 1)"

        def cycle(redis, name):
            pushes = name.endswith("0")
            reply = redis("EVAL", script, 2, "shared", f"pushed:{name[0]}", pushes)
            self.assertEqual("no permissions" in str(reply), pushes and name[0] != "2", reply)

        with Load(self, [lambda g=g: self.connect("worker", password, g) for g in gateways[:2]] + [gateways[2].connect], cycle) as load:
            load.until("the workers forward", lambda: sum(admin.info("avocado_forwarded") for admin in admins[:2]) > 100)
            load.goes_on(30)
        self.assertEqual(self.admin("EXISTS", "pushed:0", "pushed:1"), 0)
        self.assertEqual(int(self.admin("GET", "shared")), sum(load.cycles))
        for admin in admins[:2]:
            self.assertEqual([b" addr=127.0.0.1:" in e["client-info"] for e in entries(admin)], [True])

    def test_both_passwords_work_during_an_overlap(self):
        first = self.add_user("shop", "--all")
        redis = self.connect("shop", first)
        second = self.ordered("rotate", "shop", "--overlap", "1h")["password"]
        self.assertEqual([self.try_password("shop", p) for p in (second, first, "other", first, second)], ["OK", "OK", "WRONGPASS", "OK", "OK"])
        self.expect(self.client("show", "shop"), OK, "old password:  until")
        self.ordered("rotate", "shop", "--end-overlap")
        self.eventually("the overlap is ended", lambda: self.try_password("shop", first) == "WRONGPASS")
        self.expect(self.client("rotate", "shop", "--end-overlap"), REFUSED, "no former password")
        third = self.ordered("rotate", "shop", "--overlap", "2s")["password"]
        self.assertEqual(self.try_password("shop", third), "OK")
        self.eventually("the overlap runs out", lambda: self.try_password("shop", second) == "WRONGPASS")
        self.assertEqual(redis("SET", "connected", 1), "OK")

        fourth = self.ordered("rotate", "shop", "--overlap", "1h")["password"]
        after_leak = self.ordered("rotate", "shop")["password"]
        self.assertEqual([self.try_password("shop", p) for p in (after_leak, fourth, third)], ["OK", "WRONGPASS", "WRONGPASS"])

    def test_the_audit_log_has_user_and_address_but_no_secret(self):
        redis = self.connect("billing", self.add_user("billing", "--prefix", "billing:"))
        for name in ("billing", "billing", "forged\naddr=1"):
            self.try_password(name, "secret-password")
        self.assertEqual([redis("SET", "secret-key", "secret-value").code, redis("FLUSHALL"), redis("MONITOR").code], ["NOPERM", "OK", "NOPERM"])
        self.assertEqual([(e["reason"], e["object"], e["count"]) for e in entries(redis)],
                         [(b"command", b"monitor", 1), (b"flush", b"flushall", 1), (b"key", b"secret-key", 1), (b"auth", b"AUTH", 2)])
        self.assertEqual(entries(self.admin)[3]["username"], b"forged?addr?1")
        watcher = self.connect("watcher", self.add_user("watcher", "status:"))
        self.assertNotIn("secret", str(entries(watcher)))
        self.assertRegex(watcher("ACL", "LOG", "RESET"), "^NOPERM")

        redis.pipeline(*(f"GET secret-{i}" for i in range(5000)))
        reasons = [e["reason"] for e in entries(self.admin)]
        self.assertEqual((len(reasons), reasons.count(b"flush")), (128, 1))
        self.assertEqual([redis("ACL", "LOG", "RESET").code, self.admin("ACL", "LOG", "RESET"), entries(self.admin)], ["NOPERM", "OK", []])
        self.gateway.stop()
        log = self.gateway.log.read_text()
        for event in ("login failed", "key denied", "command denied", "flush"):
            self.assertIn(f"audit: {event}: user=billing addr=127.0.0.1:", log)
        self.assertIn("came too fast", log)
        self.assertNotIn("secret-", log)
        self.assertLess(log.count("\n"), 1000)

    def test_a_gateway_without_its_users_asks_clients_to_retry(self):
        """Its client.yaml first names a port of ours at which nobody listens."""
        password = self.add_user("early", "--all")
        yaml = self.added("sidecar", "--all", "--gateway", "--deny", "flushall")
        Gateway(self.cluster, client=yaml).start().__exit__()
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        cas = (self.cluster.dir / "cas/address").read_text().strip()
        texts = {path: path.read_text() for path in yaml.parent.iterdir() if cas in path.read_text()}
        for path, text in texts.items():
            path.write_text(text.replace(cas, "127.0.0.1:%d" % closed.getsockname()[1]))
        with Gateway(self.cluster, client=yaml) as gateway, gateway.connect() as redis:
            replies = redis.pipeline(*[f"AUTH early {password}", f"AUTH {password}", f"HELLO 3 AUTH early {password}"] * 3)
            self.assertEqual({reply.code for reply in replies}, {"LOADING"})
            self.assertEqual([redis("SET", "own", 1), redis("FLUSHALL").code], ["OK", "NOPERM"])
            for path, text in texts.items():
                path.write_text(text)
            self.eventually("it knows its users", lambda: redis("AUTH", "early", password) == "OK")

    def test_only_the_owner_writes_during_a_pause(self):
        native = self.added("native", "--all")
        self.expect(self.client("pause"), OK, "Every node enforces this")
        try:
            self.eventually("the gateway pauses", lambda: str(self.admin("GET", "counter")).startswith("LOADING"))
            self.assertEqual([self.admin("INCR", "counter").code, self.admin("EVAL", "return 1", 0).code], ["LOADING"] * 2)
            self.expect(put(native, "counter"), REFUSED)
            self.expect(self.cluster.avocado("put", "counter", 3045), OK)
            self.assertIn("avocado client resume", str(self.cluster.avocado("status").stdout))
        finally:
            self.ordered("resume")
        self.eventually("the gateway serves", lambda: self.admin("INCR", "counter") == 3046)
        self.expect(put(native, "counter"), OK)

    def test_tls_1_2_is_refused_unless_it_is_turned_on(self):
        for options, cipher, works in (([], "DEFAULT", False), (["--tls-min-version", "1.2"], "DEFAULT", True),
                                       (["--tls-min-version", "1.2"], "ECDHE-ECDSA-AES128-SHA256", False)):
            with Gateway(self.cluster, *options, tls=True) as gateway:
                context = tls_context(gateway.cert, self.cluster.yaml)
                context.maximum_version = ssl.TLSVersion.TLSv1_2
                context.set_ciphers(cipher)
                with contextlib.nullcontext() if works else self.assertRaises(ssl.SSLError), gateway.connect(context) as redis:
                    self.assertEqual(redis("SET", "tls", 1), "OK")

    def test_a_client_id_names_no_connection_of_another_gateway(self):
        with Gateway(self.cluster) as other, other.connect() as redis:
            foreign = self.admin("CLIENT", "ID")
            self.assertIn("does not exist", redis("CLIENT", "TRACKING", "ON", "REDIRECT", foreign))
            self.assertLess(foreign, 2 ** 53)
            self.assertRegex(redis("CLIENT", "INFO").decode(), rf" laddr=127.0.0.1:{other.port} .* cmd=client\|info ")
            self.assertEqual([redis("CLIENT", "KILL", "SKIPME", "NO", *words) for words in
                              (["ID", foreign], ["MAXAGE", 1000], ["LADDR", "127.0.0.1:1"], ["LADDR", f"127.0.0.1:{other.port}"])], [0, 0, 0, 1])
