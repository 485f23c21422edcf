# SPDX-License-Identifier: Apache-2.0
"""What scripts/packages installs on systems with and without ipsec-mb. Stand-ins replace apt and dpkg."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[2] / "scripts/packages"


def requested(kind, candidate, missing="meson|libipsec-mb-dev"):
    """The words that apt-get is given. As on a new system, apt knows no package before its first update."""
    programs = {"id": "echo 0", "dpkg": "echo amd64", "apt-get": 'echo "$@" >>calls',
                "dpkg-query": f"case $4 in {missing}) exit 1 ;; esac; echo installed",
                "apt-cache": f"! grep -q update calls || echo '  Candidate: {candidate}'"}
    with tempfile.TemporaryDirectory() as folder:
        for name, text in programs.items():
            Path(folder, name).write_text(f"#!/bin/sh\n{text}\n")
            Path(folder, name).chmod(0o755)
        Path(folder, "calls").touch()
        subprocess.run([SCRIPT, kind], cwd=folder, env={"PATH": f"{folder}:{os.defpath}"}, check=True, capture_output=True)
        return Path(folder, "calls").read_text().split()


class IpsecMb(unittest.TestCase):
    def test_it_is_installed_where_it_is_offered(self):
        self.assertEqual(requested("build", "1.5-1")[-3:], ["install", "meson", "libipsec-mb-dev"])

    def test_a_build_does_without_it(self):
        self.assertEqual(requested("build", "(none)")[-2:], ["install", "meson"])
        self.assertEqual(requested("build", "(none)", missing="libipsec-mb-dev"), [])

    def test_a_release_requires_it(self):
        self.assertIn("libipsec-mb-dev", requested("release", "(none)"))


if __name__ == "__main__":
    unittest.main()
