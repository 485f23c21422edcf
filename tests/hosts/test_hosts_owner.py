# SPDX-License-Identifier: Apache-2.0
"""The owner's daily work on machines that run `avocado host`."""

import json
import os
import shutil
import socket
import time

from cluster import OK, REFUSED, USAGE
from deployments import SLOW_S, STAND_IN, ConfidentialCase
from failures import Failures
from firmware import demote
from hosts import HOSTS, LONG


class OwnerCase(Failures, ConfidentialCase):
    def owner_upgrade(self, *words):
        return self.tool(self.owner, "avocado", "owner", "upgrade", *words)

    def as_unit(self, host):
        """Restarts the machine as its systemd unit would run it, and waits for its notification."""
        self.expect(self.tool(host, "avocado", "down"), OK)
        with host.inside(lambda: socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)) as manager:
            manager.bind("\0manager")
            manager.settimeout(SLOW_S)
            host.spawn("env", *STAND_IN, "NOTIFY_SOCKET=@manager", *self.host_words(), "--foreground")
            self.eventually("the unit is ready", lambda: manager.recv(1024) == b"READY=1", SLOW_S)
        self.serves()
        return host.spawned[-1]


@HOSTS
class Refusals(OwnerCase):
    def test_an_upgrade_that_cannot_finish_changes_nothing(self):
        owner, _, _, c = self.machines(3)
        self.deploy()
        self.serves()
        unit = self.as_unit(c)
        self.make_bundle("new", "--programs", self.next_release())
        before = owner.output("avocado", "policy", "show"), self.starts()
        owner.sh("cat bundle.txt new.txt >both.txt; sed s/software:// new.txt >real.txt; grep -v gateway new.txt >part.txt")
        for name in "both.txt", "real.txt", "part.txt":
            self.expect(self.owner_upgrade(name), USAGE, "exactly one emulated")
        self.expect(owner.avocado("upgrade", "--to", self.switch.dir / "next"), REFUSED, "avocado owner upgrade")
        new = owner.dir / "new"
        c.sh(f"mount -t tmpfs none {new}")
        self.expect(self.owner_upgrade("new.txt"), REFUSED, f"node 3 at {c.ip}", "put the new one there")
        c.sh(f"umount --lazy {new}")
        new.chmod(0o777)
        self.expect(self.owner_upgrade("new.txt"), REFUSED, "other users can change")
        new.chmod(0o755)
        os.truncate(new / "libsysdb.so", 1)
        self.expect(self.owner_upgrade("new.txt"), REFUSED, "libsysdb.so is missing or was changed")
        self.assertEqual((owner.output("avocado", "policy", "show"), self.starts()), before)

        added = self.lab.host("a")
        added.unplug()
        self.expect(self.start(added), OK, "waits for an answer of the CAS")
        added.plug()
        self.expect(self.start(added), OK, "avocado member add")
        c.sh(f"kill {c.pid('supervisor')}")
        self.assertEqual((unit.wait(SLOW_S), c.programs()), (OK, set()))


@HOSTS
class Upgrades(OwnerCase):
    @LONG
    def test_long_interrupted_resumed_and_taken_back(self):
        owner, a, b, c = self.machines(3)
        self.begin()
        unit = self.as_unit(c)
        added = self.lab.host("a")
        self.expect(owner.avocado("member", "add", "--address", added.ip, "--no-wait"), OK)
        self.expect(self.start(added), OK, "Node 4 ")
        self.hosts.append(added)
        self.serves()
        self.stage_next_bundle()
        with self.restarts_only(self.hosts):
            with owner.start("sh", "-c", "echo $$ >upgrade.pid; exec avocado owner upgrade new.txt") as first:
                if not any(f"node 2 at {b.ip} restarts" in line.decode() for line in first.stdout):
                    self.fail(first.stderr.read())
                owner.sh("kill -KILL $(cat upgrade.pid)")
            self.expect(self.owner_upgrade("new.txt", "--hold"), OK, f"node 1 at {a.ip} runs these programs already")
        self.assertEqual((self.old_programs_in_policy(), self.members()["level_held"]), ([], True))

        shutil.move(owner.dir / "bundle", owner.dir / "former")
        self.expect(self.tool(a, "avocado", "down"), OK)
        self.expect(self.start(a), OK, f"upgraded this machine to the bundle {owner.dir}/new", "Node 1 ")
        self.assertEqual(json.loads(self.expect(self.owner_upgrade("bundle.txt", "--json"), OK).stdout)["status"], "OK")
        for member in self.members()["members"]:
            self.assertIn(f"{member['program']}  avocadod\n", (owner.dir / "bundle.txt").read_text())
        self.expect(self.tool(owner, "avocado", "restart"), OK, "all 4 nodes are restarted")
        self.assertIsNone(unit.poll())
        self.writer.check()


@HOSTS
class FirstYear(OwnerCase):
    def demotion(self):
        demote(self.owner.dir / "sw")
        with self.restarts_only():
            added = self.owner.output("avocado", "client", "add", "web", "--prefix", "web:", "--password", "--json")
            self.web_password = json.loads(added)["password"]
            self.eventually("status names the firmware", lambda: b"FIRMWARE REFUSED" in self.owner.avocado("status").stdout)
            self.expect(self.owner.avocado("restart"), REFUSED, "avocado owner emergency")
            self.expect(self.owner.avocado("owner", "emergency", "--for", "7d", "--reason", "no new firmware yet"), OK)

    def revocation(self):
        def logins():
            return [self.redis(host, "auth", "web", self.web_password) == "OK" for host in self.hosts[1:]]

        with self.restarts_only():
            self.assertEqual(logins(), [True] * 3)
            self.expect(self.owner.avocado("client", "revoke", "web"), OK)
            self.eventually("no gateway takes the password", lambda: not any(logins()), 10)

    @LONG
    def test_long_no_acknowledged_write_is_lost(self):
        self.machines(3)
        self.begin("--backup-every", "1m")
        phases = {"rolling reboot": lambda: self.reset(*self.hosts[1:]), "demotion": self.demotion,
                  "upgrade": self.rolling_upgrade, "revocation": self.revocation, "more memory": self.more_memory}
        self.addCleanup(self.writer.report)
        for name, phase in phases.items():
            self.writer.phase = name
            phase()
        self.writer.check()
        ended = time.time()
        self.eventually("the new bundle takes a backup", lambda: self.health().get("backup_at", 0) > ended - 60, SLOW_S)
        print("under", "Gramine's stand-in" if STAND_IN else "gramine-direct", end=" ")
