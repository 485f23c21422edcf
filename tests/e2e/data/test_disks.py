# SPDX-License-Identifier: Apache-2.0
"""Full, slow and broken disks, with real processes. fake_disk.c plays the disks, so most of this needs no root."""

import errno
import json
import os
import random
import signal
import socket
import struct
import subprocess
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from pathlib import Path

from cluster import OK, UNAVAILABLE, Case, Cluster, kill_all, preload, run, total
from gateway import Connection
from power import Disk
from test_top import FAST

MIB = 1 << 20


def records(first, n):
    return b"".join(b"k%05d\t%s\n" % (i, b"v" * 10000) for i in range(first, first + n))


class Disks(Case):
    def setUp(self):
        self.base = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.base / "disks").write_bytes(bytes(4096))
        self.env = {**preload("fake_disk.so"), "AVOCADO_FAKE_DISK": str(self.base / "disks")}
        self.set_disks(1, 2, 3)

    def set_disks(self, *nodes, size=1000 * MIB, taken=0, flush_us=0, failure=0):
        with open(self.base / "disks", "r+b") as f:
            for node in nodes:
                f.seek(32 * node)
                f.write(struct.pack("4q", size, taken, flush_us, failure))

    def status_says(self, c, words, says=True):
        self.eventually(words, lambda: (words in run("avocado", "status", "--dir", c.dir).stdout.decode()) == says, 60)

    def disk(self, c, node):
        """Status waits a second for a node, and one that is flushing to a slow disk may take longer."""
        return self.eventually("its report", lambda: next(
            (row["report"]["disk"] for row in c.status()[1]["nodes"] if row["node"] == node and row["up"]), None), 60)

    def fill(self, c):
        """Returns a node whose disk is full. Writes end once any two are, so the third may keep some space."""
        def full_majority():
            c.avocado("import", "-", stdin=records(3000, 100))
            full = [node for node in (1, 2, 3) if self.disk(c, node)["full"]]
            return len(full) > 1 and full[0]

        self.expect(c.avocado("import", "-", stdin=records(0, 3000)), UNAVAILABLE, "disks are full")
        return self.eventually("it stays full", full_majority, 60)

    @contextmanager
    def commits(self, c):
        """Four clients commit to keys of their own meanwhile. Yields the list of their replies."""
        def write(number):
            with Connection(socket.create_connection(("127.0.0.1", int((c.dir / "gateway.port").read_text())))) as r:
                while not stop.is_set():
                    replies.append(r("MSET", f"a{number}", "v" * 2000, f"b{number}", "v"))

        replies, stop = [], threading.Event()
        with ThreadPoolExecutor(4) as pool:
            clients = [pool.submit(write, number) for number in range(4)]
            try:
                yield replies
            finally:
                stop.set()
            for client in clients:
                client.result()

    def more_succeed(self, replies, n=40):
        before = replies.count("OK")
        self.eventually("commits succeed", lambda: replies.count("OK") >= before + n, 60)

    def test_nodes_commit_and_restart_beside_a_full_disk(self):
        def declined():
            return total(c.shards(1, 2), "declined_space")

        self.set_disks(3, size=16 * MIB)
        with Cluster("--flush-interval", "1s", "--redis", "any", env=self.env, restart=True) as c:
            self.expect(c.avocado("import", "-", stdin=records(0, 800)), OK)
            self.status_says(c, "DISK FULL (node 3)")
            self.set_disks(1, 2, flush_us=10000)
            with self.commits(c) as replies:
                before = declined()
                self.more_succeed(replies, 100)
                self.assertLess(declined() - before, 10, "the full node is no partner")
                for node in (1, 2):
                    former = c.pid(node)
                    c.kill(node)
                    self.eventually("it votes again", lambda node=node, former=former: (
                        c.pid(node) != former and c.whole()), 120)
                    self.more_succeed(replies)

    def test_commits_pass_one_stalled_disk_and_status_names_those_that_two_stop(self):
        with Cluster("--flush-interval", "1s", "--redis", "any", env=self.env) as c:
            self.set_disks(1, 2, 3, flush_us=5000)
            with self.commits(c) as replies:
                for node in (1, 2, 3):
                    self.more_succeed(replies)
                    self.set_disks(node, flush_us=600_000_000)
                    self.more_succeed(replies)
                    self.set_disks(node, flush_us=5000)
                self.set_disks(1, 2, flush_us=600_000_000)
                self.status_says(c, "OPEN COMMIT (node")
                self.assertRegex(c.avocado("status", "--metrics").stdout, rb"avocado_abd_oldest_stage_ms{.*} \d{4}")
                self.set_disks(1, 2, flush_us=5000)
                self.status_says(c, "OPEN COMMIT", says=False)

    def test_a_worker_that_waits_for_its_disk_is_not_called_blocked(self):
        def has_stalled():
            c.avocado("import", "-", stdin=records(0, 1000))
            return "has not returned" in (c.dir / "log/node-3.log").read_text()

        with Cluster("--flush-interval", "1s", "--workers", 1, env=self.env) as c:
            self.set_disks(3, flush_us=600_000_000)
            try:
                self.eventually("its queue is full", has_stalled, 90)
                self.assertNotIn(3, [finding["node"] for finding in c.status()[1]["udp_blocked"]])
            finally:
                self.set_disks(3)

    def test_full_disks_refuse_writers_until_keys_are_deleted(self):
        self.set_disks(1, 2, 3, size=48 * MIB)
        with Cluster("--flush-interval", "1s", "--workers", 2, "--redis", "any", env=self.env) as c:
            incarnations = total(c.status()[1]["nodes"], "incarnation")
            self.expect(c.avocado("import", "-", stdin=records(0, 10)), OK)  # A failed import may skip any key.
            full = self.fill(c)
            self.eventually("a put is refused", lambda: b"disks are full" in c.avocado(
                "put", f"more{random.random()}", "v" * 50000).stderr)
            self.expect(c.avocado("get", "k00001"), OK, "vvvv")
            self.status_says(c, "DISK FULL (node")
            self.expect(c.avocado("status", "--metrics"), OK, f'avocado_disk_full{{node="{full}"}} 1')
            self.assertIn("DISK FULL", (c.dir / f"log/node-{full}.log").read_text())
            with Connection(socket.create_connection(("127.0.0.1", int((c.dir / "gateway.port").read_text())))) as r:
                self.eventually("the gateway says so", lambda: "MISCONF" in str(r("SET", random.random(), "v" * 50000)))
                self.assertEqual(r("DEL", "k00001", "k00002", "k00003"), 3)
                self.assertEqual(r("GETDEL", "k00004"), b"v" * 10000)
            self.expect(c.avocado("del", "--prefix", "k", "--yes"), OK)
            self.status_says(c, "DISK FULL", says=False)
            self.eventually("writes resume", lambda: c.avocado("import", "-", stdin=records(0, 100)).returncode == OK)
            self.assertEqual(total(c.status()[1]["nodes"], "incarnation"), incarnations, "no node has ended")

    def test_a_node_is_replaced_while_all_disks_are_full(self):
        self.set_disks(1, 2, 3, size=32 * MIB)
        with Cluster("--flush-interval", "1s", env=self.env, restart=True) as c:
            self.fill(c)
            before, former = c.avocado("export").stdout, c.pid(3)
            # Another program takes the rest, so the successor has only what its predecessor reserved.
            # The sum is too low while a file is being truncated, but a full node leaves only 4 MiB.
            reserved = max(28 * MIB, sum(f.stat().st_blocks * 512 for f in c.dir.glob("disk/node-3/shard-*")))
            self.set_disks(3, size=32 * MIB, taken=max(0, 32 * MIB - reserved - MIB // 4))
            c.kill(3)
            self.eventually("it votes again", lambda: c.pid(3) != former and c.whole(), 120)
            self.status_says(c, "node 3 last ended")
            c.down()
            self.expect(c.up(), OK)
            self.set_disks(1, 2, 3)
            self.status_says(c, "DISK FULL", says=False)
            # Writes whose outcome the full disks left unknown may take effect later.
            self.assertGreater(before.count(b"\n"), 100)
            self.assertFalse(set(before.splitlines()) - set(c.avocado("export").stdout.splitlines()))

    def test_a_successor_uses_the_space_that_either_file_has_reserved(self):
        """A burst of writes can leave most of a small disk to one of the journal's two files."""
        with Cluster("--flush-interval", "1s", env=self.env, restart=True) as c:
            self.expect(c.avocado("import", "-", stdin=records(0, 920)), OK)
            self.eventually("it has all keys", lambda: total(c.shards(3), "keys") == 920, 60)
            former = c.pid(3)
            os.kill(former, signal.SIGSTOP)
            spare, journal = sorted(c.dir.glob("disk/node-3/shard-*"), key=lambda f: f.stat().st_size)
            # The spare file is too small for a snapshot. The files may be longer if one was under way.
            for file, reserved in (spare, 10 * MIB), (journal, 18 * MIB):
                os.truncate(file, min(file.stat().st_size, reserved))
                subprocess.run(["fallocate", "--keep-size", "--length", str(reserved), file], check=True)
            self.set_disks(3, size=28 * MIB + MIB // 4)
            c.kill(3)
            self.eventually("it votes again", lambda: c.pid(3) != former and c.whole(), 120)
            self.assertEqual(total(c.shards(3), "keys"), 920)

    def test_one_disk_is_filled_by_another_program_and_catches_up(self):
        with Cluster("--flush-interval", 0, env=self.env) as c:
            self.set_disks(2, taken=950 * MIB)
            self.status_says(c, "DISK NEARLY FULL (node 2)")
            self.set_disks(2, taken=1000 * MIB)
            self.expect(c.avocado("import", "-", stdin=records(0, 1500)), OK)
            for i in range(6):
                self.expect(c.avocado("incr", f"n{i}"), OK, "1")
            self.status_says(c, "DISK FULL (node 2)")
            top = json.loads(c.avocado("top", "--json", *FAST).stdout)
            self.assertIn(("DISK FULL", [2]), [(a["name"], a["nodes"]) for a in top["alarms"]])
            self.set_disks(2)
            self.status_says(c, "DISK FULL", says=False)
            self.eventually("it catches up", lambda: total(c.shards(2), "keys") == 1506, 120)

    def test_a_node_keeps_its_reserve_on_a_disk_that_would_not_give_it_back(self):
        """Whatever node 2 frees is lost, as when root has written into the reserved blocks of ext4."""
        def is_full():
            self.expect(c.avocado("import", "-", stdin=records(0, 100)), OK)
            return self.disk(c, 2)["full"]

        with Cluster("--flush-interval", "1s", env=self.env) as c:
            self.set_disks(2, taken=1000 * MIB)
            self.eventually("it is full", is_full, 60)
            self.expect(c.avocado("del", "--prefix", "k", "--yes"), OK)
            self.eventually("it stores the deletions", lambda: total(c.shards(2), "keys") == 0, 60)
            self.set_disks(2)
            self.status_says(c, "DISK FULL", says=False)
            self.assertTrue(c.whole())

    def test_a_node_keeps_a_surplus_on_a_disk_that_would_give_nothing_back(self):
        """Node 2 starts with empty files, which it need not truncate, and far more space than it needs."""
        with Cluster("--flush-interval", "1s", env=self.env, restart=True) as c:
            self.expect(c.avocado("import", "-", stdin=records(0, 100)), OK)
            former = c.pid(2)
            with c.crashed(2):
                for file in c.dir.glob("disk/node-2/shard-*"):
                    os.truncate(file, 0)
                    subprocess.run(["fallocate", "--keep-size", "--length", str(32 * MIB), file], check=True)
                self.set_disks(2, taken=1000 * MIB)
            self.eventually("it votes again", lambda: c.pid(2) != former and c.whole(), 60)
            self.assertEqual(total(c.shards(2), "keys"), 100)
            self.assertNotIn("No space left", (c.dir / "log/node-2.log").read_text())

    def test_writes_go_on_if_a_truncated_file_gets_only_most_of_its_reserve_back(self):
        def overwrite():
            return c.avocado("import", "-", stdin=records(0, 30)).returncode == OK

        with Cluster("--flush-interval", "1s", env=self.env) as c:
            self.assertTrue(overwrite())
            for node in (1, 2, 3):
                self.set_disks(node, size=self.disk(c, node)["reserved_bytes"] - 4 * MIB)
            for _ in range(60):
                self.eventually("the keys are overwritten", overwrite, 30)

    def test_two_replicas_flush_a_commit_at_the_same_time(self):
        value = "v" * 100000

        def journals():
            return [sum(f.stat().st_size for f in c.dir.glob(f"disk/node-{node}/shard-*")) for node in (1, 2, 3)]

        def reaches_two_journals():
            """No flush ends meanwhile. An attempt fails if a replica has begun one for another reason."""
            before = journals()
            self.set_disks(1, 2, 3, flush_us=60_000_000)
            reply = pool.submit(r, "MSET", "a", value, "b", value)
            self.assertFalse(wait([reply], timeout=0.5).done and reply.result() == "OK", "it was answered without a flush")
            grown = [now - then > 2 * len(value) for then, now in zip(before, journals())]
            self.set_disks(1, 2, 3)
            return reply.result() == "OK" and sum(grown) >= 2

        with Cluster("--flush-interval", "1s", "--redis", "any", env=self.env) as c, ThreadPoolExecutor() as pool:
            with Connection(socket.create_connection(("127.0.0.1", int((c.dir / "gateway.port").read_text())))) as r:
                self.assertEqual(r("MSET", "a", "", "b", ""), "OK")
                self.eventually("home and partner have written it", reaches_two_journals, 60)

    def test_a_slow_disk_is_named_and_left(self):
        with Cluster("--flush-interval", 0, env=self.env) as c:
            self.set_disks(2, flush_us=300000)
            done = run("avocado-bench", "--cluster", c.yaml, "--workload", "incr", "--seconds", 4,
                       "--records", 100)
            self.expect(done, OK)
            self.status_says(c, "SLOW DISK (node 2)")
            self.assertIn("SLOW DISK", (c.dir / "log/node-2.log").read_text())
            self.assertGreater(self.disk(c, 2)["stalled_ms"], 500)
            self.eventually("its flushes are a metric", lambda: b'avocado_disk_flush_seconds_count{node="2"}'
                            in c.avocado("status", "--metrics").stdout, 60)
            self.set_disks(2)
            coordinated = [total(c.shards(node), "rmws") for node in (1, 2, 3)]
            self.assertLess(coordinated[1], sum(coordinated) / 10, coordinated)

    def test_status_names_disks_that_fail_and_not_the_network(self):
        with Cluster("--flush-interval", 0, env=self.env, restart=True) as c:
            self.expect(c.avocado("put", "k", "v"), OK)
            self.set_disks(1, 2, 3, failure=errno.EIO)
            self.assertNotEqual(c.avocado("put", "k", "v", "--timeout", 1).returncode, OK)
            self.status_says(c, "has ended because it cannot use its disk")
            self.assertNotIn(b"check the network", run("avocado", "status", "--dir", c.dir).stdout)
            self.set_disks(1, 2, 3)
            self.eventually("it returns", lambda: c.avocado("get", "k").stdout == b"v", 120)
            self.status_says(c, "last ended")

    def test_it_returns_from_a_power_cut_on_a_disk_without_a_free_byte(self):
        def take_the_rest():
            with open(disk.folder / "other", "ab", buffering=0) as f:
                for piece in (MIB, 1024):
                    with self.assertRaises(OSError):
                        while True:
                            f.write(bytes(piece))
                os.fsync(f.fileno())

        def is_refused_and_named():
            """The nodes share the disk. Two seconds after a burst they release what they had reserved
            for it, and a node that was full can then have space again."""
            self.expect(c.avocado("import", "-", stdin=records(300, 1000)), UNAVAILABLE, "disks are full")
            return b"DISK FULL (node" in run("avocado", "status", "--dir", c.dir).stdout

        disk = Disk(self.base / "mnt", megabytes=160)
        self.addCleanup(disk.close)
        if not disk.is_real:
            self.skipTest("only root mounts a file system")
        c = Cluster("--flush-interval", 0, restart=True)
        c.dir = disk.folder / "d"
        with c:
            self.expect(c.avocado("import", "-", stdin=records(0, 300)), OK)
            kill_all(c.dir)
            take_the_rest()
            disk.cut(random.Random(1))
            take_the_rest()
            self.expect(run("avocado", "doctor", "--dir", c.dir), OK, "the disk is full")
            self.expect(c.up("--timeout", 55), OK)
            self.expect(c.avocado("get", "k00299"), OK, "vvvv")
            self.eventually("status names a full node", is_refused_and_named, 120)
            self.expect(c.avocado("del", "--prefix", "k", "--yes"), OK)
            self.eventually("writes resume", lambda: c.avocado("put", "k", "v").returncode == OK)
