# SPDX-License-Identifier: Apache-2.0
"""The first things that a newcomer runs do what they say."""

import os
import re
import subprocess
import tempfile
import unittest

from cluster import BUILD, OK, ROOT, Case
from netns import namespaces_work


class Quickstart(Case):
    def test_once(self):
        with tempfile.TemporaryDirectory() as d:
            os.symlink(ROOT / "scripts", f"{d}/scripts")
            os.symlink(BUILD, f"{d}/build")  # so it builds nothing
            done = subprocess.run([f"{d}/scripts/quickstart", "--once", "--dir", f"{d}/cluster"],
                                  capture_output=True, timeout=300)
            said = done.stdout.decode() + done.stderr.decode()
            self.assertEqual(done.returncode, 0, said)
            for word in ("SOFTWARE, NOT PROTECTED", "0 missing, 0 different", "refused"):
                self.assertIn(word, said)

    @unittest.skipUnless(namespaces_work(), "takes network namespaces: its ports are fixed")
    def test_attestation_by_hand(self):
        """The commands of docs/security/attestation.md as they stand there."""
        page = (ROOT / "docs/security/attestation.md").read_text()
        commands = re.search(r"## By hand.*?```sh\n(.*?)```", page, re.DOTALL)[1]
        with tempfile.TemporaryDirectory() as d:
            done = subprocess.run(
                ["unshare", "--net", "bash", "-euc",
                 "ip link set lo up; trap 'kill -9 $(jobs -p); wait' EXIT\n" + commands],
                cwd=d, capture_output=True, timeout=100, env={**os.environ, "PATH": f"{BUILD}:{os.environ['PATH']}"})
        self.expect(done, OK)
        self.assertTrue(done.stdout.endswith(b"hello"), done.stdout)
