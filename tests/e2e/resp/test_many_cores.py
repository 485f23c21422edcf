# SPDX-License-Identifier: Apache-2.0
"""A gateway with several threads in front of nodes with eight workers. CI also runs this under the thread sanitizer."""

from concurrent.futures import ThreadPoolExecutor

from cluster import Case, Cluster
from gateway import Error, Gateway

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
