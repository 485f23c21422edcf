# SPDX-License-Identifier: Apache-2.0
"""A gateway with several threads in front of nodes with eight workers. CI also runs this under the thread sanitizer."""

from concurrent.futures import ThreadPoolExecutor

from cluster import OK, Case, Cluster, total
from gateway import Error, Gateway, request

CLIENTS, ROUNDS = 6, 8
SHARED = [f"shared{n}" for n in range(10)]
GATEWAY_OPTIONS = ("--threads", 6, "--scaling", "shuffle")


class Load(Case):
    def work(self, gateway, client, first):
        keys = [f"own{client}.{n}" for n in range(16)]
        with gateway.connect() as redis:
            for turn in range(first, first + ROUNDS):
                self.assertEqual(redis("MSET", *(word for key in SHARED for word in (key, f"{client}.{turn}"))), "OK")
                values = redis("MGET", *SHARED)
                self.assertNotIsInstance(values, Error)
                self.assertEqual(len(set(values)), 1, "MSET and MGET are atomic")
                self.assertEqual(redis.pipeline(*(f"INCR {key}" for key in keys)), [turn + 1] * len(keys))
                moved = redis.pipeline("MULTI", "INCR plus", "DECR minus", "EXEC")[-1]
                self.assertEqual(sum(moved), 0)

    def check(self, *options):
        with Cluster("--workers", 8, *options, restart=True) as c, Gateway(c, *GATEWAY_OPTIONS) as gateway, \
                ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(lambda client: self.work(gateway, client, 0), range(CLIENTS)))
            epoch = c.members()["epoch"]
            c.kill(2)
            self.eventually("the node is back", lambda: c.members()["epoch"] > epoch and c.whole())
            list(pool.map(lambda client: self.work(gateway, client, ROUNDS), range(CLIENTS)))
            with gateway.connect() as redis:
                self.assertEqual(int(redis("GET", "plus")), 2 * CLIENTS * ROUNDS)
                self.assertEqual(len(redis("KEYS", "*")), redis("DBSIZE"))


class Durable(Load):
    def test_steps_across_workers(self):
        self.check("--flush-interval", 0)


class SplitMode(Load):
    def test_steps_across_workers(self):
        self.check("--io", "ring")


class AbortedScripts(Case):
    """Lua leaves a script by longjmp, also after that has been suspended, and when its attempt meets a conflict."""

    SCRIPTS = [
        "redis.call('incr', KEYS[1]) redis.call('get', 'undeclared' .. ARGV[1]) error('on purpose')",
        "redis.call('incr', KEYS[1]) return redis.call('lpush', KEYS[1], 'wrong type')",
        "pcall(function() redis.call('set', 'undeclared' .. ARGV[1], 1) error('caught') end) "
        "return redis.call('incr', KEYS[1])",
        "redis.call('incr', KEYS[1]) return redis.call('publish', 'at the main engine', 1)",
    ]

    def work(self, gateway, client):
        for turn in range(8 * ROUNDS):
            with gateway.connect() as redis:
                for _ in range(3):
                    redis("EVAL", self.SCRIPTS[(client + turn) % len(self.SCRIPTS)], 1, f"n{turn % 2}", turn % 5)
                redis("SET", f"dated{turn % 3}", 1, "PXAT", 2**41)
                redis.send(request("INCR", "leftovers"))

    def test_under_contention(self):
        with Cluster() as c, Gateway(c, *GATEWAY_OPTIONS) as gateway, ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(lambda client: self.work(gateway, client), range(CLIENTS)))
            with gateway.connect() as redis:
                counts = [int(n) for n in redis("MGET", "n0", "n1", "leftovers")]
            self.assertEqual(counts, [CLIENTS * ROUNDS * 12] * 2 + [CLIENTS * ROUNDS * 8])


class Scans(Case):
    """SCAN-13"""

    def scan_all(self, redis, count):
        cursor, keys = b"0", []
        while True:
            cursor, page = redis("SCAN", cursor, "COUNT", count)
            keys += page
            if cursor == b"0":
                return keys

    def test_one_worker_of_each_node_gathers_a_page(self):
        def scans():
            return sum(total(row["report"], "scans") for row in c.status()[1]["nodes"])

        keys = [b"key%05d" % i for i in range(3000)]
        with Cluster("--workers", 8) as c, Gateway(c) as gateway, gateway.connect() as redis:
            self.assertEqual(redis("MSET", *(word for key in keys for word in (key, 1))), "OK")
            self.assertEqual(self.scan_all(redis, 1000), keys)
            before = scans()
            self.assertEqual(self.scan_all(redis, 10), keys)
            self.assertLess(scans() - before, 2 * len(keys) // 10, "asking each worker would take eight for a page")

            # These keys need their own workers: to expire, or because a listing has no room for the value.
            self.assertEqual(redis.pipeline(*(f"PEXPIRE {key.decode()} 1" for key in keys[::7])), [1] * len(keys[::7]))
            self.eventually("they have expired", lambda: redis("EXISTS", keys[-4]) == 0)
            self.assertEqual(self.scan_all(redis, 10), [key for i, key in enumerate(keys) if i % 7 != 0])
            self.assertEqual(redis("MSET", "large1", "x" * 200000, "large2", "y"), "OK")
            rows = self.expect(c.avocado("scan", "--prefix", "large", "--values"), OK).stdout
            self.assertEqual(rows.split(), [b"large1", b"x" * 200000, b"large2", b"y"])
