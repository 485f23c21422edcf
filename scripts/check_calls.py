#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Calls follow the layers of scripts/layers.toml, and no cycle of calls crosses folders.

Includes alone cannot show that, because any header can declare a function of a higher layer. This
check reads the symbols of the object files that the programs link. The use of a variable or of a
function's address counts as a call.

usage: check_calls.py ROOT BUILD PROGRAM...
"""

import functools
import os
import re
import subprocess
import sys
from collections import defaultdict, deque
from collections.abc import Iterator
from pathlib import Path

import tree
from check_layers import Layers, without_prose
from check_trust import Build

# The symbols that one source file needs of another: calls[caller][callee].
Calls = dict[str, dict[str, set[str]]]


def read_calls(build: Build, programs: list[str], substitutes: list[str]) -> Calls:
    """Symbols are resolved within each program, since two programs may use one name differently."""
    calls: Calls = defaultdict(lambda: defaultdict(set))
    for program in programs:
        paths = {entry["output"]: (build.folder / entry["file"]).resolve() for entry in build.objects(program)}
        sources = {output: path.relative_to(build.root).as_posix() for output, path in paths.items()
                   if not path.is_relative_to(build.folder)}
        listing = subprocess.check_output(["nm", "--portability", "--print-file-name", "--extern-only", *sources],
                                          cwd=build.folder, text=True)
        defined, needed = {}, []
        for output, symbol, kind, *_ in map(str.split, listing.splitlines()):
            source = sources[output.removesuffix(":")]
            if kind in "Uvw":
                needed.append((source, symbol))
            else:
                defined[symbol] = source
        for caller, symbol in needed:
            callee = defined.get(symbol)
            if callee is not None and tree.longest(callee, substitutes) in (None, tree.longest(caller, substitutes)):
                calls[caller][callee].add(symbol)
    return calls


@functools.cache
def declared(path: Path) -> set[str]:
    """The functions that a header declares, or the headers at the top of a folder."""
    headers = [path] if path.is_file() else path.glob("*.h")
    return {name for header in headers
            for name in re.findall(r"^(?!static|_Static)\w[^(\n=]*\b(\w+)\(", without_prose(header.read_text()), re.M)}


def drop_upcalls(root: Path, layers: Layers, calls: Calls, header: str) -> Iterator[str]:
    """Takes the calls out that a header permits against the order, and names those that nobody needs."""
    unneeded = set(declared(root / header))
    for caller, callees in calls.items():
        for callee, symbols in callees.items():
            if layers.room(callee) not in layers.below(layers.room(caller)):
                unneeded -= symbols
                symbols -= declared(root / header)
    for name in sorted(unneeded):
        yield f"{header}: no lower part calls {name}; declare it in its part's header"


def against_layers(root: Path, layers: Layers, calls: Calls, interfaces: dict[str, str]) -> Iterator[str]:
    for caller, callees in sorted(calls.items()):
        room = layers.room(caller)
        below = layers.below(room)
        for callee, symbols in sorted(callees.items()):
            if layers.room(callee) in below:
                continue
            for interface, folder in interfaces.items():
                is_from_outside = tree.longest(callee, [folder]) and not tree.longest(caller, [folder])
                if interface in below and is_from_outside:
                    symbols = symbols - declared(root / interface)
            if symbols:
                yield (f"{caller} uses {', '.join(sorted(symbols))} of {callee}, but {layers.room(callee)} is not "
                       f"below {room} in scripts/layers.toml")


def paths_from(calls: Calls, start: str) -> dict[str, list[str]]:
    """The shortest chain of files from `start` to each file that it reaches."""
    paths, todo = {start: [start]}, deque([start])
    while todo:
        caller = todo.popleft()
        for callee, symbols in sorted(calls.get(caller, {}).items()):
            if symbols and callee not in paths:
                paths[callee] = paths[caller] + [callee]
                todo.append(callee)
    return paths


def cycles(calls: Calls) -> Iterator[str]:
    """For each set of files that all reach each other, the shortest cycle that leaves a folder."""
    paths = {file: paths_from(calls, file) for file in calls}
    knots = defaultdict(list)
    for caller, callees in calls.items():
        for callee, symbols in callees.items():
            if symbols and os.path.dirname(caller) != os.path.dirname(callee) and caller in paths.get(callee, {}):
                knot = tuple(sorted(file for file in paths[caller] if caller in paths.get(file, {})))
                knots[knot].append([caller] + paths[callee][caller])
    for knot, found in sorted(knots.items()):
        cycle = min(found, key=lambda files: (len(files), files))
        folders = ", ".join(sorted({os.path.dirname(file) for file in knot}))
        yield f"{len(knot)} files of {folders} call each other in cycles; the shortest across folders is:"
        for caller, callee in zip(cycle, cycle[1:]):
            yield f"    {caller} uses {', '.join(sorted(calls[caller][callee]))} of {callee}"


def without(calls: Calls, folders: list[str]) -> Calls:
    return {caller: callees for caller, callees in calls.items() if tree.longest(caller, folders) is None}


def main() -> int:
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    root, programs = Path(sys.argv[1]).resolve(), sys.argv[3:]
    policy = tree.policy(root)
    layers, rules = Layers(policy), policy["calls"]
    calls = read_calls(Build(root, Path(sys.argv[2]).resolve()), programs, rules.get("substitutes", []))
    errors = [error for header in rules.get("upcalls", []) for error in drop_upcalls(root, layers, calls, header)]
    errors += against_layers(root, layers, calls, rules.get("interfaces", {}))
    errors += cycles(without(calls, rules.get("may_have_cycles", [])))
    return tree.finish(f"calls of {len(calls)} files", errors)


if __name__ == "__main__":
    sys.exit(main())
