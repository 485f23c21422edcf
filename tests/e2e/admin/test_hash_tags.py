# SPDX-License-Identifier: Apache-2.0
"""Clusters that store the keys of a hash tag together, and stage their commits. GROW-14, GROW-15, STG-1"""

import json
import threading
from concurrent.futures import ThreadPoolExecutor

from cluster import HANG_S, OK, REFUSED, USAGE, Case, Cluster, run, total
from gateway import Error, Gateway

QUEUES = 12
FIELDS = {f"field{i}": f"{i:0200}" for i in range(500)}


def grow(c, *options):
    return run("avocado", "grow", "--dir", c.dir, *options, timeout=3 * HANG_S)


def counted(c, name):
    return sum(total(row["report"], name) for row in c.status()[1]["nodes"])


def add_job(redis, queue):
    """Returns the job's number and the queue's length, which must be equal."""
    return redis.pipeline("MULTI", f"INCR {{q{queue}}}:id", f"LPUSH {{q{queue}}}:wait job", "EXEC")[-1]


class HashTags(Case):
    def add_jobs_until(self, stop, gateway):
        redis = gateway.connect()
        number = int(redis("GET", "{q0}:id"))
        while not stop.wait(0.01):
            number += 1
            self.assertEqual([add_job(redis, queue) for queue in range(QUEUES)], [[number, number]] * QUEUES)
        return number

    def is_staged(self, c, redis):
        before = counted(c, "commits_in_one_tag")
        for queue in range(QUEUES):
            add_job(redis, f"other{queue}")
        return counted(c, "commits_in_one_tag") - before >= QUEUES

    def test_the_first_split_turns_them_on_with_the_data_in_place(self):
        self.split_under_load()

    def test_they_can_be_turned_on_with_several_workers(self):
        """GROW-25"""
        self.split_under_load("--workers", 4)

    def split_under_load(self, *options):
        with Cluster("--durable", *options, restart=True) as c:
            with Gateway(c) as gateway, ThreadPoolExecutor() as pool:
                redis, stop = gateway.connect(), threading.Event()
                self.assertEqual([add_job(redis, queue) for queue in range(QUEUES)], [[1, 1]] * QUEUES)
                self.assertEqual(redis.pipeline("MSET a 1 b 2", "SELECT 3"), ["OK", "OK"])
                self.assertEqual(redis("HSET", "paged", *(word for pair in FIELDS.items() for word in pair)), len(FIELDS))
                self.expect(c.member("add"), OK)

                def forecast(*options):
                    return json.loads(grow(c, "--groups", 4, "--dry-run", "--json", *options).stdout)["forecast"]

                self.eventually("the nodes report their commits", lambda: forecast()["commits_slower"] >= QUEUES)
                self.assertLessEqual(forecast("--hash-tags")["commits_slower"], 2)
                self.expect(grow(c, "--groups", 4, "--dry-run"), OK, "--hash-tags is recommended", "nothing has changed")
                self.expect(grow(c, "--hash-tags"), USAGE, "add --groups")
                load = pool.submit(self.add_jobs_until, stop, gateway)
                try:
                    self.expect(grow(c, "--groups", 4, "--hash-tags"), OK, "4 nodes instead of 3")
                    self.expect(grow(c, "--groups", 8), OK, "8 groups")
                    self.expect(c.avocado("backup", c.base / "backup"), OK)
                finally:
                    stop.set()
                jobs = load.result()
                self.eventually("commits are staged", lambda: self.is_staged(c, redis))
            self.expect(c.down(), OK)
            self.expect(run("avocado", "up", "--dir", c.dir), OK)
            with Gateway(c) as gateway:
                redis = gateway.connect()
                self.assertEqual([add_job(redis, queue) for queue in range(QUEUES)], [[jobs + 1] * 2] * QUEUES)
                self.assertEqual(redis.pipeline("MULTI", "INCR a", "INCR b", "EXEC", "SELECT 3")[-2], [2, 3])
                self.assertEqual(redis("HMGET", "paged", *FIELDS), [value.encode() for value in FIELDS.values()])

    def test_a_divided_cluster_says_how_to_get_them(self):
        with Cluster("--workers", 2) as c:
            self.assertNotIn(b"hash tags", self.expect(c.avocado("status"), OK).stdout)
            self.expect(run("avocado", "up", "--dir", c.dir, "--hash-tags"), USAGE, "restore a backup")
            self.expect(grow(c, "--workers", 4, "--hash-tags"), USAGE, "add --groups")
            self.expect(grow(c, "--groups", 4), OK, "--hash-tags is recommended")
            self.expect(grow(c, "--groups", 8, "--hash-tags"), REFUSED, "restore a backup")
            self.expect(c.avocado("status"), OK, "hash tags are ignored", "--hash-tags")

    def test_a_tag_fills_all_workers_that_were_there_before_it(self):
        """GROW-25"""
        with Cluster("--workers", 4, "--host-memory", "64M", restart=True) as c:
            self.expect(grow(c, "--workers", 8, "--groups", 4, "--hash-tags"), OK, "can no longer change")
            self.expect(grow(c, "--workers", 16), REFUSED, "keeps their number")
            with Gateway(c) as gateway, gateway.connect() as redis, gateway.connect() as worker:
                keys = [f"{{large}}:{i}" for i in range(700)]  # 40 MiB; one worker has 8.
                self.assertEqual([redis("SET", key, "x" * 60000) for key in keys], ["OK"] * len(keys))
                self.eventually("commits are staged", lambda: self.is_staged(c, redis))
                self.assertEqual(sorted(redis("KEYS", "{large}*")), sorted(key.encode() for key in keys))
                self.assertEqual(redis("DBSIZE"), len(redis("KEYS", "*")))
                with ThreadPoolExecutor() as pool:
                    popped = pool.submit(worker, "BLPOP", "{large}:queue", 0)
                    self.assertEqual(redis("LPUSH", "{large}:queue", "job"), 1)
                    self.assertEqual(popped.result(), [b"{large}:queue", b"job"])

    def test_a_tag_that_outgrows_its_node_is_refused_and_named(self):
        with Cluster("--workers", 2, "--groups", 4, "--hash-tags", "--host-memory", "8M") as c, Gateway(c) as gateway:
            redis, stored = gateway.connect(), 0
            self.eventually("commits are staged", lambda: self.is_staged(c, redis))
            self.assertNotIn(b"UNEVEN", c.avocado("status").stdout)
            while not isinstance(reply := redis("SET", f"{{large}}:{stored}", "x" * 60000), Error):
                stored += 1
            self.assertRegex(reply, "^OOM .* hash tag must fit one node")
            self.assertRegex(c.avocado("status").stdout, rb"UNEVEN[\s\S]*group\s+\d\s+\(\d")
            self.assertEqual([redis("STRLEN", f"{{large}}:{i}") for i in range(stored)], [60000] * stored)
            self.assertEqual(redis("DEL", *(f"{{large}}:{i}" for i in range(stored))), stored)

    def test_one_worker_takes_128_gib(self):
        with Cluster("--host-memory", "128G") as c:
            self.assertEqual(counted(c, "host_limit"), 3 * 128 << 30)
            for size in (5, 100, 5000, 100000):
                self.expect(c.avocado("put", size, "v" * size), OK)
                self.assertEqual(c.avocado("get", size).stdout.strip(), b"v" * size)
