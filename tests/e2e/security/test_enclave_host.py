# SPDX-License-Identifier: Apache-2.0
"""A replica in an enclave and its host: under Gramine if that is in PATH, and always under the stand-in for it."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from cluster import BUILD, HANG_S, OK, ROOT, UNAVAILABLE, USAGE, Case, Cluster, free_ports, run, total
from releases import Load
from rights import LOOKING
from test_enclaves import PATIENT, STAND_IN, needs_gramine
from world import World


def host_of(pid):
    children = [c for task in Path(f"/proc/{pid}/task").iterdir() for c in (task / "children").read_text().split()]
    return next(int(c) for c in children if Path(f"/proc/{c}/comm").read_text() == "avocado-hostd\n")


def ticks(pid):
    return sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()[11:13]))


class Folders(Case):
    def tmpfs(self, size):
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="avocado-small-"))
        if subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "none", folder], capture_output=True).returncode:
            self.skipTest("needs root, to mount a small file system")
        self.addCleanup(subprocess.run, ["umount", "--lazy", folder], check=True)
        return Path(folder)


class Scenes:
    env = {}

    def cluster(self, *options, **more):
        return Cluster("--enclave", *PATIENT, *options, env=self.env, **more)

    def fill(self, c, value):
        """Returns the keys that were stored before the first refusal."""
        held = []
        while (done := c.avocado("put", f"k{len(held)}", "-", "--timeout", 30, stdin=value)).returncode == OK:
            held.append(f"k{len(held)}")
            self.assertLess(len(held), 100)
        self.assertIn(b"host memory is used up", done.stderr)
        self.assertGreater(len(held), 2)
        return held

    def check_full_folder(self, io):
        folder, value = self.tmpfs("16m"), os.urandom(500_000)
        (folder / "other").write_bytes(bytes(4 << 20))
        with self.cluster("--io", io, "--arena-dir", folder, nodes=1) as c:
            pid, held = c.pid(1), self.fill(c, value)
            for key in held:
                self.assertEqual(self.expect(c.avocado("get", key), OK).stdout, value)
            self.eventually("the log says so", lambda: "HOST MEMORY" in (c.dir / "log/node-1.log").read_text())
            (folder / "other").unlink()
            self.eventually("it grows again", lambda: c.avocado("put", "again", "-", stdin=value).returncode == OK, HANG_S)
            self.assertEqual(c.pid(1), pid)
            if io == "ring":
                full = shutil.disk_usage(folder).used
                for key in held:
                    self.expect(c.avocado("put", key, "short"), OK)
                self.eventually("memory goes back", lambda: shutil.disk_usage(folder).used < full - (1 << 20), HANG_S)

    def test_a_full_folder_refuses_writes_and_loses_nothing(self):
        self.check_full_folder("ring")

    def test_either_side_ends_the_other_and_signals_arrive(self):
        with self.cluster("--workers", 2, restart=True) as c:
            self.expect(c.avocado("put", "k", "1", *PATIENT), OK)
            for victim in "host", "replica":
                pids = {"replica": c.pid(2), "host": host_of(c.pid(2))}
                handles = [os.pidfd_open(pid) for pid in pids.values()]
                os.kill(pids[victim], signal.SIGKILL)
                for handle in handles:
                    self.ends(handle, HANG_S)
                    os.close(handle)
                self.eventually("it is back", lambda: c.pid(2) != pids["replica"] and c.whole(), HANG_S)
            self.assertIn("avocado-hostd has ended", (c.dir / "log/node-2.log").read_text())
            self.assertEqual(self.expect(c.avocado("get", "k", *PATIENT), OK).stdout, b"1")

            # Without node 3 the others are needed, so SIGTERM waits, and only a second signal ends that.
            c.kill_pid(c.supervisor_pid())
            c.kill(3)
            log, handles = c.dir / "log/node-1.log", [os.pidfd_open(c.pid(n)) for n in (1, 2)]
            self.eventually("node 1 has noticed", lambda: c.status()[1]["voting"] == 2, HANG_S)
            os.kill(c.pid(1), signal.SIGHUP)
            os.kill(c.pid(1), signal.SIGTERM)
            self.eventually("it waits", lambda: "SIGINT ends it at once" in log.read_text(), HANG_S)
            for node, handle in enumerate(handles, 1):
                os.kill(c.pid(node), signal.SIGINT)
                self.ends(handle, 30)
                os.close(handle)
            self.assertIn("stopping on SIGINT", (c.dir / "log/node-2.log").read_text())

    def test_it_sleeps_after_the_load_and_keeps_time(self):
        with self.cluster(nodes=1) as c:
            self.expect(c.avocado("put", "large", "-", *PATIENT, stdin=os.urandom(500_000)), OK)
            self.assertGreater(total(c.shards(1), "spin_hits"), 0)

            def rests():
                before = ticks(c.pid(1)), ticks(host_of(c.pid(1)))
                time.sleep(0.5)
                return before == (ticks(c.pid(1)), ticks(host_of(c.pid(1))))

            self.expect(c.avocado("put", "brief", "1", "--ttl", "1s"), OK)
            self.eventually("replica and host rest", rests, HANG_S)
            self.eventually("the key expires", lambda: c.avocado("get", "brief").returncode != OK, HANG_S)
            self.assertEqual(total(c.shards(1), "clock_lies"), 0)


class UnderTheStandIn(Scenes, Folders):
    env = STAND_IN


@needs_gramine
class UnderGramine(Scenes, Folders):
    def test_a_full_folder_without_a_host(self):
        self.check_full_folder("udp")

    def test_three_replicas_in_one_small_folder(self):
        value = os.urandom(200_000)
        with self.cluster("--arena-dir", self.tmpfs("24m")) as c:
            pids, held = [c.pid(n) for n in (1, 2, 3)], self.fill(c, value)
            for key in held:
                self.assertEqual(self.expect(c.avocado("get", key, *PATIENT), OK).stdout, value)
            self.assertEqual(([c.pid(n) for n in (1, 2, 3)], c.status()[1]["voting"]), (pids, 3))

    def test_a_disk_that_does_not_fit_the_folder_is_kept(self):
        folder, value = self.tmpfs("16m"), os.urandom(500_000)
        with self.cluster("--durable", "--arena-dir", folder, nodes=1, restart=True) as c:
            for i in range(12):
                self.expect(c.avocado("put", f"k{i}", "-", *PATIENT, stdin=value), OK)
            self.expect(c.down(), OK)
            self.eventually("the folder is empty", lambda: shutil.disk_usage(folder).used < 1 << 20)
            (folder / "other").write_bytes(bytes(11 << 20))
            c.up("--timeout", 1)
            self.eventually("it is refused", lambda: "host memory" in (c.dir / "log/node-1.log").read_text(), HANG_S)
            (folder / "other").unlink()
            c.down()
            self.expect(c.up(), OK)
            for i in range(12):
                self.assertEqual(self.expect(c.avocado("get", f"k{i}", *PATIENT), OK).stdout, value)

    @LOOKING
    def test_history_under_a_host_that_writes_everywhere(self):
        with self.cluster() as c:
            with Load(c, BUILD, "--workload", "a", "--records", 20, "--clients", 3, "--history", c.base / "history"):
                subprocess.run([sys.executable, ROOT / "scripts/hostile.py", "ring", str(host_of(c.pid(1))), "3"],
                               check=True, capture_output=True, timeout=HANG_S)
            self.expect(run("avocado-sim", "--check-history", c.base / "history"), OK)
            self.eventually("all vote", lambda: c.status()[1]["voting"] == 3, HANG_S)
            self.assertGreater(total(c.shards(1), "ring_bad"), 0)


class Refusals(Folders):
    def host(self, folder, *words):
        port = free_ports(1)[0]
        return run("avocado-hostd", "--address", "127.0.0.1", "--data-port", port, "--control-port", port,
                   "--arena-dir", folder, *words)

    def test_a_folder_without_room_for_the_rings(self):
        folder = self.tmpfs("1m")
        self.expect(self.host(folder, "--", "true"), UNAVAILABLE, "KiB of rings", "No space left")
        self.assertEqual(list(folder.iterdir()), [])

    def test_rings_that_do_not_fit_cost_no_incarnation(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        self.expect(self.host(f"{folder}/none", "--", "true"), UNAVAILABLE, "writable folder")
        w = World()
        self.addCleanup(w.close)
        w.found()
        self.eventually("the CAS serves", (w.dir / "ca.pem").exists, HANG_S)
        replica = ("--", BUILD / "avocadod", "--cas", w.cas_address, "--cas-ca", w.dir / "ca.pem", "--node", 1,
                   "--evidence", f"software:{w.dir}/sw/platform", "--arena-dir")
        self.expect(self.host(folder, *replica, w.dir), UNAVAILABLE, "the same folder")
        done = self.host(folder, "--shards", 7, *replica, folder)
        self.assertEqual(done.returncode, USAGE)
        self.assertIn(b"give it --shards", done.stderr)
        self.assertNotIn("joins with incarnation", w.log("cas"))
        self.eventually("no file is left", lambda: not os.listdir(folder))

    def test_what_the_enclave_leaves_out_cannot_be_switched_on(self):
        words = ("avocadod-enclave", "--cas", "127.0.0.1:1", "--cas-ca", "x", "--node", 1, "--evidence", "sgx")
        for more in ("--io", "shm"), ("--io", "dpdk", "--dpdk-mesh", "x"), ("--dpdk-port", "kernel"):
            self.expect(run(*words, *more), USAGE, "avocado-hostd")
