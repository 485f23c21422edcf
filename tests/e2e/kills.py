# SPDX-License-Identifier: Apache-2.0
"""Applications work while their replicas are killed. AVOCADO_KILLS says how often."""

import os
import threading
from concurrent.futures import ThreadPoolExecutor

KILLS = int(os.environ.get("AVOCADO_KILLS", 3))


def under_kills(case, cluster, steps):
    """Repeats each step in a thread of its own. Every one must get on before and after each kill."""
    stop, counts = threading.Event(), [0] * len(steps)

    def repeat(i):
        while not stop.wait(0.002):
            steps[i]()
            counts[i] += 1

    def get_on():
        before = list(counts)
        case.eventually("progress", lambda: any(w.done() for w in workers) or
                        all(now >= then + 3 for now, then in zip(counts, before)), 90)

    pool = ThreadPoolExecutor(len(steps))
    workers = [pool.submit(repeat, i) for i in range(len(steps))]
    try:
        get_on()
        for kill in range(KILLS):
            epoch = cluster.members()["epoch"]
            cluster.kill(kill % 3 + 1)
            case.eventually("a new member", lambda: (cluster.members() or {}).get("epoch", 0) > epoch and cluster.whole(), 90)
            get_on()
    finally:
        stop.set()
        pool.shutdown(wait=False)
    for worker in workers:
        worker.result(90)
