# SPDX-License-Identifier: Apache-2.0
"""Machines of `avocado init` and `avocado join` on loopback."""

import contextlib
import json
import os
import shutil
import signal
import sqlite3
import struct
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import run
from power import kill_all, processes
from world import free_ports


def mark_in(text, node):
    table = struct.unpack("<32I32Q", bytes.fromhex(text or "00" * 384)[:384])
    return dict(zip(table[:32], table[32:])).get(node, 0)


class Machines:
    """A CAS and three nodes, each in a folder of its own. Machines 4 and 5 may be further members of the CAS."""

    def __init__(self, *options):
        self.base = Path(tempfile.mkdtemp(prefix="avocado-e2e-"))
        self.options = options
        self.ports = free_ports(6)
        self.address, self.cas, self.yaml = f"127.0.0.1:{self.ports[0]}", self.base / "cas", self.base / "client.yaml"
        self.joins = ThreadPoolExecutor(6)

    def __enter__(self):
        return self

    def __exit__(self, failed, *_):
        for log in sorted(self.base.rglob("*.log")) if failed else []:
            print(f"== {log.relative_to(self.base)}", *log.read_text(errors="replace").splitlines()[-12:], sep="\n")
        self.cut()
        self.joins.shutdown()
        self.cut()
        shutil.rmtree(self.base, ignore_errors=True)

    def folder(self, node):
        return self.base / f"m{node}"

    def disk(self, node):
        return self.folder(node) / f"disk/node-{node}"

    def start_cas(self):
        return run("avocado", "init", "--listen", self.address, "--dir", self.cas, "--timeout", 50, *self.options)

    def join(self, node, timeout=50):
        if node > 3:
            words = ["--invite", self.base / "cas-invite", "--cas", "--listen", f"127.0.0.1:{self.ports[node]}"]
        else:
            words = ["--invite", self.cas / "invite", "--port", self.ports[node]]
        return run("avocado", "join", self.address, "--dir", self.folder(node), "--timeout", timeout, *words)

    def start(self, *nodes):
        """Without waiting for them."""
        for node in nodes:
            self.joins.submit(self.join, node, 5)

    def pid(self, node):
        return int((self.folder(node) / f"run/node-{node}.pid").read_text().split()[0])

    def pause(self, *nodes):
        for node in nodes:
            os.kill(self.pid(node), signal.SIGSTOP)

    def cut(self):
        folders = [self.cas, *map(self.folder, range(1, 6))]
        for pid in (pid for folder in folders for pid in processes(folder)):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGSTOP)
        for folder in folders:
            kill_all(folder)

    def avocado(self, *args, **kw):
        return run("avocado", "--cluster", self.yaml, *args, **kw)

    def owner(self, *args):
        return run("avocado", *args, "--dir", self.cas)

    def state(self):
        return json.loads(self.owner("member", "list", "--json").stdout or "{}").get("state")

    def seen_by_node(self, witness, node):
        return mark_in((self.disk(witness) / "marks").read_text(), node)

    def seen_by_cas(self, node, folder=None):
        with contextlib.suppress(sqlite3.Error), contextlib.closing(
                sqlite3.connect(((folder or self.cas) / "cas/cas.db").as_uri() + "?immutable=1", uri=True)) as db:
            for text, in db.execute("SELECT json FROM note WHERE name = 'marks'"):
                return mark_in(json.loads(text), node)
        return 0

    def copy_disk(self, node):
        shutil.copytree(self.disk(node), self.base / "old")

    def set_back(self, node):
        shutil.rmtree(self.disk(node))
        (self.base / "old").rename(self.disk(node))
