# SPDX-License-Identifier: Apache-2.0
"""What scripts/packages installs, and which compilers the scripts accept. Stand-ins replace apt, dpkg and gcc."""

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


class Compiler(unittest.TestCase):
    def run_with(self, version, script, *words):
        """The stand-in for dpkg-query shows whether the script has gone on to the packages."""
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, text in {"gcc": f"echo {version}", "dpkg-query": f"touch {folder}/asked; kill $PPID"}.items():
            (folder / name).write_text(f"#!/bin/sh\n{text}\n")
            (folder / name).chmod(0o755)
        done = subprocess.run([SCRIPT.with_name(script), *words], env={"PATH": f"{folder}:{os.defpath}"},
                              capture_output=True, text=True)
        self.assertFalse((folder / "asked").exists())
        return done

    def test_an_older_one_is_refused_before_anything_is_installed(self):
        for command in ["quickstart", "--once"], ["test", "--only", "lint"]:
            done = self.run_with("15.2.0", *command)
            self.assertEqual(done.returncode, 1)
            self.assertRegex(done.stderr, r"(?s)needs GCC 16.*is GCC 15\.2\.0.*micromamba.*scripts/gcc install")

    def test_newer_ones_are_accepted(self):
        for version in "16", "16.2.0", "17.1.0":
            self.assertEqual(self.run_with(version, "gcc", "check").returncode, 0)

    def test_an_existing_folder_is_not_replaced(self):
        with tempfile.TemporaryDirectory() as folder:
            self.assertIn("exists", self.run_with("12", "gcc", "install", folder).stderr)


if __name__ == "__main__":
    unittest.main()
