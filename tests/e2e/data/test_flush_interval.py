# SPDX-License-Identifier: Apache-2.0
"""What outlasts a power cut under a flush interval. A kill takes the puts that wait in a replica's memory."""

import ctypes
import importlib
import socket
import sys
import time

from cluster import BUILD, HANG_S, OK, ROOT, Case, Cluster, kill_all
from gateway import Connection


class FlushInterval(Case):
    def setUp(self):
        ctypes.CDLL(str(BUILD / "client/libavocado.so.0"))  # The package then finds it by its soname.
        sys.path.insert(0, str(ROOT / "bindings/python"))
        self.kv = importlib.import_module("avocado_kv")

    def connect(self, c):
        return self.kv.Client(str(c.yaml), timeout=HANG_S / 2, connect_timeout=HANG_S / 2)

    def refuse(self, store, key):
        with self.assertRaises(self.kv.Mismatch):
            store.put(key, "refused", when=b"another value")

    def test_a_put_that_something_rests_on_is_not_taken(self):
        def get(store, key):
            with store.transaction(read_only=True) as txn:
                self.assertEqual(txn.get(key), b"new")

        def scan(store, key):
            with store.transaction(read_only=True) as txn:
                self.assertEqual([value for _, value in txn.scan(key)], [b"new"])

        with Cluster("--flush-interval", "1s", "--workers", 2, restart=True) as c:
            for key, read in (("refusal", self.refuse), ("get", get), ("scan", scan)):
                with self.subTest(key):
                    with self.connect(c) as store:
                        store.put(key, "new")
                        read(store, key)
                        kill_all(c.dir)
                    self.expect(c.up(), OK)
                    self.expect(c.avocado("get", key, "--timeout", 30), OK, "new")

    def test_pipelined_sets_that_a_transaction_has_read_are_not_taken(self):
        with Cluster("--flush-interval", "1s", "--redis", "any", restart=True) as c:
            with Connection(socket.create_connection(("127.0.0.1", int((c.dir / "gateway.port").read_text())))) as r:
                self.assertEqual(r("INCR", "n"), 1)
                with self.connect(c) as store:
                    self.assertEqual(r.pipeline("SET a new", "SET b new"), ["OK", "OK"])
                    with store.transaction(read_only=True) as txn:
                        self.assertEqual(txn.get("b"), b"new")
                    kill_all(c.dir)
            self.expect(c.up(), OK)
            for key in "a", "b":
                self.expect(c.avocado("get", key, "--timeout", 30), OK, "new")

    def test_puts_and_reads_of_other_keys_cause_no_flushes(self):
        def flushes():
            return sum(sum(node["report"]["disk"]["flush"]["buckets"]) for node in c.status()[1]["nodes"])

        with Cluster("--flush-interval", "1s") as c, self.connect(c) as store:
            store.put("lock", "held")
            before = flushes()
            for i in range(1000):
                store.put(f"k{i % 10}", "v")
                store.get(f"k{i % 10}")
                self.refuse(store, "lock")
            self.assertLess(flushes() - before, 1000, "one flush at a majority for each would be 2,000")

    def test_a_time_to_live_goes_on_after_stops_and_cuts(self):
        def left():
            with self.connect(c) as store:
                return store.time_to_live("session")

        def cut():
            self.expect(c.avocado("incr", "n"), OK)  # Its flush records the time.
            kill_all(c.dir)

        with Cluster("--flush-interval", "1s", "--workers", 1, restart=True) as c:
            began = time.monotonic()
            self.expect(c.avocado("put", "session", "x", "--ttl", "3600s"), OK)
            self.expect(c.avocado("put", "brief", "x", "--ttl", "1s"), OK)
            most = 3600
            for stop in (c.down, cut):
                self.eventually("time passes", lambda: left() < most - 2, HANG_S)
                stop()
                self.expect(c.up(), OK)
                most, before = left(), most
                self.assertLess(most, before - 1)
                self.assertGreater(most, 3600 - (time.monotonic() - began))
                with self.connect(c) as store:
                    self.assertIsNone(store.get("brief"))
