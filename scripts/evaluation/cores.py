# SPDX-License-Identifier: Apache-2.0
"""How the rate of a default cluster grows with the cores of its machines, beside Redis and Valkey."""

import csv
import os
import secrets
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import lab

from .experiments import Context, Experiment, all_systems, repeat, spread, spread_of_ratio
from .gateway import Gateway, with_cost
from .systems import InLab, RedisAlone, ValkeyAlone
from .tables import Table

Figures = dict[str, Any]
NODES = 3
CONNECTIONS = 128  # of each load generator
VALKEY_THREADS_MAX = 8
DEFAULT_THREADS = 8  # of a node and of a gateway, on a machine with 16 cores


def core_counts(cpus: int) -> list[int]:
    """The sizes of a machine that fit: each of the three needs its own cores, and so does the load."""
    most = max(1, cpus // (NODES + 1))
    return [1 << n for n in range(most.bit_length())]


class Pinned(InLab):
    """Each server has `cores` processors of its own, and the load has all others. `targets` has the options of three
    load generators."""
    targets: list[list[object]]

    def __init__(self, build: Path, folder: Path, cores: int) -> None:
        super().__init__(build, folder)
        self.cores = cores

    def deploy(self) -> None:
        cpus = sorted(os.sched_getaffinity(0))
        for n, host in enumerate(self.servers):
            host.cpus = [cpus[(n * self.cores + k) % len(cpus)] for k in range(self.cores)]
        self.app.cpus = cpus[NODES * self.cores:] or cpus
        self.start_servers()

    def start_servers(self) -> None:
        raise NotImplementedError


class DefaultCluster(Pinned):
    name = "Avocado"
    programs, package = ("redis-benchmark",), "redis-tools"

    def start_servers(self) -> None:
        password, file = secrets.token_hex(16), self.app.dir / "password"
        file.touch(0o600)
        file.write_text(password)
        lab.Cluster(self.servers, self.app, init=("--gateways", "--gateway-password-file", file))
        self.targets = [["-h", host.ip, "-p", 6379, "--tls", "--insecure", "-a", password] for host in self.servers]

        def serves(target: list[object]) -> bool:
            return self.app.run("redis-cli", *target, "set", "up", 1).stdout.strip() == b"OK"

        lab.wait_for(lambda: all(map(serves, self.targets)), "the gateways")


class PinnedRedis(Pinned):
    name = "Redis"
    programs, package = ("redis-server",), "redis-server"

    def options(self) -> list[object]:
        return []

    def start_servers(self) -> None:
        redis = lab.Redis(self.servers, self.options(), program=self.programs[0])
        self.targets = [["-h", self.servers[0].ip, "-p", redis.port, "--tls", "--insecure"]] * NODES


class PinnedValkey(PinnedRedis):
    name = "Valkey"
    programs, package = ValkeyAlone.programs, ValkeyAlone.package

    def options(self) -> list[object]:
        return ["--io-threads", min(self.cores, VALKEY_THREADS_MAX)]


class Cores(Experiment):
    name, title = "cores", "Rate by the cores of a machine"
    text = ("The processors of this machine are divided among three servers and the load, so 16 cores for each server take 64. "
            "Avocado has its defaults, and a gateway on each server. Redis and Valkey have a primary and two replicas, and wait "
            "for neither; Valkey has an I/O thread for each core, up to 8. Three runs of `redis-benchmark` with 128 TLS "
            "connections each send the load. The figure after a rate says how many of the servers' cores were busy.")
    systems = (DefaultCluster, PinnedRedis, PinnedValkey)
    points = {"SET": ("set", 1), "GET": ("get", 1), "SET × 16": ("set", 16), "GET × 16": ("get", 16), "MSET of 10": ("mset", 1)}

    def runs(self, c: Context) -> int:
        return int(len(core_counts(len(os.sched_getaffinity(0)))) * len(self.systems) * len(self.points) * c.repetitions)

    def load(self, c: Context, system: Pinned, test: str, depth: int, requests: int) -> Figures:
        def send(target: list[object]) -> float:
            lines = system.app.output("redis-benchmark", *target, "--threads", threads, "-c", CONNECTIONS, "-r", c.records, "-d", 64,
                                      "--csv", "-P", depth, "-n", requests // NODES, "-t", test, timeout=600).splitlines()
            return float(next(csv.DictReader(lines[-2:]))["rps"])

        threads = max(1, len(system.app.cpus) // NODES)
        began, cpu_s = time.monotonic(), system.cpu_s()
        with ThreadPoolExecutor(NODES) as pool:
            slowest = min(pool.map(send, system.targets))
        return {"ops_per_s": NODES * slowest, "busy_cores": (system.cpu_s() - cpu_s) / (time.monotonic() - began)}

    def run(self, c: Context, system: Pinned, test: str, depth: int) -> Figures:
        """The first load lets the threads start, and shows how many requests fill the time."""
        least = NODES * CONNECTIONS * depth * 8
        rate = self.load(c, system, test, depth, least * system.cores)["ops_per_s"]
        return self.load(c, system, test, depth, max(least, int(rate * c.seconds)))

    def measure(self, c: Context) -> Figures:
        cpus, figures = len(os.sched_getaffinity(0)), {}
        if cpus < 2 * (NODES + 1):
            c.progress.note(f"{self.title}: this machine has only {cpus} processors, so the experiment shows no growth")
        for cores in core_counts(cpus):
            with ExitStack() as stack:
                systems = all_systems(c, stack, self.systems, cores=cores)
                figures[str(cores)] = repeat(c, f"{self.title}, {cores}", [
                    (s.name, x, partial(self.run, c, s, *point)) for x, point in self.points.items() for s in systems])
        return figures

    def tables(self, data: Figures) -> list[Table]:
        return [Table(["cores of a server", "store", *(f"{x}, per second" for x in self.points)],
                      [[cores, name, *(f"{spread(runs[x])} ({spread(runs[x], 'busy_cores')})" for x in self.points)]
                       for cores, stores in data.items() for name, runs in stores.items()])]


class ManyThreads(Gateway):
    name = "8 threads"
    options = ("--threads", DEFAULT_THREADS, "--scaling", "all")

    def __init__(self, build: Path, folder: Path) -> None:
        super().__init__(build, folder, init=("--workers", DEFAULT_THREADS))


class ThreadCost(Experiment):
    name, title = "thread_cost", "Processor time with the threads of 16 cores"
    text = (f"On machines with 16 cores, each node has {DEFAULT_THREADS} workers by default, and a gateway has up to as many "
            "threads. Here all these threads share the cores of this machine. The time is that of three nodes and one gateway. "
            "Redis and Valkey have TLS and two replicas, and wait for neither.")
    systems = {"1 thread": Gateway, ManyThreads.name: ManyThreads, "Redis": RedisAlone, "Valkey": ValkeyAlone}
    points = {"GET, 384 × 1": ("get", 384, 1), "GET, 384 × 16": ("get", 384, 16),
              "SET, 384 × 1": ("put", 384, 1), "SET, 192 × 16": ("put", 192, 16)}

    def runs(self, c: Context) -> int:
        return int(len(self.systems) * len(self.points) * c.repetitions)

    def run(self, c: Context, system: InLab, workload: str, clients: int, depth: int) -> Figures:
        return with_cost(c, system, partial(c.bench, system, workload, clients=clients, depth=depth))

    def measure(self, c: Context) -> Figures:
        with ExitStack() as stack:
            systems = {name: s for name, factory in self.systems.items() if (s := c.up(stack, factory))}
            for system in systems.values():
                c.bench(system, "get", seconds=0.05)
            figures: Figures = repeat(c, self.title, [(name, x, partial(self.run, c, s, *point))
                                                      for x, point in self.points.items() for name, s in systems.items()])
        return figures

    def tables(self, data: Figures) -> list[Table]:
        return [Table(["processor time for one, µs", *data, f"{ManyThreads.name} / Redis"],
                      [[x, *(spread(points[x], "all_us") for points in data.values()),
                        spread_of_ratio(ours, data.get("Redis", {}).get(x), "all_us")]
                       for x, ours in data[ManyThreads.name].items()])]


ALL = [Cores, ThreadCost]
