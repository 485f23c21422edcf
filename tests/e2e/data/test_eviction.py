# SPDX-License-Identifier: Apache-2.0
"""A cache beside other keys, with real processes: the commands, the status and the gateway."""

import json

from cluster import OK, UNAVAILABLE, USAGE, Case, Cluster, run
from gateway import Gateway

VALUE = b"v" * 20000


class Eviction(Case):
    def policy(self, cluster, *words, code=OK):
        return self.expect(run("avocado", "eviction", "--dir", cluster.dir, *words), code)

    def fill(self, redis, prefix):
        """Writes twice what fits, and returns the codes of the errors."""
        return {str(reply).split()[0] for i in range(800)
                if (reply := redis("SET", f"{prefix}{i}", VALUE)) != "OK"}

    def test_a_restore_that_does_not_fit_is_refused_and_an_import_warns(self):
        lines = b"".join(b"k%d\t%s\n" % (i, VALUE) for i in range(600))
        with Cluster(nodes=1) as large, Cluster("--host-memory", "8M", "--eviction", "allkeys-lru", nodes=1) as small:
            self.expect(large.avocado("import", "-", stdin=lines), OK)
            self.assertNotIn("evicted", self.expect(small.avocado("import", "-", stdin=b"a\tb\n"), OK).stderr.decode())
            done = small.avocado("restore", "-", "--ca", large.dir / "ca/ca.crt", "--key", large.dir / "recovery.key",
                                 stdin=large.avocado("backup", "-").stdout)
            self.expect(done, UNAVAILABLE, "without evicting keys", "nothing was written")
            done = self.expect(small.avocado("import", "-", "--json", "--allow-eviction", stdin=lines), OK)
            self.assertIn("evict", json.loads(done.stdout)["eviction_warning"])

    def test_a_restore_that_loses_records_to_eviction_fails(self):
        lines = b"".join(b"k%d\t%s\n" % (i, VALUE) for i in range(600))
        with Cluster(nodes=1) as large, Cluster("--host-memory", "8M", "--eviction", "allkeys-lru", nodes=1) as small:
            self.expect(large.avocado("import", "-", stdin=lines), OK)
            self.expect(large.avocado("put", "k1-brief", "v", "--ttl", "30s"), OK)
            self.expect(large.avocado("backup", large.base / "backup"), OK)
            web = small.base / "web/client.yaml"  # It may not ask the nodes for their memory or their evictions.
            self.expect(run("avocado", "client", "add", "web", "--prefix", "k", "--out", web, "--dir", small.dir), OK)
            restore = ("avocado", "--cluster", web, "restore", large.base / "backup", "--ca", large.dir / "ca/ca.crt",
                       "--key", large.dir / "recovery.key", "--prefix")
            self.assertEqual(self.expect(run(*restore, "k1"), OK, "112 records written").stderr, b"")
            self.expect(run(*restore, "k"), UNAVAILABLE, "INCOMPLETE", "evicts keys", "avocado grow")

    def test_an_import_that_evicts_fails(self):
        lines = b"".join(b"k%d\t%s\n" % (i, VALUE) for i in range(600))
        few = b'{"key":"k","value":"v"}\n{"key":"kept briefly","value":"v","ttl_ms":1}\n'
        with Cluster("--host-memory", "8M", "--eviction", "allkeys-lru", nodes=1) as c:
            web = c.base / "web/client.yaml"  # It may not ask the nodes for their evictions.
            self.expect(run("avocado", "client", "add", "web", "--prefix", "k", "--out", web, "--dir", c.dir), OK)
            for client in c.yaml, web:
                self.assertEqual(self.expect(run("avocado", "--cluster", client, "import", "-", stdin=few), OK).stderr, b"")
            for client, cause in (c.yaml, "evicted"), (web, "read back"):
                self.expect(run("avocado", "--cluster", client, "import", "-", stdin=lines), UNAVAILABLE, cause,
                            "--allow-eviction")

    def test_a_change_of_the_policy_keeps_the_prefixes(self):
        with Cluster("--eviction", "allkeys-lru page: tmp:", nodes=1) as cluster:
            for words, result in (("volatile-ttl", "volatile-ttl page: tmp:"), ("volatile-ttl", "volatile-ttl page: tmp:"),
                                  ("noeviction", "noeviction"), ("noeviction", "noeviction"),
                                  ("allkeys-lru", "allkeys-lru page: tmp:"), ("allkeys-lru page:", "allkeys-lru page:"),
                                  ("allkeys-lru --all-keys", "allkeys-lru"), ("noeviction", "noeviction"),
                                  ("volatile-lru", "volatile-lru")):
                for line in words.split(), []:
                    self.assertEqual(json.loads(self.policy(cluster, "--json", *line).stdout)["eviction"], result, words)
            for wrong in [], ["noeviction"], ["allkeys-lru", "page:"]:
                self.assertIn(b"needs a policy", self.policy(cluster, "--all-keys", *wrong, code=USAGE).stderr)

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

    def test_a_durable_cache_beside_a_ledger(self):
        """With several workers and groups, through the loss of a node and of the power."""
        with Cluster("--host-memory", "8M", "--workers", "2", "--groups", "4", "--durable", restart=True) as cluster, \
                Gateway(cluster, timeout_ms=50000) as gateway, gateway.connect() as redis:
            def pages():
                return self.expect(cluster.avocado("scan", "--prefix", "page:", "--snapshot"), OK).stdout.split()

            def transfer_and_write(numbers):
                for i in numbers:
                    self.assertEqual(redis.pipeline("MULTI", "DECR ada", "INCR bob", "EXEC")[-1], [-i - 1, i + 1])
                    self.assertEqual(redis("MSET", f"page:{i}", VALUE, f"page:{i}a", VALUE), "OK")
                    self.assertEqual({redis("SET", f"page:{i}-{j}", VALUE, "EX", 3600) for j in range(8)}, {"OK"})
                    self.assertEqual(redis("GET", "page:0"), VALUE)

            self.policy(cluster, "allkeys-lru", "page:")
            self.assertEqual(redis("SET", "lock", "me", "NX", "EX", 3600), "OK")
            transfer_and_write(range(60))
            cluster.pause(3)
            transfer_and_write(range(60, 80))
            epoch = cluster.members()["epoch"]
            cluster.kill(3)
            self.eventually("it votes again", lambda: cluster.members()["epoch"] > epoch and cluster.whole(), 90)
            self.assertEqual(redis("DEL", *(f"page:{i}-{j}" for i in range(76, 80) for j in range(8))), 32)
            before = pages()  # Eviction has no more to do.
            self.assertIn(len(before), range(250, 400))
            self.expect(cluster.down(), OK)
            self.expect(cluster.up(), OK)
            self.assertEqual(pages(), before)
            transfer_and_write(range(80, 100))
            self.assertEqual(redis.pipeline("GET lock", "GET ada", "GET bob"), [b"me", b"-100", b"100"])

    def test_dropped_prefixes_are_named(self):
        with Cluster(nodes=1) as cluster:
            for prefixes in ["a:"], ["b:", "a:"], ["b:", "a:"]:
                self.assertNotIn(b"replaces", self.policy(cluster, "allkeys-lru", *prefixes).stdout)
            self.assertIn(b"This replaces: allkeys-lru b: a:\n", self.policy(cluster, "allkeys-lru", "a:").stdout)
            self.assertIn(b"This replaces: allkeys-lru a:\n", self.policy(cluster, "allkeys-lru", "--all-keys").stdout)
            self.assertEqual(json.loads(self.policy(cluster, "noeviction", "--json").stdout)["replaced"], "allkeys-lru")
            self.assertNotIn("replaced", json.loads(self.policy(cluster, "--json").stdout))

    def test_the_policy_outlasts_the_data(self):
        with Cluster(nodes=1) as cluster:
            self.policy(cluster, "volatile-ttl", "#a")
            self.expect(cluster.down(), OK)
            self.expect(cluster.up(), OK)
            self.assertEqual(json.loads(self.policy(cluster, "--json").stdout)["eviction"], "volatile-ttl #a")
