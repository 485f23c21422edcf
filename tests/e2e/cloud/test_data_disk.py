# SPDX-License-Identifier: Apache-2.0
"""avocado-disk through the kernel's FUSE, without a guest. tests/guest_disk has thousands of power cuts more."""

import errno
import fcntl
import os
import random
import shutil
import subprocess
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import BUILD, OK, Case, run
from data_disks import Shard, format_as_0_5, mounted, mounted_as_0_5, reserve
from lossy_disk import LossyDisk

PROGRAM, SIZE = BUILD / "avocado-disk", 32 << 20


def contents(folder):
    return {path.relative_to(folder): path.is_dir() or path.read_bytes() for path in folder.rglob("*")}


@unittest.skipUnless(PROGRAM.exists() and shutil.which("fuse2fs"), "scripts/packages guest installs what it needs")
@unittest.skipUnless(os.geteuid() == 0 and os.path.exists("/dev/fuse"), "mounting takes root and /dev/fuse")
class DataDisk(Case):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.disk = self.enterContext(LossyDisk(self.dir / "disk", SIZE))
        self.data = self.dir / "data"
        self.data.mkdir()
        self.expect(run("avocado-disk", "format", self.disk.path), OK)

    def mounted(self):
        return mounted(PROGRAM, self.disk.path, self.data)

    def test_power_cuts_lose_no_flushed_write_of_concurrent_shards(self):
        with self.mounted():
            shards = [Shard(self.data / str(i), i) for i in range(3)]
        for cut in range(100 if os.environ.get("AVOCADO_LONG") else 20):
            with self.mounted() as server, ThreadPoolExecutor(len(shards)) as pool:
                self.assertEqual([shard.damaged_files() for shard in shards], [[]] * len(shards))
                self.disk.fail_at_flush(10 + cut)
                list(pool.map(Shard.write_until_failure, shards))
                self.assertEqual(server.wait(60), 1)
                self.assertIn(b"Input/output error", server.stderr.read())
            self.disk.power_cycle()

    def fill(self, name):
        with open(self.data / name, "ab", 0) as file, self.assertRaises(OSError) as caught:
            while True:
                file.write(bytes(1 << 18))
        self.assertEqual(caught.exception.errno, errno.ENOSPC)
        return (self.data / name).stat().st_size

    def test_a_full_disk_keeps_reservations_and_recovers_by_removal_or_enlargement(self):
        with self.mounted(), open(self.data / "log", "ab") as log:
            reserve(log, SIZE * 3 // 4)
            self.assertEqual((os.stat(log.name).st_size, os.stat(log.name).st_blocks * 512), (0, SIZE * 3 // 4))
            size = self.fill("backup")
            self.assertGreater(size, SIZE // 5)
            log.write(bytes(2 << 20))
            (self.data / "backup").unlink()
            self.eventually("the space is free", lambda: shutil.disk_usage(self.data).free >= size)
            self.assertEqual(self.fill("backup"), size)
            os.truncate(self.disk.medium, SIZE + (4 << 20))
            self.assertEqual(shutil.disk_usage(self.data).total, SIZE + (4 << 20))
            self.assertEqual(self.fill("backup"), size + (4 << 20))

    def test_users_share_folders_locks_and_removed_files(self):
        def succeeds(user, script):
            return subprocess.run(["sh", "-ec", script], cwd=self.data, user=user, capture_output=True).returncode == 0

        with self.mounted():
            self.assertTrue(succeeds(1001, "mkdir -m 700 a b; echo long >a/f; chmod 600 a/f; touch $(seq 300); sync a"))
            self.assertTrue(succeeds(1002, "chmod 644 a/f; echo x >a/f; mv a/f b/g; rmdir a; mv b c"))
            self.assertEqual(len(os.listdir(self.data)), 301)
            for refused in ("rmdir c", "ln -s / link", "mkfifo pipe", f": >{'n' * 256}"):
                self.assertFalse(succeeds(1002, refused), refused)
            with open(self.data / "c/g", "r+b", 0) as file:
                fcntl.flock(file, fcntl.LOCK_EX)
                self.assertFalse(succeeds(1002, "flock -n c/g true"))
                self.assertTrue(succeeds(1002, "flock -n c rm -r c; echo other >h"))
                os.pwrite(file.fileno(), b"y", 4)
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                self.assertEqual(file.read(), b"x\n\0\0y")

    def test_a_damaged_table_is_refused_and_left_as_it_is(self):
        with open(self.disk.medium, "r+b") as medium:
            os.pwrite(medium.fileno(), b"\xff" * (1 << 20), 4096)
        before = self.disk.medium.read_bytes()
        with self.mounted() as server:
            self.assertIn(b"its file table is damaged", server.stderr.read())
        self.assertTrue(self.disk.medium.read_bytes() == before)

    def write_as_0_5(self):
        """Fills the disk, with fragmented logs, a hole, and a reserved range that hides old bytes. Returns the files."""
        self.disk.medium.write_bytes(b"\xee" * SIZE)
        format_as_0_5(self.disk.medium, "-E", "nodiscard")
        with mounted_as_0_5(self.disk.medium, self.data):
            shard = Shard(self.data / "replica", 1)
            for _ in range(50):
                shard.step()
            for i in range(800):
                with open(self.data / f"replica/fragments{i % 2}", "ab") as file:
                    file.write(random.Random(i).randbytes(4096))
            with open(self.data / "sparse", "wb") as file:
                reserve(file, 20000)
                os.pwrite(file.fileno(), b"middle", 50000)
                file.truncate(90000)
            self.fill("large")
        with mounted_as_0_5(self.disk.medium, self.data):
            return contents(self.data)

    def is_converted(self):
        with open(self.disk.medium, "rb") as medium:
            return medium.read(14) == b"avocado data 1"

    def test_a_disk_of_0_5_is_converted_through_power_cuts(self):
        files = self.write_as_0_5()
        cuts = 0
        while not self.is_converted():
            self.expect(subprocess.run(["e2fsck", "-fn", self.disk.medium], capture_output=True), OK)
            with mounted_as_0_5(self.disk.medium, self.data):
                self.assertTrue(contents(self.data) == files)
            self.disk.fail_at_flush(2 + cuts // 3)  # The first comes before anything is written.
            done = run("avocado-disk", "convert", self.disk.path)
            self.assertTrue(done.returncode == OK or b"Input/output error" in done.stderr, done)
            self.disk.power_cycle()
            cuts += 1
        self.assertGreater(cuts, 3)
        with self.mounted():
            self.assertGreater(self.fill("rest"), SIZE // 10)
            (self.data / "rest").unlink()
            self.assertTrue(contents(self.data) == files)
        # Release 0.5 formats a disk in which blkid finds nothing, and repairs one that has its label.
        signatures = subprocess.run(["blkid", "--probe", self.disk.medium], capture_output=True)
        self.assertNotIn(b"LABEL", self.expect(signatures, OK).stdout)

    def test_a_superblock_that_release_0_5_cannot_have_written_is_refused(self):
        for field in "first_data_block 65", "blocks_count 1000000", "desc_size 1024", "feature_incompat 0x2d2":
            format_as_0_5(self.disk.medium)
            subprocess.run(["debugfs", "-w", "-R", f"ssv {field}", self.disk.medium], check=True, capture_output=True)
            before = self.disk.medium.read_bytes()
            self.assertIn(b"cannot be read as the ext4", self.expect(run("avocado-disk", "convert", self.disk.medium), 1).stderr)
            self.assertTrue(self.disk.medium.read_bytes() == before, field)

    def test_a_completely_full_disk_of_0_5_is_converted_once_it_is_enlarged(self):
        files = self.write_as_0_5()
        # fuse2fs always leaves a tenth free, so the rest is marked as used.
        subprocess.run(["debugfs", "-w", "-R", f"setb 1 {SIZE // 4096 - 1}", self.disk.medium], check=True, capture_output=True)
        self.assertIn(b"enlarge it", self.expect(run("avocado-disk", "convert", self.disk.path), 1).stderr)
        os.truncate(self.disk.medium, 2 * SIZE)
        self.expect(run("avocado-disk", "convert", self.disk.path), OK)
        with self.mounted():
            self.assertTrue(contents(self.data) == files)
