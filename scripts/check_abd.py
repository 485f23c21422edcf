#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The parts of trusted/abd use only their own state and that of the parts below them.

Neither includes nor symbols can show that: every part sees all fields of struct abd. The order is
that of the rooms in scripts/layers.toml (ADR 211).

usage: check_abd.py ROOT
"""

import re
import sys
from pathlib import Path

import tree
from check_layers import Layers, without_prose

TOP = "trusted/abd"
# The field of struct abd that holds a part's state, and the lowest room of that part.
STATE = {"reg": "register", "once": "once (tables)", "gc": "gc (tables)", "rmw": "rmw", "expiry": "expiry (timers)",
         "batch": "batch"}
USE = re.compile(rf"\ba->({'|'.join(STATE)})\b")


def main() -> int:
    root = Path(sys.argv[1])
    layers = Layers(tree.policy(root))
    errors = []
    for file in tree.files(root / TOP, ".c", ".h"):
        path, text = file.relative_to(root).as_posix(), without_prose(file.read_text())
        room = layers.room(path)
        for use in USE.finditer(text):
            owner = f"{TOP}/{STATE[use[1]]}"
            if owner not in layers.below(room):
                line = text.count("\n", 0, use.start()) + 1
                errors.append(f"{path}:{line}: {use[0]} belongs to {owner}, which is not below {room}; "
                              "move it down, or move its user up")
    return int(tree.finish("abd", errors))


if __name__ == "__main__":
    sys.exit(main())
