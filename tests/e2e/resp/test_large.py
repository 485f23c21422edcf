# SPDX-License-Identifier: Apache-2.0
"""Large commands and transactions with real processes (TXN-21, TXN-22). AVOCADO_LONG=1 gives the full sizes."""

import ctypes
import importlib
import os
import sys
from concurrent.futures import ThreadPoolExecutor

from cluster import BUILD, OK, ROOT, UNAVAILABLE, total
from gateway import Gateway, GatewayCase, request

KEYS, BYTES = (100_000, 64 << 20) if os.environ.get("AVOCADO_LONG") else (3000, 4 << 20)


def rows(prefix):
    return {f"{prefix}{i}".encode(): b"%d." % i + b"v" * (BYTES // KEYS) for i in range(KEYS)}


def mset(data):
    return request("MSET", *(word for row in data.items() for word in row))


class Large(GatewayCase):
    def connect(self, gateway=None, tls=None):
        connection = super().connect(gateway, tls)
        connection.socket.settimeout(900)
        return connection

    def test_commands(self):
        r, data = self.redis, rows("command")
        for _ in range(5):  # On a very busy machine a snapshot may not keep up with the write.
            r.send(mset(data))
            done = self.cluster.avocado("scan", "--snapshot", "--prefix", "command", "--timeout", 50, timeout=900)
            self.assertEqual(r.reply(), "OK")
            if done.returncode != UNAVAILABLE:
                break
            self.assertEqual(r("DEL", *data), KEYS)
        self.assertIn(len(self.expect(done, OK).stdout.split()), (0, KEYS))
        self.assertTrue(r("MGET", *data) == list(data.values()))
        self.assertEqual(r("EXISTS", "absent", *data), KEYS)
        r.send(request("MULTI") + b"".join(request("APPEND", key, "+") for key in data) + request("EXEC"))
        replies = [r.reply() for _ in range(KEYS + 2)]
        self.assertTrue(replies[-1] == [len(value) + 1 for value in data.values()])
        self.assertEqual([r("DEL", *data), r("EXISTS", *data)], [KEYS, 0])

    def test_absent_keys_are_read_while_tombstones_are_collected(self):
        """TXN-8"""
        churner = self.connect()
        with ThreadPoolExecutor(1) as pool:
            found = pool.submit(self.redis, "EXISTS", *rows("absent"))
            while not found.done():
                self.assertEqual([churner("SET", "churn", 1), churner("DEL", "churn")], ["OK", 1])
        self.assertEqual(found.result(), 0)

    def test_commands_that_need_no_values_fetch_none(self):
        def sent():
            return sum(shard["rpc"]["tx_bytes"] for shard in self.cluster.shards(1, 2, 3))

        def fetches_none():
            before = sent()
            self.assertEqual(r("EXISTS", *keys), 4)
            self.assertEqual(r.pipeline("WATCH page0 page1", "MULTI", "TYPE page2", "EXEC")[-1], ["string"])
            self.assertEqual([r("TYPE", keys[0]), r("EXISTS", keys[0]), r("TTL", keys[0]) > 0], ["string", 1, True])
            return sent() - before < 1_000_000

        r, keys = self.redis, [f"page{i}" for i in range(4)]
        for key in keys:
            self.assertEqual(r("SET", key, "v" * 1_000_000, "EX", 9000), "OK")
        self.eventually("no value is sent", fetches_none, 120)  # A replica may still be catching up.
        self.assertEqual([r("EXPIRE", keys[0], 99, "LT"), r("PERSIST", keys[1])], [1, 1])
        self.assertEqual(r.pipeline("MULTI", "EXPIRE page2 99", "PERSIST page3", "EXEC")[-1], [1, 1])
        self.assertEqual([r("STRLEN", key) for key in keys], [1_000_000] * 4)
        self.assertEqual(r("DEL", *keys), 4)

    def test_a_killed_gateway_leaves_all_or_nothing(self):
        def steps():
            return total(self.cluster.status()[1], "txn_steps")

        doomed, data = self.enterContext(Gateway(self.cluster)), rows("killed")
        before = steps()
        self.connect(doomed).send(mset(data))
        self.eventually("intents", lambda: steps() > before + KEYS // 4, 600)
        doomed.kill()
        doomed.start()
        found = self.redis("EXISTS", *data)
        self.assertIn(found, (0, KEYS))
        self.assertEqual(self.redis("DEL", *data), found)

    def test_python(self):
        ctypes.CDLL(str(BUILD / "client/libavocado.so.0"))
        sys.path.insert(0, str(ROOT / "bindings/python"))
        kv, data = importlib.import_module("avocado_kv"), rows("python")

        def fill(txn):
            self.assertFalse(txn.exists("python0"))
            for key, value in data.items():
                txn.put(key, value)

        with kv.Client(self.cluster.yaml, timeout=30, connect_timeout=30) as store:
            store.transact(fill)
            self.assertTrue(dict(store.scan("python")) == data)
        self.assertEqual(self.redis("DEL", *data), KEYS)
