# SPDX-License-Identifier: Apache-2.0
"""Data goes from a real Redis to a cluster and back: RDB files, a running server, DUMP and RESTORE.

AVOCADO_REDIS_SERVER=PROGRAM takes another server than the system's.
"""

import json
import random
import select
import signal
import socket
import socketserver
import threading
import types

from cluster import HANG_S, NOT_FOUND, OK, REFUSED, UNAVAILABLE, USAGE, Cluster, free_ports
from gateway import request, server_certificate
from migration import LONG, SAMPLES, Case, Redis
from rdb_samples import YEAR_2100_MS, fill, pairs, run_all


class Files(Case):
    def test_every_type_goes_there_and_back(self):
        source = Redis(self)
        fill(source)
        self.expect(self.cluster.avocado("import", source.save()), OK)
        self.assert_same(self.redis, source)
        done = self.cluster.avocado("export", "--rdb")
        self.expect(done, OK)
        back = Redis(self, "--sanitize-dump-payload", "yes", snapshot=done.stdout)
        self.assert_same(back, source)
        # This has the times of consumers and deliveries, and the counters of the stream.
        before, after = (r("xinfo", "stream", "stream", "full", "count", 0)[6:] for r in (source, back))
        self.assertEqual(after[:after.index(b"entries")], before[:before.index(b"entries")])
        self.assertEqual(back("xpending", "stream", "workers", "idle", 10**12, "-", "+", 9)[0][0], b"1-0")
        self.assertEqual([r("fcall", "seven", 0) for r in (self.redis, back)], [7, 7])
        self.assertEqual(*((r("pfadd", "counter", *range(50, 9000)), r("pfcount", "counter"), r("get", "counter")[16:])
                           for r in (self.redis, source)))

    def test_the_files_of_other_versions(self):
        source = Redis(self)
        fill(source)
        for name in ("redis-6.2", "redis-7.0", "redis-7.4", "valkey-9.1"):
            with self.subTest(name):
                self.empty()
                self.expect(self.cluster.avocado("import", "-", stdin=(SAMPLES / f"{name}.rdb").read_bytes()), OK)
                self.assert_same(self.redis, source)

    def test_expiring_fields_and_newer_streams_are_kept(self):
        for name in ("redis-7.4-field-ttl", "valkey-9.1-field-ttl"):
            self.empty()
            self.expect(self.cluster.avocado("import", SAMPLES / name), OK)
            fields = self.redis("hkeys", "session")
            self.assertGreater(max(self.redis("httl", "session", "fields", len(fields), *fields)), 0)
        self.expect(self.cluster.avocado("import", SAMPLES / "redis-8.8-stream"), OK)
        self.assertGreater(self.redis("xlen", "stream"), 0)

    def test_large_objects_of_every_type(self):
        source, n = Redis(self), 12000
        names = [b"%040d" % i for i in range(n)]
        run_all(source, [["rpush", "list", *names], ["sadd", "set", *names], ["hset", "hash", *pairs(zip(names, names))],
                         ["zadd", "zset", *pairs(enumerate(names))], ["pexpireat", "hash", YEAR_2100_MS],
                         *(["xadd", "stream", f"{i + 1}-0", "f", names[i]] for i in range(n)),
                         *(["xgroup", "create", "stream", group, 0] for group in "gh"),
                         *(["xreadgroup", "group", group, who, "count", n // 4, "streams", "stream", ">"]
                           for group in "gh" for who in "bab")])
        self.redis("rpush", "list", "is replaced")
        self.expect(self.cluster.avocado("import", source.save()), OK)
        self.assert_same(self.redis, source)
        self.assert_same(Redis(self, snapshot=self.cluster.avocado("export", "--rdb").stdout), source)

    def test_empty_and_long_keys_go_there_and_back(self):
        source, large = Redis(self), [b"x" * 400_000] * 3
        run_all(source, [["rpush", "", *large], *(["set", "k" * 65534 + f"{i:02}", i, "ex", 9000] for i in range(20)),
                         ["select", 1], ["set", "", 1], ["rpush", "k" * 1020, *large], ["rpush", "k" * 1010, *large]])
        self.expect(self.cluster.avocado("import", source.save()), OK)
        self.assert_same(self.redis, source)
        self.assert_same(Redis(self, snapshot=self.cluster.avocado("export", "--rdb").stdout), source)

    def test_a_damaged_file_is_refused_before_anything_is_written(self):
        good, rng = (SAMPLES / "redis-7.4.rdb").read_bytes(), random.Random(1)
        for at in (len(good) - 1, len(good) - 9, *rng.sample(range(10, len(good)), 4)):
            self.refuses(USAGE, self.cluster.avocado("import", "-", stdin=good[:at]), "damaged", "ends too early")
            flipped = good[:at] + bytes([good[at] ^ 4]) + good[at + 1:]
            self.refuses(USAGE, self.cluster.avocado("import", "-", stdin=flipped))
        self.refuses(USAGE, self.cluster.avocado("import", "-", stdin=good + request("set", "a", 1)), "append-only")

    def test_what_cannot_be_kept_is_refused_by_name(self):
        self.refuses(USAGE, self.cluster.avocado("import", SAMPLES / "redis-8.8-module"), "'vectors'", "module")
        source = Redis(self, "--databases", 17)
        for commands, word in (([["set", "k" * 65537, 1]], "at most 65536 bytes"),
                               ([["setbit", "bits", 512 << 20, 1]], "at most 67108864"),
                               ([["rpush", "list", "a", "b" * ((64 << 20) + 1)]], "at most 67108864"),
                               ([["select", 16], ["set", "a", 1]], "16 databases")):
            run_all(source, [["flushall"], ["set", "good", 1], *commands])
            self.refuses(USAGE, self.cluster.avocado("import", source.save()), word)

    def test_expired_keys_and_a_missing_checksum_are_told(self):
        source = Redis(self, "--rdbchecksum", "no")
        run_all(source, [["set", "stays", 1], ["rpush", "gone", 1], ["pexpireat", "gone", YEAR_2100_MS]])
        old = source.save().read_bytes().replace(YEAR_2100_MS.to_bytes(8, "little"), (1000).to_bytes(8, "little"))
        said = json.loads(self.cluster.avocado("import", "--json", "-", stdin=old).stdout)
        self.assertEqual((said["records"], said["expired"], self.redis("keys", "*")), (1, 1, [b"stays"]))
        self.assertIn("no checksum", said["notes"][0])

    def test_text_that_begins_like_rdb_stays_text(self):
        self.expect(self.cluster.avocado("import", "-", stdin=b"REDIS0011\tvalue\n"), OK)
        self.assertEqual(self.redis("get", "REDIS0011"), b"value")

    def test_rights_hold(self):
        yaml = self.cluster.base / "web/client.yaml"
        self.expect(self.cluster.avocado("client", "--dir", self.cluster.dir, "add", "web", "--prefix", "web:",
                                         "--out", yaml), OK)
        source = Redis(self)
        run_all(source, [["sadd", "web:set", 1]])
        self.eventually("it may write", lambda: self.cluster.avocado(
            "import", "--cluster", yaml, source.save()).returncode == OK)
        source("sadd", "secret", 1)
        self.expect(self.cluster.avocado("import", "--cluster", yaml, source.save()), REFUSED, "secret", "rights")
        self.assertEqual(self.redis("exists", "secret"), 0)
        self.redis("set", "secret", 1)
        self.redis("set", "w*", 1)
        done = self.cluster.avocado("export", "--rdb", "--prefix", "w*")
        self.assertEqual(Redis(self, snapshot=done.stdout)("keys", "*"), [b"w*"])
        for who in (yaml, self.cluster.yaml):
            done = self.cluster.avocado("export", "--cluster", who, "--rdb", "--prefix", "web:")
            self.expect(done, OK)
            self.assertEqual(Redis(self, snapshot=done.stdout)("keys", "*"), [b"web:set"])

    def test_a_full_cluster_stops_the_import(self):
        source = Redis(self)
        run_all(source, [["set", i, "x" * 50000] for i in range(400)])
        with Cluster("--host-memory", "8M") as small:
            self.expect(small.avocado("import", source.save()), UNAVAILABLE, "full", "incomplete")


class Payloads(Case):
    def test_they_go_both_ways(self):
        source, back = Redis(self), Redis(self, "--sanitize-dump-payload", "yes")
        fill(source)
        source("sadd", "longer than a value", *(random.Random(i).randbytes(1000) for i in range(1500)))
        for database in (0, 1, 15):
            for server in (source, self.redis, back):
                server("select", database)
            for key in source("keys", "*"):
                for giver, taker in ((source, self.redis), (self.redis, back)):
                    self.assertEqual(taker("restore", key, max(giver("pttl", key), 0), giver("dump", key)), "OK", key)
        self.assert_same(self.redis, source)
        self.assert_same(back, source)


class Servers(Case):
    def test_a_server_is_followed_under_writes(self):
        for diskless in ("yes", "no"):
            with self.subTest(diskless=diskless):
                self.empty()
                source, rng = Redis(self, "--repl-diskless-sync", diskless), random.Random(diskless)
                fill(source)
                process = self.enterContext(self.cluster.start("import", source.url))
                self.addCleanup(process.kill)
                # The random commands are the same in each run, because Redis 7.0 does not replicate all effects of some others.
                for _ in range(30):
                    self.write_randomly(source, rng, 5)
                    self.redis("dbsize")  # This paces them, so that they overlap with the copy.
                self.catch_up(source, process)
                self.write_randomly(source, rng, 150)
                self.assertTrue(any(b"following" in line for line in process.stderr))
                self.catch_up(source)
                # It goes on where the connection broke.
                self.assertEqual(source("client", "kill", "type", "replica"), 1)
                self.write_randomly(source, rng, 50)
                source("eval", "return redis.call('incr', KEYS[1])", 1, "by a script")
                self.switch(process)
                self.assert_same(self.redis, source, idle_consumers=False)  # Redis 7.0 tells no replica of them.

    def write_deadlines(self, source, seconds):
        """Each way to give a key a deadline. Returns the keys, with their databases."""
        run_all(source, [["setex", "setex", seconds, 1], ["set", "set", 1, "nx", "px", seconds * 1000], ["sadd", "expire", 1],
                         ["expire", "expire", seconds], ["restore", "restore", seconds * 1000, source("dump", "copied")],
                         ["set", "renamed", 1, "ex", seconds], ["rename", "renamed", "moved"], ["move", "moved", 3],
                         ["copy", "set", "copy", "db", 4], ["swapdb", 4, 5], ["set", "short", 1, "px", 1], ["set", "for ever", "ex"]])
        self.catch_up(source)
        return [(3, "moved"), (5, "copy"), *((0, key) for key in ("copied", "setex", "set", "expire", "restore"))]

    def held(self, source, keys):
        """Whether each key has clearly more time left in the cluster than at the source."""
        def left(server, database, key):
            return server("select", database) and server("pttl", key)

        return [left(self.redis, *key) > max(left(source, *key), 0) + 5000 for key in keys]

    def test_only_the_source_expires_keys_until_the_switch(self):
        source = Redis(self, "--enable-debug-command", "yes")
        run_all(source, [["set", "copied", 1], ["debug", "set-active-expire", 0]])  # So a slow test loses no key.
        process = self.follow(source)
        source("expire", "copied", 33)
        keys = self.write_deadlines(source, 33)
        self.eventually("deadlines that come near are held", lambda: all(self.held(source, keys)))
        self.assertIsNone(source("get", "short"))
        self.eventually("the source's deletion arrives", lambda: not self.redis("exists", "short"))
        self.switch(process)
        self.assertFalse(any(self.held(source, keys)))

    def test_the_switch_reads_no_data_and_rewrites_no_distant_deadline(self):
        source = Redis(self)
        source("set", "copied", 1, "ex", 5000)
        process = self.follow(source)
        keys = self.write_deadlines(source, 5000)
        self.eventually("no deadline is held", lambda: not any(self.held(source, keys)))
        source("acl", "setuser", "default", "-psync", "-sync", "-scan")
        self.switch(process)
        self.assert_same(self.redis, source)

    @LONG
    def test_long_a_key_that_expires_during_a_stall_is_noticed(self):
        source = Redis(self)
        process = self.follow(source, "--no-verify")
        source("set", "session", 1, "ex", 36)
        self.catch_up(source)
        process.send_signal(signal.SIGSTOP)
        source("expire", "session", 5000)
        self.eventually("the key expires in the cluster", lambda: not self.redis("exists", "session"), 120)
        process.send_signal(signal.SIGCONT)
        self.assertTrue(any(b"will compare all data" in line for line in process.stderr))
        process.send_signal(signal.SIGINT)
        self.expect(self.ended(process), NOT_FOUND, "1 missing")

    def test_other_keys_are_safe(self):
        source = Redis(self)
        run_all(self.redis, [["select", 7], ["set", "mine", 1]])
        for options in (), ("--dry-run",):
            self.expect(self.cluster.avocado("import", *options, source.url), USAGE, "'mine'", "--merge")
        process = self.follow(source, "--merge")
        source("set", "a", 1)
        source("flushall")
        self.expect(self.ended(process), USAGE, "--merge")
        self.assertEqual(self.redis("get", "mine"), b"1")

    def test_a_keep_alive_after_the_snapshot_is_no_command(self):
        source, was_cut = Redis(self), threading.Event()

        class Relay(socketserver.BaseRequestHandler):
            """Does what Redis does when its snapshot process is killed at the last moment."""

            def handle(self):
                with socket.create_connection(("127.0.0.1", source.port)) as server:
                    other = {server: self.request, self.request: server}
                    while data := (ready := select.select(list(other), [], [])[0][0]).recv(65536):
                        if b"\r\nACK\r\n" in data and not was_cut.is_set():
                            self.request.sendall(b"\n")
                            was_cut.set()
                            return
                        other[ready].sendall(data)

        relay = self.enterContext(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay))
        threading.Thread(target=relay.serve_forever).start()
        self.addCleanup(relay.shutdown)
        process = self.follow(types.SimpleNamespace(url=f"redis://127.0.0.1:{relay.server_address[1]}"))
        self.assertTrue(was_cut.wait(HANG_S))
        source("set", "a", 1)
        self.eventually("the write arrives", lambda: process.poll() is not None or self.redis("get", "a") == b"1")
        self.switch(process)
        self.assert_same(self.redis, source)

    def test_a_source_that_cannot_go_on_is_told(self):
        source = Redis(self)
        source("set", "a", 1, "ex", 5000)
        process = self.follow(source)
        source("set", "b", 2)
        self.catch_up(source)
        run_all(source, [["config", "set", "requirepass", "new"], ["client", "kill", "type", "replica"]])
        self.expect(self.ended(process), UNAVAILABLE, "source is lost", "may lack the last writes")
        self.assert_same(self.redis, source)

    def test_passwords_and_tls(self):
        cert, key = server_certificate(self.gateway.dir)
        stranger, _ = server_certificate(self.gateway.dir, "stranger")
        port = free_ports(1)[0]
        source = Redis(self, "--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", cert)
        run_all(source, [["set", "a", 1], ["acl", "setuser", "copier", "on", ">secret", "+psync", "+replconf", "+info"],
                         ["acl", "setuser", "weak", "on", ">secret", "+info"], ["config", "set", "requirepass", "other"]])

        def attempt(url, password, *options):
            return self.cluster.avocado("import", "--once", url, *options, env={"REDISCLI_AUTH": password})

        tls, url = ("--tls-cert", cert, "--tls-key", key), f"rediss://copier@127.0.0.1:{port}"
        self.refuses(REFUSED, attempt(source.url, ""), "REDISCLI_AUTH")
        self.refuses(REFUSED, attempt(source.url, "wrong"), "REDISCLI_AUTH")
        self.refuses(REFUSED, attempt(source.url.replace("//", "//weak@"), "secret"), "PSYNC")
        self.refuses(USAGE, done := attempt(source.url.replace("//", "//:hunter2@"), ""), "REDISCLI_AUTH")
        self.assertNotIn(b"hunter2", done.stderr)
        self.refuses(USAGE, attempt(source.url + "/3", "other"), "database")
        self.refuses(UNAVAILABLE, attempt(url, "secret", *tls, "--tls-ca", stranger), "certificate")
        self.refuses(UNAVAILABLE, attempt(url.replace("127.0.0.1", "localhost"), "secret", *tls, "--tls-ca", cert),
                     "mismatch")
        self.expect(attempt(url, "secret", *tls, "--tls-ca", cert), OK, "1 keys")
        self.assertEqual(self.redis("get", "a"), b"1")
