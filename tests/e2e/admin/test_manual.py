# SPDX-License-Identifier: Apache-2.0
"""Runs commands from the pages on recovery and migration, as they are printed there."""

import json
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import migration
from cluster import BUILD, HANG_S, OK, ROOT, Case, Cluster, Machines, run

RECOVERY, MIGRATION = "operate/recovery.md", "use/migrate.md"


def commands(page, heading):
    """The first block of commands under a heading."""
    return re.search(rf"(?s)# {heading}\n.*?```(?:sh|text)\n(.*?)```", (ROOT / "docs" / page).read_text())[1]


def environment():
    env = os.environ | {"PATH": f"{BUILD}:{os.environ['PATH']}", "AVOCADO_REDIS": "no"}
    env.pop("AVOCADO_CLUSTER", None)
    return env


def bash(script, folder, typed=b""):
    return subprocess.run(["bash", "-ec", script], cwd=folder, env=environment(), capture_output=True, input=typed,
                          timeout=2 * HANG_S)


class Manual(Case):
    def test_a_deleted_key_returns_from_a_backup_and_from_an_rdb_file(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="avocado-e2e-")))
        self.addCleanup(run, "avocado", "down", "--dir", folder / "avocado-data")

        def shell(script, *expected):
            self.expect(bash(script, folder), OK, *expected)

        shell("avocado up --nodes 1; avocado put greeting hello")
        for name in "recovery.key", "ca/ca.crt":
            shutil.copy(folder / "avocado-data" / name, folder)
        shell(commands(RECOVERY, "Recovery keys") + commands(RECOVERY, "Backups") + commands(MIGRATION, "The way back"))
        shell("avocado backup --verify monday.backup --key bo.key")
        for restore in (commands(RECOVERY, "Restoring"), commands(RECOVERY, "Broken objects"),
                        commands(MIGRATION, "From a file").splitlines()[0]):
            shell(f"avocado del greeting\n{restore}\navocado get greeting", "hello")

    def test_the_cas_is_recovered_in_its_folder_and_the_data_after_a_loss(self):
        with Cluster("--nodes", 1, restart=True) as c:
            self.expect(bash("avocado put greeting hello; avocado backup last.backup; cp ca/ca.crt .", c.dir), OK)
            (c.dir / "cas/cas.db").unlink()
            c.kill_pid(c.service_pid("cas"))
            self.expect(bash(commands(RECOVERY, "The CAS").splitlines()[0], c.dir), OK, "fenced")
            self.expect(c.avocado("get", "greeting"), OK, "hello")

            c.kill(1)
            self.eventually("the loss is known", lambda: c.members()["health"] == "majority_lost")
            steps = commands(RECOVERY, "Before applications write").replace("s3://backups/avocado", "last.backup")
            self.expect(bash(re.sub(r".*# unless .*avocado up.*", "", steps), c.dir), OK)
            self.expect(c.avocado("get", "greeting"), OK, "hello")

    def test_the_owner_logs_in_for_a_restore_after_the_first_invite_is_gone(self):
        with Machines("--rf", 1) as m:
            self.expect(m.start_cas(), OK)
            self.expect(m.join(1), OK)
            first, = json.loads(m.owner("invite", "list", "--json").stdout)["invites"]
            self.expect(m.owner("invite", "revoke", first["id"]), OK)
            login = re.search(r".*avocado login.*", commands(RECOVERY, "Before applications write"))[0]
            self.expect(bash(login, m.cas), OK, "Logged in as owner")


class Migration(migration.Case):
    def test_from_a_running_server_with_a_password(self):
        source = migration.Redis(self)
        source("set", "greeting", "hello", "ex", 3600)
        source("config", "set", "requirepass", "secret")
        login, rehearse, follow, check = (commands(MIGRATION, "Migrating from Redis") + commands(MIGRATION, "Verification")
                                          ).replace("redis://old.example.com:6379", source.url).splitlines()
        self.expect(bash(f"{login}\n{rehearse}", self.cluster.dir, b"secret\n"), OK, "the dry run passed")
        self.assertIsNone(self.redis("get", "greeting"))

        process = self.enterContext(subprocess.Popen(
            ["bash", "-c", f"exec {follow}"], cwd=self.cluster.dir, env=environment() | {"REDISCLI_AUTH": "secret"},
            stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        self.addCleanup(process.kill)
        self.assertTrue(any(b"following" in line for line in process.stderr))
        source("rpush", "jobs", "late")
        self.switch(process)
        self.expect(bash(f"{login}\n{check}", self.cluster.dir, b"secret\n"), OK, "2 keys", "0 missing, 0 different")
