# SPDX-License-Identifier: Apache-2.0
"""The pages of docs/operate/clouds, as they are written. ATT-69

A recording cannot answer a fresh nonce. So each page bootstraps a cluster on mock hardware, and its policy is also laid
against the unchanged recordings under the vendors' real roots."""

import importlib.util
import json
import os
import shutil
import tempfile
import unittest
from pathlib import Path

from cluster import ROOT, Case, run

HAS_TOOLS = all((*map(shutil.which, ("swtpm", "tpm2_quote", "busybox")), importlib.util.find_spec("cryptography")))
if HAS_TOOLS:
    from cloud_pages import Cloud, blocks

LONG = unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "takes long; set AVOCADO_LONG=1")
DATA = ROOT / "tests/attest/data"
OF_THE_IMAGE = {"pcr4", "pcr9", "pcr11", "pcr12", "pcr15"}
OF_AMD = {"snp_min", "microcode_min", "launch_snp_min", "launch_microcode_min"}


@unittest.skipUnless(HAS_TOOLS, "needs swtpm, tpm2-tools, busybox and python3-cryptography")
class PageCase(Case):
    def follow(self, page, evidence, reference=None):
        """Step 2."""
        self.dir, self.kind = Path(self.enterContext(tempfile.TemporaryDirectory())), evidence[:3]
        c = self.cloud = Cloud(self, self.dir, page, evidence)
        self.start_cas, self.bootstrap = blocks("README", "1.")
        if reference:
            shutil.copy(DATA / reference / "evidence.bin", self.dir / "reference.bin")
        elif page == "azure":
            c.record("reference.bin")
        self.steps = blocks(page, "Accept the firmware", "TDX" if self.kind == "snp" else "SEV-SNP")
        c.type(*self.steps)
        return c

    def add_reference(self):
        self.cloud.type(self.steps[1][self.steps[1].index("avocado attest show"):], "avocado guests accept rules.yaml")


class Bootstrap(PageCase):
    def serves(self):
        said = self.cloud.type(self.bootstrap, "avocado put greeting hello --timeout 50", "avocado get greeting --timeout 50")
        self.assertIn(f"PROTECTED: the evidence is {self.cloud.evidence} for node 1, node 2, node 3", " ".join(said.split()))
        self.assertNotRegex(said, "NOT PROTECTED|AMD-SB-3015|AMD-SB-3020|AMD-SB-3027|NOT SEPARATED")
        self.assertTrue(said.rstrip().endswith("hello"), said)
        told = json.loads(self.cloud.type("avocado verify 10.0.1.10:7000 --accept rules.yaml --json --timeout 50"))
        self.assertEqual((told["protected"], told["excess"]), (True, []))

    def add_replica(self, node, says):
        c = self.cloud
        c.type(f"z={node}", f"avocado member add $z --address 10.0.$z.11 --port {c.node_port} --no-wait",
               self.bootstrap.partition("do\n")[2].partition("done")[0])
        self.says(node, says)

    def says(self, node, text):
        self.eventually(text, lambda: text in self.cloud.console(f"node{node}"))

    def test_google_tdx(self):
        c = self.follow("google", "tdx")
        c.server.answer = lambda url: (503, {}, b"")
        said = c.type(self.start_cas, "until avocado guests found --timeout 1 2>&1 | grep collateral; do :; done",
                      "avocado guests found --timeout 1 || echo exit $?")
        self.assertIn("exit 3", said)
        c.server.answer = c.vendors.answer
        c.type(blocks("google")[-1])
        self.serves()

        for role in ("gateway", "replica", "cas"):
            c.record("quote.bin", role, role)
            said = c.type("avocado policy explain avocado-data/policy.yaml --role cas --kind tdx --evidence quote.bin "
                          "--collateral vm-cas1/run/avocado/collateral || true")
            self.assertIn("evidence: accepted" if role == "cas" else "MISSED  rtmr1", said)

        c.firmware = b"not endorsed"
        self.add_replica(4, "mrtd is")
        rules = (self.dir / "rules.yaml").read_text()
        c.type("gcloud compute instances get-serial-port-output node4 | accept_firmware")
        self.assertEqual((self.dir / "rules.yaml").read_text(), rules)
        c.endorsed.append(c.firmware)
        c.type("gcloud compute instances get-serial-port-output node4 | accept_firmware")
        self.says(4, "ready: node 4")

    @LONG
    def test_google_snp(self):
        self.follow("google", "snp+host").type(self.start_cas)
        self.serves()

    @LONG
    def test_aws(self):
        self.follow("aws", "snp+host").type(self.start_cas)
        self.serves()

    @LONG
    def test_azure_snp(self):
        c = self.follow("azure", "snp+azure")
        c.type(self.start_cas)
        c.firmware = b"second"
        self.serves()
        self.eventually("AMD's revocation list is fetched", lambda: "/vcek/v1/Milan/crl" in c.server.asked)
        c.amd_versions = (115, 8)
        self.add_replica(4, "rule minimum: snp is 8")

    @LONG
    def test_azure_tdx(self):
        c = self.follow("azure", "tdx+azure")
        c.type(self.start_cas)
        self.serves()
        c.firmware = b"second"
        self.add_replica(4, "mrtd is")
        c.record("reference.bin")
        self.add_reference()
        self.says(4, "ready: node 4")


class Recordings(PageCase):
    """They are of other images, and those of SEV-SNP are older than AMD's bulletins. Nothing else may be refused."""

    def init(self):
        self.cloud.type(self.start_cas.partition("OWNER=")[0])

    def missed(self, evidence, *collateral, at=None):
        folder = tempfile.mkdtemp(dir=self.dir)
        for sample in collateral:
            shutil.copytree(DATA / sample, folder, ignore=shutil.ignore_patterns("pck_chain.pem"), dirs_exist_ok=True)
        at = at or json.loads((DATA / collateral[0] / "expected.json").read_text())["verify_at"]["iso"]
        said = json.loads(run("avocado", "policy", "explain", self.dir / "avocado-data/policy.yaml", "--json", "--at", at,
                              "--kind", self.kind, "--evidence", DATA / evidence, "--collateral", folder).stdout)
        self.assertTrue(said["verifies"], said)
        return {row["key"]: row["found"] for row in said["rules"] if not row["met"]}

    def test_azure_tdx_with_drivers_in_pcr_2(self):
        def missed():
            return set(self.missed("azure/tdx-v6/evidence.bin", "azure/tdx-v6", at="2026-02-20T13:58:55Z"))

        self.follow("azure", "tdx+azure", "azure/tdx")
        self.init()
        self.assertEqual(missed(), OF_THE_IMAGE | {"mrtd", "pcr2"})
        shutil.copy(DATA / "azure/tdx-v6/evidence.bin", self.dir / "reference.bin")
        self.add_reference()
        self.assertEqual(missed(), OF_THE_IMAGE)
        self.assertFalse({"mrtd", "pcr2"} & set(self.missed("azure/tdx/evidence.bin", "tdx/azure-v4-outofdate")))

    def test_azure_snp_with_three_paravisors(self):
        self.follow("azure", "snp+azure", "azure/snp-milan")
        self.init()
        for name in ("milan", "milan-user-data", "genoa"):
            missed = self.missed(f"azure/snp-{name}/evidence.bin", f"snp/microsoft-{name[:5]}-v3", f"azure/snp-{name}",
                                 at="2026-09-01T00:00:00Z")
            self.assertEqual(set(missed) - OF_THE_IMAGE, OF_AMD)
            self.assertIn("pcr4", missed)

    def test_google_tdx(self):
        c = self.follow("google", "tdx")
        self.init()
        c.type("gcloud() { :; }", blocks("google")[-1].partition("avocado guests found")[0])
        samples = [(f"tdx/{name}/quote.bin", f"tdx/{name}") for name in ("flashbots-gcp", "google-v5")]
        for sample in samples:
            c.type(f"echo {' '.join(self.missed(*sample).values())} | accept_firmware")
        self.assertEqual([set(self.missed(*sample)) for sample in samples], [{"rtmr1"}] * 2)

    def test_aws_whose_recording_has_no_tpm(self):
        self.follow("aws", "snp+host")
        self.init()
        missed = self.missed("snp/trustee-vlek-milan-v3/report.bin", "snp/trustee-vlek-milan-v3")
        self.assertEqual({key for key in missed if not key.startswith(("pcr", "vtpm"))}, OF_AMD)
