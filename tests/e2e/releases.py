# SPDX-License-Identifier: Apache-2.0
"""An earlier release beside this build. scripts/upgrade builds it and says where it is."""

import hashlib
import json
import os
import shutil
import signal
import socket
import subprocess
import unittest
from pathlib import Path

from cluster import BUILD, HANG_S, OK, Case, Cluster, run, total
from gateway import Connection

OLD_SOURCE = Path(os.environ.get("AVOCADO_RELEASE", "/nonexistent"))
OLD, NEW = OLD_SOURCE / "build", BUILD
RELEASE = OLD_SOURCE.name.partition("release-")[2]  # empty, unless scripts/upgrade runs the tests
OLD_LEVEL = 7
PROGRAMS = ("avocado", "avocadod", "avocado-cas", "avocado-las", "avocado-hostd")


def version(programs):
    return run("avocado", "--version", programs=programs).stdout.decode().split()[1]


def newest_level():
    return int(run("avocadod", "--levels").stdout.split()[1])


def install(programs, folder, *more):
    """Copies that belong to this user alone, as an upgrade of several machines demands."""
    folder.mkdir(0o755, exist_ok=True)
    for program in PROGRAMS + more:
        (folder / program).unlink(missing_ok=True)
        shutil.copyfile(programs / program, folder / program)
        (folder / program).chmod(0o755)
    return folder


class OldCluster(Cluster):
    """A cluster that the release starts."""

    def __init__(self, *options, programs=OLD, restart=True, **more):
        super().__init__(*options, programs=programs, restart=restart, **more)

    def upgrade(self, *options):
        return run("avocado", "upgrade", "--dir", self.dir, *options, timeout=3 * HANG_S)

    def start_upgrade(self, *options):
        return subprocess.Popen([NEW / "avocado", "upgrade", "--dir", self.dir, *options],
                                stdout=subprocess.PIPE, bufsize=0)

    def policy(self, *words, programs=NEW):
        return run("avocado", "policy", "--dir", self.dir, *words, programs=programs)

    def reports(self):
        return [row.get("report") or {} for row in self.status()[1]["nodes"]]

    def versions(self):
        return [report.get("version") for report in self.reports()]

    def redis(self):
        """A connection to the gateway of `--redis`."""
        port = int((self.dir / "gateway.port").read_text())
        return Connection(socket.create_connection(("127.0.0.1", port), HANG_S))

    def level(self):
        return self.members()["level"]

    def copy_of(self, programs, name):
        return install(programs, self.base / name)


class Load:
    """avocado-bench of some release, for as long as a `with` lasts; then `result` is its JSON."""

    def __init__(self, cluster, programs, *options):
        self.words = [programs / "avocado-bench", "--cluster", cluster.yaml, "--seconds", "300", "--warmup", "0",
                      "--threads", "1", "--quiet", "--json", "-", *map(str, options)]

    def __enter__(self):
        self.process = subprocess.Popen(self.words, stdout=subprocess.PIPE)
        return self

    def __exit__(self, failed, *_):
        self.process.send_signal(signal.SIGINT)
        output = self.process.communicate(timeout=HANG_S)[0]
        if failed is None:
            self.result = json.loads(output)
            assert self.result["interrupted"], "the load ended before what it was to accompany"


@unittest.skipUnless(RELEASE, "it needs an earlier release: scripts/upgrade builds one and runs it")
class ReleaseCase(Case):
    def fill(self, c, programs=OLD):
        """Writes 3,000 records, a few of them longer than a datagram; returns the file with them."""
        table = c.base / "table"
        table.write_text("".join(f"row/{i:04}\t{str(i) * (3 if i % 500 else 20000)}\n" for i in range(3000)))
        self.expect(c.avocado("import", table, programs=programs), OK)
        return table

    def await_load(self, c):
        before = total(c.reports(), "opened")
        self.eventually("there is load", lambda: total(c.reports(), "opened") > before + 2000)

    def expect_release(self, c, programs, other):
        """Every process is of that release, and the policy lets no other in."""
        self.assertEqual(set(c.versions()), {version(programs)})
        self.assertEqual(Path(f"/proc/{c.supervisor_pid()}/exe").resolve().parent, programs.resolve())
        for service in ("cas", "las"):
            starts = (c.dir / f"log/{service}.log").read_text().split(f" avocado-{service} ")
            self.assertTrue(starts[-1].startswith(version(programs)), starts[-1])
        policy = c.policy("show").stdout
        self.assertEqual(policy, (c.dir / "policy.yaml").read_bytes())
        for program in ("avocadod", "avocado-las"):
            self.assertIn(measurement(programs / program), policy)
            self.assertNotIn(measurement(other / program), policy)


def measurement(program):
    return hashlib.sha256(program.read_bytes()).hexdigest().encode()
