# SPDX-License-Identifier: Apache-2.0
"""Backups, exports and scans of one instant, under load and faults, and with slow readers."""

import contextlib
import json
import os
import subprocess
import threading
import unittest
from pathlib import Path

from cluster import BUILD, HANG_S, NOT_FOUND, OK, UNAVAILABLE, USAGE, Case, Cluster, ClusterCase, run, total
from gateway import Gateway

MAY_SPLIT = "may hold parts of transactions"


def fill(case, c, lines):
    case.expect(c.avocado("import", "-", "--timeout", 60, stdin=b"".join(lines), timeout=900), OK)


def accounts(n):
    return (b"bank:%d\t1000\n" % i for i in range(n))


def padding(prefix, n):
    return (b"%s%05d\t%0700d\n" % (prefix, i, 0) for i in range(n))


def counter(c, name):
    return total(c.status()[1]["nodes"], name)


@contextlib.contextmanager
def transfers(c, n, *options):
    words = [BUILD / "avocado-bench", "--cluster", c.yaml, "--workload", "bank", "--records", n, "--no-load", "--uniform",
             "--warmup", 0, "--seconds", 3600, "--timeout", 30, "--threads", 1, "--quiet", *options]
    with subprocess.Popen([str(w) for w in words], stdout=subprocess.DEVNULL) as load:
        try:
            yield load
        finally:
            load.kill()


@contextlib.contextmanager
def ordered_puts(c):
    """Puts a rising number into the first key of all and then into the last."""
    def write():
        n = 0
        while not done.is_set():
            n += 1
            for key in ("A", "z"):
                while redis("SET", key, str(n)) != "OK" and not done.is_set():
                    pass

    done = threading.Event()
    with Gateway(c) as gateway, gateway.connect() as redis:
        writer = threading.Thread(target=write)
        writer.start()
        try:
            yield
        finally:
            done.set()
            writer.join()


class SnapshotCase(Case):
    def assert_one_instant(self, text, n):
        rows = dict(line.split(b"\t")[:2] for line in text.splitlines() if not line.startswith(b"#"))
        balances = [int(value) for key, value in rows.items() if key.startswith(b"bank:")]
        self.assertEqual((len(balances), sum(balances)), (n, 1000 * n))
        self.assertIn(int(rows.get(b"A", 0)) - int(rows.get(b"z", 0)), (0, 1))

    def restored(self, source, target, file, stdin=b""):
        done = target.avocado("restore", file, "--ca", source.dir / "ca/ca.crt", "--key", source.dir / "recovery.key", "--existing", "replace", "--timeout", 60,
                              stdin=stdin, timeout=900)
        self.assertNotIn(MAY_SPLIT.encode(), self.expect(done, OK, "at one point in time").stdout)
        return self.expect(target.avocado("export", timeout=900), OK).stdout

    def wait_for_commits(self, c, n):
        before = counter(c, "txn_commits")
        self.eventually("transactions commit", lambda: counter(c, "txn_commits") > before + n, HANG_S)

    def begin(self, c, *words):
        """A command whose instant is fixed, and whose output nobody reads yet."""
        process = c.start(*words)
        self.addCleanup(process.kill)
        self.assertTrue(process.stdout.peek(1), "it printed nothing")
        return process

    def finish(self, process):
        out = process.stdout.read()
        said = process.communicate(timeout=HANG_S)[1]
        self.assertEqual(process.returncode, OK, said)
        return out


class UnderLoad(SnapshotCase):
    def test_every_kind_is_of_one_instant(self):
        with Cluster("--workers", 2, "--groups", 4, nodes=4) as c, Cluster(nodes=1) as other:
            full, since = c.base / "full", c.base / "since"
            # The padding is more than a pipe and the pages that are read ahead, so the accounts are read late.
            fill(self, c, [*accounts(3000), *padding(b"B", 1500)])
            with transfers(c, 3000, "--rate", 500, "--clients", 4), ordered_puts(c):
                self.wait_for_commits(c, 10)
                self.expect(c.avocado("backup", full), OK, "at one point in time")
                killed, *slow = (self.begin(c, *words) for words in (
                    ["backup", "-"], ["backup", "-"], ["export", "--snapshot"], ["scan", "--values", "--snapshot", "--reverse"]))
                killed.kill()
                killed.communicate()
                self.wait_for_commits(c, 200)
                self.expect(c.avocado("backup", since, "--since", full, "--timeout", 50), OK, "at one point in time")
                sealed, *texts = map(self.finish, slow)
            texts += [self.restored(c, other, full), self.restored(c, other, "-", sealed), self.restored(c, other, since)]
            for text in texts:
                self.assert_one_instant(text, 3000)

    def test_it_outlasts_one_replica_and_says_when_it_is_lost(self):
        with Cluster(restart=True) as c:
            fill(self, c, [*accounts(3000), *padding(b"B", 1000)])
            with transfers(c, 3000, "--rate", 300):
                for trouble, relief in ((c.pause, c.resume), (c.kill, lambda node: None)):
                    self.eventually("all vote", c.whole, HANG_S)
                    slow = self.begin(c, "export", "--snapshot")
                    trouble(2)
                    self.wait_for_commits(c, 50)
                    self.assert_one_instant(self.finish(slow), 3000)
                    self.assert_one_instant(self.expect(c.avocado("export", "--snapshot", "--timeout", 50), OK).stdout, 3000)
                    relief(2)
            self.eventually("all vote", c.whole, HANG_S)
            stream = self.begin(c, "export", "--snapshot")
            self.expect(run("avocado", "restart", "--dir", c.dir, timeout=180), OK)
            out, said = stream.communicate(timeout=HANG_S)
            self.assertEqual(stream.returncode, UNAVAILABLE)
            self.assertIn(b"the snapshot was lost", said)
            self.assertNotIn(b"#end", out)

    def test_a_full_store(self):
        with Cluster("--host-memory", "8M", "--enclave-memory", "8M") as c:
            self.assertNotEqual(c.avocado("import", "-", stdin=b"".join(padding(b"B", 15000))).returncode, OK)
            held = self.expect(c.avocado("export", "--snapshot"), OK).stdout
            self.assertGreater(len(set(held.splitlines(True)) & set(padding(b"B", 15000))), 5000)
            slow = self.begin(c, "export", "--snapshot")
            self.expect(c.avocado("del", *(f"B{i:05}" for i in range(1000, 5000))), OK)
            self.assertLessEqual(set(held.splitlines()[:5000]), set(self.finish(slow).splitlines()))

    @unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "it takes minutes: AVOCADO_LONG=1 runs it")
    def test_a_million_keys(self):
        n = 1_000_000
        with Cluster() as c, Cluster(nodes=1) as other:
            fill(self, c, accounts(n))
            with transfers(c, n, "--rate", 2000, "--clients", 8):
                self.wait_for_commits(c, 2000)
                backup, peak_kib = c.start("backup", c.base / "file"), 0
                while backup.poll() is None:
                    with contextlib.suppress(OSError, IndexError, subprocess.TimeoutExpired):
                        peak_kib = int(Path(f"/proc/{backup.pid}/status").read_text().split("VmHWM:")[1].split()[0])
                        backup.wait(0.1)
            self.assertEqual((backup.communicate()[1], backup.returncode), (b"", OK))
            self.assertLess(peak_kib, 48 << 10)
            self.assertEqual(counter(c, "snapshots_failed"), 0)
            self.assert_one_instant(self.restored(c, other, c.base / "file"), n)


class Options(ClusterCase):
    options = ("--workers", 2, "--groups", 2)

    def test_a_snapshot_of_a_quiet_store_is_what_a_scan_shows(self):
        c = self.cluster
        fill(self, c, [*(b"k%d\t%s\n" % (i, b"v" * (i % 3)) for i in range(3000)), b"long\t" + b"x" * (1 << 20) + b"\n"])
        self.expect(c.avocado("txn", stdin=b"put k1 new\ndel k2\n"), OK)
        for words in ([], ["--values"], ["--reverse"], ["k1", "k2"], ["k1", "k1"], ["--prefix", "k29", "--reverse", "--values"],
                      ["--limit", 7], ["--limit", 7, "--reverse"]):
            plain, snapshot = (self.expect(c.avocado("scan", "--json", *words, *more), OK).stdout for more in ([], ["--snapshot"]))
            self.assertEqual(snapshot, plain, words)
            rest = ["scan", *words, "--cursor", json.loads(plain.splitlines()[-1])["cursor"]]
            self.assertEqual(self.expect(c.avocado(*rest, "--snapshot"), OK).stdout, c.avocado(*rest).stdout, words)

    def test_a_backup_says_what_it_is(self):
        c = self.cluster
        for words, is_snapshot in (([], True), (["--snapshot"], True), (["--key-by-key"], False)):
            taken = self.expect(c.avocado("backup", "-", *words), OK)
            for done in (taken.stderr, *(c.avocado(*command, stdin=taken.stdout).stdout
                                         for command in (["backup", "--verify", "-"], ["restore", "-"]))):
                self.assertEqual(MAY_SPLIT.encode() not in done, is_snapshot, done)
            report = c.avocado("backup", "--verify", "-", "--json", stdin=taken.stdout)
            self.assertIs(json.loads(report.stdout)["snapshot"], is_snapshot)
        self.expect(c.avocado("backup", "-", "--snapshot", "--key-by-key"), USAGE, "exclude")


class SlowReaders(ClusterCase):
    options = ("--groups", 16)

    def test_a_key_that_expires_while_the_output_waits_stays_gone(self):
        c = self.cluster
        # The key lies in the first page of its group, behind enough bytes to fill a pipe.
        self.expect(c.avocado("import", "-", stdin=b"".join(b"a%04d\t%0700d\n" % (i, 0) for i in range(500))), OK)
        self.expect(c.avocado("put", "b-session", "alive", "--ttl", "2s"), OK)
        self.expect(c.avocado("put", "c-session", "alive", "--ttl", "900s"), OK)
        commands = (["backup", "-"], ["export"], ["export", "--snapshot"], ["scan", "--values", "--json"])
        readers = [c.start(*words) for words in commands]
        self.eventually("it expires", lambda: c.avocado("get", "b-session").returncode == NOT_FOUND)
        left = json.loads(c.avocado("scan", "c", "--values", "--json").stdout.splitlines()[0])["ttl_ms"]
        outputs = [reader.communicate()[0] for reader in readers]
        self.assertEqual([reader.returncode for reader in readers], [OK] * len(readers))
        for text in outputs[1:]:
            self.assertNotIn(b"b-session", text)
        self.assertLessEqual(json.loads(outputs[-1].splitlines()[-2])["ttl_ms"], left + 100)
        self.expect(c.avocado("restore", "-", stdin=outputs[0]), OK, "0 records written")
