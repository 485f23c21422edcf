# SPDX-License-Identifier: Apache-2.0
"""A guest as a database host: its data disk and its clock. One replica boots directly, under a CAS outside."""

import itertools
import os
import re
import subprocess
import time
import unittest
from datetime import datetime, timedelta, timezone

from cluster import BUILD, OK
from data_disks import format_as_0_5, mounted, mounted_as_0_5
from guests import METADATA, ROUTER, address_of, ip
from lossy_disk import LossyDisk
from security.test_guest import BOOT_S, KERNEL, GuestCase
from time_server import make_certificate, nts_server_command, time_server

AWS_TIME_SERVER = "169.254.169.123"


class Host(GuestCase):
    def boot_directly(self, *disks, days_off=0, role="replica", more=(), **how):
        return self.site.boot(1, self.image / "root.img", *disks, uefi=False, **how, more=(
            "-kernel", self.image / "vmlinuz", "-initrd", self.image / "initrd.img", "-append", (self.image / f"cmdline-{role}").read_text(),
            "-rtc", f"base={datetime.now(timezone.utc) + timedelta(days_off):%FT%T}", *more))

    def boot(self, *disks, **how):
        """Returns once the guest has corrected its clock, which starts wrong by `days_off`."""
        began = datetime.now(timezone.utc)
        guest = self.boot_directly(*disks, **how)
        self.says(guest, "chronyd exiting")
        date = datetime.fromisoformat(re.search(r"(\S+) chronyd exiting", guest.console())[1])
        self.assertTrue(began < date < datetime.now(timezone.utc) + timedelta(seconds=2), guest.console())
        return guest

    def monitor(self, guest, command):
        guest.qemu.stdin.write(f"{command}\n".encode())

    def start_cas(self):
        self.cas = f"{ROUTER}:7000"
        owner = self.init("", "--nodes", address_of(1), "--flush-interval", 0)
        self.site.start(BUILD / "avocado-cas", "--guest", "--state", "cas.db", "--listen", self.cas, "--address", self.cas,
                        "--peers", self.cas, "--owner", owner, "--evidence", "software:sw/platform", stderr=subprocess.DEVNULL)
        self.succeeds(self.owner, "guests", "found")

    def write_until_the_disk_fails(self, guest):
        """Returns the writes that were acknowledged."""
        written = {}
        for number in itertools.count():
            key, value = f"key{number}", os.urandom(1500).hex()
            if self.client("--timeout", 5, "put", key, value).returncode == OK:
                written[key] = value
            elif guest.qemu.poll() is not None:
                return written
            self.assertLess(number, 300, guest.console())

    def catches_up_after_a_pause(self, guest):
        def stepped():
            return sum(map(float, re.findall(r"stepped by (\S+) seconds", guest.console())))

        self.says(guest, "Selected source")
        began = time.monotonic()
        self.monitor(guest, "stop")
        time.sleep(10)
        self.monitor(guest, "cont")
        paused = time.monotonic() - began
        self.eventually("the clock makes up for the pause", lambda: abs(stepped() - paused) < 2)
        print(f"the clock was right {time.monotonic() - began - paused:.0f} s after the pause")

    def test_a_disk_of_0_5_is_enlarged_and_keeps_acknowledged_writes_through_a_power_cut(self):
        disk, folder = self.enterContext(LossyDisk(self.dir / "data1", 128 << 20)), self.dir / "mount"
        folder.mkdir()
        format_as_0_5(disk.medium)
        with mounted_as_0_5(disk.medium, folder):
            (folder / "old").write_text("of release 0.5")
        ip(f"address replace {AWS_TIME_SERVER}/32 dev lo")
        for address in (METADATA, AWS_TIME_SERVER):
            self.enterContext(time_server(address))
        self.start_cas()
        text = self.settings("text", "--user-data", "--node", 1, *self.joining(), "--disk", "128M").read_bytes()

        guest = self.boot("data1", days_off=3, cloud="google", user_data=text)
        self.says(guest, "ready: node 1")
        self.monitor(guest, "block_resize d1 256M")
        self.says(guest, "the data disk now has 256 MiB")
        self.eventually("the replica has the space", lambda: str(256 << 20) in self.owner("status", "--json").stdout.decode())
        disk.fail_at_flush(40)
        written = self.write_until_the_disk_fails(guest)
        self.assertRegex(guest.console(), r"the file system of \w+ ended with exit code 1; restarting")
        self.assertGreater(len(written), 0)
        self.assertGreater(disk.power_cycle(), 0)

        guest = self.boot("data1", days_off=-400, cloud="aws", user_data=text)
        self.says(guest, "ready: node 1")
        for key, value in written.items():
            self.assertIn(value.encode(), self.succeeds(self.client, "get", key))
        self.catches_up_after_a_pause(guest)
        self.succeeds(self.client, "put", "after", "the pause")
        guest.press_power_button()
        self.says(guest, "the replica stopped in order")
        guest.qemu.wait(BOOT_S)
        self.assertEqual(disk.power_cycle(), 0)
        with mounted(BUILD / "avocado-disk", disk.medium, folder):
            self.assertEqual((folder / "old").read_text(), "of release 0.5")

    def test_auto_waits_for_a_blank_disk_and_leaves_the_others_alone(self):
        self.enterContext(time_server(ROUTER))
        self.settings("data-settings", "--node", 1, "--cas", f"{ROUTER}:7000", "--owner", "0" * 64, "--disk", "auto", "--ntp", ROUTER)
        others = [self.dir / name for name in ("data-settings", "data-foreign", "temporary")]
        for path in (*others, self.dir / "late"):
            with open(path, "ab") as disk:
                disk.truncate(32 << 20)
        subprocess.run(["mke2fs", "-q", self.dir / "data-foreign"], check=True)
        before = [path.read_bytes() for path in others]
        guest = self.boot("data-settings", "data-foreign", days_off=1, more=(
            "-device", "virtio-scsi-pci", "-drive", "file=late,id=late,if=none,format=raw",
            "-drive", "file=temporary,id=local,if=none,format=raw", "-device", "scsi-hd,drive=local,product=EphemeralDisk"))
        self.says(guest, "waiting for a data disk")
        self.assertIn("can forge the answers of 'ntp'", guest.console())
        self.monitor(guest, "device_add scsi-hd,drive=late")
        self.says(guest, "data is kept on")
        self.assertTrue((self.dir / "late").read_bytes().startswith(b"avocado data"))
        self.assertTrue([path.read_bytes() for path in others] == before)

    def test_only_a_server_of_the_given_ca_sets_the_clock_by_nts(self):
        def settings(ca):
            return self.settings(f"{ca}.img", "--node", 1, "--cas", f"{ROUTER}:7000", "--owner", "0" * 64, "--nts", ROUTER, "--nts-ca", ca)

        self.site.start(*nts_server_command(self.dir, ROUTER), stderr=subprocess.DEVNULL)
        self.boot(settings("nts.crt"), days_off=3).lose_power()
        make_certificate(self.dir, "other", ROUTER)
        guest = self.boot_directly(settings("other.crt"), days_off=3)
        self.says(guest, "no source of time has answered")
        self.assertIn("certificate is NOT trusted", guest.console())

    def test_the_role_host_starts_under_its_filters(self):
        with open(self.dir / "data1", "ab") as disk:
            disk.truncate(128 << 20)
        self.enterContext(time_server(METADATA))
        text = self.settings("text", "--user-data", "--role", "host", "--cas", f"{address_of(1)}:7000", "--owner", "0" * 64,
                             "--disk", "auto", "--bucket-endpoint", f"https://{ROUTER}").read_bytes()
        guest = self.boot_directly("data1", role="host", cloud="google", user_data=text)
        for words in "got credentials for the bucket", f"waiting at {address_of(1)}:7000":
            self.says(guest, words)
        guest.press_power_button()
        self.says(guest, "the host stopped in order")

    def test_the_role_host_converts_no_disk(self):
        with open(self.dir / "data1", "ab") as disk:
            disk.truncate(128 << 20)
        format_as_0_5(self.dir / "data1")
        settings = self.settings("host.img", "--role", "host", "--cas", f"{address_of(1)}:7000", "--owner", "0" * 64, "--disk", "128M")
        self.says(self.boot_directly(settings, "data1", role="host"), "holds something else, and is left as it is")


def load_tests(_loader, tests, _pattern):
    """One of the longer tests: it exists only where a kernel package is named."""
    return tests if KERNEL else unittest.TestSuite()
