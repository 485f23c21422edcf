# SPDX-License-Identifier: Apache-2.0
"""Nodes and clients for arm64, under qemu-user, in one cluster with those for x86-64.

AVOCADO_ARM64 names a folder that scripts/arm64 has made.
"""

import json
import os
import socket
import subprocess
import unittest
from pathlib import Path

from cluster import BUILD, OK, run
from gateway import Connection
from world import BY_EVIDENCE, WorldCase, digest

ROOT = Path(os.environ.get("AVOCADO_ARM64", "")).absolute()
PASSWORD = "a password of this test alone"


def emulated(program, page_bytes=4096):
    return ["qemu-aarch64", "-L", ROOT, "-p", str(page_bytes), ROOT / "usr/bin" / program]


class Mixed(WorldCase):
    def start(self, name, *words):
        with open(self.world.dir / f"{name}.log", "ab") as log:
            self.world.running[name] = subprocess.Popen(list(map(str, words)), cwd=self.world.dir, stdout=log, stderr=log)

    def setUp(self):
        super().setUp()
        w = self.world
        w.write_policy(f"{digest(BUILD / 'avocadod')}, {digest(ROOT / 'usr/bin/avocadod')}")
        self.founded()
        w.start_replica(1, *BY_EVIDENCE)
        for node, page_bytes in (2, 4096), (3, 65536):
            self.start(f"n{node}", *emulated("avocadod", page_bytes), *w.replica_args(node, *BY_EVIDENCE))
        for node in (1, 2, 3):
            self.eventually(f"node {node} serves", lambda: f"ready: node {node} listens" in w.log(f"n{node}"), 120)
        self.yaml = w.new_client("web")

    def history(self, program, workload):
        path = self.world.dir / "history"
        done = subprocess.run([*program, "--cluster", self.yaml, "--workload", workload, "--records", "8", "--clients", "4",
                               "--seconds", "3", "--warmup", "0", "--timeout", "30", "--history", path, "--quiet", "--json", "-"],
                              capture_output=True, timeout=300)
        figures = json.loads(self.expect(done, OK).stdout)
        self.assertEqual(figures["errors"], 0)
        self.assertGreater(figures["ops"], 100)
        self.expect(run("avocado-sim", "--check-history", path), OK)

    def test_histories_are_linearizable(self):
        self.history([BUILD / "avocado-bench"], "mix")
        self.assertEqual(self.world.stop("n2"), 0)  # Every majority now has both kinds of node.
        self.history(emulated("avocado-bench"), "rmw")

    def test_objects_and_scripts_pass_between_gateways(self):
        # qemu-user has no sock_diag, by which a gateway knows a local user without a password.
        hashed = subprocess.check_output([BUILD / "avocado-gateway", "--hash-password"], input=PASSWORD, text=True).strip()
        users = self.world.dir / "users.yaml"
        users.touch(0o600)
        users.write_text(json.dumps({"users": [
            {"user": "default", "client": str(self.yaml), "password_hash": hashed, "timeout_ms": 30_000}]}))

        def connect(name, *program):
            self.start(name, *program, "--users", users, "--listen", "127.0.0.1:0", "--address-file", name)
            self.eventually(f"{name} listens", (self.world.dir / name).exists, 120)
            host, port = (self.world.dir / name).read_text().split()[0].rsplit(":", 1)
            r = self.enterContext(Connection(socket.create_connection((host, int(port)))))
            self.assertEqual(r("AUTH", PASSWORD), "OK")
            self.eventually(f"{name} serves", lambda: r("EXISTS", "z") in (0, 1), 120)
            return r

        arm, x86 = connect("arm", *emulated("avocado-gateway", 65536)), connect("x86", BUILD / "avocado-gateway")
        script = "for i = 1, 2000 do redis.call('zadd', 'z', i / 4, 'member' .. i) end"
        self.eventually("the script commits", lambda: arm("EVAL", script, 0) is None, 120)
        self.eventually("it is read", lambda: x86("ZRANGE", "z", 998, 998, "WITHSCORES") == [b"member999", b"249.75"], 120)


def load_tests(_loader, tests, _pattern):
    return tests if os.environ.get("AVOCADO_ARM64") else unittest.TestSuite()
