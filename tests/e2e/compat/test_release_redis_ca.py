# SPDX-License-Identifier: Apache-2.0
"""The CA file for Redis clients, with the certificates, library and gateway of release 0.4 (GW-52)."""

import re
import shutil

from cluster import OK, run
from gateway import Gateway, chain_of, impostor, python_accepts
from releases import NEW, OLD, OldCluster, ReleaseCase, measurement, only

GATEWAYS = """  - role: gateway
    evidence: |
      version: 1
      software:
        mrenclave: [{}]
"""
BLOCK = "gateway: |\n  hosts: [127.0.0.1]\n  client_certificates: optional\n  users: []\n"


@only("0.4")
class RedisCa(ReleaseCase):
    def test_old_applications_keep_working_and_old_certificates_pass_for_no_gateway(self):
        with OldCluster() as c:
            def old(login, *words):
                return run("avocado", "--cluster", login / "client.yaml", "--timeout", 30, *words, programs=OLD)

            def add(name, *options, programs):
                self.expect(run("avocado", "client", "add", name, "--all", "--out", c.base / name / "client.yaml",
                                "--dir", c.dir, *options, programs=programs), OK)
                return c.base / name

            web = add("web", programs=OLD)
            old_ca = shutil.copy(web / "ca.crt", c.base / "ca-of-0.4.crt")
            self.expect(run("avocado", "--cluster", web / "client.yaml", "renew", "--client-only"), OK, "had no effect")
            self.expect(c.upgrade("--to", NEW), OK)
            policy = re.sub(r"(?m)^policy: (\d+)", lambda m: f"policy: {int(m[1]) + 1}", c.policy("show").stdout.decode())
            role = GATEWAYS.format(measurement(OLD / "avocado-gateway").decode())
            (c.base / "next.yaml").write_text(policy.replace("\nroles:\n", "\nroles:\n" + role) + BLOCK)
            self.expect(c.policy("set", c.base / "next.yaml", "--new-evidence", "software"), OK)
            later = add("later", "--old-library", programs=NEW)
            redis_ca = later / "redis-ca.crt"

            gateway = Gateway(c, "--cas", (c.dir / "cas/address").read_text().strip(), "--cas-ca", old_ca, "--host",
                              "127.0.0.1", "--evidence", f"software:{c.dir}/sw/platform", attested=True)
            gateway.words[0] = OLD / "avocado-gateway"
            with gateway:
                for ca in old_ca, redis_ca:
                    self.assertTrue(python_accepts(ca, gateway.tls_port, "127.0.0.1"))
                with impostor(web, chain_of(gateway.tls_port)[1]) as port:
                    self.assertTrue(python_accepts(old_ca, port))
                    self.assertFalse(python_accepts(redis_ca, port))

            self.expect(old(web, "renew"), OK)
            self.expect(run("avocado", "--cluster", web / "client.yaml", "renew"), OK)
            for login in web, later, c.dir:
                self.expect(old(login, "put", "k", "v"), OK)
