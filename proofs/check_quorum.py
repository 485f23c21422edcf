#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks the models of the CAS's group (quorum.pml) and of its recovery (recovery.pml) with spin.

The rules must hold in every state. With --long the bounds are wider, each broken rule must be
found, and the witnesses must show progress. Exit: 0 all as it must be, 1 not, 77 no spin.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

# Model, definitions, and whether an assertion must fail.
SHORT = [("quorum", "COMMITS=3", False), ("quorum", "COMMITS=3 DURABLE", False), ("recovery", "LAST=2", False)]
LONG = [
    ("recovery", "LAST=3", False),
    ("recovery", "LINES=3 LAST=2", False),
    *[("quorum", v, True) for v in ("DISKS_VOTE", "SWAP_AT_ONCE", "NO_WAIT", "WITNESS")],
    *[("recovery", v, True) for v in ("NO_JUMP", "NO_FENCE", "ONE_WITNESS", "OLD_CONFIGURATION", "WITNESS")],
    *[("quorum", f"DURABLE {v}", True) for v in ("OUT_OF_REACH", "WITNESS")],
    ("quorum", "COMMITS=4 DURABLE", False),
    ("quorum", "COMMITS=4 DURABLE OUT_OF_REACH HONEST_DISKS", False),
    ("quorum", "COMMITS=4", False),
]


def search(model: str, definition: str) -> str:
    with tempfile.TemporaryDirectory() as work:
        shutil.copy(Path(__file__).resolve().with_name(f"{model}.pml"), work)
        for command in (["spin", *(f"-D{d}" for d in definition.split()), "-a", f"{model}.pml"],
                        ["gcc", "-w", "-Og", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=2048", "-o", "pan", "pan.c"]):
            subprocess.run(command, cwd=work, check=True)
        return subprocess.run(["./pan", "-b", "-n", "-w22"], cwd=work, capture_output=True, text=True).stdout


def main() -> int:
    if shutil.which("spin") is None:
        print("left out: spin is not installed")
        return 77
    for model, definition, fails in LONG if "--long" in sys.argv else SHORT:
        output = search(model, definition)
        expected = "assertion violated" if fails else "errors: 0"
        if expected not in output or (not fails and "not completed" in output):
            print(f"{model} {definition}: expected '{expected}'\n{output}")
            return 1
        print(f"{model} {definition}: {expected};", *re.findall(r"\d+ states(?=, stored)", output), flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
