# SPDX-License-Identifier: Apache-2.0
"""avocado-gateway at its sockets: handshakes, pipelines, bad input, and `avocado up`."""

import json
import socket
from concurrent.futures import ThreadPoolExecutor

from cluster import HANG_S, NOT_FOUND, OK, UNAVAILABLE, USAGE, Case, Cluster, free_ports, run
from gateway import Connection, Error, Gateway, GatewayCase, Push, request, requests

MIB = 1 << 20
HELLO = ("HELLO 3 AUTH default secret SETNAME app", dict)
SETINFO = [("CLIENT SETINFO LIB-NAME lib(x_v1)", "OK"), ("CLIENT SETINFO LIB-VER 1.2.3", "OK")]
MAINT = ("CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type internal-ip", Error)
SETNAME, SELECT = ("CLIENT SETNAME app", "OK"), ("SELECT 0", "OK")

# What the libraries that Debian and npm lack send first, and the reply or its type that they need.
HANDSHAKES = {
    "redis-py 8": [("HELLO 3 AUTH default secret", dict), MAINT, SETNAME, *SETINFO, SELECT],
    "go-redis 9": [(line.lower(), reply) for line, reply in (HELLO, SELECT, SETNAME, MAINT, *SETINFO)],
    "Jedis 8": [("HELLO 3", Error), ("AUTH secret", "OK"), ("HELLO 3", dict), SETNAME, *SETINFO, SELECT],
    "Lettuce 7": [HELLO, SELECT, *SETINFO, MAINT],
    "redis-rs": [("AUTH default secret", "OK"), SELECT, *SETINFO],
    "rueidis": [HELLO, ("CLIENT TRACKING ON OPTIN", "OK")],
    "memtier": [("HELLO 2 AUTH default secret", list)],
    "StackExchange.Redis 3": [
        ("AUTH secret", "OK"), ("HELLO 3", dict), SETNAME, *SETINFO, ("CLIENT ID", int),
        ("CONFIG GET timeout", {b"timeout": b"0"}), ("CONFIG GET replica-read-only", dict),
        ("CONFIG GET databases", {b"databases": b"16"}), ("SENTINEL MASTERS", list),
        ("INFO replication", bytes), ("INFO server", bytes), ("CLUSTER NODES", Error),
        ("GET __Booksleeve_TieBreak", None), (b"ECHO \0\xff\x80abcdefghijklm", b"\0\xff\x80abcdefghijklm"),
        ("SUBSCRIBE __Booksleeve_MasterChanged", Push), ("GET beside", None)],
}


class Protocol(GatewayCase):
    def test_handshakes_of_other_libraries(self):
        hashed = run("avocado-gateway", "--hash-password", stdin=b"secret\r\n").stdout.decode().strip()
        gateway = self.enterContext(Gateway(self.cluster, users=[{"user": "default", "password_hash": hashed}]))
        for name, steps in HANDSHAKES.items():
            with self.subTest(name), gateway.connect() as redis:
                for (line, wanted), got in zip(steps, redis.pipeline(*(line for line, _ in steps))):
                    self.assertEqual(type(got) if isinstance(wanted, type) else got, wanted, line)

    def test_what_other_servers_got_wrong(self):
        r = self.redis
        self.assertEqual(r("HELLO", 4).code, "NOPROTO")
        self.assertEqual(r("BF.ADD", "a\r\nb", "c"),
                         "ERR unknown command 'BF.ADD', with args beginning with: 'a  b' 'c' ")
        self.assertEqual(r("CLIENT", "NOTHING", "ON"), "ERR unknown subcommand 'NOTHING'. Try CLIENT HELP.")
        self.assertIn("without any password configured", r("AUTH", "x"))
        self.assertEqual([x[:9] for x in r.pipeline("AUTH a b", "PING")], ["WRONGPASS", "PONG"])
        for line in (b"redis_version:7.4.0", b"loading:0", b"maxmemory_policy:noeviction", b"role:master"):
            self.assertIn(line, r("INFO").split(b"\r\n"))
        self.assertEqual(r.pipeline("set years 1", f"expire years {10**10}", "wait 1 0"), ["OK", 1, 1])
        self.assertEqual({len(row) for row in r("COMMAND")}, {10})
        self.assertIn(b"client|id", r("COMMAND", "LIST"))
        self.assertEqual(r("COMMAND", "GETKEYS", "mset", "a", 1, "b", 2), [b"a", b"b"])
        hello = r("HELLO", 3)
        self.assertEqual([type(hello[k]) for k in b"server version proto id mode role modules".split()],
                         [bytes, bytes, int, int, bytes, bytes, list])
        r("SUBSCRIBE", "news")
        self.assertEqual(self.connect()("PUBLISH", "news", "x"), 1)
        self.assertIsInstance(r.reply(), Push)
        self.assertIsNone(r("GET", "made-up"))

    def test_conditions_and_fencing_tokens(self):
        r = self.redis
        self.assertEqual(r.pipeline("set c 1 ifeq 0", "set c 1", "set c 2 ifeq 0 get", "set c 2 ifeq 1",
                                    "delex c ifeq 1", "delifeq c 2", "avocado.tag c"),
                         [None, "OK", b"1", "OK", 0, 1, None])
        tokens = [r.pipeline("set c me nx px 99000", "avocado.tag c", "delex c")[1] for _ in range(20)]
        self.assertTrue(all(a[0] == b"me" and a[1] < b[1] for a, b in zip(tokens, tokens[1:])), tokens)

    def test_native_clients_see_the_same_keys(self):
        self.redis("SET", "shared", "by redis", "EX", 1000)
        self.expect(self.cluster.avocado("get", "shared"), OK, "by redis")
        self.redis("PEXPIRE", "shared", 20)
        self.eventually("it expires", lambda: self.redis("GET", "shared") is None)
        self.expect(self.cluster.avocado("get", "shared"), NOT_FOUND)

    def test_ten_thousand_commands_in_one_write_of_a_client_that_reads_late(self):
        """Requests and replies each exceed what the sockets hold. GW-8"""
        filler = "x" * 3000
        replies = self.redis.pipeline(*["INCR late", "GET late", *[f"ECHO {filler}"] * 8] * 1000)
        self.assertEqual(replies[0::10], list(range(1, 1001)))
        self.assertEqual([int(n) for n in replies[1::10]], replies[0::10])

    def test_more_replies_than_the_gateway_has_memory(self):
        gateway = self.enterContext(Gateway(self.cluster, "--memory", 64))
        slow, other = self.connect(gateway), self.connect(gateway)
        slow("SET", "large", b"x" * (MIB // 4))
        slow("GET", "large")
        slow.send(requests(*["GET large"] * 320, "INCR behind"))
        slow.socket.shutdown(socket.SHUT_WR)
        self.eventually("its share is used up", lambda: other.info("avocado_gateway_memory") > 20 * MIB)
        self.assertIsNone(other("GET", "behind"))
        self.assertEqual({len(slow.reply()) for _ in range(320)}, {MIB // 4})
        self.assertEqual(slow.rest(), [1])

    def test_keys_of_every_byte_and_values_at_the_limit(self):
        r, keys = self.redis, [b"bin*" + bytes([i]) for i in range(256)] + [b"bin*" + b"\xff" * 1020]
        self.assertEqual(r("MSET", *(word for key in keys for word in (key, key))), "OK")
        self.assertEqual(r("MGET", *keys), keys)
        cursor, found = 0, []
        while cursor != b"0":
            cursor, page = r("SCAN", cursor, "MATCH", r"bin\**", "COUNT", 64)
            self.assertLess(int(cursor), 2**53)
            found += page
        self.assertEqual(found, keys)
        self.assertEqual([r("GET", key) for key in (b"", keys[-1] + b"x")], [None, None])
        self.assertEqual(r("SET", "full", b"v" * MIB, "EX", 1000), "OK")
        for words in (("SET", b"v" * (64 * MIB + 1)), ("SETRANGE", 64 * MIB, "v"), ("SETBIT", 512 * MIB, 1)):
            self.assertIn("exceeds maximum allowed size", r(words[0], "full", *words[1:]))
        self.assertEqual(r.pipeline("multi", "set full v get", "exec")[2], [b"v" * MIB])

    def test_bad_input_ends_only_its_own_connection(self):
        half = self.connect()
        half.send(request("SET", "half", "value")[:-4])
        for bad, words in ((b"*1\r\n$1073741824\r\n0123456789", "invalid bulk length"),
                           (b"POST / HTTP/1.1\r\n\r\n" + request("SET", "half", 1) * 9000, "not HTTP"),
                           (b"SET half '1\r\n", "quotes"), (b"*1\r\n$2\r\nPING\r\n", "length")):
            with self.gateway.connect() as c:
                c.send(bad)
                [reply] = c.rest()
                self.assertIn(words, reply)
        half.socket.shutdown(socket.SHUT_WR)
        self.assertEqual(half.rest(), [])
        self.assertIsNone(self.redis("GET", "half"))

    def test_limits_of_connections_and_memory(self):
        gateway = self.enterContext(Gateway(self.cluster, "--connections", 2, "--memory", 4))
        publisher, deaf = self.connect(gateway), self.connect(gateway)
        self.assertEqual(self.connect(gateway).rest(), ["ERR max number of clients reached"])
        deaf("SUBSCRIBE", "flood")
        self.assertIn(0, (publisher("PUBLISH", "flood", b"x" * 100000) for _ in range(400)))

    def test_starts_that_are_refused(self):
        cluster, free = ("--cluster", self.cluster.yaml), ("--listen", "0")
        for words, code, said in (
                (free, USAGE, "--cluster"), ((*free, "--cluster", "missing.yaml"), USAGE, "missing.yaml"),
                ((*cluster, "--listen", "0.0.0.0:0"), USAGE, "only loopback"),
                ((*cluster, "--listen", "tls:0"), USAGE, "--tls-cert"),
                ((*cluster, "--listen", "70000"), USAGE, "expected"),
                ((*cluster, "--listen", self.gateway.port), UNAVAILABLE, "in use")):
            self.expect(run("avocado-gateway", *words), code, said)


class Up(Case):
    def port(self, cluster, *words):
        return json.loads(self.expect(cluster.up("--json", *words), OK).stdout).get("redis_port")

    def test_the_gateway_lives_and_ends_with_the_cluster(self):
        first, second = free_ports(2)
        with Cluster(nodes=1, env={"AVOCADO_REDIS": str(first)}) as c:
            c.env = {"AVOCADO_REDIS": ""}
            self.expect(c.up(), OK, f"redis-cli -p {first} ")
            c.kill_pid(c.service_pid("gateway"))
            self.eventually("it is started again",
                            lambda: (c.dir / "log/gateway.log").read_text().count("listening at") == 2)
            self.expect(c.avocado("put", "greeting", "hello"), OK)
            with Connection(socket.create_connection(("127.0.0.1", first), HANG_S)) as redis:
                self.eventually("it serves", lambda: redis("GET", "greeting") == b"hello")
                self.expect(c.down(), OK)
                self.assertEqual(redis.rest(), [])
            self.assertEqual(self.port(c), first)
            with socket.create_server(("127.0.0.1", second)):
                self.expect(c.up("--redis", second), UNAVAILABLE, "in use")
            self.expect(c.up("--redis", "yes"), USAGE, "--redis")
            self.assertEqual(self.port(c, "--redis", second), second)
            self.assertEqual([self.port(c, "--redis", "no"), self.port(c)], [None, None])
            for port in (first, second):
                socket.create_server(("127.0.0.1", port)).close()

    def test_clusters_that_want_the_same_port_each_get_one(self):
        with Cluster(nodes=1) as a, Cluster(nodes=1) as b, ThreadPoolExecutor() as pool:
            [wanted] = free_ports(1)
            for c in (a, b):
                (c.dir / "gateway.port").write_text(f"{wanted}\n")
            self.assertEqual(len(set(pool.map(lambda c: self.port(c, "--redis", "any"), (a, b)))), 2)
