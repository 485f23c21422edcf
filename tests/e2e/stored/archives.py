# SPDX-License-Identifier: Apache-2.0
"""Unpacks a release's archive for a test, and compares a cluster with its expected content."""

import contextlib
import json
import os
import socket
import struct
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

from cluster import BUILD, HANG_S, OK, Deployment, kill_all, preload, run
from gateway import Connection, Gateway
from releases import newest_level
from stored import content
from stored.content import LIFE_S, call

ARCHIVES = Path(os.environ.get("AVOCADO_FIXTURES", Path(__file__).parent))
HOUR_S = 3600


class Fixture(Deployment):
    """An archive, unpacked at a new path."""

    def __init__(self, archive):
        super().__init__()
        subprocess.run(["tar", "--no-same-owner", "-xpf", archive, "-C", self.base], check=True)
        self.expected = json.loads((self.base / "expected.json").read_text())

    def end_processes(self):
        for folder in self.base.rglob("run"):
            kill_all(folder.parent)


class Opening:
    """For a Case that names an `archive`."""

    def setUp(self):
        self.reserve_ports()
        self.fixture = self.enterContext(Fixture(self.archive))
        self.base, self.expected = self.fixture.base, self.fixture.expected
        self.clock = self.base / "clock"
        self.clock.write_bytes(bytes(64))
        self.enterContext(mock.patch.dict(os.environ, {**preload("clock_step.so"), "AVOCADO_CLOCK_STEP": str(self.clock)}))

    def reserve_ports(self):
        """The folders name their ports, so two runs on one machine take turns."""
        def is_reserved():
            with contextlib.suppress(OSError):
                return reservation.bind(f"\0avocado-stored-{self.archive.name}") is None

        reservation = self.enterContext(socket.socket(socket.AF_UNIX))
        self.eventually("no other run uses the ports of this fixture", is_reserved, 10 * HANG_S)

    def open_after(self, seconds):
        """Sets the date of all programs, so that no result depends on the day on which the test runs."""
        self.step_s = self.expected["ended"] + seconds - int(time.time())
        with open(self.clock, "r+b") as f:
            f.write(struct.pack("8q", *[self.step_s] * 8))

    def tool(self, *words, **more):
        return self.expect(run("avocado", *words, **more), OK).stdout

    def up(self, name, *options):
        self.tool("up", "--dir", self.base / name, "--redis", "any", *options)
        return self.base / name

    @contextlib.contextmanager
    def redis_of_up(self, folder):
        port = int((folder / "gateway.port").read_text())
        with Connection(socket.create_connection(("127.0.0.1", port), HANG_S)) as redis:
            yield redis

    def expect_content(self, redis, data):
        found, lives = content.read(redis)
        for account, acknowledged in enumerate(data.get("transfers", ())):
            # The transfer that the power cut has met took effect entirely, or not at all.
            moved = [int(found.pop(f"0 {side}:{account}")[1]) for side in ("from", "to")]
            self.assertIn(moved, [[-n, n] for n in (acknowledged, acknowledged + 1)])
        wanted = data["content"]
        self.assertEqual([key[:40] for key in {*found, *wanted} if found.get(key) != wanted.get(key)], [])
        self.assertEqual(set(lives), set(data["expiring"]))
        elapsed_s = time.time() + self.step_s - self.expected["began"]
        for name, life in lives.items():  # An import starts them anew, and an outage may or may not count.
            self.assertTrue(LIFE_S - elapsed_s - 2 <= life <= LIFE_S + 2, f"{name} has {life} s left")
        if data.get("has_function"):
            self.assertEqual(call(redis, "FCALL", "length", 1, "list"), len(wanted["0 list"][1]))

    def expect_newest_level(self, folder):
        def is_done():
            state = json.loads(run("avocado", "member", "--dir", folder, "list", "--json").stdout or "{}")
            return state.get("level") == newest_level() and state.get("health") == "whole"

        self.eventually("the cluster is healthy at the newest level", is_done)

    def start_cas(self, programs=BUILD):
        """Starts the three members of the CAS in `machines`, and returns how their commands have ended."""
        address, base = self.expected["machines"]["address"], self.base / "machines"
        commands = [("init", "--listen", address, "--dir", base / "cas-1"),
                    *(("join", address, "--cas", "--dir", base / f"cas-{i}") for i in (2, 3))]
        with ThreadPoolExecutor(3) as pool:
            return list(pool.map(lambda words: run("avocado", *words, programs=programs), commands))

    def start_machines(self, programs=BUILD):
        """Takes the manual's steps, which leave the level held. Returns the folder of `init`."""
        address, base = self.expected["machines"]["address"], self.base / "machines"
        for done in self.start_cas(programs):
            self.expect(done, OK)
        self.tool("upgrade", "--dir", base / "cas-1", "--to", programs, "--no-wait", programs=programs)
        with ThreadPoolExecutor(3) as pool:
            list(pool.map(lambda i: self.tool("join", address, "--dir", base / f"node-{i}", programs=programs), (1, 2, 3)))
        return base / "cas-1"

    def expect_content_of_machines(self, programs=BUILD):
        self.fixture.yaml = self.base / "machines-logins/alice/client.yaml"
        with Gateway(self.fixture, programs=programs) as gateway, gateway.connect() as redis:
            self.expect_content(redis, self.expected["machines"])
