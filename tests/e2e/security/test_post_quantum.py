# SPDX-License-Identifier: Apache-2.0
"""The hybrid key exchange, seen from outside by `openssl s_client`. CTL-20"""

import contextlib
import json
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import conda
from cluster import HANG_S, OK, REFUSED, Case, Cluster, Machines, run
from gateway import Gateway, client_files, server_certificate, tls_context
from local.clusters import pause, pid_in
from watching import CAS, GATEWAY, NODE, free_ports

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
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        cert, key = server_certificate(folder, "tls")
        shutil.copy(cert, folder / "ca.crt")
        self.metrics, self.as_scraper = free_ports(8), ("-cert", cert, "-key", key)
        self.monitored = self.new | {"AVOCADO_METRICS": str(self.metrics), "AVOCADO_METRICS_TLS": str(folder)}
        cluster = self.enterContext(Cluster(env=self.monitored))
        gateway = Gateway(cluster, tls=True)
        with mock.patch.dict(os.environ, self.monitored):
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

        # No port lets a classical caller send anything. The metrics are those of the CAS, the gateway and a node.
        ports = {node: as_client, redis: as_client, cas: as_client,
                 **{f"127.0.0.1:{self.metrics + n}": self.as_scraper for n in (CAS, GATEWAY, NODE)}}
        for address, who in ports.items():
            self.eventually(f"{address} refuses", lambda: "Cipher is (NONE)" in self.handshake(address, *who, "-groups", "X25519"))
            self.assertIn(HYBRID, self.handshake(address, *who))
        probe = ["curl", "-sk", "--noproxy", "*", "--curves", "X25519", "-o", os.devnull, "-w", "%{http_code}"]
        for path, status in ("ready", b"200"), ("gateway", b"403"):
            self.assertEqual(subprocess.run([*probe, f"https://{cas}/v1/{path}"], capture_output=True, timeout=HANG_S).stdout, status)

        # The socket outlives the gateway, so this client is the first of the next one.
        gateway.stop()
        with socket.create_connection(("127.0.0.1", gateway.tls_port), HANG_S) as first, mock.patch.dict(os.environ, self.new):
            gateway.start()
            with self.assertRaisesRegex(ssl.SSLError, "HANDSHAKE_FAILURE"):
                context.wrap_socket(first, server_hostname="127.0.0.1")

        self.expect(self.require(c, "no", self.new), OK)
        self.eventually("the gateway takes classical clients again",
                        lambda: "Peer Temp Key: X25519," in self.handshake(redis, *as_client, "-groups", "X25519"))

    @unittest.skipIf(system_has_hybrid(), "needs a system whose OpenSSL is older than 3.5")
    def test_programs_with_an_older_openssl_connect_until_it_is_required(self):
        c = self.enterContext(Cluster(env=self.new))
        gateway = self.enterContext(Gateway(c, tls=True))
        get = ("avocado", "--cluster", c.yaml, "get", "k")
        with gateway.connect() as redis:
            self.assertEqual(redis("SET", "k", "v"), "OK")
            self.assertEqual(self.status_line(c), "not post-quantum with client owner")
            self.expect(self.require(c, "yes", None), REFUSED, "would shut you out")
            self.expect(self.require(c, "yes", self.new), OK)
            self.eventually("the gateway's sessions end", lambda: self.status_line(c).startswith("post-quantum"))
        self.eventually("its log says why", lambda: "OpenSSL 3.5" in gateway.log.read_text())
        self.eventually("it takes no password", lambda: "Cipher is (NONE)" in self.handshake(f"127.0.0.1:{gateway.tls_port}"))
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

    @unittest.skipIf(system_has_hybrid(), "needs a system whose OpenSSL is older than 3.5")
    def test_the_requirement_costs_the_cas_no_member(self):
        c = self.enterContext(Machines())
        c.dir, address, folder = c.cas, f"127.0.0.1:{c.ports[4]}", c.folder(4)
        with mock.patch.dict(os.environ, self.new):
            self.expect(c.start_cas(), OK)
            shutil.copy(c.cas / "invite", c.base / "cas-invite")
            for done in [*c.joins.map(c.join, (1, 2, 3)), c.join(5)]:
                self.expect(done, OK)
        self.expect(c.join(4), OK)
        self.eventually("status names it", lambda: self.status_line(c) == f"not post-quantum with CAS member {address}")
        self.expect(self.require(c, "yes", self.new), REFUSED, f"would shut out CAS member {address}")
        self.eventually("it votes", lambda: json.loads(c.owner("quorum", "--json").stdout)["cas_voters_live"] == 3)
        self.expect(run("avocado", "down", "--dir", folder), OK)
        self.eventually("status claims nothing", lambda: self.status_line(c) == f"not known for CAS member {address}")
        self.expect(self.require(c, "yes", self.new), REFUSED, f"{address} (not answering)")

        # As with an enclave on an older system, the member gets the library and its supervisor does not.
        libraries = Path(self.new["LD_LIBRARY_PATH"])
        hidden = libraries.rename(libraries.with_name("hidden"))
        with mock.patch.dict(os.environ, self.new):
            self.expect(c.join(4), OK)
        hidden.rename(libraries)
        os.kill(pid_in(folder, "cas"), signal.SIGTERM)
        named = f"the supervisor of CAS member {address}"
        self.eventually("status names it", lambda: self.status_line(c) == f"not post-quantum with {named}")
        self.expect(self.require(c, "yes", self.new), REFUSED, f"would shut out {named}")
        self.expect(run("avocado", "down", "--dir", folder), OK)

        with mock.patch.dict(os.environ, self.new):
            self.expect(c.join(4), OK)
        self.eventually("status is content", lambda: self.status_line(c) == "post-quantum")
        self.assertIn(b"not post-quantum with this command", c.owner("status").stdout)
        self.expect(c.owner("login", "--out", c.yaml), OK)
        with Gateway(c):
            self.eventually("status knows of it", lambda: self.status_line(c).startswith("not post-quantum with clients of node"))
        self.expect(self.require(c, "yes", self.new), OK)

    @unittest.skipIf(system_has_hybrid(), "needs a system whose OpenSSL is older than 3.5")
    def test_a_cas_without_its_state_takes_no_recovery_key_over_a_classical_connection(self):
        c = self.enterContext(Cluster("--durable", env=self.new))
        recover = ("avocado", "recover", "--listen", (c.dir / "cas/address").read_text().strip(), "--dir", c.dir)
        self.expect(self.require(c, "yes", self.new), OK)
        self.eventually("the nodes' disks know it", lambda: all(
            any(b'"requires_post_quantum":true' in f.read_bytes() for f in disk.glob("capsule.*")) for disk in c.dir.glob("disk/node-*")))
        self.expect(run("avocado", "down", "--dir", c.dir, env=self.new), OK)
        shutil.rmtree(c.dir / "cas")
        self.expect(run(*recover, timeout=180), REFUSED, "OpenSSL 3.5")
        c.end_processes()
        self.expect(run(*recover, env=self.new, timeout=180), OK, "fenced")

    def test_a_gateway_that_starts_without_the_cas_learns_it_from_the_nodes(self):
        c, gateway = self.start()
        nodes = [":".join(map(str, c.address(n))) for n in (1, 2, 3)]
        context = tls_context(gateway.cert, c.yaml)
        context.set_ecdh_curve("prime256v1")

        def takes_classical():
            with contextlib.suppress(ssl.SSLError), gateway.connect(context):
                return True

        def restart_without_the_cas():
            gateway.stop()
            cas = c.service_pid("cas")
            pause(cas)
            self.addCleanup(os.kill, cas, signal.SIGCONT)
            with mock.patch.dict(os.environ, self.new):
                gateway.start()
            return cas

        cas = restart_without_the_cas()
        self.eventually("a classical client is served", takes_classical)
        os.kill(cas, signal.SIGCONT)
        self.eventually("the requirement is set", lambda: self.require(c, "yes", self.new).returncode == OK)
        self.eventually("the nodes have it", lambda: all("Cipher is (NONE)" in self.handshake(n, "-groups", "X25519") for n in nodes))
        restart_without_the_cas()
        self.assertFalse(takes_classical())
