# SPDX-License-Identifier: Apache-2.0
"""`avocado verify --accept`, as an application's team runs it. tests/cli/test_admission.c has the rules of hardware. CAS-14"""

import itertools
import json
import re
import select
import socket
import socketserver
import subprocess
import threading
import time

from cluster import BUILD, HANG_S, OK, REFUSED, UNAVAILABLE, USAGE, Case, Cluster, Machines, run
from world import BY_EVIDENCE, WorldCase, digest

ADMITS_MORE = 7
OTHER = "ab" * 32
PROGRAMS = ("avocadod", "avocado-cas", "avocado-las")


def write_list(path, *programs, prefix="software:", **instead):
    path.write_text("".join(f"{prefix}{instead.get(name) or digest(BUILD / name)}  {name}\n" for name in programs))
    return path


def gateway_role(program):
    return f"  - role: gateway\n    evidence: |\n      {{version: 2, software: {{mrenclave: [{program}]}}}}\n"


class Balancer(socketserver.ThreadingTCPServer):
    """Passes each connection to the next of `backends`, as a Kubernetes Service does. Without any, it closes them."""

    daemon_threads = True

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            self.server.was_asked.set()
            if not self.server.backends:
                return
            port = self.server.backends[next(self.server.turns) % len(self.server.backends)]
            with socket.create_connection(("127.0.0.1", port), HANG_S) as backend:
                other = {self.request: backend, backend: self.request}
                while (ready := select.select(list(other), [], [], HANG_S)[0]) and (data := ready[0].recv(1 << 16)):
                    other[ready[0]].sendall(data)

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.backends, self.turns, self.was_asked = [], itertools.count(), threading.Event()
        self.address = f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class Policies(WorldCase):
    def setUp(self):
        super().setUp()
        w = self.world
        self.list, self.ca = write_list(w.dir / "release.txt", *PROGRAMS), w.dir / "redis-ca.crt"
        self.policy, self.version = (w.dir / "policy.yaml").read_text(), 1

    def verify(self, *options):
        return run("avocado", "verify", self.world.cas_address, "--accept", self.list, "--ca-out", self.ca, *options)

    def set_policy(self, text):
        self.version += 1
        answer = self.world.owner("/v1/policy", {"policy": text.replace("policy: 1", f"policy: {self.version}"),
                                                 "new_evidence": "sgx,software"})
        self.assertEqual(answer.get("policy"), self.version, answer)

    def expect_excess(self, *rules, options=()):
        self.ca.unlink(missing_ok=True)
        told = json.loads(self.expect(self.verify("--json", *options), ADMITS_MORE).stdout)
        self.assertEqual((told["status"], [(e["role"], e["rule"]) for e in told["excess"]]), ("ADMITS_MORE", list(rules)))
        self.assertFalse(self.ca.exists())

    def test_a_cluster_that_admits_only_the_list(self):
        w = self.world
        self.founded()
        self.expect(self.verify(), OK, "NOT PROTECTED", "replica, with software evidence", digest(BUILD / "avocadod"),
                    "does not prove", "will admit later", "whose cluster this is")
        self.assertEqual(self.ca.read_text(), w.ask("/v1/issuer")["redis_ca"])
        told = json.loads(self.expect(self.verify("--json"), OK).stdout)
        self.assertEqual((told["protected"], told["excess"], set(told["admission"]["roles"])),
                         (False, [], {"replica", "las", "cas"}))

        self.ca.unlink()
        self.expect(self.verify("--fingerprint", "0" * 40), REFUSED, "another one", told["fingerprint"])
        self.expect(self.verify("--fingerprint", "beef"), USAGE, "40 lower-case hex digits")
        self.expect(self.verify("--measurement", OTHER), USAGE, "leave out")
        self.expect(self.verify("--ca-out", self.list), USAGE, "would overwrite")
        self.expect(self.verify("--ca-out", w.dir / "none/ca.crt"), USAGE, "No such file")
        write_list(self.list, *PROGRAMS, prefix="")
        self.expect(self.verify(), REFUSED, "software mode or is emulated")
        write_list(self.list, *PROGRAMS, **{"avocado-cas": OTHER})
        self.expect(self.verify(), REFUSED, "rule measurement")
        write_list(self.list, "avocadod")
        self.expect(self.verify(), USAGE, "no value for the role cas")
        self.list.write_text("version: 2\nsoftware: {}\n")
        self.expect(self.verify(), USAGE, "any program could pass")
        self.assertFalse(self.ca.exists())

    def test_a_policy_that_admits_more(self):
        w, replica = self.world, digest(BUILD / "avocadod")
        self.founded()
        until = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 3600))
        emergency = (f"emergency:\n  until: {until}\n  reason: private\n  replica_evidence: |\n"
                     "    {version: 2, software: {tcb_statuses: [UpToDate, OutOfDate]}}\n")
        for text, excess in (
                (self.policy.replace(replica, f"{replica}, {OTHER}"), [("replica", "mrenclave")] * 2),  # also through a LAS
                (self.policy.replace(f"{replica}]\n", f"{replica}]\n      sgx: {{}}\n"), [("replica", "kind")]),
                (self.policy.replace("las: allowed", f"las: allowed\n    executables: [{OTHER}]"), [("replica", "executables")]),
                (self.policy + gateway_role(OTHER), [("gateway", "role")]),
                (self.policy + emergency, [("replica", "tcb_statuses")])):
            self.set_policy(text)
            self.expect_excess(*excess)
        self.expect(self.verify(), ADMITS_MORE, "MORE THAN YOU ACCEPT", "during the emergency", until)

        self.set_policy(self.policy.replace('software_roots: ["', f'software_roots: ["{OTHER}", "'))
        self.expect_excess((None, "software_roots"), options=("--software", w.dir / "sw/root/root_ca.pem"))
        self.set_policy(self.policy)
        w.owner("/v1/clients", {"order": "add", "name": "proxy", "may": [], "gateway": True})
        self.expect_excess((None, "gateways_unattested"))
        w.owner("/v1/clients", {"order": "revoke", "name": "proxy"})
        self.expect(self.verify("--software", w.dir / "sw/root/root_ca.pem"), OK)

    def test_a_replica_of_an_earlier_policy(self):
        w = self.world
        self.founded()
        w.start_replica(1, *BY_EVIDENCE)
        self.says("cas", "node 1 joins")
        self.set_policy(self.policy.replace(digest(BUILD / "avocadod"), OTHER))
        write_list(self.list, *PROGRAMS, avocadod=OTHER)
        self.expect_excess(("replica", "member"))
        self.expect(self.verify(), ADMITS_MORE, f"node 1 runs the program {digest(BUILD / 'avocadod')}")

        self.assertEqual(w.stop("cas"), OK)
        (w.dir / "cas.log").write_text("")
        w.start_cas()
        self.says("cas", "serving at")
        self.assertEqual([member["policy"] for member in w.ask("/v1/admission")["members"]], [1])

    def test_a_gateway_of_an_earlier_policy(self):
        w = self.world
        self.founded()
        self.set_policy(self.policy + gateway_role(digest(BUILD / "avocado-gateway")) +
                        "gateway: |\n  hosts: [redis.example]\n  users: [{user: web, client: web}]\n")
        w.start("gateway", "avocado-gateway", "--cas", w.cas_address, "--cas-ca", "ca.pem", *BY_EVIDENCE,
                "--host", "redis.example", "--listen", "tls:127.0.0.1:0")
        self.says("cas", "gateway redis.example is attested")
        self.set_policy(self.policy)
        self.expect_excess(("gateway", "member"))

    def test_the_public_route_has_nothing_private(self):
        w = self.world
        self.founded()
        hashed = run("avocado-gateway", "--hash-password", stdin=b"sesame").stdout.decode().strip()
        self.set_policy(self.policy.replace("      version: 1\n", "      version: 1 # private-comment\n") + gateway_role(OTHER) + (
            "clients: [{client: private-client}]\n"
            "secrets: [{secret: private-name, recipients: replica, value: private-value}]\n"
            f"gateway: |\n  hosts: [private.example]\n"
            f"  users: [{{user: private-user, client: private-client, password_hash: '{hashed}'}}]\n"))
        w.owner("/v1/clients", {"order": "add", "name": "private-proxy", "may": [], "gateway": True, "password_hash": hashed})
        told = w.ask("/v1/admission")
        self.assertEqual(told["gateways_unattested"], 1)
        self.assertNotRegex(json.dumps(told), rf"private|{re.escape(hashed[:7])}")


class Deployed(Case):
    def test_the_fingerprint_is_that_of_invites_and_survives_a_rotation(self):
        with Cluster() as c:
            def verify(*options):
                return run("avocado", "verify", (c.dir / "cas/address").read_text().strip(), "--json",
                           "--accept", write_list(c.base / "release.txt", *PROGRAMS), *options)

            first = run("avocado", "invite", "--for=machines", "--dir", c.dir).stdout.decode().split("-")[1]
            self.assertEqual(json.loads(self.expect(verify(), OK).stdout)["fingerprint"], first)
            self.expect(run("avocado", "rotate", "ca", "--now", "--dir", c.dir, "--timeout", 50), OK)
            self.assertNotEqual(json.loads(self.expect(verify("--fingerprint", first), OK).stdout)["fingerprint"], first)

    def test_it_waits_for_a_service_in_front_of_three_members(self):
        with Machines() as m, Balancer() as service:
            self.expect(m.start_cas(), OK)
            (m.base / "cas-invite").write_bytes(self.expect(m.owner("invite", "--for", "cas", "--uses", 2), OK).stdout)
            for member in 4, 5:
                self.expect(m.join(member), OK)
            words = ["verify", service.address, "--accept", write_list(m.base / "release.txt", *PROGRAMS),
                     "--ca-out", m.base / "redis-ca.crt"]
            with subprocess.Popen([BUILD / "avocado", *words, "--timeout", "60"], stdout=subprocess.PIPE) as waiting:
                self.assertTrue(service.was_asked.wait(HANG_S))
                self.expect(run("avocado", *words, "--timeout", "300ms"), UNAVAILABLE)
                service.backends = [m.ports[0], m.ports[4], m.ports[5]]
                said = waiting.communicate(timeout=HANG_S)[0]
            self.assertEqual(waiting.returncode, OK, said)
            self.assertIn(f"  CAS 127.0.0.1:{m.ports[5]}\n".encode(), said)
            self.expect(run("avocado", "verify", service.address, "--measurement", digest(BUILD / "avocado-cas"),
                            "--software", m.cas / "sw/root/root_ca.pem"), OK)
