# SPDX-License-Identifier: Apache-2.0
"""Hashes, sets, lists and sorted sets through the gateway, beside Redis."""

from contextlib import ExitStack
from functools import partial
from typing import Any

from .experiments import Context, Experiment, all_systems, median_ratio, middle, repeat
from .gateway import Gateway
from .gateway_batches import always, race
from .goals import Goal
from .systems import RedisWait16
from .tables import Table

Figures = dict[str, Any]
MANY, ONE = "many keys", "one key"
# The commands for the option `as` of bench-peers, which draws KEY and VALUE.
POINTS = {
    f"HSET, {MANY}": "HSET,KEY,field,VALUE", f"HSET, {ONE}": "HSET,one,KEY,VALUE",
    f"SADD, {MANY}": "SADD,KEY,VALUE", f"SADD, {ONE}": "SADD,one,KEY",
    f"LPUSH, {MANY}": "LPUSH,KEY,VALUE", f"LPUSH, {ONE}": "LPUSH,one,VALUE",
    f"RPOP, {MANY}": "RPOP,KEY", f"RPOP, {ONE}": "RPOP,one",
    f"ZADD, {MANY}": "ZADD,KEY,1,VALUE", f"ZADD, {ONE}": "ZADD,one,1,KEY",
    f"HGET, {MANY}": "HGET,KEY,field",
}
# What fills the keys before a point that needs something in them.
FILLS = {"RPOP,KEY": "LPUSH,KEY" + 32 * ",element", "RPOP,one": "LPUSH,one" + 32 * ",element",
         "HGET,KEY,field": "HSET,KEY,field,VALUE"}
KEYS = 10_000


def load(c: Context, system: Any, command: str, seconds: float, warmup: float) -> Figures:
    """The members of one key are drawn from so many that nearly every command changes it."""
    url = system.cluster + f"&as={command}"
    figures: Figures = c.run(system, [
        system.load, "--cluster", url, "--records", 1000 * KEYS if ",one" in command else KEYS, "--key-size", 16,
        "--value-size", 16, "--uniform", "--quiet", "--json", "-", "--no-load", "--clients", 50, "--depth", 16,
        "--workload", "get" if command.startswith("HGET") else "put", "--seconds", seconds, "--warmup", warmup], 60 + 4 * seconds)
    return figures


class Types(Experiment):
    name, title = "gateway_types", "Data types through the gateway"
    text = (f"50 connections with 16 commands in flight each, over TLS, on {KEYS:,} keys or on one. Elements have up to 16 "
            "bytes. Redis has two replicas, and waits for one of them after every 16 writes.")
    page_rounds = 1

    def runs(self, c: Context) -> int:
        return int(2 * len(POINTS) * c.repetitions)

    def run(self, c: Context, system: Any, command: str) -> Figures:
        race(system, 0, [(0, always([["FLUSHALL"]], 1))])
        if command in FILLS:
            load(c, system, FILLS[command], c.seconds / 2, 0)
        return load(c, system, command, c.seconds / 2, c.warmup)

    def measure(self, c: Context) -> Figures:
        with ExitStack() as stack:
            systems = all_systems(c, stack, (Gateway, RedisWait16))
            figures: Figures = repeat(c, self.title, [(s.name, x, partial(self.run, c, s, command))
                                                      for x, command in POINTS.items() for s in systems])
        return figures

    def tables(self, data: Figures) -> list[Table]:
        return [Table(["commands/s", *data], [[x, *(middle(points[x]) for points in data.values())] for x in POINTS])]

    def goals(self, data: Figures) -> list[Goal]:
        if RedisWait16.name not in data:
            return []
        return [(f"{x}: gateway / {RedisWait16.name}", median_ratio(data[Gateway.name][x], data[RedisWait16.name][x]),
                 ">=", 0.5 if x.endswith(ONE) else 0.7) for x in POINTS]


ALL = [Types]
