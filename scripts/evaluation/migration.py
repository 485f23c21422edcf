# SPDX-License-Identifier: Apache-2.0
"""Moving the data of a running Redis into a cluster."""

import json
import os
import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack
from itertools import islice
from pathlib import Path

from lab.clients import Resp
from lab.hosts import succeeded, wait_for

from .experiments import Context, Experiment, middle
from .systems import Avocado
from .tables import Table

PORT = 6390
DAY_S = 86400
PIPELINE = 1000
Figures = dict[str, float]


def commands(keys: range) -> Iterator[tuple[object, ...]]:
    """Of 25 keys, 15 are strings and 4 hashes, and the others lists, sets and sorted sets. A fifth of each type expires."""
    members = [f"member:{i}" for i in range(5)]
    for n in keys:
        key, kind = f"key:{n}", n // 5 % 25
        if kind < 15:
            yield "SET", key, "v" * 200
        elif kind < 19:
            yield "HSET", key, *(word for member in members for word in (member, n))
        elif kind < 21:
            yield "LPUSH", key, *members
        elif kind < 23:
            yield "SADD", key, *members
        else:
            yield "ZADD", key, *(word for member in members for word in (n, member))
        if n % 5 == 0:
            yield "EXPIRE", key, 1 + n * 7919 % DAY_S


def send(redis: Resp, work: Iterator[tuple[object, ...]]) -> None:
    while batch := list(islice(work, PIPELINE)):
        redis.socket.sendall(Resp.encode(*batch))
        for _ in batch:
            redis.reply()


class Migration(Experiment):
    name, title = "migration", "Migrating from Redis"
    text = ("`avocado import` follows a Redis with strings, hashes, lists, sets and sorted sets, while an application writes about "
            "1,000 keys a second. A fifth of the keys expire within a day. The import copies and verifies them while the application "
            "runs. The pause lasts from stopping the application until the import has exited.")
    columns = ("until it follows, s", "pause, s")

    def sizes(self, c: Context) -> list[int]:
        return [c.records] if c.quick else [c.records, 10 * c.records]

    def runs(self, c: Context) -> int:
        return len(self.sizes(c)) * int(c.repetitions)

    def write(self, redis: Resp, keys: int, stop: threading.Event) -> None:
        at = 0
        while not stop.wait(0.1):
            send(redis, commands(range(at, at + 100)))
            at = (at + 100) % keys

    def switch(self, system: Avocado, redis: Resp, keys: int) -> Figures:
        stop, began = threading.Event(), time.monotonic()
        application = threading.Thread(target=self.write, args=(redis, keys, stop))
        with system.app.start("avocado", "--cluster", system.cluster, "--json", "import", f"redis://127.0.0.1:{PORT}") as process:
            assert process.stderr is not None
            application.start()
            try:
                if any(line.startswith(b"following") for line in process.stderr):
                    copy_s = time.monotonic() - began
                    self.await_copy(system)
            finally:
                stop.set()
                application.join()
                stopped = time.monotonic()
                for pid in Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split():  # of nsenter
                    os.kill(int(pid), signal.SIGINT)
            out, err = process.communicate()
        pause_s = time.monotonic() - stopped
        if not json.loads(succeeded(subprocess.CompletedProcess(process.args, process.returncode, out, err + out)).stdout)["verified"]:
            raise RuntimeError("the import has not verified its copy")
        return dict(zip(self.columns, (copy_s, pause_s)))

    def await_copy(self, system: Avocado) -> None:
        """As the manual says, the switch waits until the import has caught up."""
        with Resp(system.app, "127.0.0.1", PORT) as redis:
            redis.ask("SET", "caught up", 1)
        wait_for(lambda: system.app.run("avocado", "--cluster", system.cluster, "get", "caught up").returncode == 0,
                 "the import to catch up", 600)

    def once(self, c: Context, keys: int) -> Figures:
        c.progress.step(f"{self.title}: {keys:,} keys")
        with ExitStack() as stack:
            system = c.up(stack, Avocado, init=("--host-memory", "1G"))
            system.app.spawn("redis-server", "--bind", "127.0.0.1", "--port", PORT, "--save", "")
            wait_for(lambda: system.app.run("redis-cli", "-p", PORT, "ping").returncode == 0, "Redis")
            redis = stack.enter_context(Resp(system.app, "127.0.0.1", PORT))
            send(redis, commands(range(keys)))
            figures = self.switch(system, redis, keys)
        return figures

    def measure(self, c: Context) -> dict[str, list[Figures]]:
        return {f"{n:,}": [self.once(c, n) for _ in range(c.repetitions)] for n in self.sizes(c)}

    def tables(self, data: dict[str, list[Figures]]) -> list[Table]:
        return [Table(["keys", *self.columns], [[n, *(middle(runs, k) for k in self.columns)] for n, runs in data.items()])]


ALL = [Migration]
