# SPDX-License-Identifier: Apache-2.0
"""All machines lose power at once."""

import json
import os
import re
import shutil
import unittest

from cluster import OK, UNAVAILABLE
from hosts import HOSTS, HostsCase

LONG = unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "AVOCADO_LONG=1 runs it")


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
        owner.sh("sed -e 's/^policy: 1/policy: 2/' -e 's/^backup: .*/backup: {every: 10s, folder: kept}/' "
                 "avocado-data/policy.yaml >next; avocado policy set next")
        self.eventually("the supervisor of init takes a backup",
                        lambda: any(owner.data.glob("kept/*.backup")))
        self.eventually("status reports a backup",
                        lambda: re.search(rb"last good backup is \d", self.client("status").stdout))
        self.expect(owner.avocado("backup", "--verify", min(owner.data.glob("kept/*.backup")), "--ca", "ca.crt"), OK)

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

    def test_the_disks_of_two_nodes_and_the_key_replace_a_lost_cas(self):
        owner, *nodes = self.machines(3)
        self.found("--flush-interval", 0)
        shutil.copy(owner.data / "recovery.key", owner.dir)
        self.at_once(lambda h: h.power_off(), self.hosts)
        shutil.rmtree(owner.data)
        shutil.rmtree(nodes[2].data / "disk")
        for h in self.hosts:
            h.boot()
        recover = ("recover", "--listen", self.cas, "--key", "recovery.key")
        self.expect(owner.avocado(*recover, "--timeout", 3), UNAVAILABLE, "--alone")
        self.expect(self.join(nodes[0], "--timeout", 1), UNAVAILABLE, "keeps trying")
        self.eventually("one disk is no majority", lambda: b"not heard yet: [2, 3]. Start their machines" in
                        owner.avocado(*recover, "--timeout", 1).stderr)
        self.at_once(lambda h: self.join(h, "--timeout", 1), nodes[1:])
        self.expect(owner.avocado(*recover), OK, "fenced")
        self.becomes("whole")
        self.nothing_is_lost()

    def test_an_orderly_stop_takes_no_flag_and_loses_nothing(self):
        owner, *nodes = self.machines(3)
        self.found("--flush-interval", "1s")
        self.expect(nodes[0].avocado("down"), OK)
        self.expect(self.client("put", "last", "word"), OK)
        for h in (nodes[1], owner, nodes[2]):
            self.expect(h.avocado("down"), OK)
        self.assertNotIn("is lost", "".join(p.read_text() for p in self.switch.dir.glob("*/*/log/node-*.log")))
        self.init()
        for done in self.at_once(self.join, nodes[:2]):
            self.expect(done, OK, "votes")
        self.expect(self.client("get", "last"), OK, "word")
        self.nothing_is_lost()


@HOSTS
class ThreeMachines(HostsCase):
    """Hosts 1 to 3 each have a node, and a member of the CAS in the folder `cas`."""

    cas = "10.77.0.11:7000"

    def start_cas(self, h, *words):
        first = ("init",) if h.number == 1 else ("join", self.cas, "--cas", "--invite", self.invite)
        return h.avocado(*first, "--listen", f"{h.ip}:7000", "--dir", "cas", *words)

    def start(self, hosts, *words):
        for h in hosts:
            h.boot()
        calls = [(start, h) for start in (self.start_cas, self.join) for h in hosts]
        return self.at_once(lambda call: call[0](call[1], *words), calls)

    def order(self, *words):
        return self.owner.avocado(*words, "--cluster", "client.yaml", "--owner-key", "admin.key")

    def members(self):
        return json.loads(self.order("member", "list", "--json").stdout)

    def holds(self, **facts):
        self.eventually(str(facts), lambda: facts.items() <= self.members().items())

    def found_three(self):
        _, *machines = self.machines(3)
        self.expect(self.start_cas(machines[0], "--flush-interval", 0), OK)
        self.take_invite(machines[0], machines[0].dir / "cas")
        shutil.copy(machines[0].dir / "cas/owner.key", self.owner.dir / "admin.key")
        for h in machines:
            self.expect(self.start_cas(h), OK)
            self.expect(self.join(h), OK)
        self.login(self.owner)
        self.holds(state="whole", cas_voters_live=3)
        (self.owner.dir / "records").write_text("".join(f"kept{k}\tvalue {k}\n" for k in range(1000)))
        self.expect(self.client("import", "records"), OK)
        self.eventually("the nodes know all members", lambda: all(
            h.sh("cat avocado-data/ca/ca.crt.cas || true").count(",") == 2 for h in machines))
        return machines

    def invites(self):
        return self.expect(self.order("invite", "list"), OK).stdout.count(b"\n")

    def test_two_serve_at_other_addresses_and_the_third_follows_with_an_old_disk(self):
        a, b, c = machines = self.found_three()
        c.sh("cp -a cas old-cas; cp -a avocado-data/disk old-disk")
        self.expect(self.order("invite", "--for=machines"), OK)
        invites = self.invites()
        self.at_once(lambda h: h.power_off(), machines)
        a.ip, b.ip, c.ip = b.ip, c.ip, a.ip
        self.owner.sh("ip neigh flush all")
        for done in self.start([a, b]):
            self.expect(done, OK)
        self.nothing_is_lost()
        self.assertEqual(self.invites(), invites)
        for old, new in (("old-cas", "cas"), ("old-disk", "avocado-data/disk")):
            shutil.rmtree(c.dir / new)
            (c.dir / old).rename(c.dir / new)
        for done in self.start([c]):
            self.expect(done, OK)
        self.holds(state="whole", cas_voters_live=3)
        self.assertEqual(self.invites(), invites)
        self.assertNotIn("cas_changes_lost", self.members())
        self.nothing_is_lost()

    @LONG
    def test_a_node_proves_that_both_members_are_behind(self):
        a, b, c = machines = self.found_three()
        a.sh("cp -a cas old-cas")
        self.expect(b.avocado("down", "--dir", "cas"), OK)
        self.eventually("a change is made", lambda: self.order("invite", "--for=machines").returncode == OK)
        invites, version = self.invites(), self.members()["state_version"]
        self.eventually("a node has heard of it", lambda: max(
            json.loads(p.read_bytes()[32:] or "{}").get("state_version", 0)
            for p in b.data.glob("disk/*/capsule.*")) >= version)
        self.at_once(lambda h: h.power_off(), machines)
        shutil.rmtree(a.dir / "cas")
        (a.dir / "old-cas").rename(a.dir / "cas")
        self.start([a, b], "--timeout", 1)
        self.eventually("it says so", lambda: b"started from an old disk" in b.avocado("status").stderr)
        self.expect(a.avocado("recover", "--dir", "cas"), OK, "fenced")
        self.holds(state="degraded")
        self.nothing_is_lost()
        self.assertEqual(self.invites(), invites)

    @LONG
    def test_all_folders_of_the_cas_are_lost(self):
        a, b, c = machines = self.found_three()
        shutil.copy(a.dir / "cas/recovery.key", b.dir)
        shutil.copy(a.dir / "cas/owner.key", b.dir)
        self.at_once(lambda h: h.power_off(), machines)
        for h in machines:
            shutil.rmtree(h.dir / "cas")
            h.boot()
        self.at_once(lambda h: self.join(h, "--timeout", 1), machines)
        self.cas = f"{b.ip}:7000"
        self.expect(b.avocado("recover", "--dir", "cas", "--listen", self.cas, "--key", "recovery.key",
                              "--owner-key", "owner.key"), OK, "fenced")
        for h in (a, c):
            self.expect(h.avocado("join", self.cas, "--cas", "--invite", self.invite, "--dir", "cas"), OK)
        self.holds(state="whole", cas_voters_live=3)
        self.nothing_is_lost()
