# SPDX-License-Identifier: Apache-2.0
"""Objects with pages, through real gateways and replicas. OBJ-4 to OBJ-7"""

import itertools
import json
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import HANG_S, OK, Case, Cluster, run, total
from gateway import Error, Gateway, request

NOTHING_DONE = ("CLUSTERDOWN", "UNAVAILABLE", "OVERLOADED", "CONFLICT", "TRYAGAIN")
ADD = {"list": ("RPUSH", lambda i: [f"element{i:09}"]),
       "hash": ("HSET", lambda i: [f"field{i:09}", i]),
       "zset": ("ZADD", lambda i: [i, f"member{i:09}"])}


def fill(r, key, kind, n):
    command, words = ADD[kind]
    for first in range(0, n, 5000):
        reply = r(command, key, *(word for i in range(first, min(n, first + 5000)) for word in words(i)))
        assert isinstance(reply, int), reply


def live_bytes(cluster):
    return total(cluster.shards(1), "host_live")


class ObjectCase(Case):
    def memory_returns(self, cluster, to):
        self.eventually("the pages are freed", lambda: live_bytes(cluster) < to + 100_000, HANG_S)


class Large(ObjectCase):
    def check(self, n):
        with Cluster() as c, Gateway(c) as a, Gateway(c) as b, a.connect() as r, b.connect() as other:
            for kind in ADD:
                fill(r, kind, kind, n)
            middle = n // 2
            self.assertEqual(other("LINDEX", "list", middle), b"element%09d" % middle)
            self.assertEqual(other("HINCRBY", "hash", f"field{middle:09}", 1), middle + 1)
            self.assertEqual(other("ZRANK", "zset", f"member{middle:09}"), middle)
            self.assertEqual(other.pipeline("RENAME zset ranks", "COPY hash twin", "MOVE list 1"), ["OK", 1, 1])
            self.assertEqual(r("ZRANGE", "ranks", 0, -1), [b"member%09d" % i for i in range(n)])
            self.assertEqual(r.pipeline("HLEN twin", f"HGET twin field{middle:09}"), [n, b"%d" % (middle + 1)])
            self.assertEqual(r.pipeline("SELECT 1", "LTRIM list 5 6", "LRANGE list 0 -1")[-1],
                             [b"element000000005", b"element000000006"])

    def test_large_objects_are_read_changed_and_moved_through_another_gateway(self):
        self.check(30_000)

    def campaign_a_million_elements(self):
        self.check(1_000_000)


class Freeing(ObjectCase):
    def test_memory_returns_however_an_object_goes(self):
        with Cluster(nodes=1) as c, Gateway(c) as gateway:
            empty = live_bytes(c)
            with gateway.connect() as r:
                for key in ("deleted", "expired", "set", "native-put", "native-delete", "popped"):
                    fill(r, key, "list", 20_000)
                self.assertGreater(live_bytes(c), empty + 2_000_000)
                self.assertEqual(r.pipeline("DEL deleted", "PEXPIRE expired 1", "SET set text"), [1, 1, "OK"])
                self.assertEqual(len(r("LPOP", "popped", 19_990)), 19_990)
                gateway.kill()
            self.expect(c.avocado("put", "native-put", "text"), OK)
            self.expect(c.avocado("del", "native-delete"), OK)
            gateway.start()
            self.memory_returns(c, empty)
            with gateway.connect() as r:
                fill(r, "flushed", "zset", 20_000)
                self.assertEqual(r("FLUSHALL"), "OK")
            self.memory_returns(c, empty)

    def test_removals_empty_a_full_store(self):
        with Cluster("--host-memory", "24M", "--workers", "1", nodes=1) as c, Gateway(c) as gateway, gateway.connect() as r:
            for kind in ADD:
                fill(r, kind, kind, 15_000)
            r("XGROUP", "CREATE", "jobs", "workers", 0, "MKSTREAM")
            r.pipeline(*(f"XADD jobs {i} number {i}" for i in range(1, 6001)))
            for size in (200_000, 3000, 100):
                self.assertEqual(next(reply for i in itertools.count()
                                      if (reply := r("SET", f"{size}:{i}", "x" * size)) != "OK").code, "OOM")
            self.assertEqual(r("RPUSH", "list", "x" * 300_000).code, "OOM")
            read = "XREADGROUP", "GROUP", "workers", "one", "COUNT"
            self.assertEqual(r(*read, 5000, "STREAMS", "jobs", ">").code, "OOM")
            for _ in range(3):
                ids = [entry[0] for entry in r(*read, 1500, "STREAMS", "jobs", ">")[0][1]]
                self.assertEqual(r("XACK", "jobs", "workers", *ids), 1500)
            full, numbers = live_bytes(c), random.sample(range(15_000), 12_000)
            for first in range(0, len(numbers), 300):
                some = numbers[first:first + 300]
                self.assertEqual(r("HDEL", "hash", f"field{some[0]:09}"), 1)
                self.assertEqual(r("HDEL", "hash", *(f"field{i:09}" for i in some)), 299)
                self.assertEqual([len(r("ZPOPMIN", "zset", 300)), len(r("LPOP", "list", 300))], [600, 300])
            self.assertLess(live_bytes(c), full - 800_000)
            self.assertEqual(r("RPUSH", "list", "x" * 300_000), 3001)


class Histories(ObjectCase):
    """Each key is a list of numbers, kept in a list or in a sorted set. Padding gives it pages."""

    PADDING = " " * 700
    SCRIPT = """local seen = redis.call('LRANGE', KEYS[1], 0, -1)
                redis.call('ZADD', KEYS[2], redis.call('ZCARD', KEYS[2]), ARGV[1])
                return seen"""

    def draw(self, rng):
        """Commands, and their steps in the words of avocado-sim --check-history."""
        near = len(self.history) // 150
        a, b, z = f"a{near}", f"b{near + rng.randrange(2)}", f"z{near}"
        number = next(self.numbers)
        element = f"{number}{self.PADDING}"
        return rng.choice([
            ([["RPUSH", a, element]], [["append", a, number]]),
            ([["LRANGE", b, 0, -1]], [["read", b]]),
            ([["ZRANGE", z, 0, -1]], [["read", z]]),
            ([["EVAL", self.SCRIPT, 2, b, z, element]], [["append", z, number], ["read", b]]),
            ([["MULTI"], ["RPUSH", b, element], ["LRANGE", a, 0, -1], ["EXEC"]], [["append", b, number], ["read", a]]),
            ([["MULTI"], ["RPUSH", a, element], ["RENAME", a, "away"], ["RENAME", "away", a], ["EXEC"]],
             [["append", a, number]])])

    def step(self, redis, commands, steps):
        entry = {"txn": [step for step in steps if step[0] == "append"], "status": "unknown",
                 "invoke_ns": time.monotonic_ns()}
        self.history.append(entry)
        redis.send(b"".join(request(*words) for words in commands))
        reply = [redis.reply() for _ in commands][-1]
        if not isinstance(reply, Error):
            if steps[-1][0] == "read":
                steps[-1].append([int(e) for e in (reply[-1] if len(commands) > 1 else reply)])
            entry.update(txn=steps, status="ok", return_ns=time.monotonic_ns())
        elif reply.code != "INDETERMINATE":
            self.assertIn(reply.code, NOTHING_DONE, reply)
            entry["status"] = "fail"
        return entry["status"]

    def work(self, gateway, seed):
        rng = random.Random(seed)
        while not self.over.is_set():
            try:
                with gateway.connect() as redis:
                    while not self.over.is_set():
                        self.step(redis, *self.draw(rng))
            except ConnectionError:
                pass

    def goes_on(self):
        since = len(self.history)
        self.eventually("commands succeed", seconds=HANG_S, check=lambda: (
            any(w.done() for w in self.workers) or sum(e["status"] == "ok" for e in self.history[since:]) > 150))

    def test_histories_through_two_gateways_are_serializable_and_leave_no_page(self):
        self.history, self.over, self.numbers = [], threading.Event(), itertools.count()
        with (Cluster(restart=True) as c, Gateway(c, timeout_ms=900) as a, Gateway(c, timeout_ms=900) as b,
              ThreadPoolExecutor(4) as pool):
            empty = live_bytes(c)
            self.workers = [pool.submit(self.work, gateway, i) for i, gateway in enumerate([a, b] * 2)]
            try:
                for fault in (a.kill, a.start, lambda: c.kill(2), b.kill, b.start, a.kill, a.start):
                    self.goes_on()
                    fault()
                self.eventually("the replica is back", lambda: c.status()[0] == OK and c.whole(), HANG_S)
                self.goes_on()
            finally:
                self.over.set()
            for worker in self.workers:
                worker.result()
            with Gateway(c) as uncached, uncached.connect() as r:
                keys = {step[1] for entry in self.history for step in entry["txn"]}
                for key in keys:
                    read = ["ZRANGE" if key[0] == "z" else "LRANGE", key, 0, -1]
                    self.assertEqual(self.step(r, [read], [["read", key]]), "ok")
                self.assertGreater(live_bytes(c), empty + 200_000)
                self.assertIsInstance(r("DEL", *keys), int)
            path = c.base / "history.jsonl"
            path.write_text("".join(json.dumps(entry) + "\n" for entry in self.history))
            self.expect(run("avocado-sim", "--check-history", path), OK)
            self.memory_returns(c, empty)
