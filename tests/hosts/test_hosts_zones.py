# SPDX-License-Identifier: Apache-2.0
"""docs/operate/deploy.md#zones: a cluster loses a zone, and one that serves is given zones."""

import json

from cluster import OK, USAGE
from hosts import HOSTS, HostsCase


@HOSTS
class Zones(HostsCase):
    def risks(self):
        return {z["zone"]: (z["slots_at_risk"], z["cas_at_risk"]) for z in self.members().get("zones", [])}

    def is_safe(self):
        return self.risks() == dict.fromkeys("abc", (0, False)) and self.members().get("health") == "whole"

    def test_machines_join_zone_by_zone_and_one_zone_is_lost(self):
        _, *servers = self.machines(6, owner_zone="b")
        self.init("--nodes", 6, "--groups", 8, "--zone", "b")
        for h in sorted(servers, key=lambda h: h.zone):
            self.expect(self.join(h, "--zone", h.zone), OK)
        self.fill()
        self.expect(self.client("status"), OK, "zone a: nodes 1, 2; its loss would stop nothing",
                    "its loss would stop the CAS, but no slot", "needs members in three zones")
        for h in servers[0], servers[3], servers[2]:  # At first zone a has two of three.
            self.expect(self.join(h, "--cas", "--dir", "cas", "--zone", h.zone), OK)
        self.eventually("no zone is needed", self.is_safe)
        self.load()
        self.lab.lose_zone("a")
        self.becomes("degraded")
        self.expect(self.client("status"), OK, "ITS LOSS WOULD STOP 1024 of 1024 slots and the CAS")
        self.expect(self.client("status", "--metrics"), OK, 'avocado_zone_slots_at_risk{zone="b"} 1024',
                    'avocado_zone_cas_at_risk{zone="a"} 0')
        self.judge_load()

    def test_a_cluster_is_given_zones_while_it_serves(self):
        owner, *servers = self.machines(4)
        self.found()
        self.assertNotIn(b"zone", self.client("status").stdout)
        for words in ("1=a", "9=b"), ("1=a", "2=b c"), ("1=a", "1=b"), ("1",), ():
            self.expect(owner.avocado("member", "zone", *words), USAGE)
        for name in "", "-a", "x" * 64:
            self.expect(self.join(servers[0], f"--zone={name}"), USAGE, "--zone")
        self.assertEqual(self.risks(), {})
        self.load()
        self.expect(owner.avocado("member", "zone", "1=a", "2=a", "3=b", "4=b", f"{self.cas}=a"), OK,
                    "ITS LOSS WOULD STOP 1024 of 1024 slots and the CAS", "fewer than three zones")
        self.expect(self.join(servers[3], "--zone", "c"), OK)
        self.eventually("the standby votes", lambda: self.risks() == {"a": (0, True), "b": (0, False), "c": (0, False)})
        self.assertEqual([n["zone"] for n in json.loads(self.client("status", "--json").stdout)["nodes"]], list("aabc"))
        self.judge_load()
        # The later word counts, and the CAS keeps it.
        self.expect(owner.avocado("member", "zone", "4=d", "2="), OK, "without a zone: node 2")
        self.expect(owner.avocado("restart"), OK)
        self.eventually("all have reported", lambda: self.members().get("state") == "whole")
        self.assertEqual([m["zone"] for m in self.members()["members"]], ["a", "", "b", "d"])
        self.assertTrue(self.risks()["a"][1])
