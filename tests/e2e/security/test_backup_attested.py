# SPDX-License-Identifier: Apache-2.0
"""Scheduled backups on a host that has no key and must not see the data (BAK-12)."""

import hashlib
import json
import os
import shutil
import tempfile
from pathlib import Path

from cluster import BUILD, HANG_S, OK, REFUSED, ROOT, run
from guest_roles import SiteCase, openssl

PROGRAMS = ("avocadod", "avocado-cas", "avocado-gateway", "avocado-backup")
KEY, VALUE = "a-secret-key", "a-secret-value"


class Attested(SiteCase):
    def start_cluster(self, *options, env=None):
        """A CAS whose folder has no private key, three replicas, and one record."""
        s = self.site
        (s.base / "list").write_text("".join(
            f"software:{hashlib.sha256((BUILD / name).read_bytes()).hexdigest()}  {name}\n" for name in PROGRAMS))
        self.expect(s.init("--cas", s.cas[0], "--accept", s.base / "list"), OK)
        self.host = s.hosts / "member"
        self.addCleanup(run, "avocado", "down", "--dir", self.host)
        self.expect(run("avocado", "join", s.cas[0], "--cas", "--address", s.cas[0], "--owner", s.fingerprint(), *s.evidence,
                        "--dir", self.host, "--timeout", 120, *options, env=env, timeout=5 * HANG_S), OK)
        self.expect(s.owner("guests", "found"), OK)
        s.boot_replicas(1, 2, 3)
        self.eventually("the cluster serves", lambda: s.client("put", KEY, VALUE).returncode == OK)

    def schedule(self, folder):
        self.edit_policy("version: 1\npolicy:", f"backup: {{every: 1h, keep: 1, folder: {folder}}}\nversion: 1\npolicy:")

    def expect_backup_in(self, folder):
        s = self.site
        self.eventually("the CAS knows of a backup", lambda: "backup_at" in json.loads(s.owner("quorum", "--json").stdout), 3 * HANG_S)
        backup, = folder.glob("*.backup")
        self.expect(s.client("del", KEY), OK)
        self.expect(s.client("restore", backup, "--key", s.laptop / "recovery.key", "--ca", s.laptop / "ca.crt"), OK,
                    "by client backup", "one point in time")
        self.expect(s.client("get", KEY), OK, VALUE)
        for file in [backup, *(f for f in self.host.rglob("*") if f.is_file() and "enclave" not in f.parts)]:
            self.assertNotRegex(file.read_bytes(), rb"a-secret-|PRIVATE KEY", file)
        return backup

    def test_the_host_stores_what_only_the_owner_opens(self):
        s = self.site
        self.start_cluster()
        own_key = s.base / "host.key"
        own_key.write_bytes(openssl("genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", stdin=b""))
        own_key.chmod(0o600)
        (self.host / "recovery.pub").write_bytes(openssl("pkey", "-pubout", stdin=own_key.read_bytes()))
        other_disk = Path(tempfile.mkdtemp(dir="/dev/shm"))
        self.addCleanup(shutil.rmtree, other_disk)
        self.schedule(other_disk)
        backup = self.expect_backup_in(other_disk)
        self.expect(run("avocado", "backup", "--verify", backup, "--key", own_key), REFUSED, "not sealed for this key")
        self.expect(run("avocado", "backup", "--scheduled", self.host, "--find-last"), OK)
        self.expect(s.owner("policy", "audit"), OK, "attested by evidence of software")

        self.edit_policy(hashlib.sha256((BUILD / "avocado-backup").read_bytes()).hexdigest(), "ab" * 32)
        self.expect(run("avocado", "backup", "--scheduled", self.host), REFUSED, "rule measurement")
        self.expect(s.owner("status"), OK, "REFUSED", "backup")
        self.assertEqual(list(other_disk.iterdir()), [backup])

        policy = (s.laptop / "policy.yaml").read_text()
        self.edit_policy(policy[policy.index("  - role: backup"):policy.index("ab" * 32) + 66], "")
        self.assertNotEqual(run("avocado", "backup", "--scheduled", self.host).returncode, OK)
        self.assertEqual(list(other_disk.iterdir()), [backup])
        self.expect(run("avocado", "backup", "--scheduled", s.laptop), OK)  # As the owner of guests does.

    def test_beside_a_cas_in_an_enclave_it_runs_in_one(self):
        """With Gramine where it is installed."""
        stand_in = "" if shutil.which("gramine-direct") else f"{ROOT}/tests/e2e/stand_in:"
        self.start_cluster("--enclave", env={"PATH": stand_in + os.environ["PATH"],
                                             "AVOCADO_WITHOUT_CALLS": str(BUILD / "tests/e2e/without_calls")})
        self.schedule("backups")
        self.expect_backup_in(self.host / "backups")
        self.assertIn("avocado-backup runs under gramine-direct", (self.host / "log/backup.log").read_text())
