# SPDX-License-Identifier: Apache-2.0
"""Avocado beside Redis, command by command: the stock redis-benchmark, and the processor time of every data command."""

import csv
import itertools
import random
import re
import socket
import statistics
import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from lab import wait_for
from lab.clients import Resp

from .command_cases import FAMILIES, LOAD, SIZES, Case, Words, member, text
from .experiments import Context, Experiment, all_systems, median_ratio, repeat, spread, spread_of_ratio
from .systems import Avocado, InLab, RedisAlone, ValkeyAlone
from .tables import Table, figure

Figures = dict[str, Any]
PORT = 6379


class PlainGateway(Avocado):
    """A gateway with default settings beside the load, without TLS to its clients."""

    def deploy(self) -> None:
        super().deploy()
        with self.deployment.gateway(PORT):
            pass


class PlainRedis(RedisAlone):
    name, disk = "Redis", [*RedisAlone.disk, "--port", str(PORT)]


class PlainValkey(ValkeyAlone):
    name, disk = "Valkey", PlainRedis.disk


def address_of(system: InLab) -> str:
    return "127.0.0.1" if isinstance(system, PlainGateway) else str(system.servers[0].ip)


def ask(system: InLab, *words: str) -> Any:
    with Resp(system.app, address_of(system), PORT) as connection:
        return connection.ask(*words)


class Stock(Experiment):
    name, title = "redis_benchmark", "The stock redis-benchmark"
    text = ("This is `redis-benchmark -r 100000` with its 50 connections, without TLS. Redis and Valkey have two replicas, and "
            "wait for neither. Avocado has each write on two nodes before it replies. LRANGE gets a tenth of the requests.")
    systems = (PlainGateway, PlainRedis, PlainValkey)
    depths = (1, 16)
    tests = "set,get,incr,lpush,rpush,lpop,rpop,sadd,hset,spop,zadd,zpopmin,mset"

    def runs(self, c: Context) -> int:
        return int(len(self.systems) * len(self.depths) * c.repetitions)

    def run(self, c: Context, system: InLab, depth: int) -> Figures:
        def benchmark(tests: str, requests: int) -> dict[str, float]:
            lines = system.app.output("redis-benchmark", "-h", address_of(system), "-p", PORT, "-r", 100_000, "--csv",
                                      "-P", depth, "-n", requests, "-t", tests, timeout=600).splitlines()
            return {row["test"].split()[0]: float(row["rps"]) for row in csv.DictReader(lines)}

        ask(system, "FLUSHALL")
        rates = benchmark(self.tests, c.records)
        benchmark("lpush", c.records)  # A whole run reads its ranges from a list of this length.
        ranges = benchmark("lrange_100,lrange_600", c.records // 10)
        return rates | {test: rate for test, rate in ranges.items() if test not in rates}

    def measure(self, c: Context) -> Figures:
        with ExitStack() as stack:
            systems = all_systems(c, stack, self.systems)
            figures: Figures = repeat(c, self.title, [(s.name, depth, partial(self.run, c, s, depth))
                                                      for depth in self.depths for s in systems])
        return figures

    def tables(self, data: Figures) -> list[Table]:
        theirs = data.get(PlainRedis.name, {})
        return [Table(["requests/s" + ("" if depth == "1" else f", `-P {depth}`"), *data, "Avocado / Redis"],
                      [[test, *(spread(runs[depth], test) for runs in data.values()), spread_of_ratio(ours, theirs.get(depth), test)]
                       for test in ours[0]])
                for depth, ours in data[PlainGateway.name].items()]

    def summary(self, data: Figures) -> str:
        sentences = []
        for depth, theirs in data.get(PlainRedis.name, {}).items():
            ratios = {test: median_ratio(data[PlainGateway.name][depth], theirs, test) for test in theirs[0]}
            lowest = min(ratios, key=lambda test: ratios[test])
            sentences.append(f"{'Without pipelines' if depth == '1' else f'With `-P {depth}`'} the median test runs at "
                             f"{statistics.median(ratios.values()):.2f} times the rate of Redis, and the slowest, {lowest}, "
                             f"at {ratios[lowest]:.2f}.")
        return " ".join(sentences)


def encode(commands: Iterable[Words]) -> bytes:
    return "".join(f"*{len(words)}\r\n" + "".join(f"${len(w)}\r\n{w}\r\n" for w in words) for words in commands).encode("latin-1")


class Connection:
    """Only counts its replies, so that the load keeps up with long ones."""
    RUN = 64
    TEXTS = re.compile(rb"(?:\$\d+\r\n[^\r]*\r\n){%d}" % RUN)

    def __init__(self, stack: ExitStack, system: InLab) -> None:
        self.socket = stack.enter_context(system.app.socket())
        self.socket.connect((address_of(system), PORT))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def receive(self, replies: int) -> bytearray:
        """Raises an exception if a reply is an error."""
        data, at = bytearray(), 0
        while replies > 0 or at > len(data):
            if (end := data.find(b"\r\n", at)) < 0:
                if not (more := self.socket.recv(1 << 20)):
                    raise RuntimeError("the server has closed the connection")
                data += more
            elif replies >= self.RUN and (run := self.TEXTS.match(data, at)):
                replies, at = replies - self.RUN, run.end()
            else:
                kind, rest, at, replies = chr(data[at]), data[at + 1:end], end + 2, replies - 1
                if kind == "-":
                    raise RuntimeError(rest.decode())
                if kind == "*":
                    replies += max(0, int(rest))
                elif kind == "$" and rest != b"-1":
                    at += int(rest) + 2
        return data

    def run(self, commands: list[Words]) -> bytearray:
        self.socket.sendall(encode(commands))
        return self.receive(len(commands))


class Point(NamedTuple):
    family: str
    size: str
    case: Case

    @property
    def label(self) -> str:
        """Its family, its size, and its commands."""
        return f"{self.family}, {self.size}: {self.case.commands}"


class Store:
    """A system with its connections, and the data of one family and size."""

    def __init__(self, stack: ExitStack, system: InLab) -> None:
        self.system, self.dump = system, ""
        self.connections = [Connection(stack, system) for _ in range(LOAD[0])]
        self.pids = [pid for host in system.servers for pid in host.pids()] + system.app.pids("avocado-gateway")

    def cpu_s(self) -> float:
        ns = 0
        for pid in self.pids:
            for task in Path(f"/proc/{pid}/task").glob("*/schedstat"):
                with suppress(OSError):
                    ns += int(task.read_text().split()[0])
        return ns / 1e9

    def fill(self, family: str, size_name: str) -> None:
        size, connection = SIZES[size_name], self.connections[0]
        connection.run([["FLUSHALL"]])
        commands = [words for i in range(size.keys) for prefix, step in (("k", 1), ("o", 2))
                    for words in FAMILIES[family].fill(f"{prefix}{i}", list(range(0, size.elements, step)), size)]
        if isinstance(self.system, PlainRedis):  # It has no JSON.
            commands = [["SET", words[1], words[3]] if words[0] == "JSON.SET" else words for words in commands]
        for at in range(0, len(commands), 500):
            connection.run(commands[at:at + 500])
        self.dump = connection.run([["DUMP", "k0"]]).partition(b"\r\n")[2][:-2].decode("latin-1")
        self.await_replicas()

    def await_replicas(self) -> None:
        """So that the work of Redis' replicas counts for the case that has caused it. WAIT covers only its own connection."""
        if isinstance(self.system, PlainRedis):
            marked_wait = [["PUBLISH", "mark", ""], ["WAIT", "2", "1000"]]
            wait_for(lambda: self.connections[0].run(marked_wait).endswith(b":2\r\n"), "the replicas to catch up")

    def requests(self, point: Point, depth: int) -> Iterator[tuple[bytes, int]]:
        """Pipelines, each with its number of commands. Every store gets the same ones."""
        size, draw, case = SIZES[point.size], random.Random(point.label), point.case
        form = case.on_redis if case.on_redis and isinstance(self.system, PlainRedis) else case.commands
        commands, fixed = [c.split() for c in form.split(";")], {"whole": text(size.string_bytes), "dump": self.dump, "last": size.elements - 1}
        while True:
            pipeline = []
            for _ in range(max(1, depth // len(commands))):
                key, n = draw.randrange(size.keys), draw.randrange(size.elements)
                fields = fixed | {"k": f"k{key}", "o": f"o{key}", "d": f"d{key}", "n": n, "m": member(draw.randrange(size.elements)),
                                  "u": f"new:{draw.getrandbits(48):012x}", "v": f"{draw.getrandbits(64):016x}",
                                  "b": draw.randrange(8 * size.string_bytes)}
                pipeline += [[w.format_map(fields) if "{" in w else w for w in words] for words in commands]
            yield encode(pipeline), len(pipeline)

    def cost_us(self, point: Point, seconds: float) -> float:
        """The processor time of all its processes for one command. All connections send, and then all receive."""
        clients, depth = SIZES[point.size].whole_load if point.case.is_whole else LOAD
        requests = self.requests(point, depth)
        bursts = itertools.cycle([list(itertools.islice(requests, clients)) for _ in range(2 if point.case.is_whole else 12)])

        def send_burst() -> int:
            burst = list(zip(self.connections, next(bursts)))
            for connection, (request, _) in burst:
                connection.socket.sendall(request)
            for connection, (_, n) in burst:
                connection.receive(n)
            return sum(n for _, (_, n) in burst)

        send_burst()
        self.await_replicas()
        before, end, done = self.cpu_s(), time.monotonic() + seconds, 0
        while done == 0 or time.monotonic() < end:
            done += send_burst()
        self.await_replicas()
        return (self.cpu_s() - before) / done * 1e6


class EveryCommand(Experiment):
    name, title = "commands", "The processor time of every data command"
    text = (f"Each data command runs on collections of {', '.join(f'{s.elements:,}' for s in SIZES.values())} elements, or on strings of "
            f"{', '.join(f'{s.string_bytes:,}' for s in SIZES.values())} bytes. The load is {LOAD[0]} × {LOAD[1]} without TLS, and less for "
            "commands that touch all of a long value. The time is that of all processes. Redis has two replicas, and waits for neither.")
    DEAREST, REPEATED = 5, 20

    def points(self, c: Context) -> list[Point]:
        every = (Point(name, size, case) for name, family in FAMILIES.items() for size in SIZES for case in family.cases)
        return [p for p in every if re.search(c.match, p.label)]

    def runs(self, c: Context) -> int:
        n = len(self.points(c))
        return int(n + (c.repetitions - 1) * min(n, self.REPEATED))

    def run(self, c: Context, stores: list[Store], points: list[Point], figures: Figures) -> None:
        for (family, size), group in itertools.groupby(points, key=lambda p: p[:2]):
            for store in stores:
                store.fill(family, size)
            for point in group:
                c.progress.step(f"{self.title}: {point.label}")
                try:
                    ours, theirs = (store.cost_us(point, c.seconds / 15) for store in stores)
                except (RuntimeError, OSError) as error:
                    raise RuntimeError(f"{point.label}: {error}") from error
                figures.setdefault(point.label, []).append({"avocado_us": ours, "redis_us": theirs, "ratio": ours / theirs})

    def measure(self, c: Context) -> Figures:
        figures: Figures = {}
        if not (points := self.points(c)):
            raise RuntimeError(f"no case matches --match {c.match}; a case is named like '{Point('hash', 'small', Case('HLEN {k}')).label}'")
        with ExitStack() as stack:
            stores = [Store(stack, system) for system in all_systems(c, stack, (PlainGateway, PlainRedis))]
            self.run(c, stores, points, figures)
            dearest = ranking(figures)[:self.REPEATED]
            for _ in range(c.repetitions - 1):  # One short run is too noisy to name the dearest.
                self.run(c, stores, [p for p in points if p.label in dearest], figures)
        return figures

    def table(self, data: Figures, labels: list[str]) -> Table:
        return Table(["µs for one command", "Avocado", "Redis", "ratio"],
                     [[label, *(spread(data[label], field) for field in ("avocado_us", "redis_us", "ratio"))] for label in labels])

    def tables(self, data: Figures) -> list[Table]:
        """The dearest case of each of the dearest commands, and the geometric mean of each family."""
        firsts = {label.partition(": ")[2]: label for label in reversed(ranking(data))}
        dearest = self.table(data, [label for label in ranking(data) if label in firsts.values()][:self.DEAREST])
        means = [[family, *(mean_ratio(data, f"{family}, {size}:") for size in SIZES)] for family in FAMILIES if mean_ratio(data, f"{family},")]
        return [Table(dearest.head, [[readable(str(row[0])), *row[1:]] for row in dearest.rows]), Table(["times Redis' time", *SIZES], means)]

    def show(self, data: Figures) -> str:
        return str(super().show(data)) + self.table(data, ranking(data)).html()

    def summary(self, data: Figures) -> str:
        return (f"The first table has the {self.DEAREST} dearest commands, and the second has geometric means. Over all {len(data)} cases, "
                f"a command takes {figure(mean_ratio(data, '') or 0)} times the processor time of Redis.")


def ratio_of(runs: list[Figures]) -> float:
    return float(statistics.median(run["ratio"] for run in runs))


def ranking(data: Figures) -> list[str]:
    return sorted(data, key=lambda label: -ratio_of(data[label]))


def mean_ratio(data: Figures, prefix: str) -> float | None:
    ratios = [ratio_of(runs) for label, runs in data.items() if label.startswith(prefix)]
    return statistics.geometric_mean(ratios) if ratios else None


def readable(label: str) -> str:
    """A case without its arguments."""
    where, _, commands = label.partition(": ")
    return f"{', '.join(command.split()[0] for command in commands.split(';'))} ({where})"


ALL = [Stock, EveryCommand]
