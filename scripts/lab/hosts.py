# SPDX-License-Identifier: Apache-2.0
"""A machine of the lab: its own network, processes, mounts and /etc.

The namespaces have no names, and their process 1 ends when its input closes. So labs cannot collide, and every
process in them ends with the process that made them, even if that is killed.
"""

import ctypes
import os
import shutil
import socket
import struct
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:
    from .network import Lab

PATIENCE_S = 90
CLONE_NEWNET = 0x40000000
T = TypeVar("T")


class LabError(RuntimeError):
    """A command in the lab failed, or something did not happen in time."""


class Lacks(LabError):
    """This machine lacks a right, a program or a feature of the kernel."""


def wait_for(check: Callable[[], object], what: str, seconds: float = PATIENCE_S) -> None:
    """A check that raises OSError or LabError has not come true yet."""
    end, why = time.monotonic() + seconds, ""
    while time.monotonic() < end:
        try:
            if check():
                return
        except (OSError, LabError) as error:
            why = f": {error}"
        time.sleep(0.05)
    raise LabError(f"waited {seconds:g} s in vain for {what}{why}")


def succeeded(done: subprocess.CompletedProcess[bytes]) -> subprocess.CompletedProcess[bytes]:
    if done.returncode != 0:
        said = (done.stdout[-400:] + done.stderr[-800:]).decode(errors="replace").strip()
        raise LabError(f"{' '.join(done.args)[-300:]}: exit {done.returncode}: {said}")
    return done


class Box:
    """A set of namespaces. Commands run in its folder, and find the programs of the build first."""

    def __init__(self, folder: Path, build: Path) -> None:
        self.dir, self.build = folder, build
        self.environment: list[str] = []  # NAME=VALUE, for all its commands
        self.cpus: list[int] = []  # Its commands run only on these processors.
        self.holder: subprocess.Popen[bytes] | None = None
        self.spawned: list[subprocess.Popen[bytes]] = []

    def open(self) -> None:
        self.holder = subprocess.Popen(
            ["unshare", "--net", "--mount", "--pid", "--fork", "--mount-proc", "sh", "-c",
             "echo; exec env --ignore-signal=CHLD cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=self.dir)
        assert self.holder.stdout is not None
        self.holder.stdout.readline()

    def close(self) -> None:
        """With its process 1 the kernel kills all others."""
        if self.holder is not None:
            self.holder.communicate(timeout=PATIENCE_S)
            self.holder = None
        while self.spawned:
            self.spawned.pop().wait(PATIENCE_S)

    @property
    def holder_pid(self) -> int:
        if self.holder is None:
            raise LabError(f"{self.dir.name} is switched off")
        return self.holder.pid

    def words(self, *words: object) -> list[str]:
        pid = self.holder_pid
        # A machine without processors of its own counts as a small one, so that its defaults are the same everywhere.
        cores = (["taskset", "-c", ",".join(map(str, self.cpus))] if self.cpus else
                 ["env", f"AVOCADO_CORES={os.environ.get('AVOCADO_CORES', 2)}"])
        return ["nsenter", f"--target={pid}", "--net", "--mount", "--wd", f"--pid=/proc/{pid}/ns/pid_for_children",
                "env", "-i", f"PATH={self.build}:{os.environ['PATH']}", f"AVOCADO_CLOCK_STEP={self.dir}/clock",
                *self.environment, *cores, *map(str, words)]

    def run(self, *words: object, stdin: bytes = b"", timeout: float = 2 * PATIENCE_S) -> subprocess.CompletedProcess[bytes]:
        return subprocess.run(self.words(*words), input=stdin, capture_output=True, timeout=timeout)

    def output(self, *words: object, **how: Any) -> str:
        """Of a command that must succeed."""
        return succeeded(self.run(*words, **how)).stdout.decode()

    def sh(self, script: str) -> str:
        return self.output("sh", "-ec", script)

    def start(self, *words: object) -> subprocess.Popen[bytes]:
        """The caller reads its output and waits for it."""
        return subprocess.Popen(self.words(*words), stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def spawn(self, *words: object) -> Path:
        """Starts a server that ends with the machine, and returns its log."""
        log = self.dir / f"{Path(str(words[0])).name}-{len(self.spawned)}.log"
        with open(log, "ab") as out:
            self.spawned.append(subprocess.Popen(self.words(*words), stdin=subprocess.DEVNULL, stdout=out, stderr=out))
        return log

    def pids(self, *programs: str) -> list[int]:
        """Its processes by their numbers outside: all of them, or those of these programs."""
        ours, found = os.readlink(f"/proc/{self.holder_pid}/ns/pid_for_children"), []
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if os.readlink(process / "ns/pid") == ours and (
                        not programs or (process / "comm").read_text().strip() in programs):
                    found.append(int(process.name))
        return found

    def cpu_s(self, *programs: str) -> float:
        """Processor time so far of the threads that still run."""
        ns = 0
        for pid in self.pids(*programs):
            for task in Path(f"/proc/{pid}/task").glob("*/schedstat"):
                with suppress(OSError):
                    ns += int(task.read_text().split()[0])
        return ns / 1e9

    def inside(self, work: Callable[[], T]) -> T:
        """Calls work() on a thread in its network namespace. Sockets that it opens stay there."""
        def enter_and_work() -> T:
            with open(f"/proc/{self.holder_pid}/ns/net") as namespace:
                if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET) != 0:
                    raise OSError(ctypes.get_errno(), "setns")
            return work()

        with ThreadPoolExecutor(1) as thread:
            return thread.submit(enter_and_work).result()

    def socket(self, kind: int = socket.SOCK_STREAM) -> socket.socket:
        made = self.inside(lambda: socket.socket(type=kind))
        made.settimeout(PATIENCE_S)
        return made


class Host(Box):
    def __init__(self, lab: "Lab", number: int, zone: str) -> None:
        super().__init__(lab.dir / f"h{number}", lab.build)
        self.lab, self.number, self.zone, self.boots, self.port = lab, number, zone, 0, ""
        self.ip, self.ip6 = f"10.77.0.{10 + number}", f"fd77::{10 + number}"
        self.data = self.dir / "avocado-data"
        self.program: object = "avocado"  # what avocado() runs
        (self.dir / "etc").mkdir(parents=True)
        shutil.copy("/etc/ld.so.cache", self.dir / "etc")
        (self.dir / "etc/nsswitch.conf").write_text("hosts: files\n")
        (self.dir / "etc/resolv.conf").touch()  # Gramine does not start without it.
        (self.dir / "etc/passwd").write_text("root:x:0:0::/:/bin/sh\n")
        os.link(lab.dir / "hosts", self.dir / "etc/hosts")

    def boot(self) -> None:
        self.open()
        self.boots += 1
        self.port = f"p{self.number}-{self.boots}"
        subprocess.run(["nsenter", f"--target={self.lab.switch.holder_pid}", "--net", "ip", "link", "add", "name", self.port,
                        "up", "type", "veth", "peer", "name", "e0", "address", f"02:77:00:00:00:{self.number:02x}",
                        "netns", str(self.holder_pid)], check=True)
        self.sh(f"ip link set lo up; ip addr add {self.ip}/24 dev e0; ip link set e0 up; mount --bind etc /etc")
        # What its programs leave in shared memory ends with the machine.
        if not any(folder.resolve().is_relative_to("/dev/shm") for folder in (self.dir, self.build)):
            self.sh("mount -t tmpfs none /dev/shm")
        self.plug()

    def plug(self) -> None:
        self.lab.connect(self, True)

    def unplug(self) -> None:
        """The machine runs on, and nothing reaches it or leaves it."""
        self.lab.connect(self, False)

    def power_off(self) -> None:
        """The cable goes first: nobody hears a connection close."""
        self.unplug()
        self.lab.switch.sh(f"ip link del {self.port}")
        self.close()

    def set_clock(self, ahead_s: int) -> None:
        (self.dir / "clock").write_bytes(struct.pack("q", ahead_s))
        module = self.dir / "clock_step.so"  # The path of the build may have blanks, which the loader cannot take.
        if not module.exists():
            module.symlink_to(self.build / "tests/e2e/clock_step.so")
        (self.dir / "etc/ld.so.preload").write_text(f"{module}\n")

    def avocado(self, *words: object, **how: Any) -> subprocess.CompletedProcess[bytes]:
        return self.run(self.program, *words, **how)

    def pid(self, name: str) -> str:
        """Of one of Avocado's daemons, as the machine itself numbers it."""
        return self.sh(f"cat avocado-data/run/{name}.pid").split()[0]

    def programs(self) -> set[str]:
        return {name for name in self.sh("cat /proc/[0-9]*/comm || true").split() if name.startswith("avocado")}
