# SPDX-License-Identifier: Apache-2.0
"""What watchers of idle keys cost in processor time, beside the same client without any.

usage: AVOCADO_BUILD=build python3 tests/e2e/watch_figures.py
"""

import ctypes
import importlib
import os
import sys
import time
from pathlib import Path

from cluster import BUILD, ROOT, Cluster, total

WATCHERS, SECONDS = 10000, 8


def cpu_seconds(pid):
    return sum(int(f.read_text().split()[0]) for f in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9


def measure(c, title, wait):
    pids = [os.getpid(), *map(c.pid, (1, 2, 3))]
    before = list(map(cpu_seconds, pids))
    wait(SECONDS)
    percents = [f"{100 * (cpu_seconds(pid) - was) / SECONDS:.2f} %" for pid, was in zip(pids, before)]
    print(f"{title}: client {percents[0]}, replicas {', '.join(percents[1:])} of a core")


def main():
    ctypes.CDLL(str(BUILD / "client/libavocado.so.0"))
    sys.path.insert(0, str(ROOT / "bindings/python"))
    kv = importlib.import_module("avocado_kv")
    with Cluster("--workers", 1) as c, kv.Client(c.yaml) as store:
        time.sleep(SECONDS)  # A new cluster is busy for a while.
        measure(c, "no watcher", time.sleep)
        watches = [store.watch(f"key:{i}") for i in range(WATCHERS)]
        assert all(watch.next(30) for watch in watches)
        measure(c, f"{WATCHERS} watchers", watches[0].next)
        report = c.status()[1]
        print(f"{total(report, 'watch_bytes') // total(report, 'watches')} bytes of enclave memory each, at each replica")


if __name__ == "__main__":
    main()
