# SPDX-License-Identifier: Apache-2.0
"""Upgrades of a store that an earlier release has filled. GROW-12"""

from cluster import HANG_S, OK, REFUSED, run
from releases import NEW, OLD, OldCluster, ReleaseCase, only


@only("0.2")
class Full(ReleaseCase):
    def test_a_full_store_goes_back_only_with_more_memory(self):
        with OldCluster("--host-memory", "8M") as c:
            table = c.base / "table"
            table.write_text("".join(f"row/{i:05}\t{i:01000}\n" for i in range(10000)))
            self.assertNotEqual(c.avocado("import", table, programs=OLD).returncode, OK)
            stored = set(c.avocado("scan", "--values").stdout.splitlines())
            self.assertGreater(len(stored), 5000)
            self.expect(c.upgrade("--to", NEW, "--hold"), OK)
            pids = [c.pid(node) for node in (1, 2, 3)]
            self.expect(c.upgrade("--back"), REFUSED, "could not come back", "avocado grow")
            self.assertEqual([c.pid(node) for node in (1, 2, 3)], pids)
            self.expect(run("avocado", "grow", "--dir", c.dir, "--groups", 4), REFUSED, "avocado upgrade")
            self.expect(run("avocado", "grow", "--dir", c.dir, "--host-memory", "16M", timeout=3 * HANG_S), OK)
            self.expect(c.upgrade("--back"), OK)
            # The last writes of the import had an unknown outcome, and may have appeared since.
            self.assertFalse(stored - set(c.avocado("scan", "--values", programs=OLD).stdout.splitlines()))
            self.expect(c.avocado("import", table, programs=OLD), OK)
