# SPDX-License-Identifier: Apache-2.0
"""Conditions, versions and keys that expire, against real processes."""

import json
import subprocess
import tempfile
import time

from cluster import BUILD, NOT_FOUND, OK, USAGE, Case, Cluster, ClusterCase, run
from gateway import Gateway


class Terms(ClusterCase):
    def said(self, code, *args, **kw):
        return self.expect(self.cluster.avocado(*args, **kw), code).stdout

    def told(self, *args, code=OK):
        return json.loads(self.said(code, "--json", *args))

    def test_conditions(self):
        self.said(NOT_FOUND, "put", "--if-present", "c", "0")
        first = self.told("put", "--if-absent", "c", "1")["version"]
        self.expect(self.cluster.avocado("put", "--if-absent", "c", "x"), NOT_FOUND, "exists")
        self.assertIn(first.encode(), self.said(OK, "stat", "c"))
        second = self.told("incr", "--if-version", first, "c")["version"]
        self.assertGreater(second, first)
        lost = self.told("put", "--if-version", first, "c", "x", code=NOT_FOUND)
        self.assertEqual(lost, {"status": "MISMATCH", "key": "c", "value": "2", "version": second})
        self.said(NOT_FOUND, "expire", "--if-version", first, "c", "1ms")
        self.said(NOT_FOUND, "del", "--if-version", first, "c")
        self.said(OK, "del", "--if-version", second, "c")
        self.said(NOT_FOUND, "del", "--if-present", "c")

    def test_gone_but_not_early(self):
        began = time.monotonic()
        self.said(OK, "put", "--ttl", "700ms", "g:short", "v")
        self.said(OK, "put", "--ttl", "1h", "g:long", "w")
        self.eventually("the key goes", lambda: self.cluster.avocado("get", "g:short").returncode == NOT_FOUND)
        self.assertGreaterEqual(time.monotonic() - began, 0.7)
        self.assertEqual(self.said(OK, "scan", "--prefix", "g:", "--values"), b"g:long\tw\n")
        self.assertEqual(self.cluster.avocado("mget", "g:short", "g:long").stdout, b"g:long\tw\n")
        self.said(OK, "put", "--if-absent", "g:short", "again")

    def test_what_keeps_a_time_to_live(self):
        self.said(OK, "incr", "--ttl", "1h", "--keep-ttl", "k")
        self.said(OK, "incr", "--ttl", "9h", "--keep-ttl", "k")
        self.said(OK, "append", "k", "0")
        self.said(OK, "put", "--keep-ttl", "k", "v")
        self.assertIn(self.told("get", "k")["ttl_ms"], range(3000000, 3600001))
        self.said(OK, "expire", "k", "3650d")
        self.assertGreater(self.told("stat", "k")["ttl_ms"], 3649 * 86400000)
        self.said(OK, "expire", "k", "never")
        self.assertIn(b"never", self.said(OK, "stat", "k"))
        self.said(NOT_FOUND, "expire", "nothing", "1h")

    def test_the_longest_value(self):
        value = bytes(range(256)) * 4096
        version = self.told("put", "big", "small")["version"]
        self.said(OK, "put", "--if-version", version, "--ttl", "1h", "big", "-", stdin=value)
        self.assertEqual(self.said(OK, "get", "big"), value)
        self.said(OK, "put", "--ttl", "1h", "big", "-", stdin=value)
        self.said(USAGE, "put", "--ttl", "1h", "big", "-", stdin=value + b"x")
        self.assertEqual(self.said(OK, "getset", "big", ""), value)

    def test_bad_words_write_nothing(self):
        self.said(OK, "put", "b", "v")
        before = self.told("get", "b")
        for line in ("put --ttl 0 b x", "put --ttl -1 b x", "put --ttl 0.1ms b x", "put --ttl soon b x",
                     "put --if-version 7 b x", "put --if-version= b x", "put --if-absent --if-present b x",
                     "expire b 0", "expire b 99999d", "del --if-present b c", "getset --ttl 1 b x"):
            self.said(USAGE, *line.split())
        self.assertEqual(self.told("get", "b"), before)


class Replicas(Case):
    def test_unread_keys_go_and_restarts_renew_nothing(self):
        with Cluster(restart=True) as c:
            self.expect(c.avocado("put", "--ttl", "1h", "stays", "v"), OK)
            for i in range(5):
                self.expect(c.avocado("put", "--ttl", "1s", f"goes{i}", "v"), OK)
            self.eventually("one key is left at each node", lambda: all(
                sum(shard["store"]["keys"] for shard in c.shards(node)) == 1 for node in (1, 2, 3)), 60)
            self.expect(run("avocado", "restart", "--dir", c.dir), OK)
            self.assertIn(json.loads(c.avocado("--json", "get", "stays").stdout)["ttl_ms"], range(3000000, 3599000))


class Backlog(Case):
    def test_a_scan_finds_each_key_among_deleted_ones(self):
        """With a node away the tombstones stay, so a cursor that does not advance would never end (GW-10)."""
        with Cluster("--groups", "4") as c, Gateway(c) as gateway, gateway.connect() as redis:
            live = sorted(f"k{i:05}!".encode() for i in (0, 1, 2, 3, 15000, 15001, 29999))
            self.expect(c.avocado("import", "-", stdin=b"".join(b"k%05d\tv\n" % i for i in range(30000))), OK)
            c.kill(3)
            self.expect(c.avocado("del", "--prefix", "k", "--yes", "--timeout", "50"), OK)
            self.assertEqual({redis("SET", key, "v") for key in live}, {"OK"})
            cursor, found = b"0", []
            for _ in range(1000):
                cursor, keys = redis("SCAN", cursor, "COUNT", 2)
                found += keys
                if cursor == b"0":
                    break
            self.assertEqual((cursor, found), (b"0", live))


class Histories(Case):
    def verdict(self, *ops):
        with tempfile.NamedTemporaryFile("w") as file:
            for at_ms, op in ops:
                print(json.dumps({"key": "k", "invoke_ns": at_ms * 10**6, "return_ns": at_ms * 10**6 + 9, **op}),
                      file=file, flush=True)
            words = [BUILD / "avocado-sim", "--check-history", file.name]
            return subprocess.run(words, capture_output=True).returncode

    def test_the_checker_knows_expiry(self):
        put = 0, {"op": "put", "value": "v", "ttl_ms": 50, "late_ms": 20}
        persist = 9, {"op": "expire", "ttl_ms": 0, "found": True}
        there, gone = {"op": "get", "result": "v"}, {"op": "delete", "found": False}
        self.assertEqual(self.verdict(put, (55, there), (56, gone)), 0)
        self.assertEqual(self.verdict(put, persist, (99, there)), 0)
        for wrong in ([(49, gone)], [(71, there)], [(55, gone), (56, there)], [persist, (99, gone)]):
            self.assertEqual(self.verdict(put, *wrong), 1)
