# SPDX-License-Identifier: Apache-2.0
"""Redis clients through avocado-gateway, beside Redis itself."""

import os
import resource
import secrets
import socket
import ssl
import subprocess
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

from lab.stores import certificate

from .experiments import Context, Experiment, all_systems, middle, repeat, spread, spread_of_ratio
from .systems import Avocado, InLab, RedisAlone, RedisWait16, ValkeyAlone
from .tables import Table

Figures = dict[str, Any]
COSTS = {"all": "all_us", "busiest": "busiest_us"}


class Gateway(Avocado):
    """Three replicas, and one gateway beside the load, with TLS and a client certificate."""
    name, pipeline = "gateway", "ordered"
    port, tls_port = 6379, 6380  # Those of each further gateway are two higher.
    gateways = 1
    options: tuple[object, ...] = ()  # of each gateway

    def settings(self, gateway: int) -> str:
        """Of its user, as YAML."""
        return f"pipeline: {self.pipeline}"

    def deploy(self) -> None:
        super().deploy()
        self.ca, key = certificate([self.app])
        self.identity = self.app.dir / "client.pem"
        self.identity.write_text("".join((self.app.dir / name).read_text() for name in ("client.crt", "client.key")))
        self.password = secrets.token_hex(16)
        hashed = subprocess.check_output([self.build / "avocado-gateway", "--hash-password"], input=self.password, text=True)
        for i in reversed(range(self.gateways)):
            users = self.app.dir / f"users{i}.yaml"
            users.touch(0o600)
            users.write_text(f"users: [{{user: default, client: client.yaml, {self.settings(i)}, "
                             f"password_hash: {hashed.strip()}}}]\n")
            self.app.spawn("avocado-gateway", "--users", users, "--listen", f"tls:{self.tls_port + 2 * i}",
                           "--listen", self.port + 2 * i, "--tls-cert", self.ca, "--tls-key", key, "--client-certificates", "optional",
                           *self.options)
            self.cluster = f"redis://127.0.0.1:{self.tls_port + 2 * i}?ca={self.ca}&identity={self.identity}"
            self.wait_for_answer()


class DurableGateway(Gateway):
    """As `avocado init` makes it by default."""
    name = "gateway, durable"

    def __init__(self, build: Path, folder: Path, **where: Any) -> None:
        super().__init__(build, folder, init=("--durable",), **where)


class GatewayPerKey(Gateway):
    name, pipeline = "gateway, per-key", "per-key"


def spent(system: InLab) -> list[float]:
    """Seconds of processor time so far: of the load, of the gateway if there is one, and of each server's process."""
    return [os.times().children_user + os.times().children_system, system.app.cpu_s("avocado-gateway"),
            *(host.cpu_s("avocadod", *system.programs) for host in system.servers)]


def with_cost(c: Context, system: InLab, load: Callable[[], Figures]) -> Figures:
    """Adds the processor time of one command to the figures of the load, whose warm-up runs at the same speed."""
    before, r = spent(system), load()
    ops = max(1, r["ops"] * (1 + c.warmup / r["seconds"]))
    load_us, *store = ((now - then) / ops * 1e6 for now, then in zip(spent(system), before))
    return r | {"load_us": load_us, "gateway_us": store[0], "servers_us": sum(store[1:]), "all_us": sum(store),
                "busiest_us": max(store)}


def cost_table(stores: dict[str, Figures], points: Iterable[str]) -> Table:
    return Table(["processor time for one, µs", *(f"{name}, {part}" for name in stores for part in COSTS)],
                 [[x, *(spread(runs.get(x), field) for runs in stores.values() for field in COSTS.values())] for x in points])


class Speed(Experiment):
    name, title = "gateway", "Redis clients through the gateway"
    text = ("Rates are at 50 × 16, and times are those of a single client. The setting `pipeline: per-key` gives up the "
            "order between a connection's commands on different keys. Processor time is that of all servers and the gateway "
            "together, and that of the busiest of these processes, which limits the rate when each has a core. For it, Redis "
            "waits for one replica after every 16 SETs.")
    points = {"SET, 50 × 16": ("put", 50, 16), "GET, 50 × 16": ("get", 50, 16),
              "SET, alone": ("put", 1, 1), "GET, alone": ("get", 1, 1)}
    systems: tuple[type[InLab], ...] = (Gateway, GatewayPerKey, Avocado, RedisAlone, RedisWait16, ValkeyAlone)

    def applies(self, system: str, point: str) -> bool:
        """Two of the systems are here only to show what pipelined writes cost."""
        return point == "SET, 50 × 16" or system not in (GatewayPerKey.name, RedisWait16.name)

    def runs(self, c: Context) -> int:
        return int(sum(self.applies(s.name, x) for s in self.systems for x in self.points) * c.repetitions)

    def run(self, c: Context, system: InLab, workload: str, clients: int, depth: int) -> Figures:
        return with_cost(c, system, partial(c.bench, system, workload, clients=clients, depth=depth))

    def measure(self, c: Context) -> Figures:
        with ExitStack() as stack:
            systems = all_systems(c, stack, self.systems)
            for s in systems:
                c.bench(s, "get", seconds=0.05)
            cells = [(s.name, x, partial(self.run, c, s, *point)) for x, point in self.points.items() for s in systems
                     if self.applies(s.name, x)]
            figures: Figures = repeat(c, self.title, cells)
        return figures

    def tables(self, data: Figures) -> list[Table]:
        fields = {x: "p50_us" if "alone" in x else "ops_per_s" for x in self.points}
        rows = [["native client" if name == Avocado.name else name, *(spread(points.get(x), f) for x, f in fields.items())]
                for name, points in data.items()]
        if theirs := data.get(RedisAlone.name):
            rows.append(["gateway / Redis, no WAIT", *(spread_of_ratio(data[Gateway.name][x], theirs[x], f) for x, f in fields.items())])
        stores = {"Avocado": data[Gateway.name]} | ({"Redis": theirs | data.get(RedisWait16.name, {})} if theirs else {})
        return [Table(["", "SET/s", "GET/s", "one SET, µs", "one GET, µs"], rows),
                cost_table(stores, [x for x in self.points if "alone" not in x])]

    def show(self, data: Figures) -> str:
        parts = ("gateway", "servers", "load")
        return str(super().show(data)) + Table(["processor time, µs", *parts], [
            [f"{x}: {name}", *(middle(data[name][x], f"{part}_us") for part in parts)] for name in data for x in data[name]]).html()


def resident_mib(pid: int) -> float:
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * resource.getpagesize() / (1 << 20)


class Idle(Experiment):
    name, title = "gateway_idle", "Memory of the gateway's idle connections"
    text = "Resident memory of the whole process, after each connection has logged in and read one key."
    ways = ("loopback", "TLS, password", "TLS, certificate")

    def runs(self, c: Context) -> int:
        return len(self.ways)

    def crowd(self, c: Context, way: str, n: int) -> Figures:
        c.progress.step(f"{self.title}: {way}")
        with ExitStack() as stack:
            g = c.up(stack, Gateway)
            context = ssl.create_default_context(cafile=g.ca)
            context.set_ecdh_curve("prime256v1")  # Systems differ in their default, and P-384 would take minutes.
            if "certificate" in way:
                context.load_cert_chain(g.identity)
            pid = g.app.pids("avocado-gateway")[0]
            before = resident_mib(pid)

            def connect(_: int) -> None:
                s = g.app.socket()
                s.connect(("127.0.0.1", g.tls_port if "TLS" in way else g.port))
                s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                s = stack.enter_context(context.wrap_socket(s, server_hostname="127.0.0.1") if "TLS" in way else s)
                s.sendall(b"*2\r\n$4\r\nAUTH\r\n$32\r\n%s\r\n*2\r\n$3\r\nGET\r\n$1\r\nk\r\n" % g.password.encode())
                with s.makefile("rb") as replies:
                    if (said := replies.readline() + replies.readline()) != b"+OK\r\n$-1\r\n":
                        raise RuntimeError(f"the gateway answered {said!r}")

            with ThreadPoolExecutor(4) as pool:
                list(pool.map(connect, range(n)))
            after = resident_mib(pid)
        return {"connections": n, "before_mib": before, "mib": after}

    def measure(self, c: Context) -> Figures:
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        return {way: self.crowd(c, way, min(1000 if c.quick else 10_000, most * 2 // 3)) for way in self.ways}

    def show(self, data: Figures) -> str:
        rows = "".join(f"<tr><th>{way}<td>{r['connections']:,}<td>{r['mib']:.1f}<td>{r['before_mib']:.1f}</tr>"
                       for way, r in data.items())
        return f"<table><tr><th><th>connections<th>MiB<th>without them</tr>{rows}</table>"


ALL = [Speed, Idle]
