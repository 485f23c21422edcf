# SPDX-License-Identifier: Apache-2.0
"""What it costs to keep data: durable mode beside other stores that flush, and backups."""

import json
import shutil
import struct
import subprocess
import threading
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

from .experiments import BesideDefault, Context, Experiment, middle, repeat, spread, spread_of_ratio
from .gateway import DurableGateway, Gateway, with_cost
from .gateway_batches import Figures, always, race
from .systems import Avocado, Etcd, InLab, Redis, RedisWaitAof
from .tables import Table


class AvocadoEverySecond(Avocado):
    name, interval = "Avocado, flush every 1 s", "1s"

    def __init__(self, build: Path, folder: Path) -> None:
        super().__init__(build, folder, init=("--durable", "--flush-interval", self.interval))


class AvocadoSynchronous(AvocadoEverySecond):
    name, interval = "Avocado, synchronous", "0"


class RedisEverySecond(Redis):
    name = "Redis TLS, AOF everysec"
    disk = ["--appendonly", "yes", "--appendfsync", "everysec"]


class RedisAlways(Redis):
    name = "Redis TLS, AOF always"
    disk = ["--appendonly", "yes", "--appendfsync", "always"]


class EtcdOnDisk(Etcd):
    name = "etcd TLS, on disk"
    on_disk = True


class Durable(BesideDefault):
    name, title = "durable", "Durable mode"
    text = ("The three nodes of each store share one disk. Synchronous Avocado and etcd answer when a majority has flushed "
            "the write. Redis with `appendfsync always` answers when its primary has. The unit is Avocado without a disk, "
            "in the same round.")

    def ratios(self, c: Context) -> list[tuple[str, int]]:
        return [("put", 0)] if c.for_page else [("put", 0), ("b", 95)]

    def factories(self, c: Context) -> list[type]:
        return [Avocado, AvocadoEverySecond, AvocadoSynchronous, RedisEverySecond, RedisAlways, EtcdOnDisk]


class FlushCost(Experiment):
    name, title = "flush_cost", "What flushing costs"
    text = ("Processor time is that of all servers and the gateway. The network has no delay, and the nodes of each store share "
            "one disk. Redis has `appendfsync always`, and ends each write or pipeline with WAITAOF for the primary and one replica.")
    systems = {"in memory": Gateway, "default": DurableGateway, "Redis": RedisWaitAof}
    points = {"SET, 50 × 16": 16, "SET, 50 × 1": 1}

    def runs(self, c: Context) -> int:
        return int(len(self.systems) * len(self.points) * c.repetitions)

    def measure(self, c: Context) -> Figures:
        with ExitStack() as stack:
            systems = {name: s for name, factory in self.systems.items() if (s := c.up(stack, factory))}
            for s in systems.values():
                c.bench(s, "get", seconds=0.05)
            figures: Figures = repeat(c, self.title, [
                (name, x, partial(with_cost, c, s, partial(c.bench, s, "put", clients=50, depth=depth)))
                for x, depth in self.points.items() for name, s in systems.items()])
        return figures

    def tables(self, data: Figures) -> list[Table]:
        def table(title: str, field: str, unit: str) -> Table:
            return Table([title, *data, f"default / {unit}"],
                         [[x, *(spread(runs[x], field) for runs in data.values()),
                           spread_of_ratio(data["default"][x], data.get(unit, {}).get(x), field)] for x in self.points])

        return [table("processor time for one, µs", "all_us", "in memory"), table("requests/s", "ops_per_s", "Redis")]


def set_flush_ms(system: InLab, ms: int) -> None:
    """Writes the table of tests/e2e/fake_disk.c in place, because the servers have mapped it."""
    for host in system.servers:
        with open(host.dir / "fake-disks", "r+b") as table:
            table.write(struct.pack("4q", 1 << 40, 0, 1000 * ms, 0) * (1 + len(system.servers)))


def imitate_disks(system: InLab, *environment: str) -> None:
    if not (module := system.build / "tests/e2e/fake_disk.so").exists():
        raise RuntimeError(f"{module} is not built; leave out --no-build")
    for host in system.servers:
        (host.dir / "fake-disks").write_bytes(bytes(4096))
        host.environment += [f"LD_LIBRARY_PATH={module.parent}", f"LD_PRELOAD={module.name}",
                             f"AVOCADO_FAKE_DISK={host.dir}/fake-disks", *environment]
    set_flush_ms(system, 0)


class GatewayOnSlowDisks(Gateway):
    def __init__(self, build: Path, folder: Path, interval: str) -> None:
        super().__init__(build, folder, init=("--durable", "--flush-interval", interval))

    def deploy(self) -> None:
        imitate_disks(self)
        super().deploy()


class RedisOnSlowDisks(Redis):
    name = "Redis TLS, AOF"

    def __init__(self, build: Path, folder: Path, appendfsync: str) -> None:
        super().__init__(build, folder)
        self.disk = ["--appendonly", "yes", "--appendfsync", appendfsync]

    def deploy(self) -> None:
        imitate_disks(self, "AVOCADO_FAKE_DISK_ALL=1")
        super().deploy()


class SlowDisks(Experiment):
    name, title = "slow_disks", "Redis clients on slow disks"
    text = ("A preloaded library replaces each flush by a fixed delay, and the network has none. Avocado is reached through a "
            "gateway, and waits for the disks of two nodes. Redis has two replicas, but waits for neither. There are 10,000 "
            "keys. A rate is measured for half of a round, and a time for a sixth.")
    targets = ("tests/e2e/fake_disk.so",)
    flushes_ms = (2, 10)
    systems = {"interval 0": (GatewayOnSlowDisks, "0"), "Redis, always": (RedisOnSlowDisks, "always"),
               "interval 1 s": (GatewayOnSlowDisks, "1s"), "Redis, everysec": (RedisOnSlowDisks, "everysec")}
    points = ("one SET, ms", "one INCR, ms", "GET beside 8 INCRs, ms", "INCR/s of one key, 50 × 1", "SET/s, 50 × 16")

    def runs(self, c: Context) -> int:
        return int(len(self.systems) * len(self.flushes_ms) * len(self.points) * c.repetitions)

    def run(self, c: Context, system: InLab, flush_ms: int, point: str) -> Figures:
        def client(*words: str) -> Any:
            return 0, always([words], 1)

        loads = (partial(race, system, c.seconds / 6, [client("SET", "text", 64 * "v")]),
                 partial(race, system, c.seconds / 6, [client("INCR", "count")]),
                 partial(race, system, c.seconds / 6, [client("GET", "absent")], [client("INCR", f"count:{i}") for i in range(8)]),
                 partial(race, system, c.seconds / 2, 50 * [client("INCR", "count")]),
                 partial(c.bench, system, "put", 10_000, clients=50, depth=16, seconds=c.seconds / 2))
        set_flush_ms(system, flush_ms)
        return dict(loads[self.points.index(point)]())

    def measure(self, c: Context) -> Figures:
        with ExitStack() as stack:
            systems = {name: s for name, how in self.systems.items() if (s := c.up(stack, *how))}
            for s in systems.values():
                c.bench(s, "get", 10_000, seconds=0.05)
            figures: Figures = repeat(c, self.title, [
                (name, f"{ms} ms: {x}", partial(self.run, c, s, ms, x))
                for ms in self.flushes_ms for x in self.points for name, s in systems.items()])
        return figures

    def tables(self, data: Figures) -> list[Table]:
        def cells(x: str) -> list[str]:
            return [spread(runs[x], "p50_us", 1000) if x.endswith("ms") else spread(runs[x]) for runs in data.values()]

        return [Table([f"a flush takes {ms} ms", *data], [[x, *cells(f"{ms} ms: {x}")] for x in self.points])
                for ms in self.flushes_ms]


class Backup(Experiment):
    name, title = "backup", "Backup and restore"
    text = ("16-byte keys and 64-byte values, restored into a new cluster. The last column is the throughput of YCSB A "
            "while backups follow each other, as a share of that without them.")
    columns = ("backup s", "backup MiB", "restore s", "restore MiB", "load beside")

    def sizes(self, c: Context) -> list[int]:
        return [c.records] if c.quick else [c.records, 10 * c.records]

    def runs(self, c: Context) -> int:
        return len(self.sizes(c)) * int(c.repetitions)

    def command(self, system: Avocado, *words: Any) -> tuple[float, float]:
        """Seconds, and the peak of resident memory in MiB."""
        done = subprocess.run(system.words("time", "-f", "%M", "avocado", "--cluster", system.cluster, "--json", *words),
                              check=True, capture_output=True)
        return json.loads(done.stdout)["seconds"], int(done.stderr) / 1024

    def load_beside(self, c: Context, system: Avocado, records: int) -> float:
        alone = c.bench(system, "a", records)["ops_per_s"]
        beside: list[float] = []
        load = threading.Thread(target=lambda: beside.append(c.bench(system, "a", records)["ops_per_s"]))
        load.start()
        while load.is_alive():
            self.command(system, "backup", system.folder / "beside", "--force")
        return float(beside[0] / alone)

    def once(self, c: Context, records: int) -> dict[str, float]:
        c.progress.step(f"{self.title}: {records:,} records")
        with ExitStack() as stack:
            old = c.up(stack, Avocado)
            shutil.copy(old.app.dir / "cas/recovery.pub", old.app.dir)
            share = self.load_beside(c, old, records)
            backup = self.command(old, "backup", old.folder / "file")
            key = shutil.copy(old.app.dir / "cas/recovery.key", old.folder)
            ca = shutil.copy(old.app.dir / "cas/ca/ca.crt", old.folder / "former-ca.crt")
        with ExitStack() as stack:
            restore = self.command(c.up(stack, Avocado), "restore", old.folder / "file", "--key", key, "--ca", ca)
        return dict(zip(self.columns, (*backup, *restore, share)))

    def measure(self, c: Context) -> dict[str, list[dict[str, float]]]:
        return {f"{n:,}": [self.once(c, n) for _ in range(c.repetitions)] for n in self.sizes(c)}

    def tables(self, data: dict[str, list[dict[str, float]]]) -> list[Table]:
        return [Table(["records", *self.columns], [[n, *(middle(runs, k) for k in self.columns)] for n, runs in data.items()])]


ALL = [FlushCost, Durable, SlowDisks, Backup]
