# SPDX-License-Identifier: Apache-2.0
"""Stores without room: what goes on, what is refused, and what is said about it."""

import json

from cluster import OK, UNAVAILABLE, Case, Cluster, ClusterCase, total
from gateway import Gateway

KIB, MIB = 1 << 10, 1 << 20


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
        with Cluster("--enclave-memory", "16M", "--host-memory", "16M", restart=True) as c:
            self.expect(c.avocado("status"), OK)
            self.assertEqual(json.loads(c.avocado("status", "--json").stdout)["memory"], [])
            lines = "".join(f"{i:08}{'x' * 92}\tv\n" for i in range(400000)).encode()
            self.expect(c.avocado("import", "--timeout", "60", "-", stdin=lines), UNAVAILABLE, "memory is used up")
            c.kill(2)
            self.eventually("it votes again", c.whole, seconds=90)
            status = json.loads(c.avocado("status", "--json").stdout)
            self.assertEqual({m["node"] for m in status["memory"] if m["memory"] == "host"}, {1, 2, 3})
            self.assertIn(b"of its host memory", c.avocado("status").stdout)

    def test_every_key_can_get_a_time_to_live_and_a_node_comes_back(self):
        """Values of 1,000 bytes take an eighth more then, which is beyond the limit (STORE-29)."""
        with Cluster("--host-memory", "8M", "--durable", restart=True) as c, \
                Gateway(c, pipeline="per-key") as gateway, gateway.connect() as redis:
            done = c.avocado("import", "--timeout", "60", "-", stdin=table("k", range(12000), "v" * 1000))
            self.expect(done, UNAVAILABLE, "memory is used up")
            self.assertLess(total(c.shards(1), "host_live"), 8.5 * MIB)
            exported = self.expect(c.avocado("export", "--timeout", "60"), OK).stdout
            keys = [line.split(b"\t")[0].decode() for line in exported.splitlines() if line.startswith(b"k")]
            self.assertGreater(len(keys) * 1000, 0.85 * 8 * MIB)
            for at in range(0, len(keys), 500):
                self.assertEqual(set(redis.pipeline(*(f"EXPIRE {k} 3600" for k in keys[at:at + 500]))), {1})
            epoch = c.members()["epoch"]
            c.kill(2)
            self.eventually("it votes again", lambda: c.members()["epoch"] > epoch and c.whole(), seconds=90)
            self.assertEqual(redis("SET", "more", "v" * 1000).code, "OOM")
            self.assertEqual(redis("DEL", *keys[:1000]), 1000)

    def test_one_commit_does_not_pass_the_limit(self):
        """There is room for each value of the MSET, but not for all of them (STG-2)."""
        with Cluster("--host-memory", "8M") as c, Gateway(c) as gateway, gateway.connect() as redis:
            n = 0
            while redis("MSET", *(word for i in range(100) for word in (f"k{n}:{i}", "v" * 1000))) == "OK":
                n += 1
            self.assertEqual(redis("DEL", *(f"k{j}:{i}" for j in range(2) for i in range(100))), 200)
            self.eventually("there is room again", lambda: redis("SET", "one", "v" * 1000) == "OK")
            reply = redis("MSET", *(word for i in range(990) for word in (f"more:{i}", "v" * 1000)))
            self.assertLess(total(c.shards(1), "host_live"), 8.5 * MIB)
            self.assertEqual(reply.code, "OOM")

    def test_it_is_read_whole_and_returns_from_its_disks(self):
        """Node 3 has missed the filling, so readers must write back to nodes that are full."""
        with Cluster("--host-memory", "8M", "--workers", "2", "--durable") as c:
            c.pause(3)
            lines = table("k", range(2500), "v" * 4000)
            self.expect(c.avocado("import", "--timeout", "60", "-", stdin=lines), UNAVAILABLE, "memory is used up")
            c.resume(3)
            lines = table("more", range(2500), "v" * 4000)
            self.expect(c.avocado("import", "--timeout", "60", "-", stdin=lines), UNAVAILABLE, "memory is used up")
            exported = self.expect(c.avocado("export", "--timeout", "60"), OK).stdout
            self.assertGreater(len(exported), 0.85 * 8 * MIB)
            self.expect(c.avocado("backup", "--timeout", "60", c.base / "backup"), OK, "records at one point in time")
            self.expect(c.down(), OK)
            self.expect(c.up(), OK)
            self.assertTrue(self.expect(c.avocado("export", "--timeout", "60"), OK).stdout == exported)
            # What node 3 took while it lagged can put so small a store far over its limit (STORE-29).
            # At most 1,500 keys are left after this, which fill three quarters of it.
            for prefix in ("k0000", "more"):
                self.expect(c.avocado("del", "--timeout", "60", "--prefix", prefix, "--yes"), OK)
            self.eventually("there is room again", lambda: c.avocado("put", "new", "v" * 4000).returncode == OK)

    def test_workers_share_host_memory(self):
        """Each of four has room for two values of the longest kind, and keys do not come in turns (STORE-36)."""
        with Cluster("--host-memory", "10M", "--workers", "4") as c, Gateway(c) as gateway, \
                gateway.connect() as redis:
            n = 0
            while (reply := redis("SET", f"k{n}", b"v" * MIB)) == "OK":
                n += 1
            self.assertEqual(reply.code, "OOM")
            self.assertIn(n, (9, 10, 11))
            self.assertEqual(redis("DEL", *(f"k{i}" for i in range(n))), n)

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
                            lambda: {m["node"]: m["incarnation"] for m in c.members()["members"]}.get(3, 0) > before[3],
                            seconds=60)
            self.eventually("there is room again",
                            lambda: c.avocado("put", "new", "a value of some length").returncode == OK, seconds=60)
