# SPDX-License-Identifier: Apache-2.0
"""The hybrid key exchange, seen from outside by `openssl s_client`. CTL-20"""

import json
import os
import re
import ssl
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import conda
from cluster import HANG_S, OK, REFUSED, Case, Cluster, run
from gateway import Gateway, client_files, tls_context

HYBRID = "Negotiated TLS1.3 group: X25519MLKEM768"


def system_has_hybrid():
    return b"MLKEM" in subprocess.run(["openssl", "list", "-kem-algorithms"], capture_output=True).stdout


class PostQuantum(Case):
    def setUp(self):
        self.tools = conda.programs("openssl=3.5")
        libraries = Path(self.enterContext(tempfile.TemporaryDirectory())) / "lib"
        libraries.mkdir()
        for name in "libssl.so.3", "libcrypto.so.3":
            (libraries / name).symlink_to(self.tools.parent / "lib" / name)
        self.new = {"LD_LIBRARY_PATH": str(libraries)}

    def handshake(self, address, *options):
        return subprocess.run([self.tools / "openssl", "s_client", "-connect", address, *options],
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=HANG_S).stdout

    def require(self, cluster, answer, env):
        text = re.sub(r"(?m)^  require_post_quantum: .*\n", "", (cluster.dir / "policy.yaml").read_text())
        text = re.sub(r"(?m)^policy: (\d+)", lambda m: f"policy: {int(m[1]) + 1}", text)
        draft = cluster.base / "draft.yaml"
        draft.write_text(text.replace("configuration: |\n", f"configuration: |\n  require_post_quantum: {answer}\n"))
        return run("avocado", "policy", "set", draft, "--dir", cluster.dir, env=env)

    def status_line(self, cluster):
        facts = json.loads(run("avocado", "status", "--json", "--dir", cluster.dir, env=self.new).stdout)["facts"]
        return next((fact["text"] for fact in facts if fact["name"] == "key exchange"), "")

    def start(self):
        cluster = self.enterContext(Cluster(env=self.new))
        gateway = Gateway(cluster, tls=True)
        with mock.patch.dict(os.environ, self.new):
            return cluster, self.enterContext(gateway)

    def test_every_server_prefers_it_and_the_policy_can_require_it(self):
        c, gateway = self.start()
        cert, key = client_files(c.yaml)
        as_client = ("-cert", cert, "-key", key)
        node = "127.0.0.1:" + re.search(r"control_port: (\d+)", (c.dir / "cluster.yaml").read_text())[1]
        redis, cas = f"127.0.0.1:{gateway.tls_port}", (c.dir / "cas/address").read_text().strip()
        for address in node, redis, cas:
            self.assertIn(HYBRID, self.handshake(address, *as_client))
            # A client that knows the hybrid group gets it, whichever group it names first.
            self.assertIn(HYBRID, self.handshake(address, *as_client, "-groups", "X25519:X25519MLKEM768"))
            self.assertIn("Peer Temp Key: X25519,", self.handshake(address, *as_client, "-groups", "X25519"))
        self.eventually("status says so", lambda: self.status_line(c) == "post-quantum")

        context = tls_context(gateway.cert, c.yaml)
        context.set_ecdh_curve("prime256v1")
        with gateway.connect(context) as classical, gateway.connect() as local:
            self.assertEqual(classical("SET", "k", "v"), "OK")
            self.assertIn(b"avocado_connections_classical:1", local("INFO", "everything"))
            self.expect(self.require(c, "yes", self.new), OK)
            self.assertEqual(classical.rest(), [])
            with self.assertRaises(ssl.SSLError):
                gateway.connect(context)
            self.assertEqual(local("GET", "k"), b"v")
        self.assertIn(HYBRID, self.handshake(redis, *as_client))
        self.eventually("status says so", lambda: self.status_line(c) == "post-quantum, as the policy requires")

        self.expect(self.require(c, "no", self.new), OK)
        self.eventually("the gateway takes classical clients again",
                        lambda: "Peer Temp Key: X25519," in self.handshake(redis, *as_client, "-groups", "X25519"))

    @unittest.skipIf(system_has_hybrid(), "needs a system whose OpenSSL is older than 3.5")
    def test_programs_with_an_older_openssl_connect_until_it_is_required(self):
        c = self.enterContext(Cluster(env=self.new))
        gateway = self.enterContext(Gateway(c))
        get = ("avocado", "--cluster", c.yaml, "get", "k")
        with gateway.connect() as redis:
            self.assertEqual(redis("SET", "k", "v"), "OK")
            self.assertEqual(self.status_line(c), "not post-quantum with client owner")
            self.expect(self.require(c, "yes", None), REFUSED, "would shut you out")
            self.expect(self.require(c, "yes", self.new), OK)
            self.eventually("the gateway's sessions end", lambda: self.status_line(c).startswith("post-quantum"))
        self.eventually("its log says why", lambda: "OpenSSL 3.5" in gateway.log.read_text())
        self.expect(run(*get), REFUSED, "OpenSSL 3.5")
        self.expect(run("avocado", "client", "list", "--dir", c.dir), REFUSED, "OpenSSL 3.5")
        self.expect(run(*get, env=self.new), OK, "v")

    @unittest.skipIf(system_has_hybrid(), "needs a system whose OpenSSL is older than 3.5")
    def test_the_requirement_shuts_out_no_node(self):
        c = self.enterContext(Cluster(env=self.new))
        libraries = Path(self.new["LD_LIBRARY_PATH"])
        hidden = libraries.rename(libraries.with_name("hidden"))
        self.expect(c.member("replace", 2), OK)  # The new node 4 finds only the system's library.
        hidden.rename(libraries)
        self.assertEqual(self.status_line(c), "not post-quantum with node 4")
        self.expect(c.avocado("put", "k", "v"), OK)
        self.expect(self.require(c, "yes", self.new), REFUSED, "would shut out node 4")
