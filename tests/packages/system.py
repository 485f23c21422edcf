# SPDX-License-Identifier: Apache-2.0
"""A new, minimal Debian that boots systemd in a container, with no network but its own loopback."""

import contextlib
import os
import platform
import subprocess
import unittest
from pathlib import Path

from cluster import ROOT
from released import attempt, child_of, end_namespace, must

CLEAN = ["env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive", "LC_ALL=C.UTF-8"]
# systemd-nspawn sees only its own control group and an empty /run, so it needs no systemd outside, and disturbs none.
BOOT = """mount -t tmpfs tmpfs /run; mount -t tmpfs tmpfs /sys/fs/cgroup; mount -t cgroup2 cgroup2 /sys/fs/cgroup
    exec systemd-nspawn --directory=$0 --machine=test --boot --register=no --keep-unit --private-network \\
        --link-journal=no --resolv-conf=off --timezone=off --console=read-only --system-call-filter='@memlock memfd_secret'"""


@contextlib.contextmanager
def control_group():
    """A new one below ours, so that our limits stay in force."""
    try:
        mount = attempt("findmnt", "--noheadings", "--list", "--types=cgroup2", "--output=TARGET").stdout.split()[0]
        ours = ("\n" + Path("/proc/self/cgroup").read_text()).split("\n0::")[1].strip()
        group = Path(mount + ours, f"avocado-test-{os.getpid()}")
        group.mkdir()
    except (IndexError, OSError) as e:
        raise unittest.SkipTest(f"systemd needs a control group of version 2: {e}") from None
    try:
        yield group
    finally:
        attempt("find", group, "-depth", "-type", "d", "-delete")


class System:
    def __init__(self, root, suite=None):
        self.root = root
        made = attempt(ROOT / "scripts/fresh", "--into", root, suite or platform.freedesktop_os_release()["VERSION_CODENAME"])
        if made.returncode == 77:
            raise unittest.SkipTest(made.stderr.strip())
        assert made.returncode == 0, made.stderr
        # Until it boots, commands run in a chroot that has this machine's network, for apt.
        self.enter = ["unshare", "--pid", "--kill-child", f"--root={root}", "--wd=/"]

    def sh(self, script, user="root", run=must):
        return run(*self.enter, *CLEAN, "setpriv", f"--reuid={user}", f"--regid={user}", "--init-groups",
                   "sh", "-ec", script, umask=0o022)

    def succeeds(self, script):
        return self.sh(script, run=attempt).returncode == 0

    @contextlib.contextmanager
    def booted(self, eventually):
        def is_up():
            if spawner.poll() is not None:
                raise unittest.SkipTest("systemd-nspawn cannot boot here: " + console.read_text()[-300:])
            child = child_of(child_of(spawner.pid))
            with contextlib.suppress(OSError):
                inside = Path(f"/proc/{child}/root")
                if inside.samefile(self.root) and (inside / "run/systemd/private").exists():
                    self.init = child
            return self.init

        self.init, console = None, self.root.parent / "console"
        with control_group() as group, open(console, "w") as log:
            spawner = subprocess.Popen([*CLEAN, "unshare", "--cgroup", "--pid", "--kill-child", "--mount-proc",
                                        "sh", "-ec", BOOT, self.root],
                                       stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                       preexec_fn=lambda: (group / "cgroup.procs").write_text("0"))
            try:
                eventually("systemd runs", is_up)
                self.enter = ["nsenter", f"--target={self.init}", "--all", "--root", "--wd"]
                self.succeeds("systemctl is-system-running --wait")
                yield
            except AssertionError:
                print(self.sh("journalctl --lines=60", run=attempt).stdout if self.init else console.read_text())
                raise
            finally:
                end_namespace(spawner)
