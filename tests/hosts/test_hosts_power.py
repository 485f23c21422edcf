# SPDX-License-Identifier: Apache-2.0
"""All machines lose power at once."""

from cluster import OK
from hosts import HOSTS, HostsCase


@HOSTS
class Power(HostsCase):
    def test_two_of_three_disks_bring_everything_back(self):
        owner, *nodes = self.machines(3)
        self.found("--flush-interval", 0)
        self.load()
        # The load shares a machine with the CAS and must outlive the cut.
        owner.sh(f"kill -9 {owner.pid('supervisor')} {owner.pid('cas')}")
        self.at_once(lambda h: h.power_off(), nodes)
        for h in nodes:
            h.boot()
        self.init()
        for done in self.at_once(self.join, nodes[:2]):
            self.expect(done, OK, "votes")
        self.nothing_is_lost()
        history = owner.dir / "history"
        before = history.stat().st_size
        self.expect(self.join(nodes[2]), OK, "votes")
        self.eventually("the load goes on", lambda: history.stat().st_size > before + 100000)
        self.judge_load()
