#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Python: flake8 over all of it (.flake8), and mypy over what is no test and not older than this rule.

usage: check_python.py ROOT

The older files are named in scripts/layers.toml.
"""

import subprocess
import sys
from pathlib import Path

import tree


def is_python(path: Path) -> bool:
    if path.is_symlink():  # Its target is checked.
        return False
    if path.suffix:
        return path.suffix == ".py"
    with open(path, "rb") as f:
        first = f.readline()
    return first.startswith(b"#!") and b"python3" in first


def main() -> int:
    root = Path(sys.argv[1])
    tree.need_tool("flake8", "5.0")
    tree.need_tool("mypy", "1.0")
    found = [f.relative_to(root).as_posix() for f in tree.files(root, ".py", "") if is_python(f)]
    old = tree.policy(root)["python"]["untyped"]
    errors = [f"scripts/layers.toml: {path} is no Python file" for path in sorted(set(old) - set(found))]
    new = [path for path in found if path not in old and not path.startswith("tests/")]
    mypy = ["mypy", "--disallow-untyped-defs", "--scripts-are-modules", "--follow-imports=silent",
            "--ignore-missing-imports", "--no-error-summary", "--cache-dir=/dev/null"]
    # One run of mypy refuses two scripts with the same name, as packaging/ and scripts/ have.
    packaging = [path for path in new if path.startswith("packaging/")]
    others = [path for path in new if path not in packaging]
    for command in (["flake8", *found], *([*mypy, *files] for files in (packaging, others) if files)):
        done = subprocess.run(command, cwd=root, capture_output=True, text=True)
        if done.returncode != 0:
            errors.append(done.stdout + done.stderr)
    return tree.finish(f"{len(found)} Python files, {len(new)} with types", errors)


if __name__ == "__main__":
    sys.exit(main())
