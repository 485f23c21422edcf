# SPDX-License-Identifier: Apache-2.0
"""Whether more nodes serve more Redis commands, beside Redis Cluster."""

import binascii
import itertools
import random
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from typing import Any

import lab
from lab.clients import Resp

from . import plots
from .experiments import Context, Experiment, median, repeat, spread, spread_of_ratio
from .systems import Avocado, Redis
from .tables import Table

Figures = dict[str, Any]
Commands = list[tuple[object, ...]]
# A connection, and the hash tags that only it uses.
Client = tuple[Resp, list[str]]
PORT, REDIS_SLOTS, COPIES = 6379, 16384, 3
CLIENTS_PER_NODE, TAGS_PER_CLIENT = 32, 8
VALUE = "v" * 64
SCRIPT = ("local id = redis.call('INCR', KEYS[1]) redis.call('LPUSH', KEYS[2], id) redis.call('LTRIM', KEYS[2], 0, 9) "
          "return redis.call('HSET', KEYS[3], id % 10, ARGV[1])")
LOADS: dict[str, Callable[[str], Commands]] = {
    "16 SETs": lambda tag: [("SET", f"{{{tag}}}:{i}", VALUE) for i in range(16)],
    "MULTI": lambda tag: [("MULTI",), ("INCR", f"{{{tag}}}:count"), ("SET", f"{{{tag}}}:last", VALUE), ("EXEC",)],
    "script": lambda tag: [("EVAL", SCRIPT, 3, f"{{{tag}}}:id", f"{{{tag}}}:wait", f"{{{tag}}}:jobs", VALUE)],
}


def take_tags(tags: Iterator[str]) -> list[str]:
    return list(itertools.islice(tags, TAGS_PER_CLIENT))


def ask(host: lab.Host, *words: object) -> Any:
    with Resp(host, "127.0.0.1", PORT) as connection:
        return connection.ask(*words)


class GatewayOnEachNode(Avocado):
    last_commands: Commands = []

    def deploy(self) -> None:
        self.init = ("--hash-tags",)
        super().deploy()
        for host in self.servers:
            users = host.dir / "users.yaml"
            users.touch(0o600)
            users.write_text(f"users: [{{user: default, client: {self.deployment.yaml}, uid: 0}}]\n")
            host.spawn("avocado-gateway", "--users", users, "--listen", f"127.0.0.1:{PORT}")
        for host in self.servers:
            lab.wait_for(partial(ask, host, "SET", "up", 1), "a gateway")

    def connect(self) -> list[Client]:
        tags = map(str, itertools.count())
        return [(Resp(host, "127.0.0.1", PORT), take_tags(tags)) for host in self.servers for _ in range(CLIENTS_PER_NODE)]


class RedisCluster(Redis):
    """Every third node is a primary, and the two behind it are its replicas in the other zones."""
    name = "Redis Cluster"
    last_commands: Commands = [("WAIT", 1, 0)]

    def slots(self, primary: int) -> range:
        return range(primary * REDIS_SLOTS // self.nodes, (primary + COPIES) * REDIS_SLOTS // self.nodes)

    def deploy(self) -> None:
        for host in self.servers:
            host.spawn("redis-server", "--cluster-enabled", "yes", "--protected-mode", "no", "--save", "", "--dir", host.dir,
                       "--repl-diskless-sync-delay", 0)
            lab.wait_for(partial(ask, host, "PING"), "Redis")
        for host, other in itertools.combinations(self.servers, 2):
            ask(host, "CLUSTER", "MEET", other.ip, PORT)
        for i in range(0, self.nodes, COPIES):
            primary, *replicas = self.servers[i:i + COPIES]
            ask(primary, "CLUSTER", "ADDSLOTSRANGE", self.slots(i)[0], self.slots(i)[-1])
            for replica in replicas:
                lab.wait_for(partial(ask, replica, "CLUSTER", "REPLICATE", ask(primary, "CLUSTER", "MYID")), "a replica")
        lab.wait_for(self.is_ready, "Redis Cluster")

    def is_ready(self) -> bool:
        return all(b"cluster_state:ok" in ask(primary, "CLUSTER", "INFO") and
                   ask(primary, "INFO", "replication").count(b"state=online") == COPIES - 1 for primary in self.servers[::COPIES])

    def connect(self) -> list[Client]:
        clients = []
        for i in range(0, self.nodes, COPIES):
            tags = (tag for tag in map(str, itertools.count()) if binascii.crc_hqx(tag.encode(), 0) % REDIS_SLOTS in self.slots(i))
            clients += [(Resp(self.servers[i], "127.0.0.1", PORT), take_tags(tags)) for _ in range(COPIES * CLIENTS_PER_NODE)]
        return clients


Store = GatewayOnEachNode | RedisCluster


def drive(store: Store, clients: list[Client], load: str, seconds: float) -> int:
    """All clients send a request, and the next one when all have their replies. Returns the number of requests."""
    requests = [[Resp.encode(*LOADS[load](tag), *store.last_commands) for tag in tags] for _, tags in clients]
    replies_n, done = len(LOADS[load]("")) + len(store.last_commands), 0
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        for (connection, _), choices in zip(clients, requests):
            connection.socket.sendall(random.choice(choices))
        for (connection, _), _ in itertools.product(clients, range(replies_n)):
            connection.reply()
        done += len(clients)
    return done


def processor_seconds(store: Store) -> list[float]:
    return [host.cpu_s(program) for host in store.servers for program in ("avocadod", "avocado-gateway", "redis-server")]


class ScaleRedis(Experiment):
    name, title = "scale_redis", "Scale-out for Redis clients"
    text = (f"Each request stays within one hash tag, and there are {CLIENTS_PER_NODE} clients for each node, without TLS. Avocado has "
            "`--hash-tags` and a gateway on each node. Redis Cluster also keeps three copies, waits for one replica, and encrypts "
            "nothing. The zones are 1 ms apart. The capacity is computed, as the requests for each second of processor time of the "
            "busiest process.")
    sizes, stores = (3, 6, 9), (GatewayOnEachNode, RedisCluster)

    def runs(self, c: Context) -> int:
        return int(len(self.sizes) * len(self.stores) * len(LOADS) * c.repetitions)

    def once(self, c: Context, store: Store, clients: list[Client], load: str) -> Figures:
        drive(store, clients, load, c.warmup)
        before = processor_seconds(store)
        done = drive(store, clients, load, c.seconds)
        return {"ops_per_s": done / max(now - then for now, then in zip(processor_seconds(store), before))}

    def measure(self, c: Context) -> Figures:
        with ExitStack() as stack:
            cells = []
            for factory, nodes in itertools.product(self.stores, self.sizes):
                if (store := c.up(stack, factory, nodes=nodes, rtt_ms=1)) is not None:
                    clients = [(stack.enter_context(connection), tags) for connection, tags in store.connect()]
                    cells += [(f"{store.name}, {load}", nodes, partial(self.once, c, store, clients, load)) for load in LOADS]
            figures: Figures = repeat(c, self.title, cells)
        return figures

    def tables(self, data: Figures) -> list[Table]:
        rows = {name: [by_size[str(n)] for n in self.sizes] for name, by_size in data.items()}
        return [Table(["requests a second", *(f"{n} nodes" for n in self.sizes), f"{self.sizes[-1]} / {self.sizes[0]}"],
                      [[name, *map(spread, row), spread_of_ratio(row[-1], row[0])] for name, row in rows.items()])]

    def plot(self, data: Figures) -> str:
        return str(plots.lines({name: [(n, *median([r["ops_per_s"] for r in by_size[str(n)]])) for n in self.sizes]
                                for name, by_size in data.items()}, "nodes", "requests per second", y_log=True))

    def pictures(self, data: Figures) -> dict[str, str]:
        return {"capacity": self.plot(data)}


ALL = [ScaleRedis]
