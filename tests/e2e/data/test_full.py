# SPDX-License-Identifier: Apache-2.0
"""Stores without room: what goes on, what is refused, and what is said about it."""

import json

from cluster import OK, Case, Cluster, ClusterCase

KIB = 1 << 10


class LongValues(ClusterCase):
    """A client may have 16 answers of the longest kind under way from one node (RPC-24)."""

    options = ("--value-max", "128k")

    def test_who_asks_for_much_at_once_gets_it_all(self):
        lines = "".join(f"{i}\t{i % 10}{'x' * (120 * KIB)}\n" for i in range(200)).encode()
        self.expect(self.cluster.avocado("import", "-", stdin=lines), OK)
        self.expect(self.cluster.avocado("check", "-", stdin=lines), OK)


def table(prefix, keys, value):
    return "".join(f"{prefix}{i:07}\t{value}\n" for i in keys).encode()


class Full(Case):
    def test_a_lost_member_is_replaced(self):
        """What the new one copies has room there, though clients have filled the old ones (STORE-29)."""
        with Cluster("--enclave-memory", "16M", "--host-memory", "64M", restart=True) as c:
            self.expect(c.avocado("status"), OK)
            self.assertEqual(json.loads(c.avocado("status", "--json").stdout)["memory"], [])
            lines = "".join(f"{i:08}{'x' * 92}\tv\n" for i in range(800000)).encode()
            self.assertNotEqual(c.avocado("import", "--timeout", "60", "-", stdin=lines, timeout=300).returncode, OK)
            c.kill(2)
            self.eventually("it votes again", c.whole, seconds=90)
            status = json.loads(c.avocado("status", "--json").stdout)
            self.assertEqual({m["node"] for m in status["memory"] if m["memory"] == "host"}, {1, 2, 3})
            self.assertIn(b"of its host memory", c.avocado("status").stdout)

    def test_who_is_away_does_not_keep_writers_out(self):
        """Deleted keys are kept until every member has heard of it (COL-4); one that does not come back is
        made anew (MEM-13)."""
        with Cluster("--enclave-memory", "8M", "--host-memory", "8M", restart=True) as c:
            before = {m["node"]: m["incarnation"] for m in c.members()["members"]}
            c.kill_pid(c.supervisor_pid())  # first, or the kernel would continue its stopped child
            c.pause(3)  # The next supervisor never hears from it.
            c.up("--timeout", "2")
            for turn in range(12):
                if c.avocado("import", "-", stdin=table(f"t{turn}-", range(50000), "v")).returncode != OK:
                    break
                self.expect(c.avocado("del", "--prefix", f"t{turn}-", "--yes"), OK)
            self.eventually("it is a new member",
                            lambda: {m["node"]: m["incarnation"] for m in c.members()["members"]}[3] > before[3],
                            seconds=60)
            self.eventually("there is room again",
                            lambda: c.avocado("put", "new", "a value of some length").returncode == OK, seconds=60)
