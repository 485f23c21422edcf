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
        history = owner.dir / "history"
        self.eventually("the records are loaded", lambda: history.stat().st_size > 100000)
        # The load shares a machine with the CAS and must outlive the cut.
        owner.sh(f"kill -9 {owner.pid('supervisor')} {owner.pid('cas')}")
        self.at_once(lambda h: h.power_off(), nodes)
        for h in nodes:
            h.boot()
        self.init()
        for done in self.at_once(self.join, nodes[:2]):
            self.expect(done, OK, "votes")
        self.nothing_is_lost()
        before = history.stat().st_size
        self.expect(self.join(nodes[2]), OK, "votes")
        self.eventually("the load goes on", lambda: history.stat().st_size > before + 100000 or self.bench.poll() is not None)
        if self.bench.poll() is not None:
            self.fail(self.bench.communicate())
        self.judge_load()
        owner.sh("sed 's/^policy: 1/policy: 2/' avocado-data/policy.yaml >next; echo 'backup: {every: 1h, folder: kept}' >>next;"
                 "avocado policy set next")
        self.eventually("the supervisor of init takes a backup", lambda: b"last good backup" in self.client("status").stdout)
        owner.sh("avocado backup --verify avocado-data/kept/* --ca ca.crt")

    def test_a_cas_of_three_comes_back_with_them(self):
        hosts = self.machines(5)
        nodes, seats = hosts[1:4], hosts[4:]

        def start(h):
            return self.init() if h is self.owner else self.join(h, *["--cas"] * (h in seats))

        self.init("--flush-interval", 0)
        for h in nodes + seats:
            self.expect(start(h), OK)
        self.fill()
        self.at_once(lambda h: h.power_off(), hosts)
        for h in hosts:
            h.boot()
        for done in self.at_once(start, hosts):
            self.expect(done, OK)
        self.nothing_is_lost()
