# SPDX-License-Identifier: Apache-2.0
"""Patching hosts as docs/operate/confidential.md says. A new key file stands for a microcode update. QRM-11"""

import json
import os
import shutil
import unittest

from cluster import OK, Case, Machines, kill_all, run

LONG = unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "takes long; set AVOCADO_LONG=1")


def patch(folder):
    kill_all(folder)
    (folder / "cas/seal.key").write_bytes(os.urandom(32))


class SealKey(Case):
    def group(self):
        m = self.enterContext(Machines("--rf", 1))
        self.expect(m.start_cas(), OK)
        invite = self.expect(m.owner("invite", "--for", "cas", "--uses", 2, "--json"), OK)
        (m.base / "cas-invite").write_text(json.loads(invite.stdout)["invite"])
        for member in (4, 5):
            self.expect(m.join(member, options=("--zone", f"zone{member}")), OK)
        self.has_three_voters(m)
        return m

    def states(self, m):
        members = json.loads(m.owner("quorum", "--json").stdout).get("cas_members", [])
        return [(member["live"], member["role"] in ("leader", "voter")) for member in members]

    def has_three_voters(self, m):
        self.eventually("three members vote", lambda: self.states(m) == [(True, True)] * 3)

    def reboot(self, m, member):
        patch(m.folder(member) if member else m.cas)
        self.eventually("the group misses it", lambda: (False, True) in self.states(m))
        self.expect(m.join(member) if member else m.start_cas(), OK)
        self.has_three_voters(m)

    def test_a_member_gets_its_state_from_the_group(self):
        self.reboot(self.group(), 4)

    @LONG
    def test_all_members_in_turn_and_nobody_without_the_pass(self):
        m = self.group()
        policy = m.owner("policy", "show").stdout
        for member in (4, 5, 0, 4):
            self.reboot(m, member)
        self.assertEqual(m.owner("policy", "show").stdout, policy)
        self.expect(m.owner("quorum"), OK, "zone4", "zone5")
        patch(m.folder(5))
        shutil.copy(m.folder(4) / "cas/cas.db.pass", m.folder(5) / "cas")
        m.start(5)
        self.eventually("it is refused", lambda: "invite" in (m.folder(5) / "log/cas.log").read_text().splitlines()[-1])

    @LONG
    def test_the_former_seat_ends_even_if_its_successor_never_serves(self):
        """Otherwise a host could collect seats."""
        m = self.group()
        patch(m.folder(4))
        self.eventually("the group misses it", lambda: (False, True) in self.states(m))
        cas = m.folder(4) / "cas"
        # It gets a seat, and then ends because the port is in use.
        run("avocado-cas", "--listen", m.address, "--address", f"127.0.0.1:{m.ports[4]}", "--state", cas / "cas.db",
            "--seal-key", cas / "seal.key", "--ca-out", m.folder(4) / "ca/ca.crt", "--evidence", f"software:{m.cas}/sw/platform")
        self.eventually("only its successor is left", lambda: sorted(self.states(m)) == [(False, False), *[(True, True)] * 2])
        self.expect(m.join(4), OK)
        self.has_three_voters(m)

    @LONG
    def test_a_single_cas_is_recovered(self):
        with Machines("--rf", 1) as m:
            self.expect(m.start_cas(), OK)
            self.expect(m.join(1), OK)
            self.expect(m.owner("client", "add", "web", "--all", "--out", m.yaml), OK)
            self.expect(m.avocado("put", "k", "kept"), OK)
            patch(m.cas)
            done = run("avocado", "init", "--listen", m.address, "--dir", m.cas, "--timeout", 10)
            self.assertIn(b"microcode", done.stderr)
            self.expect(m.owner("recover"), OK, "fenced")
            self.expect(m.join(2), OK)
            self.expect(m.avocado("get", "k"), OK, "kept")
