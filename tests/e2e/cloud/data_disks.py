# SPDX-License-Identifier: Apache-2.0
"""The data disk of a guest without a guest: its file system, that of release 0.5, and a replica's use of them."""

import contextlib
import ctypes
import fcntl
import os
import random
import subprocess
import time

from lossy_disk import fuse_mount

FALLOC_FL_KEEP_SIZE = 1


def mounted(program, disk, folder):
    return fuse_mount(folder, [program, "serve", disk, "/dev/fd/{fd}"], stderr=subprocess.PIPE)


def format_as_0_5(disk, *options):
    subprocess.run(["mke2fs", "-qF", "-b", "4096", "-I", "256", "-N", "4096", "-m", "0", "-L", "avocado-data", "-O",
                    "none,extent,filetype,sparse_super,large_file,huge_file,flex_bg,64bit,uninit_bg", *options, disk], check=True)


@contextlib.contextmanager
def mounted_as_0_5(disk, folder):
    assert subprocess.run(["e2fsck", "-fy", disk], capture_output=True).returncode < 4
    with subprocess.Popen(["fuse2fs", disk, folder, "-f", "-o", "fakeroot"], stdout=subprocess.DEVNULL,
                          stderr=subprocess.DEVNULL) as server:
        while not folder.is_mount():
            assert server.poll() is None
            time.sleep(0.01)
        try:
            yield server
        finally:
            subprocess.run(["umount", "--lazy", folder], check=True)


def reserve(file, size):
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.fallocate(file.fileno(), FALLOC_FL_KEEP_SIZE, ctypes.c_int64(0), ctypes.c_int64(size)) != 0:
        raise OSError(ctypes.get_errno(), "fallocate")


class Shard:
    """Writes two logs and two small files as a replica does, and knows what a power cut may leave of them."""

    def __init__(self, folder, seed):
        self.folder, self.random = folder, random.Random(seed)
        self.flushed = dict.fromkeys(("log.a", "log.b", "marks", "state"), b"")
        self.in_progress = {}
        folder.mkdir()
        for name in self.flushed:
            with open(folder / name, "wb") as file:
                os.fsync(file)

    def change_log(self, name):
        with open(self.folder / name, "ab") as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if self.random.random() < 0.1:
                self.in_progress[name] = lambda found: found == b""
                file.truncate(0)
                content = b""
            else:
                added = self.random.randbytes(self.random.choice((100, 3000, 70000)))
                self.in_progress[name] = lambda found: found.startswith(self.flushed[name])
                file.write(added)
                file.flush()
                content = self.flushed[name] + added
            reserve(file, len(content) + (1 << 18))
            os.fdatasync(file)
        return content

    def change_small_file(self, name):
        content, path = self.random.randbytes(300), self.folder / name
        self.in_progress[name] = lambda found: found == content or name == "marks" and not self.flushed[name]
        with open(path, "r+b", 0) if name == "marks" else open(f"{path}.new", "wb", 0) as file:
            file.write(content)
            os.fdatasync(file)
            if name == "state":
                os.rename(file.name, path)
                os.fsync(file)
        return content

    def step(self):
        name = self.random.choice(("log.a", "log.b", *self.flushed))
        self.flushed[name] = self.change_log(name) if name.startswith("log") else self.change_small_file(name)
        self.in_progress = {}

    def write_until_failure(self):
        with contextlib.suppress(OSError):
            while True:
                self.step()

    def damaged_files(self):
        """After a power cut. The shard continues with what it finds."""
        damaged = []
        for name, flushed in self.flushed.items():
            (self.folder / name).open("ab").close()
            found = (self.folder / name).read_bytes()
            if found != flushed and not (name in self.in_progress and self.in_progress[name](found)):
                damaged.append(name)
            self.flushed[name] = found
        self.in_progress = {}
        return damaged
