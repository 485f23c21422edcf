#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Every promise of the page names a test, and that is there. usage: check_promises.py ROOT"""

import re
import sys
from pathlib import Path

PAGE = "docs/internals/promises.md"
TEST = re.compile(r"`((?:[a-z0-9_]+/)+[a-z0-9_]+\.(?:c|py))(?::([a-z0-9_]+))?`")


def missing(root: Path, row: str) -> list[str]:
    found = TEST.findall(row)
    if not found:
        return ["no test is named"]
    errors = []
    for name, function in found:
        file = root / "tests" / name
        if not file.is_file():
            errors.append(f"tests/{name} is not there")
        elif function and not re.search(rf"\b{function}\b", file.read_text()):
            errors.append(f"tests/{name} has no {function}")
    return errors


def main() -> None:
    promised = (Path(sys.argv[1]) / PAGE).read_text().split("## What is promised")[1].split("\n## ")[0]
    rows = re.findall(r"^- (.*(?:\n  .*)*)", promised, re.M)
    errors = [f"{row.splitlines()[0]}: {e}" for row in rows for e in missing(Path(sys.argv[1]), row)]
    print(f"{len(rows)} promises", *errors, sep="\n")
    sys.exit(bool(errors) or not rows)


main()
