# SPDX-License-Identifier: Apache-2.0
"""A worker serves while its disk flushes or truncates, and an idle one leaves the disk alone."""

import socket
import struct
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import OK, Case, Cluster, kill_all, preload
from gateway import Connection, Gateway

NODES = (1, 2, 3)
FOR_EVER_US = 600_000_000


def journals(c, node):
    return [f.stat().st_size for f in sorted(c.dir.glob(f"disk/node-{node}/shard-0.*"))]


class DiskThreads(Case):
    def setUp(self):
        self.base = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.base / "disks").write_bytes(bytes(4096))
        self.env = {**preload("fake_disk.so"), "AVOCADO_FAKE_DISK": str(self.base / "disks")}
        self.set_disks()

    def set_disks(self, flush_us=0, cuts_hang=False):
        with open(self.base / "disks", "r+b") as f:
            f.write(struct.pack("4q", 4 << 30, 0, flush_us, 0) * 8 + bytes([cuts_hang]))

    def connect(self, c):
        port = int((c.dir / "gateway.port").read_text())
        return self.enterContext(Connection(socket.create_connection(("127.0.0.1", port))))

    def serves_other_keys_while_no_flush_ends(self, *options):
        def reads_beside_a_stalled_write():
            """An attempt fails if the stall catches the third replica before it has flushed `other`."""
            self.set_disks(flush_us=FOR_EVER_US)
            write, replies = pool.submit(c.avocado, "put", "written", "new", "--timeout", 1), set()
            while not write.done():
                replies |= {str(r("GET", "other")), str(r("MGET", "other", "none")), str(r("PUBLISH", "news", "x"))}
            shown = r("GET", "written")
            self.set_disks()
            self.assertNotEqual(write.result().returncode, OK, "it was acknowledged without a flush")
            self.assertNotEqual(shown, b"new", "it was shown without a flush")
            self.eventually("writes resume", lambda: r("SET", "written", "old") == "OK")
            return replies == {"b'v'", "[b'v', None]", "0"}

        with (Cluster("--flush-interval", 0, *options, env=self.env) as c, Gateway(c, timeout_ms=900) as gateway,
              gateway.connect() as r, ThreadPoolExecutor() as pool):
            self.eventually("the first commands", lambda: r("SET", "other", "v") == "OK" and r("PUBLISH", "news", "x") == 0)
            self.eventually("every read is answered", reads_beside_a_stalled_write, 30)

    def test_it_serves_other_keys_while_no_flush_ends(self):
        self.serves_other_keys_while_no_flush_ends()

    def test_so_it_does_with_rings(self):
        self.serves_other_keys_while_no_flush_ends("--io", "ring")

    def test_with_an_interval_plain_writes_do_not_wait_for_the_flushes_of_others(self):
        def writes_beside_a_stalled_increment():
            self.set_disks(flush_us=FOR_EVER_US)
            increment, replies = pool.submit(other, "INCR", "n"), set()
            while not increment.done():
                replies.add(str(r("SET", "plain", "v")))
            self.set_disks()
            self.assertNotIsInstance(increment.result(), int, "it was acknowledged without a flush")
            self.eventually("increments resume", lambda: isinstance(r("INCR", "n"), int))
            return replies == {"OK"}

        with (Cluster("--flush-interval", "1s", env=self.env) as c, Gateway(c, timeout_ms=900) as gateway,
              gateway.connect() as r, gateway.connect() as other, ThreadPoolExecutor() as pool):
            self.eventually("the first commands", lambda: isinstance(r("INCR", "n"), int))
            self.eventually("every SET is answered", writes_beside_a_stalled_increment, 30)

    def test_writes_go_on_while_a_truncation_hangs_and_survive_a_crash(self):
        def overwrite():
            for _ in range(10):
                r("SET", "large", "v" * 900_000)
            return all(min(journals(c, node)) > 8 << 20 for node in NODES)

        with Cluster("--flush-interval", 0, "--redis", "any", env=self.env) as c:
            r = self.connect(c)
            self.set_disks(cuts_hang=True)
            try:
                self.eventually("all nodes write far beyond their first snapshot", overwrite, 90)
                reserved = max(f.stat().st_blocks * 512 for f in c.dir.glob("disk/node-*/shard-0.*"))
                for i in range(reserved // 900_000):  # The data outgrows the file that is being truncated.
                    self.eventually("new keys are stored", lambda i=i: r("SET", f"new{i}", "v" * 900_000) == "OK", 30)
                self.expect(c.avocado("put", "last", "kept"), OK)
                kill_all(c.dir)
            finally:
                self.set_disks()
            self.expect(c.up("--timeout", 55), OK)
            self.expect(c.avocado("get", "last"), OK, "kept")

    def test_an_idle_cluster_records_the_time_and_nothing_else(self):
        def records_only_time():
            others = [c.dir / "cas/cas.db", *c.dir.glob("disk/node-*/marks")]
            before, length = [f.stat().st_mtime_ns for f in others], sum(journals(c, 1))
            self.eventually("the time is recorded twice", lambda: sum(journals(c, 1)) >= length + 2 * 4096)
            return before == [f.stat().st_mtime_ns for f in others]

        with Cluster("--flush-interval", 0) as c:
            self.expect(c.avocado("put", "session", "v", "--ttl", "1000s"), OK)
            self.eventually("neither marks nor the CAS are written", records_only_time, 40)
