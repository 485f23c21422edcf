# SPDX-License-Identifier: Apache-2.0
"""The CA file for Redis clients, with the certificates of earlier releases (GW-52)."""

import json
import sys

from cluster import OK, REFUSED, ROOT, Machines, free_ports, run
from gateway import chain_of, impostor, python_accepts
from releases import NEW, OLD, ReleaseCase, install

sys.path += [str(ROOT / "tests/e2e" / folder) for folder in ("resp", "security")]
from test_redis_ca import TlsLibraries  # noqa: E402


class CertificatesForServers(TlsLibraries, ReleaseCase):
    """The release issues certificates that a TLS server can use, and this build upgrades its cluster."""

    @classmethod
    def setUpClass(cls):
        cls.m = m = cls.enterClassContext(Machines())
        ports = free_ports(3)
        cls.port = ports[0]
        for words in (("init", "--listen", m.address, "--dir", m.cas, "--workers", 1, "--gateways"),
                      *(("join", m.address, "--invite", m.cas / "invite", "--dir", m.folder(node), "--port", m.ports[node],
                         "--gateway-port", port) for node, port in enumerate(ports, 1))):
            assert run("avocado", *words, "--timeout", 50, programs=OLD).returncode == OK
        cls.old, cls.renewed, cls.again = (cls.add(name, "--old-library", programs=OLD)
                                           for name in ("gateway.test", "renewed", "again"))
        for step in (("upgrade", "--to", install(NEW, m.base / "new", "avocado-gateway", "avocado-resolver")), ("gateway",)):
            done = m.owner(*step, "--timeout", 50)
            assert done.returncode == OK, done.stderr
        cls.redis_ca, cls.ca, cls.new = m.cas / "ca/redis-ca.crt", m.cas / "ca/ca.crt", cls.add("redis.test")

    def check(self, accepts):
        super().check(accepts)
        cross = chain_of(self.port)[1]
        for extra in cross, self.ca.read_text() + cross + self.redis_ca.read_text():
            with impostor(self.old, extra) as port:
                self.assertFalse(accepts(self.redis_ca, port))
        with impostor(self.old, "") as port:
            self.assertTrue(accepts(self.ca, port))  # So this client does check no host name.

    def test_they_pass_for_no_host_name_and_no_cas(self):
        with impostor(self.old, "") as port:
            self.assertFalse(python_accepts(self.ca, port, "gateway.test"))
            self.expect(run("avocado", "client", "list", "--cas", f"127.0.0.1:{port}", "--owner-key",
                            self.m.cas / "owner.key", "--ca", self.ca), REFUSED, "forged CAS")

    def test_the_former_tool_gets_no_further_one(self):
        self.assertFalse(self.can_serve(self.add("asking", "--old-library", programs=OLD)))

    def test_status_counts_them_until_they_are_renewed(self):
        def count():
            alarm, = (a for a in json.loads(self.m.owner("status", "--json").stdout)["alarms"]
                      if a["name"] == "CLIENTS CAN POSE AS GATEWAYS")
            self.assertIn("redis-ca.crt", alarm["text"])
            return int(alarm["text"].partition(" client key")[0].split()[-1])

        self.assertEqual(count(), 3)
        (self.renewed / "redis-ca.crt").unlink()
        self.expect(run("avocado", "--cluster", self.renewed / "client.yaml", "renew", programs=OLD), OK)
        self.assertEqual((self.renewed / "redis-ca.crt").read_text(), self.redis_ca.read_text())
        self.assertEqual(count(), 2)
        for options, can_serve in ((), True), (("--client-only",), False):
            self.expect(self.m.owner("login", "--out", self.again / "client.yaml", *options), OK)
            self.assertEqual(self.can_serve(self.again), can_serve)
        self.assertEqual(count(), 1)
        for login in self.old, self.renewed, self.again:
            self.expect(run("avocado", "--cluster", login / "client.yaml", "put", "a:1", "v", programs=OLD), OK)
