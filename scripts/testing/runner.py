# SPDX-License-Identifier: Apache-2.0
"""Runs stages, and collects their results.

The static checks come first, one after the other, and the first that fails ends the run. The other stages run in
two queues.

Tests with real processes mostly wait, and have deadlines. They run in the foreground queue. Stages that only
compute run in the background queue at the lowest priority, on what the first leaves of the processors.
"""

import contextlib
import enum
import json
import os
import re
import signal
import subprocess
import threading
import time
import traceback
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import tree

ROOT = Path(__file__).resolve().parents[2]
LOGS = ROOT / "build-logs"
PROGRESS_S = 30
# cmocka exits with 0 after a skip. A test prints its reason on the line before.
CMOCKA_SKIP = re.compile(r"^\[ RUN +\] (\w+)\n((?:[^\[\n].*\n)*)\[ +SKIPPED \] \1$", re.M)
Word = str | int | Path


class Size(enum.IntEnum):
    QUICK = 0
    CI = 1
    FULL = 2


@dataclass
class Result:
    name: str
    outcome: str  # "passed", "failed" or "skipped"
    output: str = ""
    seconds: float = 0

    @property
    def reason(self) -> str:
        """Of a skip."""
        lines = self.output.strip().splitlines() or ["its output does not say why"]
        return lines[-1].removeprefix("left out: ")


@dataclass
class Stage:
    name: str
    size: Size
    run: Callable[["Job"], None]
    in_background: bool = False
    is_gate: bool = False  # It runs before the queues, and its failure ends the run.


class Abandoned(Exception):
    """A stage cannot go on; its results say why."""


@dataclass
class Job:
    """One stage while it runs. Its commands write to its log."""

    run: "Run"
    stage: Stage
    results: list[Result] = field(default_factory=list)
    began: float = field(default_factory=time.monotonic)
    seconds: float = 0
    process: subprocess.Popen[bytes] | None = None
    is_complete: bool = False  # It was neither abandoned nor interrupted.

    @property
    def has_failed(self) -> bool:
        return any(r.outcome == "failed" for r in self.results)

    @property
    def has_passed(self) -> bool:
        """A stage whose tests were all skipped has neither passed nor failed."""
        return self.is_complete and not self.has_failed and {r.outcome for r in self.results} != {"skipped"}

    @property
    def log(self) -> Path:
        return LOGS / f"{self.stage.name}.log"

    def attempt(self, step: Callable[["Job"], None]) -> bool:
        """Returns whether the step ran to its end. An exception fails the stage, and the queue continues."""
        try:
            step(self)
            return True
        except Abandoned:
            return False
        except Exception:
            self.results.append(Result("the stage itself", "failed", traceback.format_exc()))
            return False

    def command(self, *words: Word, env: dict[str, str] | None = None) -> tuple[int, str]:
        """The exit code and the output."""
        if self.run.is_stopped:
            raise Abandoned
        nice = ["nice", "-n", "19"] if self.stage.in_background else []
        with open(self.log, "ab") as log:
            start = log.tell()
            # Its own process group lets stop() reach what it starts.
            self.process = subprocess.Popen([*nice, *map(str, words)], cwd=ROOT, env=os.environ | (env or {}),
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0)
            code = self.process.wait()
            self.process = None
        return code, self.log.read_bytes()[start:].decode(errors="replace")

    def test(self, name: str, *words: Word, env: dict[str, str] | None = None) -> bool:
        """A command that counts as one test."""
        began = time.monotonic()
        code, output = self.command(*words, env=env)
        outcome = {0: "passed", tree.LEFT_OUT: "skipped"}.get(code, "failed")
        self.results.append(Result(name, outcome, output, time.monotonic() - began))
        return code == 0

    def tests(self, results: Path, *words: Word, env: dict[str, str] | None = None) -> None:
        """A test runner that leaves a line of JSON for each test in `results`, as meson does."""
        results.unlink(missing_ok=True)
        code, output = self.command(*words, env=env)
        if code == tree.LEFT_OUT:
            self.leave_out(output)
        outcomes = {"OK": "passed", "EXPECTEDFAIL": "passed", "SKIP": "skipped"}
        rows = [json.loads(line) for line in results.read_text().splitlines()] if results.exists() else []
        found = [Result(row["name"].removeprefix("avocado:"), outcomes.get(row["result"], "failed"),
                        row.get("stdout", "") + row.get("stderr", ""), row["duration"]) for row in rows]
        self.results += found
        self.results += [Result(f"{r.name}: {test}", "skipped", why)
                         for r in found for test, why in CMOCKA_SKIP.findall(r.output)]
        if not found or (code != 0 and all(r.outcome != "failed" for r in found)):
            self.results.append(Result(f"the test runner (exit code {code})", "failed", output))

    def prepare(self, name: str, *words: Word, env: dict[str, str] | None = None) -> None:
        """A command without which the stage cannot go on."""
        code, output = self.command(*words, env=env)
        if code != 0:
            self.fail(name, output)

    def fail(self, name: str, output: str) -> None:
        self.results.append(Result(name, "failed", output))
        raise Abandoned

    def leave_out(self, why: str) -> None:
        self.results.append(Result("all", "skipped", why))
        raise Abandoned


class Run:
    def __init__(self, size: Size, after_stage: Callable[[Job], None]) -> None:
        self.size = size
        self.after_stage = after_stage
        self.running: list[Job] = []
        self.finished: list[Job] = []
        self.is_stopped = False
        self.began = time.monotonic()
        self.locks: dict[str, threading.Lock] = {}
        self.configured: set[str] = set()  # build folders

    def lock(self, name: str) -> threading.Lock:
        """For what both queues may need, such as a build."""
        return self.locks.setdefault(name, threading.Lock())

    def say(self, text: str) -> None:
        minutes, seconds = divmod(int(time.monotonic() - self.began), 60)
        print(f"{minutes:2}:{seconds:02}  {text}\n", end="", flush=True)

    def work(self, stages: Sequence[Stage]) -> None:
        for stage in stages:
            if self.is_stopped:
                return
            job = Job(self, stage)
            job.log.write_text("")
            self.running.append(job)
            self.say(f"{stage.name}: {stage.run.__doc__}")
            job.is_complete = job.attempt(stage.run) and not self.is_stopped
            job.attempt(self.after_stage)
            job.seconds = time.monotonic() - job.began
            self.running.remove(job)
            self.finished.append(job)
            failed = [r.name for r in job.results if r.outcome == "failed"]
            self.say(f"{stage.name}: " + (f"FAILED: {', '.join(failed)}" if failed else "done"))

    def install_packages(self) -> bool:
        """On the terminal, where sudo may ask for a password. False: nothing can be built."""
        job = Job(self, Stage("packages", Size.QUICK, lambda _: None))
        self.finished.append(job)
        for kind in ("build", "test" if self.size == Size.QUICK else self.size.name.lower()):
            code = subprocess.run([ROOT / "scripts/packages", kind]).returncode
            job.seconds = time.monotonic() - job.began
            if code == tree.LEFT_OUT and kind != "build":
                job.results.append(Result(kind, "skipped", "installing takes root; tests that lack a tool are skipped"))
            elif code != 0:
                job.results.append(Result(kind, "failed", f"scripts/packages {kind} failed; its output is above"))
                return False
        self.after_stage(job)
        return not job.has_failed

    def execute(self, stages: Sequence[Stage]) -> None:
        LOGS.mkdir(exist_ok=True)
        if not self.install_packages():
            return
        for gate in [s for s in stages if s.is_gate]:
            self.run_queues([gate])
            if self.finished[-1].has_failed:
                self.say(f"The run ends here. To run the other stages anyway, add --skip {gate.name}.")
                return
        others = [s for s in stages if not s.is_gate]
        self.run_queues([s for s in others if not s.in_background], [s for s in others if s.in_background])

    def run_queues(self, *lists: Sequence[Stage]) -> None:
        queues = [threading.Thread(target=self.work, args=(stages,), daemon=True) for stages in lists]
        for queue in queues:
            queue.start()
        for queue in queues:
            queue.join(PROGRESS_S)
            while queue.is_alive():
                self.show_progress()
                queue.join(PROGRESS_S)

    def show_progress(self) -> None:
        for job in list(self.running):
            lines = job.log.read_text(errors="replace").strip().splitlines()
            if lines:
                self.say(f"  {job.stage.name}: {' '.join(lines[-1].split())[:80]}")

    def stop(self) -> None:
        """Tests stop their clusters on SIGINT. Meson then ends only one test, and needs SIGTERM too."""
        self.is_stopped = True
        for process in [job.process for job in self.running]:
            for number in (signal.SIGINT, signal.SIGTERM):
                if process is not None and process.poll() is None:
                    with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
                        os.killpg(process.pid, number)
                        process.wait(30)
