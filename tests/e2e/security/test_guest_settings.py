# SPDX-License-Identifier: Apache-2.0
"""The guest's scripts for settings and user data, run by BusyBox on this machine, against a mock on loopback."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from clouds import GOAL_STATE, Instance, Metadata
from cluster import ROOT
from guests import start_command, tool

GOOD = b"node=2\ncas=192.0.2.1:7000,[2001:db8::1]:7000\nca.pem=Y2E=\n"


def script(name, *words):
    return subprocess.run(["busybox", "sh", ROOT / "packaging/guest/root" / name, *words], capture_output=True, timeout=300)


@unittest.skipUnless(shutil.which("busybox") and shutil.which("curl"), "needs busybox and curl")
class GuestSettings(unittest.TestCase):
    def read(self, text):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "text").write_bytes(text)
        done = script("read-settings", folder / "text", folder / "out")
        return done, {file.name: file.read_bytes() for file in folder.glob("out/*")}

    def fetch(self, what, instance):
        service = Metadata(("127.0.0.1", 0), {"127.0.0.1": instance})
        self.addCleanup(service.close)
        return script("metadata", what, f"127.0.0.1:{service.server_address[1]}")

    def test_a_disk_of_release_0_2_is_a_replica(self):
        done, values = self.read((GOOD + b"address=192.0.2.7/24\ngateway=\n").ljust(65536, b"\0"))
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(values, {"role": b"replica", "node": b"2", "cas": b"192.0.2.1:7000,[2001:db8::1]:7000",
                                  "ca.pem": b"ca", "address": b"192.0.2.7/24"})

    def test_the_guest_reads_what_the_tool_writes(self):
        out = Path(self.enterContext(tempfile.TemporaryDirectory()), "text")
        words = (out, "--user-data", "--role", "cas", "--cas", "cas.example:7000")
        self.assertIn(b"a cas needs --owner", tool("settings", *words).stderr)
        self.assertEqual(tool("settings", *words, "--owner", "a" * 64).returncode, 0)
        done, values = self.read(out.read_bytes().replace(b"\n", b"\r\n"))
        self.assertEqual((done.returncode, values), (0, {"role": b"cas", "cas": b"cas.example:7000", "owner": b"a" * 64}))

    def test_the_tool_warns_of_what_the_network_can_forge(self):
        def warnings(*words):
            out = Path(self.enterContext(tempfile.TemporaryDirectory()), "text")
            done = tool("settings", out, "--role", "host", "--cas", "cas.example:7000", "--owner", "a" * 64, "--disk", "auto", *words)
            self.assertEqual((done.returncode, self.read(out.read_bytes())[0].returncode), (0, 0))
            return done.stderr.decode()

        self.assertEqual(warnings("--nts", "time.example", "--bucket-endpoint", "https://bucket.example"), "")
        self.assertRegex(warnings("--ntp", "time.example", "--bucket-endpoint", "https://bucket.example"), "use --nts")

    def test_bad_settings_are_refused_with_the_reason(self):
        for text, reason in ((b"", "a replica needs 'cas'"), (GOOD + b"node=3", "'node' a second time"),
                             (GOOD + b"seal-key=x", "does not know"), (GOOD + b"threads=2", "takes no 'threads'"),
                             (b"../x=1", "line 1 is not NAME=VALUE"), (b"role=shell", "'role' in line 1 is wrong"),
                             (b"node=1 --io shm", "is wrong"), (b"node=$(true)", "is wrong"), (b"cas=--x:1", "is wrong"),
                             (b"bucket-endpoint=http://bucket.example", "https address"),
                             (b"ca.pem=Y2E", "not base64"), (b"node=\x1b[2J", "not ASCII"), (b"#" * 65537, "more than"),
                             (GOOD + b"nts=a\nntp=b", "undo the protection"), (GOOD + b"nts-ca.pem=Y2E=", "needs 'nts'")):
            with self.subTest(reason):
                done, _ = self.read(text)
                self.assertEqual(done.returncode, 1)
                self.assertIn(reason, done.stderr.decode())

    def test_only_a_cas_in_a_tee_knows_the_vendors(self):
        """This reads the command line, and starts nothing."""
        def services(evidence, more=""):
            folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
            (folder / "text").write_text(f"role=cas\ncas=127.0.0.1:1\nowner={'a' * 64}\n{more}")
            return [word.split("/")[2] for word in start_command(folder, folder / "text", "127.0.0.1", evidence) if "://" in word]

        self.assertEqual(services("tdx"), ["kdsintf.amd.com", "api.trustedservices.intel.com", "certificates.trustedservices.intel.com"])
        self.assertEqual(services("snp+host", "pcs=https://b.example\nkds=https://a.example"), ["a.example", "b.example"])
        self.assertEqual(services("software:x") + services("software+host:x"), [])

    def test_a_role_runs_only_if_the_evidence_shows_it(self):
        for measured, evidence, code in (("cas", "tdx", 0), ("", "snp+azure", 0), ("", "software:x", 0), ("", "tdx", 1),
                                         ("", "snp", 1), ("gateway", "tdx", 1), ("gateway", "software+host:x", 1)):
            done = subprocess.run(["busybox", "sh", "-c", '. "$0"; check_role cas "$@"', ROOT / "packaging/guest/root/common",
                                   measured, evidence], capture_output=True)
            self.assertEqual(done.returncode, code, (measured, evidence))

    def test_user_data_of_each_cloud(self):
        for cloud in ("aws", "azure", "google"):
            with self.subTest(cloud):
                done = self.fetch(cloud, Instance(cloud, GOOD))
                self.assertEqual((done.returncode, done.stdout), (0, GOOD))
                self.assertEqual(self.fetch(cloud, Instance(cloud)).stdout, b"")

    def test_a_busy_service_is_asked_again_and_a_redirection_is_not_followed(self):
        self.assertEqual(self.fetch("google", Instance("google", GOOD, [(503, b"busy")])).stdout, GOOD)
        moved = Instance("google", GOOD, [(302, b"")])
        self.assertEqual((self.fetch("google", moved).stdout, len(moved.asked)), (b"", 1))

    def test_azure_hears_that_the_guest_is_ready(self):
        instance = Instance("azure")
        self.assertEqual((self.fetch("azure-ready", instance).returncode, instance.is_ready), (0, True))

    def test_the_report_is_repeated_until_azure_takes_it(self):
        instance = Instance("azure", first=[(410, b""), (200, GOAL_STATE), (410, b"")])
        self.assertEqual((self.fetch("azure-ready", instance).returncode, instance.is_ready), (0, True))

    def test_the_request_for_a_token_names_the_identity(self):
        instance = Instance("azure")
        instance.client_id = "0a1b2c3d-0000-4000-8000-0123456789ab"
        self.assertNotEqual(self.fetch("azure-credentials", instance).returncode, 0)
        with mock.patch.dict(os.environ, AZURE_CLIENT_ID=instance.client_id):
            self.assertIn(instance.access_token.encode(), self.fetch("azure-credentials", instance).stdout)

    def test_only_the_padding_is_cut_from_an_event_log(self):
        for log in (b"e", b"event" * 6, b"\xff" * 100 + b"\x0f", b"a" + b"\xff" * 99 + bytes(range(255))):
            for padding in (0, 1, 31, 1 << 18):
                done = subprocess.run(["busybox", "sh", ROOT / "packaging/guest/root/trim-event-log"],
                                      input=log + b"\xff" * padding, capture_output=True, timeout=300)
                self.assertEqual(done.stdout, log)
