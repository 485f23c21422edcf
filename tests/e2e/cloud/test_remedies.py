# SPDX-License-Identifier: Apache-2.0
"""The remedies of docs/operate/clouds/modules.md, with OpenTofu and the real providers against a stand-in for the clouds' APIs.

This shows which requests the providers send, and in which order. It cannot show that a cloud would accept them. VMs run only in
the test of `owner upgrade`, on the mock hardware of cloud_pages.py."""

import base64
import json
import os
import re
import shlex
import subprocess
import tempfile
import unittest
from pathlib import Path

import api_stand_in
import tofu
from api_stand_in import DYNAMIC_ADDRESS, PUBLIC_ADDRESS, UUID
from cluster import BUILD, OK, REFUSED, ROOT, UNAVAILABLE, Case
from test_cloud_pages import HAS_TOOLS, LONG, NEEDS_TOOLS

if HAS_TOOLS:
    from cloud_pages import Cloud, make_release

RELEASE_0_6 = "904386db"
LIFT = "-replace=module.avocado.terraform_data.layout"
NAMES = ["avocado-1", "avocado-2", "avocado-3"]


class Remedies:
    maxDiff = None

    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="avocado-test-")))
        home = tofu.installation()
        self.cloud = Cloud(self, self.dir, self.CLOUD, self.EVIDENCE)  # This enters a network namespace.
        self.api = self.API()
        self.env = api_stand_in.serve(self, self.api, self.dir)
        self.env |= {"PATH": f"{home / 'bin'}:{os.environ['PATH']}", "GOGC": "400", "TF_CLI_ARGS": "-no-color",
                     "TF_CLI_ARGS_init": f"-plugin-dir={tofu.link_plugins(self.dir / 'plugins')}"}
        self.main = self.dir / "avocado-tofu/main.tf"

    def release(self, version):
        folder = make_release(self.dir / version).parent
        (folder / "avocado-1-guest-azure.vhd").write_text(version.ljust(1024))
        tofu.pack_modules(folder / "avocado-1-terraform.tar.gz")
        for file in list(folder.iterdir()):
            file.rename(folder / file.name.replace("-1-", f"-{version}-"))
        return folder / f"avocado-{version}-guest.txt"

    def call(self, *words, code=OK):
        done = subprocess.run(words, cwd=self.dir, env=self.env, text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=1800)
        self.assertEqual(done.returncode, code, f"{words}\n{done.stdout[-5000:]}")
        return done.stdout

    def tofu(self, *words, code=OK):
        return self.call("tofu", "-chdir=avocado-tofu", *words, code=code)

    def apply(self, *options, code=OK):
        return self.tofu("apply", "-auto-approve", *options, code=code)

    def owner(self, *words, code=OK):
        return self.call(BUILD / "avocado", "owner", *words, code=code)

    def init(self, listed, *options):
        self.owner("init", "--cloud", self.CLOUD, "--region", self.REGION, "--accept", listed, *options)
        self.tofu("init")

    def set(self, **variables):
        text = self.main.read_text()
        for name, value in variables.items():
            text = re.sub(rf"(?m)^  {name} +=.*\n", "", text)
            text = text.replace('module "avocado" {\n', f'module "avocado" {{\n  {name} = {json.dumps(value)}\n')
        self.main.write_text(text)

    def replace(self, number):
        """The command applies its plan, and then waits in vain for the VM."""
        before = self.vm_ids()
        self.owner("replace", str(number), "--timeout", "1", code=UNAVAILABLE)
        self.assertEqual([name for name, now in self.vm_ids().items() if now != before[name]], [f"avocado-{number}"])
        self.assertEqual([path for path in self.api.stops if not path.endswith(f"avocado-{number}")], [])
        self.api.stops.clear()

    def destroy(self):
        self.assertIn("prevent_destroy", self.tofu("destroy", "-auto-approve", code=1))
        self.permit_destruction()
        self.tofu("state", "rm", "module.avocado.module.bucket")
        self.tofu("destroy", "-auto-approve")
        self.assertEqual((self.vm_ids(), self.disk_sizes()), ({}, {}))
        self.check_only_backups_remain()

    def test_from_a_full_zone_to_destroy(self):
        self.call("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "key")
        self.init(self.release("0.7.0"), "--jump-host", "key.pub", "--jump-host-from", "198.51.100.0/24",
                  "--peer-network", self.make_peer(), "--peer-vpn")
        self.env["AVOCADO_JUMP_HOST"] = "no"

        self.api.full_zones = {self.FULL_ZONE}
        self.assertIn(self.NO_CAPACITY, self.apply(code=1))
        self.set(zones=self.ZONES)
        self.assertIn(LIFT, "".join(self.apply(code=1).split()))
        self.apply(LIFT)
        self.assertEqual(self.zones(), self.ZONES)
        self.assertEqual(list(self.disk_sizes().values()), [64] * 3)
        self.owner("settings")
        self.assertEqual(json.loads((self.dir / "avocado-data/machine.json").read_text())["zones"], self.ZONES)
        self.assertEqual(json.loads(self.tofu("output", "-json"))["avocado"]["value"]["jump_host"]["address"], PUBLIC_ADDRESS)
        self.check_network()

        self.set(disk_gb=128, machine_type=self.LARGER)
        self.replace(2)
        self.assertEqual(list(self.disk_sizes().values()), [128] * 3)

        vms = self.vm_ids()
        self.set(tags={"team": "a"})
        self.assertIn("which may stop that VM", self.owner("replace", "1", code=REFUSED))
        self.set(tags={}, disk_gb=256)
        self.apply()
        self.set(disk_gb=128)
        self.check_no_shrinking()
        self.set(disk_gb=256)
        self.assertEqual((self.vm_ids(), self.api.stops, list(self.disk_sizes().values())), (vms, [], [256] * 3))
        self.destroy()

    def run_vms_of_the_api(self):
        """Makes the owner's tofu the real one. After each apply, the VMs that the API has created boot on mock hardware."""
        c, known = self.cloud, {}

        def boot_new_vms(_line):
            now = self.vm_ids()
            c.boot(*(n for n, name in enumerate(NAMES, 1) if now[name] != known.get(name)))
            known.update(now)
            return ""

        c.tofu = boot_new_vms
        (self.dir / "stub").mkdir()
        stub = (self.dir / "bin/tofu").rename(self.dir / "stub/tofu")
        real = shlex.join(["env", "-i", *(f"{name}={value}" for name, value in self.env.items()), "tofu"])
        (self.dir / "bin/tofu").write_text(f'#!/bin/sh -e\n{real} "$@"\n[ "$2" != apply ] || {stub} "$@"\n')
        (self.dir / "bin/tofu").chmod(0o755)

    def test_owner_upgrade_of_a_running_cluster(self):
        c = self.cloud
        self.run_vms_of_the_api()
        c.publish()
        old, new = self.release("0.7.0"), self.release("0.8.0")
        c.type(f"avocado owner init --cloud {self.CLOUD} --region {self.REGION} --accept {old} --own-route",
               "tofu -chdir=avocado-tofu init", "tofu -chdir=avocado-tofu apply -auto-approve")
        c.type("avocado owner bootstrap", "avocado put greeting hello --timeout 60", answers="y")
        images, disks = self.images(), self.disks()

        c.type(f"avocado owner upgrade {new}")
        self.assertEqual(c.boots[3:], [(n, "0.8.0") for n in (1, 2, 3)])
        self.assertEqual(len(set(self.images()) - set(images)), 1)
        self.assertFalse(set(self.images()) & set(images))
        self.assertEqual(self.disks(), disks)
        self.assertEqual(c.type("avocado get greeting --timeout 60").strip(), "hello")
        self.assertIn("No changes.", self.tofu("plan"))

    def test_upgrade_from_0_6(self):
        old = self.release("0.6.0")
        source = subprocess.run(["git", "-C", ROOT, "archive", f"{RELEASE_0_6}:packaging/terraform"], capture_output=True)
        if source.returncode != 0:
            self.skipTest("needs the history of git")
        (self.dir / "modules").mkdir()
        subprocess.run(["tar", "-xC", self.dir / "modules"], input=source.stdout, check=True)
        self.call("tar", "-czhf", old.with_name("avocado-0.6.0-terraform.tar.gz"), "--hard-dereference", "-C", "modules", self.CLOUD)
        self.init(old, "--own-route")
        self.apply()
        vms = self.vm_ids()

        # As `owner upgrade` does: it changes the paths, uploads the image, and replaces one VM at a time.
        self.release("0.7.0")
        self.main.write_text(self.main.read_text().replace("0.6.0", "0.7.0"))
        self.tofu("init")
        self.assertNotRegex(self.apply(), r"\.vm\[\d\] (will|must) be")
        self.assertEqual((self.vm_ids(), self.api.stops), (vms, []))
        self.replace(1)
        images = self.images()
        self.assertNotEqual(images[0], images[1])
        self.assertEqual((images[1], list(self.disk_sizes().values())), (images[2], [64] * 3))
        self.check_upgraded()


@LONG
@NEEDS_TOOLS
@unittest.skipUnless(os.geteuid() == 0, "a network namespace takes root")
class Google(Remedies, Case):
    API, CLOUD, REGION, LARGER = api_stand_in.Google, "google", "us-central1", "c3-standard-8"
    EVIDENCE = "tdx"
    FULL_ZONE, NO_CAPACITY = "us-central1-c", "ZONE_RESOURCE_POOL_EXHAUSTED"
    ZONES = ["us-central1-a", "us-central1-b", "us-central1-f"]
    PEER = "projects/hub-project/global/networks/hub"

    def vms(self):
        return {vm["name"]: vm for vm in self.api.all("instances").values()}

    def vm_ids(self):
        return {name: vm["id"] for name, vm in self.vms().items()}

    def zones(self):
        return [self.vms()[name]["zone"].split("/")[-1] for name in NAMES]

    def disks(self):
        return {path: disk["id"] for path, disk in self.api.all("disks").items() if path.endswith("-data")}

    def disk_sizes(self):
        return {path: int(disk["sizeGb"]) for path, disk in self.api.all("disks").items() if path.endswith("-data")}

    def images(self):
        return [disk["sourceImage"] for name in NAMES for disk in self.api.all("disks").values() if disk["name"] == name]

    def make_peer(self):
        self.api.insert("projects/hub-project/global/networks", {"name": "hub"})
        return self.PEER

    def check_network(self):
        (from_peer,), (to_peer,) = (self.api.things[path]["peerings"] for path in (self.PEER, "projects/my-project/global/networks/avocado"))
        self.assertEqual((from_peer["exportCustomRoutes"], to_peer["importCustomRoutes"]), (True, True))
        rules = {rule["name"]: rule for rule in self.api.all("firewalls").values()}
        self.assertEqual(rules["avocado-jump-ssh"]["sourceRanges"], ["198.51.100.0/24"])
        self.assertEqual(rules["avocado-jump-host"]["sourceRanges"], [f"{DYNAMIC_ADDRESS}/32"])
        for name in "avocado-jump-host", "avocado-jump-vms":
            self.assertIn({"IPProtocol": "udp", "ports": ["7101-7164"]}, rules[name]["allowed"])
        self.assertEqual((rules["avocado-jump-others-out"]["direction"], rules["avocado-jump-others-out"]["denied"][0]["IPProtocol"]), ("EGRESS", "all"))
        self.assertFalse(self.vms()["avocado-jump"].get("serviceAccounts"))

    def check_no_shrinking(self):
        disks = {path: disk["id"] for path, disk in self.api.all("disks").items()}
        self.assertIn("This would delete a data disk", self.apply(code=1))
        self.assertEqual({path: disk["id"] for path, disk in self.api.all("disks").items()}, disks)

    def check_upgraded(self):
        self.tofu("state", "rm", "module.avocado.module.bucket")
        self.assertIn("This would delete a data disk", self.tofu("destroy", "-auto-approve", code=1))
        self.assertEqual((len(self.vms()), len(self.disk_sizes()), len(self.api.all("forwardingRules"))), (3, 3, 1))

    def permit_destruction(self):
        self.set(deletion_protection=False)
        self.apply()

    def check_only_backups_remain(self):
        left = [path for path in self.api.things if "/operations/" not in path and not path.endswith("/iam") and path != self.PEER]
        self.assertRegex(" ".join(left), r"^/storage/v1/b/avocado[0-9a-f]{16}$")
        self.assertEqual(self.api.things[self.PEER]["peerings"], [])


@LONG
@NEEDS_TOOLS
@unittest.skipUnless(os.geteuid() == 0, "a network namespace takes root")
class Azure(Remedies, Case):
    API, CLOUD, REGION, LARGER = api_stand_in.Azure, "azure", "westeurope", "Standard_DC8as_v6"
    EVIDENCE = "snp+azure"
    FULL_ZONE, NO_CAPACITY, ZONES = "3", "SkuNotAvailable", ["1", "2", "4"]
    PEER = f"/subscriptions/{UUID[:-1]}2/resourceGroups/hub/providers/Microsoft.Network/virtualNetworks/hub"

    def vms(self):
        return self.api.all("virtualMachines")

    def vm_ids(self):
        return {name: vm["properties"]["vmId"] for name, vm in self.vms().items()}

    def zones(self):
        return [self.vms()[name]["zones"][0] for name in NAMES]

    def disks(self):
        return {name: disk["properties"]["uniqueId"] for name, disk in self.api.all("disks").items()}

    def disk_sizes(self):
        return {name: disk["properties"]["diskSizeGB"] for name, disk in self.api.all("disks").items()}

    def images(self):
        return [self.vms()[name]["properties"]["storageProfile"]["imageReference"]["id"] for name in NAMES]

    def make_peer(self):
        return self.PEER

    def check_network(self):
        peerings = self.api.all("virtualNetworkPeerings")
        self.assertEqual(peerings["avocado"]["id"], f"{self.PEER}/virtualNetworkPeerings/avocado")
        self.assertEqual((peerings["avocado"]["properties"]["allowGatewayTransit"], peerings["peer"]["properties"]["useRemoteGateways"]), (True, True))
        rules = {(name, rule["name"]): rule["properties"] for name, group in self.api.all("networkSecurityGroups").items()
                 for rule in group["properties"]["securityRules"]}
        self.assertEqual(rules["avocado-jump", "ssh"]["sourceAddressPrefixes"], ["198.51.100.0/24"])
        self.assertEqual(rules["avocado-vms", "jump-host-tcp"]["sourceAddressPrefixes"], [DYNAMIC_ADDRESS])
        for name in ("avocado-vms", "jump-host-udp"), ("avocado-jump", "vms-udp"):
            self.assertEqual([rules[name][key] for key in ("access", "protocol", "destinationPortRanges")], ["Allow", "Udp", ["7101-7164"]])
        self.assertEqual([rules["avocado-jump", "others-out"][key] for key in ("direction", "access", "protocol")], ["Outbound", "Deny", "*"])

    def check_no_shrinking(self):
        self.assertIn("Shrinking disks is not supported", self.apply(code=1))

    def check_upgraded(self):
        settings = [base64.b64decode(self.vms()[name]["properties"]["userData"]).decode() for name in NAMES]
        self.assertEqual([f"\nidentity={UUID}\n" in text for text in settings], [True, False, False])

    def permit_destruction(self):
        pass

    def check_only_backups_remain(self):
        self.assertEqual([path for path in self.api.things if "/resourcegroups/avocado-backups" not in path], [])
        self.assertEqual(len(self.api.all("storageAccounts")), 1)
