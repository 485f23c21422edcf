# SPDX-License-Identifier: Apache-2.0
"""Real Redis servers as sources of an import, and comparisons with them."""

import os
import signal
import socket
import subprocess
import tempfile
import unittest
from pathlib import Path

from cluster import HANG_S, OK, ROOT, free_ports
from gateway import Connection, GatewayCase, request
from oracle import SERVER as SYSTEM_SERVER
from rdb_samples import contents
from redis_forms import FAMILIES, Draw

SERVER = os.environ.get("AVOCADO_REDIS_SERVER", SYSTEM_SERVER)
SAMPLES = ROOT / "fuzz/corpus/rdb"


class Redis:
    """A server that ends with the test. Calling it runs a command."""

    def __init__(self, case, *options, snapshot=None, program=SERVER):
        self.dir = Path(tempfile.mkdtemp(dir=case.cluster.base))
        self.port, self.file = free_ports(1)[0], self.dir / "dump.rdb"
        self.url = f"redis://127.0.0.1:{self.port}"
        if snapshot is not None:
            self.file.write_bytes(snapshot)
        self.process = case.enterContext(subprocess.Popen(
            ["redis-server", "--bind", "127.0.0.1", "--port", str(self.port), "--unixsocket", "socket", "--save", "",
             "--repl-diskless-sync-delay", "0", *map(str, options)],
            executable=program, cwd=self.dir, stdout=subprocess.DEVNULL))
        case.addCleanup(self.process.kill)
        s = socket.socket(socket.AF_UNIX)
        case.eventually("Redis listens", lambda: s.connect_ex(str(self.dir / "socket")) == 0)
        s.settimeout(HANG_S)
        self.connection = case.enterContext(Connection(s))
        self.send, self.reply = self.connection.send, self.connection.reply
        case.eventually("Redis has loaded", lambda: not self("ping").startswith("LOADING"))

    def __call__(self, *words):
        return self.connection(*words)

    def save(self):
        assert self("save") == "OK"
        return self.file


def with_replicated_effects(words):
    """A BITFIELD that fails on overflow can still lengthen its string, and Redis 7.0 sends that to no replica."""
    if words[0] == "bitfield":
        return ["wrap" if word == "fail" else word for word in words]
    return words


@unittest.skipUnless(SERVER, "takes redis-tools")
class Case(GatewayCase):
    def setUp(self):
        super().setUp()
        self.empty()

    def empty(self):
        self.assertEqual(self.redis.pipeline("flushall", "function flush"), ["OK", "OK"])

    def assert_same(self, one, other, **how):
        got, wanted = contents(one, **how), contents(other, **how)
        self.assertEqual(sorted(got), sorted(wanted))
        for key, (kind, value, ttl) in wanted.items():
            self.assertTrue(got[key][:2] == (kind, value), f"{key}\ngot    {got[key]!r:.900}\nwanted {value!r:.900}")
            self.assertEqual(got[key][2] is None, ttl is None, key)
            self.assertAlmostEqual(got[key][2] or 0, ttl or 0, delta=HANG_S, msg=key)

    def refuses(self, code, done, *words):
        self.expect(done, code, *words, "nothing was written")
        self.assertEqual(contents(self.redis), {})

    def follow(self, source, *options):
        process = self.enterContext(self.cluster.start("import", source.url, *options))
        self.addCleanup(process.kill)
        said = []
        self.assertTrue(any(said.append(line) or b"following" in line for line in process.stderr), said)
        return process

    def ended(self, process):
        return subprocess.CompletedProcess([], process.wait(HANG_S), process.stdout.read(), process.stderr.read())

    def switch(self, process):
        process.send_signal(signal.SIGINT)
        self.expect(done := self.ended(process), OK, "later writes")
        self.assertNotIn(b"not copied", done.stderr)

    def write_randomly(self, source, rng, n, families=FAMILIES):
        draw = Draw(rng, list(families), 0)
        for _ in range(n):
            commands = [with_replicated_effects(draw.command()) for _ in range(10)]
            commands = rng.choice([commands, [["multi"], *commands, ["exec"]], [["select", rng.randrange(3)], *commands]])
            source.send(b"".join(request(*words) for words in commands))
            for _ in commands:
                source.reply()
