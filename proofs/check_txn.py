#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks the model of transactions (txn.pml) with spin, in every state.

The rules must hold and each broken rule must be found. --more adds larger searches.
Exit: 0 all as it must be, 1 not, 77 spin is not installed.

A configuration lists concurrent operations; one with + begins after the one before it has ended.
  p0 d0 g0 s0   put, delete, get and swap of key 0
  t01/12        a transaction that reads the keys 0 and 1, and writes 1 and 2. Behind it:
                R reads a range, H holds what it reads, U is for update, D deletes,
                B uses the second record
  empty         the keys are absent at first
  loss          answers to PLACE and DECIDE are lost
  beat          owners send heartbeats, and others ask for stamps
  sweep, collect
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

SOURCE = Path(__file__).resolve().with_name("txn.pml")
# Each configuration must hold without its plant, too.
PLANTS = {
    "NO_VALIDATION": "t01/01 t01",
    "VALIDATES_FIRST": "t01/0 t01/1B",
    "WRITES_UNCHECKED": "t01/01 p0 +g1",
    "READS_PAST": "t01/01 p0 +g1",
    "VALIDATES_PAST": "t01/0 t01/1B empty",
    "PLACES_ANYWHERE": "t01/01 t01/01B",
    "PLACES_AGAIN": "t/01 +p0 +g0 loss",
    "ABORT_LOSES": "t01/01 g0 +g1",
    "ABORT_OVERWRITES": "t01/01 g0 +g1",
    "DECIDE_CREATES": "t01/01 s0 sweep",
    "GONE_IS_CONFLICT": "t01/01 g0 loss sweep",
    "SETTLES_ANY_NUMBER": "t01/01 t01/01 s0 +g1 loss",
    "ANY_TOMBSTONE": "t/01 t/01D t01 empty",
    "ANY_GC": "t/01 t/01D t01R empty collect",
    "PHANTOMS": "t01/0R t01/1RB empty collect",
    "OWN_INTENT_HIDES": "t01/0R s0",
    "RECORD_EARLY": "t01/01 t2/2 g0 +g1",
    "SWEEPS_EARLY": "t01/01 +g0 sweep",
    "CLEARS_CHANGED": "t01/01 +g0 sweep",
    "HEARTBEAT_REVIVES": "t01/01 g0 +g1 beat",
    "STAMP_ABORTS": "t01/01 g0 +g1 beat",
    "HEARTBEAT_CREATES": "t01/01 s0 sweep beat",
    "HOLDS_UNCHECKED": "t01H t01/01HB p0",
    "VALIDATES_UNHELD": "t01/01U p0 +g1",
    "HOLD_UNCOMPARED": "t01/0U p0 p1 +g0",
    "ABSENT_OVERTAKES": "t01/01U d0 +g1 +g0 empty",
    "ABSENT_VALIDATES_EARLY": "t01/0U p1 +p0 +d0 +g0 empty",
}
HOLD = ["p0 p1 t01 t01", "t01/01H d0 +g1 s0 collect loss"]
MORE = [
    "t01/01 t01/01B p0 t01",
    "t01/01 t01/01HB p0 +g1 sweep loss",
    "t01/01 t01/01H t01R loss sweep",
    "t/01 t/01DB t01R empty collect",
    "t01/12 t12/01B t02",
    "t01/01U t01/01UB p0 +g1",
    "t0/01U t01/1B d0 +g1 loss sweep",
    "t01/2R p0 +p1 +d0 d1 g2 empty collect",
    "t01/0R t01/1RB d0 +s1 collect loss",
]


def search(work: str, words: str, plant: str = "") -> bool:
    numbers = dict(re.findall(r"#define PLANT_(\w+) (\d+)", SOURCE.read_text()))
    output = subprocess.run(["./pan", "-b", "-E", "-n", "-w24" if words in MORE else "-w18"], cwd=work, text=True,
                            env={**os.environ, "MODEL": f"{words} plant={numbers[plant] if plant else 0}"},
                            capture_output=True).stdout
    expected = {"": "errors: 0", "ALL_SUCCEED": "violated ((plant"}.get(plant, "violated explained")
    states = re.search(r"(\S+) states, stored", output)
    if expected not in output or states is None or (not plant and "not completed" in output):
        print(f"{words} {plant}: expected '{expected}'\n{output}")
        return False
    print(f"{words}: {'finds ' + plant if plant else 'holds'}, {states[1]} states", flush=True)
    return True


def main() -> int:
    if shutil.which("spin") is None:
        print("left out: spin is not installed")
        return 77
    more = "--more" in sys.argv
    small = list(dict.fromkeys([*PLANTS.values(), *HOLD]))
    with tempfile.TemporaryDirectory() as work:
        shutil.copy(SOURCE, work)
        # -o2 keeps the variables that only the C code reads.
        subprocess.run(["spin", "-o2", "-a", SOURCE.name], cwd=work, check=True)
        subprocess.run(["gcc", "-O1" if more else "-O0", "-w", "-DSAFETY", "-DMEMLIM=6000", "-o", "pan", "pan.c"],
                       cwd=work, check=True)
        results = [search(work, words, plant) for plant, words in PLANTS.items()]
        results += [search(work, words, "ALL_SUCCEED") for words in small]
        results += [search(work, words) for words in small + (MORE if more else [])]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
