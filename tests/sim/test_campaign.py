#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The campaign script runs the seeds it was told, all of them once, and reports those that fail,
also when the simulator dies in the middle. usage: test_campaign.py CAMPAIGN SIM
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

# A simulator that fails seed 105, and ends with a failed check at 112 and without a word at 117.
FAKE = """#!/usr/bin/env python3
import json, sys
a = sys.argv
if a[1:] == ["--aim", "help"]:
    sys.exit(print("one         the first aim\\ntwo         the second\\nthree       the third (level replica)"))
first, n = int(a[a.index("--seed") + 1]), int(a[a.index("--seeds") + 1])
out = {"held": True, "seeds": n, "twice": 0, "operations": n, "unknown": 0, "refused": 0, "events": n,
       "commits": 0, "undecided": 0, "reached": {}}
for seed in range(first, first + n):
    replay = f"avocado-sim --seed {seed} -v"
    if seed == 112:
        sys.exit(print(f"CHECK(x) failed at y:1. Replay: {replay}", file=sys.stderr) or 3)
    if seed == 117:
        sys.exit(11)
    if seed == 105:
        done = seed - first + 1
        out.update(held=False, seeds=done, operations=done, events=done, verdict="WRONG", seed=seed,
                   why="planted", replay=replay)
        break
print(json.dumps(out))
sys.exit(0 if out["held"] else 1)
"""


def campaign(script, sim, *more):
    with tempfile.TemporaryDirectory() as folder:
        results = Path(folder) / "results.json"
        done = subprocess.run([script, "--sim", sim, "--results", results, "--quiet", *more],
                              capture_output=True, text=True)
        return done.returncode, json.loads(results.read_text()), done.stdout


def check_every_aim(script, fake):
    code, r, out = campaign(script, fake, "--every-aim", "--seeds", "30", "--jobs", "2", "--first", "100")
    assert code == 1 and sorted(f["seed"] for f in r["failures"]) == [105, 112, 117], (code, r, out)
    assert sorted(r["aims"]) == ["one", "three", "two"] and min(r["aims"].values()) > 0, r
    assert sum(r["aims"].values()) == 30, r
    listed = out.splitlines()[-4:-1]
    assert all(any(line.endswith(f["replay"]) for line in listed) for f in r["failures"]), out

    runs = [campaign(script, fake, "--every-aim", "--seeds", "3") for _ in range(2)]
    assert [code for code, _, _ in runs] == [0, 0] and runs[0][1]["first"] != runs[1][1]["first"], runs
    code, r, out = campaign(script, fake, "--every-aim", "--seeds", "2")
    assert code == 1 and "too short for these aims" in out, (code, out)


def check_reach(script, sim):
    code, r, out = campaign(script, sim, "--aim", "commit-races", "--seeds", "8", "--first", "1")
    staged = r["reached"]["staged commit"]
    assert code == 0 and staged["seeds"] == 8 and 0 < staged["times_under_fault"] < staged["times"], (code, r)
    assert ["staged", "commit", str(staged["times"]), str(staged["times_under_fault"]),
            str(staged["seeds_under_fault"])] in [line.split() for line in out.splitlines()], out

    # With one operation, a run ends before its first fault.
    code, r, out = campaign(script, sim, "--aim", "leaving", "--ops", "1", "--seeds", "20", "--first", "1")
    assert code == 1 and r["failures"] == [] and "aim leaving reached 'orderly leave'" in out, (code, out)


def main():
    script, sim = sys.argv[1:]
    code, r, out = campaign(script, sim, "--seeds", "12", "--jobs", "2", "--first", "500", "--ops", "40",
                            "--aim", "none")
    assert code == 0 and r["seeds"] == 12 and r["failures"] == [], (code, r, out)
    assert r["operations"] >= 12 * 40, r

    check_reach(script, sim)

    with tempfile.TemporaryDirectory() as folder:
        fake = Path(folder) / "sim"
        fake.write_text(FAKE)
        os.chmod(fake, 0o755)
        code, r, out = campaign(script, str(fake), "--seeds", "30", "--jobs", "2", "--first", "100")
        check_every_aim(script, str(fake))
    failed = sorted(f["seed"] for f in r["failures"])
    assert code == 1 and failed == [105, 112, 117], (code, r, out)
    assert r["seeds"] >= 28, r
    print(out)


main()
