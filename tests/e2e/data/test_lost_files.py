# SPDX-License-Identifier: Apache-2.0
"""What other programs and people do to the files of a running durable cluster (DUR-35, CAS-92). Mounts, snapshots and
copies of whole machines are in tests/hosts/test_hosts_mishaps.py."""

import os
import shutil
import unittest

from cluster import OK, REFUSED, Case, Cluster, processes, run
from test_backup import content
from test_durable import cut_power


def each_file(change):
    def apply(folder):
        for file in [file for file in folder.iterdir() if file.name.startswith(("shard-", "cas.db"))]:
            change(file)
    return apply


def shred(file):
    with open(file, "r+b") as f:
        f.write(os.urandom(file.stat().st_size))


def old_copy(folder):
    return folder.with_name(folder.name + ".old")


def replace_folder(folder):
    folder.rename(folder.with_name(folder.name + ".moved"))
    shutil.copytree(old_copy(folder), folder, dirs_exist_ok=True)


MISHAPS = {
    "its files are deleted": each_file(lambda file: file.unlink(missing_ok=True)),
    "its folder is deleted": lambda folder: shutil.rmtree(folder, ignore_errors=True),
    "its files are truncated": each_file(lambda file: os.truncate(file, 0)),
    "its files are shredded": each_file(shred),
    "an old copy is written over its files": lambda folder: shutil.copytree(old_copy(folder), folder, dirs_exist_ok=True,
                                                                            copy_function=shutil.copyfile),
    "an old copy takes the place of its folder": replace_folder,
}


class LostFiles(Case):
    def alarms(self, c):
        return {alarm["name"] for alarm in c.status()[1].get("alarms", [])}

    def test_a_single_node_and_its_cas_write_everything_again(self):
        """With one node, nothing but its own memory can have brought the data back."""
        with Cluster("--flush-interval", 0, "--workers", 2, nodes=1) as c:
            folders, wanted = (c.dir / "disk/node-1", c.dir / "cas"), {}
            for folder in folders:
                shutil.copytree(folder, old_copy(folder))
            for number, (name, mishap) in enumerate(MISHAPS.items()):
                with self.subTest(name):
                    keys = [f"{number}-{i}" for i in range(8)]
                    self.expect(c.avocado("mput", *(word for key in keys for word in (key, name))), OK)
                    self.expect(run("avocado", "client", "add", f"client{number}", "--all", "--password", "--dir", c.dir), OK)
                    wanted.update({key.encode(): name.encode() for key in keys})
                    for folder in folders:
                        mishap(folder)
                    self.eventually("both are written again",
                                    lambda: {"JOURNAL REWRITTEN", "CAS STATE REWRITTEN"} <= self.alarms(c))
                    cut_power(c)
                    self.expect(c.up(), OK)
                    self.assertEqual(content(c), wanted)
                    self.expect(run("avocado", "client", "list", "--dir", c.dir), OK, f"client{number}")
            for folder in folders:  # This is harmless.
                each_file(lambda file: file.touch())(folder)
            self.assertFalse({alarm for alarm in self.alarms(c) if "JOURNAL" in alarm or "STATE" in alarm})

    def test_down_right_after_a_cleanup_loses_nothing(self):
        with Cluster("--flush-interval", "1s") as c:
            self.expect(c.avocado("put", "precious", "1"), OK)
            for folder in c.dir / "disk", c.dir / "cas":
                shutil.rmtree(folder, ignore_errors=True)
            self.expect(c.down(), OK, "brings the data back")
            self.expect(c.up(), OK)
            self.assertEqual(content(c), {b"precious": b"1"})

    def test_all_that_a_start_needs_is_written_again(self):
        with Cluster("--flush-interval", "1s", restart=True) as c:
            self.expect(c.avocado("put", "precious", "1"), OK)
            self.assertNotIn("FILE MISSING", self.alarms(c))
            self.eventually("the supervisor has seen the files", c.members)
            names = ("cluster.yaml", "client.yaml", "sw/platform/pck_key.pem", "run/node-1.pid", "run/supervisor.pid",
                     "run/las.sock")
            for path in list(c.dir.iterdir()):
                if path.is_dir():
                    shutil.rmtree(path, ignore_errors=True)
                elif path.name not in ("owner.key", "recovery.key"):
                    path.unlink(missing_ok=True)
            self.eventually("the files are back", lambda: all((c.dir / name).exists() for name in names))
            self.expect(run("avocado", "restart", "--dir", c.dir), OK)
            self.expect(c.down(), OK, "brings the data back")
            self.expect(c.up(), OK)
            self.assertEqual(content(c), {b"precious": b"1"})

    def test_down_refuses_what_it_cannot_check(self):
        def refuses(*words):
            self.expect(run("avocado", "down", "--dir", c.dir, "--timeout", 1), REFUSED, "keeps running", *words)

        with Cluster("--flush-interval", "1s", nodes=1) as c:
            self.expect(c.avocado("put", "precious", "1"), OK)
            key = (c.dir / "owner.key").rename(c.base / "owner.key")
            self.assertIn("FILE MISSING", self.alarms(c))
            refuses("owner.key")
            key.rename(c.dir / "owner.key")

            c.kill_pid(c.supervisor_pid())
            key = (c.dir / "sw/platform/pck_key.pem").rename(c.base / "pck_key.pem")
            refuses("pck_key.pem")
            key.rename(c.dir / "sw/platform/pck_key.pem")
            c.kill_pid(c.service_pid("cas"))
            refuses("the CAS does not answer")
            self.expect(c.up(), OK)
            self.expect(c.down(), OK)

    def test_down_refuses_until_durability_is_in_force(self):
        with Cluster(restart=True) as c:
            self.expect(c.avocado("put", "precious", "1"), OK)
            policy = (c.dir / "policy.yaml").read_text().replace("policy: 1\n", "policy: 2\n")
            (c.base / "durable.yaml").write_text(policy + "durable: yes\nexpire_while_off: yes\n")
            self.expect(run("avocado", "policy", "set", c.base / "durable.yaml", "--dir", c.dir), OK)
            self.expect(c.down(), REFUSED, "avocado restart")
            self.expect(run("avocado", "restart", "--dir", c.dir), OK)
            self.expect(c.down(), OK, "brings the data back")
            self.expect(c.up(), OK)
            self.assertEqual(content(c), {b"precious": b"1"})

    def test_processes_are_found_without_pid_files_and_supervisor(self):
        self.stops_without_files("--io", "ring")

    @unittest.skipUnless(os.geteuid() == 0, "running as another user takes root")
    def test_an_ordinary_user_finds_them_too(self):
        self.stops_without_files(user="nobody")

    def stops_without_files(self, *options, **how):
        with Cluster(*options, **how) as c:
            c.kill_pid(c.supervisor_pid())
            handles = [os.pidfd_open(pid) for pid in processes(c.dir)]
            for handle in handles:
                self.addCleanup(os.close, handle)
            shutil.rmtree(c.dir / "run")
            self.expect(c.down(), OK, "stopped 3 nodes")
            for handle in handles:
                self.ends(handle)

    def test_in_split_mode_down_refuses_until_the_nodes_are_restarted(self):
        with Cluster("--flush-interval", "1s", "--io", "ring", restart=True) as c:
            self.addCleanup(run, "avocado", "down", "--dir", c.dir, "--accept-data-loss")
            self.expect(c.avocado("put", "precious", "1"), OK)
            shutil.rmtree(c.dir / "disk")
            self.expect(run("avocado", "status", "--dir", c.dir), OK, "JOURNAL LOST", "durable on 0 of 3 nodes")
            self.expect(run("avocado", "down", "--dir", c.dir, "--timeout", 1), REFUSED, "keeps running", "journal of node")
            self.eventually("the log names the remedy", lambda: "avocado restart" in (c.dir / "log/node-1.log").read_text())
            self.expect(run("avocado", "restart", "--dir", c.dir), OK)
            self.expect(c.down(), OK)
            self.expect(c.up(), OK)
            self.assertEqual(content(c), {b"precious": b"1"})

    @unittest.skipUnless(os.geteuid() == 0, "changing the owner of a folder takes root")
    def test_folders_that_get_another_owner(self):
        with Cluster("--flush-interval", "1s", nodes=1, user="nobody") as c:
            self.expect(c.avocado("put", "precious", "1"), OK)
            shutil.chown(c.dir / "disk/node-1", "root")
            self.assertIn("JOURNAL LOST", self.alarms(c))
            self.expect(run("avocado", "down", "--dir", c.dir, "--timeout", 1, user=c.user, programs=c.tools), REFUSED)
            self.eventually("the log says why", lambda: "Permission denied" in (c.dir / "log/node-1.log").read_text())
            shutil.chown(c.dir / "disk/node-1", "nobody")
            self.expect(c.down(), OK)
            for folder in c.dir / "disk/node-1", c.dir / "cas":
                shutil.chown(folder, "root")
                done = c.up("--timeout", 20)
                self.assertNotEqual(done.returncode, OK)
                self.assertIn("Permission denied", done.stderr.decode())
                self.assertNotIn("accept", done.stderr.decode())
                shutil.chown(folder, "nobody")
            self.expect(c.up(), OK)
            self.assertEqual(content(c), {b"precious": b"1"})
