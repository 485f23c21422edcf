# SPDX-License-Identifier: Apache-2.0
"""What each release has stored opens whole in this build. README.md describes the fixtures."""

import contextlib
import json
import os
import shutil
import socket
import struct
import subprocess
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

import content
from cluster import BUILD, HANG_S, OK, REFUSED, ROOT, Case, Cluster, Deployment, kill_all, preload, run
from content import LIFE_S, YEAR_S, call
from gateway import Connection, Gateway
from releases import newest_level

sys.path.append(str(ROOT / "tests/e2e/cloud"))
from data_disks import mounted  # noqa: E402

FIXTURES = sorted(Path(os.environ.get("AVOCADO_FIXTURES", Path(__file__).parent)).glob("*.tar.xz"))
HOUR_S = 3600


def since(*first):
    """Earlier releases stored no such thing, so the test does not exist for them."""
    def mark(test):
        test.first_release = first
        return test
    return mark


def files_in(folder):
    return {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


class Fixture(Deployment):
    """An archive, unpacked at a new path."""

    def __init__(self, archive):
        super().__init__()
        subprocess.run(["tar", "--no-same-owner", "-xpf", archive, "-C", self.base], check=True)
        self.expected = json.loads((self.base / "expected.json").read_text())

    def end_processes(self):
        for folder in self.base.rglob("run"):
            kill_all(folder.parent)


class Stored:
    """The tests of one release, whose `archive` a subclass names."""

    def setUp(self):
        self.reserve_ports()
        self.fixture = self.enterContext(Fixture(self.archive))
        self.base, self.expected = self.fixture.base, self.fixture.expected
        self.clock = self.base / "clock"
        self.clock.write_bytes(bytes(64))
        self.enterContext(mock.patch.dict(os.environ, {**preload("clock_step.so"), "AVOCADO_CLOCK_STEP": str(self.clock)}))

    def reserve_ports(self):
        """The folders name their ports, so two runs on one machine take turns."""
        def is_reserved():
            with contextlib.suppress(OSError):
                return reservation.bind(f"\0avocado-stored-{self.archive.name}") is None

        reservation = self.enterContext(socket.socket(socket.AF_UNIX))
        self.eventually("no other run uses the ports of this fixture", is_reserved, 10 * HANG_S)

    def open_after(self, seconds):
        """Sets the date of all programs, so that no result depends on the day on which the test runs."""
        self.step_s = self.expected["ended"] + seconds - int(time.time())
        with open(self.clock, "r+b") as f:
            f.write(struct.pack("8q", *[self.step_s] * 8))

    def tool(self, *words, **more):
        return self.expect(run("avocado", *words, **more), OK).stdout

    def up(self, name, *options):
        self.tool("up", "--dir", self.base / name, "--redis", "any", *options)
        return self.base / name

    @contextlib.contextmanager
    def redis_of_up(self, folder):
        port = int((folder / "gateway.port").read_text())
        with Connection(socket.create_connection(("127.0.0.1", port), HANG_S)) as redis:
            yield redis

    def expect_content(self, redis, data):
        found, lives = content.read(redis)
        for account, acknowledged in enumerate(data.get("transfers", ())):
            # The transfer that the power cut has met took effect entirely, or not at all.
            moved = [int(found.pop(f"0 {side}:{account}")[1]) for side in ("from", "to")]
            self.assertIn(moved, [[-n, n] for n in (acknowledged, acknowledged + 1)])
        wanted = data["content"]
        self.assertEqual([key[:40] for key in {*found, *wanted} if found.get(key) != wanted.get(key)], [])
        self.assertEqual(set(lives), set(data["expiring"]))
        elapsed_s = time.time() + self.step_s - self.expected["began"]
        for name, life in lives.items():  # An import starts them anew, and an outage may or may not count.
            self.assertTrue(LIFE_S - elapsed_s - 2 <= life <= LIFE_S + 2, f"{name} has {life} s left")
        if data.get("has_function"):
            self.assertEqual(call(redis, "FCALL", "length", 1, "list"), len(wanted["0 list"][1]))

    def expect_state(self, folder, data, logins):
        """The CAS has its audit log and the owner's policy, and knows who may log in."""
        log = json.loads(self.tool("policy", "--dir", folder, "audit", "--json"))["log"]
        self.assertEqual(log[:len(data["audit"])], data["audit"])
        self.assertIn(b"# the owner's", self.tool("policy", "--dir", folder, "show"))
        self.tool("--cluster", logins / "alice/client.yaml", "put", "new", "value")
        self.tool("--cluster", logins / "alice/client.yaml", "renew")
        self.assertEqual(self.tool("--cluster", logins / "alice/client.yaml", "get", "new"), b"value")
        self.expect(run("avocado", "--cluster", logins / "mallory/client.yaml", "get", "new"), REFUSED)

    def expect_newest_level(self, folder):
        def is_done():
            state = json.loads(run("avocado", "member", "--dir", folder, "list", "--json").stdout or "{}")
            return state.get("level") == newest_level() and state.get("health") == "whole"

        self.eventually("the cluster is healthy at the newest level", is_done)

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
        data, base = self.expected["machines"], self.base / "machines"
        cas, logins = base / "cas-1", self.base / "machines-logins"
        with ThreadPoolExecutor(6) as pool:
            starts = [pool.submit(self.tool, "init", "--listen", data["address"], "--dir", cas)]
            starts += [pool.submit(self.tool, "join", data["address"], "--cas", "--dir", base / f"cas-{i}") for i in (2, 3)]
            for start in starts:
                start.result()
            self.tool("upgrade", "--dir", cas, "--to", BUILD, "--no-wait")
            list(pool.map(lambda i: self.tool("join", data["address"], "--dir", base / f"node-{i}"), (1, 2, 3)))
        self.tool("upgrade", "--dir", cas, "--finish")
        self.expect_newest_level(cas)
        self.fixture.yaml = logins / "alice/client.yaml"
        with Gateway(self.fixture) as gateway, gateway.connect() as redis:
            self.expect_content(redis, data)
        self.expect_state(cas, data, logins)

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


for archive in FIXTURES:
    release = archive.name.removesuffix(".tar.xz")
    number, name = tuple(map(int, release.split("."))), f"Release_{release.replace('.', '_')}"
    absent = {test: None for test, method in vars(Stored).items() if number < getattr(method, "first_release", ())}
    globals()[name] = type(name, (Stored, Case), {"archive": archive, **absent})
