# SPDX-License-Identifier: Apache-2.0
"""What the end-to-end tests share. They import the clusters of scripts/local through this module."""

import json
import os
import pty
import re
import select
import signal
import subprocess
import sys
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "scripts"))

from local import (BUILD, HANG_S, Cluster, Deployment, Machines, free_ports, in_memory_unless_durable,  # noqa: F401
                   kill_all, processes, public_programs, run)
from local.programs import Overdue, wait_for

# Tests leave port 6379 alone, and those that want a gateway ask for one.
os.environ["AVOCADO_REDIS"] = "no"

OK, NOT_FOUND, USAGE, UNAVAILABLE, INDETERMINATE, REFUSED, INTEGRITY = range(7)
# An import logs such a line every ten seconds. It is not part of an error that follows.
IMPORT_PROGRESS = re.compile(r"(receiving|checking|writing|replaying|following[a-z ]*|verifying): \d|finishing: starting")
# LeakSanitizer prints these at the exit of a process that forbids tracing.
LEAK_CHECK_NOTICE = re.compile(r"==\d+==(WARNING: ptrace appears to be blocked|Child exited with signal)")


def preload(module):
    """The environment that puts a module of tests/e2e before libc. LD_PRELOAD cannot hold a path with blanks."""
    if not (BUILD / "tests/e2e" / module).exists():  # The loader would only warn, and the test would prove nothing.
        raise FileNotFoundError(f"{module} is not built; run: ninja -C {BUILD} tests/e2e/{module}")
    return {"LD_LIBRARY_PATH": str(BUILD / "tests/e2e"), "LD_PRELOAD": module}


def on_terminal(*words):
    """What the command `avocado` prints on a terminal."""
    master, slave = pty.openpty()
    subprocess.run([BUILD / "avocado", *words], stdin=subprocess.DEVNULL, stdout=slave, stderr=slave,
                   timeout=HANG_S, check=False)
    os.close(slave)
    seen = b""
    with open(master, "rb", buffering=0) as f:
        while True:
            try:
                piece = f.read(4096)
            except OSError:  # the other end is closed and all is read
                return seen
            seen += piece


def hostile(*args):
    """scripts/hostile.py, which plays network and host; what it did."""
    done = subprocess.run([sys.executable, ROOT / "scripts/hostile.py", *map(str, args)],
                          capture_output=True, timeout=HANG_S)
    if done.returncode == 77:
        raise unittest.SkipTest(done.stderr.decode().strip())
    done.check_returncode()
    return json.loads(done.stdout)


def total(report, name):
    """The sum of a counter over everything in a report."""
    if isinstance(report, list):
        return sum(total(r, name) for r in report)
    if isinstance(report, dict):
        return sum(v if k == name and isinstance(v, int) else total(v, name)
                   for k, v in report.items())
    return 0


class Case(unittest.TestCase):
    """Asserts on exit codes say what the program said."""

    def expect(self, done, code, *words):
        said = (done.stdout[-600:] + done.stderr[-600:]).decode(errors="replace")
        self.assertEqual(done.returncode, code, said)
        whole = (done.stdout + done.stderr).decode(errors="replace")
        for word in words:
            self.assertTrue(word in whole, f"{word!r} not found in: {said}")
        if code != OK:
            lines = [line for line in done.stderr.decode(errors="replace").splitlines()
                     if not IMPORT_PROGRESS.match(line) and not LEAK_CHECK_NOTICE.match(line)]
            if not done.stdout.startswith(b"{"):
                self.assertEqual(len(lines), 1, f"an error is one line, not: {said}")
        return done

    def eventually(self, what, check, seconds=HANG_S):
        """Polls until check() is true, and returns its result; a bound on progress, not a measurement."""
        try:
            return wait_for(what, check, seconds)
        except Overdue as overdue:
            raise self.failureException(overdue) from None

    def start_load(self, cluster, history, *options):
        """avocado-bench until end_load, which returns its JSON. This returns when it has measured for a second."""
        words = [BUILD / "avocado-bench", "--cluster", cluster.yaml, "--seconds", 600, "--warmup", 0, "--history", history,
                 "--json", "-", *options]
        bench = self.enterContext(subprocess.Popen([str(w) for w in words], stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        self.addCleanup(bench.kill)
        while bench.stderr.readline().startswith(b"load "):  # It first writes its records.
            pass
        return bench

    def end_load(self, bench, history, more):
        """Interrupts avocado-bench once its history has so many more operations that succeeded. A load that ran
        for a fixed time would do too little on a busy machine, or end before the faults that it is to meet."""
        def has_enough():
            self.assertIsNone(bench.poll(), "the load has ended early")
            text.extend(lines.read())
            return text.count(b'"ok":true') >= more

        self.eventually("the load has begun", history.exists)
        with open(history, "rb") as lines:
            lines.seek(0, os.SEEK_END)
            text = bytearray()
            self.eventually(f"{more} more operations succeed", has_enough)
        bench.send_signal(signal.SIGINT)
        out, err = bench.communicate(timeout=HANG_S)
        self.assertEqual(bench.returncode, OK, err.decode(errors="replace"))
        return json.loads(out)

    def ends(self, process, seconds=HANG_S):
        """Waits for the end of a process; `process` is its pidfd, opened while it certainly ran."""
        self.assertTrue(select.select([process], [], [], seconds)[0], f"it did not end in {seconds} s")


class ClusterCase(Case):
    """One cluster for all tests of a class; they use keys of their own."""

    options, nodes = (), 3

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(*cls.options, nodes=cls.nodes)
        cls.cluster.__enter__()

    @classmethod
    def tearDownClass(cls):
        cls.cluster.close()
