# SPDX-License-Identifier: Apache-2.0
"""Certificates end while members come and go, and nobody who is healthy notices."""

import json
import os
import signal
import subprocess
import time

from cluster import BUILD, OK, run
from world import BY_EVIDENCE, WorldCase


class Members(WorldCase):
    """Members that die, and others that outlive their certificates."""

    def setUp(self):
        super().setUp()
        self.deaths = []  # from the signal until the process was gone, by the clock of histories

    def renewals(self, node):
        return self.world.log(f"n{node}").count("our certificate is renewed")

    def outlive(self, nodes):
        """Until all that these had at the time of the call has ended: they renew every half lifetime."""
        before = {node: self.renewals(node) for node in nodes}
        self.eventually("everybody has outlived a certificate", lambda: all(
            self.renewals(node) >= before[node] + 3 for node in nodes), seconds=60)

    def replaced(self, node):
        """It dies, and comes back as a new member: the others are of an older epoch than the cluster."""
        w = self.world
        members = w.owner("/v1/members", None)["members"]
        signalled_ns = time.monotonic_ns()
        w.stop(f"n{node}", signal.SIGKILL)
        self.deaths.append((signalled_ns, time.monotonic_ns()))
        w.owner("/v1/member", {"do": "lost", "incarnation": next(
            m["incarnation"] for m in members if m["node"] == node)})
        w.start_replica(node, *BY_EVIDENCE)
        self.eventually("it votes again", lambda: w.owner("/v1/members", None)["health"] == "whole")


class Expiry(Members):
    lifetime = "10s"

    def test_certificates_end_after_a_change_of_members(self):
        w = self.world
        self.serving(*BY_EVIDENCE)
        yaml = w.new_client("web")

        def client(*words):
            self.expect(run("avocado", "--cluster", yaml, *words), OK)

        client("put", "key", "value")
        self.replaced(1)
        self.outlive((1, 2, 3))
        yaml = w.new_client("app")  # the first one's has ended, too
        client("get", "key")
        self.replaced(2)  # and members still find each other
        client("get", "key")


class Campaign(Members):
    """run.py --campaign MINUTES: every 20 s another node dies, and certificates last for 30."""
    lifetime = "30s"

    def judge_failures(self, history):
        """Only what was under way when a node died may fail."""
        ops = [json.loads(line) for line in history.read_text().splitlines()]
        failed = [o for o in ops if not o["ok"]]
        ends = sorted(o["return_ns"] for o in ops if o["ok"])
        pause_ms = max(b - a for a, b in zip(ends, ends[1:])) // 10**6
        print(f"{len(failed)} of {len(ops)} operations failed, longest pause {pause_ms} ms;", end=" ")
        margin_ns = 250 * 10**6
        self.assertEqual([o for o in failed if not any(
            signalled - margin_ns <= o["invoke_ns"] <= gone + margin_ns for signalled, gone in self.deaths)], [])

    def campaign_certificates_end_while_nodes_die(self):
        w = self.world
        minutes = float(os.environ["AVOCADO_CAMPAIGN"])
        until = time.monotonic() + 60 * minutes
        self.serving(*BY_EVIDENCE)
        yaml = w.new_client("web")
        bench = subprocess.Popen(
            [BUILD / "avocado-bench", "--cluster", yaml, "--workload", "mix", "--records", "64", "--clients", "6",
             "--rate", "300", "--seconds", str(60 * minutes + 60), "--history", w.dir / "history", "--quiet"],
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.addCleanup(bench.kill)
        deaths = renewals = 0
        while time.monotonic() < until:
            next_s = time.monotonic() + 20
            self.replaced(deaths % 3 + 1)
            deaths += 1
            while time.monotonic() < next_s:
                self.expect(run("avocado", "renew", "--cluster", yaml), OK)
                self.expect(run("avocado", "--cluster", yaml, "put", "campaign", str(renewals)), OK)
                renewals += 1
                time.sleep(4)
        self.assertIsNone(bench.poll(), "the client that stays has stayed")
        bench.send_signal(signal.SIGINT)
        bench.wait(timeout=30)
        done = self.expect(run("avocado-sim", "--check-history", w.dir / "history"), OK, "linearizable")
        self.judge_failures(w.dir / "history")
        print(f"{deaths} nodes died, {renewals} renewals of a client; {done.stdout.decode().strip()} ...", end=" ")
