# SPDX-License-Identifier: Apache-2.0
"""A first try that fails in a mock cloud, as docs/operate/clouds/troubleshooting.md describes it."""

import base64
import hashlib
import json
import re
import shutil
import socket
import ssl
import tarfile
import urllib.error
import urllib.request

from cluster import REFUSED, UNAVAILABLE
from guests import ip
from test_cloud_pages import LONG, PageCase

PASSPHRASE, SECRET = "a passphrase of the owner", "a-secret-in-the-policy"


class DiagnosisCase(PageCase):
    def packed(self):
        with tarfile.open(self.dir / "avocado-data/diagnosis.tar") as archive:
            return {each.name.removeprefix("diagnosis/"): archive.extractfile(each).read() for each in archive}

    def assert_no_secret(self, *more):
        """Looks for each line of each key and password in the folder, as text and as decoded bytes."""
        secrets = [PASSPHRASE.encode(), SECRET.encode(), b"PRIVATE KEY", *more]
        files = [file for file in (self.dir / "avocado-data").rglob("*") if file.suffix in (".key", ".password")]
        self.assertLessEqual({"owner.key", "recovery.key"}, {file.name for file in files})
        for file in files:
            lines = [line for line in file.read_bytes().split() if len(line) >= 32]
            self.assertTrue(lines, file)
            secrets += lines + [base64.b64decode(line) for line in lines if len(line) == 64]
        content = (self.dir / "avocado-data/diagnosis.tar").read_bytes()
        self.assertEqual([secret for secret in secrets if secret in content], [])


class Refused(DiagnosisCase):
    def test_a_wrong_prediction_is_named_and_packed(self):
        c = self.open("google", "tdx")
        c.publish()
        c.extra_event = b"A new \x1b[2J action"
        (self.dir / "passphrase").write_text(PASSPHRASE)
        c.env["AVOCADO_OWNER_PASSPHRASE_FILE"] = str(self.dir / "passphrase")
        c.type("avocado owner init --cloud google --own-route --region us-central1 --accept release/*-guest.txt --passphrase",
               "tofu -chdir=avocado-tofu init", "tofu -chdir=avocado-tofu apply")
        (self.dir / "avocado-data/policy.yaml").write_text(self.policy() + f"secrets: [{{secret: s, recipients: replica, value: {SECRET}}}]\n")
        said = self.refuses("--accept-firmware any", "All VMs show the same unexpected rtmr1, so the release's prediction is probably wrong")
        named = (r"VM (\d) at .* fails these rules:\n  rule measurement: rtmr1 is .*\n.* event 3 is the first that differs .*\n"
                 rf" +logged: +{hashlib.sha384(c.extra_event).hexdigest()}  EV_EFI_ACTION A new +\[2J action\n +expected: \w{{96}}  the partition table\n")
        self.assertEqual(re.findall(named, said), ["1", "2", "3"], said)
        self.assertNotRegex(said, "replace|\x1b")
        saved = self.dir / "avocado-data/diagnosis"
        self.assertEqual((saved / "vm2/event-log-tdx.bin").read_bytes(), (self.dir / "hw2/event-logs/tdx").read_bytes())
        explained = c.type(f"avocado policy explain avocado-data/policy.yaml --json --kind tdx --evidence {saved}/vm2/evidence.bin "
                           f"--collateral {saved}/vm2/collateral", code=None)
        self.assertTrue(json.loads(explained)["verifies"], explained)
        with self.assertRaisesRegex(urllib.error.HTTPError, "403"):
            urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=ssl._create_unverified_context())
                                        ).open(f"https://{c.address(1)}:7000/v1/event-logs", timeout=60)

        c.power_off(3)
        shutil.copy(self.dir / "avocado-data/owner.key", saved / "vm1")
        (saved / "vm3/event-log-tpm.bin").symlink_to(self.dir / "avocado-data/recovery.key")
        c.type("avocado owner diagnose")
        files = self.packed()
        self.assertLessEqual({"guest.txt", *(f"vm{n}/{name}" for n in (1, 2, 3) for name in ("evidence.bin", "event-log-tdx.bin", "findings.json"))}, set(files))
        self.assertEqual([vm["status"] for vm in json.loads(files["summary.json"])["vms"]], ["AUTH", "AUTH", "UNAVAILABLE"])
        self.assert_no_secret()

    def test_every_rule_of_every_vm_is_listed_and_the_advised_replacement_works(self):
        c = self.open("azure", "snp+azure")
        c.type("avocado owner init --cloud azure --own-route --region westeurope --accept release/*-guest.txt", "tofu -chdir=avocado-tofu init")
        c.boot(1)
        c.amd_versions = (84, 27)
        c.boot(2, release="new")
        c.extra_event = b"measured"
        c.change_log = lambda log: log.replace(*(hashlib.sha256(event).digest() for event in (b"measured", b"logged")))
        c.boot(3)
        told = json.loads(c.type("avocado owner bootstrap --json", code=REFUSED))
        first, second, third = ({f["found"].split()[0]: f for f in vm["failures"]} for vm in told["vms"])
        self.assertEqual((first, set(second), set(third)), ({}, {"pcr4", "pcr9", "pcr11", "microcode", "launch_microcode"},
                                                            {"pcr4", "microcode", "launch_microcode"}))
        self.assertEqual([second[name]["expected"][66:] for name in ("pcr4", "pcr9", "pcr11")],
                         ["the unified kernel image", "the kernel's command line", ".cmdline"])
        self.assertIn("release=new avocado_role=host", second["pcr9"]["logged"])
        self.assertIn("does not reproduce", third["pcr4"]["finding"])
        self.assertNotIn("logged", third["pcr4"])
        self.assertEqual(re.findall("owner replace (.)|prediction", " ".join(told["advice"])), ["2", "3"])

        self.assertIn("VM 2 has not booted an accepted image", c.type("avocado owner replace 2 3", code=REFUSED))
        c.extra_event, c.amd_versions = None, (86, 27)
        c.type("avocado owner replace 2 3")
        shutil.copytree(self.dir / "avocado-data", self.dir / "old-copy")
        self.bootstrap()
        self.assertIn("belongs to a cluster", c.type("avocado owner replace --dir old-copy", code=REFUSED))
        self.assertEqual([n for n, _ in c.boots[3:]], [2, 2, 3])
        c.type("avocado owner diagnose")
        self.assert_no_secret(self.password.encode())


class Silent(DiagnosisCase):
    def test_a_missing_route_is_told_from_a_vm_that_has_not_booted(self):
        c = self.open("azure", "snp+azure")
        ip(f"address delete {c.address(2)}/32 dev lo")
        for cloud, region, console in (("azure", "westeurope", "az vm boot-diagnostics get-boot-log -g shop -n shop-1"),
                                       ("google", "us-central1 --project p-1", "get-serial-port-output shop-1 --zone us-central1-a --project p-1")):
            c.type(f"avocado owner init --cloud {cloud} --own-route --region {region} --accept release/*-guest.txt --dir {cloud} --tofu-dir {cloud}-tofu",
                   f"sed -i '/^module/a name = \"shop\"' {cloud}-tofu/main.tf")
            said = c.type(f"avocado owner bootstrap --dir {cloud} --timeout 0.1", code=UNAVAILABLE)
            self.assertRegex(said, f"(?m)^VM 1 at .* refuses the connection, so the route works.*{console}' shows its console")
            self.assertRegex(said, "(?m)^VM 2 at .* cannot be reached .* no route to it.*shop-2")
            self.assertIn("the route to their network works", said)
        c.type("avocado owner init --cloud aws --allow-milan --region us-east-2 --accept release/*-guest.txt")
        said = c.type("avocado owner bootstrap --timeout 0.1", code=UNAVAILABLE)
        self.assertRegex(said, r"(?s)aws ec2 get-console-output .*Values=10\.77\.3\.11 .*No VM can be reached")


@LONG
class Long(DiagnosisCase):
    def test_dropped_packets_are_a_fault_of_the_route(self):
        c = self.open("google", "tdx")
        c.type("avocado owner init --cloud google --own-route --region us-central1 --accept release/*-guest.txt")
        full = self.enterContext(socket.create_server((c.address(1), 7000), backlog=0))
        self.enterContext(socket.create_connection(full.getsockname(), 60))  # Linux drops all further requests.
        self.enterContext(socket.create_server((c.address(2), 7000)))  # as a tunnel whose own attempt hangs
        self.assertEqual(re.findall(r"(?m)^VM (.) .* cannot be reached \(Connection timed out", c.type("avocado owner diagnose")), ["1", "2"])

    def test_a_list_without_events_and_an_upgrade_before_the_bootstrap(self):
        c = self.open("google", "tdx")
        c.publish()
        listed = self.dir / "release/avocado-1-guest.txt"
        listed.write_text(re.sub("(?m)^#.*\n", "", listed.read_text()))
        c.type("avocado owner init --cloud google --own-route --region us-central1 --accept release/*-guest.txt", "tofu -chdir=avocado-tofu init")
        c.boot(1, 2, 3, release="new")
        self.assertRegex(self.refuses("", "does not have the image's events"), r"\w{96}  EV_EFI_ACTION the unified kernel image")
        c.broken_release = "new"
        c.boot(2, release="new")
        c.broken_release = None
        c.type("avocado owner upgrade new/*-guest.txt")
        self.assertEqual(c.boots[4:], [(2, "new")])
        self.bootstrap()
