# SPDX-License-Identifier: Apache-2.0
"""Evidence with a virtual TPM, from swtpm to the CAS's verdict and to status. ATT-60 to ATT-68, EVD-7 to EVD-9"""

import hashlib
import importlib.util
import json
import re
import shutil
import subprocess
import unittest

from cluster import BUILD, OK, REFUSED, ROOT, UNAVAILABLE, USAGE, run
from virtual_tpm import Metadata, Tpm, pcrs_of, run_paravisor, serve_tsm, unpack, with_hardware
from world import WorldCase

HAS_TOOLS = all((shutil.which("swtpm"), shutil.which("tpm2_quote"), importlib.util.find_spec("cryptography")))
if HAS_TOOLS:
    from vendors import AmdMachine, IntelMachine, Server, Vendors

RECORDED = ROOT / "tests/attest/data/azure"
NONCE = "5a" * 64


def images(*names):
    return {pcr: sorted({pcrs_of(name)[pcr] for name in names}) for pcr in pcrs_of(b"")}


@unittest.skipUnless(HAS_TOOLS, "needs swtpm, tpm2-tools and python3-cryptography")
class TpmCase(WorldCase):
    def setUp(self):
        super().setUp()
        self.dir, self.version = self.world.dir, 0
        self.head = (self.dir / "policy.yaml").read_text().partition("roles:")[0]
        self.tpm = self.new_tpm("tpm")

    def new_tpm(self, name):
        tpm = Tpm(self.dir / name)
        self.addCleanup(tpm.close)
        tpm.boot(b"old")
        return tpm

    def policy(self, roles=("replica",), **sections):
        self.version += 1
        rules = json.dumps({"version": 2, **sections})
        text = self.head.replace("policy: 1", f"policy: {self.version}") + "roles:\n" + "".join(
            f"  - role: {role}\n    evidence: |\n      {rules}\n" for role in roles)
        self.world.write_whole("policy.yaml", text)
        return text

    def set_policy(self, new_evidence="", **sections):
        """The CAS's refusal; "" if there is none."""
        answer = self.world.owner("/v1/policy", {"policy": self.policy(**sections), "new_evidence": new_evidence})
        return answer.get("error", {}).get("message", "")

    def make(self, source, name="evidence.bin"):
        return run("avocado", "attest", "make", source, "--evidence", self.dir / name, "--collateral",
                   self.dir / "sent", "--report-data", NONCE)

    def joins(self, node, source):
        self.world.start_replica(node, "--evidence", source)
        self.says(f"n{node}", f"ready: node {node} listens")

    def is_refused(self, source, *words):
        done = self.world.refused(3, "--evidence", source)
        self.assertNotEqual(done.returncode, OK)
        for word in words:
            self.assertIn(word, done.stderr.decode())

    def status(self, *words):
        profile = self.dir / "client/client.yaml"
        if not profile.exists():
            profile.parent.mkdir()
            self.expect(run("avocado", "verify", self.world.cas_address, "--ca", self.dir / "ca.pem", "--owner-key",
                            self.dir / "owner.key", "--out", profile), OK)
        return run("avocado", "status", "--cluster", profile, *words).stdout.decode()


class Software(TpmCase):
    def setUp(self):
        super().setUp()
        self.source = f"software+host:{self.dir}/sw/platform,tpm={self.tpm.path}"

    def test_upgrade_to_another_image_and_revocation_of_the_old_one(self):
        self.policy(software={"vtpm": "host", **images(b"old")})
        self.founded()
        self.joins(1, self.source)
        self.is_refused("software:sw/platform", "rule vtpm")
        self.tpm.boot(b"new")
        self.is_refused(self.source, "rule measurement", f"pcr4 is {pcrs_of(b'new')['pcr4']}")

        self.assertEqual(self.set_policy(software={"vtpm": "host", **images(b"old", b"new")}), "")
        self.joins(2, self.source)
        self.assertEqual(self.set_policy(software={"vtpm": "host", **images(b"new")}), "")
        self.tpm.boot(b"old")
        self.is_refused(self.source, "rule measurement", "pcr4")
        self.tpm.boot(b"new")
        self.joins(3, self.source)

        self.assertIn("SOFTWARE, NOT PROTECTED", self.status())
        self.assertFalse(json.loads(self.status("--json"))["protected"])
        self.assertEqual(self.tpm.tool("getcap", "handles-transient"), b"", "no key stays loaded")

    def test_owner_must_opt_in(self):
        self.policy(software={})
        self.founded()
        self.is_refused(self.source, "rule vtpm", "opts in with `vtpm: host`")
        with_tpm = {"vtpm": "host", **images(b"old")}
        self.assertIn("software with the host's vTPM", self.set_policy(software=with_tpm))
        self.assertEqual(self.set_policy("software", software=with_tpm), "")
        self.joins(1, self.source)

    def test_owner_must_opt_out_also_after_a_restart_and_a_detour(self):
        self.policy(software={"vtpm": "host", **images(b"old")})
        self.founded()
        self.assertEqual(self.set_policy("sgx", sgx={}), "")
        self.world.stop("cas")
        (self.dir / "cas.log").write_text("")
        self.world.start_cas()
        self.says("cas", "serving at")
        self.assertIn("software without a vTPM", self.set_policy(software={}))
        self.assertEqual(self.set_policy(software={"vtpm": "host", **images(b"new")}), "")

    def test_googles_template_and_an_independent_check_of_the_quote(self):
        key = self.tpm.create_key(0x81000001)
        self.tpm.store(0x01c10001, (self.tpm.dir / "template").read_bytes())
        self.expect(self.make(self.source), OK)
        self.expect(run("avocado", "attest", "verify", "--kind", "software", "--evidence", self.dir / "evidence.bin",
                        "--collateral", self.dir / "sent", "--roots", self.dir / "sw/root"),
                    OK, hashlib.sha256(key).hexdigest(), NONCE, "NOT PROTECTED")
        self.expect(run("avocado", "attest", "show", self.dir / "evidence.bin"), OK, pcrs_of(b"old")["pcr4"])
        hardware, _, quote, signature = unpack((self.dir / "evidence.bin").read_bytes())
        (self.tpm.dir / "quote").write_bytes(quote)
        (self.tpm.dir / "signature").write_bytes(signature)
        self.tpm.tool("readpublic", "-c", "0x81000001", "-f", "pem", "-o", "key.pem")
        nonce = hashlib.sha256(b"avocado vtpm report\0" + bytes.fromhex(NONCE) + hardware).hexdigest()
        subprocess.run(["tpm2_checkquote", "-u", "key.pem", "-m", "quote", "-s", "signature", "-q", nonce],
                       cwd=self.tpm.dir, check=True, capture_output=True)

    def test_wrong_sources(self):
        software, plain = self.source.partition(",")[0], self.dir / "owner.pub"
        before = plain.read_bytes()
        for source, words in ((f"{software},tpm={plain}", "is no TPM"),
                              (f"{software},tpm={self.dir}/none", "needs a guest with a vTPM"),
                              (f"{self.source},metadata=127.0.0.1:1", "permitted options"),
                              (f"{software},tpm=", "permitted options"),
                              (f"software+azure,tpm={plain}", "permitted are"),
                              (f"tdx+host,tpm={plain}", "permitted are")):
            self.expect(self.make(source), USAGE, words)
        self.assertEqual(plain.read_bytes(), before)


class CloudCase(TpmCase):
    def setUp(self):
        super().setUp()
        self.vendors, self.metadata = Vendors(), Metadata()
        self.server = Server(self.vendors.answer)
        self.addCleanup(self.server.close)
        self.addCleanup(self.metadata.close)
        (self.dir / "roots").mkdir()
        (self.dir / "roots/root.pem").write_bytes(self.vendors.root.chain)
        self.world.write_whole("days", "0")
        self.head = "".join(line for line in self.head.splitlines(True) if not line.startswith("software_roots"))

    def azure(self, kind):
        return f"{kind}+azure,tpm={self.tpm.path},metadata={self.metadata.address}"

    def found(self, source):
        self.start_cas(source, "--found", "--policy", "policy.yaml", "--owner-key", "owner.pub", "--ca-out", "ca.pem")
        self.says("cas", "serving at")

    def start_cas(self, source, *more):
        self.world.start("cas", "tests/e2e/cas-of-mock-vendors", "--listen", self.world.cas_address, "--state",
                         "cas.db", "--seal-key", "seal.key", "--evidence", source, "--collateral", "collateral",
                         "--pcs", self.server.url, "--kds", self.server.url, *more)

    def explains(self, code, words, name="evidence.bin"):
        done = run("avocado", "policy", "explain", self.dir / "policy.yaml", "--kind", "snp", "--evidence",
                   self.dir / name, "--collateral", self.dir / "sent", "--roots", self.dir / "roots")
        self.assertEqual(done.returncode, code, done)
        self.assertIn(words, done.stdout.decode())

    def says_whom_it_trusts(self, tee, whom):
        text = " ".join(self.status().split())
        self.assertIn(f"PROTECTED: the evidence is {tee} for node 1", text)
        self.assertIn(f"That trusts {whom},", text)
        self.assertEqual("until 'avocado policy pin'" in text, not tee.endswith("+host"), text)  # There each VM's TPM is pinned.
        status = json.loads(self.status("--json"))
        self.assertTrue(status["protected"])
        self.assertEqual([text.partition(",")[0] for text in status["trusts"]], [whom])
        self.assertEqual({node["tee"] for node in status["nodes"]}, {tee})


class Azure(CloudCase):
    def test_snp_cluster_with_a_las(self):
        run_paravisor(self.tpm, self.metadata, AmdMachine(self.vendors, "Milan"), self.tpm.create_key(0x81000003))
        text = self.policy(("las", "replica"), snp={"vtpm": "azure", "measurement": ["00" * 48], **images(b"old")})
        program = hashlib.sha256((BUILD / "avocadod").read_bytes()).hexdigest()
        self.world.write_whole("policy.yaml", f"{text}    las: allowed\n    executables: [{program}]\n")
        self.found(self.azure("snp"))
        self.joins(1, self.azure("snp"))
        self.joins(2, self.azure("snp"))
        self.world.start("las", "avocado-las", "--socket", "las.sock", "--cas", self.world.cas_address, "--cas-ca",
                         "ca.pem", "--evidence", self.azure("snp"), "--name", "las.m1")
        self.says("las", "las.m1 is attested")
        self.world.start_replica(3)
        self.says("n3", "ready: node 3 listens")
        self.says_whom_it_trusts("snp+azure", "Microsoft")

    def test_tdx_cluster_waits_for_the_metadata_service(self):
        machine = IntelMachine(self.vendors, "tdx", "00806f050000")
        run_paravisor(self.tpm, self.metadata, machine, self.tpm.create_key(0x81000003))
        self.policy(tdx={"vtpm": "azure", "mrtd": ["00" * 48], **images(b"old")})
        self.found(self.azure("tdx"))
        self.metadata.failures = [(429, b"")]
        for node in (1, 2, 3):
            self.joins(node, self.azure("tdx"))
        self.says_whom_it_trusts("tdx+azure", "Microsoft")

    def test_protected_covers_gateways_and_the_policy(self):
        def admit(**gateway):
            text = self.policy(snp=snp) + f"  - role: gateway\n    evidence: |\n      {json.dumps({'version': 2, **gateway})}\n"
            text += "gateway: |\n  hosts: [a.test, b.test]\n  users: []\n" + (roots if "software" in gateway else "")
            self.assertNotIn("error", w.owner("/v1/policy", {"policy": text, "new_evidence": "snp,software"}))

        def start_gateway(host, source):
            w.start(host, "avocado-gateway", "--cas", w.cas_address, "--cas-ca", "ca.pem", "--evidence", source,
                    "--host", host, "--listen", "tls:127.0.0.1:0")
            self.says(host, "attested as")

        def expect(open_parts, *words):
            text, metrics = " ".join(self.status().split()), self.status("--metrics")
            for word in words:
                self.assertIn(word, text)
            self.assertEqual(re.findall(r'avocado_part_protected{part="(\w+)"} 0', metrics), open_parts)
            self.assertIn(f"avocado_protected {int(not open_parts)}", metrics)

        w, snp = self.world, {"vtpm": "azure", "measurement": ["00" * 48], **images(b"old")}
        roots = re.search(r"software_roots.*\n", (self.dir / "policy.yaml").read_text())[0]
        run_paravisor(self.tpm, self.metadata, AmdMachine(self.vendors, "Milan"), self.tpm.create_key(0x81000003))
        self.policy(snp=snp)
        self.found(self.azure("snp"))
        for node in (1, 2, 3):
            self.joins(node, self.azure("snp"))
        admit(snp=snp)
        start_gateway("a.test", self.azure("snp"))
        expect([], "the CAS, the gateway at a.test")

        self.assertEqual(w.stop("cas"), OK)
        self.start_cas(self.azure("snp"))
        self.eventually("the gateway is heard again", lambda: w.log("cas").count("serving at") == 2 and [
            (g["host"], g["protected"], g["live"]) for g in w.ask("/v1/health")["gateways"]] == [("a.test", True, True)])
        self.assertEqual(w.log("a.test").count("attested as"), 1)

        w.owner("/v1/clients", {"order": "add", "name": "proxy", "may": [], "gateway": True})
        expect(["gateways"], "NOT PROTECTED: the evidence", "1 client may act as a gateway", "--no-gateway")
        w.owner("/v1/clients", {"order": "revoke", "name": "proxy"})
        admit(snp=snp, software={"mrenclave": [hashlib.sha256((BUILD / "avocado-gateway").read_bytes()).hexdigest()]})
        expect(["policy"], "NOT PROTECTED: the evidence", "role gateway admits software evidence")
        start_gateway("b.test", "software:sw/platform")
        w.stop("b.test")
        admit(snp=snp)
        expect(["gateways"], "SOFTWARE, NOT PROTECTED", "software for the gateway at b.test", "Gateways are open")

    def test_guest_cannot_pose_as_the_paravisor(self):
        machine, key = AmdMachine(self.vendors, "Milan"), self.tpm.create_key(0x81000003)
        self.policy(snp={"vtpm": "azure", "measurement": ["00" * 48], **images(b"old")})
        for machine.vmpl, code, words in ((0, OK, "which trusts Microsoft"), (2, REFUSED, "a report of VMPL 2")):
            run_paravisor(self.tpm, self.metadata, machine, key)
            self.expect(self.make(self.azure("snp")), OK)
            self.explains(code, words)

    def test_maker_cuts_a_recorded_report_as_it_was_recorded(self):
        self.expect(self.make(self.azure("snp")), USAGE, "is this a confidential VM of Azure?")
        self.tpm.create_key(0x81000003)
        for name, kind, other in (("snp-milan", "snp", "tdx"), ("tdx", "tdx", "snp")):
            report = (RECORDED / name / "hcl-report.bin").read_bytes()
            recorded = unpack((RECORDED / name / "evidence.bin").read_bytes())
            runtime = (832).to_bytes(4, "little") + recorded[1][4:832]  # an index of swtpm ends at 2048 bytes
            self.tpm.store(0x01400001, report[:1216] + runtime)
            self.metadata.quote = lambda td_report: recorded[0] if td_report == report[32:1056] else b"other"
            self.expect(self.make(self.azure(kind)), OK)
            self.assertEqual(unpack((self.dir / "evidence.bin").read_bytes())[:2], [recorded[0], runtime])
            self.expect(self.make(self.azure(other)), USAGE, f"its evidence is {kind}+azure")

    def test_bad_answers_of_the_metadata_service(self):
        key = self.tpm.create_key(0x81000003)
        run_paravisor(self.tpm, self.metadata, IntelMachine(self.vendors, "tdx", "00806f050000"), key)
        for status, body, code in ((503, b"", UNAVAILABLE), (404, b"{}", USAGE), (200, b"{", USAGE),
                                   (200, b'{"quote": 1}', USAGE), (200, b'{"quote": "*"}', USAGE),
                                   (200, b'{"quote": "' + b"A" * 70000 + b'"}', USAGE)):
            self.metadata.failures = [(status, body)]
            self.expect(self.make(self.azure("tdx")), code, "the metadata service")
        run_paravisor(self.tpm, self.metadata, AmdMachine(self.vendors, "Milan"), key)
        self.metadata.failures = [(500, b"")]
        self.expect(self.make(self.azure("snp")), OK)
        self.assertEqual(list((self.dir / "sent").iterdir()), [], "AMD has the certificates, too")


class Host(CloudCase):
    def setUp(self):
        super().setUp()
        self.machine = AmdMachine(self.vendors, "Milan")
        serve_tsm(self.dir / "tsm", self.machine)
        key = self.tpm.create_key(0x81000001)
        self.tpm.store(0x01c10001, (self.tpm.dir / "template").read_bytes())
        self.key = hashlib.sha256(key).hexdigest()
        self.policy(snp={"vtpm": "host", "vtpm_key": [self.key], **images(b"old")})

    def source(self, tpm):
        return f"snp+host:{self.dir}/tsm,tpm={tpm.path}"

    def test_cluster_admits_only_listed_tpms(self):
        self.found(self.source(self.tpm))
        self.says("cas", f"vtpm_key is {self.key}")
        self.is_refused(self.source(self.new_tpm("made-up")), "rule measurement", "vtpm_key is")
        for node in (1, 2, 3):
            self.joins(node, self.source(self.tpm))
        self.says_whom_it_trusts("snp+host", "the provider")

    def test_quote_cannot_be_paired_with_the_report_of_another_guest(self):
        self.expect(self.make(self.source(self.tpm)), OK)
        (self.dir / "sent/auxblob.bin").write_bytes(self.machine.table())
        issuer = self.machine.leaf.chain.split(b"-----BEGIN")
        (self.dir / "sent/ask.pem").write_bytes(b"-----BEGIN" + issuer[2])
        (self.dir / "sent/ark.pem").write_bytes(b"-----BEGIN" + issuer[3])
        self.explains(OK, "which trusts the provider")
        envelope = (self.dir / "evidence.bin").read_bytes()
        for data, rule in ((unpack(envelope)[0][0x50:0x90], "vtpm_nonce"), (bytes.fromhex(NONCE), "vtpm_key_binding")):
            (self.dir / "paired.bin").write_bytes(with_hardware(envelope, self.machine.evidence(data)))
            self.explains(REFUSED, rule, "paired.bin")
