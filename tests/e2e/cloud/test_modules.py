# SPDX-License-Identifier: Apache-2.0
"""The modules for Azure and Google, as a release packs them, under `tofu test` with mocked clouds.

A mock does not know which changes make a provider replace or stop a resource. So these tests demand that a VM or a disk
does not change at all."""

import json
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

import tofu
from tofu import block

ADDRESSES = ["10.78.0.11", "10.78.0.12", "10.78.0.13"]
LAYOUT = "terraform_data.layout"


def plan(name, /, *lines, **variables):
    return block(f'run "{name}"', "command = plan", *lines, block("variables", **variables))


def refused(name, by, /, *lines, **variables):
    return plan(name, f"expect_failures = [{by}]", *lines, **variables)


def invalid(name, /, **variables):
    """Each of the variables must be refused."""
    return refused(name, ", ".join(f"var.{variable}" for variable in variables), **variables)


def changes(planned):
    return {c["address"]: c["change"] for c in planned["resource_changes"] if c["mode"] == "managed" and c["change"]["actions"] != ["no-op"]}


class Modules(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="avocado-test-")))
        tofu.pack_modules(self.dir / "modules.tar.gz")
        subprocess.run(["tar", "-xf", "modules.tar.gz"], cwd=self.dir, check=True)

    def file(self, name):
        (self.dir / name).write_text(name)
        return str(self.dir / name)

    def check_life(self, cloud, variables, upgrade, new_image, subnet_id, peer_network_id, destructive, refusals, later=()):
        """Checks what both modules promise. Returns the changes of each plan."""
        folder, vm = self.dir / cloud, tofu.VM[cloud]
        upgrade = upgrade | {"extra_settings": {"threads": "2"}, "owner": "b" * 64}
        tofu.init(folder)
        self.assertEqual(json.loads(tofu.tofu(folder, "validate", "-json"))["diagnostics"], [])
        results = tofu.test(
            folder, cloud, block("variables", owner="a" * 64, addresses=ADDRESSES, load_balancer_address="10.78.0.100", **variables),
            *refusals,
            refused("outside_the_subnet", LAYOUT, subnet_id=subnet_id, load_balancer_address="10.79.0.100"),
            plan("existing", subnet_id=subnet_id, backup_bucket="mybackups"),
            block('run "create"'),
            plan("upgrade", new_image, **upgrade),
            plan("replace", new_image, block("plan_options", f"replace = [{vm}[1]]"), **upgrade),
            plan("grow", disk_gb=128, peer_network_id=peer_network_id, client_cidrs=["10.1.0.0/16"], backup_bucket="mybackups"),
            refused("destructive", LAYOUT, **destructive),
            *later)
        plans = {name: changes(result) for name, result in results.items() if "resource_changes" in result}

        self.assertEqual([a for a in plans["existing"] if re.search(r"network\.|subnet|outbound", a)], [])
        vms = [plans["existing"][f"{vm}[{i}]"]["after"] for i in range(3)]
        self.assertEqual(len({v["zone"] for v in vms}), 3)
        self.assertIn(b"\ncas=10.78.0.11:7000,10.78.0.12:7000,10.78.0.13:7000\n", tofu.user_data_of(vms[0]))

        self.assertEqual([a.split(".")[1] for a in plans["upgrade"]], ["guest", "guest"], list(plans["upgrade"]))
        replaced = plans["replace"][f"{vm}[1]"]
        self.assertEqual(replaced["actions"], ["delete", "create"])
        self.assertIn(b"\nthreads=2\n", tofu.user_data_of(replaced["after"]))
        self.assertIn("/images/new", json.dumps(replaced["after"]))
        self.assertIn(upgrade["machine_type"], replaced["after"].values())

        self.assertEqual([a for a in plans["grow"] if ".vm[" in a], [])
        disks = [change for address, change in plans["grow"].items() if "disk.data" in address]
        self.assertEqual([[new for key, new in d["after"].items() if new != d["before"][key]] for d in disks], [[128]] * 3)
        return plans

    def test_format(self):
        tofu.tofu(self.dir, "fmt", "-check", "-recursive")

    def test_azure(self):
        no_zones = block("override_data", "target = data.azurerm_location.region", values={"zone_mappings": []})
        plans = self.check_life(
            "azure", {"tee": "snp", "region": "westeurope", "image_file": self.file("old.vhd")},
            upgrade={"image_file": self.file("new.vhd"), "machine_type": "Standard_EC8as_v5"},
            new_image=block("override_resource", "target = azurerm_shared_image_version.guest",
                            values={"id": tofu.AZURE + "Compute/galleries/x/images/new/versions/1.0.0"}),
            subnet_id=tofu.AZURE + tofu.AZURE_IDS["subnet"], peer_network_id=tofu.AZURE + tofu.AZURE_IDS["virtual_network"],
            destructive={"zones": ["3", "2", "1"]},
            refusals=[invalid("mistakes", machine_type="Standard_DC4ads_v5", zones=["1", "1", "2"], image_file="missing.vhd",
                              backup_bucket="my-backups", subnet_id="vms", region="West Europe"),
                      refused("other_tee", "var.machine_type", tee="tdx", machine_type="Standard_DC4as_v5"),
                      refused("other_subscription", "azurerm_virtual_network_peering.from_peer",
                              peer_network_id=(tofu.AZURE + tofu.AZURE_IDS["virtual_network"]).replace("1/", "2/", 1)),
                      refused("no_zones", "data.azurerm_location.region", no_zones)])
        self.assertLessEqual(plans["replace"].keys() - plans["upgrade"].keys(),
                             {"azurerm_linux_virtual_machine.vm[1]", "azurerm_virtual_machine_data_disk_attachment.data[1]"})
        self.assertIs(plans["existing"]["module.bucket[0].azurerm_storage_account.backups"]["after"]["shared_access_key_enabled"], False)
        identity = f"\nidentity={tofu.UUID}\n".encode()
        self.assertIn(identity, tofu.user_data_of(plans["existing"][f"{tofu.VM['azure']}[0]"]["after"]))

    def test_google(self):
        not_offered = block("override_data", "target = data.google_compute_machine_types.offered", values={"machine_types": []})
        plans = self.check_life(
            "google", {"region": "us-central1", "image_file": self.file("old.tar.gz"), "secure_boot_certificate_file": self.file("db.der")},
            upgrade={"image_file": self.file("new.tar.gz"), "machine_type": "c3-standard-8"},
            new_image=block("override_resource", "target = google_compute_image.guest", values={"self_link": "global/images/new"}),
            subnet_id="projects/project/regions/us-central1/subnetworks/x", peer_network_id=tofu.GOOGLE_NETWORK,
            destructive={"disk_gb": 32},
            refusals=[invalid("mistakes", machine_type="n2d-standard-4", zones=["us-central1-a", "us-central1-b", "us-east1-c"],
                              addresses=[*ADDRESSES[:2], "10.78.0.256"], owner="abc", name="My cluster", disk_gb=10, admin_cidrs=[],
                              client_cidrs=["10.1.0.0"], subnet_cidr="10.78.0.0/30", extra_settings={"threads": "2\nrole=cas"}),
                      invalid("conflicts", load_balancer_address=ADDRESSES[0], extra_settings={"role": "cas"}, peer_network_id="default"),
                      invalid("jump_host", jump_host_user_key="-----BEGIN OPENSSH PRIVATE KEY-----", jump_host_cidrs=[], peer_vpn=True),
                      refused("no_host_key", "var.jump_host_key_file", jump_host_user_key="ssh-ed25519 AAAAC3"),
                      refused("reserved", LAYOUT, load_balancer_address="10.78.0.1"),
                      refused("not_offered", "data.google_compute_machine_types.offered", not_offered)],
            later=[plan("new_ids", block("override_resource", "target = google_compute_instance.vm", values={"instance_id": "2"})),
                   block('run "unprotect"', block("variables", deletion_protection=False))])
        self.assertEqual(plans["replace"].keys() - plans["upgrade"].keys(), {"google_compute_instance.vm[1]"})
        # A replaced VM must join the load balancer again. Unlike Google, the mock gives it a new id only when told to.
        self.assertEqual(plans["new_ids"]["google_compute_instance_group_membership.vm[1]"]["actions"], ["delete", "create"])
        self.assertEqual(plans["existing"]["terraform_data.deletion_protection"]["after"]["input"], True)
