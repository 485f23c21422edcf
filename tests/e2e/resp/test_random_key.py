# SPDX-License-Identifier: Apache-2.0
"""RANDOMKEY in a cluster with several workers. SCAN-14"""

import unittest

from cluster import OK, ClusterCase, run
from gateway import Gateway

KEYS_N = 10000  # Without a scan from a random key, only the first 4,096 would be drawn.


class RandomKey(ClusterCase):
    options = ("--workers", 4)

    def fill(self, r, database, prefix):
        self.assertEqual(r("SELECT", database), "OK")
        for first in range(0, KEYS_N, 500):
            self.assertEqual(r("MSET", *(w for i in range(first, first + 500) for w in (f"{prefix}{i:04}", 1))), "OK")

    def assert_spread(self, draw, prefix):
        self.assertEqual({draw()[:-3] for _ in range(400)}, {f"{prefix}{i}".encode() for i in range(10)})

    def test_keys_come_from_everywhere(self):
        with Gateway(self.cluster) as gateway, gateway.connect() as r:
            for database, prefix in ((1, "key:"), (2, "{one worker}")):
                self.fill(r, database, prefix)
                self.assert_spread(lambda: r("RANDOMKEY"), prefix)
                self.assert_spread(lambda: r("EVAL", "return redis.call('RANDOMKEY')", 0), prefix)
            self.assertEqual(r.pipeline("SELECT 3", "RANDOMKEY"), ["OK", None])

    def test_a_client_draws_only_its_own_keys(self):
        yaml = self.cluster.base / "own/client.yaml"
        self.expect(run("avocado", "client", "add", "own", "--prefix", "b:", "--out", yaml, "--dir", self.cluster.dir), OK)
        with Gateway(self.cluster) as gateway, gateway.connect() as r:
            self.assertEqual(r("MSET", "a:1", 1, "b", 1, "c:1", 1), "OK")
        with Gateway(self.cluster, client=yaml) as gateway, gateway.connect() as r:
            self.assertIsNone(r("RANDOMKEY"))
            self.fill(r, 0, "b:")
            self.assert_spread(lambda: r("RANDOMKEY"), "b:")

    def test_expired_and_deleted_keys_are_not_drawn(self):
        with Gateway(self.cluster) as gateway, gateway.connect() as r:
            self.assertEqual(r.pipeline("SELECT 4", "MSET a 1 m 1 z 1", "DEL a", "PEXPIRE z 1"), ["OK", "OK", 1, 1])
            self.eventually("z has expired", lambda: r("EXISTS", "z") == 0)
            self.assertEqual({r("RANDOMKEY") for _ in range(50)}, {b"m"})

    def test_any_one_node_may_be_silent(self):
        with Gateway(self.cluster) as gateway, gateway.connect() as r:
            self.fill(r, 5, "key:")
            for node in (1, 2, 3):
                self.cluster.pause(node)
                try:
                    self.assert_spread(lambda: r("RANDOMKEY"), "key:")
                finally:
                    self.cluster.resume(node)
                self.eventually("a write succeeds", lambda: r("SET", "key:0000", 2) == "OK")


if __name__ == "__main__":
    unittest.main()
