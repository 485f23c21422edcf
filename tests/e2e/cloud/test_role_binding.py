# SPDX-License-Identifier: Apache-2.0
"""Evidence from an agent counts only for that agent's role, although all roles have the same measurement (EVD-11)."""

import hashlib
import re
import socket
import subprocess

from cluster import BUILD, HANG_S, OK, REFUSED, UNAVAILABLE, USAGE, run
from guest_roles import SiteCase, measurements


class RoleBinding(SiteCase):
    def setUp(self):
        super().setUp()
        self.direct = self.site.evidence[1]
        for role in ("replica", "cas", "gateway"):
            agent = self.enterContext(subprocess.Popen(
                [BUILD / "avocado", "attest", "serve", self.direct, "--role", role, "--socket", self.site.base / role]))
            self.addCleanup(agent.kill)
            self.eventually("the agent answers", lambda: self.make(role).returncode == OK, HANG_S)

    def make(self, role):
        return run("avocado", "attest", "make", f"agent:{self.site.base / role}", "--evidence", self.site.base / "evidence",
                   "--collateral", self.site.base / "collateral")

    def accept(self, rule):
        """`guests init` refuses the rule for guests with one role, so it is added to the policy afterwards."""
        agent = hashlib.sha256((BUILD / "avocado").read_bytes()).hexdigest()
        self.site.rules.write_text(f"version: 2\nsoftware:\n  mrenclave: [{agent}, {measurements(BUILD)}]\n")
        self.expect(self.site.init(), OK)
        policy = self.site.laptop / "policy.yaml"
        policy.write_text(re.sub(r"(?m)^ +(?=mrenclave:)", rf"\g<0>{rule}\n\g<0>", policy.read_text()))

    def bootstrap(self):
        self.use("cas")
        self.site.boot_cas(0, 1, 2)
        self.expect(self.site.owner("guests", "found", "--timeout", "50"), OK)

    def use(self, role):
        self.site.evidence = ("--evidence", f"agent:{self.site.base / role}" if role else self.direct)

    def replica_is_refused(self, role, reason):
        self.use(role)
        self.site.boot_replicas(1)
        self.assertEqual(self.site.running.pop("node1").wait(HANG_S), REFUSED)
        self.assertIn(reason, self.site.console("node1").splitlines()[-1])

    def test_a_replica_joins_only_with_the_evidence_of_its_role(self):
        self.accept("role_binding: required")
        self.bootstrap()
        for role in ("gateway", "cas", None):
            self.replica_is_refused(role, "rule role_binding")
        self.use("replica")
        self.site.boot_replicas(1, 2, 3)
        self.is_healthy()
        self.site.stop("cas2")
        self.site.boot_cas(2)
        self.says("cas2", "rule role_binding")

    def test_roles_stay_apart_if_the_policy_lacks_the_rule(self):
        self.accept("")
        self.bootstrap()
        self.replica_is_refused("gateway", "relayed evidence")

    def test_the_owner_does_not_take_a_gateway_for_the_cas(self):
        self.accept("role_binding: required")
        self.use("gateway")
        self.site.boot_cas(0)
        self.expect(self.site.owner("guests", "found", "--timeout", "50"), REFUSED, "rule role_binding")
        self.assertFalse((self.site.laptop / "ca.crt").exists())

    def test_bad_requests_and_options(self):
        with socket.socket(socket.AF_UNIX) as client:
            client.connect(str(self.site.base / "cas"))
            client.sendall(b"short")
            client.shutdown(socket.SHUT_WR)
            self.assertEqual(client.recv(1), b"")
        self.expect(self.make("cas"), OK)
        self.expect(self.make("nobody"), UNAVAILABLE, "avocado attest serve")
        serve = ("avocado", "attest", "serve", self.direct, "--socket", self.site.rules, "--role")
        self.expect(run(*serve, "las"), USAGE, "--role replica, cas, gateway or backup")
        self.expect(run(*serve, "cas"), USAGE, "cannot listen")
        self.assertTrue(self.site.rules.is_file())
