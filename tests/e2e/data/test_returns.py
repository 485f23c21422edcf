# SPDX-License-Identifier: Apache-2.0
"""Returns from disks with real processes: disks that are old or late, and what applications and operators are told."""

import contextlib
import os
import re
import shutil
import signal
import sqlite3
import subprocess
import sys
import unittest

from cluster import BUILD, INDETERMINATE, NOT_FOUND, OK, REFUSED, ROOT, UNAVAILABLE, USAGE, Case, Cluster, kill_all, run
from gateway import Gateway
from marks import MarkedMachines

LONG = unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "it waits long: AVOCADO_LONG=1 runs it")


def generation(yaml):
    env = {**os.environ, "PYTHONPATH": str(ROOT / "bindings/python"), "LD_LIBRARY_PATH": str(BUILD / "client")}
    program = "import avocado_kv, sys\nwith avocado_kv.Client(sys.argv[1]) as c: c.get('k'); print(c.generation)"
    return int(subprocess.run([sys.executable, "-B", "-c", program, yaml], env=env, stdout=subprocess.PIPE, check=True).stdout)


class Returns(Case):
    def found(self, m):
        self.expect(m.start_cas(), OK)
        for node in 1, 2, 3:
            self.expect(m.join(node), OK)
        self.is_whole(m)
        self.expect(m.owner("login", "--out", m.yaml), OK)
        m.generation = generation(m.yaml)

    def is_whole(self, m):
        self.eventually("the cluster is whole", lambda: m.state() == "whole", 60)

    def spend_beside_a_paused_node(self, m):
        """Node 1's disk is copied, and then nodes 1 and 3 alone acknowledge writes. Returns a mark above the copy's."""
        self.expect(m.avocado("mput", "balance", 100, "token", "valid"), OK)
        self.expect(m.avocado("scan", "--values"), OK)
        m.copy_disk(1)
        m.pause(2)
        self.expect(m.avocado("incr", "--timeout", 30, "--", "balance", -60), OK)
        self.expect(m.avocado("del", "token", "--timeout", 30), OK)
        self.expect(m.avocado("txn", "--timeout", 30, stdin=b"del closed\nincr open 1\nput staged yes\n"), OK)
        above = m.seen_by_node(1, 1) + 2  # The next one may have been written before the copy was taken.
        self.eventually("a new mark", lambda: m.avocado("put", "tick", 1).returncode == OK and m.seen_by_node(1, 1) >= above, 60)
        return above

    def refuses_the_old_disk(self, m):
        m.set_back(1)
        m.joins.submit(m.start_cas)
        m.start(1, 2)
        self.eventually("the disk is refused", lambda: b"node 1 refuses its disk: it is an old copy" in m.owner("policy", "audit").stdout, 60)
        self.expect(m.avocado("get", "balance", "--timeout", 1), UNAVAILABLE)
        m.start(3)
        self.is_whole(m)
        self.expect(m.avocado("get", "balance"), OK, "40")
        self.expect(m.avocado("get", "token"), NOT_FOUND)
        self.assertEqual(generation(m.yaml), m.generation)

    def test_an_old_disk_is_refused_although_its_witness_is_late(self):
        with MarkedMachines("--flush-interval", 0) as m:
            self.found(m)
            above = self.spend_beside_a_paused_node(m)
            self.eventually("the CAS has stored it", lambda: m.seen_by_cas(1) >= above)
            m.cut()
            self.refuses_the_old_disk(m)

    @LONG
    def test_a_cas_of_three_knows_the_marks_without_its_leader(self):
        with MarkedMachines("--flush-interval", 0) as m:
            self.found(m)
            (m.base / "cas-invite").write_bytes(self.expect(m.owner("invite", "--for", "cas", "--uses", 2), OK).stdout)
            for member in 4, 5:
                self.expect(m.join(member), OK)
            self.eventually("three members vote", lambda: b"3 of 3 voting" in m.owner("quorum").stdout, 60)
            above = self.spend_beside_a_paused_node(m)
            self.eventually("the followers have stored it", lambda: all(m.seen_by_cas(1, m.folder(n)) >= above for n in (4, 5)))
            m.cut()
            with contextlib.closing(sqlite3.connect(m.cas / "cas/cas.db")) as db, db:
                db.execute("DELETE FROM note WHERE name = 'marks'")
            m.start(4, 5)
            self.refuses_the_old_disk(m)

    def test_a_late_witness_reveals_an_old_disk_and_keeps_its_journal(self):
        with MarkedMachines("--flush-interval", 0) as m:
            self.found(m)
            elements = [b"%03d" % i * 100 for i in range(100)]
            with Gateway(m, timeout_ms=30000) as gateway, gateway.connect() as redis:
                self.assertEqual([redis("SELECT", 1), redis("RPUSH", "list", "token", *elements), redis("LPOP", "list")],
                                 ["OK", 101, b"token"])
                redis.pipeline("SELECT 0", "SET closed 1", "SET open 1", "SET lease 1 EX 9000")
                date = redis("PEXPIRETIME", "lease")
                self.eventually("a second has passed", lambda: redis("PTTL", "lease") < 8_999_000)
                self.assertEqual(redis("INCR", "lease"), 2)
            kill_all(m.cas)
            above = self.spend_beside_a_paused_node(m)
            self.eventually("node 3 has stored it", lambda: m.seen_by_node(3, 1) >= above)
            m.cut()
            m.set_back(1)
            self.expect(m.start_cas(), OK)
            m.start(1, 2)
            self.expect(m.avocado("get", "balance", "--timeout", 50), OK, "100")  # Nothing that runs can know better.
            self.assertEqual(generation(m.yaml), m.generation)
            m.start(3)
            self.is_whole(m)
            self.assertGreater(generation(m.yaml), m.generation)
            kept, = m.disk(3).glob("kept-*")
            number = kept.name.removeprefix("kept-")
            self.expect(m.owner("journal"), OK, "DATA LOST: node 1", f"disk/node-3/{kept.name}")
            self.assertIn(b"DATA LOST", m.owner("status").stdout)

            self.expect(m.owner("journal", "export", number, m.disk(3)), USAGE, "no block of this journal")
            export = self.expect(m.owner("journal", "export", number, kept), OK, "balance\t40\n", "open\t2\n",
                                 "staged\tyes\n").stdout
            self.assertNotIn(b"closed", export)
            self.assertAlmostEqual(int(re.search(rb"lease\t2\t.*expires_at_ms=(\d+)", export)[1]), date, delta=900)
            self.assertNotIn(b"token", export)
            self.expect(m.avocado("import", "-", stdin=export), OK)
            self.expect(m.avocado("get", "balance"), OK, "40")
            self.assertIn(b"\tpage=", export)
            self.assertEqual(m.avocado("get", "--db", 1, "list").stdout.split(), elements)
            self.expect(m.owner("journal", "discard", number), OK)
            self.expect(m.owner("journal", "export", number, kept), USAGE, f"no journal {number}")
            self.expect(m.owner("journal", "dismiss"), OK)
            self.expect(m.owner("journal"), OK, "No journal is kept")
            self.assertNotIn(b"DATA LOST", m.owner("status").stdout)

    def leave_a_put_at_node_2(self, m):
        self.expect(m.avocado("put", "stock", 100), OK)
        self.eventually("node 2 is idle", lambda: m.seen_by_cas(2) == m.seen_by_node(2, 2))
        before = m.seen_by_node(2, 2)
        m.pause(2, 3)
        self.expect(m.avocado("put", "stock", 7, "--timeout", 1), INDETERMINATE)
        m.pause(1)
        os.kill(m.pid(2), signal.SIGCONT)
        self.eventually("node 2 takes the put", lambda: m.seen_by_node(2, 2) > before)
        m.cut()

    def test_a_late_disk_changes_nothing(self):
        with MarkedMachines("--flush-interval", 0) as m:
            self.found(m)
            self.leave_a_put_at_node_2(m)
            self.expect(m.start_cas(), OK)
            m.start(1, 3)
            self.expect(m.avocado("incr", "--timeout", 50, "--", "stock", -30), OK, "70")
            m.start(2)
            self.is_whole(m)
            m.pause(1)  # Now every read asks node 2.
            self.expect(m.avocado("get", "stock", "--timeout", 30), OK, "70")

    def test_the_generation_rises_only_if_a_cut_may_have_taken_writes(self):
        with Cluster("--flush-interval", "1s", "--workers", 2, "--groups", 4, nodes=4) as c:
            self.expect(c.avocado("put", "k", "v"), OK)
            c.down()
            self.expect(c.up(), OK)
            self.assertEqual(generation(c.yaml), 1)
            self.expect(run("avocado", "journal", "--dir", c.dir), OK, "No journal is kept")
            self.expect(run("avocado", "journal", "dismiss", "--dir", c.dir), REFUSED, "nothing to dismiss")
            kill_all(c.dir)
            self.expect(c.up(), OK)
            risen = generation(c.yaml)
            self.assertGreater(risen, 1)
            self.expect(run("avocado", "status", "--dir", c.dir), OK, f"last flush interval; generation {risen} ")

    def test_a_disk_from_just_before_an_orderly_stop_is_refused(self):
        with Cluster("--flush-interval", "1s", restart=True) as c:
            self.expect(c.avocado("incr", "n"), OK)
            shutil.copytree(c.dir / "disk/node-1", c.base / "old")
            self.expect(c.avocado("incr", "n"), OK)
            self.expect(c.avocado("scan", "--values"), OK)
            c.down()
            shutil.rmtree(c.dir / "disk/node-1")
            (c.base / "old").rename(c.dir / "disk/node-1")
            self.expect(c.up("--timeout", 55), OK)
            self.expect(run("avocado", "policy", "audit", "--dir", c.dir), OK, "node 1 refuses its disk: it is an old copy")
            self.expect(c.avocado("get", "n"), OK, "2")
            self.assertEqual(generation(c.yaml), 1)

    @LONG
    def test_a_node_that_had_missed_all_writes_returns_beside_a_full_one(self):
        lines = b"".join(b"a%d\t%s\n" % (i, b"x" * 30000) for i in range(400))
        with Cluster("--flush-interval", 0, "--host-memory", "8M", restart=True) as c:
            self.expect(c.avocado("put", "k", "v"), OK)
            c.pause(3)
            done = self.expect(c.avocado("import", "-", "--timeout", 30, stdin=lines), UNAVAILABLE, "memory is used up")
            refused = int(re.search(rb"(\d+) failed", done.stderr)[1])  # Any line may be among them, also the first.
            self.assertLess(refused, 300)
            kill_all(c.dir)
            shutil.rmtree(c.dir / "disk/node-2")
            self.expect(c.up("--timeout", 55), OK)
            kept = self.expect(c.avocado("scan", "--prefix", "a", "--values"), OK).stdout.splitlines()
            self.assertGreaterEqual(len(set(kept) & set(lines.splitlines())), 400 - refused)
