# SPDX-License-Identifier: Apache-2.0
"""What the chart's controller keeps in its Secrets, and revokes when they are lost. The Kubernetes API is a mock."""

import json
import os
import re
import socket
import unittest

from cluster import HANG_S, OK, ROOT, Case, Machines, free_ports
from gateway import Connection, tls_context
from mock_api import ACCOUNT, MockApi


@unittest.skipUnless(os.geteuid() == 0, "a mount namespace takes root")
class LostSecrets(Case):
    def setUp(self):
        self.m = self.enterContext(Machines("--workers", 1))
        self.api = self.enterContext(MockApi(self.m.base))
        self.addCleanup(self.api.shutdown)
        self.pods, self.ports = [], free_ports(3)
        self.addCleanup(self.stop_pods)
        self.expect(self.m.start_cas(), OK)
        for node, port in enumerate(self.ports, 1):
            self.expect(self.m.join(node, options=("--gateway-port", port)), OK)

    def stop_pods(self):
        for pod in self.pods:
            pod.kill()
            pod.wait()

    def apply(self, *users):
        """Returns the password of each user, once the CAS has it."""
        manifest = (ROOT / "packaging/kubernetes/base/controller.yaml").read_text().replace("$(NAMESPACE)", "test")
        settings = json.JSONDecoder().raw_decode(re.search(r"(?s)--settings\s+- \|\s+(.*)", manifest)[1])[0]
        settings |= {"cas": self.m.address,
                     "users": {user: settings["users"]["default"] | {"secret": f"avocado-redis-{user}"} for user in users}}
        self.stop_pods()
        self.pods = [self.api.start_pod(self.m.base / "keys", "keys", "--dir", self.m.cas),
                     self.api.start_pod(self.m.base / "controller", "control", "--settings", json.dumps(settings))]
        self.eventually("the users are added", lambda: set(self.passwords()) == set(users))
        return self.passwords()

    def passwords(self):
        records = json.loads(self.api.secret("avocado-owner", "users") or "{}")
        return {user: record["applied"] for user, record in records.items() if "applied" in record}

    def accepts(self, user, password):
        tls = tls_context(self.m.cas / "ca/ca.crt")
        tls.check_hostname = False
        try:
            with Connection(tls.wrap_socket(socket.create_connection(("127.0.0.1", self.ports[0]), HANG_S))) as r:
                return r("AUTH", user, password) == "OK"
        except OSError:
            return None

    def owner(self, *words):
        return json.loads(self.expect(self.m.owner(*words, "--json"), OK).stdout)

    def clients(self):
        return {c["name"] for c in self.owner("client", "list")["clients"] if c["state"] == "active"}

    def invites(self):
        return {invite["id"] for invite in self.owner("invite", "list")["invites"]}

    def pod_invites(self):
        return {self.api.secret(name, "id") for name in ("avocado-invite", "avocado-cas-invite")}

    def test_an_existing_secret_keeps_its_kind_of_ca(self):
        self.owner("gateway", "on", "--no-wait")
        cluster_ca, redis_ca = ((self.m.cas / "ca" / name).read_text() for name in ("ca.crt", "redis-ca.crt"))
        outdated = (self.api.run / ACCOUNT / "ca.crt").read_text()
        # Release 0.4 wrote the cluster's CA, and 0.5 the other. Without a URL, a Secret would wait for pods.
        cases = {"four": (cluster_ca, cluster_ca), "rotated": (outdated, cluster_ca), "five": (redis_ca, redis_ca),
                 "new": ("", redis_ca)}
        for user, (before, _) in cases.items():
            self.api.fill(f"avocado-redis-{user}", {"url": "former", "ca.crt": before})
        self.apply(*cases)
        for user, (_, after) in cases.items():
            name = f"avocado-redis-{user}"
            self.eventually("the Secret is written", lambda: self.api.secret(name, "password"))
            self.assertEqual([self.api.secret(name, key) for key in ("ca.crt", "redis-ca.crt", "cluster-ca.crt")],
                             [after, redis_ca, cluster_ca], user)

    def test_nothing_survives_that_the_values_do_not_name(self):
        before = self.apply("default", "web")
        self.eventually("the passwords work", lambda: all(self.accepts(*login) for login in before.items()))
        self.owner("client", "add", "by-hand", "--all")
        by_hand = {self.owner("invite", "--for=machines")["id"]}

        # A lost invite is replaced and revoked. What the owner has made stays.
        lost = self.pod_invites()
        self.api.erase("avocado-invite")
        self.api.erase("avocado-cas-invite")
        self.eventually("there are new invites", lambda: "" not in self.pod_invites())
        self.assertFalse(lost & self.invites())
        self.assertEqual(self.invites(), self.pod_invites() | by_hand)
        self.assertEqual(self.clients(), {"default", "web", "by-hand"})

        # A reinstallation, with one user fewer.
        self.stop_pods()
        self.api.objects.clear()
        after = self.apply("web")
        self.assertEqual(self.clients(), {"web"})
        self.assertEqual(self.invites(), self.pod_invites())
        self.eventually("the new password works", lambda: self.accepts("web", after["web"]))
        self.assertEqual([self.accepts(*login) for login in before.items()], [False, False])

        # The chart of release 0.4 wrote neither key if its values named no user. That is no loss.
        self.owner("client", "add", "by-hand", "--all")
        self.stop_pods()
        self.api.erase("avocado-owner", "users")
        self.api.erase("avocado-owner", "reset")
        self.apply("shop")
        self.assertIn("by-hand", self.clients())

        # The loss of the owner's Secret alone, while the pods run.
        self.api.erase("avocado-owner")
        self.eventually("the user is added again", self.passwords)
        self.assertEqual(self.clients(), {"shop"})
