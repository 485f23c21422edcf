# SPDX-License-Identifier: Apache-2.0
"""What up, down, status and the supervisor say when something is not as wanted: the cause, at once,
and what to do."""

import json
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from cluster import BUILD, OK, REFUSED, UNAVAILABLE, USAGE, Case, Cluster, public_programs, run
from rights import LOOKING, MOUNTS

ROOT_ONLY = unittest.skipUnless(os.geteuid() == 0, "takes root")


class Words(Case):
    def refused_at_once(self, code, words, *options):
        with tempfile.TemporaryDirectory() as d:
            self.expect(run("avocado", "up", "--dir", f"{d}/c", *options), code, *words)
            self.assertEqual(os.listdir(d), [])

    def test_options_that_a_running_cluster_would_ignore(self):
        with Cluster() as c:
            def up(*options):
                return run("avocado", "up", "--dir", c.dir, *options)

            self.expect(up(), OK, "already running")
            self.expect(up("--nodes", "3", "--host-memory", "1G", "--restart", "no"), OK)
            self.expect(up("--nodes", "6"), USAGE, "--nodes: the cluster in", "runs with 3",
                        "'avocado member add'")
            self.expect(up("--host-memory", "100G"), USAGE, "runs with 1 GiB", "'avocado grow' raises")
            self.expect(up("--io", "ring"), USAGE, "--io ring", "runs with udp")
            self.expect(up("--restart", "yes"), USAGE, "runs with no")

    def test_memory_that_is_not_there(self):
        self.refused_at_once(UNAVAILABLE, ["64 workers do not fit into 94 MiB", "--enclave-memory"],
                             "--workers", "64")
        self.refused_at_once(UNAVAILABLE, ["3 nodes with 30 GiB", "need 90.1 GiB"],
                             "--enclave-memory", "30G")

    @MOUNTS
    def test_a_container_with_little_memory(self):
        """In an imitation of its control group's files: the kernel would kill one replica after the other."""
        def inside(mib, *words):
            limit = (f"mount -t tmpfs none /sys/fs/cgroup && mkdir -p /sys/fs/cgroup/memory && cd /sys/fs/cgroup && "
                     f"echo {mib << 20} | tee memory.max memory/memory.limit_in_bytes > /dev/null && cd /")
            return subprocess.run(["unshare", "-m", "sh", "-c", f'{limit} && exec "$@"', "sh", BUILD / "avocado",
                                   *words], capture_output=True, timeout=60)

        with tempfile.TemporaryDirectory() as d:
            self.expect(inside(120, "up", "--dir", f"{d}/c"), UNAVAILABLE,
                        "need 354 MiB of memory, and 120 MiB of 120 MiB are free in this container")
            self.expect(inside(120, "doctor"), OK, "120 of 120 MiB available, the limit of this control group")
            try:
                self.expect(inside(700, "up", "--dir", f"{d}/c"), OK, "Each node has 115 MiB for values instead of 1 GiB")
            finally:
                run("avocado", "down", "--dir", f"{d}/c")

    @MOUNTS
    def test_a_full_disk(self):
        with tempfile.TemporaryDirectory() as d:
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=60k", "none", d], check=True)
            try:
                self.expect(run("avocado", "up", "--dir", f"{d}/c"), UNAVAILABLE, "no space left on device",
                            "KiB free")
            finally:
                subprocess.run(["umount", d], check=True)

    def test_folders(self):
        with tempfile.TemporaryDirectory() as d:
            self.expect(run("avocado", "up", "--dir", f"{d}/new/deep"), UNAVAILABLE, "does not exist; make it first")
            odd = f"{d}/it's a folder & more"
            try:
                done = self.expect(run("avocado", "up", "--nodes", "1", "--dir", odd), OK).stdout.decode()
                line = next(x for x in done.splitlines() if "avocado status --dir" in x)
                shell = subprocess.run(["sh", "-c", line], capture_output=True,
                                       env={"PATH": f"{BUILD}:{os.environ['PATH']}"}, timeout=60)
                self.expect(shell, OK, "1 of 1 nodes are voting")
            finally:
                run("avocado", "down", "--dir", odd)
            for empty in ("run", "log"):  # archives and version control leave them out
                shutil.rmtree(f"{odd}/{empty}")
            self.expect(run("avocado", "up", "--dir", odd), OK, "are up")
            run("avocado", "down", "--dir", odd)

    @ROOT_ONLY
    def test_users(self):
        """An ordinary user hears that his memory may be swapped; root may look at his cluster, and he not
        at root's."""
        with Cluster(nodes=1, user="nobody") as c:
            self.expect(c.up(), OK, "SWAPPABLE")
            self.expect(run("avocado", "status", "--dir", c.dir), OK, "SWAPPABLE (node")
            self.assertTrue(json.loads(run("avocado", "status", "--dir", c.dir, "--json").stdout)["swappable"])
        with tempfile.TemporaryDirectory() as d:
            os.chmod(d, 0o755)
            os.mkdir(f"{d}/c", 0o700)
            programs = public_programs(Path(d, "bin"))
            for command in ("up", "down", "status"):
                self.expect(run("avocado", command, "--dir", f"{d}/c", user="nobody", programs=programs), USAGE,
                            "permission denied: it belongs to root")

    @LOOKING
    def test_what_the_supervisor_says_and_hands_down(self):
        with Cluster(restart=True, env={"AWS_SECRET_ACCESS_KEY": "xyzzy", "TZ": "UTC"}) as c:
            log = c.dir / "log/supervisor.log"
            for pid in (c.pid(1), c.supervisor_pid(), c.service_pid("cas")):
                inherited = Path(f"/proc/{pid}/environ").read_bytes()
                self.assertNotIn(b"xyzzy", inherited)
                self.assertIn(b"TZ=UTC", inherited)
            c.kill(2)
            self.eventually("the signal is named", lambda: "node 2 ended, its memory is lost: "
                            "killed by signal 9" in log.read_text())
            self.eventually("all vote", c.whole)
            c.pause(1)  # or it would serve between the two deaths
            for node in (2, 3):
                c.kill(node)
            c.resume(1)
            self.eventually("it is noticed", lambda: (c.members() or {}).get("health") == "majority_lost")
            done = self.expect(c.member("accept-loss"), OK, "the cluster goes on with what node 1 held")
            self.assertNotIn(b"data at risk", done.stdout)

    def test_a_folder_that_has_lost_its_cas(self):
        with Cluster(nodes=1) as c:
            self.expect(c.down(), OK)
            shutil.rmtree(c.dir / "cas")
            self.assertIn(b"restore the cluster's folder cas/", c.up("--accept-data-loss").stderr)

    def test_after_a_power_cut(self):
        with Cluster() as c:
            for pid in (c.supervisor_pid(), c.service_pid("cas"), *map(c.pid, (1, 2, 3))):
                c.kill_pid(pid)
            done = run("avocado", "status", "--dir", c.dir)
            self.assertEqual(done.returncode, UNAVAILABLE)
            self.assertIn(b"Connection refused", done.stdout)
            self.assertNotIn(b"reads and writes continue", done.stdout)
            self.expect(c.up(), REFUSED, "all replicas lost their memory")
