# SPDX-License-Identifier: Apache-2.0
"""Real Redis clients and applications, unchanged, while a replica is killed.

A program of redis_clients/ gets the two ports, the gateway's certificate and a client's files. It
checks some calls, and then works and counts in the key rounds:NAME until the key `stop` exists.
"""

import fcntl
import filecmp
import shutil
import subprocess
import unittest
from pathlib import Path

from cluster import BUILD, HANG_S, OK, Case, Cluster
from gateway import Gateway, client_files, requests

APPS = Path(__file__).resolve().parent / "redis_clients"
MODULES = BUILD / "redis_clients"
DEBIAN_PYTHON = "/usr/bin/python3"


def require(what, *probe):
    if shutil.which(probe[0]) is None or subprocess.run(probe, capture_output=True).returncode != 0:
        raise unittest.SkipTest(f"takes {what}")


def require_node():
    require("Node.js 26 or later", "node", "-e", "process.exit(+(parseInt(process.versions.node) < 26))")


def install_modules():
    with open(APPS / "package.json") as turn:  # Tests run side by side.
        fcntl.flock(turn, fcntl.LOCK_EX)
        install_unless_there()


def install_unless_there():
    lock, installed = APPS / "package-lock.json", MODULES / "installed.json"
    if not (installed.exists() and filecmp.cmp(lock, installed, shallow=False)):
        MODULES.mkdir(exist_ok=True)
        for file in (lock, APPS / "package.json"):
            shutil.copy(file, MODULES)
        require("npm and its registry", "npm", "ci", "--prefix", MODULES, "--ignore-scripts", "--no-audit",
                "--legacy-peer-deps", "--fetch-retries=0", "--fetch-timeout=30000")
        shutil.copy(lock, installed)


class Clients(Case):
    def start(self):
        self.cluster = self.enterContext(Cluster())
        self.gateway = self.enterContext(Gateway(self.cluster, tls=True))
        self.redis = self.enterContext(self.gateway.connect())

    def survives_a_kill(self, name, *program):
        self.start()
        g = self.gateway
        app = self.enterContext(subprocess.Popen(
            [*program, str(g.port), str(g.tls_port), g.cert, *client_files(self.cluster.yaml)], text=True,
            stderr=subprocess.PIPE))
        self.addCleanup(app.kill)

        def rounds():
            return int(self.redis("GET", f"rounds:{name}") or 0)

        def works():
            goal = rounds() + 10
            self.eventually(f"{name} works", lambda: rounds() > goal or app.poll() is not None, HANG_S)

        works()
        self.cluster.kill(2)
        works()
        self.redis("SET", "stop", 1)
        said = app.communicate(timeout=HANG_S)[1]
        self.assertTrue(app.returncode == 0 and rounds() > 20, said)

    def test_node_redis_ioredis_sessions_limiter_and_redlock(self):
        require_node()
        install_modules()
        self.survives_a_kill("node", "node", shutil.copy(APPS / "app.mjs", MODULES))

    def test_python_and_its_lock(self):
        require("python3-redis", DEBIAN_PYTHON, "-c", "import redis")
        self.survives_a_kill("python", DEBIAN_PYTHON, APPS / "app.py")

    def test_ruby(self):
        require("ruby-redis", "ruby", "-rredis", "-e", "")
        self.survives_a_kill("ruby", "ruby", APPS / "app.rb")

    def test_php_and_its_sessions(self):
        require("php-cli and php-redis", "php", "-r", "new Redis();")
        self.survives_a_kill("php", "php", APPS / "app.php")

    @unittest.skipUnless((BUILD / "tests/e2e/hiredis_app").exists(), "takes libhiredis-dev")
    def test_hiredis(self):
        self.survives_a_kill("hiredis", BUILD / "tests/e2e/hiredis_app")

    def test_redis_cli_and_redis_benchmark(self):
        require("redis-tools", "redis-cli", "--version")
        self.start()
        cert, key = client_files(self.cluster.yaml)
        plain = ("-p", self.gateway.port)
        tls = ("-p", self.gateway.tls_port, "--tls", "--cacert", self.gateway.cert, "--cert", cert, "--key", key)

        def tool(*words, stdin=b""):
            done = subprocess.run([str(w) for w in words], input=stdin, capture_output=True, timeout=HANG_S)
            self.assertEqual(done.stderr, b"")
            return done

        sets = requests(*(f"SET cli:{i} {i}" for i in range(300)))
        self.expect(tool("redis-cli", *plain, "--pipe", stdin=sets), OK, "errors: 0, replies: 300")
        self.assertEqual(len(tool("redis-cli", *plain, "--scan", "--pattern", "cli:*").stdout.split()), 300)
        self.expect(tool("redis-cli", *tls, "-3", stdin=b"get cli:123\nhelp setex\n"), OK, "123", "that expires")
        self.expect(tool("redis-benchmark", *tls, *"-t ping,set,get,incr,mset -n 400 -c 5 -P 8 -q".split()), OK)
        self.assertGreaterEqual(int(self.redis("GET", "counter:__rand_int__")), 400)
