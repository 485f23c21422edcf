# SPDX-License-Identifier: Apache-2.0
"""Supervisors of `avocado join` replace replicas as that of `avocado up` does (MEM-13, CAS-70)."""

import json
import random
import sys

from cluster import OK, REFUSED, ROOT, total
from hosts import HOSTS
from test_hosts_upgrade import UpgradeCase


class DamageCase(UpgradeCase):
    def incarnations(self):
        return [m["incarnation"] for m in self.members()["members"]]

    def with_a_destroyed_index(self):
        self.machines(3)
        self.found("--enclave-memory", "8M")
        return self.destroy_an_index()

    def destroy_an_index(self):
        """Node 2 loses keys, and its supervisor is paused."""
        owner, _, b, _ = self.hosts
        draw = random.Random(3)
        lines = [f"{draw.getrandbits(640):0160x}\tvalue{i}\n" for i in range(36000)]
        (owner.dir / "many").write_text("".join(lines))
        (owner.dir / "some").write_text("".join(lines[:2000]))
        self.expect(self.client("import", "many"), OK)
        b.sh(f"kill -STOP {b.pid('supervisor')}")
        self.expect(b.run(sys.executable, ROOT / "scripts/hostile.py", "memory", b.pid("node-2")), OK)
        self.expect(self.client("check", "--coordinator", 2, "some"), OK)
        return b

    def keys_lost(self):
        return total(json.loads(self.client("status", "--json").stdout)["nodes"], "keys_lost")


@HOSTS
class Healing(DamageCase):
    def test_a_destroyed_index_is_replaced(self):
        b = self.with_a_destroyed_index()
        before = self.incarnations()
        self.eventually("the node notices", self.keys_lost)
        b.sh(f"kill -CONT {b.pid('supervisor')}")
        self.eventually("it is a new member", lambda: self.incarnations()[1] > before[1], 40)
        self.becomes("whole")
        self.assertEqual((self.keys_lost(), self.incarnations()[::2]), (0, before[::2]))
        self.expect(self.client("check", "--coordinator", 2, "many"), OK)

    def test_no_restart_goes_past_lost_keys(self):
        self.with_a_destroyed_index()
        owner, a = self.hosts[:2]
        self.eventually("the node notices", self.keys_lost)
        before = self.incarnations(), owner.pid("cas"), owner.avocado("policy", "show").stdout
        remote = ("--cluster", "client.yaml", "--owner-key", "avocado-data/owner.key", "--timeout", 20)
        for words in (("restart",), ("upgrade", "--to", self.other_programs())):
            self.expect(owner.avocado(*words, *remote), REFUSED, "node 2 has lost", "avocado member list")
        self.expect(owner.avocado("status"), OK, "stop no other node")
        for command in ("restart", "down"):
            self.expect(a.avocado(command), REFUSED, "another node has lost keys")
        self.assertEqual((self.incarnations(), owner.pid("cas"), owner.avocado("policy", "show").stdout), before)

    def test_a_former_member_that_hangs_is_killed(self):
        owner, _, _, _, d = self.machines(4)
        self.found()
        d.sh(f"kill -STOP {d.pid('node-4')}")
        self.expect(owner.avocado("member", "remove", 4), OK)
        self.eventually("the removed machine stops", lambda: d.programs() == set(), 40)
