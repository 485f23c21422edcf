# SPDX-License-Identifier: Apache-2.0
"""A cluster that an earlier release has founded grows under that release's running clients. GROW-10"""

import subprocess

from admin.test_grow_workers import check_redis_clients
from cluster import HANG_S, OK, REFUSED, Cluster, run
from gateway import Gateway
from releases import NEW, OLD, OLD_LEVEL, Load, OldCluster, ReleaseCase, only, since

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

    @since("0.6")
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

    @only("0.1", "0.2", "0.3", "0.4", "0.5")
    def test_hash_tags_wait_for_older_clients_and_then_refuse_them(self):
        """GROW-15, GROW-16"""
        with OldCluster() as c:
            def split(*more):
                return run("avocado", "grow", "--dir", c.dir, "--groups", 4, "--hash-tags", *more, timeout=3 * HANG_S)

            self.expect(c.avocado("import", "-", stdin=TAGGED_ROWS, programs=OLD), OK)
            self.expect(split(), REFUSED, "avocado upgrade")
            self.expect(c.upgrade("--to", NEW), OK)
            with Load(c, OLD, "--workload", "mix", "--rate", 100, "--timeout", 30):
                self.await_load(c)
                self.eventually("the CAS knows of it", lambda: b"connected: 0" not in split("--dry-run").stdout)
                self.expect(split(), REFUSED, "upgrade them first")
            self.eventually("it has gone", lambda: b"connected: 0" in split("--dry-run").stdout)
            self.expect(split(), OK)
            self.expect(c.avocado("check", "-", stdin=TAGGED_ROWS), OK)
            refused = c.avocado("get", "row/{007}/name", programs=OLD)
            self.assertNotEqual(refused.returncode, OK)
            self.assertIn(b"release 0.6", refused.stderr)


class Workers(ReleaseCase):
    """GROW-19, GROW-23"""

    def test_running_clients_follow(self):
        with OldCluster() as c:
            words = ("avocado", "grow", "--dir", c.dir, "--workers", 4)
            table, history = self.fill(c), c.base / "history"
            if OLD_LEVEL < 7:
                self.expect(run(*words), REFUSED, "finish 'avocado upgrade' first")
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

    @only("0.6", "0.7")
    def test_hash_tags_beside_workers_wait_for_older_clients_and_then_refuse_them(self):
        """GROW-16, GROW-25"""
        with OldCluster("--workers", 2, "--groups", 1) as c:
            def split(*more):
                return run("avocado", "grow", "--dir", c.dir, "--groups", 4, "--hash-tags", *more, timeout=3 * HANG_S)

            self.expect(c.avocado("import", "-", stdin=TAGGED_ROWS, programs=OLD), OK)
            self.expect(c.upgrade("--to", NEW), OK)
            with Load(c, OLD, "--workload", "mix", "--rate", 100, "--timeout", 30):
                self.await_load(c)
                self.eventually("the CAS knows of it", lambda: b"connected: 0" not in split("--dry-run").stdout)
                self.expect(split(), REFUSED, "before 0.8", "upgrade them first")
            self.eventually("it has gone", lambda: b"connected: 0" in split("--dry-run").stdout)
            self.expect(split(), OK)
            self.expect(c.avocado("check", "-", stdin=TAGGED_ROWS), OK)
            refused = c.avocado("get", "row/{007}/name", programs=OLD)
            self.assertNotEqual(refused.returncode, OK)
            self.assertIn(b"release 0.8", refused.stderr)

    @since("0.3")
    def test_groups_that_do_not_divide_the_workers(self):
        """GROW-24"""
        with OldCluster("--workers", 2, "--groups", 1, nodes=4) as c:
            table = self.fill(c)
            self.expect(c.upgrade("--to", NEW), OK)
            self.expect(run("avocado", "grow", "--dir", c.dir, "--groups", 3, timeout=3 * HANG_S), OK)
            self.assertEqual(c.avocado("scan", "--prefix", "row/", "--values", programs=OLD).stdout,
                             table.read_bytes())

    @since("0.7")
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


@only("0.1", "0.2")
class Eviction(ReleaseCase):
    def test_it_waits_for_the_level_and_serves_older_clients(self):
        with OldCluster("--host-memory", "8M") as c:
            words = ("avocado", "eviction", "--dir", c.dir, "allkeys-lru", "page:")
            self.expect(c.upgrade("--to", NEW, "--hold"), OK)
            if OLD_LEVEL < 7:
                self.expect(run(*words), REFUSED, "finish 'avocado upgrade' first")
            self.expect(c.upgrade("--finish"), OK)
            self.expect(run(*words), OK)
            pages = b"".join(b"page:%d\t%s\n" % (i, b"v" * 20000) for i in range(800))
            self.expect(c.avocado("import", "--timeout", "50", "-", stdin=pages, programs=OLD), OK)
