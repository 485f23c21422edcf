# SPDX-License-Identifier: Apache-2.0
"""Processors whose firmware is below the policy, in a mock cloud (docs/operate/firmware.md).

A recording cannot answer a fresh nonce. So mock VMs report the recordings' versions, and the unchanged recordings are
then checked against the policy that the owner has accepted."""

import json
import re

from cluster import REFUSED
from test_cloud_pages import LONG, OF_THE_IMAGE, PageCase, missed_rules

OF_AMD = {"snp_min", "microcode_min", "launch_snp_min", "launch_microcode_min"}


class FirmwareCase(PageCase):
    def offered(self, said):
        return re.search(r"(?m)^  (--accept-firmware \S+)$", said)[1]

    def all_vote(self):
        self.eventually("all VMs vote", lambda: json.loads(self.cloud.type("avocado quorum --json", code=None)).get("cas_voters_live") == 3, 120)


class Amd(FirmwareCase):
    def boot_like(self, n, product, missed):
        """Boots a VM with the versions that a refused recording has."""
        self.assertLessEqual(OF_AMD, set(missed))
        self.cloud.amd_product = product
        self.cloud.amd_versions = [int(missed[key].split()[-1]) for key in ("microcode_min", "snp_min")]
        self.cloud.boot(n)

    def test_azure_starts_on_its_recorded_firmware_and_moves_to_an_older_host(self):
        def missed(name):
            return missed_rules(self, "snp", f"azure/snp-{name}/evidence.bin", f"snp/microsoft-{name[:5]}-v3",
                                f"azure/snp-{name}", at="2026-09-01T00:00:00Z")

        c, recordings = self.open("azure", "snp+azure"), ("milan", "milan-user-data", "genoa")
        c.type("avocado owner init --cloud azure --own-route --allow-milan --region westeurope --accept release/*-guest.txt")
        for n, name in enumerate(recordings, 1):
            self.boot_like(n, name[:5].title(), missed(name))
        said = self.refuses("", "repeat this on a terminal")
        self.assertRegex(said, r"VM 2, BELOW YOUR POLICY: Milan, .* snp 24, microcode 219\n"
                               r" +lacks the fixes of AMD-SB-3020, AMD-SB-3027, AMD-SB-3030, AMD-SB-3034, AMD-SB-3045, "
                               r"AMD-SB-3059, AMD-SB-3061\n")
        option = self.offered(said)
        self.assertIn("Milan:snp=24,Milan:microcode=219,Genoa:snp=23,Genoa:microcode=84,", option)
        self.refuses(option.replace("snp=23", "snp=24") + ",any", "Not accepted: Genoa:snp=23 of VM 3")
        self.assertEqual(self.refuses("", "you have not accepted", answers="n").count("[y/N]"), 1)
        said = self.bootstrap(f"avocado owner bootstrap {option}")
        self.assertNotIn("[y/N]", said)
        self.assertIn("MILAN ACCEPTED", said)

        self.assertEqual([set(missed(name)) - OF_THE_IMAGE for name in recordings], [set()] * 3)
        self.assertIn("pcr4", missed("milan"))
        told = self.verify()
        for role in told["admission"]["roles"].values():
            self.assertEqual({name: (m["snp_min"], m["microcode_min"]) for name, m in role["evidence"]["snp"]["products"].items()},
                             {"Milan": (24, 219), "Genoa": (23, 84), "Turin": (4, 81)})
        self.assertIn("without the fixes of AMD-SB-3020, AMD-SB-3027", told["policy_old_firmware"])
        self.assertNotIn("emergency_until", told)
        self.assertIn("AMD-SB-3045", told["policy_milan"])
        self.status_says("MILAN ACCEPTED")
        self.status_says("without the fixes of AMD-SB-3020, AMD-SB-3027")

        c.amd_product, c.amd_versions, c.has_alias_check = "Milan", (209, 22), False
        c.boot(2)
        self.status_says("'avocado owner firmware' shows each VM's versions")
        refusal = json.loads(c.type("avocado owner firmware --json --timeout 60", code=REFUSED))
        self.assertEqual(refusal["accept_firmware"], "Milan:snp=22,Milan:microcode=209,no-alias-check")
        said = c.type("avocado owner firmware --timeout 60", answers="y")
        self.assertIn("an emergency admits this firmware for 28 days", said)
        self.assertIn("lacks the fixes of AMD-SB-3015", said)
        self.all_vote()
        self.status_says("FIRMWARE UNDER EMERGENCY")
        self.assertIn("emergency_until", self.verify())
        extended = json.loads(c.type("avocado owner emergency --for 30d --reason late --json"))["rules"]["cas_evidence"]["snp"]
        self.assertEqual((extended["platform_required"], extended["products"]["Milan"]["snp_min"]), (["waived"], 22))

    def test_no_answer_admits_a_milan_that_the_policy_does_not_name(self):
        c = self.open("azure", "snp+azure")
        c.type("avocado owner init --cloud azure --own-route --region westeurope --accept release/*-guest.txt")
        c.boot(1, 2)
        c.amd_product, c.amd_versions = "Milan", (222, 31)
        c.boot(3)
        self.refuses("--accept-firmware any,Milan:snp=0", "VM 3 has a processor that the policy's `products` do not name")

    def test_aws_whose_recording_has_no_tpm(self):
        def missed():
            return missed_rules(self, "snp", "snp/trustee-vlek-milan-v3/report.bin", "snp/trustee-vlek-milan-v3")

        c = self.open("aws", "snp+host")
        c.type("avocado owner init --cloud aws --allow-milan --region us-east-2 --accept release/*-guest.txt")
        c.uploaded = "release"
        for n in (1, 2, 3):
            self.boot_like(n, "Milan", missed())
        c.type("avocado owner firmware --timeout 120", answers="y")
        self.assertEqual([key for key in missed() if not key.startswith(("pcr", "vtpm"))], [])


@LONG
class Intel(FirmwareCase):
    def setUp(self):
        self.open("google", "tdx").publish()

    def test_the_bootstrap_declares_an_emergency_that_verify_reports(self):
        c = self.cloud
        c.intel_svn = 4
        self.create()
        said = self.refuses("--accept-firmware any", "Not accepted: OutOfDate of VM 1")
        self.assertRegex(said, r"VM 3, BELOW YOUR POLICY: rated OutOfDate .*\n +lacks the fixes of INTEL-SA-09999\n")
        said = self.bootstrap(f"avocado owner bootstrap {self.offered(said)}")
        self.status_says("FIRMWARE UNDER EMERGENCY")
        self.assertIn("--allow-emergency", self.verify(code=REFUSED)["error"])
        rules = self.verify("--allow-emergency")["admission"]["roles"]["replica"]
        self.assertEqual([rules[key]["tdx"]["tcb_statuses"] for key in ("evidence", "emergency")], [["UpToDate"], ["UpToDate", "OutOfDate"]])
        self.assertEqual(rules["emergency"]["tdx"]["advisories_allowed"], ["INTEL-SA-09999"])
        self.assertIn("EMERGENCY", c.type(re.search("avocado verify .*", said)[0].replace("MEASUREMENTS", "release/*.txt")))

    def test_an_upgrade_asks_once(self):
        self.create()
        self.bootstrap()
        self.cloud.intel_svn = 4
        self.assertEqual(self.cloud.type("avocado owner upgrade new/*-guest.txt", answers="y").count("[y/N]"), 1)
        self.serves()

    def test_a_replacement_asks(self):
        c = self.cloud
        self.create()
        self.bootstrap()
        c.intel_svn = 4
        option = self.offered(c.type("avocado owner replace 2", code=REFUSED))
        self.assertEqual(option, "--accept-firmware OutOfDate,INTEL-SA-09999")
        c.type(f"avocado owner replace 2 {option}")
        self.serves()

    def test_a_recovery_asks(self):
        c = self.cloud
        self.create()
        self.bootstrap()
        c.power_off(1, 2, 3)
        c.intel_svn = 4
        c.boot(1, 2, 3)
        refusal = json.loads(c.type("avocado recover --json", code=REFUSED))
        c.type(f"avocado recover --accept-firmware {refusal['accept_firmware']}")
        self.serves()
        self.status_says("FIRMWARE UNDER EMERGENCY")
