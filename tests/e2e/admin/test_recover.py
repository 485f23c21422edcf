# SPDX-License-Identifier: Apache-2.0
"""avocado recover in a folder of `avocado up`. Several machines: tests/hosts/test_hosts_quorum.py."""

import json
import shutil
import subprocess
import unittest

from cluster import OK, REFUSED, UNAVAILABLE, USAGE, Case, Cluster, Machines, kill_all, run


class Recover(Case):
    def test_from_an_old_copy_and_from_none(self):
        with Cluster(restart=True) as c:
            def avocado(*words):
                return run("avocado", *words, "--dir", c.dir, timeout=180)

            def is_whole_in_line(line):
                self.eventually("whole", lambda: json.loads(avocado("quorum", "--json").stdout).get("state") == "whole")
                self.assertEqual(json.loads(avocado("quorum", "--json").stdout)["line"], line)
                self.expect(c.avocado("get", "k"), OK, "kept")

            self.expect(c.avocado("put", "k", "kept"), OK)
            is_whole_in_line(0)
            self.expect(avocado("recover"), REFUSED, "needs no recovery")
            self.expect(avocado("recover", "--key", c.dir / "recovery.pub"), USAGE, "recovery.pub")
            self.expect(avocado("quorum", "keys", c.dir / "recovery.key"), USAGE)
            shutil.copy(c.dir / "cas/cas.db", c.base / "nightly")
            self.expect(c.member("add"), OK)
            with c.unsupervised():
                c.kill_pid(c.service_pid("cas"))
                (c.base / "nightly").rename(c.dir / "cas/cas.db")
            self.expect(avocado("recover"), OK, "fenced")
            is_whole_in_line(1)
            self.assertEqual(len(c.members()["members"]), 4)

            address = (c.dir / "cas/address").read_text().strip()
            with c.unsupervised():
                c.kill_pid(c.service_pid("cas"))
                shutil.rmtree(c.dir / "cas")
            self.expect(avocado("recover"), USAGE, "--listen")
            self.expect(avocado("recover", "--listen", address), OK, "fenced")
            is_whole_in_line(2)
            numbers = [e["seq"] for e in json.loads(avocado("policy", "audit", "--json").stdout)["log"]]
            self.assertEqual(numbers, sorted(set(numbers)))

    def test_scheduled_backups_go_on_in_a_new_folder(self):
        with Machines("--rf", 1) as m:
            folder, safe = m.base / "backups", m.base / "safe"
            self.expect(m.start_cas(), OK)
            self.expect(m.join(1), OK)
            policy = (m.cas / "policy.yaml").read_text().replace("policy: 1\n", "policy: 2\n")
            (m.base / "next.yaml").write_text(f"{policy}backup: {{every: 10s, folder: {folder}, command: wc -c}}\n")
            self.expect(m.owner("policy", "set", m.base / "next.yaml"), OK)
            self.eventually("the first backup, by when the node has the policy", lambda: list(folder.glob("*.backup")))
            kill_all(m.cas)
            m.cas.rename(safe)
            before = set(folder.glob("*.backup"))
            self.expect(m.owner("recover", "--listen", m.address, "--key", safe / "recovery.key", "--owner-key", safe / "owner.key"),
                        OK, f"NEED {m.cas}/backup-command")
            later = min(self.eventually("another backup", lambda: set(folder.glob("*.backup")) - before))
            self.expect(run("avocado", "backup", "--verify", later, "--key", safe / "recovery.key", "--ca", safe / "ca/ca.crt"), OK)

    def test_scheduled_backups_go_on_after_a_recovery_by_several_holders(self):
        for is_rotated in False, True:
            with self.subTest(is_rotated=is_rotated), Machines("--rf", 1) as m:
                folder, safe, holders = m.base / "backups", m.base / "safe", m.base / "holders.pub"
                keys = [m.base / "ann.key", m.base / "bo.key"]
                for key in keys:
                    subprocess.run(["openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", key], check=True)
                holders.write_bytes(b"".join(subprocess.check_output(["openssl", "pkey", "-pubout", "-in", key]) for key in keys))
                m.options += () if is_rotated else ("--recovery-keys", holders, "--recovery-need", 2)
                self.expect(m.start_cas(), OK)
                self.expect(m.join(1), OK)
                if is_rotated:
                    self.expect(m.owner("rotate", "recovery", "--keys", holders, "--need", 2), OK)
                policy = (m.cas / "policy.yaml").read_text().replace("policy: 1\n", "policy: 2\n")
                (m.base / "next.yaml").write_text(f"{policy}backup: {{every: 10s, folder: {folder}}}\n")
                self.expect(m.owner("policy", "set", m.base / "next.yaml"), OK)
                self.eventually("two backups, by when the node has the policy", lambda: len(list(folder.glob("*.backup"))) > 1)
                kill_all(m.cas)
                m.cas.rename(safe)
                before = set(folder.glob("*.backup"))
                done = m.owner("recover", "--listen", m.address, "--key", f"{keys[0]},{keys[1]}", "--owner-key", safe / "owner.key")
                self.assertNotIn(b"NEED", self.expect(done, OK).stdout)
                later = min(self.eventually("another backup", lambda: set(folder.glob("*.backup")) - before))
                verify = "avocado", "backup", "--verify", later, "--ca", safe / "ca/ca.crt", "--key"
                self.expect(run(*verify, safe / "recovery.key"), OK)
                self.assertNotEqual(run(*verify, keys[0]).returncode, OK)

    def test_a_cas_without_a_state_is_refused(self):
        """QRM-35. Scripts for release 0.2 know that exit code."""
        with Cluster(restart=True, nodes=1) as c:
            asked = c.dir / "cas/cas.db.recover"
            asked.touch()
            (c.dir / "cas/cas.db").unlink()
            c.kill_pid(c.service_pid("cas"))
            self.eventually("it shows the recovery's code", lambda: asked.stat().st_size > 0)
            self.expect(run("avocado", "policy", "show", "--dir", c.dir), REFUSED, "forged CAS")

    def test_from_the_disks_of_stopped_nodes(self):
        with Cluster("--durable") as c:
            address = (c.dir / "cas/address").read_text().strip()
            self.expect(c.avocado("put", "k", "kept"), OK)
            self.expect(c.down(), OK)
            shutil.rmtree(c.dir / "cas")
            for torn in c.dir.glob("disk/node-1/capsule.*"):
                torn.write_bytes(torn.read_bytes()[:-7] + bytes(7))
            self.expect(run("avocado", "recover", "--listen", address, "--dir", c.dir, timeout=180), OK, "fenced")
            self.expect(c.up(), OK)
            self.expect(c.avocado("get", "k"), OK, "kept")

    def test_the_disks_of_nodes_stop_an_old_copy(self):
        with Cluster("--durable", restart=True) as c:
            self.expect(c.avocado("put", "k", "kept"), OK)
            self.expect(c.down(), OK)
            shutil.copytree(c.dir / "cas", c.base / "old")
            self.expect(c.up(), OK)
            self.expect(c.down(), OK)
            shutil.rmtree(c.dir / "cas")
            (c.base / "old").rename(c.dir / "cas")
            self.expect(c.up("--timeout", 600), UNAVAILABLE, "started from an old disk")
            self.expect(run("avocado", "recover", "--dir", c.dir, timeout=180), OK, "fenced")
            self.eventually("it serves", lambda: c.avocado("get", "k").stdout.startswith(b"kept"), 90)


if __name__ == "__main__":
    unittest.main()
