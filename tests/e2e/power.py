# SPDX-License-Identifier: Apache-2.0
"""Power cuts that drop what was not flushed and tear sectors, on a real file system."""

import ctypes
import fcntl
import os
import shutil
import struct
import subprocess
import time

from cluster import HANG_S

CLONE_NEWNS = 0x20000
# From linux/ext4.h: every write fails from now on, and neither data nor the journal is flushed.
EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH = 0x8004587D, 2
SECTOR, SMALL_SECTOR = 4096, 512


def tear(flushed, cached, rng, is_noisy):
    """What a disk may hold of a file. Each sector that was written since the last flush is old, new or half of each.
    With `is_noisy` it may be unreadable noise too, with the flushed bytes that shared it."""
    size = rng.choice([len(flushed), len(cached), rng.randint(*sorted([len(flushed), len(cached)]))])
    old, new = (content[:size].ljust(size, b"\0") for content in (flushed, cached + flushed[len(cached):]))
    result = bytearray(old)
    for at in range(0, size, SECTOR):
        a, b = old[at:at + SECTOR], new[at:at + SECTOR]
        if a != b:
            edge = rng.randrange(0, SECTOR, SMALL_SECTOR)
            result[at:at + SECTOR] = rng.choice([a, b, b, b[:edge] + a[edge:], *[rng.randbytes(len(a))] * is_noisy])
    return bytes(result)


class Disk:
    """An ext4 file system on a loop device, mounted at `folder` for this process and its children alone.

    That takes root. Otherwise `is_real` is false, and a cut only ends the processes.
    """

    def __init__(self, folder, megabytes=2048):
        self.folder, self.image = folder, folder.with_suffix(".img")
        self.dropped_bytes = 0
        folder.mkdir()
        self.is_real = os.geteuid() == 0 and shutil.which("mkfs.ext4") is not None and self.make(megabytes)

    def make(self, megabytes):
        with open(self.image, "wb") as f:
            f.truncate(megabytes << 20)
        # In a namespace of its own the mount ends with the test, however that ends.
        return ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0 and all(
            subprocess.run(words, capture_output=True).returncode == 0
            for words in (["mount", "--make-rprivate", "/"], ["mkfs.ext4", "-q", "-E", "lazy_journal_init", self.image],
                          self.mount_words()))

    def mount_words(self):
        # Nothing reaches the disk by the passing of time, or because a file was renamed.
        return ["mount", "-o", "loop,commit=600,noauto_da_alloc,noinit_itable", self.image, self.folder]

    def unmount(self):
        until = time.monotonic() + HANG_S
        while (done := subprocess.run(["umount", self.folder], capture_output=True)).returncode != 0:
            assert time.monotonic() < until, done.stderr  # A client may be reading its certificate.
            time.sleep(0.05)

    def files(self):
        return {(path, path.stat().st_ino): path.read_bytes() for path in self.folder.rglob("*") if path.is_file()}

    def cut(self, rng):
        """After the processes have ended."""
        if not self.is_real:
            return
        cached = self.files()
        root = os.open(self.folder, os.O_RDONLY)
        fcntl.ioctl(root, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
        os.close(root)
        self.unmount()
        subprocess.run(self.mount_words(), check=True)
        for (path, inode), flushed in self.files().items():
            wanted = cached.get((path, inode), flushed)
            if wanted != flushed:
                self.dropped_bytes += abs(len(wanted) - len(flushed))
                # Only the journals of replicas promise to bear noise; SQLite by default does not.
                with open(path, "r+b") as f:
                    f.truncate(f.write(tear(flushed, wanted, rng, path.name.startswith("shard-"))))
                    f.flush()
                    os.fsync(f.fileno())

    def close(self):
        if self.is_real:
            self.unmount()
