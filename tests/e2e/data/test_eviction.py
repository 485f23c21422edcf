# SPDX-License-Identifier: Apache-2.0
"""A cache beside other keys, with real processes: the commands, the status and the gateway."""

import json

from cluster import OK, USAGE, Case, Cluster, run
from gateway import Gateway

VALUE = b"v" * 20000


class Eviction(Case):
    def policy(self, cluster, *words, code=OK):
        return self.expect(run("avocado", "eviction", "--dir", cluster.dir, *words), code)

    def fill(self, redis, prefix):
        """Writes twice what fits, and returns the codes of the errors."""
        return {str(reply).split()[0] for i in range(800)
                if (reply := redis("SET", f"{prefix}{i}", VALUE)) != "OK"}

    def test_from_founding_to_off(self):
        with Cluster("--host-memory", "8M", "--eviction", "allkeys-lru page:") as cluster, \
                Gateway(cluster, timeout_ms=20000) as gateway, gateway.connect() as redis:
            self.assertEqual(redis.pipeline("SET ledger 1", "SET lock me EX 3600"), ["OK", "OK"])
            self.assertEqual(self.fill(redis, "page:"), set())
            self.assertEqual(redis.pipeline("EXISTS page:0", "EXISTS page:799", "GET ledger", "GET lock"),
                             [0, 1, b"1", b"me"])
            self.assertEqual(redis("CONFIG", "GET", "maxmemory*"),
                             [b"maxmemory", b"8388608", b"maxmemory-policy", b"allkeys-lru"])
            self.assertIn(b"avocado_eviction_prefixes:page:\r\n", redis("INFO", "memory"))
            status = self.expect(run("avocado", "status", "--dir", cluster.dir), OK).stdout.decode()
            self.assertRegex(status, "eviction: allkeys-lru page:; .* evicted [1-9]")
            self.assertNotIn("of its host memory", status)

            for wrong in (["lru"], ["noeviction", "a"], ["allkeys-lru", "a*"], ["allkeys-lru", "a", "ab"],
                          ["allkeys-lru", ""], ["allkeys-lru", "x" * 64], ["allkeys-lru", *"abcdefghi"]):
                self.assertIn(b"permitted are", self.policy(cluster, *wrong, code=USAGE).stderr)
            self.expect(cluster.up("--eviction", "volatile-ttl"), USAGE, "avocado eviction")

            self.policy(cluster, "noeviction")
            self.eventually("the gateway knows", lambda: b"policy:noeviction" in redis("INFO", "memory"))
            self.assertEqual([redis("SET", f"more:{i}", VALUE) for i in range(100)][-1].code, "OOM")
            self.policy(cluster, "allkeys-lru", "page:", "more:")
            self.assertEqual([redis("SET", f"more:{i}", VALUE) for i in range(100)], ["OK"] * 100)

    def test_the_policy_outlasts_the_data(self):
        with Cluster(nodes=1) as cluster:
            self.policy(cluster, "volatile-ttl", "#a")
            self.expect(cluster.down(), OK)
            self.expect(cluster.up(), OK)
            self.assertEqual(json.loads(self.policy(cluster, "--json").stdout)["eviction"], "volatile-ttl #a")
