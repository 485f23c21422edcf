#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Requires that the simulator finds an injected bug.

usage: find_bug.py SIMULATOR OPTION...
       find_bug.py --record BUILD

A search begins at the seed that last found its bug, which first_seeds.json holds. If a change of behaviour has
moved that seed, the search continues from there, so an outdated file only costs time. --record writes the file
from the last run of the stages `bugs` and `slow` in BUILD.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

FIRST_SEEDS = Path(__file__).with_name("first_seeds.json")


def name_of(options):
    return " ".join(options[options.index(flag) + 1] for flag in ("--aim", "--plant", "--level") if flag in options)


def search(command):
    first = json.loads(FIRST_SEEDS.read_text()).get(name_of(command), 1)
    done = subprocess.run([*command, "--seed", str(first), "--twice", "1000"], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True)
    print(done.stdout[-4000:], end="")
    if done.returncode != 1 or "Planted bug found" not in done.stdout:
        sys.exit(f"the simulator did not report the injected bug; its exit code is {done.returncode}")


def record(build):
    found = {}
    for log in [*build.glob("meson-logs/bugs*.json"), *build.glob("meson-logs/slow*.json")]:
        for test in map(json.loads, log.read_text().splitlines()):
            if seed := re.search(r" at seed (\d+): .*Planted bug found", test.get("stdout", ""), re.S):
                found[name_of(test["command"])] = int(seed[1])
    if not found:
        sys.exit(f"{build} has no results of searches; run 'scripts/test --only bugs' first")
    seeds = json.loads(FIRST_SEEDS.read_text()) | found
    FIRST_SEEDS.write_text(json.dumps({name: seeds[name] for name in sorted(seeds) if seeds[name] > 1}, indent=1) + "\n")
    print(f"recorded the seeds of {len(found)} searches in {FIRST_SEEDS}")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    if sys.argv[1] == "--record":
        record(Path(sys.argv[2]))
    else:
        search(sys.argv[1:])
