# SPDX-License-Identifier: Apache-2.0
"""Gateways of an earlier release and of this build share Redis' data types, as during a rolling upgrade."""

import contextlib
import re

from cluster import OK, kill_all, run
from gateway import Error, Gateway
from releases import NEW, OLD, OldCluster, ReleaseCase, newest_level
from shared_keys import MixedLoad, Transfers, staged

LIBRARY = "#!lua name=lib\nredis.register_function('length', function(keys) return redis.call('LLEN', keys[1]) end)"
# In each database one collection of every type fits into a value, or takes many pages.
SIZES = {0: 4, 9: 3000}


def element(i: int) -> bytes:
    return b"element-%05d" % i


class Objects(ReleaseCase):
    def call(self, redis, *words):
        reply = redis(*words)
        self.assertNotIsInstance(reply, Error, words[:2])
        return reply

    def add(self, redis, numbers: range) -> None:
        elements = list(map(element, numbers))
        self.call(redis, "RPUSH", "list", *elements)
        self.call(redis, "SADD", "set", *elements)
        self.call(redis, "HSET", "hash", *(word for i in numbers for word in (element(i), i)))
        self.call(redis, "ZADD", "zset", *(word for i in numbers for word in (i, element(i))))
        self.call(redis, "PFADD", "sketch", *elements)
        self.call(redis, "EVAL", "for i = ARGV[1], ARGV[2] do redis.call('XADD', KEYS[1], i + 1, 'n', i) end", 1, "stream",
                  numbers[0], numbers[-1])
        self.call(redis, "XREADGROUP", "GROUP", "group", "reader", "STREAMS", "stream", ">")

    def remove_first(self, redis, numbers: range) -> None:
        for command, key in (("SREM", "set"), ("HDEL", "hash"), ("ZREM", "zset")):
            self.call(redis, command, key, *map(element, numbers))
        self.call(redis, "LTRIM", "list", len(numbers), -1)
        self.call(redis, "XACK", "stream", "group", *(i + 1 for i in numbers))
        self.call(redis, "XTRIM", "stream", "MINID", numbers[-1] + 2)

    def expect_content(self, redis, numbers: range) -> None:
        elements, hashed = list(map(element, numbers)), redis("HGETALL", "hash")
        self.assertEqual(redis("LRANGE", "list", 0, -1), elements)
        self.assertEqual(sorted(redis("SMEMBERS", "set")), elements)
        self.assertEqual(dict(zip(hashed[::2], hashed[1::2])), {element(i): b"%d" % i for i in numbers})
        self.assertEqual(redis("ZRANGE", "zset", 0, -1, "WITHSCORES"), [w for i in numbers for w in (element(i), b"%d" % i)])
        self.assertEqual(redis("ZRANK", "zset", elements[-1]), len(numbers) - 1)
        self.assertEqual(redis("XRANGE", "stream", "-", "+"), [[b"%d-0" % (i + 1), [b"n", b"%d" % i]] for i in numbers])
        self.assertEqual(redis("XPENDING", "stream", "group")[0], len(numbers))
        self.assertAlmostEqual(redis("PFCOUNT", "sketch"), numbers.stop, delta=numbers.stop / 20)
        self.assertEqual(redis("FCALL", "length", 1, "list"), len(numbers))
        self.assertTrue(0 < redis("TTL", "hash") <= 3600)

    @contextlib.contextmanager
    def gateway_of(self, c, programs):
        gateway = Gateway(c)
        gateway.words[0] = programs / "avocado-gateway"
        with gateway, gateway.connect() as redis:
            yield redis

    def test_each_reads_and_changes_what_the_other_has_written(self) -> None:
        with OldCluster() as c, self.gateway_of(c, OLD) as old:
            self.call(old, "FUNCTION", "LOAD", LIBRARY)
            for db, n in SIZES.items():
                self.call(old, "SELECT", db)
                self.call(old, "XGROUP", "CREATE", "stream", "group", 0, "MKSTREAM")
                self.add(old, range(n))
                self.call(old, "EXPIRE", "hash", 3600)
            self.expect(c.upgrade("--to", NEW, "--hold"), OK)
            with self.gateway_of(c, NEW) as new:
                for db, n in SIZES.items():
                    for redis in (old, new):
                        self.call(redis, "SELECT", db)
                    self.expect_content(new, range(n))
                    self.add(new, range(n, 2 * n))
                    self.remove_first(new, range(n // 2))
                    self.expect_content(old, range(n // 2, 2 * n))
                    self.remove_first(old, range(n // 2, n))
                    self.expect_content(new, range(n, 2 * n))

    def test_both_change_collections_that_only_this_build_gives_pages(self) -> None:
        n = 150  # Each collection then has between 2 and 8 KiB.
        with OldCluster() as c, self.gateway_of(c, OLD) as old:
            self.call(old, "FUNCTION", "LOAD", LIBRARY)
            self.call(old, "XGROUP", "CREATE", "stream", "group", 0, "MKSTREAM")
            self.add(old, range(n))
            self.call(old, "EXPIRE", "hash", 3600)
            self.expect(c.upgrade("--to", NEW, "--hold"), OK)
            with self.gateway_of(c, NEW) as new:
                for i in range(n):
                    writer, reader = (old, new) if i % 50 >= 40 else (new, old)
                    self.add(writer, range(n + i, n + i + 1))
                    self.remove_first(writer, range(i, i + 1))
                    if i % 10 == 0:
                        self.expect_content(reader, range(i + 1, n + i + 1))
            self.assertIn(b"; 0 broken", self.expect(run("avocado", "--cluster", c.yaml, "check"), OK).stdout)

    def test_journals_backups_and_exports_of_each_open_whole_in_the_other(self) -> None:
        def tool(programs, *words, **more):
            return self.expect(run("avocado", "--cluster", c.yaml, *words, programs=programs, **more), OK).stdout

        def expect_whole_then_delete(programs) -> None:
            self.assertIn(b"; 0 broken", tool(NEW, "check"))
            with self.gateway_of(c, programs) as redis:
                self.call(redis, "SELECT", 9)
                self.expect_content(redis, range(100, 3000))
                self.assertEqual(redis("LRANGE", "long", 0, -1), long)
                self.call(redis, "FLUSHDB")

        long = [element(i) * 100 for i in range(600)]  # It is too large for a small transaction.
        with OldCluster("--durable", "--flush-interval", 0, nodes=1) as c:
            with self.gateway_of(c, OLD) as old:
                self.call(old, "FUNCTION", "LOAD", LIBRARY)
                self.call(old, "SELECT", 9)
                self.call(old, "XGROUP", "CREATE", "stream", "group", 0, "MKSTREAM")
                self.add(old, range(3000))
                self.remove_first(old, range(100))
                self.call(old, "EXPIRE", "hash", 3600)
                self.call(old, "RPUSH", "long", *long)
            tool(OLD, "backup", c.base / "old")
            tool(NEW, "backup", c.base / "new")
            exports = {programs: tool(programs, "export") for programs in (OLD, NEW)}
            tool(NEW, "check", "-", stdin=exports[OLD])
            tool(OLD, "restore", c.base / "new", "--existing", "replace")
            expect_whole_then_delete(OLD)
            tool(NEW, "restore", c.base / "old")  # at the old level
            expect_whole_then_delete(OLD)
            without_dates = re.sub(rb"\texpires_at_ms=\d+", b"", exports[NEW])  # as the changelog says for 0.8
            tool(OLD, "import", "-", stdin=without_dates)
            kill_all(c.dir)
            self.expect(run("avocado", "up", "--dir", c.dir), OK)
            expect_whole_then_delete(NEW)
            self.eventually("the level is the newest", lambda: c.level() == newest_level())
            tool(NEW, "restore", c.base / "old")
            expect_whole_then_delete(OLD)
            tool(NEW, "import", "-", stdin=exports[OLD])
            expect_whole_then_delete(NEW)

    def test_both_change_a_hash_with_long_tables_in_its_inner_pages(self) -> None:
        with OldCluster(nodes=1) as c, self.gateway_of(c, OLD) as old, self.gateway_of(c, NEW) as new:
            model = {}
            for turn in range(60):
                redis = old if turn > 45 and turn % 3 == 0 else new
                added = {element(i): element(turn) * 20 for i in range(400 * turn, 400 * (turn + 1))}
                self.call(redis, "HSET", "hash", *(word for pair in added.items() for word in pair))
                model |= added
                for field in list(model)[turn:turn + 3]:
                    self.assertEqual(redis("HDEL", "hash", field), 1)
                    del model[field]
            for hashed in (old("HGETALL", "hash"), new("HGETALL", "hash")):
                self.assertTrue(dict(zip(hashed[::2], hashed[1::2])) == model)

    def test_an_old_gateway_shares_keys_with_new_ones_while_they_begin_to_forward(self) -> None:
        with OldCluster() as c, contextlib.ExitStack() as stack:
            gateways = [Gateway(c) for _ in range(3)]
            gateways[0].words[0] = OLD / "avocado-gateway"
            old, *new = [stack.enter_context(stack.enter_context(gateway).connect()) for gateway in gateways]
            self.expect(c.upgrade("--to", NEW, "--hold"), OK)
            with MixedLoad(self, [gateway.connect for gateway in gateways]) as load:
                load.goes_on(20)
                self.expect(c.upgrade("--finish"), OK)
                load.until("the new gateways forward", lambda: sum(redis.info("avocado_forwarded") for redis in new) >= 100)
                load.goes_on(20)
            load.check(old)

    def test_the_intents_of_an_old_gateway_meet_staged_commits(self) -> None:
        with OldCluster() as c:
            old = Gateway(c)
            old.words[0] = OLD / "avocado-gateway"
            with old, Gateway(c) as new, Transfers(self, old, new) as transfers:
                self.expect(c.upgrade("--to", NEW, "--hold"), OK)
                transfers.go_on()
                self.expect(c.upgrade("--finish"), OK)
                self.eventually("commits are staged", lambda: staged(c) > 0)
                for _ in range(10):  # An old client moves money there and back.
                    for by in 5, -5:
                        moves = f"incr account:0 {by}\nincr account:1 {-by}\n".encode()
                        self.expect(c.avocado("txn", "--timeout", 30, stdin=moves, programs=OLD), OK)
                    transfers.go_on()
            self.assertEqual(transfers.errors, [])
            transfers.check(c)
