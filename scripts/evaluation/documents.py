# SPDX-License-Identifier: Apache-2.0
"""JSON documents beside strings, and exact search beside numpy and hnswlib."""

import importlib
import json
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from typing import Any

from lab.clients import Resp

from .experiments import Context, Experiment, middle, repeat, spread, spread_of_ratio
from .gateway import Figures, Gateway, spent
from .migration import send
from .tables import Table

DIMENSIONS, NEAREST, TOPICS, USERS, QUERIES = 768, 10, 200, 100, 100
CREATE = (f"FT.CREATE memory PREFIX 1 m: SCHEMA user TAG v VECTOR HNSW 6 TYPE FLOAT32 DIM {DIMENSIONS} "
          "DISTANCE_METRIC COSINE").split()


def cost(c: Context, clock: Callable[[], float], work: Callable[[int], object]) -> Figures:
    """Repeats the work for the time of a round, and gives the clock's milliseconds for one."""
    before, until, n = clock(), time.monotonic() + c.seconds, 0
    while n == 0 or time.monotonic() < until:
        work(n)
        n += 1
    return {"ms": (clock() - before) / n * 1000}


def servers_s(system: Gateway) -> float:
    return sum(spent(system)[1:])


def connect(stack: ExitStack, system: Gateway) -> Resp:
    redis = stack.enter_context(Resp(system.app, "127.0.0.1", Gateway.port))
    redis.ask("AUTH", system.password)
    return redis


def conversation(size: int) -> str:
    """A document of about that many bytes."""
    messages = [{"role": "user", "at": 1_700_000_000 + i, "score": i / 7, "text": "What did we decide last week? " * 4}
                for i in range(max(1, size // 190))]
    return json.dumps({"messages": messages}, separators=(",", ":"))


class Documents(Experiment):
    name, title = "json", "JSON documents"
    text = ("One client reads and replaces a whole document, and a string of the same bytes. The figures are ratios of the "
            "processor time of the gateway and three nodes.")
    sizes = {"200 bytes": 200, "10 KB": 10_000, "1 MB": 1_000_000}
    pairs = (("JSON.SET", "SET"), ("JSON.GET", "GET"))

    def runs(self, c: Context) -> int:
        return int(2 * len(self.pairs) * len(self.sizes) * c.repetitions)

    def run(self, c: Context, system: Gateway, redis: Resp, words: tuple[str, ...]) -> Figures:
        request = Resp.encode(words)

        def ask(_: int) -> None:
            redis.socket.sendall(request)
            redis.reply()

        return cost(c, partial(servers_s, system), ask)

    def measure(self, c: Context) -> Figures:
        with ExitStack() as stack:
            system = c.up(stack, Gateway)
            redis = connect(stack, system)
            cells = [(words[0], x, partial(self.run, c, system, redis, words))
                     for x, size in self.sizes.items() for text in [conversation(size)]
                     for words in (("JSON.SET", "document", "$", text), ("SET", "string", text),
                                   ("JSON.GET", "document"), ("GET", "string"))]
            figures: Figures = repeat(c, self.title, cells)
        return figures

    def tables(self, data: Figures) -> list[Table]:
        return [Table(["size", *(" / ".join(pair) for pair in self.pairs)],
                      [[x, *(spread_of_ratio(data[ours][x], data[plain][x], "ms") for ours, plain in self.pairs)]
                       for x in self.sizes])]


class Vectors:
    """The same vectors in a cluster, in an array and in a graph. Like embeddings, they lie around topics, in a space
    of falling variance."""

    def __init__(self, redis: Resp, most: int) -> None:
        self.numpy: Any = importlib.import_module("numpy")  # The other experiments need neither library.
        self.graph = importlib.import_module("hnswlib").Index("cosine", DIMENSIONS)
        self.graph.init_index(most, M=16, ef_construction=200)
        self.redis, self.random = redis, self.numpy.random.default_rng(1)
        self.topics = self.random.standard_normal((TOPICS, DIMENSIONS), "f4")
        self.rotation = self.numpy.linalg.qr(self.random.standard_normal((DIMENSIONS, DIMENSIONS)))[0].astype("f4")
        self.array, self.queries = self.draw(0), self.draw(QUERIES)

    def draw(self, n: int) -> Any:
        weights = (self.numpy.arange(1, DIMENSIONS + 1) ** -0.6).astype("f4")
        around = self.topics[self.random.integers(TOPICS, size=n)] * 0.8 + self.random.standard_normal((n, DIMENSIONS), "f4")
        vectors = (around * weights) @ self.rotation
        return vectors / self.numpy.linalg.norm(vectors, axis=1, keepdims=True)

    def grow(self, n: int) -> Figures:
        """Returns the times of loading each further vector, and of the first search of a new index."""
        first, added = len(self.array), self.draw(n - len(self.array))
        self.array = self.numpy.concatenate([self.array, added])
        times = [time.monotonic()]
        self.graph.add_items(added, num_threads=1)
        times.append(time.monotonic())
        send(self.redis, (("HSET", f"m:{i}", "user", i % USERS, "v", v.tobytes()) for i, v in enumerate(added, first)))
        times.append(time.monotonic())
        self.redis.ask(*CREATE)
        self.search("*", 0)
        return {"insert_ms": (times[1] - times[0]) / len(added) * 1000, "load_ms": (times[2] - times[1]) / len(added) * 1000,
                "first_s": time.monotonic() - times[2]}

    def search(self, among: str, i: int) -> set[int]:
        keys = self.redis.ask("FT.SEARCH", "memory", f"{among}=>[KNN {NEAREST} @v $q]", "NOCONTENT", "PARAMS", 2, "q",
                              self.queries[i % QUERIES].tobytes(), "DIALECT", 2)[1:]
        return {int(key[2:]) for key in keys}

    def scan(self, i: int) -> set[int]:
        return set(self.numpy.argpartition(self.array @ self.queries[i % QUERIES], -NEAREST)[-NEAREST:].tolist())

    def walk(self, i: int) -> set[int]:
        return set(self.graph.knn_query(self.queries[i % QUERIES], NEAREST, num_threads=1)[0][0].tolist())

    def recall(self, find: Callable[[int], set[int]]) -> float:
        return sum(len(find(i) & self.scan(i)) for i in range(QUERIES)) / (QUERIES * NEAREST)


class Search(Experiment):
    name, title = "search", "Exact search"
    candidates = 50
    text = (f"One client asks for the {NEAREST} nearest of synthetic vectors of {DIMENSIONS} dimensions, among all and among the "
            f"hundredth that has a tag. Our processor time is that of the gateway and three nodes. numpy with OpenBLAS and "
            f"hnswlib (M 16, ef {candidates}) are libraries in the client's process, so their times have no request in them. "
            "Recall is the share of the true neighbours that are found. Loading and the first search of an index are "
            "measured once, in elapsed time.")
    series = ("Avocado", "with a tag", "numpy", "HNSW")

    def sizes(self, c: Context) -> list[int]:
        return [c.records // 100, c.records // 10, c.records]

    def runs(self, c: Context) -> int:
        return int(len(self.sizes(c)) * len(self.series) * c.repetitions)

    def at_size(self, c: Context, system: Gateway, vectors: Vectors, n: int) -> Figures:
        figures, servers = vectors.grow(n), partial(servers_s, system)
        vectors.graph.set_ef(self.candidates)
        works = ((servers, partial(vectors.search, "*")), (servers, partial(vectors.search, "@user:{7}")),
                 (time.process_time, vectors.scan), (time.process_time, vectors.walk))
        runs = repeat(c, self.title, [(name, n, partial(cost, c, *work)) for name, work in zip(self.series, works)])
        figures |= {"recall": vectors.recall(partial(vectors.search, "*")), "graph_recall": vectors.recall(vectors.walk)}
        vectors.redis.ask("FT.DROPINDEX", "memory")
        return figures | {name: runs[name][str(n)] for name in self.series}

    def measure(self, c: Context) -> Figures:
        with ExitStack() as stack:
            system = c.up(stack, Gateway, init=("--host-memory", "1G"))
            vectors = Vectors(connect(stack, system), c.records)
            figures = {f"{n:,}": self.at_size(c, system, vectors, n) for n in self.sizes(c)}
        return figures

    def tables(self, data: Figures) -> list[Table]:
        others = {"our recall": "recall", "recall of HNSW": "graph_recall", "one HSET, ms": "load_ms",
                  "one insert of HNSW, ms": "insert_ms", "first search, s": "first_s"}
        return [Table(["processor time of a search, ms", *self.series, "Avocado / numpy"],
                      [[f"{n} vectors", *(spread(at[name], "ms") for name in self.series),
                        spread_of_ratio(at["Avocado"], at["numpy"], "ms")] for n, at in data.items()]),
                Table(["", *others], [[f"{n} vectors", *(at[field] for field in others.values())] for n, at in data.items()])]

    def summary(self, data: Figures) -> str:
        """A server with HNSW also pays for its request, so its gain is what our scan adds to our smallest search."""
        request_ms = min(middle(at["with a tag"], "ms") for at in data.values())
        gains = [f"{middle(at['Avocado'], 'ms') / (middle(at['HNSW'], 'ms') + request_ms):.1f} times at {n}"
                 for n, at in data.items()]
        return f"A server with HNSW and our cost of a request would be faster by {', '.join(gains)} vectors."


ALL = [Documents, Search]
