# SPDX-License-Identifier: Apache-2.0
"""The build folders of the tests. The first stage that needs one builds it."""

import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

from .runner import ROOT, Job, Size

FAST = ("--native-file", "scripts/dev.ini")
# In depend mode a miss costs no extra run of the preprocessor. The objects name no folder (-ffile-prefix-map), so
# clones can share them.
CCACHE = {"CCACHE_DEPEND": "1", "CCACHE_NOHASHDIR": "1"}


@dataclass
class Build:
    name: str
    compiler: str
    options: tuple[str, ...]
    sanitizer: str = ""  # as in -fsanitize; the build is left out where its runtime is missing
    has_failed: bool = False

    def has_runtime(self) -> bool:
        return shutil.which(self.compiler) is not None and subprocess.run(
            [self.compiler, f"-fsanitize={self.sanitizer}", "-x", "c", "-o", "/dev/null", "-"],
            input=b"int main(void) { return 0; }", capture_output=True).returncode == 0

    def configure(self, job: Job) -> Path:
        folder = ROOT / self.name
        if self.sanitizer and not self.has_runtime():
            job.leave_out(f"{self.compiler} cannot build with -fsanitize={self.sanitizer} here (scripts/packages ci)")
        # Users' compilers may know warnings that ours do not.
        werror = f"-Dwerror={str(job.run.size > Size.QUICK).lower()}"
        if not (folder / "build.ninja").exists():
            shutil.rmtree(folder, ignore_errors=True)
            # Every program gets a copy of the sanitizer's runtime, which lld links in half the time.
            linker = ["-Dc_link_args=-fuse-ld=lld"] if self is ASAN else []
            compiler = f"ccache {self.compiler}" if shutil.which("ccache") else self.compiler
            job.prepare(self.name, "meson", "setup", folder, werror, *self.options, *linker, env={"CC": compiler})
        elif job.run.size > Size.QUICK:
            # This also finds libraries that were installed since.
            job.prepare(self.name, "meson", "setup", "--reconfigure", folder, werror)
        return folder

    def make(self, job: Job, *targets: str) -> Path:
        with job.run.lock(self.name):
            if self.has_failed:
                job.leave_out(f"{self.name}/ could not be built")
            folder = ROOT / self.name
            if self.name not in job.run.configured:
                self.configure(job)
                job.run.configured.add(self.name)
            self.has_failed = True
            job.prepare(self.name, "ninja", "-C", folder, *targets, env=CCACHE)
            self.has_failed = False
            return folder


DEV = Build("build-dev", "gcc", FAST)
ASAN = Build("build-asan", "clang-22", (*FAST, "-Db_sanitize=address,undefined", "-Db_lundef=false"),
             "address,undefined")
TSAN = Build("build-tsan", "clang-22", (*FAST, "-Db_sanitize=thread", "-Db_lundef=false"), "thread")
FUZZ = Build("build-fuzz", "clang-22", (*ASAN.options, "-Dfuzz=true"), "address,undefined,fuzzer-no-link")
# The compiler's options of a release, for which the instructions are recorded, and DPDK where it is installed.
O2 = Build("build-o2", "gcc", ("-Dlto=false",))
