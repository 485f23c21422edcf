#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the end-to-end tests and leaves a line of JSON for each.

usage: run.py [--build DIR] [--results FILE] [--jobs N] [--campaign MINUTES] [PATTERN...] [--exclude PATTERN...]

A PATTERN is a part of a test's name, or @FILE for the patterns in FILE; without one all tests run. With --campaign the campaigns run
instead, each for so long. Tests mostly wait, so --jobs N runs N classes of tests at a time, each in
a process of its own, and the longest first.
"""

import argparse
import itertools
import json
import multiprocessing
import multiprocessing.connection
import os
import sys
import tempfile
import time
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1] / "scripts"))
from testing import schedule  # noqa: E402


class Result(unittest.TestResult):
    """Prints one line per test and collects what `--results` wants."""

    def __init__(self):
        super().__init__()
        self.lines = []
        self.began = time.monotonic()

    def startTest(self, test):
        super().startTest(test)
        self.began = time.monotonic()
        print(f"{test.id()} ...", end=" ", flush=True)

    def note(self, test, result, detail=""):
        duration = time.monotonic() - self.began
        print(f"{result} {duration:.1f} s", flush=True)
        if detail:
            print(detail, flush=True)
        self.lines.append({"name": test.id(), "result": result, "stdout": detail, "duration": duration})

    def addSuccess(self, test):
        self.note(test, "OK")

    def addSkip(self, test, reason):
        super().addSkip(test, reason)
        self.note(test, "SKIP", reason)

    def addFailure(self, test, err):
        super().addFailure(test, err)
        self.note(test, "FAIL", self._exc_info_to_string(err, test))

    def addError(self, test, err):
        super().addError(test, err)
        self.note(test, "ERROR", self._exc_info_to_string(err, test))

    def addSubTest(self, test, subtest, err):
        super().addSubTest(test, subtest, err)
        if err is not None:
            self.note(subtest, "FAIL", self._exc_info_to_string(err, test))


def flatten(suite):
    for item in suite:
        if isinstance(item, unittest.TestSuite):
            yield from flatten(item)
        else:
            yield item


def run_here(tests):
    result = Result()
    unittest.TestSuite(tests).run(result)
    return result.lines


class Job:
    """The tests of one class in a child process. Its output is printed in one piece at its end."""

    def __init__(self, tests):
        self.tests = tests
        self.output, self.results = tempfile.TemporaryFile(), tempfile.TemporaryFile("w+")
        self.process = multiprocessing.get_context("fork").Process(target=self.run)
        self.process.start()

    def run(self):
        for fd in (1, 2):
            os.dup2(self.output.fileno(), fd)
        json.dump(run_here(self.tests), self.results)
        self.results.flush()

    def finish(self):
        self.process.join()
        with self.output, self.results:
            self.output.seek(0)
            print(self.output.read().decode(errors="replace"), end="", flush=True)
            self.results.seek(0)
            if self.process.exitcode == 0:
                return json.load(self.results)
        why = f"the process of its class ended with {self.process.exitcode}"
        print(f"ERROR: {why}", flush=True)
        return [{"name": t.id(), "result": "ERROR", "stdout": why, "duration": 0} for t in self.tests]


def run_side_by_side(tests, jobs):
    waiting = schedule.longest_first([list(group) for _, group in itertools.groupby(tests, type)])
    running, lines = {}, []
    while waiting or running:
        while chosen := schedule.take_next(waiting, [job.tests for job in running.values()], jobs):
            job = Job(chosen)
            running[job.process.sentinel] = job
        for ended in multiprocessing.connection.wait(running):
            lines += running.pop(ended).finish()
    schedule.remember_durations(lines)
    return lines


def main():
    p = argparse.ArgumentParser(prog="run.py", description=__doc__.splitlines()[0], fromfile_prefix_chars="@")
    p.convert_arg_line_to_args = lambda line: line.partition("#")[0].split()
    p.add_argument("--build", default="build-dev" if Path("build-dev").exists() else "build")
    p.add_argument("--exclude", nargs="+", default=[], metavar="PATTERN")
    p.add_argument("--results")
    p.add_argument("--release", metavar="DIR", help="test what scripts/release left there (tests/packages)")
    p.add_argument("--jobs", type=int, default=1)
    p.add_argument("--campaign", metavar="MINUTES", type=float)
    p.add_argument("patterns", nargs="*")
    args = p.parse_args()

    os.environ["AVOCADO_BUILD"] = str(Path(args.build).resolve())
    sys.path.insert(0, str(HERE))
    loader = unittest.TestLoader()
    if args.campaign is not None:
        loader.testMethodPrefix = "campaign_"
        os.environ["AVOCADO_CAMPAIGN"] = str(args.campaign)
    folders = [str(f) for f in (HERE.parent / "hosts", *sorted({t.parent for t in HERE.glob("*/test_*.py")}))]
    if args.release:
        os.environ["AVOCADO_RELEASE"] = str(Path(args.release).resolve())
        folders = [str(HERE.parent / "packages")]
    found = flatten(loader.discover(f, pattern="test_*.py", top_level_dir=f) for f in folders)
    tests = list(found)
    broken = [t for t in tests if t.id().startswith("unittest.loader._FailedTest")]  # modules that did not load
    for pattern in args.patterns + args.exclude:
        if not broken and not any(pattern in t.id() for t in tests):
            p.error(f"no test has '{pattern}' in its name")
    tests = [t for t in tests if t in broken or (any(pattern in t.id() for pattern in args.patterns or [""]) and
                                                 not any(pattern in t.id() for pattern in args.exclude))]
    lines = run_here(tests) if args.jobs <= 1 else run_side_by_side(tests, args.jobs)
    if args.results:
        with open(args.results, "w") as f:
            f.writelines(json.dumps(line) + "\n" for line in lines)
    bad = sum(line["result"] in ("FAIL", "ERROR") for line in lines)
    print(f"{len(lines) - bad} of {len(lines)} fine")
    return 1 if bad else 0


if __name__ == "__main__":
    sys.exit(main())
