# SPDX-License-Identifier: Apache-2.0
"""scripts/test stops at a failed static check, and resumes. It runs here in a small repository with made-up stages."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Each stage notes that it ran, and then runs the command in the variable of its name.
STAGES = '''
from .runner import Size, Stage

def run(job):
    job.test("it", "sh", "-c", f'echo {job.stage.name} >>ran.log; eval "${job.stage.name}"')

STAGES = [Stage("unit", Size.QUICK, run), Stage("lint", Size.CI, run, is_gate=True),
          Stage("tidy", Size.CI, run, is_gate=True), Stage("e2e", Size.CI, run)]
'''
ALL = "lint tidy unit e2e"


class Runner(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for folder in ("scripts/testing", ".ci"):
            shutil.copytree(ROOT / folder, self.root / folder)
        for name in ("scripts/gcc", "scripts/test", "scripts/tree.py", ".gitignore"):
            shutil.copy(ROOT / name, self.root / name)
        (self.root / "scripts/packages").symlink_to(shutil.which("true"))
        (self.root / "scripts/testing/stages.py").write_text(STAGES)
        self.sh("touch a.c && git init && git config user.name test && git config user.email test@example.org && "
                "git add . && git commit -m first")

    def sh(self, line, check=True):
        return subprocess.run(line, shell=True, cwd=self.root, env={"PATH": os.environ["PATH"]}, capture_output=True,
                              text=True, check=check, timeout=100)

    def expect(self, line, code, stages):
        (self.root / "ran.log").write_text("")
        done = self.sh(line, check=False)
        self.assertEqual((done.returncode, (self.root / "ran.log").read_text().split()), (code, stages.split()),
                         done.stdout + done.stderr)
        return done.stdout + done.stderr

    def test_a_static_check_ends_the_run(self):
        self.assertIn("not run (see --help): unit tidy e2e", self.expect("lint=false .ci/run", 1, "lint"))
        self.expect("tidy='exit 77' .ci/run", 1, "lint tidy")

    def test_only_what_has_not_passed_is_resumed(self):
        self.expect("unit=false e2e='exit 77' scripts/test --ci", 1, ALL)
        self.expect("scripts/test --ci --resume", 0, "unit e2e")
        self.expect("e2e=false scripts/test --only e2e", 1, "e2e")
        self.expect("scripts/test --ci --resume", 0, "e2e")

    def test_an_interrupted_stage_has_not_passed(self):
        self.expect("""unit='trap "exit 0" INT TERM; kill $PPID; while :; do sleep 1; done' scripts/test --ci""", 130, "lint tidy unit")
        self.expect("scripts/test --ci --resume", 0, "unit e2e")

    def test_ci_always_runs_all(self):
        self.expect(".ci/run", 0, ALL)
        self.expect(".ci/run --resume", 0, ALL)
        self.expect("scripts/test --ci --resume", 0, "")

    def test_a_smaller_or_more_lenient_run_does_not_count(self):
        self.expect("scripts/test --ci", 0, ALL)
        self.expect("scripts/test --full --resume", 0, ALL)
        self.expect("CI=true scripts/test --ci --resume", 0, ALL)

    def test_other_sources_do_not_count(self):
        for change in ("true", "echo 1 >a.c", "git commit -am second", "echo 1 >new.c", "echo 2 >new.c"):
            self.expect(f"{change}; scripts/test --resume", 0, "unit")
        self.expect("e2e='echo 2 >a.c' scripts/test --only e2e", 0, "e2e")
        self.expect("git checkout a.c; scripts/test --only e2e --resume", 0, "e2e")

    def test_a_tarball_cannot_resume(self):
        self.expect("rm -rf .git; scripts/test", 0, "unit")
        self.assertIn("needs a git checkout", self.expect("scripts/test --resume", 2, ""))


if __name__ == "__main__":
    unittest.main()
