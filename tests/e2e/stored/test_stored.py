# SPDX-License-Identifier: Apache-2.0
"""What each release has stored opens whole in this build. README.md describes the fixtures."""

import json
import os
import random
import shutil
import subprocess
import sys
import time
import unittest

from cluster import BUILD, HANG_S, OK, REFUSED, ROOT, Case, Cluster, kill_all, run
from gateway import Gateway
from power import Disk
from stored.archives import ARCHIVES, HOUR_S, Opening
from stored.content import YEAR_S, call

sys.path.append(str(ROOT / "tests/e2e/cloud"))
from data_disks import mounted  # noqa: E402

FLOOR = 7


def since(*first):
    """Earlier releases stored no such thing, so the test does not exist for them."""
    def mark(test):
        test.first_release = first
        return test
    return mark


def files_in(folder):
    return {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


class Stored(Opening):
    """The tests of one release, whose `archive` a subclass names."""

    def expect_state(self, folder, data, logins):
        """The CAS has its audit log and the owner's policy, and knows who may log in."""
        log = json.loads(self.tool("policy", "--dir", folder, "audit", "--json"))["log"]
        self.assertEqual(log[:len(data["audit"])], data["audit"])
        self.assertIn(b"# the owner's", self.tool("policy", "--dir", folder, "show"))
        self.tool("--cluster", logins / "alice/client.yaml", "put", "new", "value")
        self.tool("--cluster", logins / "alice/client.yaml", "renew")
        self.assertEqual(self.tool("--cluster", logins / "alice/client.yaml", "get", "new"), b"value")
        self.expect(run("avocado", "--cluster", logins / "mallory/client.yaml", "get", "new"), REFUSED)

    def test_a_folder_after_down_and_its_logins(self):
        self.open_after(HOUR_S)
        folder = self.up("stopped")
        with self.redis_of_up(folder) as redis:
            self.expect_content(redis, self.expected["stopped"])
            if password := self.expected["stopped"]["password"]:
                self.assertEqual(redis("AUTH", "web", "wrong").code, "WRONGPASS")
                self.assertEqual(redis.pipeline(f"AUTH web {password}", "GET count"), ["OK", b"8"])
                self.assertEqual(redis("GET", "lease").code, "NOPERM")
        self.expect_state(folder, self.expected["stopped"], self.base / "stopped-logins")
        self.expect_newest_level(folder)

    def test_a_folder_years_after_a_power_cut(self):
        if self.expected["release"] == "0.1":  # It kept its data in memory, and its software evidence lasts ten years.
            self.open_after(9 * YEAR_S)
            folder = self.up("cut", "--accept-data-loss")
        else:
            self.open_after(30 * YEAR_S)
            folder = self.up("cut")
        self.expect_newest_level(folder)
        with self.redis_of_up(folder) as redis:
            self.expect_content(redis, self.expected["cut"])
            keys = call(redis, "KEYS", "*")
            if keys:  # No transaction of the release still holds one.
                self.assertEqual(redis("DEL", *keys), len(keys))

    @since(0, 2)
    def test_backups_and_an_export_decades_later(self):
        self.open_after(30 * YEAR_S)
        keys = ("--key", self.base / "stopped/recovery.key", "--ca", self.base / "stopped/ca/ca.crt")
        with Cluster(nodes=1) as c, Gateway(c) as gateway, gateway.connect() as redis:
            for words, name in ((["restore", self.base / "full.backup", *keys], "full"),
                                (["restore", self.base / "incremental.backup", *keys], "stopped"),
                                (["import", self.base / "export"], "stopped")):
                with self.subTest(words[1].name):
                    self.expect(c.avocado(*words), OK)
                    self.expect_content(redis, self.expected[name])
                call(redis, "FLUSHALL")
                call(redis, "FUNCTION", "FLUSH")

    @since(0, 2)
    def test_the_folders_of_init_and_join(self):
        self.open_after(HOUR_S)
        cas = self.start_machines()
        self.assertEqual(json.loads(self.tool("member", "--dir", cas, "list", "--json"))["level"], FLOOR)
        self.expect_content_of_machines()
        with Gateway(self.fixture) as gateway, gateway.connect() as redis:
            for command in ("JSON.SET j $ 1", "FT.CREATE i SCHEMA t TAG", "FT._LIST"):
                self.assertIn("format level 8", redis(*command.split()))
        self.tool("upgrade", "--dir", cas, "--finish")
        self.expect_newest_level(cas)
        self.expect_state(cas, self.expected["machines"], self.base / "machines-logins")

    @since(0, 3)
    @unittest.skipUnless((BUILD / "avocado-disk").exists() and shutil.which("e2fsck"), "scripts/packages guest installs what it needs")
    @unittest.skipUnless(os.geteuid() == 0 and os.path.exists("/dev/fuse"), "mounting takes root and /dev/fuse")
    def test_the_disk_of_a_guest(self):
        """It takes the steps of packaging/guest/root/data-disk. The disk has the journal of the folder `stopped`."""
        disk, mount = self.base / "guest.img", self.base / "mount"
        with open(disk, "rb") as f:
            is_ext4 = f.read(14) != b"avocado data 1"
        if is_ext4:
            self.assertLess(subprocess.run(["e2fsck", "-fy", disk], capture_output=True).returncode, 4)
            self.expect(run("avocado-disk", "convert", disk), OK)
        mount.mkdir()
        with mounted(BUILD / "avocado-disk", disk, mount):
            self.assertTrue(files_in(mount) == files_in(self.base / "stopped/disk"))

    @since(0, 6)
    def test_a_key_whose_passphrase_was_saved_as_utf_16(self):
        self.open_after(HOUR_S)
        done = run("avocado", "owner", "init", "--dir", self.base / "next", "--machines", "127.0.0.1,127.0.0.2,127.0.0.3",
                   "--accept", self.base / "rules.yaml", "--software", self.base / "stopped/sw/root/root_ca.pem",
                   "--owner-key", self.base / "owner/owner.key",
                   env={"AVOCADO_OWNER_PASSPHRASE_FILE": str(self.base / "passphrase")})
        self.assertEqual(b"misread" in self.expect(done, OK).stderr, self.expected["release"] == "0.6")
        self.assertEqual((self.base / "next/owner.pub").read_text(), (self.base / "owner/owner.pub").read_text())


class PowerCuts(Opening, Case):
    """LVL-9, with the oldest release that had disks."""

    archive = ARCHIVES / "0.2.tar.xz"

    def test_power_cuts_while_a_folder_is_lifted_lose_nothing(self):
        """Each start is cut after one more change of the CAS's state than the one before."""
        self.open_after(HOUR_S)
        disk = Disk(self.base / "disk", 512)
        self.addCleanup(disk.close)
        folder = shutil.move(self.base / "cut", disk.folder / "cut")
        self.addCleanup(kill_all, folder)
        subprocess.run(["sync", "--file-system", folder], check=True)
        for changes in range(1, 6):
            with subprocess.Popen([BUILD / "avocado", "up", "--dir", folder], stdout=subprocess.DEVNULL) as up:
                self.await_changes(up, folder / "cas/cas.db", changes)
                up.kill()
            kill_all(folder)
            disk.cut(random.Random(changes))
        self.up(folder)
        self.expect_newest_level(folder)
        self.assertIn(b"level 7 follows level 1, at which", self.tool("policy", "--dir", folder, "audit"))
        with self.redis_of_up(folder) as redis:
            self.expect_content(redis, self.expected["cut"])

    def await_changes(self, up, file, n):
        until, seen = time.monotonic() + HANG_S, {file.stat().st_mtime_ns}
        while len(seen) <= n and up.poll() is None:
            self.assertLess(time.monotonic(), until, "the start hangs")
            seen.add(file.stat().st_mtime_ns)
            time.sleep(0.0005)
        self.assertIn(up.poll(), (None, OK))


for archive in sorted(ARCHIVES.glob("*.tar.xz")):
    release = archive.name.removesuffix(".tar.xz")
    number, name = tuple(map(int, release.split("."))), f"Release_{release.replace('.', '_')}"
    absent = {test: None for test, method in vars(Stored).items() if number < getattr(method, "first_release", ())}
    globals()[name] = type(name, (Stored, Case), {"archive": archive, **absent})
