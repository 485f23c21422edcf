# SPDX-License-Identifier: Apache-2.0
"""A cluster that an earlier release has founded grows under that release's running clients."""

import subprocess

from admin.test_grow_workers import check_redis_clients
from cluster import HANG_S, OK, Cluster, run
from gateway import Gateway
from releases import NEW, OLD, Load, OldCluster, ReleaseCase

TAGGED_ROWS = "".join(f"row/{{{i:03}}}/name\t{i}\n" for i in range(200)).encode()


class Growth(ReleaseCase):
    def test_running_clients_follow_a_split(self):
        with OldCluster() as c:
            table, history = self.fill(c), c.base / "history"
            self.expect(c.upgrade("--to", NEW), OK)
            for _ in range(3):
                self.expect(c.member("add"), OK)
            # It stands still in the middle of its scan, for nobody reads the pipe.
            words = [OLD / "avocado", "--cluster", c.yaml, "--timeout", "50", "scan", "--prefix", "row/", "--values"]
            with subprocess.Popen(words, stdout=subprocess.PIPE, bufsize=0) as scan, \
                    Load(c, OLD, "--workload", "mix", "--rate", 500, "--timeout", 30, "--history", history):
                first = scan.stdout.read(1)
                self.await_load(c)
                self.expect(run("avocado", "grow", "--dir", c.dir, "--groups", 8, timeout=3 * HANG_S), OK)
                self.await_load(c)
                self.assertEqual(first + scan.communicate(timeout=HANG_S)[0], table.read_bytes())
            self.expect(run("avocado-sim", "--check-history", history), OK, "linearizable")
            self.expect(c.avocado("import", table, programs=OLD), OK)
            self.expect(c.avocado("check", table, programs=OLD), OK)
            self.assertEqual(c.avocado("scan", "--prefix", "row/", "--values", programs=OLD).stdout,
                             table.read_bytes())

    def test_its_clients_follow_a_split_by_hash_tags(self):
        """GROW-15"""
        with OldCluster() as c:
            self.expect(c.avocado("import", "-", stdin=TAGGED_ROWS, programs=OLD), OK)
            self.expect(c.upgrade("--to", NEW), OK)
            with Load(c, OLD, "--workload", "mix", "--rate", 100, "--timeout", 30):
                self.await_load(c)
                self.expect(run("avocado", "grow", "--dir", c.dir, "--groups", 4, "--hash-tags", timeout=3 * HANG_S), OK)
            for programs in OLD, NEW:
                self.expect(c.avocado("check", "-", stdin=TAGGED_ROWS, programs=programs), OK)


class Workers(ReleaseCase):
    """GROW-19"""

    def test_running_clients_follow(self):
        with OldCluster() as c:
            words = ("avocado", "grow", "--dir", c.dir, "--workers", 4)
            table, history = self.fill(c), c.base / "history"
            self.expect(c.upgrade("--to", NEW), OK)
            # It stands still in the middle of its scan, for nobody reads the pipe.
            scanner = [OLD / "avocado", "--cluster", c.yaml, "--timeout", "50", "scan", "--prefix", "row/", "--values"]
            with subprocess.Popen(scanner, stdout=subprocess.PIPE, bufsize=0) as scan, \
                    Load(c, OLD, "--workload", "mix", "--rate", 500, "--timeout", 30, "--history", history):
                first = scan.stdout.read(1)
                self.await_load(c)
                self.expect(run(*words, timeout=3 * HANG_S), OK)
                self.await_load(c)
                self.assertEqual(first + scan.communicate(timeout=HANG_S)[0], table.read_bytes())
            self.expect(run("avocado-sim", "--check-history", history), OK, "linearizable")
            self.expect(c.avocado("import", table, programs=OLD), OK)
            self.expect(c.avocado("check", table, programs=OLD), OK)

    def test_groups_that_do_not_divide_the_workers(self):
        """GROW-24"""
        with OldCluster("--workers", 2, "--groups", 1, nodes=4) as c:
            table = self.fill(c)
            self.expect(c.upgrade("--to", NEW), OK)
            self.expect(run("avocado", "grow", "--dir", c.dir, "--groups", 3, timeout=3 * HANG_S), OK)
            self.assertEqual(c.avocado("scan", "--prefix", "row/", "--values", programs=OLD).stdout,
                             table.read_bytes())

    def test_a_gateway_a_watch_and_a_snapshot(self):
        with OldCluster() as c:
            self.expect(c.upgrade("--to", NEW), OK)
            gateway = Gateway(c)
            gateway.words[0] = OLD / "avocado-gateway"
            watcher = [OLD / "avocado", "--cluster", c.yaml, "watch", "--prefix", "news/"]
            with gateway, subprocess.Popen(watcher, stdout=subprocess.PIPE) as watch:
                self.addCleanup(watch.kill)
                check_redis_clients(self, c, gateway.connect)
                unseen = {b"news/%d" % i for i in range(20)}
                self.expect(c.avocado("import", "-", stdin=b"".join(key + b"\tx\n" for key in unseen)), OK)
                while unseen:
                    unseen -= set(next(watch.stdout).split())
                watch.kill()
            self.expect(c.avocado("backup", c.base / "backup", "--snapshot", programs=OLD), OK)
            with Cluster(nodes=1) as other:
                self.expect(other.avocado("restore", c.base / "backup", "--ca", c.dir / "ca/ca.crt", "--key", c.dir / "recovery.key"), OK)
                self.assertEqual(other.avocado("scan", "--values").stdout, c.avocado("scan", "--values").stdout)
