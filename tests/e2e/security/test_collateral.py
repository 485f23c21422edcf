# SPDX-License-Identifier: Apache-2.0
"""Collateral is fetched, kept and renewed, from mock vendors on loopback. ATT-50 to ATT-54"""

import base64
import hashlib
import http.client
import importlib.util
import json
import os
import re
import shutil
import ssl
import threading
import unittest
import unittest.mock
import urllib.parse

from cluster import OK, REFUSED, ROOT, UNAVAILABLE, USAGE, free_ports, run
from releases import newest_level
from world import WorldCase

HAS_CRYPTOGRAPHY = importlib.util.find_spec("cryptography") is not None
if HAS_CRYPTOGRAPHY:
    from vendors import ADVISORY, AmdMachine, Holder, IntelMachine, Server, Vendors, date, der, stamp

FAMILY = "sgx/00606a000000-platform"
DAYS_PER_STEP = 1 if os.environ.get("ATTEST_FULL") else 5
SAMPLES = ROOT / "tests/attest/data"


@unittest.skipUnless(HAS_CRYPTOGRAPHY, "needs python3-cryptography")
class VendorCase(WorldCase):
    def setUp(self):
        super().setUp()
        self.enterContext(unittest.mock.patch.dict(os.environ, no_proxy="*"))
        self.vendors, self.dir = Vendors(), self.world.dir
        self.server = Server(self.vendors.answer)
        self.addCleanup(self.server.close)
        self.folder = self.dir / "collateral"
        self.sources = ("--pcs", self.server.url, "--kds", self.server.url)
        (self.dir / "roots").mkdir()
        (self.dir / "roots/root.pem").write_bytes(self.vendors.root.chain)
        self.sgx = IntelMachine(self.vendors, "sgx", "00606a000000")
        self.set_day(0)

    def set_day(self, day):
        self.day = self.vendors.day = day
        self.world.write_whole("days", str(day))

    def attest(self, *words):
        return run("avocado", "attest", "--collateral", self.folder, "--roots", self.dir / "roots",
                   "--at", stamp(self.day), *words)

    def fetch(self, *words):
        return self.attest("fetch", *self.sources, *words)

    def files(self):
        return {p.name: p.read_bytes() for p in (self.folder / FAMILY).iterdir()}


class Fetch(VendorCase):
    def evidence(self, machine):
        (self.dir / "evidence").write_bytes(machine.evidence())
        return "--kind", machine.kind, "--evidence", self.dir / "evidence"

    def test_one_folder_serves_all_machines(self):
        v = self.vendors
        machines = [self.sgx, IntelMachine(v, "sgx", "00906ed50000", "processor"), AmdMachine(v, "Milan"),
                    IntelMachine(v, "tdx", "00606a000000"), AmdMachine(v, "Turin"), AmdMachine(v, "Genoa", version=2)]
        for m in machines:
            self.expect(self.fetch(*self.evidence(m)), OK, "valid")
        for m in machines:
            self.expect(self.attest("verify", *self.evidence(m)), OK)
        self.assertEqual(sum(machines[2].chip.hex() in url for url in self.server.asked), 1)
        self.expect(self.attest("verify", "--json", *self.evidence(AmdMachine(v, "Venice"))), REFUSED, "has no root")
        self.set_day(31)
        self.expect(self.attest("list", "--json"), UNAVAILABLE, "expired")

    def test_recorded_statements_under_the_real_roots(self):
        def answer(url):
            def read(*names):
                return b"".join((sample / name).read_bytes() for name in names)

            what = url.partition("?")[0].rpartition("/")[2]
            if kind == "snp":
                names = {"cert_chain": ["ask.pem", "ark.pem"], "crl": ["crl.der"]}
                return 200, {}, read(*names.get(what, ["vcek.der"]))
            issuers = re.findall(rb"-----BEGIN.*?END CERTIFICATE-----\n?", read("quote.bin"), re.S)[1:]
            return 200, {"TCB-Info-Issuer-Chain": urllib.parse.quote(read("tcb_signing_chain.pem")),
                         "SGX-PCK-CRL-Issuer-Chain": urllib.parse.quote(b"".join(issuers))}, read(
                {"tcb": "tcb_info.json", "identity": "qe_identity.json", "pckcrl": "pck_crl.der",
                 "rootcacrl": "root_ca_crl.der"}[what])

        self.server.answer = answer
        for name in ("sgx/automata-icelake", "sgx/phala-rocketlake", "tdx/google-v5", "snp/enarx-milan-v2-with-crl"):
            sample, kind = SAMPLES / name, name[:3]
            at = json.loads((sample / "expected.json").read_text())["verify_at"]["iso"]
            words = ("--collateral", self.dir / sample.name, "--at", at, "--kind", kind,
                     "--evidence", sample / ("report.bin" if kind == "snp" else "quote.bin"))
            self.expect(run("avocado", "attest", "fetch", *words, *self.sources), OK)
            self.expect(run("avocado", "attest", "verify", *words), OK)

    def test_bad_answers_change_nothing(self):
        self.set_day(40)
        self.expect(self.fetch(FAMILY), OK)
        before, good, strangers = self.files(), self.vendors.answer, Vendors()

        def half(url, honest):
            status, headers, body = good(url)
            return status, {**headers, **({} if honest else {"Content-Length": len(body)})}, body[:len(body) // 2]

        def but(**changes):
            def answer(url):
                with unittest.mock.patch.multiple(self.vendors, **changes):
                    return good(url)
            return answer

        cases = [(part, *case) for part in ("tcb?", "identity", "pckcrl", "rootcacrl") for case in (
            (lambda url: (404, {}, b""), UNAVAILABLE, ""), (lambda url: half(url, False), UNAVAILABLE, ""),
            (lambda url: half(url, True), REFUSED, "refused"), (strangers.answer, REFUSED, "refused"))]
        cases += [("", strangers.answer, REFUSED, "ends in 'Intel SGX Root CA'"),
                  ("", lambda url: (200, {}, b"<html>"), REFUSED, "is the address"),
                  ("", lambda url: (200, {}, bytes(2 << 20)), UNAVAILABLE, "more than"),
                  ("", lambda url: (302, {"Location": "/root.der"}, b""), UNAVAILABLE, "302"),
                  ("", lambda url: (429, {"Retry-After": 3600}, b""), UNAVAILABLE, "again in 3600 s"),
                  ("", lambda url: good(url.replace("00606a", "00707f")), REFUSED, "another FMSPC"),
                  ("", lambda url: good(url.replace("platform", "processor")), REFUSED, "Processor"),
                  ("tcb?", lambda url: good(url.replace("sgx", "tdx")), REFUSED, "is for TDX"),
                  ("pckcrl", but(day=39), REFUSED, "older than"), ("", but(day=1), REFUSED, "check this clock"),
                  ("", but(evaluation=16), REFUSED, "evaluation 16"), ("", but(qe_version=3), REFUSED, "version 3")]
        for part, bad, code, word in cases:
            self.server.answer = lambda url: bad(url) if part in url else good(url)
            self.expect(self.fetch(), code, word)
            self.assertEqual(self.files(), before)

    def test_pcs_with_tls_throttling_and_early_updates(self):
        server = Holder("pcs", extensions=[("2.5.29.17", der(0x30, der(0x87, bytes([127, 0, 0, 1]))))])
        (self.dir / "pcs.pem").write_bytes(server.chain + server.private)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.dir / "pcs.pem")
        busy, self.vendors.is_pccs = [], False
        pcs = Server(lambda url: busy.pop() if busy else self.vendors.answer(url), tls)
        self.addCleanup(pcs.close)
        words = [FAMILY, "--pcs", f"{pcs.url}/sgx/certification/v4/", "--tcb-update", "early"]
        self.expect(self.fetch(*words), UNAVAILABLE, "--vendor-ca")
        words += ["--vendor-ca", self.dir / "pcs.pem"]
        self.expect(self.fetch(*words), UNAVAILABLE, "--pcs-root-crl")
        busy.append((429, {"Retry-After": 1}, b""))
        done = self.expect(self.fetch(*words, "--pcs-root-crl", f"{pcs.url}/root.der", "--json"), OK, "waiting 1 s")
        self.assertEqual(json.loads(done.stdout)["sets"][0]["tcb_evaluation"], 18)

    def test_usage(self):
        self.expect(self.attest("fetch", FAMILY), USAGE, "no address is built in")
        self.expect(self.fetch(), USAGE, "no set")
        self.expect(self.fetch("sgx/../x"), USAGE, "names no set")
        self.expect(self.fetch("--evidence", self.dir / "days"), USAGE, "is no quote")
        self.expect(self.fetch("--pcs", f"file://{self.dir}"), USAGE, "permitted is an https://")
        self.expect(self.fetch("--tcb-update", "late"), USAGE, "early and standard")
        self.assertEqual(self.server.asked, [])


class Fleet(VendorCase):
    lifetime = "72h"

    def start(self, *sources, **snp):
        w = self.world
        w.ports += free_ports(2)
        w.write_policy("00" * 32)
        rules = json.dumps({"version": 2, "sgx": {"mrenclave": ["00" * 32]}, "tdx": {"mrtd": ["00" * 48]},
                            "snp": {"measurement": ["00" * 48], **snp}})
        head = (self.dir / "policy.yaml").read_text().partition("roles:")[0].replace("factor: 3", "factor: 5")
        w.write_whole("policy.yaml", head + "roles:\n" + "".join(
            f"  - role: {role}\n    evidence: |\n      {rules}\n" for role in ("replica", "las")))
        self.run_cas(*sources, "--found", "--policy", "policy.yaml", "--owner-key", "owner.pub", "--ca-out", "ca.pem")

    def run_cas(self, *words):
        (self.dir / "cas.log").write_text("")
        self.world.start("cas", "tests/e2e/cas-of-mock-vendors",
                         *self.world.cas_args("--collateral", self.folder, *words))
        self.says("cas", "serving at")

    def ask(self, machine, path, body=None):
        if not hasattr(machine, "tls"):
            machine.own, machine.tls = Holder("machine"), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            machine.tls.check_hostname, machine.tls.verify_mode = False, ssl.CERT_NONE
            (self.dir / "own.pem").write_bytes(machine.own.chain + machine.own.private)
            machine.tls.load_cert_chain(self.dir / "own.pem")
        link = http.client.HTTPSConnection(self.world.cas_address, context=machine.tls, timeout=60)
        link.request("GET" if body is None else "POST", path, None if body is None else json.dumps(body))
        with link.getresponse() as answer:
            self.status, self.answer = answer.status, json.load(answer)
        link.close()
        return self.answer

    def health(self):
        return self.ask(self.sgx, "/v1/health")

    def prove(self, m, path="/v1/las", **body):
        """Proves itself once, as a LAS does at each renewal; the HTTP status."""
        nonce = bytes.fromhex(self.ask(m, "/v1/challenge", {})["nonce"])
        files = {"evidence": m.evidence(hashlib.new("sha512_256", m.own.spki).digest() + nonce), **m.sends}
        files = {name: base64.b64encode(content).decode() for name, content in files.items()}
        self.ask(m, path, {**(body or {"name": f"las.m{id(m)}"}),
                           "evidence": {"kind": m.kind, "evidence": files.pop("evidence"), "collateral": files}})
        return self.status

    def admitted(self, m, *path, **body):
        self.eventually("the CAS has fetched", lambda: self.prove(m, *path, **body) != 503, 60)
        self.assertEqual(self.status, 200, self.answer)

    def refused(self, m, status, *words):
        self.assertEqual(self.prove(m), status, self.answer)
        for word in words:
            self.assertIn(word, self.answer["error"]["message"])

    def renewed(self):
        self.eventually("all is renewed", lambda: self.health().get("collateral_until") ==
                        date(self.day + 30).timestamp(), 60)

    def test_ninety_days(self):
        v = self.vendors
        fleet = [self.sgx, IntelMachine(v, "sgx", "00906ed50000", "processor"), IntelMachine(v, "tdx", "00806f050000"),
                 AmdMachine(v, "Turin"), AmdMachine(v, "Milan", "vlek")]
        self.start(*self.sources)
        for node, m in enumerate(fleet, 1):
            self.admitted(m, "/v1/join", role="replica", node=node, levels=[0, newest_level()])
        for day in range(DAYS_PER_STEP, 91, DAYS_PER_STEP):
            is_away = 40 < day <= 65
            self.server.answer = (lambda url: (503, {}, b"")) if is_away else v.answer
            if day == 20:  # a TCB recovery
                v.evaluation, v.svn = 18, 6
            if day == 30:
                v.signer = Holder("Intel SGX TCB Signing", v.root)
            if day == 50:
                self.assertEqual(self.world.stop("cas"), OK)
                self.run_cas(*self.sources)
            self.set_day(day)
            if not is_away:
                self.renewed()
            if day == 20:
                self.refused(self.sgx, 403, "OutOfDate", ADVISORY, "2024-03-13", stamp(20)[:10])
                for m in fleet:
                    m.update(6)
                    self.admitted(m)
            if day == 60:
                self.assertEqual(self.health()["collateral_days_left"], 9)
                self.says("cas", f"{FAMILY} has 9 days left: HTTP status 503")
                self.assertIn("HTTP status 503", self.health()["collateral_trouble"])
            for m in fleet:
                self.assertEqual(self.prove(m), 200, (day, self.answer))
        self.assertLess(len(self.server.asked), (90 // DAYS_PER_STEP + 2) * 23)

    def test_demotions_are_named_beforehand_and_an_emergency_admits_the_machines(self):
        """ROS-3"""
        v = self.vendors
        fleet = [self.sgx, IntelMachine(v, "tdx", "00806f050000"), AmdMachine(v, "Milan"),
                 IntelMachine(v, "sgx", "00606a000000"), AmdMachine(v, "Milan")]
        for updated in fleet[3:]:
            updated.update(6)
        self.start(*self.sources, microcode_min=1)
        for node, m in enumerate(fleet, 1):
            self.admitted(m, "/v1/join", role="replica", node=node, levels=[0, newest_level()])
        self.assertEqual(self.world.stop("cas"), OK)
        self.run_cas(*self.sources)

        def owner(*words):
            return run("avocado", *words, "--cas", self.world.cas_address, "--ca", self.dir / "ca.pem",
                       "--owner-key", self.dir / "owner.key")

        def finds(wanted):
            self.eventually(f"the CAS finds {wanted}", lambda: wanted == {
                int(each["name"].split()[1]): each["state"] for each in self.health()["firmware"]}, 60)

        finds({})
        v.early_svn = 6
        self.set_day(1)
        finds({1: "announced", 2: "announced"})
        v.evaluation, v.svn = 18, 6
        self.set_day(2)
        finds({1: "refused", 2: "refused"})
        self.assertEqual(self.world.stop("cas"), OK)
        hidden = self.folder.rename(self.dir / "hidden")  # A host that withholds the statements hides no demotion.
        self.folder.mkdir()
        self.run_cas()
        finds({1: "refused", 2: "refused"})
        self.assertEqual(self.world.stop("cas"), OK)
        shutil.copytree(hidden, self.folder, dirs_exist_ok=True)
        self.run_cas(*self.sources)
        policy = self.dir / "policy.yaml"
        policy.write_text(policy.read_text().replace('_min": 1', '_min": 6').replace("policy: 1", "policy: 2"))
        self.expect(owner("policy", "set", policy), OK, "node 3 at", "microcode is 5")
        finds({1: "refused", 2: "refused", 3: "refused"})
        self.assertEqual([self.prove(m) for m in fleet], [403, 403, 403, 200, 200])

        self.expect(owner("owner", "emergency", "--for", "7d", "--reason", "late"), OK)
        self.assertEqual([self.prove(m) for m in fleet], [200] * 5)
        fleet[4].update(4)
        self.eventually("still older firmware is refused", lambda: self.prove(fleet[4]) == 403, 60)
        self.assertIn("microcode is 4", self.answer["error"]["message"])
        self.set_day(9)
        self.assertEqual([self.prove(m) for m in fleet[:4]], [403, 403, 403, 200])

    def test_each_member_is_named_by_the_evidence_that_was_accepted(self):
        fleet = [self.sgx, IntelMachine(self.vendors, "tdx", "00806f050000"), *[AmdMachine(self.vendors, "Milan") for _ in "ab"]]
        fleet[3].is_debug = True
        wanted = [("sgx", True), ("tdx", True), ("snp", True), ("snp-debug", False)]
        self.start(*self.sources, debug="allowed")
        for node, m in enumerate(fleet, 1):
            self.admitted(m, "/v1/join", role="replica", node=node, levels=[0, newest_level()], tee="sgx", protected=True)
            self.assertEqual((self.answer["tee"], self.answer["protected"]), wanted[node - 1])
        self.assertEqual(self.world.stop("cas"), OK)
        self.run_cas(*self.sources)
        health = self.health()
        self.assertEqual([(n.get("tee"), n.get("protected")) for n in health["nodes"]], [*wanted, (None, None)])
        self.assertFalse(health["protected"])
        said = run("avocado", "status", "--cas", self.world.cas_address, "--ca", self.dir / "ca.pem",
                   "--owner-key", self.dir / "owner.key").stdout.decode()
        self.assertIn("SOFTWARE, NOT PROTECTED: the evidence is sgx for node 1; tdx for node 2; snp for node 3; "
                      "snp-debug for node 4; software for the CAS.", said)

    def test_init_warns_of_a_measurement_that_may_cover_only_firmware(self):
        for digits, warns in ((96, True), (64, False)):
            folder = self.dir / f"init-{digits}"
            self.addCleanup(run, "avocado", "down", "--dir", folder, "--accept-data-loss")
            done = run("avocado", "init", "--dir", folder, "--listen", f"127.0.0.1:{free_ports(1)[0]}", "--accept", "0" * digits)
            self.assertEqual(b"only the provider's firmware" in self.expect(done, OK).stderr, warns)

    def test_a_prover_cannot_hide_its_revocation(self):
        self.start(*self.sources)
        self.admitted(self.sgx)
        self.renewed()
        self.sgx.sends = {name: text for name, text in self.files().items() if name != "pck_crl_chain.pem"}
        self.vendors.revoked.append(self.sgx.leaf)
        self.set_day(1)
        self.renewed()
        self.refused(self.sgx, 403, "revoked")

    def test_a_revoked_intermediate_cannot_be_brought_along(self):
        v = self.vendors
        old, machines = v.asks["vcek", "Genoa"], [AmdMachine(v, "Genoa", version=n) for n in (3, 2)]
        v.revoked.append(old)
        v.asks["vcek", "Genoa"] = Holder("SEV-Genoa", v.arks["Genoa"], True)
        self.expect(self.fetch("snp/Genoa-vcek"), OK)
        self.start()
        for m in machines:  # the file claims another product, whose list the CAS lacks
            m.sends = {"ask.pem": old.der, "ark.pem": v.arks["Genoa"].der, "auxblob.bin": m.table(),
                       "vcek.der": AmdMachine(v, "Milan").leaf.der}
            self.refused(m, 403, "revoked")

    def test_clients_get_the_collateral_of_the_cas(self):
        gramine = self.dir / "attestation"
        gramine.mkdir()
        for name, content in ("attestation_type", b"dcap"), ("user_report_data", b""), ("quote", self.sgx.evidence()):
            (gramine / name).write_bytes(content)
        self.start(*self.sources, "--evidence", f"sgx:{gramine}")
        self.renewed()
        self.ask(self.sgx, "/v1/evidence")  # fails, and leaves the report data for us to quote
        (gramine / "quote").write_bytes(self.sgx.evidence((gramine / "user_report_data").read_bytes()))
        sent = self.ask(self.sgx, "/v1/evidence")["evidence"]["collateral"]
        self.assertEqual(base64.b64decode(sent["tcb_info.json"]), self.files()["tcb_info.json"])

    def test_status_warns(self):
        self.vendors.day = -20
        self.expect(self.fetch(FAMILY), OK)
        self.server.answer = lambda url: (500, {}, b"")
        self.start(*self.sources)
        self.eventually("it has tried", lambda: "collateral_trouble" in self.health())
        client = self.world.new_client("web")
        client.write_text(f"{client.read_text()}#@1 cas: {self.world.cas_address}\n")
        said = run("avocado", "--cluster", client, "status").stdout.decode()
        self.assertRegex(said, "(?s)COLLATERAL: .*collateral: 9 days left")
        self.assertIn(f"{FAMILY}: HTTP status 500", said)

    def test_air_gap(self):
        def carry():
            outside = shutil.copytree(self.folder, self.dir / f"outside{self.day}")
            self.expect(self.fetch("--collateral", outside), OK)
            shutil.copytree(outside, self.folder, dirs_exist_ok=True)

        snp = AmdMachine(self.vendors, "Genoa")
        self.start()
        for m in (self.sgx, snp):
            self.refused(m, 403, "avocado attest fetch")
        self.assertEqual(self.server.asked, [])
        carry()
        self.assertEqual([self.prove(self.sgx), self.prove(snp)], [200, 200])
        self.set_day(50)
        self.refused(self.sgx, 403, "expired", stamp(30))
        self.assertEqual(self.prove(snp), 200, "AMD's list is optional")
        carry()
        self.assertEqual(self.prove(self.sgx), 200)
        self.renewed()

    def test_the_folder_of_the_first_release(self):
        self.expect(self.fetch(FAMILY, "--collateral", self.dir / "other"), OK)
        shutil.copytree(self.dir / "other" / FAMILY, self.folder / "sgx")
        self.start()
        self.assertEqual(self.prove(self.sgx), 200)

    def test_a_throttling_or_silent_vendor_holds_nothing_up(self):
        end = threading.Event()
        self.addCleanup(end.set)
        busy = (429, {"Retry-After": 3600}, b"")
        self.server.answer = lambda url: busy if "vcek" in url else self.vendors.answer(url)
        self.start(*self.sources)
        for _ in range(70):
            self.refused(AmdMachine(self.vendors, "Milan"), 503)
        self.assertEqual(len(list((self.folder / "snp").iterdir())), 64)
        self.refused(IntelMachine(Vendors(), "sgx", "00707f000000"), 403, "untrusted_root")
        self.admitted(self.sgx)
        self.says("cas", "HTTP status 429")
        self.eventually("the early set is stored", (self.folder / "early" / FAMILY).exists)
        self.assertEqual(len(self.server.asked), 1 + 4 + 2)
        self.server.answer = lambda url: end.wait() and (503, {}, b"")
        self.set_day(1)
        self.eventually("it asks", lambda: self.health() and len(self.server.asked) > 7)
        self.assertEqual(self.prove(self.sgx), 200)
        self.assertEqual(self.world.stop("cas"), OK)
