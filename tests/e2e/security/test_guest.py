# SPDX-License-Identifier: Apache-2.0
"""The guest image builds reproducibly, and serves in QEMU without a TEE."""

import os
import shutil
import subprocess
import unittest

from cluster import BUILD, OK, ROOT, run
from world import WorldCase, digest

KERNEL = os.environ.get("AVOCADO_GUEST_KERNEL")
BOOT_S = 300


class Guest(WorldCase):
    def tool(self, name, *words, **how):
        done = subprocess.run([ROOT / "packaging/guest" / name, *words], cwd=self.world.dir, capture_output=True, **how)
        return self.expect(done, OK).stdout

    def boot(self, name, root):
        """QEMU's monitor is on its standard input."""
        w, port = self.world, self.world.ports[1]
        forwards = ",".join(f"hostfwd={kind}:127.0.0.1:{port}-:{port}" for kind in ("tcp", "udp"))
        (w.dir / f"{name}.log").touch()
        qemu = w.running[name] = subprocess.Popen(
            ["qemu-system-x86_64", "-accel", "tcg", "-machine", "q35", "-cpu", "Westmere,+rdrand", "-m", "1G",
             "-nodefaults", "-display", "none", "-no-reboot", "-serial", f"file:{name}.log", "-monitor", "stdio",
             "-kernel", "guest/vmlinuz", "-initrd", "guest/initrd.img",
             "-append", (w.dir / "guest/cmdline").read_text(),
             "-drive", f"file={root},if=virtio,format=raw,readonly=on",
             "-drive", "file=node.img,if=virtio,format=raw,readonly=on",
             "-netdev", f"user,id=net,ipv6=off,{forwards}", "-device", "virtio-net-pci,netdev=net,romfile="],
            cwd=w.dir, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, bufsize=0)
        self.addCleanup(qemu.stdin.close)
        self.eventually("it boots", lambda: qemu.poll() is not None or "ready: node 1" in w.log(name), BOOT_S)
        return qemu

    def test_build_boot_serve_and_stop(self):
        w, kernel = self.world, os.path.abspath(KERNEL)
        self.assertEqual(self.tool("build", BUILD / "avocadod", kernel, "guest"),
                         self.tool("build", shutil.copy(BUILD / "avocadod", w.dir), kernel, "again", umask=0o077))
        del w.ports[2:]
        w.write_policy(digest(BUILD / "avocadod"))
        w.write_whole("policy.yaml", (w.dir / "policy.yaml").read_text().replace("factor: 3", "factor: 1"))
        self.founded()
        # To the guest, 10.0.2.2 is this machine's loopback.
        self.tool("settings", "node.img", "--node", "1", "--cas", f"10.0.2.2:{w.ports[0]}", "--cas-ca", "ca.pem",
                  "--address", "10.0.2.15/24", "--software", "sw/platform")
        qemu = self.boot("guest", "guest/root.img")
        self.assertIn("ready: node 1", w.log("guest"))
        client = ("avocado", "--cluster", w.new_client("web"), "--timeout", 50)
        self.expect(run(*client, "put", "greeting", "hello"), OK)
        self.expect(run(*client, "get", "greeting"), OK, "hello")
        qemu.stdin.write(b"system_powerdown\n")
        self.assertEqual(qemu.wait(BOOT_S), 0)
        self.assertIn("the replica stopped in order", w.log("guest"))

        with (w.dir / "again/root.img").open("r+b") as image:
            image.seek(8)  # the file system's date, which only the hash protects
            image.write(b"\1")
        self.boot("altered", "again/root.img")
        self.assertIn("is corrupted", w.log("altered"))


def load_tests(_loader, tests, _pattern):
    """One of the longer tests: it exists only where a kernel package is named."""
    return tests if KERNEL else unittest.TestSuite()
