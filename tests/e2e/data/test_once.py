# SPDX-License-Identifier: Apache-2.0
"""Writes take effect once and have an end, with real processes. docs/use/unknown-outcomes.md"""

import ctypes
import importlib
import itertools
import json
import os
import signal
import subprocess
import sys
import time

from cluster import BUILD, OK, ROOT, Case, Cluster, run
from kills import under_kills

kv = None


def setUpModule():
    global kv
    ctypes.CDLL(str(BUILD / "client/libavocado.so.0"))
    sys.path.insert(0, str(ROOT / "bindings/python"))
    kv = importlib.import_module("avocado_kv")


def client(cluster, timeout=30):
    return kv.Client(cluster.yaml, timeout=timeout, connect_timeout=30)


class Once(Case):
    def test_an_id_outlives_its_client_and_the_replicas(self):
        """ONCE-12, and ONCE-14 for the multi-puts beside it."""
        def put_many():
            value = b"%d" % next(rounds)
            store.put_many({key: value for key in keys})
            self.assertEqual(set(store.get_many(keys)), {value})

        rounds, keys = itertools.count(), [f"many{i}" for i in range(100)]
        with Cluster(restart=True) as cluster:
            with client(cluster) as crashed:
                done, unsent = (crashed.new_write_id("n", life=600) for _ in range(2))
                self.assertEqual(crashed.incr("n", 5, write_id=done), 5)
            with client(cluster) as store:
                under_kills(self, cluster, [put_many])
                for _ in range(2):
                    self.assertEqual(store.incr("n", 2, write_id=unsent), 7)
                    self.assertEqual(store.incr("n", 5, write_id=done), 5)
                self.assertEqual(store.get("n"), b"7")

    def test_an_id_that_is_old_or_foreign_does_nothing(self):
        def is_too_old():
            try:
                return self.assertEqual(store.incr("n", write_id=made), 1)
            except kv.Indeterminate as error:
                return "too old" in str(error)

        with Cluster() as cluster, client(cluster) as store:
            made = store.new_write_id("n", life=5)
            for key, write_id in [("other", made), ("n", bytes(32)), ("n", made[:16] + bytes(8) + made[24:])]:
                with self.assertRaisesRegex(kv.UsageError, "not made by"):
                    store.incr(key, write_id=write_id)
            self.eventually("the id is refused", is_too_old)
            self.assertEqual([store.get("n"), store.get("other")], [b"1", None])

    def test_a_write_that_slept_in_sockets_does_not_happen(self):
        with Cluster() as cluster, client(cluster, timeout=2) as hasty, client(cluster) as store:
            hasty.put("k", "before")
            pids = [cluster.pid(node) for node in (1, 2, 3)]
            try:
                for pid in pids:
                    os.kill(pid, signal.SIGSTOP)
                self.eventually("all have stopped", lambda: all(map(is_stopped, pids)))
                self.assertRaises(kv.Indeterminate, hasty.put, "k", "late")
                time.sleep(3)  # This is the time after which it has ended.
            finally:
                for pid in pids:
                    os.kill(pid, signal.SIGCONT)
            for _ in range(20):
                store.incr("busy")
                self.assertEqual(store.get("k"), b"before")


class Campaign(Case):
    """run.py --campaign MINUTES: a replica is killed every ten seconds, and no client notices."""

    def start_load(self, cluster, workload):
        load = subprocess.Popen(
            [BUILD / "avocado-bench", "--cluster", cluster.yaml, "--workload", workload, "--records", "64",
             "--clients", "6", "--rate", "2500", "--warmup", "0", "--seconds", "86400", "--quiet",
             "--history", cluster.base / "history", "--json", cluster.base / "figures"],
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.addCleanup(load.kill)
        return load

    def check(self, workload):
        until, kills = time.monotonic() + 60 * float(os.environ["AVOCADO_CAMPAIGN"]), 0
        with Cluster(restart=True) as cluster:
            load = self.start_load(cluster, workload)
            while (began := time.monotonic()) < until:
                epoch = cluster.members()["epoch"]
                time.sleep(2)
                cluster.kill(kills % 3 + 1)
                kills += 1
                self.eventually("a new member", lambda: (cluster.members() or {}).get("epoch", 0) > epoch and cluster.whole(), 90)
                time.sleep(max(0, began + 10 - time.monotonic()))
            self.assertIsNone(load.poll(), "the load has ended early")
            load.send_signal(signal.SIGINT)
            load.wait(timeout=30)
            self.assertEqual(json.loads((cluster.base / "figures").read_text())["errors"], 0)
            done = self.expect(run("avocado-sim", "--check-history", cluster.base / "history"), OK, "linearizable")
        print(f"{kills} kills; {done.stdout.decode().strip()} ...", end=" ")

    def campaign_no_put_or_delete_ends_unknown(self):
        self.check("mix")

    def campaign_no_increment_or_swap_ends_unknown(self):
        self.check("rmw")


def is_stopped(pid):
    def state(task):
        with open(f"/proc/{pid}/task/{task}/stat") as stat:
            return stat.read().rpartition(")")[2].split()[0]
    return all(state(task) == "T" for task in os.listdir(f"/proc/{pid}/task"))
