# SPDX-License-Identifier: Apache-2.0
"""Two builds of the simulator give the same transcripts. usage: test_same_transcripts.py SIM SIM"""

import json
import subprocess
import sys


def run(sim, options):
    """Without injected bugs a build has no marks either (common/reached.h), so it misses its subjects."""
    done = subprocess.run([sim, "--seeds", "20", "--twice", "1000", "--json", *options], capture_output=True)
    said = json.loads(done.stdout)
    del said["reached"]
    return said


for options in ([], ["--collect"], ["--level", "replica", "--groups", "2"]):
    one, two = (run(sim, options) for sim in sys.argv[1:])
    assert one["held"] and one["transcript"] and one == two, f"with {options}:\n{one}\n{two}"
