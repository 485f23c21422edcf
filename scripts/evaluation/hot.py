# SPDX-License-Identifier: Apache-2.0
"""Many clients on one key, as counters, limiters and locks have them."""

from contextlib import ExitStack
from functools import partial
from statistics import median
from typing import Any

from .experiments import Context, Experiment, all_systems, errors_note, ratio, repeat
from .systems import Avocado, RedisAlone

Figures = dict[str, Any]


class HotKey(Experiment):
    name, title = "hot_key", "32 clients on one key"
    text = ("Each client has one operation in flight. A compare-and-set is a get and a conditional write, counted as "
            "one operation whether it wins or loses, and is compared with a plain SET.")
    of_redis = {"incr": "incr", "cas": "put", "put": "put"}

    def runs(self, c: Context) -> int:
        return int((len(self.of_redis) + len(set(self.of_redis.values()))) * c.repetitions)

    def measure(self, c: Context) -> Figures:
        with ExitStack() as stack:
            systems = all_systems(c, stack, (Avocado, RedisAlone))
            figures: Figures = repeat(c, self.title, [
                (s.name, workload, partial(c.bench, s, workload, records=1, clients=32, depth=1, extra=("--coordinator", "auto")))
                for workload, theirs in self.of_redis.items() for s in systems
                if isinstance(s, Avocado) or workload == theirs])
        return figures

    def goals(self, data: Figures) -> list[tuple[str, float, str, float]]:
        goals = []
        for workload, runs in data[Avocado.name].items():
            if RedisAlone.name in data:
                pairs = zip(runs, data[RedisAlone.name][self.of_redis[workload]])
                goals.append((f"one key, {workload}: of Redis", median(a["ops_per_s"] / b["ops_per_s"] for a, b in pairs), ">=", 0.5))
            goals.append((f"one key, {workload}: p99 in ms", median(r["p99_us"] for r in runs) / 1000, "<=", 10))
        failed = sum(r["errors"] for runs in data[Avocado.name].values() for r in runs)
        return [*goals, ("one key: failed or unknown", failed, "<=", 0)]

    def show(self, data: Figures) -> str:
        out = "<table><tr><th><th>operations/s<th>of them wrote<th>p99 ms<th>of Redis</tr>"
        for name, by_workload in data.items():
            for workload, runs in by_workload.items():
                wrote = median(1 - r["lost_races"] / max(1, r["ops"]) for r in runs)
                compares = name == Avocado.name and RedisAlone.name in data
                out += (f"<tr><th>{name}: {workload}<td>{median(r['ops_per_s'] for r in runs):,.0f}<td>{wrote:.0%}"
                        f"<td>{median(r['p99_us'] for r in runs) / 1000:.2f}"
                        f"<td>{ratio(runs, data[RedisAlone.name][self.of_redis[workload]]) if compares else ''}</tr>")
        return out + "</table>" + str(errors_note(data))


ALL = [HotKey]
