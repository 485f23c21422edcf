#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The parts of trusted/abd call and read only what lies below them, except through abd_upcalls.h.

Includes alone cannot show that: every part sees the functions of abd.h and all fields of struct abd.
The order is that of the rooms in scripts/layers.toml (ADR 211).

usage: check_abd.py ROOT
"""

import re
import sys
from pathlib import Path

import tree
from check_layers import Layers, without_prose

TOP = "trusted/abd"
UPCALLS = f"{TOP}/core/abd_upcalls.h"
# The field of struct abd that holds a part's state, and the lowest room of that part.
STATE = {"reg": "register", "once": "once (tables)", "gc": "gc (tables)", "rmw": "rmw", "expiry": "expiry (timers)",
         "batch": "batch"}
# A function that is not static, where it is defined or declared.
FUNCTION = re.compile(r"^(?!static|_Static)\w[^(\n=]*\b(\w+)\(", re.M)
USE = re.compile(r"\ba->\w+|(?<![\w.>])(?<!struct )\w+")


def below(room: str, rooms: dict[str, list[str]]) -> set[str]:
    """The room itself, and all that it may include directly or through others."""
    return {room}.union(*(below(lower, rooms) for lower in rooms[room]))


def main() -> int:
    root = Path(sys.argv[1])
    layers = Layers(tree.policy(root))
    rooms = layers.rooms
    code = {file.relative_to(root).as_posix(): without_prose(file.read_text())
            for file in tree.files(root / TOP, ".c", ".h")}
    owners = {name: layers.room(path) for path, text in code.items() if path.endswith(".c")
              for name in FUNCTION.findall(text)}
    owners.update({f"a->{field}": f"{TOP}/{room}" for field, room in STATE.items()})
    upcalls = set(FUNCTION.findall(code.pop(UPCALLS)))
    needed, errors = set(), []
    for path, text in code.items():
        room = layers.room(path)
        if room == TOP:
            continue  # These headers declare the functions of all parts for the machine's users.
        allowed = below(room, rooms)
        for use in USE.finditer(text):
            name = use.group(0)
            if owners.get(name, room) in allowed:
                continue
            if name in upcalls:
                needed.add(name)
            else:
                line = text.count("\n", 0, use.start()) + 1
                errors.append(f"{path}:{line}: {name} belongs to {owners[name]}, which is not below {room}; "
                              "move it down, or move its user up")
    errors += [f"{UPCALLS}: no lower part calls {name}; declare it in its part's header"
               for name in sorted(upcalls - needed)]
    return int(tree.finish("abd", errors))


if __name__ == "__main__":
    sys.exit(main())
