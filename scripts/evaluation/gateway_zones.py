# SPDX-License-Identifier: Apache-2.0
"""What a Redis client gets in three zones, from the gateway and from Redis and Valkey."""

import itertools
from contextlib import ExitStack
from functools import partial
from typing import Any

from lab import ZONES

from .experiments import Context, Experiment, repeat, spread, spread_of_ratio
from .gateway import DurableGateway, Gateway
from .gateway_batches import Figures, encode, race
from .systems import RedisWait16, RedisWaitAof, ValkeyWait16, ValkeyWaitAof
from .tables import Table

RTT_MS, PIPELINE_LENGTH = 1, 100
PIPELINE = f"{PIPELINE_LENGTH} pipelined SETs, ms"
# The workload, the clients, and the commands that each has in flight.
POINTS = {"one GET, ms": ("get", 1, 1), "one SET, ms": ("put", 1, 1), PIPELINE: ("put", 1, PIPELINE_LENGTH),
          "GET/s, 50 × 16": ("get", 50, 16), "SET/s, 50 × 16": ("put", 50, 16)}
# The command, and the lines of its reply.
WAITS: dict[str, tuple[list[tuple[str, ...]], int]] = {
    "wait": ([("WAIT", "1", "0")], 1), "waitaof": ([("WAITAOF", "1", "1", "0")], 3)}
# The store, and the zone of the application. A primary is in the first zone.
SYSTEMS = {"gateway": (Gateway, ZONES[1]), "Redis": (RedisWait16, ZONES[1]), "Valkey": (ValkeyWait16, ZONES[1]),
           "Redis, same zone": (RedisWait16, ZONES[0])}


class GatewayZones(Experiment):
    name, title = "gateway_zones", "Redis clients in three zones"
    text = (f"A round trip between zones takes {RTT_MS} ms. On Redis and Valkey, each write or pipeline of writes ends with WAIT "
            "for one replica. Their primary is in another zone than the application, except in the last column.")
    systems: dict[str, tuple[type, str]] = SYSTEMS
    points = POINTS

    def runs(self, c: Context) -> int:
        return int(len(self.systems) * len(self.points) * c.repetitions)

    def run(self, c: Context, system: Any, point: str) -> Figures:
        workload, clients, depth = self.points[point]
        if point != PIPELINE:
            return dict(c.bench(system, workload, clients=clients, depth=depth))
        # The load generator refills a pipeline with each reply. An application waits for all replies first.
        wait, lines = ([], 0) if isinstance(system, Gateway) else WAITS[system.wait_command]
        requests = itertools.cycle([(encode([*(("SET", f"key:{i}", 64 * letter) for i in range(depth)), *wait]), depth + lines)
                                    for letter in "ab"])
        return race(system, c.seconds, [(0, lambda: next(requests))])

    def measure(self, c: Context) -> Figures:
        with ExitStack() as stack:
            systems = {name: s for name, (factory, zone) in self.systems.items()
                       if (s := c.up(stack, factory, app_zone=zone, rtt_ms=RTT_MS))}
            for s in systems.values():
                c.bench(s, "get", seconds=0.05)
            figures: Figures = repeat(c, self.title, [(name, x, partial(self.run, c, s, x))
                                                      for x in self.points for name, s in systems.items()])
        return figures

    def tables(self, data: Figures) -> list[Table]:
        return [Table(["", *data], [[x, *(spread(points[x], "p50_us", 1000) if clients == 1 else spread(points[x])
                                          for points in data.values())] for x, (_, clients, _) in self.points.items()])]


class DurableZones(GatewayZones):
    name, title = "durable_zones", "The default cluster in three zones"
    text = (f"A round trip between zones takes {RTT_MS} ms, and the nodes of each store share one disk. Redis and Valkey have "
            "`appendfsync always`, and each write or pipeline of writes ends with WAITAOF for the primary and one replica. So "
            "all stores have flushed a write to two disks before they reply. The primary is in another zone than the "
            "application, except in the last column.")
    systems = {"gateway": (DurableGateway, ZONES[1]), "Redis": (RedisWaitAof, ZONES[1]), "Valkey": (ValkeyWaitAof, ZONES[1]),
               "Redis, same zone": (RedisWaitAof, ZONES[0])}
    points = POINTS | {"SET/s, 50 × 1": ("put", 50, 1)}

    def summary(self, data: Figures) -> str:
        if "Redis" not in data:
            return ""
        pipelined, single = (spread_of_ratio(data["gateway"][x], data["Redis"][x]) for x in ("SET/s, 50 × 16", "SET/s, 50 × 1"))
        return f"Pipelined SETs run at {pipelined} times the rate of Redis, and single ones at {single}."


ALL = [DurableZones, GatewayZones]
