# SPDX-License-Identifier: Apache-2.0
"""Watches with real clusters: the Python package, and so libavocado, and `avocado watch`."""

import asyncio
import ctypes
import importlib
import json
import os
import re
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from cluster import BUILD, HANG_S, OK, REFUSED, ROOT, USAGE, Case, Cluster, ClusterCase, run, total
from gateway import Gateway

PACKAGE = ROOT / "bindings/python"
kv = None


def setUpModule():
    global kv
    ctypes.CDLL(str(BUILD / "client/libavocado.so.0"))
    sys.path.insert(0, str(PACKAGE))
    kv = importlib.import_module("avocado_kv")


def client(yaml):
    return kv.Client(yaml, timeout=50, connect_timeout=30)


def until(watch, check):
    """The events up to the first that passes the check."""
    events = []
    while not events or not check(events[-1]):
        events.append(watch.next(HANG_S))
        assert events[-1] is not None, f"no event after {events[-5:-1]}"
    return events


def until_value(watch, value):
    return until(watch, lambda e: e.type is kv.EventType.CHANGED and e.value == value)


class Calls(ClusterCase):
    def setUp(self):
        self.store, self.other = (self.enterContext(client(self.cluster.yaml)) for _ in range(2))

    def test_every_kind_of_write(self):
        def transfer(t):
            t.put("k", "txn")
            t.put("k2", "txn")

        with self.store.watch("k") as watch:
            self.assertEqual(watch.next(HANG_S), (kv.EventType.CHANGED, b"k", None, None))
            version = self.other.put("k", "1")
            *repeats, changed = until(watch, lambda e: e.value is not None)  # An event may be repeated.
            self.assertEqual(repeats, [(kv.EventType.CHANGED, b"k", None, None)] * len(repeats))
            self.assertEqual(changed, (kv.EventType.CHANGED, b"k", b"1", version))
            for write, value in ((lambda: self.other.incr("k"), b"2"), (lambda: self.other.transact(transfer), b"txn"),
                                 (lambda: self.other.put_many({"k": bytes(500_000)}), bytes(500_000)),
                                 (lambda: self.other.delete("k"), None), (lambda: self.other.put("k", ""), b""),
                                 (lambda: self.other.expire("k", 0.2), None)):
                write()
                until_value(watch, value)
        self.assertEqual(list(watch), [])

    def test_threads_share_a_client(self):
        def wait_for(key):
            with self.store.watch(key, after=kv.If.ABSENT) as watch:
                return watch.next(HANG_S).value

        with ThreadPoolExecutor(4) as pool:
            values = pool.map(wait_for, [f"thread{i}" for i in range(4)])
            for i in range(4):
                self.store.put(f"thread{i}", str(i))
            self.assertEqual(list(values), [b"0", b"1", b"2", b"3"])

    def test_asyncio(self):
        async def first_value(store, key):
            async with store.watch(key, after=kv.If.ABSENT) as watch:
                async for event in watch:
                    return event.value

        async def main():
            async with kv.AsyncClient(self.cluster.yaml, timeout=50, connect_timeout=30) as store:
                keys = [f"task{i}".encode() for i in range(500)]
                tasks = [asyncio.create_task(first_value(store, key)) for key in [*keys, b"never"]]
                await asyncio.gather(*(store.put(key, key) for key in keys))
                self.assertEqual(await asyncio.gather(*tasks[:-1]), keys)
                self.assertIsNone(await store.watch("never", after=kv.If.ABSENT).next(0.01))
            with self.assertRaisesRegex(kv.UsageError, "closed"):
                await tasks[-1]

        asyncio.run(asyncio.wait_for(main(), HANG_S))
        self.eventually("no subscription is left", lambda: total(self.cluster.status()[1], "watches") == 0)

    def test_mistakes(self):
        self.assertRaisesRegex(kv.UsageError, "empty", self.store.watch, "")
        self.assertRaisesRegex(kv.Error, "1024", self.store.watch, "k" * 1025)
        self.assertRaisesRegex(kv.UsageError, "no version", self.store.watch, "p", prefix=True, after=kv.If.ABSENT)
        self.assertRaises(TypeError, self.store.watch, "k", after="1")
        for words in ([], ["k", "--prefix", "p"], ["--prefix", "p", "--after", "absent"], ["k", "--after", "1"], [""]):
            self.expect(self.cluster.avocado("watch", *words), USAGE)

    def test_the_command(self):
        self.store.put("c/1", "old")
        self.assertEqual(self.expect(self.cluster.avocado("watch", "c/1", "--count", 1), OK).stdout, b"put\tc/1\told\n")
        self.assertEqual(self.cluster.avocado("watch", "--key-hex", "632f31", "--count", 1).stdout, b"put\t632f31\told\n")
        with self.cluster.start("watch", "--prefix", "c/", "--json", "--count", 3) as watch, \
                Gateway(self.cluster) as gateway, gateway.connect() as redis:
            self.addCleanup(watch.kill)
            self.assertEqual(json.loads(watch.stdout.readline()), {"event": "rescan"})
            for command, wanted in (("SET c/2 new", {"event": "put", "key": "c/2", "value": "new"}),
                                    ("DEL c/1", {"event": "absent", "key": "c/1"}),
                                    ("RPUSH c/3 x", {"event": "put", "key": "c/3", "kind": "list"})):
                redis(*command.split())
                event = json.loads(watch.stdout.readline())
                self.assertEqual(len(event.pop("version", "")), 0 if wanted["event"] == "absent" else 32)
                self.assertEqual(event, wanted)
            self.assertEqual(watch.wait(HANG_S), OK)

    def test_rights_that_change(self):
        def order(*words):
            self.expect(run("avocado", "client", *words, "--dir", self.cluster.dir, "--timeout", 50), OK)

        yaml = self.cluster.base / "web/client.yaml"
        order("add", "web", "read,scan:web/", "--out", yaml)
        self.expect(run("avocado", "--cluster", yaml, "watch", "--prefix", "we"), REFUSED, "`scan`")
        with client(yaml) as web, web.watch("web/", prefix=True) as lost, web.watch("web/kept/k", after=kv.If.ABSENT) as kept:
            self.assertIs(lost.next(HANG_S).type, kv.EventType.RESCAN)
            order("grant", "web", "read,scan:web/kept/")
            self.assertRaises(kv.Refused, until, lost, lambda e: False)
            self.other.put("web/kept/k", "v")
            until_value(kept, b"v")

    def test_the_manual_runs(self):
        blocks = re.findall(r"```python\n(.*?)```", (ROOT / "docs/use/watches.md").read_text(), re.S)
        program = "".join(blocks).replace("avocado-data", str(self.cluster.dir))
        env = {**os.environ, "PYTHONPATH": str(PACKAGE), "LD_LIBRARY_PATH": str(BUILD / "client")}
        self.expect(subprocess.run([sys.executable, "-Werror", "-c", program], env=env, capture_output=True, timeout=HANG_S),
                    OK, "done")


class Faults(Case):
    def follow(self, c, fault):
        """Counters rise during the fault. A key's watcher and a prefix's mirror never go back, and end at the last value."""
        keys, stop = [f"n/{i}".encode() for i in range(8)], threading.Event()

        def count(store):
            while not stop.is_set():
                for key in keys:
                    store.incr(key)

        with client(c.yaml) as store, client(c.yaml) as writer, ThreadPoolExecutor(3) as pool, \
                store.watch(keys[0]) as one, store.watch("n/", prefix=True) as many:
            def follow_one():
                return [int(e.value) for e in until_value(one, b"-1") if e.value is not None]

            def follow_many():
                mirror, told = {}, {key: [] for key in keys}
                while mirror != dict.fromkeys(keys, b"-1"):
                    event, = until(many, lambda e: True)
                    if event.type is kv.EventType.RESCAN:
                        mirror = dict(store.scan("n/"))
                    elif event.type is kv.EventType.CHANGED:
                        mirror[event.key] = event.value
                        told[event.key].append(int(event.value))
                return told

            counting, of_one, of_many = pool.submit(count, writer), pool.submit(follow_one), pool.submit(follow_many)
            try:
                fault()
            finally:
                stop.set()
            counting.result()
            writer.put_many(dict.fromkeys(keys, "-1"))
            for values in [of_one.result(), *of_many.result().values()]:
                rising = [v for v in values if v != -1]
                self.assertEqual(values, sorted(rising) + [-1] * (len(values) - len(rising)))
            self.assertGreater(len(of_one.result()), 2)

    def test_all_replicas_are_killed_and_replaced(self):
        with Cluster(restart=True) as c:
            def kill_each():
                for node in (1, 2, 3):
                    pid = c.pid(node)
                    c.kill(node)
                    self.eventually("it is replaced", lambda: c.whole() and c.status()[0] == OK and c.pid(node) != pid, HANG_S)

            self.follow(c, kill_each)

    def test_the_groups_are_split(self):
        with Cluster("--workers", 2, "--groups", 2, restart=True) as c:
            self.follow(c, lambda: self.expect(run("avocado", "grow", "--dir", c.dir, "--groups", 8, timeout=3 * HANG_S), OK))

    def test_without_a_majority_it_says_so(self):
        with Cluster() as c, client(c.yaml) as store, store.watch("k") as watch:
            store.put("k", "v")
            until_value(watch, b"v")
            c.pause(1)
            c.pause(2)
            until(watch, lambda e: e.type is kv.EventType.INTERRUPTED)
            c.resume(1)
            c.resume(2)
            until_value(watch, b"v")

    def test_an_eviction_is_a_change(self):
        with Cluster("--host-memory", "8M", "--eviction", "allkeys-lru page:") as c, client(c.yaml) as store:
            with store.watch("page:first", after=store.put("page:first", bytes(20000))) as watch:
                for i in range(1200):
                    store.put(f"page:{i}", bytes(20000))
                self.assertEqual(watch.next(HANG_S), (kv.EventType.CHANGED, b"page:first", None, None))
