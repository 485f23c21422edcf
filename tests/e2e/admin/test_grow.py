# SPDX-License-Identifier: Apache-2.0
"""`avocado grow`: limits rise and groups are split while the cluster serves. GROW-2 to GROW-12"""

import json
import os
import subprocess
import unittest

from cluster import BUILD, HANG_S, OK, REFUSED, USAGE, Case, Cluster, run, total
from gateway import Gateway
from machines import Machines
from power import kill_all
from releases import Load, install

MIB = 1 << 20
ROWS = "".join(f"row/{i:05}\t{i:0200}\n" for i in range(4000)).encode()
LONG = unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "it waits long: AVOCADO_LONG=1 runs it")


def grow(c, *options):
    return run("avocado", "grow", "--dir", c.dir, *options, timeout=3 * HANG_S)


def of_nodes(c, name):
    return [total(row["report"], name) for row in c.status()[1]["nodes"]]


def edit(folder, old, new):
    """Sets the policy with `new` in the place of `old`."""
    answer = json.loads(run("avocado", "policy", "show", "--json", "--dir", folder).stdout)
    text = answer["text"].replace(f"policy: {answer['policy']}", f"policy: {answer['policy'] + 1}")
    assert old in text, text
    (folder / "draft").write_text(text.replace(old, new))
    return run("avocado", "policy", "set", folder / "draft", "--dir", folder)


class Local(Case):
    def test_a_full_store_gets_more_memory_and_longer_values(self):
        with Cluster("--host-memory", "8M", "--value-max", "64k", restart=True) as c, Gateway(c) as gateway:
            redis, stored = gateway.connect(), 0
            while redis("SET", f"k{stored}", "x" * 60000) == "OK":
                stored += 1
            self.expect(grow(c, "--value-max", "1k"), REFUSED, "cannot be lowered")
            self.expect(grow(c, "--host-memory", "16000G"), REFUSED, "the machine of node 1 has")
            self.expect(grow(c, "--host-memory", "64M", "--value-max", "2M"), OK, "64 MiB for values")
            self.assertEqual(of_nodes(c, "host_limit"), [64 * MIB] * 3)
            # The gateway has not been restarted.
            self.eventually("the gateway knows", lambda: gateway.connect()("SET", "long", "y" * 2 * MIB) == "OK")
            self.assertEqual(redis("STRLEN", "long"), 2 * MIB)
            self.assertEqual([redis("STRLEN", f"k{i}") for i in range(stored)], [60000] * stored)
            self.expect(grow(c, "--host-memory", "64M"), OK, "nothing had to change")
            self.expect(grow(c, "--host-memory", "32M"), REFUSED, "cannot be lowered")

    def test_further_nodes_take_their_share(self):
        """Also from disks: the journals begin before the split."""
        with Cluster("--durable", restart=True) as c:
            self.expect(c.avocado("import", "-", stdin=ROWS), OK)
            self.expect(c.member("add"), OK)
            history = c.base / "history"
            with Load(c, BUILD, "--workload", "mix", "--rate", 500, "--history", history) as load:
                self.expect(grow(c, "--groups", 4), OK, "4 groups")
                self.expect(grow(c, "--groups", 6), USAGE, "possible: 8 12")
                self.expect(grow(c, "--groups", 8), OK)
            self.assertEqual(load.result["errors_by_status"], {})
            self.expect(run("avocado-sim", "--check-history", history), OK, "linearizable")
            self.eventually("each node holds three quarters", lambda: max(of_nodes(c, "value_bytes")) < 4000 * 200 * 0.85)
            self.assertEqual(c.avocado("scan", "--prefix", "row/", "--values").stdout, ROWS)
            self.expect(c.avocado("incr", "flushes"), OK)
            self.expect(c.down(), OK)
            self.expect(run("avocado", "up", "--dir", c.dir), OK)
            self.assertEqual(c.avocado("scan", "--prefix", "row/", "--values").stdout, ROWS)

    @LONG
    def test_an_interrupted_run_goes_on(self):
        with Cluster("--host-memory", "16M", restart=True) as c:
            self.expect(c.avocado("import", "-", stdin=ROWS), OK)
            words = [BUILD / "avocado", "grow", "--dir", c.dir, "--host-memory", "32M"]
            with subprocess.Popen(words, stdout=subprocess.PIPE) as first:
                self.assertIn(b"is back", first.stdout.readline())
                first.kill()
            restarted = c.pid(1)
            self.expect(grow(c), OK)
            self.assertEqual((c.pid(1), of_nodes(c, "host_limit")), (restarted, [32 * MIB] * 3))
            self.expect(c.avocado("check", "-", stdin=ROWS), OK)

    @LONG
    def test_a_split_survives_a_power_cut(self):
        with Cluster("--durable", "--flush-interval", 0, "--workers", 2, restart=True) as c:
            self.expect(c.avocado("import", "-", stdin=ROWS), OK)
            self.expect(grow(c, "--groups", 16), OK)
            self.expect(c.avocado("del", "row/00000"), OK)
            kill_all(c.dir)
            self.expect(c.up(), OK)
            self.assertEqual(c.avocado("scan", "--values").stdout, ROWS.split(b"\n", 1)[1])

    def test_no_restart_of_a_node_that_could_not_come_back(self):
        with Cluster(restart=True) as c:
            pids = [c.pid(node) for node in (1, 2, 3)]
            admitted = (c.dir / "measured").read_text().split()[0]
            self.expect(edit(c.dir, "name: \"avocado", "name: \"other"), REFUSED, "`name` would have no effect")
            self.expect(edit(c.dir, admitted, "0" * 63 + "a"), OK)
            self.expect(run("avocado", "restart", "--dir", c.dir), REFUSED, "could not come back", "does not admit")
            self.assertEqual([c.pid(node) for node in (1, 2, 3)], pids)


class OnMachines(Case):
    def test_grow_and_refusals(self):
        with Machines("--host-memory", "16M") as m:
            self.expect(m.start_cas(), OK, "Fixed for the life of the cluster: 1 worker", "16 MiB for values")
            for node in 1, 2, 3:
                self.expect(m.join(node), OK)
            self.eventually("it is whole", lambda: m.state() == "whole")
            self.expect(edit(m.cas, "host_memory: 16MiB", "host_memory: 32MiB"), OK, "avocado grow")
            self.expect(run("avocado", "grow", "--dir", m.cas, timeout=3 * HANG_S), OK, "32 MiB for values")
            members = json.loads(m.owner("member", "list", "--json").stdout)["members"]
            self.assertEqual([member["host_memory"] for member in members], [32 * MIB] * 3)

            pid, other = m.pid(1), install(BUILD, m.base / "other")
            with open(other / "avocadod", "ab") as program:
                program.write(b"another build")
            for command in ("restart", "down"):
                self.expect(run("avocado", command, "--dir", m.folder(1), programs=other), REFUSED,
                            "could not come back", "does not admit")
            self.assertEqual(m.pid(1), pid)
