# SPDX-License-Identifier: Apache-2.0
"""A cluster that runs below level 7 is refused, and works as before (LVL-9).

Release 0.8 runs such a cluster if it starts in the folders of 0.7 while the level is held.
"""

import json
import subprocess

from cluster import OK, REFUSED, UNAVAILABLE, kill_all, processes, run
from releases import NEW, OLD, ReleaseCase, install
from stored.archives import ARCHIVES, HOUR_S, Opening

REFUSAL = "upgrade to 0.8 first"


class Floor(Opening, ReleaseCase):
    archive = ARCHIVES / "0.7.tar.xz"

    def hold_level(self, folder):
        """Before any node starts, because the level would rise with the last one."""
        address = (folder / "cas/address").read_text().strip()
        with subprocess.Popen([OLD / "avocado-cas", "--listen", address, "--state", "cas/cas.db", "--seal-key", "cas/seal.key",
                               "--evidence", "software:sw/platform"], cwd=folder, stderr=subprocess.DEVNULL) as cas:
            try:
                self.eventually("the level is held", lambda: run(
                    "avocado", "upgrade", "--hold", "--owner-key", folder / "owner.key", "--cas", address,
                    "--ca", folder / "ca/ca.crt", programs=OLD).returncode == OK)
            finally:
                cas.terminate()

    def test_a_running_up_is_refused_and_opens_once_it_has_stopped(self):
        self.open_after(HOUR_S)
        folder = self.base / "cut"
        self.hold_level(folder)
        self.tool("up", "--dir", folder, "--redis", "any", programs=OLD)
        before = processes(folder), (folder / "policy.yaml").read_text()
        for words in ("up",), ("upgrade", "--to", NEW), ("upgrade", "--finish"):
            self.expect(run("avocado", *words, "--dir", folder), REFUSED, REFUSAL)
        self.assertEqual((processes(folder), (folder / "policy.yaml").read_text()), before)
        self.tool("down", "--dir", folder)
        self.up(folder)
        self.up(folder)
        self.assertEqual(json.loads(self.tool("member", "--dir", folder, "list", "--json"))["level"], 7)
        with self.redis_of_up(folder) as redis:
            self.expect_content(redis, self.expected["cut"])

    def test_a_held_level_6_is_refused_until_its_upgrade_is_finished(self):
        def standing():
            members = json.loads(self.tool("member", "--dir", cas, "list", "--json", programs=old))
            return members["level"], members["level_held"], self.tool("policy", "--dir", cas, "show", programs=old)

        def stop_cas():
            for folder in machines.glob("cas-*"):
                kill_all(folder)

        self.open_after(HOUR_S)
        old, new, machines = install(OLD, self.base / "old"), install(NEW, self.base / "new"), self.base / "machines"
        cas = self.start_machines(old)
        before, nodes = standing(), {folder: processes(folder) for folder in machines.glob("node-*")}
        self.assertEqual(before[:2], (6, True))
        for words in ("--to", new), ("--to", new, "--no-wait"), ("--hold",), ("--finish",):
            self.expect(run("avocado", "upgrade", "--dir", cas, *words), REFUSED, REFUSAL)
        self.expect(run("avocado", "upgrade", "--dir", machines / "node-1", "--to", new), REFUSED, REFUSAL)
        self.assertEqual(standing(), before)
        self.expect(run("avocado", "get", "k", "--cluster", self.base / "machines-logins/alice/client.yaml"), REFUSED, REFUSAL)

        stop_cas()  # Its machines come back with new packages.
        self.expect(self.start_cas(new)[0], UNAVAILABLE, REFUSAL)
        self.expect_content_of_machines(OLD)
        stop_cas()
        for done in self.start_cas(old):
            self.expect(done, OK)
        self.assertEqual(standing(), before)
        self.assertEqual({folder: processes(folder) for folder in nodes}, nodes)

        self.tool("upgrade", "--dir", cas, "--finish", programs=old)
        self.tool("upgrade", "--dir", cas, "--to", new, timeout=300)
        self.expect_newest_level(cas)
        self.expect_content_of_machines()
