# SPDX-License-Identifier: Apache-2.0
"""No reader waits for good, and no client takes request ids away from others. TXN-19, ONCE-17"""

import contextlib
import ctypes
import importlib
import sys

from cluster import BUILD, OK, ROOT, Case, Cluster, run
from gateway import Gateway
from orphans import KEYS, leave_orphans, login_readers, without_cas

kv = None


def setUpModule():
    global kv
    ctypes.CDLL(str(BUILD / "client/libavocado.so.0"))
    sys.path.insert(0, str(ROOT / "bindings/python"))
    kv = importlib.import_module("avocado_kv")


class Orphans(Case):
    def test_readers_remove_them_without_the_cas(self):
        with Cluster("--workers", 2, "--redis", "no") as c:
            reader, archivist = login_readers(self, c, BUILD)
            for yaml, words, says in [
                    (reader, ["get", KEYS[0]], "old"),
                    (reader, ["mget", *KEYS], f"{KEYS[-1]}\told"),
                    (reader, ["scan", "--prefix", "a/", "--values"], f"{KEYS[-1]}\told"),
                    (archivist, ["backup", c.base / "b", "--to", c.dir / "recovery.pub"], f"{len(KEYS)} records")]:
                leave_orphans(self, c)
                with self.subTest(words[0]), without_cas(c):
                    self.expect(run("avocado", "--cluster", yaml, *words, "--timeout", 20), OK, says)
            with Gateway(c, client=reader) as gateway, gateway.connect() as redis:
                leave_orphans(self, c)
                with without_cas(c):
                    self.assertEqual(redis("MGET", *KEYS), [b"old"] * len(KEYS))


class Greed(Case):
    def test_writes_keep_their_ids_beside_a_client_that_fills_the_records(self):
        """Each of its multi-puts takes 256 lanes for a minute, and 8 MiB have a pool of about 2,400."""
        with Cluster("--enclave-memory", "8M", "--redis", "no") as c:
            def connect(timeout=60):
                return self.enterContext(kv.Client(c.yaml, timeout=timeout, connect_timeout=30))

            def counts(name):
                return {row["node"]: row["report"]["shards"][0]["abd"][name] for row in c.status()[1]["nodes"]}

            many = {f"many{i}": b"x" for i in range(256)}
            hasty = connect(timeout=2)
            while not any((puts := counts("puts")).values()):
                with contextlib.suppress(kv.Indeterminate, kv.Unavailable):
                    hasty.put("early", "x")
            coordinator = max(puts, key=puts.get)
            for _ in range(10):
                if counts("notes_full")[coordinator] != 0:
                    break
                for _ in range(4):
                    connect().put_many(many)
            self.assertNotEqual(sum(counts("notes_full").values()), 0)
            store = connect()
            store.put_many({key: b"y" for key in many})
            self.assertEqual(set(store.get_many(list(many))), {b"y"})
            self.assertEqual([store.incr("n") for _ in range(100)], list(range(1, 101)))
            self.assertEqual(store.incr("n", write_id=store.new_write_id("n")), 101)
            store.transact(lambda txn: [txn.put(key, b"z") for key in ("many0", "many1")])
            store.delete("n")

            # Without a majority the error tells whether the write had an end.
            for node in {1, 2, 3} - {coordinator}:
                c.pause(node)
            with self.assertRaises((kv.Indeterminate, kv.Unavailable)) as failed:
                hasty.put("late", "x")
            self.assertNotIn("may still happen later", str(failed.exception))
