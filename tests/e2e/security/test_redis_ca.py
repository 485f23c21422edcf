# SPDX-License-Identifier: Apache-2.0
"""Only a gateway passes for a gateway, with the TLS libraries of real Redis clients (GW-52)."""

import json
import os
import re
import shutil
import subprocess
import sys
import unittest
from pathlib import Path

from cluster import BUILD, HANG_S, OK, REFUSED, ROOT, USAGE, Case, Cluster, Machines, free_ports, run
from gateway import chain_of, impostor, python_accepts
from test_gateway_clients import require, require_node

CLIENTS = Path(__file__).parent / "tls_clients"
LONG = unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "its compiler takes long: AVOCADO_LONG=1 runs it")


def program_accepts(*words):
    """For a program that takes a CA file and a port, and prints the reply to PING."""
    return lambda ca, port: b"NOAUTH" in subprocess.run([*words, ca, str(port)], capture_output=True,
                                                        timeout=3 * HANG_S).stdout


class TlsLibraries:
    """`m` has a gateway at `port`. test_release_redis_ca.py adds a client of an earlier release."""

    @classmethod
    def add(cls, name, *options, programs=BUILD):
        done = run("avocado", "client", "add", name, "--prefix", "a:", "--out", cls.m.base / name / "client.yaml",
                   "--dir", cls.m.cas, *options, programs=programs)
        assert done.returncode == OK, done.stderr
        return cls.m.base / name

    def check(self, accepts):
        cross = chain_of(self.port)[1]
        self.assertTrue(accepts(self.redis_ca, self.port))
        self.assertTrue(accepts(self.ca, self.port))
        for extra in "", cross, self.ca.read_text() + cross + self.redis_ca.read_text():
            with impostor(self.new, extra) as port:
                self.assertFalse(accepts(self.redis_ca, port))
                self.assertFalse(accepts(self.ca, port))

    def can_serve(self, login):
        with impostor(login, "") as port:
            return python_accepts(self.ca, port)

    def test_python(self):
        self.check(python_accepts)

    def test_redis_cli(self):
        require("redis-tools", "redis-cli", "--version")
        self.check(program_accepts("sh", "-c", 'redis-cli --tls --cacert "$0" -p "$1" ping'))

    def test_node(self):
        require_node()
        self.check(program_accepts("node", CLIENTS / "ping.mjs"))

    @LONG
    def test_java(self):
        require("a JDK, 17 or later", "javac", "--release", "17", "--version")
        subprocess.run(["javac", "-d", self.m.base, CLIENTS / "Ping.java"], check=True)
        self.check(program_accepts("java", "-cp", self.m.base, "Ping"))

    @LONG
    def test_go(self):
        require("golang-go", "go", "version")
        subprocess.run(["go", "build", "-o", self.m.base / "ping", CLIENTS / "ping.go"], check=True,
                       env={**os.environ, "CGO_ENABLED": "0", "GOCACHE": str(self.m.base / "go")})
        self.check(program_accepts(self.m.base / "ping"))


class RedisCa(TlsLibraries, Case):
    @classmethod
    def setUpClass(cls):
        cls.port, = free_ports(1)
        cls.m = m = cls.enterClassContext(Machines("--rf", 1, "--gateways", "--gateway-port", cls.port))
        assert m.start_cas().returncode == OK and m.join(1).returncode == OK
        cls.printed = json.loads(m.owner("gateway", "--json").stdout)
        cls.redis_ca, cls.ca = m.cas / "ca/redis-ca.crt", m.cas / "ca/ca.crt"
        cls.new = cls.add("redis.test")

    def test_every_command_hands_out_the_same_file(self):
        self.assertEqual(self.printed["ca_file"], str(self.redis_ca.resolve()))
        self.expect(self.m.owner("gateway", "--ca-out", self.m.base / "redis-ca.crt"), OK, "redis-ca.crt")
        for copy in self.m.base / "redis-ca.crt", self.new / "redis-ca.crt":
            self.assertEqual(copy.read_text(), self.redis_ca.read_text())

    def test_the_weaker_kind_must_be_asked_for(self):
        for name, choice, kind in (("a.crt", "auto", "redis"), ("a.crt", "cluster", "cluster"), ("a.crt", "redis", "redis"),
                                   ("a.crt", "auto", "redis"),
                                   ("my-redis-ca.pem", "auto", "redis"), ("my-redis-ca.pem", "cluster", "cluster")):
            done = self.expect(self.m.owner("gateway", "--ca-out", self.m.base / name, "--ca-kind", choice, "--json"), OK)
            self.assertEqual(json.loads(done.stdout)["ca_kind"], kind)
            self.assertEqual((self.m.base / name).read_text(), {"redis": self.redis_ca, "cluster": self.ca}[kind].read_text())
            self.assertNotIn(b"warning", done.stderr)
        weaker = self.m.base / "my-redis-ca.pem"
        for words in [], ["on"]:
            self.expect(self.m.owner("gateway", *words, "--ca-out", weaker), USAGE, "--ca-kind redis", "--ca-kind cluster")
        self.assertEqual(weaker.read_text(), self.ca.read_text())
        self.expect(self.m.owner("gateway"), OK, "serving")
        self.expect(self.m.owner("gateway", "--ca-out", self.ca, "--ca-kind", "redis"), USAGE, "another file")

    def test_the_ca_of_the_cluster_needs_no_intermediate(self):
        """TrustIssuer of StackExchange.Redis ignores those that a server sends."""
        self.expect(subprocess.run(["openssl", "verify", "-trusted", self.ca, "-purpose", "sslserver"],
                                   input=chain_of(self.port)[0].encode(), capture_output=True), OK)

    def test_programs_that_need_the_other_ca_say_where_it_is(self):
        m, login = self.m, self.add("mistaken")
        client = ("--cluster", login / "client.yaml")
        self.expect(run("avocado", "backup", m.base / "backup", "--prefix", "a:", *client), OK)
        owner, key = ("--cas", m.address, "--owner-key", m.cas / "owner.key"), ("--key", m.cas / "recovery.key")
        for words in (("client", "list", *owner), ("status", *owner), ("gateway", *owner), ("verify", m.address),
                      ("backup", "--verify", m.base / "backup", *key),
                      ("restore", m.base / "backup", "--existing", "keep", *key, *client)):
            self.expect(run("avocado", *words, "--ca", self.redis_ca), USAGE, "CA for Redis clients", "ca/ca.crt")
            self.expect(run("avocado", *words, "--ca", self.ca), OK)
        shutil.copy(self.redis_ca, login / "ca.crt")
        for words in ("get", "a:1"), ("renew",):
            self.expect(run("avocado", *words, *client), REFUSED, "CA for Redis clients", "ca/ca.crt")

    def test_no_new_certificate_is_valid_for_a_server(self):
        m, env = self.m, dict(os.environ, PYTHONPATH=ROOT / "bindings/python", LD_LIBRARY_PATH=BUILD / "client")

        def invite(name):
            return json.loads(m.owner("client", "add", name, "--prefix", "a:", "--json").stdout)["invite"]

        for name, option in ("py", ""), ("py-only", "client_only=True"):
            subprocess.run([sys.executable, "-B", "-c", f"import avocado_kv, sys; avocado_kv.login(*sys.argv[1:], {option})",
                            m.address, invite(name), m.base / name / "client.yaml"], env=env, check=True)
        self.expect(run("avocado", "login", m.address, "--invite", invite("cli"), "--out", m.base / "cli/client.yaml"), OK)
        (m.base / "verified").mkdir()
        self.expect(run("avocado", "verify", m.address, "--ca", self.ca, "--owner-key", m.cas / "owner.key", "--client",
                        "verified", "--out", m.base / "verified/client.yaml"), OK)
        self.expect(m.owner("login"), OK)
        self.assertEqual([name for name in ("py", "py-only", "cli", "verified", "cas") if self.can_serve(m.base / name)], [])

    def test_no_server_can_use_the_client_of_a_local_cluster(self):
        with Cluster(nodes=1) as c:
            cert, ca = (c.dir / re.search(rf"(?m)^ *{key}_file: *\"?([^\"\n]+)", c.yaml.read_text())[1] for key in ("cert", "ca"))
            for purpose, is_valid in ("sslclient", True), ("sslserver", False):
                done = subprocess.run(["openssl", "verify", "-trusted", ca, "-purpose", purpose, cert], capture_output=True)
                self.assertEqual(done.returncode == 0, is_valid, done)

    def test_a_client_or_gateway_is_no_cas(self):
        key = ("--owner-key", self.m.cas / "owner.key", "--ca", self.ca)
        with impostor(self.new, "") as port:
            for at in port, self.port:
                self.expect(run("avocado", "client", "list", "--cas", f"127.0.0.1:{at}", *key), REFUSED, "forged CAS")

    def test_an_open_invite_gives_no_name_of_the_cluster(self):
        for name in "cas-gateway", "cas-caretaker", "owner", "backup":
            shutil.rmtree(self.m.base / "taken", ignore_errors=True)
            self.expect(run("avocado", "login", self.m.address, "--invite", self.m.cas / "invite", "--client", name,
                            "--out", self.m.base / "taken/client.yaml"), REFUSED, "not for clients")


class Rotation(Case):
    def test_the_file_in_the_folder_of_init_follows_a_new_ca(self):
        port, = free_ports(1)
        with Machines("--rf", 1, "--gateways", "--gateway-port", port) as m:
            self.expect(m.start_cas(), OK)
            self.expect(m.join(1), OK)
            self.expect(m.owner("gateway"), OK)
            file = m.cas / "ca/redis-ca.crt"
            original = shutil.copy(file, m.base / "original.crt")
            self.expect(m.owner("rotate", "ca"), OK, "Give Redis clients the new", "ca/redis-ca.crt")
            both = shutil.copy(file, m.base / "both.crt")
            self.assertTrue(python_accepts(both, port))
            self.expect(m.owner("rotate", "ca", "--now"), OK, "Give Redis clients the new")
            self.eventually("the gateway has a certificate of the new CA", lambda: not python_accepts(original, port))
            self.eventually("the new files admit it", lambda: python_accepts(both, port) and python_accepts(file, port))
