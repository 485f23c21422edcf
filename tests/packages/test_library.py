# SPDX-License-Identifier: Apache-2.0
"""libavocado in other people's projects, with the build files that docs/start/install.md shows."""

import os
import re
import shlex
import shutil

import conda
from cluster import ROOT, Cluster
from released import ReleaseCase, must

LIBRARY_FOLDERS = ["boundary", "client", "client/core", "client/discovery", "client/identity", "client/scan", "client/txn",
                   "client/watch", "common", "host/shm", "os", "os/net", "trusted/access", "trusted/config", "trusted/control",
                   "trusted/crypto", "trusted/https", "trusted/mem", "trusted/pki", "trusted/rpc", "trusted/wire",
                   "trusted/wire/client"]


def snippet(language):
    return re.search(rf"(?s)```{language}\n(.*?)```", (ROOT / "docs/start/install.md").read_text())[1]


class Library(ReleaseCase):
    def test_a_wrap_builds_only_the_library_and_cmake_finds_it(self):
        cmake = conda.programs("cmake=4.4") / "cmake"
        shutil.copy(ROOT / "examples/hello.c", self.dir)
        (self.dir / "subprojects").mkdir()
        commit = must("git", "-C", ROOT, "rev-parse", "HEAD").strip()
        (self.dir / "subprojects/avocado.wrap").write_text(
            snippet("wrap").replace("URL", ROOT.as_uri()).replace("COMMIT", commit))
        (self.dir / "meson.build").write_text(snippet("meson"))
        (self.dir / "CMakeLists.txt").write_text(snippet("cmake"))
        prefix = self.dir / "prefix"
        here = {"cwd": self.dir, "env": os.environ | {"PKG_CONFIG_PATH": f"{prefix}/lib/pkgconfig"}}
        said = must("meson", "setup", "alone", ROOT, "-Dserver=false", "-Dtests=disabled", **here)
        self.assertCountEqual(re.findall(r"Run-time dependency (\S+) found", said),
                              ["openssl", "libcyaml", "yaml-0.1", "threads"])
        commands = must("ninja", "-C", "alone", "-t", "commands", **here)
        compiled = [(self.dir / "alone" / shlex.split(rest)[0]).resolve() for rest in re.findall(r" -c (.*)", commands)]
        print(f"{len(compiled)} sources,", end=" ")
        self.assertCountEqual({str(source.parent.relative_to(ROOT)) for source in compiled}, LIBRARY_FOLDERS)

        must("meson", "setup", "wrapped", f"--prefix={prefix}", "--libdir=lib", "--force-fallback-for=libavocado", **here)
        must("meson", "install", "-C", "wrapped", **here)
        must(cmake, "-B", "found", **here)
        must(cmake, "--build", "found", **here)
        flags = must("pkg-config", "--cflags", "--libs", "libavocado", "libevent", **here).split()
        for example in ROOT.glob("examples/*.c"):
            must("cc", example, *flags, **here)
        with Cluster() as c:
            for build in "wrapped", "found":
                self.assertIn("hello, world", must(self.dir / build / "hello", c.yaml))
