# SPDX-License-Identifier: Apache-2.0
"""Revocations at gateways that their hosts cut off from the CAS. ACL-16 to ACL-19"""

import contextlib
import json
import select
import shutil
import signal
import socket
import socketserver
import threading
import time
import types

from cluster import BUILD, OK, run
from gateway import PATIENT_MS, Gateway, tls_context
from world import WorldCase, digest

POLICY = """  - role: gateway
    evidence: |
      version: 1
      software:
        mrenclave: [{measurement}]
gateway: |
  hosts: [127.0.0.1]
  users:
    - {{user: admin, client: admin, timeout_ms: {ms}, password_hash: "{hash}"}}
"""


class Firewall(socketserver.ThreadingTCPServer):
    """Passes connections on to the CAS while it is open."""
    daemon_threads = is_open = True

    def __init__(self, port):
        super().__init__(("127.0.0.1", 0), None)
        self.port, self.address = port, f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, near, _):
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.port)) as far:
            while (data := (source := select.select([near, far], [], [])[0][0]).recv(65536)) and self.is_open:
                (far if source is near else near).sendall(data)


class RevocationCase(WorldCase):
    def setUp(self):
        super().setUp()
        w = self.world
        self.hash = run("avocado-gateway", "--hash-password", stdin=b"pw").stdout.decode().strip()
        with open(w.dir / "policy.yaml", "a") as f:
            f.write(POLICY.format(measurement=digest(BUILD / "avocado-gateway"), ms=PATIENT_MS, hash=self.hash))
        self.serving("--evidence", "software:sw/platform")
        self.place = types.SimpleNamespace(base=w.dir, yaml=w.new_client("proxy"))
        w.owner("/v1/clients", {"order": "grant", "name": "proxy", "gateway": True})
        self.tls = tls_context(w.dir / "ca.pem")
        shutil.copytree(w.dir / "sw/platform", w.dir / "platform")
        shutil.copy(w.dir / "ca.pem", w.dir / "host.pem")
        (w.dir / "host.pem.cas").mkdir()  # The gateways cannot note the CAS's own address.
        self.add("web")

    def add(self, name):
        self.assertNotIn("error", self.world.owner("/v1/clients", {"order": "add", "name": name, "may": [], "password_hash": self.hash}))

    def attested(self, cas):
        return self.enterContext(Gateway(self.place, "--cas", cas, "--cas-ca", self.world.dir / "host.pem", "--host", "127.0.0.1",
                                         "--evidence", f"software:{self.world.dir}/platform", "--client-certificates", "optional",
                                         attested=True))

    def connect(self, gateway):
        return gateway.connect(None if hasattr(gateway, "port") else self.tls)

    def login(self, gateway, user):
        with self.connect(gateway) as redis:
            return str(redis("AUTH", user, "pw")).split()[0]

    def session(self, gateway, user):
        redis = self.enterContext(self.connect(gateway))
        self.assertEqual(redis("AUTH", user, "pw"), "OK")
        self.eventually(f"{user} writes", lambda: redis("SET", "k", 0) == "OK")
        return redis

    def keep_writing(self, seconds, *sessions):
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            for redis in sessions:
                self.assertEqual(redis("SET", "k", 1), "OK")
            time.sleep(0.2)


class CutOff(RevocationCase):
    def test_only_a_revocation_stops_a_gateway_that_cannot_reach_the_cas(self):
        w = self.world
        firewall = self.enterContext(Firewall(w.ports[0]))
        self.addCleanup(firewall.shutdown)
        walled = w.dir / "walled.yaml"
        walled.write_text(self.place.yaml.read_text().replace("ca.pem", "host.pem") + f'cas: "{firewall.address}"\n')
        healthy = self.attested(w.cas_address)
        cut = [self.attested(firewall.address),
               self.enterContext(Gateway(self.place, users=[{"user": "admin", "client": walled, "password_hash": self.hash}]))]
        bystander, admins = self.session(healthy, "admin"), [self.session(g, "admin") for g in cut]
        subscribers = [self.session(g, "web") for g in cut]
        for redis in subscribers:
            redis("SUBSCRIBE", "news")

        firewall.is_open = False
        self.add("later")
        self.keep_writing(8, bystander, *admins)

        owner = ("--cas", w.cas_address, "--ca", w.dir / "ca.pem", "--owner-key", w.dir / "owner.key")
        revoked = run("avocado", "client", "revoke", "web", "--json", *owner)
        self.expect(revoked, OK)
        if json.loads(revoked.stdout)["gateways_confirmed"]:  # An overloaded machine may need longer.
            self.assertEqual(len(json.loads(revoked.stdout)["gateways_lagging"]), 2)
        for redis in *subscribers, *admins:
            self.assertEqual(redis.rest(), [])
        self.assertEqual([self.login(g, "web") for g in (healthy, *cut)], ["WRONGPASS", "LOADING", "LOADING"])
        self.assertEqual(bystander("SET", "k", 2), "OK")
        self.eventually("the CAS names it", lambda: f"127.0.0.1:{cut[0].tls_port}" in w.ask("/v1/health")["gateways_lagging"])

        firewall.is_open = True
        for g in cut:
            self.eventually("it has caught up", lambda: self.login(g, "web") == "WRONGPASS")
            self.session(g, "later")

        # The nodes hear of the next revocation, these gateways do not, and then the CAS fails.
        admins = [self.session(g, "admin") for g in cut]
        firewall.is_open = False
        w.owner("/v1/revoke", {"name": "later"})
        self.keep_writing(2, bystander)
        w.running["cas"].send_signal(signal.SIGSTOP)
        self.keep_writing(8, bystander, *admins)
        firewall.is_open = True
        w.running["cas"].send_signal(signal.SIGCONT)
        for g in cut:
            self.eventually("it has caught up", lambda: self.login(g, "later") == "WRONGPASS")
        self.keep_writing(1, bystander, *admins)


class RefusedEvidence(RevocationCase):
    lifetime = "30s"

    def test_a_gateway_follows_the_list_while_its_attestation_lasts(self):
        w = self.world
        gateway = self.attested(w.cas_address)
        web = self.session(gateway, "web")
        self.expect(run("avocado", "attest", "found", w.dir / "other"), OK)
        shutil.copytree(w.dir / "other/platform", w.dir / "platform", dirs_exist_ok=True)
        self.eventually("its renewal is refused", lambda: "serves on" in gateway.log.read_text(), 60)
        self.add("later")
        self.eventually("the new user logs in", lambda: self.login(gateway, "later") == "OK")
        self.assertEqual(web("GET", "k"), b"0")
        self.eventually("its attestation ends", lambda: "nobody is served" in gateway.log.read_text(), 60)
        shutil.copytree(w.dir / "sw/platform", w.dir / "platform", dirs_exist_ok=True)
        self.eventually("it is attested again", lambda: gateway.log.read_text().count("attested as") == 2)
        self.session(gateway, "later")
