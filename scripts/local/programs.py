# SPDX-License-Identifier: Apache-2.0
"""Running Avocado's programs, finding and ending their processes, and choosing their ports."""

import contextlib
import os
import pwd
import random
import select
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, TypeVar

BUILD = Path(os.environ.get("AVOCADO_BUILD", "build")).resolve()
# Workers and threads follow the cores, and results must not depend on the machine. AVOCADO_CORES=64 gives eight workers.
os.environ.setdefault("AVOCADO_CORES", "2")
# Nothing may take longer, whatever is broken: every command has a deadline of its own.
HANG_S = 60

Done = subprocess.CompletedProcess[bytes]
T = TypeVar("T")


class Overdue(TimeoutError):
    """A condition did not come true in time."""


def wait_for(what: str, check: Callable[[], T], seconds: float = HANG_S) -> T:
    """Polls until check() is true, and returns its result. The limit only ends a wait that hangs.

    A check that starts programs competes with what it waits for, so it is repeated less often in a long wait."""
    began = time.monotonic()
    while True:
        asked = time.monotonic()
        if result := check():
            return result
        now = time.monotonic()
        if asked > began + seconds:
            raise Overdue(f"not within {seconds} s: {what}")
        time.sleep(max(0.05, min(1.0, (now - began) / 4, 8 * (now - asked))))


def run(*args: Any, stdin: bytes = b"", env: Mapping[str, str] | None = None, timeout: float = HANG_S,
        user: str | None = None, keep: str | None = None, programs: Path = BUILD) -> Done:
    """A program of the build folder, or of another; output as bytes. Root can run it as another
    user, who keeps one capability if need be."""
    words: list[Any] = [str(programs / args[0]), *[a if isinstance(a, bytes) else str(a) for a in args[1:]]]
    environment = {k: v for k, v in os.environ.items() if k != "AVOCADO_CLUSTER"}
    environment.update(env or {})
    other: dict[str, Any] = {}
    if user is not None and keep is not None:
        words = ["setpriv", f"--reuid={user}", f"--regid={pwd.getpwnam(user).pw_gid}",
                 "--clear-groups", f"--inh-caps=+{keep}", f"--ambient-caps=+{keep}", *words]
    elif user is not None:
        who = pwd.getpwnam(user)
        other = {"user": who.pw_uid, "group": who.pw_gid, "extra_groups": []}
    return subprocess.run(
        words, input=stdin, capture_output=True, timeout=timeout, env=environment,
        cwd=None if user is None else "/", **other
    )


def public_programs(folder: Path) -> Path:
    """Copies the programs into a new folder that every user may read: the clone may lie in one that is closed."""
    folder.mkdir()
    folder.chmod(0o755)
    for name in ("avocado", "avocadod", "avocado-cas", "avocado-las"):
        Path(shutil.copy(BUILD / name, folder)).chmod(0o755)
    return folder


claims: list[socket.socket] = []  # one socket for each port that this process was given; their names are machine-wide


def claim_port(port: int) -> bool:
    claim = socket.socket(socket.AF_UNIX)
    with socket.socket() as tcp, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        try:
            claim.bind(f"\0avocado-test-port-{port}")
            tcp.bind(("127.0.0.1", port))
            udp.bind(("127.0.0.1", port))
        except OSError:
            claim.close()
            return False
    claims.append(claim)
    return True


def free_ports(n: int, width: int = 1) -> list[int]:
    """Ports of both kinds that stay free while their node is down: the kernel gives outgoing connections
    higher ones, `avocado up` chooses from 20000 on, and other tests see the claim. Each is the first
    of `width` such ports."""
    found: list[int] = []
    while len(found) < n:
        first = random.randrange(10000, 20001 - width)
        if all(claim_port(port) for port in range(first, first + width)):
            found.append(first)
    return found


def processes(folder: Path) -> list[int]:
    """The running processes of the cluster in this folder, its supervisor first."""
    found = []
    files = [*folder.glob("run/*.pid"), *folder.glob("cas-member/run/*.pid")]
    for file in sorted(files, key=lambda f: f.stem != "supervisor"):
        with contextlib.suppress(OSError, IndexError, ValueError):
            pid = int(file.read_text().split()[0])
            # A file may outlive its process, whose number another one then gets.
            if os.path.commonpath([folder, os.readlink(f"/proc/{pid}/cwd")]) == str(folder) or \
                    os.fsencode(folder) in Path(f"/proc/{pid}/cmdline").read_bytes():
                found.append(pid)
    return found


def kill_all(folder: Path) -> None:
    """Ends every process of a cluster at one moment, and waits until they are gone."""
    while pids := processes(folder):
        handles = []
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                handles.append(os.pidfd_open(pid))
                signal.pidfd_send_signal(handles[-1], signal.SIGSTOP)
        for handle in reversed(handles):  # The end of the supervisor would continue its stopped children.
            with contextlib.suppress(ProcessLookupError):
                signal.pidfd_send_signal(handle, signal.SIGKILL)
            select.select([handle], [], [], HANG_S)
            os.close(handle)
