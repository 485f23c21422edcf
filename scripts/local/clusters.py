# SPDX-License-Identifier: Apache-2.0
"""The two ways to start a cluster: `avocado up`, and `avocado init` with `avocado join`."""

import contextlib
import json
import os
import re
import select
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, TypeVar

from .cas_health import CasHealth
from .programs import BUILD, HANG_S, Done, free_ports, kill_all, processes, public_programs, run

D = TypeVar("D", bound="Deployment")
PORT_BLOCK = 16  # as in os/net/ports.c


def pid_in(folder: Path, name: str) -> int:
    return int((folder / f"run/{name}.pid").read_text().split()[0])


def pause(pid: int) -> None:
    """SIGSTOP, and waits until it has taken effect: on a busy machine a thread may run on for a while."""
    def runs(thread: Path) -> bool:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            return (thread / "stat").read_text().rpartition(") ")[2][0] not in "TtZX"
        return False

    until = time.monotonic() + HANG_S
    os.kill(pid, signal.SIGSTOP)
    while any(map(runs, Path(f"/proc/{pid}/task").glob("*"))):
        assert time.monotonic() < until, f"process {pid} does not stop"
        time.sleep(0.001)


class Deployment:
    """A temporary folder, `base`, and the processes that live in it. As a context manager it ends them and removes the
    folder. After an exception it first prints the end of their logs."""

    def __init__(self) -> None:
        self.base = Path(tempfile.mkdtemp(prefix="avocado-e2e-"))

    def __enter__(self: D) -> D:
        return self

    def __exit__(self, failed: object, *_: object) -> None:
        try:
            if failed is not None:
                self.tell()
        finally:
            self.close()

    def tell(self) -> None:
        for log in sorted(self.base.rglob("*.log")):
            print(f"== {log.relative_to(self.base)}", *log.read_text(errors="replace").splitlines()[-12:], sep="\n")

    def end_processes(self) -> None:
        raise NotImplementedError

    def close(self) -> None:
        self.end_processes()
        shutil.rmtree(self.base, ignore_errors=True)


class Cluster(Deployment):
    """`avocado up`, with `options`. `programs` is the folder that it runs from, and `tools` that of all other commands."""

    def __init__(self, *options: object, nodes: int = 3, user: str | None = None, keep: str | None = None,
                 programs: Path = BUILD, tools: Path = BUILD, env: Mapping[str, str] | None = None,
                 restart: bool = False) -> None:
        super().__init__()
        self.user, self.keep, self.programs, self.tools, self.env = user, keep, programs, tools, env
        if user is not None:
            self.programs = self.tools = public_programs(self.base / "bin")
            shutil.chown(self.base, user)
        self.dir = self.base / "d"
        self.options = ["--nodes", nodes, "--restart", "yes" if restart else "no", *options]
        self.stopped: list[int] = []
        self.health = CasHealth(self.dir)
        self.reservations = contextlib.ExitStack()

    @classmethod
    def of_build(cls, build: Path, *options: object) -> "Cluster":
        """A cluster with the defaults that users get."""
        cluster = cls(programs=build.resolve(), tools=build.resolve())
        cluster.options = list(options)
        return cluster

    def __enter__(self) -> "Cluster":
        done = self.up()
        if done.returncode != 0:
            self.close()
            raise AssertionError(f"avocado up failed: {done.stderr.decode()}")
        return self

    def tell(self) -> None:
        if self.dir.exists():
            print(f"\n{self.member('list').stdout.decode(errors='replace')}")
        super().tell()

    def up(self, *more: object) -> Done:
        """Port 6379 is left alone: there is a gateway only if the options ask for one."""
        done = run("avocado", "up", "--dir", self.dir, *self.options, *more, user=self.user,
                   keep=self.keep, programs=self.programs, env={"AVOCADO_REDIS": "no", **(self.env or {})})
        if done.returncode == 0:
            self.reserve_ports()
        return done

    def reserve_ports(self) -> None:
        """`avocado up` reserves its ports only while it runs. This takes the reservation over, so that no
        other cluster chooses them while this one is down."""
        files = [self.dir / name for name in ("cluster.yaml", "cas/address", "run/gateway.address")]
        text = "\n".join(file.read_text() for file in files if file.exists())
        for block in {int(port) // PORT_BLOCK for port in re.findall(r"(?:_port: |127\.0\.0\.1:)(\d+)", text)}:
            reservation = self.reservations.enter_context(socket.socket(socket.AF_UNIX))
            with contextlib.suppress(OSError):  # It is reserved already.
                reservation.bind(f"\0avocado-ports-{block * PORT_BLOCK}")

    def down(self) -> Done:
        return run("avocado", "down", "--dir", self.dir, user=self.user, programs=self.tools)

    def end_processes(self) -> None:
        for pid in self.stopped:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)
        self.health.close()
        if self.dir.exists() and self.down().returncode != 0:
            run("avocado", "down", "--dir", self.dir, "--accept-data-loss", user=self.user, programs=self.tools)
        self.reservations.close()

    @property
    def yaml(self) -> Path:
        return self.dir / "client.yaml"

    def member(self, *args: object) -> Done:
        return run("avocado", "member", "--dir", self.dir, *args, timeout=120, programs=self.tools)

    def members(self) -> Any:
        """What `member list` says; None without a CAS or a supervisor."""
        answer = json.loads(self.member("list", "--json").stdout)
        return answer if "members" in answer else None

    def whole(self) -> bool:
        """True once every wanted voter votes."""
        if self.health.state() not in ("whole", None):
            return False
        m = self.members()  # The command also knows of processes whose end the CAS has yet to notice.
        return m is not None and m["health"] == "whole"

    def supervisor_pid(self) -> int:
        return self.service_pid("supervisor")

    def avocado(self, *args: object, **kw: Any) -> Done:
        kw.setdefault("programs", self.tools)
        return run("avocado", "--cluster", self.yaml, *args, user=self.user, **kw)

    def start(self, *args: object, stdin: bytes = b"") -> subprocess.Popen[bytes]:
        """The same in the background; its standard input is written at once."""
        source = tempfile.TemporaryFile()
        source.write(stdin)
        source.seek(0)
        words = [str(self.tools / "avocado"), "--cluster", str(self.yaml), *map(str, args)]
        with source:
            return subprocess.Popen(words, stdin=source, stdout=subprocess.PIPE,
                                    stderr=subprocess.PIPE)

    def status(self, *options: object) -> tuple[int, Any]:
        done = run("avocado", *options, "status", "--dir", self.dir, "--json", user=self.user, programs=self.tools)
        return done.returncode, json.loads(done.stdout)

    def shards(self, *nodes: int) -> Any:
        """The counters of every shard of these nodes, from one run of `avocado status`."""
        rows = {row["node"]: row for row in reversed(self.status()[1]["nodes"])}
        if missing := set(nodes) - set(rows):
            raise AssertionError(f"no node {min(missing)}")
        return [shard for node in nodes for shard in rows[node]["report"]["shards"]]

    def pid(self, node: int) -> int:
        return self.service_pid(f"node-{node}")

    def kill(self, node: int) -> None:
        """SIGKILL, and waits until the process is gone."""
        self.kill_pid(self.pid(node))

    @contextlib.contextmanager
    def unsupervised(self) -> Iterator[None]:
        """Keeps the supervisor from mending anything until the block ends."""
        supervisor = self.supervisor_pid()
        pause(supervisor)
        try:
            yield
        finally:
            os.kill(supervisor, signal.SIGCONT)

    @contextlib.contextmanager
    def crashed(self, node: int) -> Iterator[None]:
        """Kills a node, and keeps its supervisor from starting it again until the block ends."""
        with self.unsupervised():
            self.kill(node)
            yield

    def daemon(self, node: int, *options: str) -> list[str]:
        """The words of an avocadod that joins this cluster, started by hand."""
        return [str(BUILD / "avocadod"), "--cas", (self.dir / "cas/address").read_text().strip(),
                "--cas-ca", str(self.dir / "ca/ca.crt"), "--node", str(node), "--las",
                str(self.dir / "run/las.sock"), *options]

    def service_pid(self, name: str) -> int:
        """Of "cas" or "las", for example."""
        return pid_in(self.dir, name)

    def kill_pid(self, pid: int) -> None:
        """SIGKILL, and waits until the process is gone."""
        handle = os.pidfd_open(pid)
        os.kill(pid, signal.SIGKILL)
        ending = select.poll()  # select cannot take the descriptors of a test with thousands of connections.
        ending.register(handle, select.POLLIN)
        ending.poll(HANG_S * 1000)
        os.close(handle)

    def pause(self, node: int) -> None:
        self.stopped.append(self.pid(node))
        pause(self.stopped[-1])

    def resume(self, node: int) -> None:
        os.kill(self.pid(node), signal.SIGCONT)

    def address(self, node: int) -> tuple[str, int]:
        """(host, UDP port)."""
        for row in self.status()[1]["nodes"]:
            if row["node"] == node:
                host, port = row["address"].rsplit(":", 1)
                return host, int(port)
        raise AssertionError(f"no node {node}")


def in_memory_unless_durable(options: Sequence[object]) -> tuple[object, ...]:
    """Options for `init`, so that only what is about disks waits for them."""
    return (*options, *(() if {"--durable", "--flush-interval"} & set(map(str, options)) else ("--in-memory",)))


class Machines(Deployment):
    """`avocado init` with `options`, and three nodes that join it, each in a folder of its own. The caller starts them.
    Machines 4 and 5 may be further members of the CAS. It is in memory unless `options` say otherwise."""

    def __init__(self, *options: object) -> None:
        super().__init__()
        self.options = in_memory_unless_durable(options)
        self.ports = free_ports(6)
        self.address, self.cas, self.yaml = f"127.0.0.1:{self.ports[0]}", self.base / "cas", self.base / "client.yaml"
        self.joins = ThreadPoolExecutor(6)

    def end_processes(self) -> None:
        self.cut()
        self.joins.shutdown()
        self.cut()

    def folder(self, node: int) -> Path:
        return self.base / f"m{node}"

    def disk(self, node: int) -> Path:
        return self.folder(node) / f"disk/node-{node}"

    def start_cas(self) -> Done:
        return run("avocado", "init", "--listen", self.address, "--dir", self.cas, "--timeout", 50, *self.options)

    def join(self, node: int, timeout: float = 50, options: tuple[object, ...] = ()) -> Done:
        if node > 3:
            words = ["--invite", self.base / "cas-invite", "--cas", "--listen", f"127.0.0.1:{self.ports[node]}"]
        else:
            words = ["--invite", self.cas / "invite", "--port", self.ports[node], "--no-cas"]
        return run("avocado", "join", self.address, "--dir", self.folder(node), "--timeout", timeout, *words, *options)

    def start(self, *nodes: int) -> None:
        """Without waiting for them."""
        for node in nodes:
            self.joins.submit(self.join, node, 5)

    def pid(self, node: int) -> int:
        return pid_in(self.folder(node), f"node-{node}")

    def pause(self, *nodes: int) -> None:
        for node in nodes:
            pause(self.pid(node))

    def cut(self) -> None:
        folders = [self.cas, *map(self.folder, range(1, 6))]
        for pid in (pid for folder in folders for pid in processes(folder)):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGSTOP)
        for folder in folders:
            kill_all(folder)

    def avocado(self, *args: object, **kw: Any) -> Done:
        return run("avocado", "--cluster", self.yaml, *args, **kw)

    def owner(self, *args: object) -> Done:
        return run("avocado", *args, "--dir", self.cas)

    def state(self) -> Any:
        return json.loads(self.owner("member", "list", "--json").stdout or "{}").get("state")
