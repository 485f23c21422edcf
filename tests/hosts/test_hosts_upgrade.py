# SPDX-License-Identifier: Apache-2.0
"""The owner upgrades and restarts all machines from any one of them (CAS-69)."""

import hashlib
import json
import os
import shutil
import socket
import unittest

from cluster import BUILD, OK, REFUSED
from hosts import HOSTS, PATIENCE_S, HostsCase


def measured(folder):
    return hashlib.sha256((folder / "avocadod").read_bytes()).hexdigest()


class UpgradeCase(HostsCase):
    def other_programs(self):
        new = self.switch.dir / "new"
        new.mkdir(0o755)
        for name in ("avocado", "avocadod", "avocado-cas", "avocado-las"):
            with open(shutil.copy(BUILD / name, new), "ab") as program:
                program.write(b"another measurement")
            (new / name).chmod(0o755)
        return new

    def read_until(self, process, words):
        if not any(words in line.decode() for line in process.stdout):
            self.fail(f"it never said {words!r}: {process.stderr.read()}{self.logs()}")

    def succeeds(self, process):
        said = process.communicate(timeout=2 * PATIENCE_S)
        self.assertEqual(process.returncode, OK, said)


@HOSTS
class Upgrades(UpgradeCase):
    def test_from_another_machine(self):
        owner, a, b, c = self.machines(3)
        self.init()
        unit = a.start("avocado", "join", self.cas, "--invite", self.invite, "--foreground", "--node", 1, "--no-cas")
        for h in (b, c):
            self.expect(self.join(h, "--node", h.number), OK)
        self.fill()
        for h in (a, c):
            self.expect(self.join(h, "--cas", "--dir", "seat"), OK)
        new = self.other_programs()
        remote = ("--cluster", owner.dir / "client.yaml", "--owner-key", owner.data / "owner.key")
        self.expect(b.avocado("upgrade", "--to", new), REFUSED, "'avocado init' first")
        self.expect(b.avocado("restart", *remote[:3], "avocado-data/machine.key"), REFUSED)

        # On one machine the folder is not what the owner means, and nothing of it may run.
        b.sh(f"mkdir -m 777 other; cp {new}/* other; printf '#!/bin/sh\\ntouch {b.dir}/ran' >other/avocado;"
             f" mount --bind other {new}")
        first = c.start("sh", "-c", 'echo $$ >upgrade.pid; exec "$@"', "-", "avocado", "upgrade", "--to", new, *remote)
        self.read_until(first, f"the CAS at {c.ip}:7000 restarts")
        self.read_until(first, "others than root")
        b.sh("chmod 755 other")
        self.read_until(first, "has other programs")
        c.sh("kill -KILL $(cat upgrade.pid)")
        first.communicate(timeout=PATIENCE_S)
        self.assertFalse((b.dir / "ran").exists())
        self.expect(owner.avocado("upgrade", "--finish"), REFUSED, "different programs")

        b.sh(f"umount --lazy {new}")
        self.expect(owner.avocado("upgrade", "--to", new), OK, f"node 1 at {a.ip} runs these programs already")
        self.assertEqual({m["program"] for m in self.members()["members"]}, {measured(new)})
        self.assertFalse(self.members()["level_held"])
        self.nothing_is_lost()
        self.expect(b.avocado("restart"), REFUSED, "could not come back")  # the former programs
        self.assertIsNone(unit.poll())
        a.sh(f"kill -INT {a.pid('supervisor')}")
        self.succeeds(unit)


@HOSTS
class Units(UpgradeCase):
    """`join --foreground` with a member of the CAS, as in a systemd unit or a container."""

    def start_unit(self, host, program="avocado"):
        """Returns the process, and the socket on which it reports to its service manager."""
        manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        (host.dir / "notify").unlink(missing_ok=True)
        manager.bind(str(host.dir / "notify"))
        (host.dir / "notify").chmod(0o666)
        manager.settimeout(PATIENCE_S)
        return host.start("sh", "-c", 'exec "$@" >>unit.log 2>&1', "-", "env", f"NOTIFY_SOCKET={host.dir}/notify", "AVOCADO_LOG_TO=stderr",
                          "AVOCADO_METRICS=9470", program, "join", self.cas, "--invite", self.invite, "--foreground"), manager

    def await_ready(self, manager):
        while b"READY=1" not in manager.recv(4096):
            pass

    def members_vote(self):
        self.eventually("three members vote", lambda: json.loads(self.owner.avocado("quorum", "--json").stdout).get("cas_voters_live") == 3)

    def test_the_member_starts_stops_and_is_upgraded_with_its_node(self):
        owner, *nodes = self.machines(3)
        self.init("--durable", "--host-memory", "32M")
        units = {h: self.start_unit(h) for h in nodes}  # all at once, as after a boot
        for _, manager in units.values():
            self.await_ready(manager)
        self.fill()
        self.members_vote()
        members = [h for h in nodes if h.pids("avocado-cas")]
        self.assertGreaterEqual(len(members), 2)

        new = self.other_programs()
        shutil.copy(BUILD / "avocado-gateway", new)
        self.expect(owner.avocado("upgrade", "--to", new, timeout=4 * PATIENCE_S), OK)
        for h in members:
            self.assertEqual([h.output("readlink", f"/proc/{h.pid('../cas-member/run/cas')}/exe").strip()], [str(new / "avocado-cas")])
            self.assertIsNone(units[h][0].poll())
        for h in members:
            h.sh(f"kill -TERM {h.pid('supervisor')}")
            self.succeeds(units[h][0])
            self.assertEqual(h.pids("avocado", "avocado-cas", "avocadod"), [])
            units[h] = self.start_unit(h, new / "avocado")
            self.await_ready(units[h][1])
            self.members_vote()
        self.nothing_is_lost()


@HOSTS
@unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "it waits long: AVOCADO_LONG=1 runs it")
class Restarts(UpgradeCase):
    def test_with_a_node_that_is_run_by_hand(self):
        owner, _, _, c = self.machines(3)
        self.found()
        self.expect(c.avocado("down"), OK)
        replica = ("sh", "-c", f"cd avocado-data; echo $$ >run/hand.pid; exec avocadod --node 3 --cas {self.cas}"
                   " --cas-ca ca/ca.crt --evidence software:sw/platform 2>>log/hand.log")
        by_hand = c.start(*replica)
        self.becomes("whole")
        before = [m["incarnation"] for m in self.members()["members"]], owner.pid("cas")
        restart = owner.start("avocado", "restart", "--cluster", "client.yaml", "--owner-key", "avocado-data/owner.key")
        self.read_until(restart, f"node 3 at {c.ip} has no supervisor")
        c.sh(f"kill {c.pid('hand')}")
        self.succeeds(by_hand)
        by_hand = c.start(*replica)
        self.succeeds(restart)
        self.assertGreater(min(m["incarnation"] for m in self.members()["members"]), max(before[0]))
        self.assertNotEqual(owner.pid("cas"), before[1])
        self.nothing_is_lost()
        c.sh(f"kill -INT {c.pid('hand')}")
        self.succeeds(by_hand)
