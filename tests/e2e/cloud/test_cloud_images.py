# SPDX-License-Identifier: Apache-2.0
"""packaging/guest/publish, with a small disk that has the layout of a guest's."""

import hashlib
import shutil
import struct
import subprocess
import tarfile
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from boot_images import disk, uki
from cluster import BUILD, OK, ROOT, Case

# Another certificate would change RTMR0, so every owner on Google would have to accept the firmware again.
CERTIFICATE_SHA256 = "d579813ea391e87e23b33346f8dd5d17b4d62e8eaa5cecdf3eae13419b2970b2"


@unittest.skipUnless(all(map(shutil.which, ("mcopy", "osslsigncode", "sbverify"))), "needs mtools, osslsigncode and sbsigntool")
class Images(Case):
    def command(self, *words, **options):
        return subprocess.run(words, cwd=self.dir, capture_output=True, **options)

    def publish(self, out, **options):
        return self.command(ROOT / "packaging/guest/publish", BUILD / "avocado", ".", out, **options)

    def test_each_cloud_gets_its_format_with_the_same_bytes_each_time(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="avocado-test-")))
        self.assertIn(b"has no disk-host.img", self.publish("first").stderr)
        (self.dir / "avocado-host.efi").write_bytes(uki(cmdline=b"quiet avocado_role=host"))
        self.expect(self.command("sh", "-ec", "mformat -C -f 1440 -i esp; mmd -i esp ::EFI ::EFI/BOOT; "
                                              "mcopy -i esp avocado-host.efi ::EFI/BOOT/BOOTX64.EFI"), OK)
        with mock.patch("boot_images.ESP_SECTOR", 2048):
            raw = disk((self.dir / "esp").read_bytes())
        (self.dir / "disk-host.img").write_bytes(raw)
        self.expect(self.publish("first"), OK)
        self.expect(self.publish("second", umask=0o077), OK)
        self.expect(self.command("diff", "-r", "first", "second"), OK)
        files = {file.name.split("-", 2)[2]: file for file in (self.dir / "first").iterdir()}
        self.assertRegex(files["guest.txt"].read_text(), "(?s)azure/pcr4.*google/rtmr1.*aws/pcr4")

        vhd = files["guest-azure.vhd"].read_bytes()
        self.assertTrue(vhd[:-512] == files["guest-aws.raw"].read_bytes() == raw)
        checksum = 0xFFFFFFFF - sum(vhd[-512:-448] + vhd[-444:])
        self.assertEqual(struct.unpack_from(">8s40xQ4xII", vhd, len(raw)), (b"conectix", len(raw), 2, checksum))

        with tarfile.open(files["guest-google.tar.gz"]) as archive:
            self.assertEqual([(member.name, member.size) for member in archive], [("disk.raw", 1 << 30)])
        self.assertEqual(hashlib.sha256(files["guest-secure-boot.der"].read_bytes()).hexdigest(), CERTIFICATE_SHA256)
        self.expect(self.command("tar", "-xf", files["guest-google.tar.gz"]), OK)
        self.expect(self.command("mcopy", "-i", "disk.raw@@1M", "::EFI/BOOT/BOOTX64.EFI", "signed.efi"), OK)
        self.expect(self.command("openssl", "x509", "-inform", "DER", "-in", files["guest-secure-boot.der"], "-out", "db.pem"), OK)
        self.expect(self.command("sbverify", "--cert", "db.pem", "signed.efi"), OK)
