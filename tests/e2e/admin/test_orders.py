# SPDX-License-Identifier: Apache-2.0
"""An order says what it will cost, and is refused if it would overfill nodes or give up data that still exists."""

import json
import os
import shutil
import signal
import socket
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import BUILD, HANG_S, OK, REFUSED, USAGE, Case, Cluster, Machines, free_ports, kill_all, run
from gateway import Connection

MIB = 1 << 20
SHARED = ("--groups", 8, "--hash-tags", "--host-memory", "8M", "--enclave-memory", "32M")


def records(prefix, mebibytes):
    return b"".join(b"%s%d\t%s\n" % (prefix, i, b"v" * 8000) for i in range(int(mebibytes * MIB / 8192)))


def fullest(nodes, key):
    return max(100 * node[key] // node["host_limit"] for node in nodes)


class Costs(Case):
    def estimate(self, c, *words, code=OK):
        return json.loads(self.expect(c.member(*words, "--dry-run", "--json"), code).stdout)["estimate"]

    def test_what_does_not_fit_is_refused_and_a_forced_removal_can_be_cancelled(self):
        with Cluster(*SHARED, "--rf", 1, nodes=2, restart=True) as c:
            self.expect(c.avocado("import", "-", stdin=records(b"k", 13)), OK)
            for words in ["remove", 2], ["remove", 2, "--dry-run"]:
                self.expect(c.member(*words), REFUSED, "does not fit on 1 nodes", "% of its memory", "avocado grow", "--force")
            self.assertEqual([m["leaving"] for m in c.members()["members"]], [False, False])

            c.pause(1)  # The removal is stuck meanwhile.
            removal = self.enterContext(ThreadPoolExecutor()).submit(c.member, "remove", 2, "--force")
            self.eventually("it is under way", lambda: c.members()["members"][1]["leaving"])
            self.expect(c.member("cancel", 1), REFUSED, "not being removed")
            self.expect(c.member("cancel", 2, "--no-wait", "--json"), OK)
            self.expect(removal.result(), REFUSED, "node 2 stays")
            c.resume(1)
            self.eventually("all vote", c.whole)
            self.assertEqual([m["slots"] for m in c.members()["members"]], [512, 512])
            self.eventually("writes succeed", lambda: all(c.avocado("put", f"new{i}", "v").returncode == OK for i in range(4)))
            self.expect(c.avocado("check"), OK, f"{13 * 128 + 4} keys")
            self.expect(run("avocado", "policy", "audit", "--dir", c.dir), OK, "remove 2, forced")

    def test_the_estimate_knows_a_large_hash_tag(self):
        with Cluster(*SHARED, "--rf", 1, "--durable", nodes=3, restart=True) as c:
            self.expect(c.avocado("import", "-", stdin=records(b"{large}", 4) + records(b"k", 3)), OK)
            holder = max(c.status()[1]["nodes"], key=lambda node: node["host_used"])["node"]
            nodes = self.estimate(c, "remove", holder)["nodes"]
            self.assertTrue(all(node["disk_limit"] > node["disk_after"] > 0 for node in nodes), nodes)
            self.expect(c.member("remove", holder), OK, "Estimate: the nodes copy", "single replica")
            self.assertAlmostEqual(fullest(nodes, "host_after"), fullest(c.status()[1]["nodes"], "host_used"), delta=8)

    def test_the_estimate_of_grow_counts_restarts_and_the_present_limits(self):
        with Cluster("--host-memory", "8M", "--enclave-memory", "32M", "--workers", 1, restart=True) as c:
            def dry_run(*words):
                return self.expect(run("avocado", "grow", "--dir", c.dir, "--dry-run", *words), OK).stdout

            def copies(*words):
                return json.loads(dry_run("--json", *words))["estimate"]["copied_bytes"] / (3 * 3 * MIB)

            self.expect(c.avocado("import", "-", stdin=records(b"k", 3)), OK)
            self.eventually("all nodes have reported the keys", lambda: all(
                node["host_used"] > 2.9 * MIB for node in json.loads(dry_run("--json"))["estimate"]["nodes"]))
            memory = "--host-memory", "16M"
            for words, restarts in ((("--value-max", "2M"), 0), (memory, 1), (("--workers", 2, *memory), 1),
                                    (("--workers", 2, "--value-max", "2M", *memory), 2)):
                self.assertAlmostEqual(copies(*words), restarts, delta=0.2 * restarts, msg=words)
            self.assertRegex(dry_run(*memory, "--enclave-memory", "64M").decode(),
                             r"node 1: memory (3[6-9]|4\d)% of 8 MiB -> (1[89]|2\d)% of 16 MiB, enclave \d+% of 32 MiB -> \d+% of 64 MiB")

    def test_a_silent_node_is_not_replaced_if_its_keys_would_not_fit(self):
        with Cluster(*SHARED, nodes=4, restart=True) as c:
            self.expect(c.avocado("import", "-", stdin=records(b"k", 8.3)), OK)
            self.expect(c.member("remove", 4, "--dry-run"), REFUSED, "does not fit")
            self.expect(c.member("replace-after", 8), OK)
            c.pause(4)
            self.eventually("status says why", lambda: "The others do not take over" in c.members()["advice"])
            self.expect(c.member("remove", 3, "--dry-run"), REFUSED)
            self.expect(c.avocado("put", "new", "v"), OK)
            self.expect(c.avocado("del", *(f"k{i}" for i in range(400))), OK)
            self.eventually("it is replaced once they fit", lambda: c.members()["absent"] == [4])

    def test_a_full_cache_replaces_a_silent_node(self):
        with Cluster(*SHARED, "--durable", "--eviction", "allkeys-lru page:", nodes=4, restart=True) as c:
            self.expect(c.avocado("import", "-", stdin=records(b"order:", 1)), OK)
            self.expect(c.avocado("import", "-", "--allow-eviction", stdin=records(b"page:", 12)), OK)
            self.expect(c.member("remove", 4, "--dry-run"), OK, "will be evicted")
            self.expect(c.member("replace-after", 8), OK)
            c.pause(4)
            self.eventually("it is replaced", lambda: (m := c.members())["absent"] == [4] and m["state"] == "whole")
            self.expect(c.avocado("put", "new", "v"), OK)
            self.assertEqual(self.expect(c.avocado("scan", "--prefix", "order:"), OK).stdout.count(b"order:"), 128)

    def test_tombstones_do_not_keep_a_silent_node(self):
        """Its silence keeps them from being collected, and their index is too large for the others."""
        with Cluster(*SHARED[:-1], "12M", nodes=4, restart=True) as c:
            keys = b"".join(b"%d-%s\t1\n" % (i, b"k" * 900) for i in range(17000))
            self.expect(c.member("replace-after", 0), OK)
            self.expect(c.avocado("import", "-", stdin=keys), OK)
            self.expect(c.member("remove", 4, "--dry-run"), REFUSED, "does not fit")
            silent = c.pid(4)
            c.pause(4)
            self.expect(c.avocado("del", "--prefix", "", "--yes"), OK)
            self.expect(c.member("replace-after", 8), OK)

            def is_replaced():
                """Either the others take over, or its supervisor starts it anew first (MEM-36)."""
                m = c.members()
                return m["state"] == "whole" and (m["absent"] == [4] or c.pid(4) != silent)

            self.eventually("it is replaced", is_replaced)
            self.eventually("they are collected", lambda: sum(s["store"]["tombstones"] for s in c.shards(1, 2, 3)) == 0)

    def test_only_what_the_policy_spares_must_fit(self):
        """Each half of the data fits on one node, and both do not. One half is a collection in pages."""
        port = free_ports(1)[0]
        with Cluster(*SHARED, "--rf", 1, "--workers", 2, "--redis", port, nodes=2) as c, \
                Connection(socket.create_connection(("127.0.0.1", port), HANG_S)) as redis:
            def fits_under(*policy):
                self.expect(run("avocado", "eviction", *policy, "--dir", c.dir), OK)
                return c.member("remove", 2, "--dry-run").returncode == OK

            for i in range(560):
                self.assertEqual(redis("SET", f"page:{i}", "v" * 8000, "EX", 3600), "OK")
                self.assertEqual(redis("HSET", f"cart:{i % 16}", i, "v" * 8000), 1)
            self.assertFalse(fits_under("noeviction"))
            for policy in ["allkeys-lru"], ["allkeys-lru", "cart:"], ["volatile-lru", "--all-keys"]:
                self.eventually(policy, lambda: fits_under(*policy))
            self.eventually("nothing has the prefix and a time to live", lambda: not fits_under("volatile-ttl", "cart:"))
            self.expect(c.member("remove", 2), REFUSED, "for keys that cannot be evicted")
            for i in range(16):
                self.assertEqual(redis("EXPIRE", f"cart:{i}", 3600), 1)
            self.eventually("the collections may be evicted", lambda: fits_under("volatile-ttl", "cart:"))
            self.eventually("no key has the prefix", lambda: not fits_under("allkeys-lru", "other:"))

    def test_a_machine_whose_removal_was_cancelled_still_restarts_its_node(self):
        with Machines("--rf", 1, "--nodes", 2, "--groups", 2, "--hash-tags") as m:
            self.expect(m.start_cas(), OK)
            for node in 1, 2:
                self.expect(m.join(node), OK)
            self.eventually("whole", lambda: m.state() == "whole")
            m.pause(1)  # It cannot take the keys over meanwhile.
            for _ in range(2):
                self.expect(m.owner("member", "remove", 2, "--no-wait", "--force"), OK)
            kill_all(m.cas)
            self.expect(m.start_cas(), OK)
            self.expect(m.owner("member", "cancel", 2, "--no-wait"), OK)
            os.kill(m.pid(1), signal.SIGCONT)
            self.eventually("whole", lambda: m.state() == "whole")
            self.expect(m.owner("member", "factor", 1, "--dry-run"), OK, "node 2: memory")
            kill_all(m.folder(2))
            self.assertNotIn(b"removed", run("avocado", "join", m.address, "--dir", m.folder(2), "--timeout", 10).stderr)
            self.eventually("the CAS takes its word", lambda: m.state() == "lost")


class Losses(Case):
    def found(self, m):
        self.expect(m.start_cas(), OK)
        for node in 1, 2, 3:
            self.expect(m.join(node), OK)
        self.eventually("whole", lambda: m.state() == "whole")
        self.expect(m.owner("login", "--out", m.yaml), OK)

    def members(self, m):
        return {node["node"]: node for node in json.loads(m.owner("member", "list", "--json").stdout)["members"]}

    def test_a_machine_that_is_returning_is_not_given_up(self):
        with Machines("--flush-interval", 0) as m:
            self.found(m)
            self.expect(m.avocado("mput", "a", 1, "b", 2, "c", 3), OK)
            self.eventually("all have them", lambda: [n.get("keys") for n in json.loads(
                m.owner("status", "--json").stdout)["nodes"]] == [3] * 3)
            self.expect(run("avocado", "down", "--dir", m.folder(3)), OK)
            for node in 1, 2:
                kill_all(m.folder(node))
            for node in 1, 2, 3:
                self.eventually("it is declared lost", lambda: m.owner("member", "lost", node).returncode == OK)
            self.expect(m.owner("member", "accept-loss", "--dry-run"), OK, "nodes 1, 2, 3", "1024 of 1024 slots have no replica")

            # Machine 3 comes back after all. Its replica hangs before it joins.
            programs = m.base / "programs"
            programs.mkdir()
            shutil.copy(BUILD / "avocado", programs)
            (programs / "avocado-las").symlink_to(BUILD / "avocado-las")
            (programs / "avocadod").write_text(f'#!/bin/sh\nwhile [ ! -e {m.base}/go ]; do sleep 0.1; done\nexit 1\n')
            (programs / "avocadod").chmod(0o755)
            run("avocado", "join", m.address, "--dir", m.folder(3), "--timeout", 1, programs=programs)
            self.eventually("it is named", lambda: b"node 3 is returning" in
                            m.owner("member", "accept-loss", "--dry-run", "--timeout", 1).stderr)
            self.expect(m.owner("member", "accept-loss", "--timeout", 1), REFUSED, "node 3 is returning")
            self.expect(m.owner("member", "remove", 3), REFUSED)
            (m.base / "go").touch()
            kill_all(m.folder(3))
            m.start(3)
            self.expect(m.owner("member", "accept-loss"), OK, "goes on with what node 3 held: 3 keys")

    def test_status_names_the_machine_that_a_pending_configuration_waits_for(self):
        with Machines("--flush-interval", 0) as m:
            self.found(m)
            self.expect(m.avocado("put", "k", "v"), OK)
            kill_all(m.folder(3))
            self.eventually("it is given up", lambda: m.owner("member", "lost", 3).returncode == OK)
            self.eventually("two voters are left", lambda: self.members(m)[3]["role"] == "learner"
                            and b"being handed out" not in m.owner("member", "list", "--json").stdout)
            for node in 1, 2:
                kill_all(m.folder(node))
            self.expect(m.owner("member", "add", "--address", "127.0.0.1", "--port", m.ports[4], "--json"), OK)
            m.start(1)
            self.eventually("both are named", lambda: b"nodes 1, 2 have yet to return" in m.owner("status").stdout)
            self.assertNotRegex(m.owner("status").stdout + m.owner("member", "list").stdout, b"lost|accept-loss")
            self.expect(m.owner("member", "accept-loss", "--timeout", 1), REFUSED, "node 1 is returning")
            m.start(2)
            self.eventually("it serves", lambda: m.avocado("get", "k", "--timeout", 1).returncode == OK)


class Choices(Case):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="avocado-e2e-")))
        self.addCleanup(kill_all, self.folder / "d")

    def test_sizes_that_cannot_work_are_refused_before_anything_is_made(self):
        accept = self.folder / "accept"
        accept.write_text("".join(f"{i}" * 64 + f"  {name}\n" for i, name in enumerate(("avocadod", "avocado-cas", "avocado-gateway"))))
        init = ["init", "--listen", f"127.0.0.1:{free_ports(1)[0]}"]
        owner = ["owner", "init", "--accept", accept, "--machines", "10.0.0.1,10.0.0.2,10.0.0.3"]
        for words, text in ((init + ["--host-memory", "300G", "--workers", 1], "256 GiB"),
                            (init + ["--enclave-memory", "40G", "--workers", 1], "32 GiB"),
                            (init + ["--groups", 64, "--enclave-memory", "32M"], "64 groups need 67 MiB"),
                            (init + ["--value-max", "16M", "--enclave-memory", "32M"], "needs 64 MiB"),
                            (owner + ["--host-memory", "300G"], "256 GiB")):
            self.expect(run("avocado", *words, "--dir", self.folder / "d"), USAGE, text)
            self.assertFalse((self.folder / "d").exists())
        done = self.expect(run("avocado", *owner, "--workers", 2, "--dir", self.folder / "workers"), OK)
        self.assertNotIn(b"--hash-tags", done.stderr, "workers cost no round trip")

    def test_init_raises_a_default_that_is_too_small_and_warns_of_a_choice(self):
        for options, memory, warns in ((["--value-max", "16M", "--workers", 2], 128, False),
                                       (["--value-max", "16M", "--workers", 8], 512, False),
                                       (["--nodes", 16, "--workers", 16], 96, False),
                                       (["--value-max", "16M", "--workers", 4, "--enclave-memory", "94M"], 94, True),
                                       (["--nodes", 16, "--groups", 64, "--enclave-memory", "32M"], 32, True)):
            with self.subTest(options), Machines("--hash-tags", *options) as m:
                self.assertEqual(b"may run short of memory" in self.expect(m.start_cas(), OK).stderr, warns)
                if memory != 94:  # The policy leaves the default out.
                    self.expect(m.owner("policy", "show"), OK, f"enclave_memory: {memory}MiB")

    def test_a_division_without_hash_tags_gets_a_warning(self):
        with Machines("--groups", 4) as m:
            self.assertIn(b"without --hash-tags", self.expect(m.start_cas(), OK).stderr)
        with Cluster(nodes=1, restart=True) as c:
            def grow(*words):
                return run("avocado", "grow", "--dir", c.dir, *words)

            self.expect(grow("--value-max", "2M", "--dry-run"), OK, "cannot be lowered again", "nothing has changed")
            self.expect(grow("--host-memory", "8M", "--dry-run"), REFUSED, "cannot be lowered")
            self.assertIn(b"without --hash-tags", self.expect(grow("--groups", 2, "--json"), OK).stderr)
