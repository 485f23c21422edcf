# SPDX-License-Identifier: Apache-2.0
"""`avocado grow --workers`: the nodes get more workers while the cluster serves. GROW-19 to GROW-22"""

import json
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

from admin.test_cluster_gateways import GatewayCase
from admin.test_grow import LONG, MIB, ROWS, grow
from cluster import BUILD, HANG_S, OK, REFUSED, USAGE, Case, Cluster, Machines, free_ports, kill_all, run
from gateway import Gateway, request
from releases import Load


def threads(c):
    return [len(row["report"]["shards"]) for row in c.status()[1]["nodes"]]


def rows(c):
    return c.avocado("scan", "--prefix", "row/", "--values").stdout


def interrupt(c, workers, after):
    """Kills the command once it has printed a line with these words."""
    words = [BUILD / "avocado", "grow", "--dir", c.dir, "--workers", str(workers)]
    with subprocess.Popen(words, stdout=subprocess.PIPE) as first:
        is_reached = any(after in line for line in first.stdout)
        first.kill()
    assert is_reached


class Local(Case):
    def grow_under_load(self, c, *options):
        history = c.base / "history"
        with Load(c, BUILD, "--workload", "mix", "--rate", 300, "--timeout", 30, "--history", history):
            done = self.expect(grow(c, *options), OK)
        self.expect(run("avocado-sim", "--check-history", history), OK, "linearizable")
        self.assertEqual(rows(c), ROWS)
        return done

    def test_one_worker_becomes_four_under_load(self):
        with Cluster("--workers", 1, "--enclave-memory", "16M", restart=True) as c:
            self.expect(c.avocado("import", "-", stdin=ROWS), OK)
            self.expect(grow(c, "--workers", 8, "--enclave-memory", "16M"), REFUSED, "8 workers need 32 MiB")
            self.expect(grow(c, "--workers", 4, "--dry-run"), OK, "4 workers instead of 1", "rises to 28 MiB")
            self.assertEqual(threads(c), [1] * 3)
            done = json.loads(self.grow_under_load(c, "--workers", 4, "--json").stdout)
            self.assertEqual((done["workers"], done["restarted"], done["enclave_memory"]), (4, 3, 28 * MIB))
            self.assertEqual(threads(c), [4] * 3)
            self.expect(grow(c, "--workers", 4), OK, "nothing had to change")
            self.expect(grow(c, "--workers", 2), USAGE, "only grows")
            self.expect(grow(c, "--workers", 6), USAGE, "possible: 8 12")

    def test_the_power_fails_when_one_node_has_restarted(self):
        """The heirs find journals of both layouts."""
        with Cluster("--durable", "--flush-interval", 0, "--workers", 2, restart=True) as c:
            self.expect(c.avocado("import", "-", stdin=ROWS), OK)
            interrupt(c, 4, b"node 2 at")
            self.expect(c.avocado("del", "--timeout", 30, "row/00000"), OK)
            kill_all(c.dir)
            self.expect(run("avocado", "up", "--dir", c.dir, timeout=3 * HANG_S), OK)
            self.assertEqual(rows(c), ROWS.split(b"\n", 1)[1])
            self.eventually("both layouts run", lambda: set(threads(c)) == {2, 4})
            self.expect(c.avocado("status"), OK, "runs 2 of its 4 workers")
            self.expect(grow(c), OK)
            self.assertEqual(threads(c), [4] * 3)
            self.expect(c.down(), OK)
            self.expect(run("avocado", "up", "--dir", c.dir), OK)
            self.assertEqual(rows(c), ROWS.split(b"\n", 1)[1])

    def test_groups_need_not_divide_the_workers(self):
        """GROW-24"""
        with Cluster("--durable", "--workers", 2, "--groups", 1, nodes=4, restart=True) as c:
            self.expect(c.avocado("import", "-", stdin=ROWS), OK)
            self.grow_under_load(c, "--groups", 3)
            self.expect(grow(c, "--workers", 4), USAGE, "possible: 6 12")
            self.expect(grow(c, "--workers", 6), OK)
            self.expect(c.down(), OK)
            self.expect(run("avocado", "up", "--dir", c.dir), OK)
            self.assertEqual(rows(c), ROWS)

    @LONG
    def test_other_kinds_of_clusters(self):
        for nodes, options, wishes in ((4, ("--groups", 8, "--hash-tags"), ()), (4, ("--groups", 1), ("--hash-tags",)),
                                       (5, ("--rf", 5), ("--groups", 2)), (3, ("--io", "ring"), ()),
                                       (3, ("--io", "shm"), ())):
            with self.subTest(options), Cluster("--workers", 1, *options, nodes=nodes, restart=True) as c:
                self.expect(c.avocado("import", "-", stdin=ROWS), OK)
                self.grow_under_load(c, "--workers", 4, *wishes)
                self.assertEqual(threads(c), [4] * nodes)

    @LONG
    def test_a_cluster_in_memory_begins_again_with_its_new_workers(self):
        with Cluster("--workers", 1, restart=True) as c:
            self.expect(grow(c, "--workers", 2), OK)
            self.expect(c.down(), OK)
            self.expect(run("avocado", "up", "--dir", c.dir), OK)
            self.assertEqual(threads(c), [2] * 3)

    @LONG
    def test_redis_clients(self):
        with Cluster("--workers", 1, restart=True) as c, Gateway(c) as gateway:
            check_redis_clients(self, c, gateway.connect)


def check_redis_clients(case, c, connect):
    """Transactions, a cursor and a WATCH last through the growth of a cluster with one worker."""
    redis, payer, watcher, stop = connect(), connect(), connect(), threading.Event()

    def pay():
        answers = []
        while not stop.wait(0.01):
            answers.append(payer.pipeline("MULTI", "DECR ada", "INCR bob", "EXEC")[-1])
        return answers

    case.expect(c.avocado("import", "-", stdin=ROWS), OK)
    case.assertEqual([redis("SET", "long", "x", "EX", 3600), watcher("WATCH", "watched")], ["OK"] * 2)
    cursor, keys = redis("SCAN", 0, "MATCH", "row/*", "COUNT", 100)
    with ThreadPoolExecutor(1) as pool:
        payments = pool.submit(pay)
        done = grow(c, "--workers", 4)
        stop.set()
    case.expect(done, OK)
    case.assertEqual(payments.result(), [[-i, i] for i in range(1, len(payments.result()) + 1)])
    while cursor != b"0":
        cursor, more = redis("SCAN", cursor, "MATCH", "row/*", "COUNT", 1000)
        keys += more
    case.assertEqual(sorted(keys), [row.split(b"\t")[0] for row in ROWS.splitlines()])
    case.assertTrue(3000 < redis("TTL", "long") <= 3600)
    case.assertEqual(redis("SET", "watched", "x"), "OK")
    case.assertIsNone(watcher.pipeline("MULTI", "SET watched y", "EXEC")[-1])


class OnMachines(GatewayCase):
    @LONG
    def test_only_the_replicas_restart_with_more_workers(self):
        ports = free_ports(3)
        with Machines("--workers", "1", "--gateways") as m:
            self.expect(m.start_cas(), OK)
            for node, port in enumerate(ports, 1):
                self.expect(m.join(node, options=("--gateway-port", port)), OK)
            self.eventually("it is whole", lambda: m.state() == "whole")
            printed = self.gateway(m)
            workers = [self.application(printed, port) for port in ports]
            for worker in workers:
                worker("PING")
                worker.socket.sendall(b"BLPOP jobs 0\r\n")
            self.expect(run("avocado", "grow", "--dir", m.cas, "--workers", 2, timeout=3 * HANG_S), OK, "2 workers")
            members = json.loads(m.owner("member", "list", "--json").stdout)["members"]
            self.assertEqual([member["workers"] for member in members], [2] * 3)
            self.application(printed, ports[0])("RPUSH", "jobs", "x", "x", "x")
            self.assertEqual([worker.socket.recv(4096) for worker in workers], [request("jobs", "x")] * 3)
