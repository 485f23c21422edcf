#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks the models of keys that expire (expiry.pml, sleep.pml) with spin, in every state.

The rules must hold, and each broken rule must be found by the promise that it breaks.
Exit: 0 all as it must be, 1 not, 77 spin is not installed.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

SOURCE = Path(__file__).resolve().with_name("expiry.pml")
HOLDS, EARLY, LATE, BACK = "errors: 0", "violated.*owed", "violated.*forbidden", "violated.*seen_gone"
VARIANTS = {
    "AS_SPECIFIED": HOLDS, "ALL_LIE": HOLDS, "WITNESS": "violated.*replaced_one",
    "FOREIGN_STOPWATCH": "violated", "ONE_CLOCK": EARLY, "NO_REREAD": LATE, "GONE_UNWRITTEN": BACK,
    "DUE_UNTOLD": LATE, "LEASE_RESTARTS": LATE, "COPY_ONE_WITNESS": EARLY, "COPY_RESTARTS": LATE,
    "LATE_TIMER_ONE_WITNESS": EARLY, "LATE_TIMER_STAYS": LATE,
    "DATED": HOLDS, "WAIT_UNCOUNTED": LATE, "DATE_TOO_EARLY": EARLY,
    "TXN": HOLDS, "STARTS_AT_SETTLE": LATE,
}
SLEEP_VARIANTS = {"SLEEPS": HOLDS, "SLEEP_UNCOUNTED": LATE, "DOWNTIME_UNCOUNTED": LATE, "WRONG_DATE_STAYS": EARLY,
                  "LEAD_FORGOTTEN": "violated"}


def search(variant: str) -> str:
    source = SOURCE.with_name("sleep.pml") if variant in SLEEP_VARIANTS else SOURCE
    with tempfile.TemporaryDirectory() as work:
        shutil.copy(source, work)
        for command in (["spin", f"-D{variant}", "-a", source.name], ["gcc", "-w", "-DSAFETY", "-o", "pan", "pan.c"]):
            subprocess.run(command, cwd=work, check=True)
        return subprocess.run(["./pan", "-b", "-w19", "-m100000"], cwd=work, capture_output=True, text=True).stdout


def main() -> int:
    if shutil.which("spin") is None:
        print("left out: spin is not installed")
        return 77
    for variant, expected in (VARIANTS | SLEEP_VARIANTS).items():
        output = search(variant)
        states = re.search(r"\d+ states", output)
        if states is None or not re.search(expected, output):
            print(f"{variant}: expected '{expected}'\n{output}")
            return 1
        print(f"{variant}: {'holds in' if expected == HOLDS else 'found after'} {states[0]}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
