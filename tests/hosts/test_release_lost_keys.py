# SPDX-License-Identifier: Apache-2.0
"""MEM-20 with nodes and a CAS of release 0.2, which say nothing of lost keys to each other."""

import sys

from cluster import OK, REFUSED, ROOT
from hosts import HOSTS
from releases import only
from test_hosts_healing import DamageCase

sys.path.append(str(ROOT / "tests/e2e/compat"))
from test_release_hosts import OldMachines  # noqa: E402


@only("0.2")
@HOSTS
class LostKeys(OldMachines, DamageCase):
    def test_an_upgrade_asks_the_nodes(self):
        self.found_by_the_release("--enclave-memory", "8M")
        self.destroy_an_index()
        self.eventually("the node notices", self.keys_lost)
        before = self.incarnations(), self.owner.pid("cas")
        self.type_commands_of(self.new)
        for words in ((), ("--no-wait",)):
            self.expect(self.owner.avocado("upgrade", "--to", self.new, *words), REFUSED, "node 2 has lost")
        self.assertEqual((self.incarnations(), self.owner.pid("cas")), before)
        self.expect(self.client("check", "many"), OK)
