# SPDX-License-Identifier: Apache-2.0
"""Durable mode with real processes. A kill leaves the kernel's cache, so the simulator checks the flushes."""

import json
import os
import resource
import shutil
import signal

from cluster import HANG_S, OK, REFUSED, UNAVAILABLE, USAGE, Case, Cluster, run
from test_backup import HARD, amend_policy, content, load
from marks import mark_in


def cut_power(c):
    pids = [c.supervisor_pid(), c.service_pid("cas"), c.service_pid("las"),
            *(m["pid"] for m in json.loads(c.up("--json").stdout)["nodes"])]
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    for pid in reversed(pids):  # The end of the supervisor would continue its stopped children.
        c.kill_pid(pid)


class Durable(Case):
    def write_until_marked(self, c, key):
        """Until each node has stored a mark of each node that covers this key."""
        def marks():
            known = [(c.dir / f"disk/node-{n}/marks").read_text() for n in (1, 2, 3)]
            return [[mark_in(text, node) for text in known] for node in (1, 2, 3)]

        for _ in range(2):  # the first that arrives may have been on its way before
            before = marks()
            self.eventually("the marks move", lambda: c.avocado("put", key, "1").returncode == OK and all(
                min(now) > max(then) for now, then in zip(marks(), before)), 60)

    def test_everything_acknowledged_survives_power_cuts(self):
        with Cluster("--flush-interval", 0, "--workers", 2, "--groups", 4, nodes=4) as c:
            load(c, HARD)
            self.expect(c.avocado("import", "-", stdin=b'{"key":"lease","value":"x","ttl_ms":900000}'), OK)
            for turn in range(2):
                self.expect(c.avocado("del", f"{turn}k"), OK)
                self.expect(c.avocado("incr", "n"), OK, str(turn + 1))
                wanted = content(c)
                cut_power(c)
                self.expect(c.up(), OK)
                self.assertEqual(content(c), wanted)
            self.expect(c.avocado("export", "--prefix", "lease"), OK, "\tttl_ms=")
            for file in c.dir.glob("disk/*/*"):
                self.assertNotIn(bytes(range(32)), file.read_bytes())

    def test_journals_move_to_new_keys_while_a_node_hangs_and_the_power_fails(self):
        def first_blocks():
            heads = (f.read_bytes()[:4096] for f in c.dir.glob("disk/node-*/shard-*"))
            return {head for head in heads if any(head)}

        def rotate(*options):
            return run("avocado", "rotate", "journals", "--dir", c.dir, *options)

        with Cluster("--flush-interval", 0, "--workers", 2) as c:
            load(c, HARD)
            before, hung = first_blocks(), c.pid(3)
            self.assertEqual(len(before), 6)
            os.kill(hung, signal.SIGSTOP)
            self.expect(rotate("--timeout", 1), UNAVAILABLE, "not done yet")
            self.expect(c.avocado("incr", "n", "--timeout", HANG_S), OK, "1")
            os.kill(hung, signal.SIGCONT)
            self.expect(rotate("--timeout", "1ms"), UNAVAILABLE, "not done yet")
            self.expect(c.avocado("incr", "n", "--timeout", HANG_S), OK, "2")
            cut_power(c)
            self.expect(c.up(), OK)
            self.eventually("no journal has a former key", lambda: not first_blocks() & before)

            before = first_blocks()
            self.expect(rotate(), OK, "are replaced")
            self.assertFalse(first_blocks() & before)
            shutil.copytree(c.dir / "disk/node-1", c.base / "old")
            self.write_until_marked(c, "new")
            cut_power(c)
            shutil.copytree(c.base / "old", c.dir / "disk/node-1", dirs_exist_ok=True)
            self.expect(c.up(), OK)
            self.assertEqual(content(c), {**HARD, b"n": b"2", b"new": b"1"})
            self.expect(run("avocado", "policy", "audit", "--dir", c.dir), OK, "node 1 refuses its disk: it is an old copy")

    def test_snapshots_keep_the_disk_small_in_split_mode(self):
        with Cluster("--flush-interval", "1s", "--io", "ring", nodes=1) as c:
            load(c, HARD)
            self.expect(c.avocado("import", "-", stdin=(b"hot\t" + b"x" * 10**6 + b"\n") * 70), OK)
            self.eventually("a snapshot", lambda: sum(f.stat().st_size for f in c.dir.glob("disk/*/*")) < 50e6)
            self.expect(c.avocado("put", "hot", "last"), OK)
            self.expect(c.down(), OK, "brings the data back")
            (c.dir / "disk").rename(c.base / "unmounted")
            self.expect(c.up(), REFUSED, "has no logs")
            (c.base / "unmounted").rename(c.dir / "disk")
            self.expect(c.up(), OK)
            self.assertEqual(content(c), {**HARD, b"hot": b"last"})

    def test_a_store_that_was_full_fits_again(self):
        with Cluster("--flush-interval", "1s", "--host-memory", "16M", "--enclave-memory", "8M", nodes=1) as c:
            for size in (1000, 300, 5000, 60):
                self.expect(c.avocado("del", "--prefix", "0/", "--yes"), OK)
                lines = b"".join(b"%d/%d/%d\t%s\n" % (i % 2, size, i, b"x" * size) for i in range(2 * 10**7 // (size + 100)))
                self.expect(c.avocado("import", "-", stdin=lines), UNAVAILABLE, "memory is used up")
            before = self.expect(c.avocado("export"), OK).stdout
            c.down()
            self.expect(c.up(), OK)
            self.assertTrue(c.avocado("export").stdout == before)

    def test_old_disks_are_refused(self):
        with Cluster("--flush-interval", "100ms", restart=True) as c:
            self.expect(c.avocado("put", "gone", "1"), OK)
            self.expect(c.avocado("incr", "n"), OK)
            shutil.copytree(c.dir / "disk", c.base / "old")
            self.expect(c.avocado("del", "gone"), OK)
            self.write_until_marked(c, "new")
            cut_power(c)
            shutil.copytree(c.dir / "disk", c.base / "good")
            for node in ("node-1", "node-2"):
                shutil.copytree(c.base / "old" / node, c.dir / "disk" / node, dirs_exist_ok=True)
            self.expect(c.up(), REFUSED, "disks")
            self.assertIn(b"DISKS REFUSED: 2", run("avocado", "status", "--dir", c.dir).stdout)
            self.expect(run("avocado", "policy", "audit", "--dir", c.dir), OK, "an old copy")
            c.down()
            shutil.copytree(c.base / "good/node-2", c.dir / "disk/node-2", dirs_exist_ok=True)
            self.expect(c.up("--timeout", 55), OK)
            self.assertEqual(content(c), {b"n": b"1", b"new": b"1"})

    def test_up_waits_until_the_survivor_has_heard_of_the_accepted_loss(self):
        with Cluster(restart=True) as c:
            survivor = c.pid(3)
            os.kill(survivor, signal.SIGSTOP)
            try:
                c.kill(1)
                c.kill(2)
                self.eventually("the majority is lost", lambda: c.members()["health"] == "majority_lost", 60)
                waited = c.up("--accept-data-loss", "--timeout", 2)
                self.assertEqual(waited.returncode, UNAVAILABLE, waited.stderr)
            finally:
                os.kill(survivor, signal.SIGCONT)
            self.expect(c.up("--accept-data-loss", "--timeout", 55), OK)

    def test_a_full_disk_acknowledges_nothing(self):
        if os.geteuid() != 0:
            self.skipTest("only root sets the limits of a hardened process")
        with Cluster("--flush-interval", 0, nodes=1, restart=True) as c:
            self.expect(c.avocado("put", "k", "small"), OK)
            resource.prlimit(c.pid(1), resource.RLIMIT_FSIZE, (100000, 100000))
            done = c.avocado("put", "k", "-", "--timeout", 2, stdin=b"x" * 200000)
            self.eventually("it returns", lambda: c.avocado("get", "k").returncode == OK)
            self.assertIn(c.avocado("get", "k").stdout, [b"x" * 200000] + [b"small"] * (done.returncode != OK))
            self.assertIn("cannot use its disk", (c.dir / "log/node-1.log").read_text())

    def test_it_is_switched_on_in_a_running_cluster_and_outlasts_a_majority(self):
        with Cluster(restart=True) as c:
            self.expect(c.avocado("put", "k", "v"), OK)
            self.assertFalse((c.dir / "disk").exists())
            self.expect(c.up("--durable"), USAGE, "policy")
            self.expect(amend_policy(c, "durable: yes\nflush_interval: 5s"), REFUSED, "100ms to 1s")
            self.expect(amend_policy(c, "durable: yes"), OK)
            self.expect(run("avocado", "status", "--dir", c.dir), OK, "NOT IN FORCE")
            self.expect(run("avocado", "restart", "--dir", c.dir, timeout=180), OK)
            c.kill(1)
            c.kill(2)
            self.eventually("they return", lambda: c.avocado("get", "k").stdout == b"v", 60)
            self.assertEqual(c.members()["losses_accepted"], 0)
