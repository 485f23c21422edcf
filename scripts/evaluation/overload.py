# SPDX-License-Identifier: Apache-2.0
"""What the gateway serves when it is offered more than it can, and how soon it is back to normal."""

import csv
import statistics
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from typing import Any

from . import plots
from .experiments import Context, Experiment, all_systems, median, middle, repeat, spread
from .gateway import Gateway
from .systems import InLab, ValkeyAlone
from .tables import Table, figure

Figures = dict[str, Any]
CLIENTS, DEPTH = 100, 256  # The queue must form at the server, and not only in the load generator.
BASE, SURGE = 0.5, 2.0     # of the gateway's capacity, before and during the step
INTERVAL_S = 0.1
# The load generator counts errors by the statuses of libavocado (bench/peers/peer_protocols.c).
# A closed connection fails its reads as unavailable, and its writes as indeterminate.
ERRORS = {"BUSY": "overloaded", "UNAVAILABLE": "unavailable", "INDETERMINATE": "indeterminate"}


def label(system: str) -> str:
    return system.split()[0]


def errors_by_kind(runs: list[Figures]) -> str:
    kinds: Counter[str] = Counter()
    for run in runs:
        for status, n in run["errors_by_status"].items():
            kinds[ERRORS.get(status.upper(), "others")] += n
    return ", ".join(f"{n:,} {kind}" for kind, n in kinds.most_common()) or "none"


def recovery_s(step: Figures) -> float | None:
    """From the end of the surge until the 99th percentile is within twice its earlier median, three intervals in a row."""
    rows = step["timeline"]
    usual = statistics.median(row["p99_us"] for row in rows if row["seconds"] <= step["began_s"])
    after = [row for row in rows if row["seconds"] > step["ended_s"] + INTERVAL_S / 2]
    for at in range(len(after) - 2):
        if all(row["ops_per_s"] > 0 and row["p99_us"] <= 2 * usual for row in after[at:at + 3]):
            return at * INTERVAL_S
    return None


class Overload(Experiment):
    name, title = "overload", "Rate and latency against offered load"
    text = (f"{CLIENTS} connections send half GETs and half SETs in an open loop, with up to {DEPTH} unanswered commands "
            "each. Latency counts from when a command was due, so beyond a store's capacity it grows with the length of the "
            "run. Both stores get the same loads, which are multiples of the gateway's "
            "capacity, the most that it serves while the rate is raised in steps.")
    systems = (Gateway, ValkeyAlone)

    def shares(self, c: Context) -> list[float]:
        return [0.5, 1, 2] if c.quick else [0.25, 0.5, 0.75, 1, 1.5, 2, 3]

    def runs(self, c: Context) -> int:
        return int(1 + len(self.systems) * (len(self.shares(c)) * c.repetitions + 1))

    def offer(self, c: Context, system: InLab, rate: float, **more: Any) -> Figures:
        result: Figures = c.bench(system, "a", clients=CLIENTS, depth=DEPTH, rate=rate, **more)
        return result

    def capacity(self, c: Context, system: InLab) -> float:
        """Raises the rate until the gateway serves no more, twice in a row. A rate that is merely missed is no limit,
        because a backlog packs more commands into each TLS record, which makes them cheaper."""
        c.progress.step(f"{self.title}: the gateway's capacity")
        rate, most, misses = 20000.0, 0.0, 0
        while misses < 2:
            served = self.offer(c, system, rate, seconds=c.seconds / 2)["ops_per_s"]
            misses = misses + 1 if served < 1.05 * most else 0
            most = max(most, served)
            rate *= 1.5
        return most

    def step(self, c: Context, system: InLab, capacity: float) -> Figures:
        """One generator keeps its rate throughout, and a second adds the surge in the middle third."""
        c.progress.step(f"{self.title}: {system.name}, a step")
        third, start, path = max(1, round(c.seconds)), int(time.time()) + 4, system.folder / "timeline.csv"
        with ThreadPoolExecutor(1) as pool:
            surge = pool.submit(self.offer, c, system, (SURGE - BASE) * capacity, seconds=third,
                                extra=("--warmup", 0, "--start-at", start + third))
            base = self.offer(c, system, BASE * capacity, seconds=3 * third,
                              extra=("--warmup", 0, "--start-at", start, "--csv", path, "--interval", INTERVAL_S))
        with open(path) as file:
            rows = [{name: float(row[name]) for name in ("seconds", "ops_per_s", "p99_us")} for row in csv.DictReader(file)]
        return {"began_s": third, "ended_s": 2 * third, "timeline": rows, "runs": [base, surge.result()]}

    def measure(self, c: Context) -> Figures:
        with ExitStack() as stack:
            systems = all_systems(c, stack, self.systems)
            capacity = self.capacity(c, systems[0])
            loads = repeat(c, self.title, [(s.name, share, partial(self.offer, c, s, share * capacity))
                                           for share in self.shares(c) for s in systems])
            steps = {s.name: self.step(c, s, capacity) for s in systems}
        return {"capacity": capacity, "loads": loads, "steps": steps}

    def tables(self, data: Figures) -> list[Table]:
        loads = data["loads"]
        head = [f"{label(name)}, {what}" for name in loads for what in ("served/s", "p99 ms")]
        rows = [[f"{figure(float(share) * data['capacity'])} ({share}×)",
                 *(cell for runs in loads.values() for cell in (spread(runs[share]), spread(runs[share], "p99_us", 1000)))]
                for share in loads[Gateway.name]]
        steps = [[label(name), "not within the run" if (s := recovery_s(step)) is None else figure(s),
                  errors_by_kind([*step["runs"], *(run for runs in loads[name].values() for run in runs)])]
                 for name, step in data["steps"].items()]
        return [Table(["offered/s", *head], rows),
                Table(["", f"recovery from {SURGE:g}× to {BASE:g}×, s", "errors in all runs"], steps)]

    def summary(self, data: Figures) -> str:
        served = {float(share): middle(runs) for share, runs in data["loads"][Gateway.name].items()}
        return (f"At twice its capacity the gateway serves {served[2] / max(data['capacity'], *served.values()):.2f} of its "
                "peak rate. Recovery lasts until the 99th percentile is within twice its earlier value. "
                "The load generator shares the cores, and takes more of them at higher rates.")

    def pictures(self, data: Figures) -> dict[str, str]:
        def curves(field: str, unit: float) -> Figures:
            return {label(name): [(float(share) * data["capacity"], *median([max(run[field], 1) / unit for run in runs]))
                                  for share, runs in by_share.items()] for name, by_share in data["loads"].items()}

        capacity, step = [(data["capacity"], "capacity of the gateway")], data["steps"][Gateway.name]
        timelines = {label(name): [(row["seconds"], row["p99_us"] / 1000) for row in s["timeline"] if row["p99_us"] > 0]
                     for name, s in data["steps"].items()}
        return {"rate": plots.lines(curves("ops_per_s", 1), "offered per second", "served per second", mark=capacity),
                "latency": plots.lines(curves("p99_us", 1000), "offered per second", "99th percentile, ms", y_log=True,
                                       mark=capacity),
                "recovery": plots.lines(timelines, "seconds", "99th percentile, ms", y_log=True,
                                        mark=[(step["began_s"], f"{SURGE:g}× capacity"), (step["ended_s"], f"{BASE:g}×")])}

    def plot(self, data: Figures) -> str:
        return "".join(self.pictures(data).values())


ALL = [Overload]
