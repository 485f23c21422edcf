# SPDX-License-Identifier: Apache-2.0
"""Redis commands over several keys are atomic, through any number of gateways. GW-5, GW-33"""

from concurrent.futures import ThreadPoolExecutor
from itertools import count
from threading import Barrier, Event

from cluster import total
from gateway import Gateway, GatewayCase, request, requests


def pairs(keys, value):
    return [word for key in keys for word in (key, value)]


class SeveralKeys(GatewayCase):
    def test_nobody_sees_half_of_a_command(self):
        def work(r, name):
            for turn in range(40):
                self.assertEqual(r("MSET", *pairs("xyz", f"{name}{turn}")), "OK")
                self.assertEqual(len(set(r("MGET", *"xyz"))), 1)
                self.assertIn(r("DEL", *"xyz"), (0, 3))
                self.assertIn(r("MSETNX", *pairs("zyx", name)), (0, 1))
                self.assertIn(r("RENAME", *("left", "right")[::1 if turn % 2 else -1]), ("OK", "ERR no such key"))
                self.assertEqual(r("EXISTS", "left", "right"), 1)
                self.assertEqual(sum(r.pipeline("MULTI", "DECR from", "INCR to", "EXEC")[-1]), 0)

        self.redis("SET", "left", "token", "EX", 9000)
        gateways = [self.gateway, self.enterContext(Gateway(self.cluster))] * 2
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(work, [self.connect(g) for g in gateways], "abcd"))
        self.assertEqual(self.redis("GET", "to"), b"160")
        self.assertGreater(max(self.redis.pipeline("TTL left", "TTL right")), 8000)

    def test_a_killed_gateway_leaves_all_or_nothing(self):
        keys = [f"killed{i}" for i in range(20)]
        doomed = self.enterContext(Gateway(self.cluster))
        for turn in range(4):
            r = self.connect(doomed)
            r.send(requests(*(" ".join(["MSET", *pairs(keys, f"{turn}.{i}")]) for i in range(100))))
            self.assertTrue(any((self.redis("GET", keys[0]) or b"").startswith(b"%d." % turn) for _ in range(10**6)))
            doomed.kill()
            self.assertEqual(len({self.redis("GET", key) for key in keys}), 1)
            doomed.start()

    def test_what_is_too_large_is_refused_whole_unless_the_user_asks_for_one_by_one(self):
        r, keys = self.redis, [f"wide{i}" for i in range(131_073)]
        self.assertIn("131072 keys", r("MSET", *pairs(keys, 1)))
        self.assertIn("96 MiB", r("MSET", *pairs(keys[:101], "x" * 1_000_000)))
        self.assertEqual([r("EXISTS", *keys[:1024]), r("WATCH", *keys[:1025]).code], [0, "ERR"])
        self.assertEqual(r.pipeline("MULTI", "SET wide0 1", "EXEC"), ["OK", "QUEUED", None])
        loader = self.connect(self.enterContext(Gateway(self.cluster, transactions="one-by-one")))
        self.assertEqual([loader("MSET", *pairs(keys[:99], 1)), loader("EXISTS", *keys)], ["OK", 99])


class BesidePlainWrites(GatewayCase):
    """TXN-32"""

    def test_pattern_deletes_commit_beside_other_gateways(self):
        script = "local k = redis.call('keys', ARGV[1]) for i = 1, #k do redis.call('del', k[i]) end return #k"
        stop, writing = Event(), Barrier(5, timeout=60)

        def write(r, keys_n):
            self.assertEqual(r("SET", "cache:first", 1), "OK")
            writing.wait()
            for turn in count():
                self.assertEqual(r("SET", f"cache:{turn % keys_n}", turn), "OK")
                if stop.is_set():
                    return

        others = [self.enterContext(Gateway(self.cluster)) for _ in range(2)]
        with ThreadPoolExecutor(4) as pool:
            writers = [pool.submit(write, self.connect(g), keys_n) for g in others for keys_n in (50, 5000)]
            try:
                writing.wait()
                for commands in (["EVAL", script, 0, "cache:*"], ["EVAL", script, 0, "*cache:*"], ["FLUSHDB"], ["FLUSHALL"]):
                    self.assertEqual(self.redis("MSET", *pairs([f"cache:old{i}" for i in range(500)], 1)), "OK")
                    self.assertEqual([self.redis("MULTI"), self.redis(*commands)], ["OK", "QUEUED"])
                    self.assertIsInstance(self.redis("EXEC"), list)
                    self.assertEqual(self.redis("KEYS", "cache:old*"), [])
            finally:
                stop.set()
            for writer in writers:
                writer.result()


class WatchOfAbsentKeys(GatewayCase):
    """A worker of arq claims a job by a key that it deletes afterwards. Its rivals watch that key."""

    def claim(self, key):
        return self.redis.pipeline("MULTI", f"SET {key} mine", "EXEC")[-1]

    def test_a_key_that_came_and_went_fails_the_exec(self):
        rival = self.connect(self.enterContext(Gateway(self.cluster)))
        reader = self.connect(self.gateway)
        self.redis("WATCH", "at-once")
        self.assertEqual([rival("SET", "at-once", "theirs"), rival("DEL", "at-once")], ["OK", 1])
        self.assertIsNone(self.claim("at-once"))
        self.redis("WATCH", "collected")
        rival("SET", "collected", "theirs")
        # The key outlives the round trips that the subscription takes.
        self.assertEqual({reader("GET", "collected") for _ in range(20)}, {b"theirs"})
        rival("DEL", "collected")
        self.eventually("no tombstone is left", lambda: total(self.cluster.status()[1], "tombstones") == 0)
        self.assertIsNone(self.claim("collected"))

    def test_a_change_without_a_net_effect_fails_the_exec(self):
        other, worker = self.connect(self.gateway), self.connect(self.gateway)

        def hand_over(key):
            worker.send(request("BLPOP", key, 0))
            self.eventually("it waits", lambda: b"blocked_clients:1" in other("INFO", "clients"))
            self.assertEqual((other("RPUSH", key, "job"), worker.reply()[1]), (1, b"job"))

        def restore(key):
            other("RESTORE", key, 0, other("DUMP", key), "REPLACE")

        changes = {
            "pipeline": lambda k: other.pipeline(f"RPUSH {k} job", f"LPOP {k}"),
            "multi": lambda k: other.pipeline("MULTI", f"SET {k} 1", "INCR n", f"DEL {k}", "EXEC"),
            "script": lambda k: other("EVAL", "redis.call('set', ARGV[1], 1) redis.call('del', ARGV[1])", 0, k),
            "worker": hand_over,
            "stream:again": lambda k: (other("DEL", k), other("XADD", k, "1-1", "f", "v")),
            "stream:restored": restore,
            "stream:persisted": lambda k: (other("EXPIRE", k, 100), other("PERSIST", k)),
        }
        for key, change in changes.items():
            with self.subTest(key):
                if key.startswith("stream"):
                    other("XADD", key, "1-1", "f", "v")
                self.redis("WATCH", key)
                change(key)
                self.assertIsNone(self.claim("elsewhere"))

    def test_what_happened_before_the_watch_or_to_other_keys_does_not(self):
        r, other = self.redis, self.connect(self.gateway)
        for turn in range(200):
            r("SET", "claim", "old")
            if turn % 2:
                r("DEL", "claim")
            else:
                r("PEXPIRE", "claim", 1)
                while r("EXISTS", "claim"):
                    pass
            r("WATCH", "claim")
            for i in range(turn % 20):
                other.pipeline(f"SET other{i} 1", f"DEL other{i}", "DEL claim")
            self.assertEqual(self.claim("claim"), ["OK"], turn)

    def test_conflicts_at_other_keys_do_not(self):
        def work(r, name):
            for turn in range(100):
                r("WATCH", f"{name}{turn}")
                self.assertIsNotNone(r.pipeline("MULTI", f"SET {name}{turn} 1", "INCR shared", "EXEC")[-1])

        gateways = [self.gateway, self.enterContext(Gateway(self.cluster))] * 2
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(work, [self.connect(g) for g in gateways], "abcd"))
