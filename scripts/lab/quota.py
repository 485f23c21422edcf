# SPDX-License-Identifier: Apache-2.0
"""Holds machines of the lab to a share of one processor. It changes only cgroups that it creates."""

import os
import subprocess
import tempfile
from contextlib import suppress
from pathlib import Path

from .hosts import PATIENCE_S, Box, Lacks


def parent_cgroup(proc: Path = Path("/proc/self")) -> Path:
    """Where new cgroups get the cpu controller: below our own in version 1. In version 2 a cgroup with processes passes
    no controllers on, so it is the nearest one above that does."""
    own = {name: path for _, controllers, path in (line.split(":", 2) for line in (proc / "cgroup").read_text().splitlines())
           for name in controllers.split(",")}
    for line in (proc / "mountinfo").read_text().splitlines():
        root, top = line.split()[3:5]
        kind, _, options = line.split(" - ")[1].split(" ")
        if kind == "cgroup" and "cpu" in options.split(","):
            return Path(top, os.path.relpath(own["cpu"], root))
        if kind == "cgroup2" and "cpu" not in own:
            ours = Path(top, os.path.relpath(own[""], root))
            for folder in (ours, *ours.parents):
                if folder.is_relative_to(top) and "cpu" in (folder / "cgroup.subtree_control").read_text().split():
                    return folder
    raise Lacks("a quota takes the cpu controller of cgroups, which no cgroup of this process passes on")


class Quotas:
    """One cgroup for each machine. They are removed when the machines have ended, so close the lab first."""

    def __init__(self) -> None:
        self.parent = parent_cgroup()
        self.groups: dict[Box, Path] = {}
        # This removes them when its input closes, which also happens if we are killed.
        self.remover = subprocess.Popen(
            ["xargs", "-0r", "sh", "-c", 'for g; do for _ in 1 2 3 4 5; do rmdir "$g" && break; sleep 1; done; done', "sh"],
            stdin=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0, start_new_session=True)

    def __enter__(self) -> "Quotas":
        return self

    def __exit__(self, *_: object) -> None:
        self.remover.communicate(timeout=PATIENCE_S)

    def hold(self, host: Box, share: float | None, period_us: int = 100_000) -> None:
        """Applies to the processes that the machine has now, and to their children. None lifts the quota."""
        if host not in self.groups:
            try:
                self.groups[host] = Path(tempfile.mkdtemp(prefix="avocado-lab-", dir=self.parent))
            except OSError as error:
                raise Lacks(f"a quota takes the right to create a cgroup in {self.parent}: {error.strerror}") from None
            assert self.remover.stdin is not None
            self.remover.stdin.write(bytes(self.groups[host]) + b"\0")
        group, quota_us = self.groups[host], share and round(share * period_us)
        if (group / "cpu.max").exists():
            (group / "cpu.max").write_text(f"{quota_us or 'max'} {period_us}")
        elif (group / "cpu.cfs_quota_us").exists():
            (group / "cpu.cfs_period_us").write_text(str(period_us))
            (group / "cpu.cfs_quota_us").write_text(str(quota_us or -1))
        else:
            raise Lacks("a quota takes a kernel with CONFIG_CFS_BANDWIDTH")
        for pid in host.pids():
            with suppress(ProcessLookupError):
                (group / "cgroup.procs").write_text(str(pid))
