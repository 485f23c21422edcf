# SPDX-License-Identifier: Apache-2.0
"""The pages of docs/operate/clouds, as they are written. ATT-69

A recording cannot answer a fresh nonce. So each page bootstraps a cluster on mock hardware, and its policy is also laid
against the unchanged recordings under the vendors' real roots."""

import contextlib
import hashlib
import importlib.util
import json
import os
import re
import shutil
import signal
import socket
import ssl
import tempfile
import threading
import unittest
import urllib.request
from pathlib import Path

import tofu
from cluster import OK, REFUSED, ROOT, UNAVAILABLE, USAGE, Case, run
from gateway import Connection

HAS_TOOLS = all((*map(shutil.which, ("swtpm", "tpm2_quote", "ip")), importlib.util.find_spec("cryptography")))
if HAS_TOOLS:
    from cloud_pages import MICROSOFT_KEY, Cloud, Endorser, blocks, make_release
    CREATE, GROW, RECOVER, EXPORTER = blocks("README")
    CREATE = re.sub(r" \\\n +--jump-host \S+", " --own-route", CREATE)  # test_jump_host.py keeps that option.
    UPGRADE, = (block for block in blocks("../upgrades") if "-guest.txt" in block)

LONG = unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "takes long; set AVOCADO_LONG=1")
DATA = ROOT / "tests/attest/data"
OF_THE_IMAGE = {"pcr4", "pcr9", "pcr11", "pcr12", "pcr15"}
ADMITS_MORE = 7
NEEDS_TOOLS = unittest.skipUnless(HAS_TOOLS, "needs swtpm, tpm2-tools, iproute2 and python3-cryptography")


def mrtd(firmware):
    return hashlib.sha384(firmware).hexdigest()


def missed_rules(case, kind, evidence, *collateral, at=None):
    """The rules of the case's policy that a recording fails, with what each has found."""
    folder = tempfile.mkdtemp(dir=case.dir)
    for sample in collateral:
        shutil.copytree(DATA / sample, folder, ignore=shutil.ignore_patterns("pck_chain.pem"), dirs_exist_ok=True)
    at = at or json.loads((DATA / collateral[0] / "expected.json").read_text())["verify_at"]["iso"]
    said = json.loads(run("avocado", "policy", "explain", case.dir / "avocado-data/policy.yaml", "--json", "--at", at,
                          "--kind", kind, "--evidence", DATA / evidence, "--collateral", folder).stdout)
    case.assertTrue(said["verifies"], said)
    return {row["key"]: row["found"] for row in said["rules"] if not row["met"]}


@NEEDS_TOOLS
@unittest.skipUnless(os.geteuid() == 0, "a network namespace takes root")
class PageCase(Case):
    def open(self, name, evidence):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cloud = Cloud(self, self.dir, name, evidence)
        return self.cloud

    def create(self):
        """The first three commands."""
        options = f"--cloud {self.cloud.name} --tee {self.cloud.evidence[:3]}"
        self.cloud.type(*CREATE.replace("--cloud google", options).splitlines()[:3])

    def bootstrap(self, *commands):
        said = self.cloud.type(*commands or CREATE.splitlines()[3:], answers="y")
        self.assertIn(f"({self.cloud.evidence}). PROTECTED.", said)
        self.password, self.host = re.search(r"URL: rediss://default:(\w+)@(.*):6379", said).groups()
        self.assertEqual(self.redis(1, "SET", "greeting", "hello"), "OK")
        return said

    def redis(self, n, *words):
        """Like the balancer, this sends a connection for the URL's address to one of the VMs."""
        context = ssl.create_default_context(cafile=self.dir / "avocado-data/redis-ca.crt")
        host = self.cloud.address(n) if self.cloud.name == "aws" else self.host
        plain = socket.create_connection((self.cloud.address(n), 6379), 60)
        with Connection(context.wrap_socket(plain, server_hostname=host)) as redis:
            self.assertEqual(redis("AUTH", self.password), "OK")
            return redis(*words)

    def serves(self):
        self.assertEqual([self.redis(n, "GET", "greeting") for n in (1, 2, 3)], [b"hello"] * 3)

    def status_says(self, text):
        self.eventually(text, lambda: text in " ".join(self.cloud.type("avocado status", code=None).split()), 120)

    def verify(self, options="", release="release", code=OK):
        return json.loads(self.cloud.type(f"avocado verify {self.cloud.address(1)}:7000 --accept {release}/*-guest.txt "
                                          f"--json --timeout 50 {options}", code=code))

    def policy(self):
        return (self.dir / "avocado-data/policy.yaml").read_text()

    def refuses(self, options, reason, **more):
        before = self.policy()
        said = self.cloud.type(f"avocado owner bootstrap {options}", code=REFUSED, **more)
        self.assertIn(reason, said)
        self.assertEqual(self.policy(), before)
        self.assertFalse((self.dir / "avocado-data/ca.crt").exists())
        return said


class Bootstrap(PageCase):
    def test_google_needs_consent_to_firmware_and_never_offers_an_image(self):
        c = self.open("google", "tdx")
        c.server.answer = lambda url: (503, {}, b"")
        self.create()
        self.assertIn("avocado owner bootstrap", c.type("avocado status", code=UNAVAILABLE))
        self.eventually("it waits", lambda: "collateral" in c.type("avocado owner bootstrap --timeout 5", code=UNAVAILABLE))
        c.server.answer = c.vendors.answer
        c.boot(1, 2)
        c.boot(3, release="new")
        self.refuses("--accept-firmware any", "VM 3 has not booted an accepted image")
        c.boot(3)
        self.assertIn("the same on all VMs", self.refuses("", "on a terminal, or give --accept-firmware"))
        self.refuses("", "you have not accepted", answers="n")
        self.refuses(f"--accept-firmware {mrtd(b'first')}", "Not accepted: rtmr0")
        self.refuses("--accept-firmware endorsed", "published no endorsement")
        other, stranger = c.google.endorse(b"other"), Endorser()
        for endorsement, reason in ((other, "no endorsement of this value"),
                                    (other.replace(*(bytes.fromhex(mrtd(f)) for f in (b"other", b"first"))), "signature is wrong"),
                                    (stranger.endorse(b"first"), "Google's root"),
                                    (stranger.endorse(b"first", c.google.root), "Google's root")):
            c.publish(endorsement)
            self.refuses("--accept-firmware endorsed", reason)
        c.publish()
        said = self.bootstrap()
        self.assertIn("Google has signed", said)
        self.assertEqual(self.host, "10.77.0.100")
        self.serves()
        self.assertNotIn("NOT SEPARATED", c.type("avocado status"))

        told = self.verify()
        self.assertEqual((told["protected"], {row["register"]: row["endorsed"] for row in told["cloud_firmware"]}),
                         (True, {"mrtd": True, "rtmr0": False}))
        self.assertRegex(told["trusts"], "^Google, whose ACPI tables can run code")
        self.assertIn("ACPI tables", " ".join(told["not_proven"]))
        self.assertIn("rtmr1", self.verify(release="new", code=REFUSED)["error"])
        c.published.clear()
        self.assertEqual(self.verify(code=REFUSED)["status"], "FIRMWARE")
        self.assertFalse(self.verify("--accept-firmware any")["protected"])
        self.assertIn("\nPROTECTED", c.type(re.search("avocado verify .*", said)[0].replace("MEASUREMENTS", "release/*.txt")))

    @LONG
    def test_aws(self):
        c = self.open("aws", "snp+host")
        variables, upload, start, upgrade = blocks("aws")
        self.assertIn("only on VM 2", self.bootstrap(variables, upload, start))
        c.type(variables, "RELEASE=new", upload, upgrade, answers="yyy")
        self.serves()
        keys = [re.findall(r"info vtpm_key is (\w+)", (self.dir / f"vm{n}.log").read_text())[-1] for n in (1, 2, 3)]
        self.assertTrue(self.verify(f"--accept-firmware {','.join(keys)}", "new")["protected"])

    @LONG
    def test_azure_snp(self):
        c = self.open("azure", "snp+azure")
        self.create()
        c.id_key = "00" * 48
        c.boot(2)
        self.refuses("--accept-firmware any", "admits any guest")
        c.id_key, c.amd_versions = MICROSOFT_KEY, (86, 8)
        c.boot(2)
        self.refuses("--accept-firmware any", "Not accepted: Genoa:snp=8 of VM 2")
        c.firmware, c.amd_versions = b"second", (86, 27)
        c.boot(2)
        self.assertNotIn("[y/N]", self.bootstrap("avocado owner bootstrap --accept-firmware endorsed"))
        self.assertTrue(self.verify()["protected"])
        self.eventually("AMD's revocation list is fetched", lambda: "/vcek/v1/Genoa/crl" in c.server.asked)

    @LONG
    def test_azure_tdx(self):
        c = self.open("azure", "tdx+azure")
        self.create()
        self.refuses("--accept-firmware endorsed", "Not accepted: mrtd")
        self.assertIn("pcr2, new", self.bootstrap())
        c.firmware = b"second"
        c.type(GROW.replace("18G", "64M"), answers="y")
        self.assertEqual([n for n, _ in c.boots[3:]], [1, 2, 3])
        self.assertIn("host_memory: 64MiB", self.policy())
        c.type("avocado restart", "avocado gateway")
        self.serves()
        c.power_off(2)
        shutil.rmtree(self.dir / "disk2")
        c.type("avocado owner replace 2")
        self.serves()


class GoogleCase(PageCase):
    def setUp(self):
        self.open("google", "tdx").publish()
        self.create()
        self.bootstrap()


class Recovery(GoogleCase):
    def metric_is(self, value):
        def scrape():
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with contextlib.suppress(OSError), opener.open("http://127.0.0.1:9469/metrics", timeout=60) as answer:
                return f"\navocado_recovery_needed {value}\n" in answer.read().decode()

        self.eventually(f"the metric is {value}", scrape)

    def test_one_command_after_all_vms_return_with_new_firmware(self):
        c = self.cloud
        c.power_off(1, 2, 3)
        c.firmware = b"second"
        c.boot(1, 2, 3)
        self.status_says("RECOVERY NEEDED")
        c.start(self.enterContext(contextlib.ExitStack()), "exporter", *EXPORTER.split()[1:])
        self.metric_is(1)
        self.assertIn("--accept-firmware", c.type(RECOVER, code=REFUSED))
        c.type(RECOVER, answers="y")
        self.serves()
        members = json.loads(c.type("avocado quorum --json"))["cas_members"]
        self.assertEqual(sorted((m["address"], m["zone"], m["live"]) for m in members),
                         [(f"{c.address(n)}:7000", f"us-central1-{zone}", True) for n, zone in enumerate("abc", 1)])
        self.metric_is(0)
        self.assertIn("needed no recovery", c.type(RECOVER))

    @LONG
    def test_one_command_after_two_vms_have_restarted(self):
        self.cloud.power_off(1, 2)
        self.cloud.boot(1, 2)
        self.status_says("RECOVERY NEEDED")
        self.cloud.type(RECOVER)
        self.serves()


class Firmware(GoogleCase):
    def test_status_names_a_change_and_one_command_accepts_it(self):
        c = self.cloud
        c.firmware = b"second"
        c.boot(2)
        self.status_says("has a new mrtd. In a cloud, 'avocado owner firmware'")
        self.assertIn("mrtd, new, only on VM 2", c.type("avocado owner firmware", answers="y"))
        self.assertEqual([row["rule"] for row in self.verify(code=ADMITS_MORE)["excess"]], ["mrtd"])
        self.eventually("VM 2 votes", lambda: json.loads(c.type("avocado quorum --json", code=None)).get("cas_voters_live") == 3)
        c.firmware = b"first"
        c.boot(2)
        c.type("avocado owner firmware --prune --timeout 60")
        self.assertNotIn(mrtd(b"second"), c.type("avocado policy show"))


class Upgrade(GoogleCase):
    def test_a_vm_that_does_not_start_stops_it_and_the_old_list_repairs_that(self):
        c = self.cloud
        for resource in (("google_compute_instance", "vm", 1), ("google_compute_disk", "data", 0)):
            c.also_destroys = [resource]
            self.assertIn(f"would destroy {resource[0]}", c.type("avocado owner replace", code=REFUSED))
        c.also_destroys, c.broken_release = [], "new"
        self.eventually("VM 1 is replaced", lambda: c.type(UPGRADE.strip() + " --timeout 3", code=UNAVAILABLE) and c.boots[3:])
        self.eventually("VM 2 must wait", lambda: "(VM 1" in c.type("avocado owner replace 2 --timeout 3", code=UNAVAILABLE))
        self.assertEqual(self.redis(2, "GET", "greeting"), b"hello")
        c.type(UPGRADE.replace("new/", "release/"))
        self.assertEqual(c.boots[3:], [(1, "new"), (1, "release")])
        self.serves()
        self.assertTrue(self.verify()["protected"])

    def test_a_slow_answer_does_not_end_it(self):
        def send(number):
            for pid in members:
                os.kill(pid, number)

        def is_our_cas(process):
            with contextlib.suppress(OSError):
                return (process / "comm").read_text() == "avocado-cas\n" and (process / "exe").readlink().is_relative_to(self.dir)

        members = [int(process.name) for process in Path("/proc").glob("[0-9]*") if is_our_cas(process)]
        self.assertEqual(len(members), 3)
        send(signal.SIGSTOP)
        threading.Timer(7, send, [signal.SIGCONT]).start()
        self.assertIn("all VMs run that image", self.cloud.type(UPGRADE.replace("new/", "release/")))

    @LONG
    def test_it_continues_after_an_interruption(self):
        c = self.cloud
        c.firmware = b"second"
        c.publish()
        self.assertIn("Repeat this command", c.type(UPGRADE, code=REFUSED))
        c.type(UPGRADE.strip() + " --accept-firmware endorsed")
        self.assertEqual(c.boots[3:], [(1, "new"), (2, "new"), (3, "new")])
        self.serves()
        self.assertTrue(self.verify(release="new")["protected"])
        c.boot(3, release="release")
        self.status_says("does not admit this program")


@NEEDS_TOOLS
class FolderCase(Case):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.list, self.policy = make_release(self.dir / "release"), self.dir / "avocado-data/policy.yaml"

    def owner(self, *words):
        return run("avocado", "owner", *words, "--dir", self.policy.parent)

    def init(self, cloud, *options, route=("--own-route",)):
        region = "westeurope" if cloud == "azure" else "us-central1"
        folder = () if cloud == "aws" else ("--tofu-dir", self.dir / "tofu", *route)
        return self.owner("init", "--cloud", cloud, "--region", region, "--accept", self.list, *folder, *options)

    def accept(self, key, value):
        self.policy.write_text(self.policy.read_text().replace(f" {key}: [", f' {key}: ["{value}", '))


class Folder(FolderCase):
    def test_mistakes_are_refused_before_anything_is_written(self):
        for options, reason in (("ibm", "azure, google or aws"), ("google --tee snp", "--tee"), ("azure --zones 1,2", "three"),
                                ("azure --host-memory 14G", "has 16 GiB"), ("aws --machine-type c6a.large", "has 4 GiB"),
                                ("google --machine-type e2-small", "not known"), ("azure --bucket a-b", "no hyphens"),
                                ("azure --balancer 10.77.0.11", "different"), ("azure --subnet id", "--machines"),
                                ("google --machines 10.1.0.4,10.1.0.5,10.1.0.6", "--balancer")):
            self.expect(self.init(*options.split()), USAGE, reason)
        (self.dir / "release/avocado-1-guest-secure-boot.der").unlink()
        self.expect(self.init("google"), USAGE, "secure-boot.der")
        self.list.write_text(re.sub(".*azure/pcr12\n", "", self.list.read_text()))
        self.expect(self.init("azure"), USAGE, "azure/pcr12")
        self.list = make_release(self.dir / "emulated", "--emulated")
        self.expect(self.init("azure"), USAGE, "--software")
        self.assertCountEqual(os.listdir(self.dir), ["release", "emulated"])

    def test_an_emergency_before_the_bootstrap_names_that_command(self):
        self.init("google", "--machines", "127.0.0.1,127.0.0.2,127.0.0.3", "--balancer", "127.0.0.4")
        done = self.owner("emergency", "--offline", "--for", "1d", "--reason", "late", "--allow-unknown-advisories")
        self.expect(done, OK, "'avocado owner bootstrap' puts it in force")
        self.assertNotIn(b"recover", done.stdout)

    def test_milan_needs_consent(self):
        for options in "aws", "azure --machine-type Standard_DC4as_v5":
            self.expect(self.init(*options.split()), USAGE, "AMD-SB-3045", "--allow-milan")
        self.expect(self.init("google", "--allow-milan"), USAGE, "no effect")
        self.assertNotIn(b"Milan", self.expect(self.init("azure"), OK).stderr)
        self.assertNotIn("Milan", self.policy.read_text())
        self.assertIn("Standard_DC4as_v6", (self.dir / "tofu/main.tf").read_text())
        shutil.rmtree(self.policy.parent)
        self.expect(self.init("aws", "--allow-milan"), OK, "the policy admits AMD Milan")

    def test_every_cloud_flushes_takes_backups_and_has_a_cas_of_three(self):
        for cloud, *options in ("azure",), ("google",), ("aws", "--allow-milan"):
            cas = json.loads(self.expect(self.init(cloud, "--json", *options), OK).stdout)["cas"]
            self.assertEqual(len({address.split(":")[0] for address in cas.split(",")}), 3, cloud)
            for line in "durable: yes", "flush_interval: 0ms", 'backup:\n  every: "6h"':
                self.assertIn(line, self.policy.read_text(), cloud)
            for folder in "tofu", "avocado-data":
                shutil.rmtree(self.dir / folder, ignore_errors=True)

    def test_memory_follows_the_machine_type(self):
        self.expect(self.init("azure", "--machine-type", "Standard_EC8as_v6"), OK)
        for line in ("host_memory: 40GiB", "enclave_memory: 10GiB", "shards: 4", "durable: yes", "role: backup"):
            self.assertIn(line, self.policy.read_text())
        self.assertRegex((self.dir / "tofu/main.tf").read_text(), "disk_gb += 300")

    def test_the_modules_take_the_configuration(self):
        tofu.pack_modules(self.dir / "release/avocado-1-terraform.tar.gz")
        for cloud in ("azure", "google"):
            settings = json.loads(self.init(cloud, "--json").stdout)["user_data"].encode()
            settings += f"identity={tofu.UUID}".encode() * (cloud == "azure")
            self.assertCountEqual(tofu.plan(self.dir / "tofu", cloud).user_data[0].split(), settings.split())
            for folder in ("tofu", "avocado-data"):
                shutil.rmtree(self.dir / folder)

    def test_a_new_list_changes_only_the_registers_of_the_image(self):
        self.init("azure", "--tee", "tdx")
        self.accept("mrtd", mrtd(b"first"))
        self.accept("pcr2", "ab" * 32)
        before = self.policy.read_text().replace("vtpm: azure", "vtpm: azure\n        collateral_max_age: 9d")
        self.policy.write_text(before)
        self.expect(self.owner("accept", make_release(self.dir / "new")), OK)
        changed = set(before.splitlines()) ^ set(self.policy.read_text().splitlines())
        self.assertCountEqual([line.split()[0] for line in changed], ["pcr4:", "pcr9:", "pcr11:"] * 2)

    def test_guests_on_own_hardware_get_all_roles(self):
        measured = run("avocado", "measure", self.dir / "release/avocado-1-guest-aws.raw").stdout.decode()
        (self.dir / "rules").write_text(f"version: 2\nsnp:\n  role_binding: required\n  vtpm: host\n  vtpm_key: [{'ab' * 32}]\n"
                                        + "".join(re.findall("(?m)^  pcr.*\n", measured)))
        done = self.owner("init", "--accept", self.dir / "rules", "--machines", "192.0.2.1,192.0.2.2,192.0.2.3")
        self.assertIn(b"role=host\ncas=192.0.2.1:7000,", done.stdout)
        self.assertEqual(self.policy.read_text().count(re.search(r"(\w+)  aws/pcr15", self.list.read_text())[1]), 4)


class Recordings(FolderCase):
    """They are of other images, and nothing else may be refused. test_cloud_firmware.py has those of SEV-SNP."""

    def follow(self, cloud, kind):
        self.kind = kind
        self.assertEqual(self.init(cloud, "--tee", kind).returncode, OK)

    def missed(self, *sample, at=None):
        return missed_rules(self, self.kind, *sample, at=at)

    def test_azure_tdx_with_drivers_in_pcr_2(self):
        def missed():
            return self.missed("azure/tdx-v6/evidence.bin", "azure/tdx-v6", at="2026-02-20T13:58:55Z")

        self.follow("azure", "tdx")
        self.assertEqual(set(missed()), OF_THE_IMAGE | {"mrtd", "pcr2"})
        for key in ("mrtd", "pcr2"):
            self.accept(key, missed()[key].split()[-1])
        self.assertEqual(set(missed()), OF_THE_IMAGE)
        self.assertNotIn("pcr2", self.missed("azure/tdx/evidence.bin", "tdx/azure-v4-outofdate"))

    def test_google_tdx(self):
        self.follow("google", "tdx")
        samples = [(f"tdx/{name}/quote.bin", f"tdx/{name}") for name in ("flashbots-gcp", "google-v5")]
        for sample in samples:
            for key, found in self.missed(*sample).items():
                if key in ("mrtd", "rtmr0"):
                    self.accept(key, found.split()[-1])
        self.assertEqual([set(self.missed(*sample)) for sample in samples], [{"rtmr1"}] * 2)
