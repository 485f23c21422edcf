# SPDX-License-Identifier: Apache-2.0
"""The guest image builds reproducibly, and serves in each role in QEMU, with OVMF and swtpm and without a TEE."""

import json
import os
import shutil
import socket
import ssl
import tempfile
import unittest
from pathlib import Path

from cluster import BUILD, OK, Case, run
from guest_roles import PROGRAMS, measurements
from guests import ROUTER, Site, address_of, tool

KERNEL = os.environ.get("AVOCADO_GUEST_KERNEL")
BOOT_S = 600
CAS, GATEWAY = 8, 9
CLOUDS = {1: "aws", 2: "google", 3: "azure"}


class Guest(Case):
    @classmethod
    def setUpClass(cls):
        cls.image = Path(cls.enterClassContext(tempfile.TemporaryDirectory()), "image")
        cls.built = tool("build", BUILD / "avocadod", os.path.abspath(KERNEL), cls.image, check=True).stdout
        cls.disk = cls.image / "disk.img"

    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.site = self.enterContext(Site(self.dir))
        self.expect(run("avocado", "attest", "found", self.dir / "sw"), OK)

    def settings(self, name, *words):
        self.expect(tool("settings", name, *words, "--software", "sw/platform", cwd=self.dir), OK)
        return self.dir / name

    def says(self, guest, words):
        self.eventually(words, lambda: guest.qemu.poll() is not None or words in guest.console(), BOOT_S)
        self.assertIn(words, guest.console())

    def owner(self, *words):
        return run("avocado", *words, "--dir", self.dir / "owner")

    def joining(self):
        return "--cas", f"{address_of(CAS)}:7000", "--cas-ca", "owner/ca.crt"

    def found(self):
        """With a CAS guest, under a policy that names what `avocado measure` has computed."""
        self.measured = json.loads(run("avocado", "measure", "--json", self.disk).stdout)["files"][0]
        rules = "".join(f"  {name}: [{', '.join(values)}]\n" for name, values in self.measured["pcrs"].items())
        (self.dir / "rules").write_text(f"version: 2\nsoftware:\n  mrenclave: [{measurements(BUILD)}]\n  vtpm: host\n{rules}")
        self.expect(self.owner("guests", "init", "--cas", f"{address_of(CAS)}:7000", "--accept", self.dir / "rules",
                               "--nodes", ",".join(map(address_of, CLOUDS)), "--gateway", address_of(GATEWAY), "--durable",
                               "--software", self.dir / "sw/root/root_ca.pem", "--host-memory", "32M",
                               "--enclave-memory", "32M"), OK)
        owner = json.loads(self.owner("guests", "settings", "--json").stdout)["owner"]
        cas = self.site.boot(CAS, self.disk, self.settings("cas.img", "--role", "cas", *self.joining()[:2], "--owner", owner))
        self.says(cas, "waiting at")
        self.has_pcrs(cas, "cas")
        self.expect(self.owner("guests", "found", "--timeout", 50), OK)

    def has_pcrs(self, guest, role):
        self.assertEqual({f"pcr{n}": [value] for n, value in guest.pcrs().items()},
                         self.measured["pcrs"] | self.measured["roles"][role])

    def replica(self, node):
        with open(self.dir / f"data{node}", "ab") as disk:
            disk.truncate(512 << 20)
        text = self.settings(f"text{self.site.boots}", "--user-data", "--node", node, *self.joining(), "--disk", "512M")
        return self.site.boot(node, self.disk, f"data{node}", cloud=CLOUDS[node], user_data=text.read_bytes())

    def client(self, *words):
        return run("avocado", "--cluster", self.dir / "owner/client.yaml", "--timeout", 50, *words)

    def redis_get(self, key):
        web = self.dir / "web"
        self.expect(self.owner("client", "add", "web", "--out", web / "client.yaml", "--timeout", 50), OK)
        context = ssl.create_default_context(cafile=web / "ca.crt")
        context.load_cert_chain(web / "client.crt", web / "client.key")

        def ask():
            try:
                with context.wrap_socket(socket.create_connection((address_of(GATEWAY), 6379), 30),
                                         server_hostname=address_of(GATEWAY)) as connection:
                    connection.sendall(f"GET {key}\r\n".encode())
                    return connection.recv(1000)
            except OSError:
                return b""
        return ask

    def test_a_cluster_serves_loses_a_guest_and_takes_it_back(self):
        self.found()
        replicas = {node: self.replica(node) for node in CLOUDS}
        gateway = self.site.boot(GATEWAY, self.disk, self.settings(
            "gateway.img", "--role", "gateway", *self.joining(), "--host", address_of(GATEWAY),
            "--address", f"{address_of(GATEWAY)}/24", "--gateway", ROUTER))
        for node, guest in replicas.items():
            self.says(guest, f"ready: node {node}")
            self.has_pcrs(guest, "replica")
        self.assertTrue(self.site.instances[address_of(3)].is_ready)
        self.eventually("a put", lambda: self.client("put", "greeting", "hello").returncode == OK, BOOT_S)
        ask = self.redis_get("greeting")
        self.eventually("the gateway serves", lambda: ask() == b"$5\r\nhello\r\n", BOOT_S)
        self.has_pcrs(gateway, "gateway")
        gateway.press_power_button()
        self.says(gateway, "the gateway stopped in order")

        replicas[1].lose_power()
        self.expect(self.client("put", "later", "too"), OK)
        again = self.replica(1)
        self.says(again, "ready: node 1")
        self.assertNotIn("formatting", again.console())
        self.eventually("all vote", lambda: self.owner("status").returncode == OK, BOOT_S)
        replicas[2].lose_power()
        self.expect(self.client("get", "greeting"), OK, "hello")
        self.expect(self.client("get", "later"), OK, "too")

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
        self.assertNotEqual([guests[1].pcrs()[9]], self.measured["pcrs"]["pcr9"])

    def test_a_changed_root_stops_the_guest(self):
        # Byte 8 is of the file system's date, which only the hash protects.
        self.says(self.site.boot(1, self.changed("root.img", "root.img", 8)), "is corrupted")

    def test_direct_boot_says_what_is_wrong_with_the_settings(self):
        (self.dir / "node.img").write_bytes(b"node=one\n".ljust(65536, b"\0"))
        guest = self.site.boot(1, self.image / "root.img", "node.img", uefi=False, more=(
            "-kernel", self.image / "vmlinuz", "-initrd", self.image / "initrd.img",
            "-append", (self.image / "cmdline").read_text()))
        self.says(guest, "bad settings: 'node' in line 1 is wrong")
        self.assertEqual(guest.qemu.wait(BOOT_S), 0)

    def test_two_builds_give_the_same_bytes(self):
        for name in PROGRAMS:
            shutil.copy(BUILD / name, self.dir)
        again = tool("build", self.dir / "avocadod", os.path.abspath(KERNEL), self.dir / "again", umask=0o077)
        self.assertEqual(self.expect(again, OK).stdout, self.built)


def load_tests(_loader, tests, _pattern):
    """One of the longer tests: it exists only where a kernel package is named."""
    return tests if KERNEL else unittest.TestSuite()
