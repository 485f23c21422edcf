# SPDX-License-Identifier: Apache-2.0
"""`avocado grow`: limits rise and groups are split while the cluster serves. GROW-2 to GROW-9, GROW-12"""

import json
import os
import re
import subprocess
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from cluster import BUILD, HANG_S, OK, REFUSED, USAGE, Case, Cluster, Machines, kill_all, run, total
from gateway import Gateway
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
            with Load(c, BUILD, "--workload", "mix", "--rate", 500, "--timeout", 30, "--history", history) as load:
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

    @LONG
    def test_the_power_fails_while_groups_move(self):
        with Cluster("--durable", "--flush-interval", 0, "--groups", 1, nodes=5, restart=True) as c:
            self.expect(c.avocado("import", "-", stdin=ROWS), OK)
            self.expect(c.avocado("put", "--ttl", "1h", "lease", "x"), OK)
            with subprocess.Popen([BUILD / "avocado", "grow", "--dir", c.dir, "--groups", "8"],
                                  stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as first:
                self.assertTrue(any(b"8 groups, which move" in line for line in first.stdout))
                self.expect(c.avocado("del", "--timeout", 30, "row/00000"), OK)
                kill_all(c.dir)
                first.kill()
            self.expect(run("avocado", "up", "--dir", c.dir, timeout=3 * HANG_S), OK)
            self.expect(grow(c, "--groups", 8), OK, "8 groups")
            self.assertEqual(c.avocado("scan", "--prefix", "row/", "--values").stdout, ROWS.split(b"\n", 1)[1])
            self.assertEqual(c.avocado("get", "lease").stdout, b"x")

    @LONG
    def test_redis_clients_and_backups_across_a_split(self):
        with Cluster("--groups", 1, "--workers", 2, nodes=4, restart=True) as c, Gateway(c) as gateway:
            redis, payer, stop = gateway.connect(), gateway.connect(), threading.Event()

            def pay():
                answers = []
                while not stop.wait(0.01):
                    answers.append(payer.pipeline("MULTI", "DECR ada", "INCR bob", "EXEC")[-1])
                return answers

            self.expect(c.avocado("import", "-", stdin=ROWS), OK)
            self.assertEqual(redis("SET", "long", "x", "EX", 3600), "OK")
            cursor, keys = redis("SCAN", 0, "MATCH", "row/*", "COUNT", 100)
            with ThreadPoolExecutor(1) as pool:
                payments = pool.submit(pay)
                self.assertEqual(redis("SET", "short", "x", "EX", 2), "OK")
                done = grow(c, "--groups", 8)
                stop.set()
            self.expect(done, OK)
            paid = len(payments.result())
            self.assertEqual(payments.result(), [[-i, i] for i in range(1, paid + 1)])
            while cursor != b"0":
                cursor, more = redis("SCAN", cursor, "MATCH", "row/*", "COUNT", 1000)
                keys += more
            self.assertEqual(sorted(keys), [row.split(b"\t")[0] for row in ROWS.splitlines()])
            self.assertTrue(3000 < redis("TTL", "long") <= 3600)
            self.eventually("a key has expired", lambda: redis("EXISTS", "short") == 0)
            self.expect(c.avocado("backup", c.base / "backup"), OK)
            with Cluster(nodes=1) as other:
                self.expect(other.avocado("restore", c.base / "backup", "--ca", c.dir / "ca/ca.crt", "--key", c.dir / "recovery.key"), OK)
                self.assertEqual(other.avocado("scan", "--values").stdout, c.avocado("scan", "--values").stdout)

    def test_no_restart_of_a_node_that_could_not_come_back(self):
        with Cluster(restart=True) as c:
            pids = [c.pid(node) for node in (1, 2, 3)]
            admitted = (c.dir / "measured").read_text().split()[0]
            self.expect(edit(c.dir, "name: \"avocado", "name: \"other"), REFUSED, "`name` would have no effect")
            root = re.search(r'software_roots: \["(\w+)', (c.dir / "policy.yaml").read_text())[1]
            for old, new, reason in ((root, "0" * 63 + "b", "`software_roots`"),
                                     ("las: allowed", "las: forbidden", "`las: forbidden`"),
                                     (admitted, "0" * 63 + "a", "does not admit")):
                self.expect(edit(c.dir, old, new), OK)
                self.expect(run("avocado", "restart", "--dir", c.dir), REFUSED, "could not come back", reason)
                self.expect(edit(c.dir, new, old), OK)
            self.assertEqual([c.pid(node) for node in (1, 2, 3)], pids)


class OnMachines(Case):
    def test_init_says_how_many_workers_there_are(self):
        for options, workers in (("--host-memory", "512G", "--enclave-memory", "256M"), 4), (("--workers", "2"), 2):
            with self.subTest(options), Machines(*options) as m:
                self.expect(m.start_cas(), OK, f"Each node has {workers} workers")

    def test_grow_and_refusals(self):
        with Machines("--host-memory", "16M") as m:
            self.expect(m.start_cas(), OK, "Each node has 1 worker", "16 MiB for values")
            for node in 1, 2, 3:
                self.expect(m.join(node), OK)
            self.eventually("it is whole", lambda: m.state() == "whole")
            self.expect(edit(m.cas, "host_memory: 16MiB", "host_memory: 32MiB"), OK, "avocado grow")
            las = (m.folder(1) / "run/las.pid").read_text()
            self.expect(run("avocado", "grow", "--dir", m.cas, timeout=3 * HANG_S), OK, "32 MiB for values")
            self.assertEqual((m.folder(1) / "run/las.pid").read_text(), las)  # Only the replicas restart.
            members = json.loads(m.owner("member", "list", "--json").stdout)["members"]
            self.assertEqual([member["host_memory"] for member in members], [32 * MIB] * 3)

            pid, other = m.pid(1), install(BUILD, m.base / "other")
            with open(other / "avocadod", "ab") as program:
                program.write(b"another build")
            for command in ("restart", "down"):
                self.expect(run("avocado", command, "--dir", m.folder(1), programs=other), REFUSED,
                            "could not come back", "does not admit")
            self.assertEqual(m.pid(1), pid)
