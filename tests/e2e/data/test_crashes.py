# SPDX-License-Identifier: Apache-2.0
"""Real processes under mixed loads, while they are killed and paused, members change, and the power fails.

The long form is `run.py --campaign MINUTES test_crashes`. AVOCADO_SEED repeats the choices of a run.
"""

import contextlib
import ctypes
import importlib
import itertools
import json
import os
import random
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import BUILD, HANG_S, OK, ROOT, Case, Cluster, kill_all, processes, run
from crash_loads import Loads, Refused, Unknown, User
from gateway import Gateway
from power import Disk


class Faults:
    """Each method returns once the cluster can mend the fault by itself."""

    def __init__(self, case, cluster, gateway, disk, rng):
        self.case, self.cluster, self.gateway, self.disk, self.rng = case, cluster, gateway, disk, rng
        self.first_n = len(self.nodes())

    def nodes(self):
        return [member["node"] for member in self.cluster.members()["members"]]

    def kill(self):
        self.cluster.kill(self.rng.choice(self.nodes()))

    def kill_two(self):
        for pid in [self.cluster.pid(node) for node in self.rng.sample(self.nodes(), 2)]:
            self.cluster.kill_pid(pid)

    def pause(self):
        pid = self.cluster.pid(self.rng.choice(self.nodes()))
        self.cluster.stopped.append(pid)
        os.kill(pid, signal.SIGSTOP)
        time.sleep(self.rng.uniform(0.2, 3))
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)

    def kill_gateway(self):
        self.gateway.kill()
        self.gateway.start()

    def kill_cas(self):
        self.cluster.kill_pid(self.cluster.service_pid("cas"))

    def change_members(self):
        nodes = self.nodes()
        words = ["remove", self.rng.choice(nodes)] if len(nodes) > self.first_n else ["add"]
        self.case.expect(self.cluster.member(*words), OK)

    def cut_power(self):
        kill_all(self.cluster.dir)
        self.gateway.kill()
        self.disk.cut(self.rng)
        self.case.expect(run("avocado", "up", "--dir", self.cluster.dir, "--timeout", 50), OK)
        self.gateway.start()


IN_MEMORY = [Faults.kill, Faults.pause, Faults.kill_gateway, Faults.kill_cas, Faults.change_members]
DURABLE = [*IN_MEMORY, Faults.kill_two, *[Faults.cut_power] * 4]


class Crashes(Case):
    def check(self, options, nodes, faults):
        seed = int(os.environ.get("AVOCADO_SEED", random.randrange(10**9) if "AVOCADO_CAMPAIGN" in os.environ else 1))
        print(f"seed {seed}", end=" ")
        ctypes.CDLL(str(BUILD / "client/libavocado.so.0"))  # The package then finds it by its soname.
        sys.path.insert(0, str(ROOT / "bindings/python"))
        kv, rng, c = importlib.import_module("avocado_kv"), random.Random(seed), Cluster(*options, nodes=nodes, restart=True)
        disk = Disk(c.base / "disk")
        c.dir = disk.folder / "d"
        c.close = lambda close=c.close: (kill_all(c.dir), disk.close(), close())
        self.enterContext(c)
        try:
            with Gateway(c, timeout_ms=3000) as gateway:
                self.assertTrue(processes(c.dir))
                users = (User(number, seed, kv, c, gateway) for number in itertools.count())
                loads = Loads(is_synchronous="1s" not in options)
                self.disturb(loads, users, Faults(self, c, gateway, disk, rng), faults(rng))
                with contextlib.closing(next(users)) as user:
                    self.judge(loads, user, may_lose="1s" in options)
        except BaseException:
            c.tell()
            raise
        print(dict(loads.done), f"{disk.dropped_bytes} bytes dropped" if disk.is_real else "cuts only kill", end=" ")

    def insist(self, what, step):
        def is_done():
            with contextlib.suppress(Refused, Unknown):
                step()
                return True

        self.eventually(what, is_done, HANG_S)

    def disturb(self, loads, users, faults, schedule):
        steps = [*[loads.lists] * 4, loads.tokens, loads.exports, loads.leases, loads.writes, loads.locks, loads.locks]

        def goes_on(after):
            self.eventually(f"whole after {after}", lambda: faults.cluster.status()[0] == OK and faults.cluster.whole(), 90)
            before = loads.done.copy()
            for name in {step.__name__ for step in steps}:
                self.eventually(f"the load {name} goes on after {after}", seconds=HANG_S,
                                check=lambda: loads.done[name] > before[name] + 1 or any(w.done() for w in workers))
            self.assertEqual(loads.wrong, [], f"after {after}")

        with contextlib.closing(next(users)) as user:
            self.insist("the tokens are written", lambda: loads.prepare(user))
        with ThreadPoolExecutor(len(steps)) as pool:
            workers = [pool.submit(loads.repeat, step, next(users)) for step in steps]
            try:
                goes_on("the start")
                for fault in schedule:
                    fault(faults)
                    loads.done[fault.__name__] += 1
                    goes_on(fault.__name__)
            finally:
                loads.is_over.set()
        for worker in workers:
            worker.result()

    def judge(self, loads, user, may_lose):
        held, generation = {}, []

        def read_plain():
            with user.native() as client:
                held.update((key.decode(), value) for key, value in client.scan("plain:"))
                generation.append(client.generation)

        for prefix in loads.prefixes():
            self.insist("the lists are read", lambda: loads.read_lists(user, prefix))
        self.insist("the tokens are read", lambda: loads.tokens(user))
        self.insist("the plain keys are read", read_plain)
        self.assertEqual(loads.wrong, [])

        path = user.cluster.base / "history.jsonl"
        path.write_text("".join(json.dumps(entry) + "\n" for entry in loads.history))
        self.expect(run("avocado-sim", "--check-history", path, timeout=10 * HANG_S), OK)

        lost = [key for key, (value, written_in) in loads.plain.items()
                if held.get(key) != value and not (may_lose and written_in < generation[0])]
        self.assertEqual(lost, [], "acknowledged writes are lost, and avo_generation has not said so")

        latest_start = 0
        for token, began, taken in sorted(loads.holders):
            self.assertGreater(taken, latest_start, f"a later holder of the lock has a token below {token}")
            latest_start = max(latest_start, began)


def campaign(faults):
    def schedule(rng):
        until = time.monotonic() + 60 * float(os.environ["AVOCADO_CAMPAIGN"])
        while time.monotonic() < until:
            yield rng.choice(faults)

    return schedule


class Synchronous(Crashes):
    options = ("--flush-interval", 0, "--workers", 2, "--groups", 4)

    def test_nothing_is_lost(self):
        self.check(self.options, 4, lambda _: [Faults.cut_power, Faults.kill_two, Faults.cut_power])

    def campaign_nothing_is_lost(self):
        self.check(self.options, 4, campaign(DURABLE))


class FlushInterval(Crashes):
    options = ("--flush-interval", "1s", "--workers", 4)

    def test_only_plain_writes_are_lost_and_that_is_said(self):
        self.check(self.options, 3, lambda _: [Faults.cut_power] * 3)

    def campaign_only_plain_writes_are_lost_and_that_is_said(self):
        self.check(self.options, 3, campaign(DURABLE))


class Staged(Crashes):
    """One worker and one group, so that commits are staged (STG-12 to STG-14)."""

    options = ("--flush-interval", 0)

    def test_nothing_is_lost(self):
        self.check(self.options, 3, lambda _: [Faults.cut_power, Faults.kill_two, Faults.cut_power])

    def campaign_nothing_is_lost(self):
        self.check(self.options, 3, campaign(DURABLE))


class InMemory(Crashes):
    def campaign_nothing_is_lost(self):
        self.check(("--workers", 2), 3, campaign(IN_MEMORY))
