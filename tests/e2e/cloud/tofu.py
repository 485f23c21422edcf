# SPDX-License-Identifier: Apache-2.0
"""Runs OpenTofu on the modules of packaging/terraform. The real providers supply the schemas and validate each resource,
and `tofu test` mocks the clouds. Every command runs in a network namespace without any link."""

import base64
import json
import os
import runpy
import shutil
import subprocess
import tempfile
import unittest
from dataclasses import dataclass
from pathlib import Path

import conda

PACKAGING = Path(__file__).resolve().parents[3] / "packaging"
VM = {"azure": "azurerm_linux_virtual_machine.vm", "google": "google_compute_instance.vm"}
PROVIDER = {"azure": "azurerm", "google": "google"}
UUID = "00000000-0000-0000-0000-000000000001"
AZURE = f"/subscriptions/{UUID}/resourceGroups/g/providers/Microsoft."
AZURE_IDS = {
    "lb": "Network/loadBalancers/x",
    "lb_backend_address_pool": "Network/loadBalancers/x/backendAddressPools/x",
    "lb_probe": "Network/loadBalancers/x/probes/x",
    "linux_virtual_machine": "Compute/virtualMachines/x",
    "managed_disk": "Compute/disks/x",
    "nat_gateway": "Network/natGateways/x",
    "network_interface": "Network/networkInterfaces/x",
    "network_security_group": "Network/networkSecurityGroups/x",
    "public_ip": "Network/publicIPAddresses/x",
    "shared_image_version": "Compute/galleries/x/images/x/versions/1.0.0",
    "storage_account": "Storage/storageAccounts/account",
    "storage_container": "Storage/storageAccounts/account/blobServices/default/containers/backups",
    "subnet": "Network/virtualNetworks/x/subnets/x",
    "virtual_network": "Network/virtualNetworks/x",
}
GOOGLE_NETWORK = "projects/project/global/networks/x"
MACHINE_TYPE = dict.fromkeys(("accelerators", "bundled_local_ssds", "deprecated", "description", "guest_cpus", "is_shared_cpus", "memory_mb",
                              "maximum_persistent_disks", "maximum_persistent_disks_size_gb", "name", "self_link"))
# What the clouds would answer, where a random value would not pass the providers' validation.
RESOURCES = {
    "azure": {name: {"id": AZURE + path} for name, path in AZURE_IDS.items()} | {
        "storage_blob": {"url": "https://images.invalid/guest.vhd"},
        "user_assigned_identity": {"id": AZURE + "ManagedIdentity/userAssignedIdentities/x", "principal_id": UUID, "client_id": UUID}},
    "google": {"service_account": {"email": "vms@project.invalid", "unique_id": "1"}, "compute_network": {"self_link": GOOGLE_NETWORK}},
}
DATA = {
    "azure": {"client_config": {"object_id": UUID, "subscription_id": UUID}, "subnet": {"address_prefixes": ["10.78.0.0/24"]},
              "location": {"zone_mappings": [{"logical_zone": zone, "physical_zone": zone} for zone in "123"]}},
    "google": {"compute_machine_types": {"machine_types": [MACHINE_TYPE]},
               "compute_subnetwork": {"ip_cidr_range": "10.78.0.0/24", "network": GOOGLE_NETWORK}},
}


def pack_modules(archive):
    """Writes the modules as a release has them."""
    runpy.run_path(str(PACKAGING / "guest/publish"))["pack_modules"](archive)


def installation():
    return conda.programs("opentofu=1.11", "terraform-provider-azurerm=4.74", "terraform-provider-google=7.33").parent


def tofu(folder, *arguments):
    """Returns the output of a command, which must succeed."""
    isolated = ["unshare", "--net", *([] if os.geteuid() == 0 else ["--map-root-user"])]
    if subprocess.run([*isolated, "true"], capture_output=True).returncode != 0:
        raise unittest.SkipTest("tofu runs only in a network namespace, which takes root")
    environment = {"PATH": os.environ["PATH"], "HOME": str(folder), "TF_CLI_CONFIG_FILE": os.devnull, "GOGC": "400"}
    done = subprocess.run([*isolated, installation() / "bin/tofu", *arguments, "-no-color"], cwd=folder, env=environment,
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=900)
    assert done.returncode == 0, "\n".join(line[:1200] for line in (done.stdout + done.stderr).splitlines() if '"@level":"info"' not in line)
    return done.stdout


def link_plugins(plugins):
    """conda-forge files the providers under Terraform's registry, and OpenTofu looks under its own."""
    plugins.mkdir()
    shutil.copytree(installation() / "plugins/registry.terraform.io", plugins / "registry.opentofu.org", copy_function=os.symlink)
    return plugins


def init(folder):
    tofu(folder, "init", f"-plugin-dir={link_plugins(folder / '.plugins')}")


def block(head, *lines, **values):
    """JSON values are valid in HCL."""
    return "\n".join([head + " {", *lines, *(f"{name} = {json.dumps(value)}" for name, value in values.items()), "}\n"])


def test(folder, cloud, *blocks):
    """Runs the blocks as a test file against a mocked cloud. Returns the plan or state of each run by its name."""
    mocks = [block(f'{kind} "{PROVIDER[cloud]}_{name}"', defaults=defaults)
             for kind, table in (("mock_resource", RESOURCES), ("mock_data", DATA)) for name, defaults in table[cloud].items()]
    (folder / "mocked.tftest.hcl").write_text(block(f'mock_provider "{PROVIDER[cloud]}"', *mocks) + "".join(blocks))
    results = {}
    for message in map(json.loads, tofu(folder, "test", "-json", "-verbose").splitlines()):
        if message["type"] in ("test_plan", "test_state"):
            results[message["@testrun"]] = {key: value for key, value in message[message["type"]].items() if key != "provider_schemas"}
    return results


def user_data_of(vm):
    return base64.b64decode(vm["user_data"]) if "user_data" in vm else vm["metadata"]["user-data"].encode()


@dataclass
class Plan:
    user_data: list  # The bytes that each VM gets.
    text: str  # All values that the state would have, sensitive ones too, as JSON.


def plan(root, cloud, extra_settings=None):
    """Plans a copy of the root configuration in the folder `root`, whose module is called avocado."""
    with tempfile.TemporaryDirectory(prefix="avocado-tofu-") as work:
        folder = shutil.copytree(root, Path(work) / "root")
        if extra_settings:
            (folder / "test_override.tf").write_text(block('module "avocado"', extra_settings=extra_settings))
        init(folder)
        planned = test(folder, cloud, block('run "plan"', "command = plan"))["plan"]
    resources = {change["address"]: change["change"]["after"] for change in planned["resource_changes"]}
    return Plan([user_data_of(resources[f"module.avocado.{VM[cloud]}[{i}]"]) for i in range(3)], json.dumps(planned))
