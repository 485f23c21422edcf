# SPDX-License-Identifier: Apache-2.0
"""The programs of docs/use/languages.md."""

import os
import re
import subprocess
import unittest

from cluster import HANG_S, OK, ROOT, ClusterCase, run
from gateway import Gateway
from test_gateway_clients import MODULES, install_modules, require, require_node

EXAMPLES = ROOT / "examples/redis"
LONG = unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "its compiler takes long: AVOCADO_LONG=1 runs it")


class Languages(ClusterCase):
    def source(self, language, name):
        file = self.cluster.base / name
        file.write_text(re.search(rf"(?s)```{language}\n(.*?)```", (ROOT / "docs/use/languages.md").read_text())[1])
        return file

    def build(self, *words, **env):
        self.expect(subprocess.run(words, env={**os.environ, **env}, cwd=self.cluster.base, capture_output=True), OK)

    def check(self, *program):
        def start(**login):
            return subprocess.run(program, env={**os.environ, "GATEWAY": f"127.0.0.1:{g.port}", **login},
                                  capture_output=True, timeout=5 * HANG_S)

        hashed = run("avocado-gateway", "--hash-password", stdin="gehéim".encode()).stdout.decode().strip()
        users = [{"user": "default", "uid": "own"}, {"user": "web", "password_hash": hashed}]
        with Gateway(self.cluster, users=users) as g, g.connect() as redis:
            redis("MSET", "ada", 50, "bob", 1, "visits", 6)
            self.expect(start(GATEWAY_USER="web", GATEWAY_PASSWORD="gehéim"), OK, "hello 7\nbob has 31\n")
            for failed, cause in (start(), b"too little"), (start(GATEWAY_USER="web", GATEWAY_PASSWORD="no"), b"WRONGPASS"):
                self.assertNotEqual(failed.returncode, OK)
                self.assertIn(cause, failed.stderr)
            self.assertEqual(redis("MGET", "ada", "bob", "visits"), [b"20", b"31", b"8"])

    @LONG
    def test_go(self):
        require("golang-go", "go", "version")
        require("golang-github-gomodule-redigo-dev", "test", "-d", "/usr/share/gocode/src/github.com/gomodule/redigo")
        self.build("go", "build", EXAMPLES / "hello.go", GO111MODULE="off", GOPATH="/usr/share/gocode",
                   CGO_ENABLED="0", GOCACHE=str(self.cluster.base / "go"))
        self.check(self.cluster.base / "hello")

    def test_node_redis(self):
        require_node()
        install_modules()
        (self.cluster.base / "node_modules").symlink_to(MODULES / "node_modules")
        self.check("node", self.source("js", "hello.mjs"))

    @LONG
    def test_java(self):
        require("a JDK, 17 or later", "javac", "--release", "17", "--version")
        self.build("javac", "-Xlint", "-Werror", "-d", self.cluster.base, EXAMPLES / "Hello.java")
        self.check("java", "-cp", self.cluster.base, "Hello")

    def test_rust(self):
        require("rustc", "rustc", "--version")
        self.build("rustc", "--edition", "2021", "-Dwarnings", "-o", "hello-rust", EXAMPLES / "hello.rs")
        self.check(self.cluster.base / "hello-rust")
