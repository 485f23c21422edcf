# SPDX-License-Identifier: Apache-2.0
"""avocado upgrade on clusters that an earlier release started. LVL-3 to LVL-5, LVL-8"""

import contextlib
import json
import shutil
import tempfile
from pathlib import Path

from cluster import OK, REFUSED, UNAVAILABLE, USAGE, run, total
from releases import NEW, OLD, OLD_LEVEL, Load, OldCluster, ReleaseCase, install, measurement, newest_level, version


class UnderLoad(ReleaseCase):
    @contextlib.contextmanager
    def recorded(self, c, programs, workload):
        """Load by clients of both releases; the history of those of `programs` is judged."""
        history = c.base / "history"
        pace = ("--clients", 3, "--rate", 500, "--timeout", 30)
        self.expect(c.avocado("del", "--prefix", "k", "--yes"), OK)  # a history begins with no keys
        with Load(c, programs, "--workload", workload, "--history", history, *pace) as judged, \
                Load(c, OLD if programs == NEW else NEW, "--workload", "mix", "--records", 200, *pace) as other:
            self.await_load(c)
            yield
        self.expect(run("avocado-sim", "--check-history", history), OK, "linearizable")
        self.assertEqual(other.result["errors_by_status"], {})
        # A read-modify-write that is undecided when the configuration changes has an unknown outcome.
        self.assertLessEqual(set(judged.result["errors_by_status"]), {"INDETERMINATE"} if workload == "rmw" else set())
        self.assertGreater(judged.result["ops"], 100)

    def kill_at(self, driver, words):
        said = b""
        with driver:
            while words not in said:
                piece = driver.stdout.read(4096)
                self.assertTrue(piece, f"it ended before it said {words}: {said}")
                said += piece
            driver.kill()

    def kill_while_node_leaves(self, c, node):
        log = c.dir / f"log/node-{node}.log"
        with c.start_upgrade("--to", NEW) as driver:
            self.eventually("the node leaves", lambda: "stopping on" in log.read_text(), 60)
            driver.kill()


class Roll(UnderLoad):
    def test_forward_back_and_forward(self):
        rises = OLD_LEVEL < newest_level()
        held = f"level {OLD_LEVEL} is held" if rises else f"the level stays at {OLD_LEVEL}"
        with OldCluster("--redis", "any") as c:
            table = self.fill(c)
            self.expect(c.policy("revoke", "before", programs=OLD), OK)

            with self.recorded(c, OLD, "mix"):
                self.expect(c.upgrade("--to", NEW, "--hold"), OK, "node 3 at 127.0.0.1 restarts", held)
            self.expect_release(c, NEW, OLD)
            self.expect_gateway(c, NEW)
            if rises:
                self.expect(c.member("list"), OK, held)
            self.expect(c.policy("revoke", "between", "--force"), OK)
            self.expect(c.avocado("renew"), OK)

            with self.recorded(c, OLD, "rmw"):
                self.expect(c.upgrade("--back"), OK)
            self.expect_release(c, OLD, NEW)
            self.expect_gateway(c, OLD)
            self.expect(c.policy("audit", programs=OLD), OK, "before", "between")
            self.expect(c.avocado("check", table, programs=OLD), OK)

            with self.recorded(c, NEW, "mix"):
                done = self.expect(c.upgrade("--to", NEW, "--json"), OK)
            self.assertEqual(json.loads(done.stdout), {"status": "OK", "restarted": 3, "level": newest_level()})
            self.expect_release(c, NEW, OLD)
            self.assertEqual([report["level"] for report in c.reports()], [newest_level()] * 3)
            self.eventually("puts take one round again", lambda: self.offers(c))
            if rises:
                self.no_way_back(c)
            for programs in (OLD, NEW):
                self.expect(c.avocado("check", table, programs=programs), OK)

    def expect_gateway(self, c, programs):
        with c.redis() as redis:
            self.assertIn(f"avocado_version:{version(programs)}", redis("INFO").decode())
            self.assertEqual(redis("GET", "row/0007"), b"777")

    def offers(self, c):
        self.expect(c.avocado("put", "offered", "x"), OK)
        return any(s["abd"]["writes_one_round"] for r in c.reports() for s in r.get("shards", []))

    def no_way_back(self, c):
        """Neither by the command nor by hand, and the cluster takes no harm from the attempts."""
        pids = [c.pid(node) for node in (1, 2, 3)]
        for words in (["--back"], ["--to", OLD]):
            self.expect(c.upgrade(*words), REFUSED, f"knows levels 0 to {OLD_LEVEL}; a level is never lowered")
        new, old = measurement(NEW / "avocadod"), measurement(OLD / "avocadod")
        policy = c.policy("show").stdout.replace(new, new + b", " + old).replace(b"\npolicy: ", b"\npolicy: 10")
        (c.base / "both.yaml").write_bytes(policy)
        self.expect(c.policy("set", c.base / "both.yaml"), OK)
        done = run("avocadod", *c.daemon(2, "--memory", "huge")[1:], programs=OLD)
        self.assertEqual(done.returncode, REFUSED, done.stderr)
        self.assertIn(b"a level is never lowered", done.stderr)
        c.kill_pid(c.service_pid("cas"))
        self.eventually("the converted state opens",
                        lambda: f"follows level {OLD_LEVEL}".encode() in c.policy("audit").stdout)
        self.assertEqual([c.pid(node) for node in (1, 2, 3)], pids)


class Killed(UnderLoad):
    def test_a_killed_upgrade_goes_on(self):
        with OldCluster() as c:
            table = self.fill(c)
            with self.recorded(c, NEW, "mix"):
                for words in (b"upgrading", b"(CAS and LAS) restart", b"are back"):
                    self.kill_at(c.start_upgrade("--to", NEW), words)
                self.kill_while_node_leaves(c, 2)
            self.eventually("node 2 is back", lambda: c.versions()[1] == version(NEW) and c.whole())
            self.assertEqual(c.versions(), [version(NEW), version(NEW), version(OLD)])
            self.expect(c.upgrade("--finish"), REFUSED, "not all programs are exchanged")
            self.live_together(c)
            self.expect(c.upgrade("--to", NEW, "--hold"), OK, "node 2 at 127.0.0.1 runs these programs already",
                        "node 3 at 127.0.0.1 restarts")
            self.expect(c.upgrade("--finish"), OK, *[f"the level has risen from {OLD_LEVEL}"] * (OLD_LEVEL < newest_level()))
            self.expect_release(c, NEW, OLD)
            self.expect(c.avocado("check", table), OK)

    def live_together(self, c):
        """Collection needs every member, and anti-entropy each pair."""
        with self.recorded(c, NEW, "rmw"):
            self.await_load(c)
        self.expect(c.avocado("del", "--prefix", "k", "--yes"), OK)
        self.eventually("deleted keys are collected", lambda: total(c.reports(), "tombstones") == 0, 60)
        self.eventually("all have compared", lambda: all(total(r, "sync_pages") > 0 for r in c.reports()))
        for counter in ("requests_refused", "divergences"):
            self.assertIn(f'"{counter}"', json.dumps(c.reports()))
            self.assertEqual(total(c.reports(), counter), 0, counter)


class Resumed(UnderLoad):
    def test_going_back_at_once_with_groups_and_split_mode(self):
        with OldCluster("--rf", 3, "--groups", 4, "--io", "ring", nodes=4) as c:
            table = self.fill(c)
            untouched = c.pid(4)
            self.kill_while_node_leaves(c, 2)
            self.expect(c.upgrade("--back"), OK, "node 1 at 127.0.0.1 restarts", "node 4 at 127.0.0.1 runs these programs")
            self.expect_release(c, OLD, NEW)
            self.assertEqual(c.pid(4), untouched)
            self.assertEqual({report["io"] for report in c.reports()}, {"ring"})
            self.expect(c.avocado("check", table), OK)

    def test_up_of_this_build_takes_a_running_cluster_over(self):
        """The programs were installed over the former, and the supervisor has died. The CAS is still the old one."""
        folder = install(OLD, Path(self.enterContext(tempfile.TemporaryDirectory())))
        with OldCluster(programs=folder) as c:
            table = self.fill(c)
            pids = [c.pid(node) for node in (1, 2, 3)]
            install(NEW, folder)
            c.kill_pid(c.supervisor_pid())
            self.expect(c.up(), OK, "already running")
            self.eventually("its machines enrol", lambda: b"machines 3" in c.policy("audit").stdout)
            self.assertEqual([c.pid(node) for node in (1, 2, 3)], pids)
            c.kill(2)
            self.eventually("node 2 is back", lambda: c.versions()[1] == version(NEW) and c.whole())
            self.expect(c.avocado("check", table), OK)


class Trouble(ReleaseCase):
    def broken(self, c, name, program, levels=f"0 {OLD_LEVEL}"):
        """This build, but for one program that tells its version and does not start."""
        folder = c.copy_of(NEW, name)
        (folder / program).write_text(f'#!/bin/sh\ncase $1 in\n--version) echo "{program} {version(NEW)}";;\n'
                                      f'--levels) echo {levels};;\n*) echo "out of order" >&2; exit 1;;\nesac\n')
        return folder

    def test_programs_that_do_not_start(self):
        with OldCluster() as c:
            table = self.fill(c)
            pids = [c.pid(2), c.pid(3)]
            for program, who in (("avocado", "the supervisor"), ("avocado-cas", "the CAS"),
                                 ("avocado-las", "the LAS"), ("avocadod", "node 1")):
                folder = self.broken(c, program, program)
                self.expect(c.upgrade("--to", folder), UNAVAILABLE, f"{who} was started and has ended", "--back")
                self.expect(c.avocado("check", table), OK)
                self.expect(c.upgrade("--back"), OK)
                self.expect_release(c, OLD, folder)
            self.assertEqual([c.pid(2), c.pid(3)], pids)

    def test_refusals_change_nothing(self):
        with OldCluster() as c:
            before = c.supervisor_pid(), c.pid(1), c.policy("show").stdout
            self.expect(c.upgrade(), USAGE, "--to FOLDER")
            self.expect(c.upgrade("--back"), USAGE, "no upgrade")
            self.expect(c.upgrade("--to", c.base), USAGE, "No such file")
            self.expect(c.upgrade("--to", self.broken(c, "future", "avocadod", "98 99")), REFUSED,
                        "knows levels 98 to 99; upgrade to a release in between")
            mixed = c.copy_of(NEW, "mixed")
            shutil.copy(OLD / "avocado-cas", mixed)
            self.expect(c.upgrade("--to", mixed), USAGE, "a folder with one release")
            (mixed / "avocadod").write_bytes(b"half a download")
            self.expect(c.upgrade("--to", mixed), USAGE, "avocadod does not run here")
            c.pause(3)  # the CAS still calls the cluster whole
            self.expect(c.upgrade("--to", NEW, "--timeout", 1), UNAVAILABLE, "not whole in time")
            c.resume(3)
            (c.dir / "upgrade.json").write_text('{"from": "/", "words": [1]}')
            self.expect(c.upgrade("--to", NEW), UNAVAILABLE, "is not the record of an upgrade")
            self.assertEqual((c.supervisor_pid(), c.pid(1), c.policy("show").stdout), before)
        with OldCluster(nodes=1) as c:
            self.expect(c.upgrade("--to", NEW), REFUSED, "each key is on 1 node")
            c.down()
            self.expect(c.upgrade("--to", NEW), UNAVAILABLE, "is not running")

    def test_programs_that_were_installed_over_the_former(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        install(OLD, folder)
        with OldCluster(programs=folder) as c:
            table = self.fill(c)
            install(NEW, folder)
            with c.start_upgrade("--to", folder, "--hold") as driver:
                driver.stdout.read(1)
                self.expect(run("avocado", "restart", "--dir", c.dir), UNAVAILABLE, "another avocado command")
                driver.communicate()
            self.expect_release(c, folder, OLD)
            self.expect(c.upgrade("--back"), USAGE, "no longer in", "--back --to FOLDER")
            self.expect(c.upgrade("--back", "--to", OLD), OK)
            self.expect_release(c, OLD, NEW)
            self.expect(c.avocado("check", table), OK)
