# SPDX-License-Identifier: Apache-2.0
"""Real clusters for the end-to-end tests: a folder of their own, free ports, loopback only."""

import contextlib
import json
import os
import pty
import pwd
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

BUILD = Path(os.environ.get("AVOCADO_BUILD", "build")).resolve()
ROOT = Path(__file__).resolve().parents[2]

# Tests leave port 6379 alone, and those that want a gateway ask for one.
os.environ["AVOCADO_REDIS"] = "no"

OK, NOT_FOUND, USAGE, UNAVAILABLE, INDETERMINATE, REFUSED, INTEGRITY = range(7)

# Nothing may take longer, whatever is broken: every command has a deadline of its own.
HANG_S = 60


def run(*args, stdin=b"", env=None, timeout=HANG_S, user=None, keep=None, programs=BUILD):
    """A program of the build folder, or of another; output as bytes. Root can run it as another
    user, who keeps one capability if need be."""
    words = [str(programs / args[0]), *[a if isinstance(a, bytes) else str(a) for a in args[1:]]]
    environment = {k: v for k, v in os.environ.items() if k != "AVOCADO_CLUSTER"}
    environment.update(env or {})
    other = {}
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


def public_programs(folder):
    """Copies the programs into a new folder that every user may read: the clone may lie in one that is closed."""
    folder.mkdir()
    folder.chmod(0o755)
    for name in ("avocado", "avocadod", "avocado-cas", "avocado-las"):
        Path(shutil.copy(BUILD / name, folder)).chmod(0o755)
    return folder


def preload(module):
    """The environment that puts a module of tests/e2e before libc. LD_PRELOAD cannot hold a path with blanks."""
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


class Cluster:
    """`avocado up` in a folder that goes away again."""

    def __init__(self, *options, nodes=3, user=None, keep=None, programs=BUILD, env=None,
                 restart=False):
        self.base = Path(tempfile.mkdtemp(prefix="avocado-e2e-"))
        self.user, self.keep, self.programs, self.env = user, keep, programs, env
        self.tools = BUILD  # where `avocado` is, for all commands but `up`
        if user is not None:
            self.programs = self.tools = public_programs(self.base / "bin")
            shutil.chown(self.base, user)
        self.dir = self.base / "d"
        self.options = ["--nodes", nodes, "--restart", "yes" if restart else "no", *options]
        self.stopped = []

    def __enter__(self):
        done = self.up()
        if done.returncode != OK:
            self.close()
            raise AssertionError(f"avocado up failed: {done.stderr.decode()}")
        return self

    def __exit__(self, failed, *_):
        if failed is not None:
            self.tell()
        self.close()

    def tell(self):
        """After a failure: what the members and every process said last; the folder goes away."""
        if self.dir.exists():
            print(f"\n{self.member('list').stdout.decode(errors='replace')}")
            for log in sorted(self.dir.rglob("*.log")):
                lines = log.read_text(errors="replace").splitlines()[-12:]
                print(f"== {log.relative_to(self.dir)}", *lines, sep="\n")

    def up(self, *more):
        return run("avocado", "up", "--dir", self.dir, *self.options, *more, user=self.user,
                   keep=self.keep, programs=self.programs, env=self.env)

    def down(self):
        return run("avocado", "down", "--dir", self.dir, user=self.user, programs=self.tools)

    def close(self):
        for pid in self.stopped:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)
        if self.dir.exists():
            self.down()
        shutil.rmtree(self.base, ignore_errors=True)

    @property
    def yaml(self):
        return self.dir / "client.yaml"

    def member(self, *args):
        return run("avocado", "member", "--dir", self.dir, *args, timeout=120)

    def members(self):
        """What the supervisor says; None while it does not answer."""
        answer = json.loads(self.member("list", "--json").stdout)
        return answer if "members" in answer else None

    def whole(self):
        """True once every wanted voter votes."""
        m = self.members()
        return m is not None and m["health"] == "whole"

    def supervisor_pid(self):
        return int((self.dir / "run/supervisor.pid").read_text().split()[0])

    def avocado(self, *args, **kw):
        return run("avocado", "--cluster", self.yaml, *args, user=self.user, **{"programs": self.tools, **kw})

    def start(self, *args, stdin=b""):
        """The same in the background; its standard input is written at once."""
        source = tempfile.TemporaryFile()
        source.write(stdin)
        source.seek(0)
        words = [str(BUILD / "avocado"), "--cluster", str(self.yaml), *map(str, args)]
        with source:
            return subprocess.Popen(words, stdin=source, stdout=subprocess.PIPE,
                                    stderr=subprocess.PIPE)

    def status(self, *options):
        done = run("avocado", *options, "status", "--dir", self.dir, "--json", user=self.user, programs=self.tools)
        return done.returncode, json.loads(done.stdout)

    def shards(self, node):
        """The counters of every shard of a node."""
        for row in self.status()[1]["nodes"]:
            if row["node"] == node:
                return row["report"]["shards"]
        raise AssertionError(f"no node {node}")

    def pid(self, node):
        return int((self.dir / f"run/node-{node}.pid").read_text().split()[0])

    def kill(self, node):
        """SIGKILL, and waits until the process is gone."""
        self.kill_pid(self.pid(node))

    def daemon(self, node, *options):
        """The words of an avocadod that joins this cluster, started by hand."""
        return [str(BUILD / "avocadod"), "--cas", (self.dir / "cas/address").read_text().strip(),
                "--cas-ca", str(self.dir / "ca/ca.crt"), "--node", str(node), "--las",
                str(self.dir / "run/las.sock"), *options]

    def service_pid(self, name):
        """Of "cas" or "las"."""
        return int((self.dir / f"run/{name}.pid").read_text().split()[0])

    def kill_pid(self, pid):
        """SIGKILL, and waits until the process is gone."""
        handle = os.pidfd_open(pid)
        os.kill(pid, signal.SIGKILL)
        select.select([handle], [], [], HANG_S)
        os.close(handle)

    def pause(self, node):
        """SIGSTOP, and waits until it has taken effect: on a busy machine a thread may run on for a while."""
        def runs(thread):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                return (thread / "stat").read_text().rpartition(") ")[2][0] not in "TtZX"

        pid, until = self.pid(node), time.monotonic() + HANG_S
        self.stopped.append(pid)
        os.kill(pid, signal.SIGSTOP)
        while any(map(runs, Path(f"/proc/{pid}/task").glob("*"))):
            assert time.monotonic() < until, f"node {node} does not stop"
            time.sleep(0.001)

    def resume(self, node):
        os.kill(self.pid(node), signal.SIGCONT)

    def address(self, node):
        """(host, UDP port of its first shard)."""
        for row in self.status()[1]["nodes"]:
            if row["node"] == node:
                host, port = row["address"].rsplit(":", 1)
                return host, int(port)
        raise AssertionError(f"no node {node}")


class Case(unittest.TestCase):
    """Asserts on exit codes say what the program said."""

    def expect(self, done, code, *words):
        said = (done.stdout[-600:] + done.stderr[-600:]).decode(errors="replace")
        self.assertEqual(done.returncode, code, said)
        whole = (done.stdout + done.stderr).decode(errors="replace")
        for word in words:
            self.assertTrue(word in whole, f"{word!r} not found in: {said}")
        if code != OK:
            lines = done.stderr.decode(errors="replace").splitlines()
            if not done.stdout.startswith(b"{"):
                self.assertEqual(len(lines), 1, f"an error is one line, not: {said}")
        return done

    def eventually(self, what, check, seconds=20):
        """Polls until check() is true, and returns its result; a bound on progress, not a measurement."""
        until = time.monotonic() + seconds
        while not (result := check()):
            if time.monotonic() > until:
                self.fail(f"not within {seconds} s: {what}")
            time.sleep(0.05)
        return result

    def ends(self, process, seconds=20):
        """Waits for the end of a process; `process` is its pidfd, opened while it certainly ran."""
        self.assertTrue(select.select([process], [], [], seconds)[0], f"it did not end in {seconds} s")


class ClusterCase(Case):
    """One cluster for all tests of a class; they use keys of their own."""

    options = ()

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(*cls.options)
        cls.cluster.__enter__()

    @classmethod
    def tearDownClass(cls):
        cls.cluster.close()
