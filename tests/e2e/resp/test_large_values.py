# SPDX-License-Identifier: Apache-2.0
"""Strings and elements that are longer than value_max, and the memory of deleted ones. OBJ-10 to OBJ-13, OBJ-21"""

import random
import re

from cluster import HANG_S, OK, USAGE, Case, Cluster, total
from gateway import Error, Gateway, GatewayCase, request

MIB = 1 << 20
PAGES = b"\xff\xff\xfe\x00\x9d\x41\xc7\x1c\x20"  # The keys of the pages of database 0 begin so.


def noise(n):
    return random.Random(n).randbytes(n)


class LargeValues(GatewayCase):
    def same(self, reply, expected):
        """assertEqual would compute the difference of megabytes."""
        self.assertTrue(reply == expected, repr(reply)[:300])

    def check_string(self, r, other, value):
        self.same(r("SET", "string", value, "EX", 1000), "OK")
        self.same(other("GET", "string"), value)
        self.same(other.pipeline("STRLEN string", "TYPE string", "OBJECT ENCODING string", "PERSIST string"),
                  [len(value), "string", b"raw", 1])
        self.assertIn(b"string", r("SCAN", 0, "TYPE", "string", "COUNT", 1000)[1])
        self.assertAlmostEqual(r("MEMORY", "USAGE", "string"), len(value), delta=len(value) / 50)
        self.assertIn("not an integer", r("INCR", "string"))
        self.same(r("RESTORE", "twin", 0, other("DUMP", "string")), "OK")
        self.same(r("GETDEL", "twin"), value)
        self.same(r("EVAL", "return redis.call('SET', KEYS[1], ARGV[1])", 1, "twin", value), "OK")
        self.same(r("EVAL", "return redis.call('GET', KEYS[1])", 1, "twin"), value)
        self.same(r.pipeline("MULTI", "RENAME twin string", "MGET string twin", "EXEC")[-1], ["OK", [value, None]])
        self.same(r("SET", "string", "short", "GET"), value)

    def test_a_string_of_value_max_moves_to_a_long_key(self):
        r, value, long = self.redis, noise(MIB), "k" * 2000
        self.same(r("SET", "moving", value, "EX", 1000), "OK")
        self.same([r("COPY", "moving", long + "copy"), r("RENAME", "moving", long)], [1, "OK"])
        self.same([r("GETDEL", long + "copy"), r("PERSIST", long), r("GETDEL", long)], [value, 1, value])

    def check_elements(self, r, other, value):
        for add, read, expected, remove in (
            (("RPUSH", "a", value, "z"), ("LRANGE", 0, -1), [b"a", value, b"z"], ("LREM", 1, value)),
            (("HSET", "a", 1, "f", value), ("HGET", "f"), value, ("HDEL", "f")),
            (("HSET", "a", 1, value, "v"), ("HKEYS",), [b"a", value], ("HDEL", value)),
            (("SADD", "a", value), ("SISMEMBER", value), 1, ("SREM", value)),
            (("ZADD", 1, "a", 2, value), ("ZRANGE", 0, -1), [b"a", value], ("ZREM", value)),
            (("XADD", "1-1", "f", value), ("XRANGE", "-", "+"), [[b"1-1", [b"f", value]]], ("XDEL", "1-1")),
        ):
            with self.subTest(read[0], length=len(value)):
                self.assertNotIsInstance(r(add[0], "first", *add[1:]), Error)
                self.same(r("RENAME", "first", "key"), "OK")
                self.same(other(read[0], "key", *read[1:]), expected)
                self.same(other(remove[0], "key", *remove[1:]), 1)
                self.assertLess(r("MEMORY", "USAGE", "key"), 200)

    def check_rdb(self, cluster, r, value):
        path = cluster.base / "large.rdb"
        self.same([r("FLUSHALL"), r("SET", "string", value), r("HSET", "hash", "f", value)], ["OK", "OK", 1])
        path.write_bytes(self.expect(cluster.avocado("export", "--rdb"), OK).stdout)
        self.same(r("FLUSHALL"), "OK")
        self.expect(cluster.avocado("import", path), OK)
        self.same([r("GET", "string"), r("HGET", "hash", "f")], [value, value])

    def test_they_pass_through_an_rdb_file(self):
        self.check_rdb(self.cluster, self.redis, noise(2 * MIB))

    def test_strings_and_elements_are_read_through_another_gateway(self):
        other = self.connect(self.enterContext(Gateway(self.cluster)))
        self.check_string(self.redis, other, noise(2 * MIB))
        for length in (MIB - 6, MIB + 100_000):
            self.check_elements(self.redis, other, noise(length))

    def campaign_64_mib_with_default_settings(self):
        with Cluster() as c, Gateway(c, timeout_ms=900) as a, Gateway(c, timeout_ms=900) as b:
            with a.connect() as r, b.connect() as other:
                self.check_string(r, other, noise(64 * MIB))
                self.check_elements(r, other, noise(64 * MIB))
                self.check_rdb(c, r, noise(64 * MIB))

    def test_under_a_long_key_and_through_a_backup(self):
        r, values = self.redis, {key: noise(n) for key, n in ((b"", MIB), (b"k" * 1010, 2 * MIB), (b"k" * 5000, MIB - 100))}
        for key, value in values.items():
            self.same([r("SET", key, value), r("APPEND", key, "x"), r("SADD", key + b"s", value)], ["OK", len(value) + 1, 1])
        self.same(r("SETBIT", "no pages", 16 * MIB, 0), 0)
        self.expect(self.cluster.avocado("backup", self.cluster.base / "backup"), OK)
        self.same(r("FLUSHALL"), "OK")
        self.expect(self.cluster.avocado("restore", self.cluster.base / "backup"), OK)
        for key, value in values.items():
            self.same([r("GET", key), r("SMEMBERS", key + b"s")], [value + b"x", [value]])
        self.same(r("GET", "no pages"), bytes(2 * MIB + 1))

    def test_keys_that_go_one_by_one(self):
        r, value = self.connect(self.enterContext(Gateway(self.cluster, transactions="one-by-one"))), noise(MIB + 1)
        self.same(r("MSET", "short", 1, "long", value), "OK")
        self.same(r("MGET", "short", "long", "none"), [b"1", value, None])

    def test_a_native_client_is_refused_once_a_string_has_grown_large(self):
        self.same(self.redis("SET", "grown", b"1" * MIB), "OK")
        self.expect(self.cluster.avocado("get", "grown"), OK)
        self.same(self.redis("APPEND", "grown", "2"), MIB + 1)
        self.expect(self.cluster.avocado("append", "grown", "3"), USAGE, "value_max")
        self.same(self.redis("GETRANGE", "grown", -2, -1), b"12")

    def test_a_reply_of_too_many_large_strings_is_refused(self):
        self.same(self.redis("SETBIT", "zeros", 80 * MIB, 0), 0)
        self.assertEqual(self.redis("MGET", *["zeros"] * 100).code, "OOM")


class DeletedElements(Case):
    def remove_secrets(self, r):
        """Fills a key for each way of removing, and removes a few elements."""
        def elements(key):
            return [f"{i:05}" + (f"<secret-{key}>" if i in (0, 2500) else "." * 20) for i in range(5000)]

        ways = {
            "hdel": (lambda e: [("HSET", *(w for x in e for w in (x, 1)))], lambda e: [("HDEL", e[0], e[2500])]),
            "hset": (lambda e: [("HSET", *(w for x in enumerate(e) for w in x))], lambda e: [("HSET", 0, "x", 2500, "y")]),
            "hexpire": (lambda e: [("HSET", *(w for x in enumerate(e) for w in x))], lambda e: [("HPEXPIRE", 1, "FIELDS", 2, 0, 2500)]),
            "srem": (lambda e: [("SADD", *e)], lambda e: [("SREM", e[0], e[2500])]),
            "zrem": (lambda e: [("ZADD", *(w for x in enumerate(e) for w in x))], lambda e: [("ZPOPMIN",), ("ZREM", e[2500])]),
            "lpop": (lambda e: [("RPUSH", *e)], lambda e: [("LSET", 2500, "x"), ("LPOP",)]),
            "ltrim": (lambda e: [("RPUSH", *e)], lambda e: [("LTRIM", 1, 2499)]),
            "xdel": (lambda e: [("XADD", i + 1, "f", x) for i, x in enumerate(e)], lambda e: [("XDEL", 2501), ("XTRIM", "MINID", 2)]),
            "setrange": (lambda e: [("SET", e[0].ljust(2 * MIB))], lambda e: [("SETRANGE", 0, "x" * 40)]),
            "del": (lambda e: [("RPUSH", *e)], lambda e: [("DEL",)]),
            "set": (lambda e: [("RPUSH", *e)], lambda e: [("SET", "x")]),
        }
        for step in 0, 1:
            for name, way in ways.items():
                commands = way[step](elements(name))
                r.send(b"".join(request(command, "k" + name, *words) for command, *words in commands))
                self.assertEqual([reply for _ in commands if isinstance(reply := r.reply(), Error)], [])

    def scan_pages(self, c, owner, *options):
        return self.expect(c.avocado("scan", "--key-hex", *options, "--prefix", (PAGES + owner).hex()), OK).stdout

    def readable(self, c):
        """The secrets that a native client finds in the pages of keys that begin with k."""
        return set(re.findall(rb"<secret-(\w+)>", self.scan_pages(c, b"k", "--values", "--raw")))

    def test_no_removed_element_stays_in_a_page(self):
        with Cluster(nodes=1) as c, Gateway(c) as gateway, gateway.connect() as r:
            self.remove_secrets(r)
            self.eventually("none can be read", lambda: not self.readable(c), HANG_S)
            self.assertEqual(r.pipeline("HLEN khdel", "HGET khset 2500", "LLEN kltrim", "XLEN kxdel", "AVOCADO.COMPACT khdel"),
                             [4998, b"y", 2499, 4998, 0])
            self.expect(c.avocado("check"), OK)

    def test_another_gateway_finds_them_and_a_command_does_not_wait(self):
        with Cluster(nodes=1) as c, Gateway(c) as gateway:
            with gateway.connect() as r:
                for key in "know", "kept", "long" * 500:
                    r("SADD", key, *(f"{i:020}" for i in range(2000)), f"<secret-{key[:4]}>")
                    self.assertEqual([r("EXPIRE", key, 1000), r("SREM", key, f"<secret-{key[:4]}>")], [1, 1])
                self.assertEqual(r.pipeline("AVOCADO.COMPACT absent", "SET text x", "AVOCADO.COMPACT text"), [0, "OK", 0])
                self.assertEqual([r("AVOCADO.COMPACT", "know"), r("AVOCADO.COMPACT", "know"), r("PERSIST", "know")], [1, 0, 1])
                gateway.kill()
            readable, of_long_key = self.readable(c), self.scan_pages(c, b"long")
            gateway.start()
            self.assertEqual(readable, {b"kept"})
            self.eventually("the scrub finds the others", lambda: not self.readable(c) and self.scan_pages(c, b"long") != of_long_key, HANG_S)

    def test_a_full_store_refuses_large_elements_and_lets_them_go(self):
        value = noise(2 * MIB)
        with Cluster("--host-memory", "16M", nodes=1) as c, Gateway(c) as gateway, gateway.connect() as r:
            replies = [r("RPUSH", "queue", value) for _ in range(10)]
            self.assertEqual([replies[0], replies[-1].code, r("SET", "string", value * 2).code], [1, "OOM", "OOM"])
            for _ in range(r("LLEN", "queue")):
                self.assertTrue(r("LPOP", "queue") == value)
            self.eventually("there is room", lambda: r("SET", "string", value * 2) == "OK")

    def test_a_large_field_among_small_ones_gives_its_memory_back(self):
        small = [word for i in range(1000) for word in (f"field{i}", "v" * 20)]
        with Cluster(nodes=1) as c, Gateway(c) as gateway, gateway.connect() as r:
            for length in (50_000, 500_000, 2 * MIB):
                self.assertEqual(r("HSET", length, *small, "payload", noise(length)), 1001)
                self.assertEqual(r("HDEL", length, "payload"), 1)
                self.assertLess(r("MEMORY", "USAGE", length), 50_000)
            self.eventually("the pages are freed", lambda: total(c.shards(1), "host_live") < 250_000, HANG_S)
