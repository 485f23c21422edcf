# SPDX-License-Identifier: Apache-2.0
"""Only a gateway passes for a gateway, with the TLS libraries of real Redis clients (GW-52)."""

import json
import os
import shutil
import subprocess
import unittest
from pathlib import Path

from cluster import HANG_S, OK, REFUSED, Case, Machines, free_ports, run
from gateway import chain_of, impostor, python_accepts
from test_gateway_clients import require

CLIENTS = Path(__file__).parent / "tls_clients"
LONG = unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "its compiler takes long: AVOCADO_LONG=1 runs it")


def program_accepts(*words):
    """For a program that takes a CA file and a port, and prints the reply to PING."""
    return lambda ca, port: b"NOAUTH" in subprocess.run([*words, ca, str(port)], capture_output=True,
                                                        timeout=3 * HANG_S).stdout


class RedisCa(Case):
    @classmethod
    def setUpClass(cls):
        cls.port, = free_ports(1)
        cls.m = m = cls.enterClassContext(Machines("--rf", 1, "--gateways", "--gateway-port", cls.port))
        assert m.start_cas().returncode == OK and m.join(1).returncode == OK
        cls.printed = json.loads(m.owner("gateway", "--json").stdout)
        cls.redis_ca, cls.ca = m.cas / "ca/redis-ca.crt", m.cas / "ca/ca.crt"
        cls.new, cls.old = cls.add("redis.test"), cls.add("old", "--old-library")

    @classmethod
    def add(cls, name, *options):
        done = cls.m.owner("client", "add", name, "--prefix", "a:", "--out", cls.m.base / name / "client.yaml", *options)
        assert done.returncode == OK, done.stderr
        return cls.m.base / name

    def check(self, accepts):
        cross = chain_of(self.port)[1]
        self.assertTrue(accepts(self.redis_ca, self.port))
        self.assertTrue(accepts(self.ca, self.port))
        for extra in cross, self.ca.read_text() + cross + self.redis_ca.read_text():
            with impostor(self.old, extra) as port:
                self.assertFalse(accepts(self.redis_ca, port))
        with impostor(self.old, "") as port:
            self.assertTrue(accepts(self.ca, port))  # So this client does check no host name.
        with impostor(self.new, "") as port:
            self.assertFalse(accepts(self.ca, port))

    def test_python(self):
        self.check(python_accepts)

    def test_redis_cli(self):
        require("redis-tools", "redis-cli", "--version")
        self.check(program_accepts("sh", "-c", 'redis-cli --tls --cacert "$0" -p "$1" ping'))

    def test_node(self):
        require("nodejs", "node", "--version")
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

    def test_every_command_hands_out_the_same_file(self):
        self.assertEqual(self.printed["ca_file"], str(self.redis_ca.resolve()))
        self.expect(self.m.owner("gateway", "--ca-out", self.m.base / "copy.crt"), OK, "copy.crt")
        for copy in self.m.base / "copy.crt", self.new / "redis-ca.crt":
            self.assertEqual(copy.read_text(), self.redis_ca.read_text())

    def test_a_name_of_a_client_is_no_host_name(self):
        login = self.add("gateway.test", "--old-library")
        with impostor(login, "") as port:
            self.assertFalse(python_accepts(self.ca, port, "gateway.test"))

    def test_status_counts_old_certificates_until_they_are_renewed(self):
        def count():
            alarm, = (a for a in json.loads(self.m.owner("status", "--json").stdout)["alarms"]
                      if a["name"] == "CLIENTS CAN POSE AS GATEWAYS")
            self.assertIn("redis-ca.crt", alarm["text"])
            return int(alarm["text"].partition(" client key")[0].split()[-1])

        login = self.add("moving", "--old-library")
        before = count()
        for options, fewer in ((), 0), (("--client-only",), 1), ((), 1):
            (login / "redis-ca.crt").unlink()
            self.expect(run("avocado", "--cluster", login / "client.yaml", "renew", *options), OK)
            self.assertEqual(count(), before - fewer)
            self.assertEqual((login / "redis-ca.crt").read_text(), self.redis_ca.read_text())
        self.expect(run("avocado", "--cluster", login / "client.yaml", "put", "a:1", "v"), OK)

    def test_a_client_or_gateway_is_no_cas(self):
        key = ("--owner-key", self.m.cas / "owner.key", "--ca", self.ca)
        with impostor(self.old, "") as port:
            for at in port, self.port:
                self.expect(run("avocado", "client", "list", "--cas", f"127.0.0.1:{at}", *key), REFUSED, "forged CAS")

    def test_an_open_invite_gives_no_name_of_the_cluster(self):
        for name in "cas-gateway", "cas-caretaker", "owner", "backup":
            shutil.rmtree(self.m.base / "taken", ignore_errors=True)
            self.expect(run("avocado", "login", self.m.address, "--invite", self.m.cas / "invite", "--client", name,
                            "--out", self.m.base / "taken/client.yaml"), REFUSED, name)
