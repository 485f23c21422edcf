# SPDX-License-Identifier: Apache-2.0
"""Every kind of source is imported completely, or the import says what is missing."""

import gzip
import json
import random
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

from cluster import NOT_FOUND, OK, REFUSED, UNAVAILABLE, USAGE, Cluster, free_ports
from gateway import server_certificate
from migration import SAMPLES, Case, Redis, field_deadlines, server_of
from rdb_samples import YEAR_2100_MS, contents, fill, run_all
from redis_forms import FAMILIES, NEWER


class NewerServers(Case):
    def there_and_back(self, program, target):
        source, rng = Redis(self, program=program), random.Random(target)
        fill(source)
        self.write_randomly(source, rng, 30, NEWER)
        run_all(source, [["select", 0], ["hsetex", "session", "pxat", YEAR_2100_MS, "fields", 1, "token", 1]])
        process = self.follow(source)
        self.write_randomly(source, rng, 100, NEWER)
        self.assertEqual(source("client", "kill", "type", "replica"), 1)
        self.write_randomly(source, rng, 150, FAMILIES | NEWER)
        run_all(source, [["select", 0], ["hsetex", "session", "ex", 5000, "fields", 1, "relative", 1],
                         *(["xadd", "capped", "maxlen", "~", 10, "limit", 500, "*", "n", i] for i in range(300))])
        self.catch_up(source)
        self.assertIn(b"sync_full:2\r", source("info", "stats"))  # for the copy, and for its verification
        self.switch(process)

        strict = ("--sanitize-dump-payload", "yes")
        self.expect(done := self.cluster.avocado("export", "--rdb", "--rdb-for", target), OK)
        back = Redis(self, *strict, snapshot=done.stdout, program=program)
        for key in self.redis("keys", "*"):
            payload, ttl = self.redis("avocado.dump", key, target), max(self.redis("pttl", key), 0)
            self.assertEqual(back("restore", key, ttl, payload, "replace"), "OK", key)
        for copy in (self.redis, back):
            self.assert_same(copy, source, idle_consumers=False)
            self.assertEqual(field_deadlines(copy), field_deadlines(source))

    def test_redis_8(self):
        self.there_and_back(server_of("redis-server=8"), "redis-8.8")

    def test_valkey_9(self):
        self.there_and_back(server_of("valkey-server=9"), "valkey-9")


class Sources(Case):
    def test_gzip_and_the_output_of_redis_cli(self):
        source = Redis(self)
        fill(source)
        piped = subprocess.run(["redis-cli", "-p", str(source.port), "--rdb", "-"], capture_output=True, check=True).stdout
        packed = gzip.compress(piped)
        self.refuses(USAGE, self.cluster.avocado("import", "-", stdin=packed[:-20]))
        for data in (piped, packed):
            self.empty()
            self.expect(self.cluster.avocado("import", "-", stdin=data), OK)
            self.assert_same(self.redis, source)

    def test_an_append_only_folder(self):
        for preamble in ("yes", "no"):
            self.empty()
            source = Redis(self, "--appendonly", "yes", "--aof-use-rdb-preamble", preamble, "--enable-debug-command", "yes")
            fill(source)
            source("bgrewriteaof")
            self.eventually("the base is written", lambda s=source: b"aof_rewrite_in_progress:0" in s("info"))
            self.write_randomly(source, random.Random(preamble), 50)
            folder = source.dir / "appendonlydir"
            base, increment = (max(folder.glob(pattern)) for pattern in ("*.base.*", "*.incr.*"))
            for part in (base, increment):
                self.refuses(USAGE, self.cluster.avocado("import", part), "folder")
            commands = increment.read_bytes()
            increment.write_bytes(commands[:-3])
            self.refuses(USAGE, self.cluster.avocado("import", folder))
            increment.write_bytes(commands)
            self.expect(self.cluster.avocado("import", folder), OK)
            if preamble == "no":  # Such a base cannot hold the pending entries of deleted messages.
                self.assertEqual(source("debug", "loadaof"), "OK")
            self.assert_same(self.redis, source, idle_consumers=False)

    def test_a_whole_redis_cluster_from_one_address(self):
        buses = free_ports(2)
        nodes = [Redis(self, "--cluster-enabled", "yes", "--cluster-port", bus) for bus in buses]
        for i, node in enumerate(nodes):
            node("cluster", "addslotsrange", i * 8192, i * 8192 + 8191)
        self.refuses(UNAVAILABLE, self.cluster.avocado("import", "--once", nodes[0].url), "8192 of 16384 slots")
        nodes[0]("cluster", "meet", "127.0.0.1", nodes[1].port, buses[1])
        self.eventually("it serves", lambda: all(b"cluster_state:ok" in node("cluster", "info") for node in nodes))

        def increment_all():
            for key in range(50):
                nodes[nodes[0]("cluster", "keyslot", key) // 8192]("incr", key)

        increment_all()
        process = self.follow(nodes[0])
        increment_all()
        self.switch(process)
        self.assertEqual(self.redis("mget", *range(50)), [b"2"] * 50)
        nodes[0]("cluster", "setslot", 1, "migrating", nodes[1]("cluster", "myid"))
        self.expect(self.cluster.avocado("check", nodes[1].url), UNAVAILABLE, "moving")

    def test_a_redis_cluster_with_tls_that_announces_addresses(self):
        folder = self.cluster.base
        hosts = {"given": "DNS:localhost", "own": "IP:127.0.0.1", "other": "DNS:other.example"}
        files = {name: server_certificate(folder, name, host) for name, host in hosts.items()}
        (folder / "all.crt").write_text("".join(cert.read_text() for cert, _ in files.values()))
        ports, nodes = free_ports(4), []
        for i in range(2):
            nodes.append(Redis(self, "--cluster-enabled", "yes", "--cluster-port", ports[2 + i], "--tls-cluster", "yes",
                               "--tls-port", ports[i], "--tls-cert-file", files["given"][0], "--tls-key-file", files["given"][1],
                               "--tls-ca-cert-file", folder / "all.crt", "--tls-auth-clients", "no"))
            nodes[i]("cluster", "addslotsrange", i * 8192, i * 8192 + 8191)
        nodes[0]("cluster", "meet", "127.0.0.1", ports[1], ports[3])
        self.eventually("it serves", lambda: all(b"cluster_state:ok" in node("cluster", "info") for node in nodes))
        self.assertEqual([node("set", key, 1) for node, key in zip(nodes, "ba")], ["OK", "OK"])

        def attempt(verb, certificate, *options):
            nodes[1]("config", "set", "tls-cert-file", files[certificate][0], "tls-key-file", files[certificate][1])
            return self.cluster.avocado(verb, f"rediss://localhost:{ports[0]}", "--tls-ca", folder / "all.crt", *options)

        self.refuses(UNAVAILABLE, attempt("import", "other", "--once"), "mismatch")
        self.expect(attempt("import", "given", "--once"), OK, "2 keys")
        self.expect(attempt("check", "own"), OK)

    def test_a_server_that_forbids_replicas(self):
        source = Redis(self)
        fill(source)
        source("acl", "setuser", "default", "-psync", "-sync", "-replconf", "-config")
        self.refuses(REFUSED, self.cluster.avocado("import", source.url), "--once")
        self.expect(self.cluster.avocado("import", "--once", source.url), OK, "SCAN and DUMP")
        self.assert_same(self.redis, source)
        self.assertEqual(self.redis("fcall", "seven", 0), 7)


class Verification(Case):
    def test_check_finds_a_change_in_every_type(self):
        source = Redis(self)
        run_all(source, [line.split() for line in (
            "set string 1", "hset hash f 1", "hset field f 1", "sadd set 1", "zadd zset 1 m", "rpush list 1 2",
            "xadd stream 1-1 f 1", "xgroup create stream g 0", "set ttl 1 ex 5000", "set type 1", "set gone 1", "set same 1")])
        self.expect(self.cluster.avocado("import", source.save()), OK)
        self.expect(self.cluster.avocado("check", source.url), OK, "11 keys")
        self.redis.pipeline("incr string", "hset hash f 2", "hexpire field 5000 fields 1 f", "sadd set 2", "zadd zset 2 m",
                            "rpoplpush list list", "xreadgroup group g c streams stream >", "expire ttl 4000",
                            "del type gone", "sadd type 1", "set extra 1")
        changed = dict.fromkeys("string hash field set zset list stream ttl type".split(), "different")
        for operand in (source.url, source.file):
            self.expect(done := self.cluster.avocado("check", "--json", operand), NOT_FOUND)
            self.assertEqual({f["key"]: f["finding"] for f in json.loads(done.stdout)["findings"]},
                             {**changed, "gone": "missing", "extra": "extra"})

    def test_a_rehearsal_lists_all_that_an_option_skips(self):
        source = Redis(self, "--databases", 17)
        run_all(source, [["set", "good", 1], ["set", "k" * 65537, 1], ["select", 16], *(["set", i, 1] for i in range(30))])
        self.refuses(USAGE, done := self.cluster.avocado("import", "--dry-run", source.url), "31 keys")
        self.assertEqual(done.stdout.count(b"unsupported: '"), 31)
        process = self.follow(source, "--skip-unsupported")
        run_all(source, [["incr", 1], ["select", 0], ["incr", "good"]])
        self.switch(process)
        self.assertEqual(contents(self.redis), {(0, b"good"): ("string", b"2", None)})
        self.expect(self.cluster.avocado("import", "--skip-unsupported", SAMPLES / "redis-8.8-module"), OK, "1 unsupported")

    def test_evicted_keys_fail_the_import(self):
        source = Redis(self, "--appendonly", "yes")
        run_all(source, [["set", i, "x" * 20000] for i in range(600)])
        with Cluster("--host-memory", "8M", "--eviction", "allkeys-lru") as cache:
            self.expect(cache.avocado("import", source.dir / "appendonlydir"), NOT_FOUND, "has evicted keys")
            self.expect(cache.avocado("import", source.save()), NOT_FOUND, "missing", "has evicted keys")

    def test_another_writer_at_either_end_fails_the_import(self):
        source = Redis(self)
        source("set", "a", 1)
        process = self.follow(source)
        self.redis("del", "a")
        process.send_signal(signal.SIGINT)
        self.expect(self.ended(process), NOT_FOUND, "1 missing")
        process = self.follow(source)
        with ThreadPoolExecutor() as pool:
            ending = pool.submit(self.ended, process)
            process.send_signal(signal.SIGINT)
            while not ending.done():
                source("incr", "a")
        self.expect(ending.result(), NOT_FOUND, "writers")

    def test_a_difference_is_found_before_the_writers_are_stopped(self):
        source = Redis(self, "--repl-diskless-sync-delay", 2)
        run_all(source, [["set", "a", 1, "ex", 5000], ["set", "b", 1]])
        process = self.enterContext(self.cluster.start("import", source.url))
        self.addCleanup(process.kill)
        self.eventually("the copy is written", lambda: self.redis("exists", "a", "b") == 2)
        source("config", "set", "repl-diskless-sync-delay", 5000)
        self.redis("set", "b", 2)
        source("config", "set", "repl-diskless-sync-delay", 0)
        self.expect(done := self.ended(process), NOT_FOUND, "1 different")
        self.assertNotIn(b"following", done.stderr)
        self.assertLessEqual(self.redis("ttl", "a"), 5000)


class Tables(Case):
    def test_a_title_above_the_header_is_never_stored(self):
        for name, text in (("a.csv", "Customers of 2026,\nkey,value\nuser:1,Ada\n"),
                           ("b.csv", "Customers\n\nid,name\nuser:1,Ada\n"),
                           ("c.csv", "Exported on,2026-01-05\nkey,value\nuser:1,Ada\n"),
                           ("d.tsv", "Customers of 2026\t\nid\tname\nuser:1\tAda\n")):
            (path := self.cluster.base / name).write_text(text)
            for flags in ([], ["--header"]):
                with self.subTest(name=name, flags=flags):
                    self.refuses(USAGE, self.cluster.avocado("import", *flags, path), "title")
