# SPDX-License-Identifier: Apache-2.0
"""Transactions of Avocado and of etcd, under the same loops."""

from contextlib import ExitStack
from functools import partial
from typing import Any

from . import plots
from .experiments import Context, Experiment, all_systems, median, repeat
from .systems import Avocado, Etcd, System
from .tables import Table

Figures = dict[str, Any]
TRANSFERS, CONTENDED, FOUR, GETS = "transfers", "transfers, 10 accounts", "reads of four keys", "gets"


class Transactions(Experiment):
    name, title = "transactions", "Transactions"
    text = ("128 transactions in flight on 8 clients (etcd's transfers: one for each member, which is faster there), "
            "or with 10 accounts one on each of 32. Only commits count, and "
            "every run of transfers ends by adding up all accounts. etcd reads all keys with one Txn and commits with "
            "a second; its read-only transaction is one Txn. The gets have as many keys in flight as the reads of four.")
    page_rounds = 1

    def runs(self, c: Context) -> int:
        return int(2 * 4 * c.repetitions)

    def transfers(self, c: Context, system: System, records: int, clients: int, depth: int) -> Any:
        records = min(records, system.records_max)
        loaded = ["--no-load"] if ("bank", records) in system.loaded else []
        system.loaded.add(("bank", records))
        return c.run(system, [system.load, "--cluster", system.cluster, "--workload", "bank", "--records", records,
                              "--clients", clients, "--depth", depth, "--seconds", c.seconds, "--warmup", c.warmup,
                              "--quiet", "--json", "-", *loaded], 300)

    def measure(self, c: Context) -> Figures:
        few = c.records // 10  # etcd loads slowly, and reads do not conflict.
        with ExitStack() as stack:
            systems = all_systems(c, stack, (Avocado, Etcd))
            data: Figures = repeat(c, self.title, [cell for s in systems for cell in (
                (s.name, TRANSFERS, partial(self.transfers, c, s, c.records, *((3, 43) if isinstance(s, Etcd) else (8, 16)))),
                (s.name, FOUR, partial(c.bench, s, "read4", records=few)),
                (s.name, GETS, partial(c.bench, s, "get", records=few, depth=64)))])
            # These come last, because they open the first ten accounts anew.
            cells = [(s.name, CONTENDED, partial(self.transfers, c, s, 10, 32, 1)) for s in systems]
            for name, runs in repeat(c, self.title, cells).items():
                data[name].update(runs)
        return data

    def goals(self, data: Figures) -> list[tuple[str, float, str, float]]:
        def speed(name: str, what: str) -> float:
            return float(median([r["ops_per_s"] for r in data[name][what]])[0])

        ours = Avocado.name
        slowest = min(min(r["transactions"]["commits_by_client"]) / r["seconds"] for r in data[ours][CONTENDED])
        goals = [("transfers a second", speed(ours, TRANSFERS), ">=", 40_000.0),
                 ("reads of four keys / four gets", 4 * speed(ours, FOUR) / speed(ours, GETS), ">=", 0.5),
                 ("commits a second of the slowest of 32 clients on 10 accounts", slowest, ">=", 1.0)]
        if Etcd.name in data:
            goals.append(("transfers / etcd's", speed(ours, TRANSFERS) / speed(Etcd.name, TRANSFERS), ">=", 10.0))
        return goals

    def plot(self, data: Figures) -> str:
        groups = {what: {name: median([r["ops_per_s"] for r in data[name][what]]) for name in data}
                  for what in (TRANSFERS, CONTENDED, FOUR)}
        return str(plots.bars(groups, list(data), "transactions per second"))

    def tables(self, data: Figures) -> list[Table]:
        def row(name: str, what: str) -> list[object]:
            r = sorted(data[name][what], key=lambda run: float(run["ops_per_s"]))[len(data[name][what]) // 2]
            commits = r["transactions"]["commits_by_client"]
            return [f"{name}: {what}", r["ops_per_s"], r["p99_us"] / 1000, r["transactions"]["conflicts"] / max(1, r["ops"]),
                    min(commits) / max(1, *commits)]

        return [Table(["", "a second", "p99, ms", "conflicts per commit", "slowest client / fastest"],
                      [row(name, what) for what in (TRANSFERS, CONTENDED, FOUR) for name in data])]


ALL = [Transactions]
