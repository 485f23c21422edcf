# SPDX-License-Identifier: Apache-2.0
"""Gateways while replicas and gateways die, pause and stop. GW-5 to GW-9"""

import json
import os
import random
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import HANG_S, OK, Case, Cluster, run
from gateway import Error, Gateway, requests

NOTHING_DONE = ("CLUSTERDOWN", "UNAVAILABLE", "OVERLOADED")


def draw(rng, key):
    """Commands that are one step, and that step in the words of avocado-sim --check-history."""
    value, ttl = str(rng.randrange(10**15)), rng.choice([3, 20, 100])
    return rng.choice([([f"GET {key}"], {"op": "get"})] * 5 + [
        ([f"SET {key} {value}"], {"op": "put", "value": value}),
        ([f"SET {key} {value} PX {ttl}"], {"op": "put", "value": value, "ttl_ms": ttl}),
        ([f"SET {key} {value} KEEPTTL"], {"op": "put", "value": value, "keep_ttl": True}),
        ([f"SET {key} {value} NX GET PX {ttl}"], {"op": "cas", "expect": None, "value": value, "ttl_ms": ttl}),
        ([f"INCR {key}"], {"op": "incr", "value": "1"}),
        (["MULTI", f"INCRBY {key} 2", f"INCRBY {key} 3", "EXEC"], {"op": "incr", "value": "5"}),
        (["MULTI", f"PEXPIRE {key} {ttl}", "EXEC"], {"op": "expire", "ttl_ms": ttl}),
        ([f"PEXPIRE {key} {ttl}"], {"op": "expire", "ttl_ms": ttl}),
        ([f"DEL {key}"], {"op": "delete"}),
    ])


def outcome(op, reply):
    reply = reply[-1] if isinstance(reply, list) else reply
    if op in ("expire", "delete"):
        return {"found": reply == 1}
    if op == "put":
        return {}
    return {"result": None if reply is None else str(int(reply)), "ok": op != "cas" or reply is None}


class Histories(Case):
    def step(self, redis, rng):
        """Keys change as time goes by, which keeps the unknown outcomes of each few."""
        key = f"k{len(self.history) // 200 + rng.randrange(2)}"
        lines, entry = draw(rng, key)
        entry = entry | {"key": key, "invoke_ns": time.monotonic_ns(), "return_ns": None}
        self.history.append(entry)
        reply = redis.pipeline(*lines)[-1]
        if not isinstance(reply, Error):
            entry.update(outcome(entry["op"], reply), return_ns=time.monotonic_ns())
        elif reply.code != "INDETERMINATE":
            self.assertIn(reply.code, NOTHING_DONE, reply)
            entry["op"] = "get"  # without an answer it says nothing

    def work(self, gateway, seed):
        rng = random.Random(seed)
        while not self.over.is_set():
            try:
                with gateway.connect() as redis:
                    while not self.over.wait(rng.choice([0, 0, 0.01])):
                        self.step(redis, rng)
            except ConnectionError:
                pass

    def goes_on(self):
        since = len(self.history)
        self.eventually("commands succeed", seconds=HANG_S,
                        check=lambda: sum(e["return_ns"] is not None for e in self.history[since:]) > 300)

    def disturb(self, c, a, b):
        node = random.randrange(1, 4)
        for fault in (lambda: c.pause(node), lambda: c.resume(node), a.kill, a.start,
                      lambda: b.process.send_signal(signal.SIGSTOP), lambda: b.process.send_signal(signal.SIGCONT),
                      lambda: c.kill(node), b.stop, b.start):
            self.goes_on()
            fault()
        self.eventually("the replica is back", lambda: c.status()[0] == OK and c.whole(), HANG_S)
        self.goes_on()

    def check(self, seconds):
        self.history, self.over, until = [], threading.Event(), time.monotonic() + seconds
        with (Cluster(restart=True) as c, Gateway(c, timeout_ms=900) as a, Gateway(c, timeout_ms=900) as b,
              ThreadPoolExecutor(6) as pool):
            workers = [pool.submit(self.work, gateway, i) for i, gateway in enumerate([a, b] * 3)]
            try:
                self.disturb(c, a, b)
                while time.monotonic() < until:
                    self.disturb(c, a, b)
            finally:
                self.over.set()
            for worker in workers:
                worker.result()
            path = c.base / "history.jsonl"
            path.write_text("".join(json.dumps(entry) + "\n" for entry in self.history))
            return self.expect(run("avocado-sim", "--check-history", path), OK).stdout.decode()

    def test_histories_through_two_gateways_are_linearizable(self):
        self.check(0)

    def campaign_histories_through_two_gateways(self):
        print(self.check(60 * float(os.environ["AVOCADO_CAMPAIGN"])))


class Ends(Case):
    def test_without_a_majority_every_command_gets_a_true_answer(self):
        def first_write_of_an_outage_is_sent():
            self.eventually("it serves", lambda: r("SET", "n", 0) == "OK" and r("DEL", "n") == 1)  # It now knows the time, too.
            for node in (1, 2, 3):
                c.pause(node)
            first, *others = (reply.code for reply in r.pipeline("SET n 1", "WAIT 0 0", *["INCR later"] * 500)
                              if isinstance(reply, Error))
            self.assertIn(first, ("INDETERMINATE", "UNAVAILABLE"))
            self.assertEqual(set(others), {"UNAVAILABLE"})
            self.assertIn(r("GET", "n").code, NOTHING_DONE)
            self.assertIn(r("SCAN", 0).code, NOTHING_DONE)
            for node in (1, 2, 3):
                c.resume(node)
            possible = [[None, None]] + [[b"1", None]] * (first == "INDETERMINATE")
            self.eventually("it serves again", lambda: r("MGET", "n", "later") in possible)
            return first == "INDETERMINATE"

        with Cluster() as c, Gateway(c, timeout_ms=500) as gateway, gateway.connect() as r:
            # If a session has opened after the DEL, the write must first ask for the time, and is never sent.
            self.eventually("its outcome is unknown", first_write_of_an_outage_is_sent, 60)

    def test_a_gateway_that_stops_answers_all_that_it_did(self):
        with Cluster(nodes=1) as c, Gateway(c) as gateway, gateway.connect() as r, gateway.connect() as idle:
            self.assertEqual([r("SET", "n", 0), idle("PING")], ["OK", "PONG"])
            c.pause(1)
            r.send(requests("PING", *["INCR n"] * 1000))
            self.assertEqual(r.reply(), "PONG")  # it is not held back by the commands that wait
            gateway.process.terminate()
            self.assertEqual(idle.rest(), [])
            c.resume(1)
            replies = r.rest()
            self.assertEqual(len(replies), 1000)
            done = [reply for reply in replies if not (isinstance(reply, Error) and reply.code == "UNAVAILABLE")]
            self.assertEqual(done, list(range(1, int(c.avocado("get", "n").stdout) + 1)))
            self.assertTrue(done)


class Start(Case):
    def test_a_gateway_that_starts_without_a_majority_says_so(self):
        with Cluster("--restart", "no") as c:
            paused = [c.pid(2), c.pid(3)]
            try:
                for pid in paused:
                    os.kill(pid, signal.SIGSTOP)
                with Gateway(c, timeout_ms=900) as gateway, gateway.connect() as redis:
                    for _ in range(3):
                        self.assertEqual(redis("SET", "k", "v").code, "CLUSTERDOWN")
                    os.kill(paused[0], signal.SIGCONT)
                    self.eventually("it serves with a majority", lambda: redis("SET", "k", "v") == "OK")
            finally:
                for pid in paused:
                    os.kill(pid, signal.SIGCONT)
