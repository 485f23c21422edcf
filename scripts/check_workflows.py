#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The workflows of GitHub Actions run each stage of `scripts/test --ci` once, and pass actionlint.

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


def main() -> int:
    root = Path(sys.argv[1])
    folder = root / ".github/workflows"
    text = (folder / "ci.yml").read_text()
    first_job = re.findall(r"^ +options: --ci --only ([\w .-]+)$", text, re.M)
    matrix = re.findall(r"^ +stages:\n((?: +- .*\n)+)", text, re.M)
    named = sorted(word for word in " ".join(first_job + matrix).split() if word != "-")
    wanted = sorted(stage.name for stage in STAGES if stage.size <= Size.CI)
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
