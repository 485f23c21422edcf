# SPDX-License-Identifier: Apache-2.0
"""A restarted durable node uses its disk (DUR-30), and waits follow the progress of loading (MEM-35, DUR-33)."""

import os
import shutil
import signal
import struct
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import OK, REFUSED, Case, Cluster, preload, run, total
from test_backup import content, load
from test_durable import cut_power

KEYS, SIZE = 1000, 1000
RECORDS = {b"k%04d" % i: b"%04d" % i * (SIZE // 4) for i in range(KEYS)}


class Restarts(Case):
    def setUp(self):
        self.disks = Path(self.enterContext(tempfile.TemporaryDirectory())) / "disks"
        self.disks.write_bytes((struct.pack("4q", 1 << 32, 0, 0, 0) * 8).ljust(4096, b"\0"))

    def cluster(self, *options, nodes=3):
        c = self.enterContext(Cluster("--flush-interval", 0, *options, nodes=nodes, restart=True,
                                      env={**preload("fake_disk.so"), "AVOCADO_FAKE_DISK": str(self.disks)}))
        load(c, RECORDS)
        self.eventually("all nodes have all keys", lambda: all(n.get("keys") == KEYS for n in c.status()[1]["nodes"]))
        # A replica outside the majority of a write has the key in memory before it is on its disk, and
        # repeated writes can make a journal long that lacks keys. No replica answers a scan before a flush.
        c.pause(1)
        self.assertEqual(len(content(c)), KEYS)
        c.resume(1)
        return c

    def journal_bytes(self, c, node):
        return sum(f.stat().st_size for f in c.dir.glob(f"disk/node-{node}/shard-*"))

    def let_loading_take(self, c, node, seconds):
        kib = self.journal_bytes(c, node) // 1024
        with open(self.disks, "r+b") as f:
            f.seek(1024 + 8 * node)
            f.write(struct.pack("q", seconds * 10**6 // max(kib, 1)))

    def row(self, c, node):
        return next((n for n in c.status()[1].get("nodes", []) if n["node"] == node), {})

    def counter(self, c, node, name):
        return total(self.eventually("its report", lambda: self.row(c, node).get("report"))["shards"], name)

    def test_only_what_differs_is_fetched_and_an_old_disk_revives_nothing(self):
        c = self.cluster("--workers", 2, "--groups", 4)
        self.expect(c.avocado("import", "-", stdin=b'{"key":"lease","value":"x","ttl_ms":900000}'), OK)
        shutil.copytree(c.dir / "disk/node-3", c.base / "old")
        self.expect(c.avocado("del", "--prefix", "k00", "--yes"), OK)
        self.eventually("the tombstones are collected", lambda: self.counter(c, 3, "collected") >= 100)
        load(c, {b"k0500": b"n" * SIZE, b"new": b"1"})
        wanted = content(c)
        with c.crashed(3):
            shutil.copytree(c.base / "old", c.dir / "disk/node-3", dirs_exist_ok=True)
        self.expect(c.up(), OK)
        self.assertGreater(self.counter(c, 3, "reused_keys"), 0.8 * KEYS)
        self.assertLess(self.counter(c, 3, "copied_bytes"), 0.25 * KEYS * SIZE)
        self.assertEqual(self.counter(c, 3, "keys"), len(wanted))
        # Its new journal is complete by itself: the cluster goes on from this disk alone.
        cut_power(c)
        for node in (1, 2):
            shutil.rmtree(c.dir / f"disk/node-{node}")
        self.expect(c.up(), REFUSED, "disks")
        self.expect(c.member("accept-loss"), OK)
        self.assertEqual(content(c), wanted)
        self.expect(c.avocado("export", "--prefix", "lease"), OK, "\tttl_ms=")

    def test_a_damaged_or_foreign_disk_means_a_copy(self):
        c = self.cluster()
        journal = c.dir / "disk/node-3/shard-0.a"
        with c.crashed(3), open(journal, "r+b") as f:
            f.seek(journal.stat().st_size // 2)
            f.write(b"damage")
        self.expect(c.up(), OK)
        self.assertLess(self.counter(c, 3, "reused_keys"), KEYS)
        self.assertEqual(self.counter(c, 3, "keys"), KEYS)
        with c.crashed(3):
            shutil.copy(c.dir / "disk/node-1/shard-0.a", journal)
        self.expect(c.up(), OK)
        self.assertEqual((self.counter(c, 3, "reused_keys"), self.counter(c, 3, "keys")), (0, KEYS))

    def test_a_node_that_is_told_to_stop_waits_while_another_loads(self):
        c = self.cluster()
        self.let_loading_take(c, 3, 100)
        c.kill(3)
        self.eventually("an estimate", lambda: "time_left_s" in self.row(c, 3))
        self.assertRegex(run("avocado", "status", "--dir", c.dir).stdout.decode(), r"loading \d+% \(\d+ \w+ left\)")
        os.kill(c.pid(2), signal.SIGTERM)
        percent = self.row(c, 3)["loaded_percent"]
        self.eventually("it loads on", lambda: self.row(c, 3).get("loaded_percent", 0) > percent + 7)
        self.assertNotIn("stopping on", (c.dir / "log/node-2.log").read_text())
        self.expect(c.avocado("put", "k0001", "served"), OK)
        self.let_loading_take(c, 3, 0)
        self.eventually("it stops", lambda: "stopped: " in (c.dir / "log/node-2.log").read_text())
        self.expect(c.avocado("get", "k0001"), OK, "served")

    def test_a_second_crash_while_it_loads_keeps_the_disk(self):
        c = self.cluster()
        self.let_loading_take(c, 3, 100)
        c.kill(3)
        self.eventually("it loads", lambda: "loaded_percent" in self.row(c, 3))
        c.kill(3)
        self.let_loading_take(c, 3, 0)
        self.eventually("it is back", c.whole)
        self.eventually("it reports the copy", lambda: self.counter(c, 3, "copied_keys") >= KEYS)
        self.assertGreater(self.counter(c, 3, "reused_keys"), 0.9 * KEYS, (c.dir / "log/node-3.log").read_text())

    def test_a_node_that_a_standby_has_replaced_still_uses_its_disk(self):
        c = self.cluster("--groups", 1, nodes=4)
        self.expect(c.member("replace-after", 8), OK)
        with c.crashed(3):
            self.eventually("the standby votes", lambda: "the others take over" in (c.dir / "log/cas.log").read_text())
        self.eventually("it is back", lambda: total(self.row(c, 3), "reused_keys") > 0.9 * KEYS)

    def test_a_return_and_up_wait_for_a_disk_that_loads_slowly(self):
        c = self.cluster()
        cut_power(c)
        self.let_loading_take(c, 3, 33)  # Without progress, they wait for 15 s and 30 s.
        self.expect(run("avocado", "up", "--dir", c.dir, env=c.env, timeout=180), OK)
        self.expect(run("avocado", "policy", "audit", "--dir", c.dir), OK, "0 voters were left out")

    def test_a_disk_that_hangs_is_left_out_of_a_return_and_used_afterwards(self):
        c = self.cluster()
        cut_power(c)
        self.let_loading_take(c, 3, 10**6)
        up = self.enterContext(ThreadPoolExecutor()).submit(c.up)
        self.eventually("the others serve", lambda: c.avocado("get", "k0001").returncode == OK)
        self.let_loading_take(c, 3, 0)
        up.result()
        self.eventually("it is back", c.whole)
        self.assertGreater(self.counter(c, 3, "reused_keys"), 0.9 * KEYS)
