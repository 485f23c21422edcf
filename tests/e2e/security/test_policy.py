# SPDX-License-Identifier: Apache-2.0
"""What an owner sees of the rules about evidence."""

import json
import re
import tempfile
import time
from pathlib import Path

from cluster import OK, REFUSED, USAGE, Case, Cluster, run

GENOA = Path(__file__).resolve().parents[2] / "attest/data/snp/microsoft-genoa-v3"
IN_EMERGENCY = """
version: 1
policy: 1
configuration: |
  version: 1
  cluster: "a102030405060708090a0b0c0d0e0f10"
  name: "try"
  epoch: 1
  replication_factor: 1
  shards: 1
  members: [{node: 1, incarnation: 1, address: 127.0.0.1, control_port: 7101, data_port: 7101}]
roles:
  - {role: replica, evidence: "{version: 2, snp: {microcode_min: 85}}"}
emergency:
  until: 2029-08-07T00:00:00Z
  reason: late firmware
  replica_evidence: "{version: 2, snp: {microcode_min: 84}}"
"""


class Explain(Case):
    def explain(self, policy, *options, at="2029-08-06T00:00:00Z"):
        with tempfile.TemporaryDirectory() as d:
            (Path(d) / "p.yaml").write_text(policy)
            return run("avocado", "policy", "explain", f"{d}/p.yaml", "--kind", "snp", "--evidence",
                       GENOA / "report.bin", "--collateral", GENOA, "--at", at, *options)

    def test_rules_met_and_missed(self):
        policy = "version: 2\nsnp: {platform_forbidden: [smt], products: {Genoa: {snp_min: 23}}}\n"
        said = json.loads(self.expect(self.explain(policy, "--json"), REFUSED).stdout)
        self.assertEqual({r["key"]: r["met"] for r in said["rules"]},
                         {"snp": True, "debug": True, "migration": True, "products": True,
                          "snp_min": True, "launch_snp_min": True, "platform_forbidden": False})
        self.assertRegex(self.explain(policy).stdout.decode(),
                         r"MISSED +platform_forbidden +smt is on; wanted off")

    def test_the_evidence_itself_and_bad_policies(self):
        late = self.explain("version: 2\nsnp: {}\n", "--json", at="2050-01-01T00:00:00Z")
        self.expect(late, REFUSED, '"expired"')
        self.expect(self.explain("version: 2\nsnp: {smt: no}\n"), USAGE, "line 2", "smt")

    def test_roles_and_emergency_of_a_cluster(self):
        self.expect(self.explain(IN_EMERGENCY), OK, "during the emergency only", "at least 85")
        self.expect(self.explain(IN_EMERGENCY, "--json", at="2029-08-07T00:00:00Z"), REFUSED)
        self.expect(self.explain(IN_EMERGENCY, "--json", "--role", "las"), REFUSED, "not_accepted")


class Emergency(Case):
    def test_status_raises_the_alarm(self):
        until = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 3600))
        with Cluster(nodes=1) as c:
            status = ("avocado", "status", "--dir", c.dir)
            self.expect(run(*status, "--metrics"), OK, "\navocado_emergency 0")
            text = re.sub(r"(?m)^policy: .*", "policy: 9", (c.dir / "policy.yaml").read_text())
            (c.dir / "next.yaml").write_text(
                f"{text}emergency:\n  until: {until}\n  reason: a drill\n  replica_evidence: |\n"
                "    version: 2\n    software: {tcb_statuses: [UpToDate, OutOfDate]}\n")
            self.expect(run("avocado", "policy", "set", c.dir / "next.yaml", "--dir", c.dir), OK)
            self.expect(run(*status), OK, f"EMERGENCY: until {until}")
            self.expect(run(*status, "--metrics"), OK, "\navocado_emergency 1")
            self.expect(run("avocado", "policy", "audit", "--dir", c.dir), OK, "a drill")
