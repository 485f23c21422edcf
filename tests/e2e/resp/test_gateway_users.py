# SPDX-License-Identifier: Apache-2.0
"""Who gets in at a gateway, and as whom. GW-12 to GW-16"""

import os
import socket
import ssl
import subprocess
import types
import unittest

from cluster import BUILD, HANG_S, REFUSED, USAGE, run
from gateway import PATIENT_MS, Connection, Gateway, request, server_certificate, tls_context
from rights import may_look_into_others
from world import WorldCase, digest

CLIENTS = """client_roles:
  - client_role: of-a
    may: ["read,write,scan:a/"]
clients:
  - client: admin
  - client: stranger
  - client: web
    client_role: of-a
"""

ATTESTED = """  - role: gateway
    las: allowed
    evidence: |
      version: 1
      software:
        mrenclave: [{measurement}]
gateway: |
  hosts: [127.0.0.1]
  users:
    - {{user: web, client: web, timeout_ms: {ms}}}
    - {{user: admin, client: admin, timeout_ms: {ms}, password_hash: "{hash}"}}
"""


def hashed(password):
    return run("avocado-gateway", "--hash-password", stdin=password.encode()).stdout.decode().strip()


class UsersCase(WorldCase):
    def serve(self, more="", clients=CLIENTS):
        with open(self.world.dir / "policy.yaml", "a") as f:
            f.write(more + clients)
        self.serving()
        self.web = self.world.new_client("web")
        self.place = types.SimpleNamespace(base=self.world.dir, yaml=self.world.new_client("admin"))

    def start(self, *options, **settings):
        self.gateway = self.enterContext(Gateway(self.place, *options, **settings))
        return self.gateway

    def codes(self, *lines, tls=None):
        """The first words of the replies on a new connection."""
        with self.gateway.connect(tls) as redis:
            return " ".join(str(reply).split()[0] for reply in redis.pipeline(*lines))


class FromFiles(UsersCase):
    def setUp(self):
        super().setUp()
        self.serve()

    def test_certificates(self):
        g = self.start(tls=True, users=[{"user": "web", "client": self.web}, {"user": "admin"}])
        silent, web = self.enterContext(g.connect()), tls_context(g.cert, self.web)
        self.assertEqual(self.codes("set a/1 x", "get b", "auth admin x", tls=web), "OK NOPERM WRONGPASS")
        self.assertEqual(self.codes("set b x", tls=tls_context(g.cert, self.place.yaml)), "OK")
        self.assertEqual(self.codes("get b", tls=tls_context(g.cert, self.world.new_client("stranger"))), "NOAUTH")
        foreign, old, browser = tls_context(g.cert), tls_context(g.cert, self.web), tls_context(g.cert, self.web)
        foreign.load_cert_chain(*server_certificate(g.dir, "foreign"))
        old.maximum_version = ssl.TLSVersion.TLSv1_2
        browser.set_alpn_protocols(["h2", "http/1.1"])
        for context in (tls_context(g.cert), foreign, old, browser):
            self.assertRaises(OSError, self.codes, "ping", tls=context)
        with Connection(socket.create_connection(("127.0.0.1", g.tls_port))) as plain:
            self.assertIn("speaks TLS", plain("PING"))

        standing = self.enterContext(g.connect(web))
        self.assertEqual(standing("SCAN", 0), [b"0", [b"a/1"]])
        self.assertEqual(standing("CLIENT", "LIST").count(b"user= "), 0)
        server_certificate(g.dir)
        self.eventually("the new certificate is read", lambda: "read again" in g.log.read_text())
        web = tls_context(g.cert, self.web)
        self.assertEqual(self.codes("ping", tls=web), "PONG")
        large = "v" * 900000
        self.assertEqual(standing.pipeline(*[f"getset a/1 {large}"] * 12)[1:], [large.encode()] * 11)
        self.world.owner("/v1/revoke", {"name": "web"})
        self.assertEqual(standing.rest(), [])
        self.assertEqual(self.codes("ping", tls=web), "NOAUTH")
        self.assertEqual(silent.rest(), [])

    def test_the_login_timeout_can_be_raised(self):
        users = [{"user": "admin", "password_hash": hashed("secret")}]
        patient = self.enterContext(self.start("--login-timeout", 600, users=users).connect())
        self.assertEqual(patient("PING").code, "NOAUTH")
        self.assertEqual(self.enterContext(self.start(users=users).connect()).rest(), [])  # This lasts the default timeout.
        self.assertEqual(patient("AUTH", "admin", "secret"), "OK")

    def test_traffic_keys_are_updated_without_the_keys_of_the_handshake(self):
        g = self.start("--client-certificates", "optional", tls=True, users=[{"user": "admin"}])
        with subprocess.Popen(["timeout", "60", "openssl", "s_client", "-brief", "-connect", f"127.0.0.1:{g.tls_port}"],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, bufsize=0) as client:
            for typed, answer in ((b"K\n", b"KEYUPDATE"), (b"ping\n", b"-NOAUTH")):
                client.stdin.write(typed)
                self.assertTrue(any(answer in line for line in client.stdout), answer)

    def test_passwords_change_without_a_restart(self):
        admin = {"user": "admin", "password_hash": hashed("kept")}
        web = {"user": "web", "client": self.web, "password_hash": hashed("old")}
        g = self.start("--client-certificates", "optional", tls=True, users=[admin, web, {"user": "bare"}])
        self.assertEqual(self.codes("ping", "auth web old", "get b", tls=tls_context(g.cert)), "NOAUTH OK NOPERM")
        with g.connect() as r:
            for login in (("bare", ""), ("nobody", "old"), ("admin", "old"), ("web", "old\0"), ("web", "")):
                self.assertEqual(r("AUTH", *login).code, "WRONGPASS")
        stays, goes = self.enterContext(g.connect()), self.enterContext(g.connect())
        self.assertEqual([stays("AUTH", "admin", "kept"), goes("AUTH", "web", "old")], ["OK", "OK"])
        g.set_users([admin, web | {"password_hash": hashed("new")}])
        self.assertEqual(goes.rest(), [])
        g.set_users([admin | {"password_hash": "in-the-clear"}])
        self.eventually("the mistake is logged", lambda: "--hash-password" in g.log.read_text())
        self.assertNotIn("in-the-clear", g.log.read_text())
        self.assertEqual(self.codes("auth web old", "auth web new", "set a/1 x"), "WRONGPASS OK OK")
        self.assertEqual(stays("GET", "a/1"), b"x")

    @unittest.skipUnless(os.geteuid() == 0, "takes root, to be another Unix user")
    def test_unix_users(self):
        path = self.world.dir / "redis.sock"
        self.world.dir.chmod(0o711)
        g = self.start("--listen", f"unix:{path}",
                       users=[{"user": "admin", "uid": 0}, {"user": "web", "client": self.web, "uid": 60001}])

        def connect(uid, family):
            os.seteuid(uid)
            try:
                s = socket.socket(family)
                s.connect(str(path) if family == socket.AF_UNIX else ("127.0.0.1", g.port))
            finally:
                os.seteuid(0)
            return Connection(s)

        # The kernel reports a socket that was closed before it is accepted as root's.
        g.kill()
        with connect(60002, socket.AF_INET) as r:
            r.send(request("SET", "sneaked", 1))
        g.start()
        for family in (socket.AF_INET, socket.AF_UNIX):
            for uid, code in ((0, "OK"), (60001, "NOPERM"), (60002, "NOAUTH")):
                with connect(uid, family) as r:
                    self.assertEqual(r("SET", "b", 1).split()[0], code)
        self.assertEqual(self.codes("exists sneaked"), "0")


class Attested(UsersCase):
    def test_users_and_certificates_come_from_the_policy(self):
        w, measurement = self.world, digest(BUILD / "avocado-gateway")
        self.serve(ATTESTED.format(measurement=measurement, ms=PATIENT_MS, hash=hashed("pw")))
        proof = ("--las", w.dir / "las.sock") if may_look_into_others() else (
            "--evidence", f"software:{w.dir}/sw/platform")
        words = ("--cas", w.cas_address, "--cas-ca", w.dir / "ca.pem", *proof, "--host")
        self.expect(run("avocado-gateway", *words, "other", "--listen", "tls:0"), REFUSED, "among the hosts")
        self.expect(run("avocado-gateway", *words, "127.0.0.1", "--listen", "0"), USAGE, "plain text")
        g = self.start(*words, "127.0.0.1", attested=True)
        context = tls_context(w.dir / "ca.pem", self.web)
        self.assertEqual(self.codes("set a/1 x", "set b x", "auth admin pw", "set b x", tls=context),
                         "OK NOPERM OK OK")

        web = self.enterContext(g.connect(context))
        admin = self.enterContext(g.connect(tls_context(w.dir / "ca.pem", self.place.yaml)))
        w.owner("/v1/revoke", {"name": "web"})
        self.assertEqual(web.rest(), [])
        self.eventually("it has the list", lambda: g.log.read_text().count("fetched again") == 1)
        self.assertEqual(admin("GET", "a/1"), b"x")

        added = {"order": "add", "name": "added", "may": ["read:a/"], "password_hash": hashed("own")}
        self.assertNotIn("error", w.owner("/v1/clients", added))
        self.eventually("it has the list", lambda: g.log.read_text().count("fetched again") == 2, HANG_S)
        self.assertEqual(g.log.read_text().count("attested as"), 1)
        self.assertEqual(admin.pipeline("auth added own", "del a/1")[1].code, "NOPERM")
        self.eventually("the added user reads", lambda: admin("GET", "a/1") == b"x")

        policy = (w.dir / "policy.yaml").read_text().replace("policy: 1", "policy: 2")
        self.assertNotIn("error", w.owner("/v1/policy", {"policy": policy.replace(measurement, "ab" * 32)}))
        self.assertEqual(admin.rest(), [])
        self.expect(run("avocado-gateway", *words, "127.0.0.1", "--listen", "tls:0"), REFUSED)


class Renewed(UsersCase):
    lifetime = "12s"

    def test_an_attested_gateway_outlives_its_certificates(self):
        w = self.world
        self.serve(ATTESTED.format(measurement=digest(BUILD / "avocado-gateway"), ms=PATIENT_MS, hash=hashed("pw")))
        g = self.start("--cas", w.cas_address, "--cas-ca", w.dir / "ca.pem", "--host", "127.0.0.1", "--evidence",
                       f"software:{w.dir}/sw/platform", "--client-certificates", "optional", attested=True)
        with g.connect(tls_context(w.dir / "ca.pem", w.new_client("web"))) as expiring:
            self.assertEqual(expiring("SET", "a/1", 1), "OK")
            self.assertEqual(expiring.rest(), [])
        self.assertEqual(self.codes("auth admin pw", "incr a/1", tls=tls_context(w.dir / "ca.pem")), "OK 2")
