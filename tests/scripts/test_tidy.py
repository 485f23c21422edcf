# SPDX-License-Identifier: Apache-2.0
"""What scripts/tidy remembers saves work, and hides no finding."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CONFIG = "Checks: '-*,misc-unused-parameters'\nWarningsAsErrors: '*'\nHeaderFilterRegex: '.*'\n"
FINDING = "int f(int unused) { return 1; }"


class Tidy(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.root = self.home / "clone"
        for folder in ("scripts", "build-asan"):
            (self.root / folder).mkdir(parents=True)
        for name in ("scripts/tidy", "scripts/tree.py", ".gitignore"):
            shutil.copy(ROOT / name, self.root / name)
        self.write(".clang-tidy", CONFIG)
        self.write("a.h", FINDING + " // NOLINT\n")
        self.write("a.c", '#include "a.h"\nint g(int x) { if (x) return 1; return 2; }\n')
        self.sh("git init -b main && git config user.name test && git config user.email test@example.org && "
                "git add . && git commit -m first && git rev-parse HEAD >scripts/tidy-baseline")
        counter = self.home / "clang-tidy-22"
        counter.write_text(f'#!/bin/sh\necho "$1" >>~/calls\nexec {shutil.which("clang-tidy-22")} "$@"\n')
        counter.chmod(0o755)

    def write(self, name, text):
        (self.root / name).write_text(text)

    def sh(self, line, check=True):
        return subprocess.run(line, shell=True, cwd=self.root, capture_output=True, text=True, check=check,
                              env={"PATH": f"{self.home}:{os.environ['PATH']}", "HOME": self.home})

    def expect(self, code, files_checked, line="scripts/tidy"):
        self.write("build-asan/compile_commands.json", json.dumps([
            {"directory": str(self.root / "build-asan"), "file": f"../{f.name}",
             "command": f"clang-22 -ffile-prefix-map={self.root}/= -MD -MQ a.o -MF a.o.d -o a.o -c ../{f.name}"}
            for f in self.root.glob("*.c")]))
        (self.home / "calls").write_text("")
        done = self.sh(line, check=False)
        self.assertEqual((done.returncode, (self.home / "calls").read_text().split().count("-p")), (code, files_checked),
                         done.stdout + done.stderr)

    def test_a_result_holds_in_any_clone_until_an_input_changes(self):
        self.expect(0, 1)
        self.root = self.root.rename(self.home / "another")
        self.expect(0, 0)
        self.write(".clang-tidy", CONFIG.replace("-*,", "-*,readability-braces-around-statements,"))
        self.expect(1, 1)
        self.write(".clang-tidy", CONFIG)
        self.write("a.h", FINDING + "\n")
        self.expect(1, 1)
        self.expect(1, 1)

    def test_only_a_clean_manual_run_on_a_commit_moves_the_baseline(self):
        baseline = self.root / "scripts/tidy-baseline"
        first = baseline.read_text()
        for i in range(31):
            self.write(f"{i}.c", "int x;\n")
        self.write("0.c", FINDING)
        self.expect(1, 31, "git add . && git commit -m second && scripts/tidy --changed")
        self.expect(0, 0, "scripts/tidy --changed HEAD")
        self.write("0.c", "int x;\n")
        self.expect(0, 1, "scripts/tidy --changed")
        self.expect(0, 0, "git commit -am third && CI=true scripts/tidy --changed")
        self.assertEqual(baseline.read_text(), first)
        self.expect(0, 0, "scripts/tidy --changed")
        self.assertEqual(baseline.read_text(), self.sh("git rev-parse HEAD").stdout)


if __name__ == "__main__":
    sys.path.insert(0, str(ROOT / "scripts"))
    import tree
    tree.need_tool("clang-tidy-22", "22")
    unittest.main()
