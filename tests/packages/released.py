# SPDX-License-Identifier: Apache-2.0
"""The files of scripts/release that are under test. `scripts/test --only release` makes them."""

import os
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from cluster import BUILD, Case

RELEASE = Path(os.environ["AVOCADO_RELEASE"])
INSTALLED = BUILD.parent.parent  # The packages, unpacked.
PATIENCE_S = 120


def released(pattern):
    [file] = RELEASE.glob(pattern)
    return file


def attempt(*words, **options):
    options.setdefault("input", "")
    return subprocess.run([str(word) for word in words], capture_output=True, text=True, timeout=600, **options)


def must(*words, **options):
    """What a command prints, which has to succeed."""
    done = attempt(*words, **options)
    assert done.returncode == 0, f"{words}: exit code {done.returncode}\n{done.stdout[-4000:]}{done.stderr[-4000:]}"
    return done.stdout


def need(*tools):
    for tool in tools:
        if not shutil.which(tool):
            raise unittest.SkipTest(f"{tool} is not installed (scripts/packages release-test)")


def need_namespaces():
    if os.geteuid() != 0 or attempt("unshare", "--net", "--pid", "--fork", "--mount-proc", "true").returncode != 0:
        raise unittest.SkipTest("containers take root, with the right to make namespaces")


def child_of(pid):
    """The number of its first child, or None."""
    for stat in Path("/proc").glob("[0-9]*/stat"):
        try:
            if int(stat.read_text(errors="replace").rsplit(")", 1)[1].split()[1]) == pid:
                return int(stat.parent.name)
        except (OSError, IndexError):  # That process has just ended.
            continue
    return None


def end_namespace(unshare):
    """Kills the first process of its PID namespace, and with that all the others."""
    if unshare.poll() is None:
        os.kill(child_of(unshare.pid) or unshare.pid, signal.SIGKILL)
    unshare.wait(PATIENCE_S)


class ReleaseCase(Case):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="avocado-test-", dir="/var/tmp")))

    def eventually(self, what, check, seconds=PATIENCE_S):
        return super().eventually(what, check, seconds)
