#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The workflows of GitHub Actions run each stage of `scripts/test --ci` and of `--full` once, and pass actionlint.

usage: check_workflows.py ROOT
"""

import re
import runpy
import shutil
import subprocess
import sys
import unittest
from pathlib import Path

import tree
from testing.runner import Size
from testing.stages import STAGES

NOT_ON_GITHUB = {"kubernetes"}  # ci.yml says why.


def main() -> int:
    root = Path(sys.argv[1])
    folder = root / ".github/workflows"
    text = (folder / "ci.yml").read_text()
    [checks] = re.findall(r"^ +options: --ci --only ([\w .-]+)$", text, re.M)
    each_change, each_night = re.findall(r"^ +stages:\n((?: +- .*\n)+)", text, re.M)
    for size, listing in (Size.CI, f"{checks} {each_change}"), (Size.FULL, each_night):
        named = sorted(word for word in listing.split() if word != "-")
        wanted = sorted(stage.name for stage in STAGES if stage.size <= size and stage.name not in NOT_ON_GITHUB)
        if named != wanted:
            return tree.finish("workflows", [f"ci.yml runs {' '.join(named)}", f"and should run {' '.join(wanted)}"])
    from_conda = runpy.run_path(str(root / "tests/e2e/conda.py"))["programs"]
    try:
        program = shutil.which("actionlint") or from_conda("actionlint=1.7.12") / "actionlint"
    except unittest.SkipTest as reason:
        print(f"left out: {reason}")
        return tree.LEFT_OUT
    done = subprocess.run([program, *sorted(folder.glob("*.yml"))], cwd=root, capture_output=True, text=True)
    return tree.finish("workflows", [done.stdout + done.stderr] if done.returncode != 0 else [])


if __name__ == "__main__":
    sys.exit(main())
