#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Includes between rooms, system headers, banned words, file shape. Policy: scripts/layers.toml.

usage: check_layers.py ROOT
"""

import collections
import fnmatch
import functools
import graphlib
import re
import sys
from collections.abc import Iterator
from pathlib import Path

import tree
from line_count import PROSE, Source

INCLUDE = re.compile(r'^\s*#\s*include\s*(?:<([^>]+)>|"([^"]+)")')
SPDX = "SPDX-License-Identifier: Apache-2.0"


def without_prose(text):
    """The code alone; newlines stay, so that line numbers stay true."""
    return PROSE.sub(lambda m: re.sub(r"[^\n]", " ", m.group(0)), text)


class Layers:
    def __init__(self, policy):
        self.rooms = policy["rooms"]
        self.parts = policy.get("parts", {})
        self.private = policy.get("private", [])
        self.system = policy["system"]
        self.limits = policy["limits"]
        self.banned = [
            (b, re.compile(r"(?<![\w.>])(" + "|".join(b["words"]) + r")\s*\("))
            for b in policy["banned"]
        ]

    def room(self, path):
        """The room that a file lies in, or None."""
        for part, patterns in self.parts.items():
            if any(fnmatch.fnmatchcase(path, pattern) for pattern in patterns):
                return part
        return tree.longest(path, self.rooms)

    def cycle(self):
        """A cycle that the policy would allow, or None. Rooms with '*' are tops, not links."""
        graph = {}
        for room, may in self.rooms.items():
            graph[room] = [] if "*" in may else [m for m in may if not m.startswith("!")]
        try:
            graphlib.TopologicalSorter(graph).prepare()
        except graphlib.CycleError as e:
            return " -> ".join(e.args[1])
        return None

    @functools.cache
    def below(self, room):
        """The room itself, and all that it may include directly or through others."""
        found, todo = {room}, [room]
        while todo:
            above = todo.pop()
            more = {target for target in self.rooms if self.may(above, target)} - found
            found |= more
            todo += [] if "*" in self.rooms[above] else more
        return found

    def may(self, room, target):
        allowed = self.rooms[room]
        if target == room or target in allowed:
            return True
        out = [a[1:] for a in allowed if a.startswith("!")]
        return "*" in allowed and tree.longest(target, out) is None


def check_include(layers, root, path, match):
    """The reason why this include is refused, or None."""
    system, ours = match.groups()
    room = layers.room(path)
    if system is not None:
        scope = tree.longest(path, layers.system)
        if scope is not None and not any(fnmatch.fnmatch(system, s) for s in layers.system[scope]):
            return f"{scope} may not include <{system}>"
        return None
    target = layers.room(ours)
    if target is None or not (root / ours).is_file():
        return f'"{ours}" is not a path from the root of the tree'
    if not layers.may(room, target):
        return f"{room} may not include {target} ({ours})"
    for group in layers.private:
        if ours in group["headers"] and path not in group["headers"] and \
                "*" not in layers.rooms[room] and not (path.endswith(".c") and room in group["rooms"]):
            return f"{ours} is private to the .c files of {' and '.join(group['rooms'])}"
    return None


def check_words(layers, path, text):
    code = without_prose(text)
    for entry, pattern in layers.banned:
        if tree.longest(path, entry["rooms"]) is None or path in entry.get("except", []):
            continue
        for m in pattern.finditer(code):
            line = code.count("\n", 0, m.start()) + 1
            yield f"{path}:{line}: {m.group(1)}() is banned here"


def check_lengths(limits: dict[str, int], path: str, text: str) -> Iterator[str]:
    source = Source(text)
    file_lines = limits.get(path, limits["file_lines"])
    if (n := source.file_lines()) > file_lines:
        yield f"{path}:1: {n} lines, at most {file_lines}; split the file by subject"
    for line, n in source.functions():
        if n > limits["function_lines"]:
            yield f"{path}:{line + 1}: a function of {n} lines, at most {limits['function_lines']}; split it"


def check_file(layers, root, file):
    path = file.relative_to(root).as_posix()
    text = file.read_text()
    lines = text.splitlines()
    if layers.room(path) is None:
        yield f"{path}:1: lies in no room of scripts/layers.toml"
        return
    if not lines or SPDX not in lines[0]:
        if file.suffix != ".def":
            yield f"{path}:1: the first line is not '// {SPDX}'"
    yield from check_lengths(layers.limits, path, text)
    for n, line in enumerate(lines, 1):
        if len(line) > layers.limits["line_columns"]:
            yield f"{path}:{n}: {len(line)} columns, at most {layers.limits['line_columns']}"
        match = INCLUDE.match(line)
        why = check_include(layers, root, path, match) if match else None
        if why:
            yield f"{path}:{n}: {why}"
    yield from check_words(layers, path, text)


def crowded_folders(root: Path, limit: int) -> list[str]:
    """A .c file and its header count as one."""
    modules = {file.with_suffix("") for file in tree.files(root, ".c", ".h", ".py")}
    sizes = collections.Counter(module.parent for module in modules)
    return [f"{folder.relative_to(root)}: {n} modules, at most {limit}; split the folder by subject"
            for folder, n in sorted(sizes.items()) if n > limit]


def main():
    root = Path(sys.argv[1])
    layers = Layers(tree.policy(root))
    errors = crowded_folders(root, layers.limits["folder_files"])
    if cycle := layers.cycle():
        errors.append(f"scripts/layers.toml: the policy allows a cycle: {cycle}")
    for file in tree.files(root, ".c", ".h", ".def"):
        errors.extend(check_file(layers, root, file))
    return tree.finish("layers", errors)


if __name__ == "__main__":
    sys.exit(main())
