# SPDX-License-Identifier: Apache-2.0
"""The guest image builds reproducibly, and serves in each role in QEMU, with OVMF and swtpm and without a TEE."""

import json
import os
import shutil
import socket
import subprocess
import tempfile
import time
import unittest
from pathlib import Path
from unittest import mock

from cluster import BUILD, OK, Case, in_memory_unless_durable, run
from gateway import Connection, tls_context
from guest_roles import PROGRAMS, measurements
from guests import ROUTER, Site, address_of, tool

KERNEL = os.environ.get("AVOCADO_GUEST_KERNEL")
# An emulated boot takes a minute of a processor, and a busy machine gives each guest a few percent of one.
BOOT_S, PAUSE_S = 1800, 4
CAS, GATEWAY = (6, 7, 8), 9
PASSWORD = "a password for nobody else"
OTHER_PROGRAMS = ("avocado", "avocado-backup", "avocado-confine", "avocado-disk", "avocado-launcher", "avocado-lease",
                  "avocado-resolver")
CLOUDS = {1: "aws", 2: "google", 3: "azure"}


class GuestCase(Case):
    @classmethod
    def setUpClass(cls):
        cls.image = Path(cls.enterClassContext(tempfile.TemporaryDirectory()), "image")
        cls.built = tool("build", BUILD / "avocadod", os.path.abspath(KERNEL), cls.image, check=True).stdout
        cls.disk = cls.image / "disk.img"

    def setUp(self):
        # A system may prefer a curve that costs an emulated guest several times as much.
        self.enterContext(mock.patch.dict(os.environ, OPENSSL_CONF=os.devnull))
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.site = self.enterContext(Site(self.dir))
        self.expect(run("avocado", "attest", "found", self.dir / "sw"), OK)

    def settings(self, name, *words):
        self.expect(tool("settings", name, *words, "--software", "sw/platform", cwd=self.dir), OK)
        return self.dir / name

    def fail(self, msg=None):
        super().fail(f"{msg}\n{self.site.consoles()}")

    def eventually(self, what, check, seconds=BOOT_S):
        """With pauses, because each question costs the guests a TLS handshake."""
        super().eventually(what, lambda: check() or time.sleep(PAUSE_S), seconds)

    def says(self, guest, words):
        self.eventually(words, lambda: guest.qemu.poll() is not None or words in guest.console())
        self.assertIn(words, guest.console())

    def owner(self, *words):
        return run("avocado", *words, "--dir", self.dir / "owner", timeout=BOOT_S)

    def succeeds(self, command, *words):
        done = command(*words)
        if done.returncode != OK:
            self.fail(done)
        return done.stdout

    def joining(self):
        return "--cas", self.cas, "--cas-ca", "owner/ca.crt"

    def init(self, rules, *options, command="guests"):
        """Returns the setting `owner`."""
        (self.dir / "rules").write_text(f"version: 2\nsoftware:\n  mrenclave: [{measurements(BUILD)}]\n{rules}")
        self.expect(self.owner(command, "init", "--cas", self.cas, "--accept", self.dir / "rules", *in_memory_unless_durable(options),
                               "--software", self.dir / "sw/root/root_ca.pem", "--host-memory", "32M",
                               "--enclave-memory", "32M"), OK)
        return json.loads(self.owner("guests", "settings", "--json").stdout)["owner"]

    def client(self, *words):
        return run("avocado", "--cluster", self.dir / "owner/client.yaml", "--timeout", 50, *words, timeout=BOOT_S)

    def voters(self):
        done = self.owner("quorum", "--json")
        return json.loads(done.stdout or "{}").get("cas_members", [])

    def has_three_voters(self):
        def states():
            return [(member["live"], member["role"] in ("leader", "voter")) for member in self.voters()]
        self.eventually("three guests vote, and no other seat is left", lambda: states() == [(True, True)] * 3)

    def build_other_image(self):
        for name in OTHER_PROGRAMS:
            shutil.copy(BUILD / name, self.dir)
        for name in PROGRAMS:
            with open(shutil.copy(BUILD / name, self.dir), "ab") as program:
                program.write(b"\0")
        self.expect(tool("build", self.dir / "avocadod", os.path.abspath(KERNEL), self.dir / "new"), OK)
        return self.dir / "new"

    def pcr_rules(self):
        self.measured = json.loads(run("avocado", "measure", "--json", self.disk).stdout)["files"][0]
        return "  vtpm: host\n" + "".join(f"  {name}: [{', '.join(values)}]\n" for name, values in self.measured["pcrs"].items())

    def found(self, *options, members=1, nodes=3):
        """Under a policy that names what `avocado measure` has computed. Returns the CAS guests."""
        self.cas = ",".join(f"{address_of(number)}:7000" for number in CAS[:members])
        owner = self.init(self.pcr_rules(), *options, "--nodes", ",".join(address_of(1 + i) for i in range(nodes)))
        self.settings("cas.img", "--role", "cas", "--cas", self.cas, "--owner", owner)
        guests = [self.member(number) for number in CAS[:members]]
        for guest in guests:
            self.says(guest, "waiting at")
            self.has_pcrs(guest, "cas")
        self.succeeds(self.owner, "guests", "found", "--timeout", 50)
        return guests

    def member(self, number):
        return self.site.boot(number, self.disk, "cas.img")

    def has_pcrs(self, guest, role):
        self.assertEqual({f"pcr{n}": [value] for n, value in guest.pcrs().items()},
                         self.measured["pcrs"] | self.measured["roles"][role])

    def replica(self, node):
        with open(self.dir / f"data{node}", "ab") as disk:
            disk.truncate(512 << 20)
        text = self.settings(f"text{self.site.boots}", "--user-data", "--node", node, *self.joining(), "--disk", "512M")
        return self.site.boot(node, self.disk, f"data{node}", cloud=CLOUDS[node], user_data=text.read_bytes())

    def add_client(self):
        self.user = "web"
        (self.dir / "password").write_text(PASSWORD)
        self.succeeds(self.owner, "client", "add", self.user, "--all", "--password-file", self.dir / "password",
                      "--out", self.dir / self.user / "client.yaml", "--timeout", 50)

    def redis(self, *words):
        """None while the gateway does not serve."""
        context = tls_context(self.dir / "owner/ca.crt", self.dir / self.user / "client.yaml")
        try:
            plain = socket.create_connection((address_of(GATEWAY), 6379), 60)
            with Connection(context.wrap_socket(plain, server_hostname=address_of(GATEWAY))) as redis:
                return redis(*words) if redis("AUTH", self.user, PASSWORD) == "OK" else None
        except OSError:
            return None


class Cluster(GuestCase):
    def test_all_guests_start_with_public_settings_and_the_owner_gets_a_url(self):
        self.cas = f"{address_of(CAS[0])}:7000"
        owner = self.init(self.pcr_rules(), "--nodes", address_of(1), "--gateway", address_of(GATEWAY), command="owner")
        roles = {CAS[0]: ("--role", "cas"), 1: ("--node", 1), GATEWAY: ("--role", "gateway", "--host", address_of(GATEWAY))}
        guests = {number: self.site.boot(number, self.disk, self.settings(
            f"settings{number}.img", *words, "--cas", self.cas, "--owner", owner)) for number, words in roles.items()}
        self.says(guests[1], "waiting for 'avocado owner bootstrap'")
        result = json.loads(self.succeeds(self.owner, "owner", "bootstrap", "--json", "--timeout", 50))
        self.eventually("a Redis client writes", lambda: subprocess.run(
            ["redis-cli", "-u", result["url"], "--cacert", result["redis_ca_file"], "set", "a", "b"],
            capture_output=True).stdout == b"OK\n")

    def test_a_cluster_serves_loses_a_guest_and_takes_it_back(self):
        self.found("--durable", "--gateway", address_of(GATEWAY))
        replicas = {node: self.replica(node) for node in CLOUDS}
        gateway = self.site.boot(GATEWAY, self.disk, self.settings(
            "gateway.img", "--role", "gateway", *self.joining(), "--host", address_of(GATEWAY),
            "--address", f"{address_of(GATEWAY)}/24", "--gateway", ROUTER))
        for node, guest in replicas.items():
            self.says(guest, f"ready: node {node}")
            self.has_pcrs(guest, "replica")
        self.assertTrue(self.site.instances[address_of(3)].is_ready)
        self.succeeds(self.client, "put", "greeting", "hello")
        self.add_client()
        self.eventually("the gateway serves", lambda: self.redis("GET", "greeting") == b"hello")
        self.has_pcrs(gateway, "gateway")
        gateway.press_power_button()
        self.says(gateway, "the gateway stopped in order")

        replicas[1].lose_power()
        self.succeeds(self.client, "put", "later", "too")
        again = self.replica(1)
        self.says(again, "ready: node 1")
        self.assertNotIn("formatting", again.console())
        self.eventually("all vote", lambda: self.owner("status").returncode == OK)
        replicas[2].lose_power()
        self.assertIn(b"hello", self.succeeds(self.client, "get", "greeting"))
        self.assertIn(b"too", self.succeeds(self.client, "get", "later"))

    def test_a_cas_guest_restarts_and_gets_the_keys_from_the_others(self):
        first, second, _ = self.found(members=3)
        self.has_three_voters()
        first.lose_power()
        self.says(self.member(CAS[0]), "the leader's state")
        self.has_three_voters()
        second.lose_power()  # The restarted guest is now part of every majority.
        self.add_client()

    def test_a_durable_cluster_is_recovered_from_its_disk_after_a_power_cut(self):
        cas, = self.found("--flush-interval", 0, nodes=1)
        replica = self.replica(1)
        self.says(replica, "ready: node 1")
        self.succeeds(self.client, "put", "greeting", "hello")
        replica.lose_power()
        cas.lose_power()
        self.assertNotIn(b"greeting", (self.dir / "data1").read_bytes())

        cas, replica = self.member(CAS[0]), self.replica(1)
        self.says(cas, "or its owner")
        self.says(replica, "waiting to join")
        self.succeeds(self.owner, "recover", "--timeout", 50)
        self.says(replica, "ready: node 1")
        self.assertIn(b"hello", self.succeeds(self.client, "get", "greeting"))


class ClusterUpgrade(GuestCase):
    def rules_for(self, *images):
        """What `avocado measure` prints for the disk of each role. The test's two images have different programs."""
        disks = [image / f"disk-{role}.img" for image in images for role in ("replica", "cas", "gateway")]
        lines = self.expect(run("avocado", "measure", *disks), OK).stdout.decode().splitlines(True)
        return "  vtpm: host\n" + "".join(line for line in lines if line.startswith("  pcr"))

    def accept(self, *images):
        (self.dir / "rules").write_text(f"version: 2\nsoftware:\n{self.rules_for(*images)}")
        self.succeeds(self.owner, "guests", "accept", self.dir / "rules", "--timeout", 50)

    def test_an_upgrade_to_a_new_image_keeps_keys_and_data(self):
        """The steps of docs/operate/guests.md. Nothing has a disk, so all state passes from guest to guest."""
        def boot(image, number):
            return self.site.boot(number, image / f"disk-{roles[number]}.img", f"settings{number}")

        def stop(number):
            guests[number].press_power_button()
            self.says(guests[number], f"the {roles[number]} stopped in order")
            guests[number].qemu.wait(BOOT_S)

        def is_healthy():
            self.has_three_voters()
            self.eventually("all replicas vote", lambda: self.owner("status").returncode == OK)

        old, new = self.image, self.build_other_image()
        roles = dict.fromkeys(CAS, "cas") | dict.fromkeys(CLOUDS, "replica") | {GATEWAY: "gateway"}
        self.cas = ",".join(f"{address_of(number)}:7000" for number in CAS)
        owner = self.init(self.rules_for(old), "--nodes", ",".join(map(address_of, CLOUDS)), "--gateway", address_of(GATEWAY))
        for number in CAS:  # With --kds the CAS loads libcurl, as it does on hardware.
            self.settings(f"settings{number}", "--role", "cas", "--cas", self.cas, "--owner", owner, "--kds", f"https://{ROUTER}")
        guests = {number: boot(old, number) for number in CAS}
        for guest in guests.values():
            self.says(guest, "waiting at")
        self.succeeds(self.owner, "guests", "found", "--timeout", 50)
        for node in CLOUDS:
            self.settings(f"settings{node}", "--node", node, *self.joining())
        self.settings(f"settings{GATEWAY}", "--role", "gateway", *self.joining(), "--host", address_of(GATEWAY))
        guests |= {number: boot(old, number) for number in (*CLOUDS, GATEWAY)}
        for node in CLOUDS:
            self.says(guests[node], f"ready: node {node}")
        is_healthy()
        self.add_client()
        self.eventually("the gateway serves", lambda: self.redis("SET", "greeting", "hello") == "OK")

        self.accept(old, new)
        self.succeeds(self.owner, "upgrade", "--hold")
        for number, role in roles.items():
            stop(number)
            guests[number] = boot(new, number)
            self.succeeds(self.client, "put", f"without-{number}", "written")
            self.says(guests[number], {"cas": "the leader's state", "replica": "ready: node", "gateway": "attested as"}[role])
            is_healthy()
        self.accept(new)
        self.succeeds(self.owner, "upgrade", "--finish")
        self.eventually("the new gateway has all data", lambda: self.redis(
            "MGET", "greeting", *(f"without-{number}" for number in roles)) == [b"hello", *[b"written"] * len(roles)])
        stop(GATEWAY)
        self.says(boot(old, GATEWAY), "refused by rule measurement: pcr4")


class Image(GuestCase):
    def test_the_image_of_one_role_runs_no_other(self):
        settings = self.settings("cas.img", "--role", "cas", "--cas", f"{ROUTER}:7000", "--owner", "0" * 64)
        self.says(self.site.boot(1, self.image / "disk-gateway.img", settings), "this image runs only a gateway")

    def changed(self, name, file, offset):
        """The disk with another letter in one of its files."""
        disk = bytearray(self.disk.read_bytes())
        disk[disk.index((self.image / file).read_bytes()[:4096]) + offset] ^= 1
        (self.dir / name).write_bytes(disk)
        return name

    def test_a_changed_kernel_or_command_line_is_refused(self):
        self.found()
        node = self.settings("node.img", "--node", 1, *self.joining())
        kernel = self.changed("kernel.img", "vmlinuz", (self.image / "vmlinuz").read_bytes().index(b"debian-kernel@"))
        # The firmware hands -append to the stub, which takes it in place of the image's own.
        passed = ("-kernel", self.image / "avocado.efi", "-append", (self.image / "cmdline").read_text() + " loglevel=1")
        guests = [self.site.boot(1, kernel, node), self.site.boot(2, self.image / "root.img", node, more=passed)]
        for guest in guests:
            self.says(guest, "the replica ended with exit code 5")
            self.assertRegex(guest.console(), r"pcr\d+ is")
        self.assertIn(f"pcr4 is {guests[0].pcrs()[4]}", guests[0].console())
        self.assertNotEqual([guests[1].pcrs()[9]], self.measured["pcrs"]["pcr9"])

    def test_a_changed_root_stops_the_guest(self):
        # Byte 8 is of the file system's date, which only the hash protects.
        guest = self.site.boot(1, self.changed("root.img", "root.img", 8))
        self.says(guest, "is corrupted")
        guest.qemu.wait(BOOT_S)
        self.assertIn("Kernel panic", guest.console())

    def boot_directly(self, settings, *more, cmdline="cmdline"):
        return self.site.boot(1, self.image / "root.img", settings, uefi=False, more=(
            "-kernel", self.image / "vmlinuz", "-initrd", self.image / "initrd.img",
            "-append", (self.image / cmdline).read_text(), *more))

    def start_cas_outside(self):
        self.cas = f"{ROUTER}:7000"
        owner = self.init("", "--nodes", address_of(1))
        self.site.start(BUILD / "avocado-cas", "--guest", "--state", "cas.db", "--listen", self.cas, "--address", self.cas,
                        "--peers", self.cas, "--owner", owner, "--evidence", "software:sw/platform", stderr=subprocess.DEVNULL)
        self.succeeds(self.owner, "guests", "found")

    def test_direct_boot_serves_under_a_cas_outside(self):
        self.start_cas_outside()
        guest = self.boot_directly(self.settings("node.img", "--node", 1, *self.joining(), "--address", f"{address_of(1)}/24"))
        self.says(guest, "ready: node 1")
        self.succeeds(self.client, "put", "greeting", "hello")
        self.assertIn(b"hello", self.succeeds(self.client, "get", "greeting"))
        guest.press_power_button()
        self.says(guest, "the replica stopped in order")

    def test_the_hosts_acpi_bytecode_runs_only_without_no_aml(self):
        """The host's table only writes a word to QEMU's debug port."""
        stores = b"".join(b"\x70\x0a" + bytes([letter]) + b"PORT" for letter in b"ran")  # Store (letter, PORT)
        (self.dir / "aml").write_bytes(b"\x5b\x80DBGR\x01\x0a\xe9\x01"  # OperationRegion (DBGR, SystemIO, 0xe9, 1)
                                       b"\x5b\x81\x0bDBGR\x01PORT\x08" + stores)  # Field (DBGR, ByteAcc) {PORT, 8}
        host = ("-acpitable", "sig=SSDT,data=aml", "-debugcon", "file:port", "-smp", "2")
        self.start_cas_outside()
        settings = self.settings("node.img", "--node", 1, *self.joining())

        guest = self.boot_directly(settings, *host)
        self.eventually("the table has run", lambda: (self.dir / "port").exists() and b"ran" in (self.dir / "port").read_bytes())
        guest.lose_power()

        guest = self.boot_directly(settings, *host, cmdline="cmdline-replica-no-aml")
        self.says(guest, "ACPI bytecode is off")
        self.says(guest, "ready: node 1")
        self.succeeds(self.client, "put", "greeting", "hello")
        guest.qemu.stdin.write(b"sendkey ctrl-alt-delete\n")
        self.says(guest, "the replica stopped in order")
        self.assertEqual(guest.qemu.wait(BOOT_S), 0)
        self.assertNotIn(b"ran", (self.dir / "port").read_bytes())

    def test_direct_boot_says_what_is_wrong_with_the_settings(self):
        (self.dir / "node.img").write_bytes(b"node=one\n".ljust(65536, b"\0"))
        guest = self.boot_directly("node.img")
        self.says(guest, "bad settings: 'node' in line 1 is wrong")
        self.assertEqual(guest.qemu.wait(BOOT_S), 0)
        for line in r"  \[ *[\d.]+\] \w", r"disk \w+ has \d+ MiB", "network card eth0 is down", "the boot has failed":
            self.assertRegex(guest.console(), f"guest: {line}")

    def test_two_builds_give_the_same_bytes(self):
        for name in PROGRAMS + OTHER_PROGRAMS:
            shutil.copy(BUILD / name, self.dir)
        again = tool("build", self.dir / "avocadod", os.path.abspath(KERNEL), self.dir / "again", umask=0o077)
        self.assertEqual(self.expect(again, OK).stdout, self.built)


def load_tests(_loader, tests, _pattern):
    """One of the longer tests: it exists only where a kernel package is named."""
    return tests if KERNEL else unittest.TestSuite()
