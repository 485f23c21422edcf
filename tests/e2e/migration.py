# SPDX-License-Identifier: Apache-2.0
"""Real Redis servers as sources of an import, and comparisons with them."""

import contextlib
import os
import select
import signal
import socket
import socketserver
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path

import conda
from cluster import HANG_S, OK, ROOT, free_ports
from gateway import Connection, GatewayCase, request
from oracle import SERVER as SYSTEM_SERVER
from rdb_samples import contents
from redis_forms import FAMILIES, Draw

SERVER = os.environ.get("AVOCADO_REDIS_SERVER", SYSTEM_SERVER)
SAMPLES = ROOT / "fuzz/corpus/rdb"
LONG = unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "it waits long: AVOCADO_LONG=1 runs it")


class Redis:
    """A server that ends with the test. Calling it runs a command."""

    def __init__(self, case, *options, snapshot=None, program=SERVER, env=None):
        self.dir = Path(tempfile.mkdtemp(dir=case.cluster.base))
        self.port, self.file = free_ports(1)[0], self.dir / "dump.rdb"
        self.url = f"redis://127.0.0.1:{self.port}"
        if snapshot is not None:
            self.file.write_bytes(snapshot)
        self.process = case.enterContext(subprocess.Popen(
            ["redis-server", "--bind", "127.0.0.1", "--port", str(self.port), "--unixsocket", "socket", "--save", "",
             "--repl-diskless-sync-delay", "0", *map(str, options)],
            executable=program, cwd=self.dir, env=env and {**os.environ, **env}, stdout=subprocess.DEVNULL))
        case.addCleanup(self.process.kill)
        s = socket.socket(socket.AF_UNIX)
        case.eventually("Redis listens", lambda: s.connect_ex(str(self.dir / "socket")) == 0)
        s.settimeout(HANG_S)
        self.connection = case.enterContext(Connection(s))
        self.send, self.reply = self.connection.send, self.connection.reply
        case.eventually("Redis has loaded", lambda: not self("ping").startswith("LOADING"))

    def __call__(self, *words):
        return self.connection(*words)

    def info(self, section="replication"):
        return dict(line.split(":", 1) for line in self("info", section).decode().splitlines() if ":" in line)

    def connect(self):
        return Connection(socket.create_connection(("127.0.0.1", self.port), HANG_S))

    def save(self):
        assert self("save") == "OK"
        return self.file


class Relay:
    """Passes connections on to a port, and holds their bytes back while `is_open` is clear."""

    def __init__(self, case, target):
        self.is_open = is_open = threading.Event()
        is_open.set()

        class Handler(socketserver.BaseRequestHandler):
            def handle(self):
                with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", target)) as server:
                    other = {server: self.request, self.request: server}
                    while data := (ready := select.select(list(other), [], [])[0][0]).recv(65536):
                        is_open.wait()
                        other[ready].sendall(data)

        server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)
        server.daemon_threads, server.block_on_close = True, False
        threading.Thread(target=case.enterContext(server).serve_forever, args=(0.05,)).start()
        case.addCleanup(server.shutdown)
        case.addCleanup(is_open.set)
        self.port = server.server_address[1]


def field_deadlines(redis):
    found = {}
    for (database, key), (kind, _, _) in contents(redis).items():
        if kind == "hash":
            redis("select", database)
            fields = sorted(redis("hkeys", key))
            found[database, key] = redis("hpexpiretime", key, "fields", len(fields), *fields)
    redis("select", 0)
    return found


def server_of(package):
    """The program of a package of conda-forge, such as "valkey-server=9"."""
    return conda.programs(package) / package.partition("=")[0]


def with_replicated_effects(words):
    """Redis tells no replica if a BITFIELD that fails has lengthened its string, or if XDELEX has removed only references."""
    safe = {("bitfield", "fail"): "wrap", ("xdelex", "delref"): "keepref"}
    return [safe.get((words[0], word), word) for word in words]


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
            if got[key][:2] != (kind, value):
                texts = repr(got[key][:2]), repr((kind, value))
                at = max(len(os.path.commonprefix(texts)) - 200, 0)
                self.fail(f"{key}, from character {at}\ngot    {texts[0][at:at + 600]}\nwanted {texts[1][at:at + 600]}")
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

    def catch_up(self, source, process=None):
        """Waits until the import has repeated all earlier writes. WAIT cannot tell, because the import does not count."""
        def has_arrived():
            if process is not None and process.poll() is not None:
                self.fail(f"the import has ended: {self.ended(process)}")
            return copy("get", "caught up") == mark

        mark = os.urandom(8).hex().encode()
        with source.connect() as redis, self.gateway.connect() as copy:
            self.assertEqual(redis("set", "caught up", mark), "OK")
            self.eventually("the import catches up", has_arrived)

    def replica_of(self, primary, *options, **how):
        replica = Redis(self, "--replicaof", "127.0.0.1", primary.port, *options, **how)
        self.eventually("the replica has the data", lambda: replica.info()["master_link_status"] == "up")
        return replica

    def interrupted(self, process):
        process.send_signal(signal.SIGINT)
        return self.ended(process)

    def ended(self, process):
        return subprocess.CompletedProcess([], process.wait(HANG_S), process.stdout.read(), process.stderr.read())

    def switch(self, process):
        self.expect(done := self.interrupted(process), OK, "later writes")
        self.assertNotIn(b"not copied", done.stderr)
        return done

    def switch_quickly(self, process):
        self.assertNotIn(b"compared all data", self.switch(process).stderr)

    def write_randomly(self, source, rng, n, families=FAMILIES):
        self.write_drawn(source, Draw(rng, list(families), 0), n)

    def write_drawn(self, source, draw, n):
        rng = draw.rng
        for _ in range(n):
            commands = [with_replicated_effects(draw.command()) for _ in range(10)]
            commands = rng.choice([commands, [["multi"], *commands, ["exec"]], [["select", rng.randrange(3)], *commands]])
            source.send(b"".join(request(*words) for words in commands))
            for _ in commands:
                source.reply()
