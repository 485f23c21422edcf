# SPDX-License-Identifier: Apache-2.0
"""A disk with a volatile write cache, as a file that QEMU or any other program can open.

At a power cut, each sector that was written since the last flush keeps any one of the contents that it has had
since then. The file is a FUSE mount, served by this module in a process of its own, and so needs root."""

import contextlib
import errno
import os
import random
import select
import struct
import subprocess
import sys
import time
from pathlib import Path

SECTOR, MAX_WRITE = 512, 1 << 20
FORGET, GETATTR, SETATTR, OPEN, READ, WRITE, FSYNC, INIT, INTERRUPT = 2, 3, 4, 14, 15, 16, 20, 26, 36
FATTR_SIZE, FOPEN_DIRECT_IO, FUSE_BIG_WRITES, FUSE_MAX_PAGES = 8, 1, 1 << 5, 1 << 22


@contextlib.contextmanager
def fuse_mount(path, command, **how):
    """Mounts `path`, and yields the process of `command`, in which {fd} stands for the FUSE device."""
    with open("/dev/fuse", "r+b", buffering=0) as device:
        fd = device.fileno()
        options = f"fd={fd},rootmode={path.stat().st_mode & 0o170000:o},user_id=0,group_id=0,allow_other"
        subprocess.run(["mount", "-i", "-t", "fuse", "-o", options, "test", path], pass_fds=[fd], check=True)
        server = subprocess.Popen([str(word).format(fd=fd) for word in command], pass_fds=[fd], **how)
    with server:
        try:
            yield server
        finally:
            server.kill()
            subprocess.run(["umount", "--lazy", "--no-canonicalize", path], check=True)


class LossyDisk(contextlib.ExitStack):
    """The disk is `path`, and its bytes are kept in the ordinary file `medium`."""

    def __init__(self, path, size, seed=0, flush_seconds=0):
        super().__init__()
        self.path, self.medium = path, Path(f"{path}.medium")
        self.path.touch()
        self.medium.touch()
        os.truncate(self.medium, size)
        self.server = self.enter_context(fuse_mount(
            path, [sys.executable, __file__, "{fd}", self.medium, seed, flush_seconds],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))

    def request(self, line):
        print(line, file=self.server.stdin, flush=True)
        return int(self.server.stdout.readline())

    def fail_at_flush(self, count):
        """That flush from now does not happen, and all requests fail from then until `power_cycle`."""
        self.request(f"fail_at_flush {count}")

    def power_cycle(self):
        """Call it when the disk's user has ended. Returns the number of sectors that were not flushed."""
        return self.request("power_cycle")

    def flushes(self):
        return self.request("count_flushes")


class Server:
    def __init__(self, medium, seed, flush_seconds):
        self.medium, self.random, self.flush_seconds = os.open(medium, os.O_RDWR), random.Random(seed), flush_seconds
        self.overwritten, self.flushes, self.failing_flush = [], 0, None

    def fail_at_flush(self, count):
        self.failing_flush = self.flushes + int(count)
        return 0

    def count_flushes(self):
        return self.flushes

    def power_cycle(self):
        versions = {}
        for offset, old in self.overwritten:
            for at in range(0, len(old), SECTOR):
                versions.setdefault(offset + at, []).append(old[at:at + SECTOR])
        loss = self.random.choice((0.05, 0.5, 0.5, 0.95))
        for offset, contents in versions.items():
            if self.random.random() < loss:
                os.pwrite(self.medium, self.random.choice(contents), offset)
        self.overwritten, self.failing_flush = [], None
        return len(versions)

    def transfer(self, opcode, body):
        if opcode == FSYNC and self.flushes != self.failing_flush:
            self.flushes += 1
        if self.flushes == self.failing_flush:
            raise OSError(errno.EIO, "no power")
        if opcode == FSYNC:
            time.sleep(self.flush_seconds)
            self.overwritten = []
            return b""
        offset, size = struct.unpack_from("8xQI", body)
        if opcode == READ:
            return os.pread(self.medium, size, offset)
        start, end = offset - offset % SECTOR, offset + size + -(offset + size) % SECTOR
        self.overwritten.append((start, os.pread(self.medium, end - start, start)))
        return struct.pack("I4x", os.pwrite(self.medium, body[40:], offset))

    def answer(self, opcode, body):
        """The layouts are those of <linux/fuse.h>, version 7.31."""
        if opcode == INIT:
            return struct.pack("4I4xI4xH34x", 7, 31, 0, FUSE_BIG_WRITES | FUSE_MAX_PAGES, MAX_WRITE, MAX_WRITE // 4096)
        if opcode == SETATTR and body[0] & FATTR_SIZE:
            os.ftruncate(self.medium, *struct.unpack_from("16xQ", body))
        if opcode in (GETATTR, SETATTR):
            return struct.pack("16x2Q44x2I20x", 1, os.fstat(self.medium).st_size, 0o100600, 1)
        if opcode == OPEN:
            return struct.pack("8xI4x", FOPEN_DIRECT_IO)
        if opcode in (READ, WRITE, FSYNC):
            return self.transfer(opcode, body)
        raise OSError(errno.ENOSYS, "not supported")

    def serve_request(self, device, buffer):
        request = buffer[:os.readv(device, [buffer])]
        opcode, unique = struct.unpack_from("4xIQ", request)
        try:
            error, reply = 0, self.answer(opcode, request[40:])
        except OSError as failure:
            error, reply = -failure.errno, b""
        if opcode not in (FORGET, INTERRUPT):
            os.write(device, struct.pack("IiQ", 16 + len(reply), error, unique) + reply)

    def run(self, device):
        buffer = memoryview(bytearray(MAX_WRITE + 4096))
        os.set_blocking(device, False)
        while True:
            if sys.stdin not in select.select([device, sys.stdin], [], [])[0]:
                # The kernel withdraws the request of a process that is killed.
                with contextlib.suppress(BlockingIOError, FileNotFoundError):
                    self.serve_request(device, buffer)
            elif words := sys.stdin.readline().split():
                print(getattr(self, words[0])(*words[1:]), flush=True)
            else:
                return


if __name__ == "__main__":
    Server(sys.argv[2], int(sys.argv[3]), float(sys.argv[4])).run(int(sys.argv[1]))
