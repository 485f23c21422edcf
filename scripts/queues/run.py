# SPDX-License-Identifier: Apache-2.0
"""One run of a queue: two processes of workers, two of producers, and faults on the way.

An application of apps/ finds its store in the variables QUEUE_*. With the arguments `produce FIRST END SENDERS PAUSE_S` it
adds those jobs, repeats each until it is accepted, and ends. It appends a job's number and the time to the files `accepted`
and `done`, and a line to `ready` when its workers have started. If QUEUE_CHAIN_S is not 0, each job takes so long and then
adds itself again. If QUEUE_WAITS is 1, each write goes together with WAIT for one replica.
"""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

from .stores import Fault, Store, wait_for

APPS = Path(__file__).with_name("apps")
PYTHON = "/usr/bin/python3"  # the one that has Debian's packages
NODE = "Node.js 26"
PROCESSES, WORKERS, SENDERS = 2, 8, 4
WARM_UP_S = 5  # at most, if the first jobs take long
QUIET_S = 15  # Jobs count as lost when none was done for so long.


class Library(NamedTuple):
    producer: Sequence[str]
    worker: Sequence[str]
    probe: Sequence[str]  # succeeds if it is installed
    package: str
    # These pop a job and then hold it in memory alone. So each connection that breaks may take one with it.
    loses_popped: bool = True
    can_wait: bool = False  # Its application heeds QUEUE_WAITS.


LIBRARIES = {
    "Sidekiq": Library(["ruby", "sidekiq_jobs.rb"], ["sidekiq", "-r", "./sidekiq_jobs.rb", "-c", "{workers}", "-q", "{name}"],
                       ["sidekiq", "--version"], "ruby-sidekiq", can_wait=True),
    "Celery": Library([PYTHON, "celery_jobs.py"], [PYTHON, "celery_jobs.py", "work"], [PYTHON, "-c", "import celery, redis"],
                      "python3-celery"),
    "RQ": Library([PYTHON, "rq_jobs.py"], [PYTHON, "rq_jobs.py", "work"], [PYTHON, "-c", "import rq"], "python3-rq"),
    "BullMQ": Library(["node", "bullmq_jobs.mjs"], ["node", "bullmq_jobs.mjs", "work"],
                      ["node", "-e", "process.exit(+(parseInt(process.versions.node) < 26))"], NODE, False, can_wait=True),
}


class Outcome(NamedTuple):
    jobs: int
    lost: int
    repeated: int
    jobs_per_s: float
    longest_pause_s: float
    log: str


def is_installed(library: Library) -> bool:
    return shutil.which(library.probe[0]) is not None and subprocess.run(library.probe, capture_output=True).returncode == 0


def entries(path: Path) -> list[tuple[int, float]]:
    lines = path.read_text().split("\n")[:-1] if path.exists() else []
    return [(int(job), float(when)) for job, when in map(str.split, lines)]


def end_group(process: "subprocess.Popen[bytes]") -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


class Run(contextlib.ExitStack):
    def __init__(self, library: Library, store: Store, workers: int = WORKERS, chain_s: float = 0) -> None:
        super().__init__()
        self.library, self.store, self.workers, self.chain_s = library, store, workers, chain_s
        self.folder = Path(tempfile.mkdtemp(prefix="queue", dir=store.folder))
        shutil.copytree(APPS, self.folder, dirs_exist_ok=True)
        if library.package == NODE:
            subprocess.run(["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline"], cwd=self.folder,
                           check=True, capture_output=True)

    def spawn(self, i: int, words: Sequence[object]) -> "subprocess.Popen[bytes]":
        store = self.store
        settings = {"HOST": store.address, "PORT": store.ports[i % len(store.ports)], "CA": store.ca,
                    "SENTINELS": " ".join(map(str, store.sentinels)), "NAME": self.folder.name, "WORKERS": self.workers,
                    "CHAIN_S": self.chain_s, "WAITS": int(store.waits)}
        command = ["env", "-C", str(self.folder), *(f"QUEUE_{k}={v}" for k, v in settings.items()),
                   *(str(w).format(name=self.folder.name, workers=self.workers) for w in words)]
        with open(self.folder / "log", "a") as log:
            process = subprocess.Popen(store.on_machine(i, command), stdout=log, stderr=log, stdin=subprocess.DEVNULL,
                                       start_new_session=True, env=os.environ | {"QUEUE_PASSWORD": store.password})
        self.callback(end_group, process)
        return process

    def lines(self, name: str) -> int:
        path = self.folder / name
        return path.read_bytes().count(b"\n") if path.exists() else 0

    def done(self) -> set[int]:
        return {job for job, _ in entries(self.folder / "done")}

    def wait_for(self, what: str, check: Callable[[], object]) -> None:
        try:
            wait_for(what, check)
        except TimeoutError as error:
            raise TimeoutError(f"{error}: {(self.folder / 'log').read_text()[-2000:]}") from None

    def await_lines(self, name: str, n: int) -> None:
        while (before := self.lines(name)) < n:
            self.wait_for(f"more than {before} are {name}", lambda: self.lines(name) > before)
            time.sleep(0.05)

    def await_rest(self, jobs: int) -> None:
        seen, since = 0, time.monotonic()
        while time.monotonic() - since < QUIET_S and (seen < jobs or len(self.done()) < jobs):
            time.sleep(0.1)
            if (now := self.lines("done")) > seen:
                seen, since = now, time.monotonic()


def run_chains(library: Library, store: Store, instances: int, job_s: float, seconds: float) -> tuple[float, int]:
    """Each instance has two workers, and there are three jobs for each worker. A job takes `job_s`, and adds the next.
    Returns the jobs that are done in a second, and how many lines of the log show an error of the store."""
    with Run(library, store, workers=2, chain_s=job_s) as r:
        r.spawn(0, [*library.producer, "produce", 0, 6 * instances, SENDERS, 0])
        r.await_lines("accepted", 6 * instances)
        workers = [r.spawn(i, library.worker) for i in range(instances)]
        # A worker of Celery ends at an error of the store, also before it is ready.
        r.wait_for("all workers start", lambda: r.lines("ready") + sum(w.poll() is not None for w in workers) >= instances)
        warm_by, before = time.monotonic() + WARM_UP_S, r.lines("done")
        while r.lines("done") < before + 6 * instances and time.monotonic() < warm_by:
            time.sleep(0.05)
        before = r.lines("done")
        time.sleep(seconds)
        done = r.lines("done") - before
    return done / seconds, len(re.findall(r"^.*(?:UNAVAILABLE|INDETERMINATE)", (r.folder / "log").read_text(), re.M))


def run(library: Library, store: Store, jobs: int, faults: Sequence[Fault] = (), rate: float | None = None) -> Outcome:
    """The faults are spread over the jobs. `rate` bounds the jobs that are added in a second."""
    with Run(library, store) as r:
        for i in range(PROCESSES):
            r.spawn(i, library.worker)
        r.await_lines("ready", PROCESSES)
        for i in range(PROCESSES):
            r.spawn(i, [*library.producer, "produce", jobs * i // PROCESSES, jobs * (i + 1) // PROCESSES, SENDERS,
                        PROCESSES * SENDERS / rate if rate else 0])
        for i, fault in enumerate(faults):
            r.await_lines("done", jobs * (i + 1) // (len(faults) + 2))
            fault()
        r.await_lines("accepted", jobs)
        r.await_rest(jobs)
    done, began = entries(r.folder / "done"), min(when for _, when in entries(r.folder / "accepted"))
    first_done = sorted(dict(reversed(done)).values())
    # The last hundredth may be jobs that the library has recovered, after a time of its own.
    flow = first_done[:len(first_done) * 99 // 100]
    return Outcome(jobs, jobs - len(first_done), len(done) - len(first_done), len(flow) / (flow[-1] - began),
                   max(b - a for a, b in zip(flow, flow[1:])), (r.folder / "log").read_text()[-2000:])
