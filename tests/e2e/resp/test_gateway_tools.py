# SPDX-License-Identifier: Apache-2.0
"""Databases, and what tools see of a real cluster. GW-22, GW-23"""

import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from cluster import OK, ClusterCase, run
from gateway import Gateway, requests
from oracle import SERVER

PAGE = Path(__file__).resolve().parents[3] / "docs/reference/redis-commands.md"


def keyspace(redis):
    found = re.findall(r"db(\d+):keys=(\d+),expires=(\d+)", redis("INFO", "keyspace").decode())
    return {int(db): (int(keys), int(expires)) for db, keys, expires in found}


class Tools(ClusterCase):
    def test_databases_are_counted_and_flushed_apart(self):
        with Gateway(self.cluster) as gateway, gateway.connect() as r:
            self.assertEqual(r.pipeline("FLUSHALL", "SET a zero", "SELECT 5", "SET a five EX 1000", "HSET h f v"),
                             ["OK", "OK", "OK", "OK", 1])
            r.send(requests(*(f"SET key:{i} {i}" for i in range(5000))))
            self.assertEqual({r.reply() for _ in range(5000)}, {"OK"})
            self.assertEqual((r("DBSIZE"), r("KEYS", "?"), r("SCAN", 0, "TYPE", "hash")[1]), (5002, [b"a", b"h"], [b"h"]))
            self.assertEqual(r("EXISTS", r("RANDOMKEY")), 1)
            self.eventually("INFO has the keys", lambda: keyspace(r) == {0: (1, 0), 5: (5002, 1)}, 120)
            self.assertEqual(self.expect(self.cluster.avocado("scan"), OK).stdout.split(), [b"a"])
            self.assertEqual(r.pipeline("FLUSHDB", "DBSIZE", "SELECT 0", "GET a"), ["OK", 0, "OK", b"zero"])

    def test_used_memory_is_never_that_of_a_connection(self):
        yaml = self.cluster.base / "no-status/client.yaml"
        self.expect(run("avocado", "client", "add", "no-status", "--prefix", "a:", "--out", yaml, "--dir", self.cluster.dir), OK)
        with Gateway(self.cluster, client=yaml) as gateway, gateway.connect() as r:
            self.assertIn(b"\nused_memory:0\r", r("INFO", "memory"))

    def test_info_has_the_memory_and_the_expiries_of_the_cluster(self):
        def figure(name):
            found = re.search(rf"\n{name}:(\d+)", r("INFO").decode())
            return int(found[1]) if found else -1

        with Gateway(self.cluster) as gateway, gateway.connect() as r:
            self.eventually("INFO has the figures", lambda: figure("expired_keys") >= 0)
            expired, memory = figure("expired_keys"), figure("used_memory")
            for i in range(8):
                self.assertEqual(r("SET", f"long:{i}", b"x" * 1_000_000), "OK")
                self.assertEqual(r("SET", f"brief:{i}", "x", "PX", 1), "OK")
            self.eventually("they show", lambda: figure("used_memory") > memory + 4_000_000 and figure("expired_keys") > expired)
            self.assertEqual(r("FLUSHALL"), "OK")

    @unittest.skipUnless(SERVER, "takes redis-tools")
    def test_each_command_of_redis_works_or_is_listed_with_a_reason(self):
        with tempfile.TemporaryDirectory() as folder:
            with subprocess.Popen(["redis-server", "--port", "0", "--unixsocket", "socket", "--save", ""], cwd=folder,
                                  executable=SERVER, stdout=subprocess.DEVNULL) as server:
                try:
                    listed = self.eventually("Redis answers", lambda: subprocess.run(
                        ["redis-cli", "-s", "socket", "command", "list"], cwd=folder, capture_output=True, text=True).stdout)
                finally:
                    server.kill()
        theirs = {name.upper() for name in listed.split() if "|" not in name}
        working, refused = PAGE.read_text().split("## Commands that work")[1].split("## Commands that are refused")
        working, refused = set(working.split()), set(re.findall(r"^\| (\S+) \|", refused, re.M))
        self.assertEqual(theirs - working - refused, set())
        self.assertGreaterEqual(len(theirs & working), 215)
