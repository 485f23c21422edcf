#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Times an append of 512 bytes with fdatasync on a guest's file system and on the kernel's ext4, on loop devices.

usage, as root: disk_figures.py AVOCADO_DISK
"""

import contextlib
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from data_disks import mounted, reserve
from lossy_disk import LossyDisk

SIZE, ROUNDS, APPENDS = 2 << 30, 5, 200


@contextlib.contextmanager
def file_system(kind: str, is_slow: bool) -> Iterator[tuple[Path, str]]:
    """Yields the mounted folder and its device."""
    with contextlib.ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        disk, folder = work / "disk", work / "mount"
        folder.mkdir()
        disk.touch()
        os.truncate(disk, SIZE)
        if is_slow:
            stack.enter_context(LossyDisk(disk, SIZE, flush_seconds=0.002))
        device = subprocess.check_output(["losetup", "--find", "--show", disk], text=True).strip()
        stack.callback(subprocess.check_call, ["losetup", "--detach", device])
        if kind == "ext4":
            subprocess.check_call(["mkfs.ext4", "-q", "-E", "lazy_itable_init=0,nodiscard", device])
            subprocess.check_call(["mount", device, folder])
            stack.callback(subprocess.check_call, ["umount", folder])
        else:
            subprocess.check_call([sys.argv[1], "format", device])
            stack.enter_context(mounted(sys.argv[1], device, folder))
        yield folder, device


def flushes(device: str) -> int:
    return int(Path("/sys/block", Path(device).name, "stat").read_text().split()[15])


def appends(folder: Path, has_backup: bool) -> list[float]:
    """Milliseconds. With a backup, it appends for as long as another process writes and flushes 256 MiB."""
    times: list[float] = []
    command = ["dd", "if=/dev/zero", f"of={folder}/backup", "bs=64K", "count=4096", "conv=fsync", "status=none"]
    with open(folder / "log", "ab", 0) as log:
        reserve(log, 64 << 20)
        backup = subprocess.Popen(command) if has_backup else None
        while backup.poll() is None if backup else len(times) < APPENDS:
            began = time.perf_counter()
            log.write(bytes(512))
            os.fdatasync(log)
            times.append((time.perf_counter() - began) * 1000)
    return times


def compare(title: str, is_slow: bool, has_backup: bool) -> None:
    with file_system("ext4", is_slow) as ext4, file_system("guest", is_slow) as guest:
        systems = {"ext4": ext4, "guest": guest}
        before = {name: flushes(device) for name, (_, device) in systems.items()}
        times: dict[str, list[float]] = {name: [] for name in systems}
        for _ in range(ROUNDS):
            for name, (folder, _device) in systems.items():
                times[name] += appends(folder, has_backup)
        for name, ms in times.items():
            print(f"{title:24} {name:6} median {statistics.median(ms):6.2f} ms, longest {max(ms):6.1f} ms, "
                  f"{(flushes(systems[name][1]) - before[name]) / len(ms):.2f} device flushes per append, "
                  f"{sum(ms) / 1000 / ROUNDS:.2f} s per round", flush=True)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    compare("this machine's disk", is_slow=False, has_backup=False)
    compare("flushes of 2 ms", is_slow=True, has_backup=False)
    compare("2 ms, beside a backup", is_slow=True, has_backup=True)
