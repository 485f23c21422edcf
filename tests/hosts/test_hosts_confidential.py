# SPDX-License-Identifier: Apache-2.0
"""The procedure of docs/operate/confidential.md on three machines: under gramine-direct if that is in PATH, and
otherwise under its stand-in. The emulation cannot hide the CAS's seal key or the key of the software platform."""

import json
import re
import shlex
from pathlib import Path

from cluster import OK, UNAVAILABLE, USAGE
from deployments import VALUE, ConfidentialCase
from guest_roles import found_in, open_capsule, scalar_of
from hosts import HOSTS

WAIT_S = 5  # for a start that cannot end soon; the supervisors go on afterwards


@HOSTS
class Confidential(ConfidentialCase):
    def test_three_commands_end_with_a_url_and_an_upgrade_waits_for_the_owner(self):
        self.machines(3)
        said = self.deploy("--zones", "a,b,c")
        self.serves()
        self.expect(self.tool(self.owner, "avocado", "owner", "bootstrap"), OK, self.url)
        status = self.expect(self.owner.avocado("status", "--json"), OK).stdout
        self.assertIs(json.loads(status)["protected"], False)
        self.assertEqual([m["zone"] for m in self.members()["members"]], ["a", "b", "c"])
        self.eventually("a probe passes", lambda: self.hosts[1].avocado("ready").returncode == OK)
        self.eventually("status shows the gateways", lambda: b"gateways: 3 of 3 serve" in self.owner.avocado("status").stdout)
        self.expect(self.owner.avocado("gateway"), OK, self.url)
        verify = re.search(r"avocado verify .*", said)[0].replace("MEASUREMENTS", "bundle.txt")
        self.expect(self.owner.run(*shlex.split(verify)), OK)
        self.assertEqual((self.owner.dir / "redis-ca.crt").read_text(), (self.owner.dir / self.ca).read_text())

        self.make_bundle("new", "--programs", self.next_release())
        first = self.hosts[1]
        self.expect(self.start(first, "new"), USAGE, "'avocado down' first")
        self.expect(self.tool(first, "avocado", "down"), OK)
        self.assertEqual(first.programs(), set())
        (first.data / "cas-member/cas/seal.key").unlink()  # In SGX another enclave has another key.
        self.expect(self.start(first, "new"), UNAVAILABLE, "measurement")
        self.expect(self.owner.avocado("owner", "accept", "bundle.txt", "new.txt"), OK, "in force")
        self.serves()
        for host in self.hosts[2:]:
            self.expect(self.tool(host, "avocado", "down"), OK)
            (host.data / "cas-member/cas/seal.key").unlink()
            self.expect(self.start(host, "new"), OK, "votes")
            self.serves()
        self.expect(self.owner.avocado("owner", "accept", "new.txt"), OK, "in force")
        self.assertEqual(self.old_programs_in_policy(), [])

    def cut_power(self, *lost_files):
        for host in self.hosts[1:]:
            host.power_off()
        for host in self.hosts[1:]:
            for name in lost_files:
                (host.data / name).unlink()
            host.boot()
        for done in self.at_once(lambda host: self.start(host, wait_s=WAIT_S), self.hosts[1:]):
            self.assertIn(done.returncode, (OK, UNAVAILABLE), done.stderr)

    def test_power_cuts_and_what_the_hosts_have_seen(self):
        self.machines(3)
        self.deploy("--flush-interval", 0)
        self.serves()
        self.expect(self.tool(self.owner, "avocado", "rotate", "ca", "--now"), OK, "'avocado renew' and")
        self.expect(self.owner.avocado("renew"), OK)
        self.expect(self.tool(self.owner, "avocado", "owner", "bootstrap"), OK, self.url)
        self.serves()
        self.cut_power()
        self.serves()

        self.cut_power("cas-member/cas/seal.key")  # As after new microcode on all machines.
        self.expect(self.tool(self.owner, "avocado", "recover", "--timeout", 120), OK, "The CAS is recovered")
        for node in 1, 2, 3:  # This only saves the 30 s for which the CAS waits for the former processes.
            self.owner.avocado("member", "lost", node, "--no-wait", "--timeout", 2)
        self.serves()

        home = self.owner.data
        share, root, rows = open_capsule(self.hosts[1].data / "disk/node-1", home / "recovery.key")
        secrets = {"share": share, "root key": root, "CA's key": scalar_of(json.loads(rows["meta"]["ca"])["key"].encode()),
                   "value": VALUE.encode(), "password": (home / "gateway.password").read_bytes(),
                   "hash of a password": b"$y$j9T$", "any key in PEM": b"PRIVATE KEY"}
        secrets |= {name: scalar_of((home / name).read_bytes()) for name in ("owner.key", "recovery.key", "client.key")}
        self.assertIn("password in gateway.password", found_in(home, secrets))
        for host in self.hosts[1:]:
            shared_memory = Path(f"/proc/{host.holder_pid}/root/dev/shm")
            self.assertEqual(found_in(host.data, secrets) | found_in(shared_memory, secrets), set())
