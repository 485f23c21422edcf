# SPDX-License-Identifier: Apache-2.0
"""scripts/upgrade --figures: what clients notice of an upgrade, and of a restart.

The load is an open loop, so an operation's time counts from when it was due: the slowest one is at
least as long as the longest pause. The first row shows what the machine adds by itself.
"""

import os
import re
import sys
import time

from cluster import run
from releases import NEW, RELEASE, Load, OldCluster, newest_level

RATE, SETTLE_S, QUIET_S = 10000, 2, 15


def measure(c, records, title, *command):
    with Load(c, NEW, "--workload", "a", "--records", records, "--no-load", "--rate", RATE, "--clients", 3,
              "--depth", 64) as load:
        time.sleep(SETTLE_S if command else QUIET_S)
        said = ""
        if command:
            done = run("avocado", *command, "--dir", c.dir, timeout=280)
            assert done.returncode == 0, done.stderr
            said = done.stdout.decode()
    r = load.result
    assert r["not_found"] == 0 and all(m["keys"] == records for m in c.members()["members"]), "keys are missing"
    print(f"| {title} | {', '.join(re.findall(r'back after ([0-9.]+) s', said))} | {r['ops']:,} | "
          f"{r['errors_by_status'] or 0} | {r['p99_us'] / 1000:.1f} | {r['max_us'] / 1000:.0f} |", flush=True)


def main(records):
    print(f"{records:,} records, YCSB A at {RATE:,} operations/s; {len(os.sched_getaffinity(0))} processors, "
          f"load average {os.getloadavg()[0]:.1f} before the run\n")
    print("| | seconds a node | operations | failed | p99 ms | slowest ms |\n|---|---|---|---|---|---|")
    with OldCluster() as c:
        run("avocado-bench", "--cluster", c.yaml, "--records", records, "--seconds", 0.1, "--warmup", 0,
            timeout=600).check_returncode()
        measure(c, records, "nothing happens")
        measure(c, records, f"upgrade from {RELEASE}", "upgrade", "--to", NEW, "--hold")
        measure(c, records, "the level rises" if c.level() < newest_level() else "it is finished", "upgrade", "--finish")
        measure(c, records, "restart", "restart")


if __name__ == "__main__":
    main(int(sys.argv[1]))
