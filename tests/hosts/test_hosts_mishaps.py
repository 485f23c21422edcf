# SPDX-License-Identifier: Apache-2.0
"""What happens to a whole machine: it is cloned, restored from a snapshot, loses DNS, or gets a mount or a read-only
disk. Nothing is lost, and status says what is wrong. Single files are in tests/e2e/data/test_lost_files.py."""

import json
import shutil
import socket

from cluster import OK, REFUSED, UNAVAILABLE
from hosts import HOSTS, HostsCase


class MishapCase(HostsCase):
    def alarms(self):
        return {a["name"]: a for a in json.loads(self.owner.avocado("status", "--json").stdout).get("alarms", [])}

    def raises(self, name):
        self.eventually(name, lambda: name in self.alarms())
        return self.alarms()[name]

    def incarnations(self):
        return [(m["incarnation"], m["address"], m["lost"]) for m in self.members()["members"]]

    def snapshot(self, host, to):
        """After a boot, none of the recorded processes exists."""
        shutil.copytree(host.data, to, ignore=shutil.ignore_patterns("*.sock", "*.pid"))


@HOSTS
class Clones(MishapCase):
    def clone(self, original, copy, **settings):
        self.snapshot(original, copy.data)
        file = copy.data / "machine.json"
        file.write_text(json.dumps({**json.loads(file.read_text()), **settings}))

    def test_copies_are_named_and_take_nothing_over(self):
        """CAS-63, CAS-93. Each copy has other evidence against it."""
        owner, a, b, c, near, translated, far = self.machines(6)
        self.hosts = self.hosts[:4]
        self.found()
        before = self.incarnations()
        self.clone(a, near)
        self.clone(b, translated, address=b.ip, listen="0.0.0.0")  # Behind NAT it has its original's address.
        self.clone(c, far)
        translated.sh(f"ip route add unreachable {b.ip}")
        far.sh(f"ip route add unreachable {c.ip}")

        self.expect(self.join(translated), REFUSED, "is a copy")  # The CAS hears its original.
        self.assertEqual(self.raises("CLONED MACHINE")["nodes"], [2])
        owner.sh("".join(f"ip route add blackhole {h.ip};" for h in (a, b, c)))
        self.eventually("the CAS hears no node", lambda: not any(m["live"] for m in self.members()["members"]))
        self.expect(self.join(near), REFUSED, "is a copy")  # It reaches its original.
        self.expect(self.join(far, "--timeout", 3), UNAVAILABLE)  # No majority is heard without its original.
        self.assertEqual(self.incarnations(), before)
        owner.sh("".join(f"ip route del blackhole {h.ip};" for h in (a, b, c)))
        self.becomes("whole")
        self.eventually("all are named", lambda: sum(c["copy"] for c in self.members().get("claimants", [])) == 3)
        self.assertEqual(self.incarnations(), before)

        self.expect(a.avocado("down"), OK)  # A copy that was meant as a move.
        self.becomes("degraded")
        self.assertEqual([h.programs() for h in (near, translated, far)], [{"avocado"}] * 3)
        self.expect(near.avocado("down"), OK)
        self.expect(self.join(near), OK, "Node 1 votes")
        self.nothing_is_lost()

    def test_a_copy_of_a_member_of_the_cas(self):
        def seats():
            return {m["address"] for m in self.members()["cas_members"] if m["role"] in ("leader", "voter")}

        owner, a, b, copy = self.machines(3)
        self.init()
        for host in a, b:
            self.expect(self.join(host, "--cas"), OK)
        self.eventually("all vote", lambda: len(seats()) == 3)
        before = seats()
        self.snapshot(b, copy.data)
        copy.spawn("avocado", "join", self.cas, "--cas", "--listen", f"{copy.ip}:7000", "--foreground")
        self.assertIn(b.ip, self.raises("CLONED MACHINE")["text"])
        self.assertEqual(seats(), before)
        self.assertNotIn(copy.ip, self.expect(owner.avocado("policy", "audit"), OK).stdout.decode())

    def test_a_majority_that_has_moved_without_disks_waits_for_the_owner(self):
        owner, a, b, c = self.machines(3)
        self.found()
        for host, ip in (a, "10.77.0.31"), (b, "10.77.0.32"):
            host.power_off()
            host.ip = ip
        for host in a, b:
            host.boot()
            host.spawn("avocado", "join", self.cas, "--foreground")
        self.assertIn("avocado member lost", self.raises("MACHINE WAITS")["text"])
        for node in 1, 2:
            self.expect(owner.avocado("member", "lost", node, "--no-wait"), OK)
        self.becomes("lost")
        self.expect(owner.avocado("member", "accept-loss"), OK)
        self.becomes("whole")
        self.nothing_is_lost()


@HOSTS
class Disks(MishapCase):
    def test_mounts_snapshots_and_read_only_disks(self):
        owner, a, b, c = self.machines(3)
        c.sh("mkdir avocado-data; mount --bind avocado-data avocado-data")
        self.init("--flush-interval", 0)
        for done in self.at_once(lambda h: self.join(h, "--node", h.number), [a, b, c]):
            self.expect(done, OK)
        self.snapshot(b, b.dir / "snapshot")
        self.fill()

        with self.subTest("a mount hides the whole folder"):
            a.sh("mount -t tmpfs none avocado-data")
            self.assertEqual(self.raises("JOURNAL LOST")["nodes"], [1])
            a.sh("umount avocado-data")
            self.eventually("it ends", lambda: "JOURNAL LOST" not in self.alarms())
        with self.subTest("a mount hides the journal"):
            a.sh("mkdir volume; mount --bind volume avocado-data/disk")
            self.eventually("it is written there", lambda: any(f.stat().st_size for f in a.dir.glob("volume/*/shard-*")))
            self.raises("JOURNAL REWRITTEN")
        with self.subTest("a machine is restored from a snapshot"):
            b.power_off()
            shutil.rmtree(b.data)
            (b.dir / "snapshot").rename(b.data)
            b.boot()
            self.expect(self.join(b), OK, "Node 2 votes")
        with self.subTest("a disk is read-only"):
            self.expect(c.avocado("down"), OK)
            c.sh("mount -o remount,bind,ro avocado-data")
            done = self.join(c)
            self.assertNotEqual(done.returncode, OK)
            self.assertIn("Read-only file system", done.stderr.decode())
        with self.subTest("the key of a running machine is deleted"):
            (b.data / "machine.key").unlink()
            self.eventually("it is back", (b.data / "machine.key").exists)

        self.becomes("degraded")  # Only the two journals that were written again have the data.
        for host in a, b:
            host.power_off()
            host.boot()
        a.sh("mount --bind volume avocado-data/disk")
        for done in self.at_once(self.join, [a, b]):
            self.expect(done, OK)
        self.nothing_is_lost()


@HOSTS
class Names(MishapCase):
    def test_everything_restarts_while_dns_is_down(self):
        def serves():
            return self.member(node).get("gateway", {}).get("state") == "serving"

        owner, a, b, c = self.machines(3)
        self.names(cas=owner.ip, a=a.ip)
        self.init("--gateways")
        for done in self.at_once(lambda h: self.join(h, *(("--address", "a.test") if h is a else ())), [a, b, c]):
            self.expect(done, OK)
        self.fill()
        node = json.loads((a.data / "machine.json").read_text())["node"]
        self.eventually("its gateway serves", serves)

        silent_server = self.enterContext(a.socket(socket.SOCK_DGRAM))  # The other machines get an error at once.
        silent_server.bind(("127.0.0.1", 53))
        (a.dir / "etc/nsswitch.conf").write_text("hosts: files dns\n")
        (a.dir / "etc/resolv.conf").write_text("nameserver 127.0.0.1\noptions timeout:3 attempts:1\n")
        self.names()
        before, gateway = self.member(node)["incarnation"], a.pid("gateway")
        a.sh(f"kill -KILL {a.pid(f'node-{node}')} {gateway}")
        self.eventually("the replica is back", lambda: self.member(node)["incarnation"] > before and self.member(node)["ready"])
        self.eventually("the gateway is back", lambda: a.sh("cat avocado-data/run/gateway.pid || echo none").split()[0] not in (
            gateway, "none") and serves())
        self.expect(owner.avocado("down"), OK)
        self.init()
        self.eventually("the CAS is back", lambda: self.members().get("state") == "whole")
        self.expect(b.avocado("down"), OK)
        self.expect(self.join(b), OK, "votes")
