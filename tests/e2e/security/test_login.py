# SPDX-License-Identifier: Apache-2.0
"""Clients verify the CAS's evidence before they spend an invite: avo_login and avocado login."""

import hashlib
from concurrent.futures import ThreadPoolExecutor

from cluster import BUILD, OK, REFUSED, USAGE, run
from world import BY_EVIDENCE, World, WorldCase, digest


class Login(WorldCase):
    def setUp(self):
        super().setUp()
        self.root, self.out = self.world.dir / "sw/root/root_ca.pem", self.world.dir / "app/client.yaml"
        self.cas = digest(BUILD / "avocado-cas")

    def invite(self):
        made = self.world.owner("/v1/clients", {"order": "add", "name": "web", "may": [], "invite": True})
        return f"avocado1-{hashlib.sha256(made['ca'].encode()).hexdigest()[:40]}-{made['secret']}"

    def test_an_application_needs_no_tool(self):
        def app(measurement=self.cas):
            return run("tests/e2e/login", self.out, self.world.cas_address, invite,
                       f"version: 2\nsoftware:\n  mrenclave: [{measurement}]", self.root.read_text())

        self.serving(*BY_EVIDENCE)
        invite = self.invite()
        self.expect(app("ab" * 32), REFUSED, "rule measurement")
        self.expect(app("no"), USAGE, "policy: ")
        self.assertFalse(self.out.parent.exists())
        with ThreadPoolExecutor() as workers:  # the invite is good once
            for done in workers.map(app, [self.cas] * 3):
                self.expect(done, OK)
        self.expect(app("ab" * 32), REFUSED, "rule measurement")

    def test_the_same_program_of_another_owner(self):
        def login(w, *words):
            return run("avocado", "login", w.cas_address, "--out", self.out, "--measurement", self.cas,
                       "--software", w.dir / "sw/root/root_ca.pem", *words)

        other = World()
        self.addCleanup(other.close)
        other.found()
        self.founded()
        self.eventually("it serves", lambda: "serving at" in other.log("cas"))
        invite = self.invite()
        self.expect(login(other, "--invite", invite), REFUSED, "not the CAS that made")
        self.expect(login(self.world), USAGE, "an invite is needed")
        self.expect(login(self.world, "--invite", invite), OK, "NOT PROTECTED")
        self.expect(login(other), USAGE, "is not overwritten")
        ca = self.out.with_name("ca.crt")
        attested = ca.read_text()
        ca.write_text(attested + (other.dir / "ca.pem").read_text())
        self.expect(login(self.world), OK)
        self.assertEqual(ca.read_text(), attested)
        self.expect(run("avocado", "verify", self.world.cas_address, "--measurement", self.cas, "--software", self.root,
                        "--ca", other.dir / "ca.pem"), REFUSED, "no certificate of the expected CA")
