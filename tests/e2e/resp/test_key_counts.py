# SPDX-License-Identifier: Apache-2.0
"""DBSIZE and INFO are exact without a scan, in a store of several workers and groups. GW-23, SCAN-12"""

import re

from cluster import OK, ClusterCase, run
from gateway import Gateway, requests

KEYS = 5000  # A gateway may scan up to 4,096.


def fill(redis, prefix, options=""):
    redis.send(requests(*(f"SET {prefix}{i} v {options}".strip() for i in range(KEYS))))
    assert {redis.reply() for _ in range(KEYS)} == {"OK"}


def keys_scanned(cluster):
    return sum(shard["abd"]["scan_keys"] for node in cluster.status()[1]["nodes"] for shard in node["report"]["shards"])


def incarnations(cluster):
    return {m["incarnation"] for m in cluster.members()["members"]}


class KeyCounts(ClusterCase):
    options = ("--workers", 2, "--groups", 4, "--restart", "yes")

    def connect(self, **more):
        return self.enterContext(self.enterContext(Gateway(self.cluster, **more)).connect())

    def assert_counted(self, redis, n):
        """On a starved machine a replica can lag for so long that one count takes a scan."""
        def is_without_scan():
            before = keys_scanned(self.cluster)
            self.assertEqual(redis("DBSIZE"), n)
            return keys_scanned(self.cluster) - before < KEYS

        self.eventually("DBSIZE takes no scan", is_without_scan)

    def test_only_the_keys_of_the_database_count(self):
        r = self.connect()
        self.assertEqual(r("SELECT", 2), "OK")
        fill(r, "k", "EX 100000")
        self.assertEqual(r("SET", "long" * 1000, "v"), "OK")
        self.assertEqual(r("SET", "large", b"x" * 3_000_000), "OK")
        self.assertEqual(r("HSET", "hash", *(f"{i:0100}" for i in range(4000))), 2000)
        self.assertEqual(r.pipeline("HSETEX fields EX 100000 FIELDS 1 f v", "PERSIST k1", "MSET a 1 b 2", "DEL k2 k3", "DBSIZE"),
                         [1, 1, "OK", 2, KEYS + 4])
        self.assert_counted(r, KEYS + 4)
        first = self.connect()("INFO", "keyspace").decode()
        found = re.search(rf"db2:keys={KEYS + 4},expires={KEYS - 3},avg_ttl=(\d+),subexpiry=1,", first)
        self.assertTrue(found and 0 < int(found[1]) <= 100_000_000, first)
        self.assertEqual(r.pipeline("SELECT 3", "DBSIZE", "SELECT 2", "FLUSHDB", "DBSIZE"), ["OK", 0, "OK", "OK", 0])

    def test_a_user_with_prefixes_counts_only_its_own_keys(self):
        c, owner = self.cluster, self.connect()
        self.expect(run("avocado", "client", "add", "shop", "--prefix", "shop/", "--prefix", "shop/1", "--prefix", "tax/",
                        "--out", c.base / "shop/client.yaml", "--dir", c.dir), OK)
        fill(owner, "shop/")
        self.assertEqual(owner.pipeline("MSET shop 1 shop0 1 tax/1 1", "SELECT 5", "SET bank/1 1"), ["OK"] * 3)
        shop = self.connect(client=c.base / "shop/client.yaml")
        self.assert_counted(shop, KEYS + 1)
        self.assertEqual(owner.pipeline("SELECT 0", "MSET shop/new 1 bank/2 1"), ["OK"] * 2)
        self.assert_counted(shop, KEYS + 2)
        self.assertEqual(re.findall(r"db\d+:keys=\d+", shop("INFO", "keyspace").decode()), [f"db0:keys={KEYS + 2}"])

    def test_replicas_that_are_down_or_new_or_split_change_nothing(self):
        c, r = self.cluster, self.connect()
        self.assertEqual(r("SELECT", 4), "OK")
        fill(r, "k")
        c.pause(3)
        self.assertEqual(r("DEL", "k0"), 1)
        self.assertEqual(r("DBSIZE"), KEYS - 1)
        old = incarnations(c)
        c.kill(3)
        self.eventually("the node is replaced", lambda: not incarnations(c) <= old and c.whole())
        self.assert_counted(r, KEYS - 1)
        self.expect(run("avocado", "grow", "--groups", 8, "--dir", c.dir), OK)
        self.assertEqual(r("DEL", "k1"), 1)
        self.assert_counted(r, KEYS - 2)
