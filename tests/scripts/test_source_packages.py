# SPDX-License-Identifier: Apache-2.0
"""How a release gets its source packages if the mirror lacks some. A stand-in replaces scripts/debian-source."""

import hashlib
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "scripts"))

from releasing import source_packages  # noqa: E402
from releasing.release import MissingInput  # noqa: E402

# Like apt, it downloads nothing if one package is unknown, and names only the first.
DOWNLOADER = """#!/bin/sh
for source; do [ "$source" = tar=1.34-1 ] || { echo "E: no source for $source" >&2; exit 1; }; done
touch tar_1.34-1.dsc
"""
SOURCES = ["busybox=1:1.35-4", "tar=1.34-1", "zlib=1.2-1"]


class SourcePackages(unittest.TestCase):
    def setUp(self):
        top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.local, self.out, self.downloader = top / "local", top / "out", top / "downloader"
        self.local.mkdir()
        self.out.mkdir()
        self.downloader.write_text(DOWNLOADER)
        self.downloader.chmod(0o755)
        for name in "busybox_1.35-4", "zlib_1.2-1", "unrelated_1-1":
            (self.local / f"{name}.tar.xz").write_text(name)
            digest = hashlib.sha256(name.encode()).hexdigest()
            (self.local / f"{name}.dsc").write_text(f"Checksums-Sha256:\n {digest} {len(name)} {name}.tar.xz\n")

    def collect(self, local):
        source_packages.collect(SOURCES, self.out, local, self.downloader)

    def test_all_missing_packages_are_named(self):
        with self.assertRaisesRegex(MissingInput, r"downloaded: busybox=1:1.35-4 zlib=1.2-1\n(?s:.*)--local-sources"):
            self.collect(None)

    def test_local_copies_fill_the_gaps(self):
        self.collect(self.local)
        self.assertCountEqual([file.name for file in self.out.iterdir()],
                              ["busybox_1.35-4.dsc", "busybox_1.35-4.tar.xz", "tar_1.34-1.dsc", "zlib_1.2-1.dsc", "zlib_1.2-1.tar.xz"])

    def test_a_damaged_or_incomplete_copy_is_refused(self):
        archive = self.local / "zlib_1.2-1.tar.xz"
        for damage in (lambda: archive.write_text("other"), archive.unlink, lambda: (self.local / "zlib_1.2-1.dsc").write_text("")):
            damage()
            with self.assertRaisesRegex(MissingInput, "zlib_1.2-1"):
                self.collect(self.local)


if __name__ == "__main__":
    unittest.main()
