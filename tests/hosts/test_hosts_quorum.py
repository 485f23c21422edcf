# SPDX-License-Identifier: Apache-2.0
"""The CAS on three machines, and its recovery. AVOCADO_LONG=1 adds a minute without any CAS."""

import json
import os
import shutil
import time
import unittest

from cluster import OK, REFUSED, UNAVAILABLE, USAGE
from hosts import HOSTS, HostsCase


class QuorumCase(HostsCase):
    def order(self, *words):
        return self.owner.avocado(*words, "--cluster", "client.yaml", "--owner-key", "admin.key")

    def members(self):
        if not (self.owner.dir / "admin.key").exists():
            return super().members()
        return json.loads(self.order("member", "list", "--json").stdout)

    def holds(self, **facts):
        self.eventually(str(facts), lambda: facts.items() <= self.members().items())

    def a_node_is_replaced_and_the_client_renews(self, node):
        self.holds(state="whole")
        pid = node.pid(f"node-{node.number}")
        node.sh(f"kill -9 {pid}")
        self.eventually("it starts again", lambda: node.pid(f"node-{node.number}") != pid)
        self.holds(state="whole")
        self.eventually("the client renews", lambda: self.client("renew").returncode == OK)
        self.nothing_is_lost()


@HOSTS
class Group(QuorumCase):
    """Hosts 4 to 6 have the CAS."""

    cas = "10.77.0.14:7000"

    def setUp(self):
        self.seats = self.machines(6)[4:]
        founder = self.seats[0]
        self.expect(founder.avocado("init", "--listen", self.cas, "--in-memory"), OK, "avocado join")
        self.take_invite(founder, founder.data)
        shutil.copy(founder.data / "owner.key", self.owner.dir / "admin.key")
        for h in self.hosts[1:4]:
            self.expect(self.join(h), OK)
        self.expect(self.join(self.seats[1], "--cas"), OK, "it takes three")
        self.expect(self.join(self.seats[2], "--cas"), OK)
        self.login(self.owner)
        self.holds(state="whole", cas_voters_live=3)
        (self.owner.dir / "records").write_text("kept\tvalue\n")
        self.expect(self.client("import", "records"), OK)

    def change(self):
        self.eventually("a change is made", lambda: self.order("invite", "--for=machines").returncode == OK)

    def test_a_minority_dies_is_set_back_and_loses_its_disk(self):
        self.eventually("the nodes know all", lambda: all(
            h.sh("cat avocado-data/ca/ca.crt.cas || true").count(",") == 2 for h in self.hosts[1:4]))
        leader = next(m["address"] for m in self.members()["cas_members"] if m["role"] == "leader")
        a, b, c = sorted(self.seats, key=lambda h: not leader.startswith(h.ip))
        b.sh("cp -a avocado-data/cas old")
        a.power_off()
        died = time.monotonic()
        self.change()
        print(f"a change {time.monotonic() - died:.1f} s after the leader's death;", end=" ")
        self.a_node_is_replaced_and_the_client_renews(self.hosts[1])
        self.expect(self.client("status"), OK, "2 of 3 voting members")
        invites = self.order("invite", "list").stdout.count(b"\n")

        shutil.rmtree(a.data)
        a.boot()
        self.cas = f"{b.ip}:7000"
        self.expect(self.join(a, "--cas"), OK)
        self.holds(cas_voters=3, cas_voters_live=3)
        for host, harm in ((b, "cp old/cas.db avocado-data/cas"), (c, "echo torn > avocado-data/cas/cas.db")):
            self.expect(host.avocado("down"), OK)
            self.holds(cas_voters_live=2)
            host.sh(harm)
            self.expect(self.join(host, "--cas"), OK)
            self.holds(cas_voters_live=3)
        self.assertEqual(self.order("invite", "list").stdout.count(b"\n"), invites)
        self.expect(b.avocado("recover"), REFUSED, "needs no recovery")

    def test_a_power_cut_and_a_member_that_returns_after_the_recovery(self):
        a, b, c = self.seats
        for h in self.seats:
            h.power_off()
            h.boot()
        self.expect(self.join(a, "--cas", "--timeout", 1), UNAVAILABLE)
        self.eventually("it says why", lambda: b"or else all of them" in self.order("invite", "--for=machines").stderr)
        for done in self.at_once(lambda h: self.join(h, "--cas"), [b, c]):
            self.expect(done, OK)
        self.holds(cas_voters_live=3, line=0)

        for h in (b, c):
            h.unplug()
        self.expect(a.avocado("recover"), OK, "fenced")
        self.holds(cas_voters=1, line=1, state="whole")
        for h in (b, c):
            h.plug()
        self.holds(cas_voters_live=3, line=1)
        self.expect(self.order("quorum", "remove", f"{c.ip}:7000"), OK)
        self.eventually("the removed member stops", lambda: c.programs() == set())
        self.nothing_is_lost()


@HOSTS
class Recovery(QuorumCase):
    def lose_the_cas(self):
        self.expect(self.owner.avocado("down"), OK)
        self.owner.sh("mv avocado-data lost")

    def test_two_of_three_keys_and_the_nodes_alone(self):
        owner, a, _, _ = self.machines(3)
        owner.sh("for k in ann bo; do openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out $k; done;"
                 "openssl genpkey -algorithm RSA -out hsm; for k in ann bo hsm; do openssl pkey -in $k -pubout; done > pub")
        self.expect(owner.avocado("init", "--listen", self.cas, "--recovery-keys", "pub"), USAGE, "how many")
        self.found("--recovery-keys", "pub", "--recovery-need", 2)
        self.load()
        self.lose_the_cas()
        words = ["recover", "--listen", self.cas, "--key", "ann", "--shares-out", "shares", "--timeout", 1]
        self.eventually("one has agreed", lambda: b"1 of 2 needed" in owner.avocado(*words).stderr)
        line = owner.avocado(*words).stderr.decode().split("--key KEY")[1].split()
        self.expect(owner.avocado("recover", self.cas, "--key", "lost/recovery.key", *line), UNAVAILABLE, "not among")
        owner.sh("openssl cms -decrypt -inform DER -in shares/key-3a.der -inkey hsm -out share")
        self.expect(a.avocado("recover", self.cas, "--share", owner.dir / "share", *line), OK, "fenced")
        self.eventually("the owner has a key", (owner.data / "owner.key").exists)
        owner.sh("cp avocado-data/owner.key admin.key")
        self.a_node_is_replaced_and_the_client_renews(a)
        self.judge_load()

    @unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "takes more than a minute: AVOCADO_LONG=1")
    def test_certificates_of_20_s_and_no_cas_for_a_minute(self):
        owner = self.machines(3)[0]
        self.found("--certificate-lifetime", 20)
        incarnations = [m["incarnation"] for m in self.members()["members"]]
        self.lose_the_cas()
        time.sleep(60)
        owner.sh("cp lost/owner.key admin.key")
        self.expect(owner.avocado("recover", "--listen", self.cas, "--key", "lost/recovery.key", "--owner-key",
                                  "admin.key", "--from", "lost/cas/cas.db"), OK, "fenced")
        owner.sh("rm client.*")  # its certificate has ended
        made = self.expect(owner.avocado("invite", "--client", "owner", "--owner-key", "admin.key"), OK)
        self.expect(owner.avocado("login", self.cas, "--invite", made.stdout.decode().strip()), OK)
        self.assertEqual([m["incarnation"] for m in self.members()["members"]], incarnations)
        self.nothing_is_lost()


if __name__ == "__main__":
    unittest.main()
