#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The workflows of GitHub Actions run each stage of `scripts/test --ci` once, and pass actionlint.

usage: check_workflows.py ROOT
"""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import tree
from testing.runner import Size
from testing.stages import ACTIONLINT, STAGES


def main() -> int:
    root = Path(sys.argv[1])
    folder = root / ".github/workflows"
    matrix = re.search(r"^ +stages:\n((?: +- .*\n)+)", (folder / "ci.yml").read_text(), re.M)
    named = sorted(word for word in (matrix[1] if matrix else "").split() if word != "-")
    wanted = sorted(stage.name for stage in STAGES if stage.size <= Size.CI)
    if named != wanted:
        return tree.finish("workflows", [f"ci.yml runs {' '.join(named)}", f"and should run {' '.join(wanted)}"])
    program = shutil.which("actionlint") or shutil.which(str(ACTIONLINT))
    if program is None:
        print("left out: actionlint is not installed (the stage lint installs it if micromamba is there)")
        return tree.LEFT_OUT
    done = subprocess.run([program, *sorted(folder.glob("*.yml"))], cwd=root, capture_output=True, text=True)
    return tree.finish("workflows", [done.stdout + done.stderr] if done.returncode != 0 else [])


if __name__ == "__main__":
    sys.exit(main())
