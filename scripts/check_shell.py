#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""shellcheck over every shell script that is not older than this rule.

usage: check_shell.py ROOT
"""

import re
import subprocess
import sys
from pathlib import Path

import tree

OLDER = {"scripts/fmt", "scripts/fresh"}  # The list only gets shorter.


def is_shell(path: Path) -> bool:
    with open(path, "rb") as f:
        return path.suffix == ".sh" or re.match(rb"#! ?(/bin/|/usr/bin/env )(ba)?sh\b", f.readline()) is not None


def main() -> int:
    root = Path(sys.argv[1])
    tree.need_tool("shellcheck", "0.9")
    found = tree.files(root, "", ".sh", ".in", ".postinst", ".postrm", ".prerm")
    scripts = sorted({f.relative_to(root).as_posix() for f in found if is_shell(f)} - OLDER)
    done = subprocess.run(["shellcheck", "--format=gcc", *scripts], cwd=root, capture_output=True, text=True)
    return tree.finish(f"{len(scripts)} shell scripts", [done.stdout + done.stderr] if done.returncode != 0 else [])


if __name__ == "__main__":
    sys.exit(main())
