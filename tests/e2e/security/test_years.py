# SPDX-License-Identifier: Apache-2.0
"""Years of a cluster with real processes: clients and machines come and go, every key is replaced, and an application
that reads and writes all the time sees no error.

With AVOCADO_LONG=1 there are five years, 1,000 clients and 200 machines, and time is scaled: a certificate lasts a minute
instead of three months. tests/cas/test_cas_years.c has the same years at their true dates, without data.
"""

import contextlib
import itertools
import json
import os
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import INDETERMINATE, OK, REFUSED, UNAVAILABLE, Case, Machines, free_ports, kill_all, run
from gateway import Gateway

PATIENCE_S = 120
CLIENTS_PER_MACHINE = 5
# In the short form no certificate ends, so that a busy machine cannot fail it.
MACHINES, YEARS, YEAR_S, CERTIFICATE_S = (200, 5, 240, 60) if os.environ.get("AVOCADO_LONG") else (2, 1, 1, 3600)


class Application(threading.Thread):
    """Counts, writes a new key and reads an old one, over one connection to a gateway."""

    def __init__(self, redis):
        super().__init__(daemon=True)
        self.redis, self.count, self.error, self.ends = redis, 0, None, threading.Event()

    def run(self):
        while self.error is None and not self.ends.wait(0.1):
            n = self.count + 1
            try:
                got = self.redis.pipeline("INCR app:count", f"SET app:{n} {n}", f"GET app:{(n + 1) // 2}")
            except OSError as error:
                got = error
            if got != [n, "OK", b"%d" % ((n + 1) // 2)]:
                self.error = f"in turn {n}: {got!r}"
            self.count = n


class Fleet(Machines):
    """Any number of machines, each with a new folder and port."""

    def __init__(self, *options):
        super().__init__(*options)
        self.running = {}

    def come(self, serial, invite):
        folder = self.running[serial] = self.base / f"machine-{serial}"
        return run("avocado", "join", self.address, "--dir", folder, "--invite", invite, "--port", free_ports(1)[0],
                   "--timeout", PATIENCE_S, "--json", timeout=2 * PATIENCE_S)

    def go(self, serial):
        kill_all(self.running[serial])
        shutil.rmtree(self.running.pop(serial))

    def cut(self):
        for folder in self.running.values():
            kill_all(folder)
        super().cut()

    def owner(self, *args):
        return run("avocado", *args, "--dir", self.cas, "--timeout", PATIENCE_S, "--json", timeout=2 * PATIENCE_S)


class Years(Case):
    def order(self, *words):
        return json.loads(self.expect(self.fleet.owner(*words), OK).stdout)

    def insist(self, *words):
        """For orders that may be given twice. On a busy machine the CAS may miss their five seconds."""
        def answered():
            done = self.fleet.owner(*words)
            return done.returncode not in (UNAVAILABLE, INDETERMINATE) and done
        return self.eventually(f"{words} is answered", answered, PATIENCE_S)

    def add_machine(self, serial):
        invite = self.expect(self.insist("invite", "--for", "machines", "--uses", 1, "--valid", "10m"), OK)
        joined = self.expect(self.fleet.come(serial, json.loads(invite.stdout)["invite"]), OK)
        self.nodes[serial] = json.loads(joined.stdout)["node"]

    def is_settled(self):
        time.sleep(0.3)
        listed = json.loads(self.insist("member", "list").stdout)
        return listed["state"] == "whole" and sorted(m["node"] for m in listed["members"]) == sorted(self.nodes.values())

    def replace_machine(self, serial):
        """Every other one loses its power before it is removed."""
        self.add_machine(serial + 3)
        if serial % 2 == 1:
            self.fleet.go(serial)
        self.insist("member", "remove", self.nodes.pop(serial), "--no-wait")
        self.eventually("the others have its place", self.is_settled, PATIENCE_S)
        if serial % 2 == 0:
            self.fleet.go(serial)

    def put(self, client, key, timeout):
        return run("avocado", "--cluster", client, "--timeout", timeout, "put", key, "x")

    def expect_refusal(self, client, key):
        """While a node is gone, the command tries the others until its time is over."""
        timeouts = itertools.count(1)
        self.eventually(f"{client} is refused", lambda: self.put(client, key, next(timeouts)).returncode == REFUSED,
                        PATIENCE_S)

    def live_with_a_key(self, name, leaks=False):
        folder = self.fleet.base / name
        yaml = folder / "own/client.yaml"
        folder.mkdir()
        self.order("client", "add", name, "--prefix", f"{name}:", "--out", yaml)
        if leaks:
            stolen = shutil.copytree(yaml.parent, folder / "stolen") / yaml.name
            self.order("client", "rotate", name, "--out", yaml)
        self.expect(self.put(yaml, f"{name}:1", 50), OK)
        if leaks:
            self.expect_refusal(stolen, f"{name}:1")
        self.order("client", "revoke", name)
        self.expect_refusal(yaml, f"{name}:1")
        shutil.rmtree(folder)

    def logs_in(self, name, password):
        with self.gateway.connect() as r:
            return r("AUTH", name, password) == "OK"

    def live_with_a_password(self, name):
        password = self.order("client", "add", name, "--prefix", f"{name}:", "--password")["password"]
        self.eventually("it logs in", lambda: self.logs_in(name, password), PATIENCE_S)
        with self.gateway.connect() as r:
            self.assertEqual(r.pipeline(f"AUTH {name} {password}", f"SET {name}:1 x"), ["OK", "OK"])
            self.assertEqual(r("SET", "app:count", 0).code, "NOPERM")
            self.order("client", "revoke", name)
            self.assertEqual(r.rest(), [])
        self.assertFalse(self.logs_in(name, password))

    def turn(self, serial):
        """One machine and five clients come and go at the same time."""
        with ThreadPoolExecutor(CLIENTS_PER_MACHINE + 1) as pool:
            jobs = [pool.submit(self.replace_machine, serial), pool.submit(self.live_with_a_password, f"user-{serial}"),
                    *(pool.submit(self.live_with_a_key, f"client-{serial}-{i}", leaks=i == 1)
                      for i in range(1, CLIENTS_PER_MACHINE))]
        for job in jobs:
            job.result()

    def rotate(self, year):
        """At once, as after a leak; or in odd years at the CAS's own pace, and then it yields while it waits."""
        files = [self.fleet.cas / name for name in ("owner.key", "recovery.key")] + [self.fleet.base / "ca.crt"]
        before = [file.read_bytes() for file in files]
        for key in ("all",) if year % 2 == 0 else ("owner", "recovery", "ca"):
            self.order("rotate", key)
        until = time.monotonic() + 2 * CERTIFICATE_S + PATIENCE_S
        while year % 2 == 1 and before[-1] in files[-1].read_bytes():
            self.assertLess(time.monotonic(), until, "the gateway still trusts the former CA")
            yield
        for old, file in zip(before, files):
            self.eventually(f"{file} is another", lambda: file.read_bytes() != old, PATIENCE_S)

    def start(self, stack):
        self.expect(self.fleet.start_cas(), OK)
        for serial in range(3):
            self.add_machine(serial)
        self.order("client", "add", "gateway", "--gateway", "--all", "--out", self.fleet.yaml)
        password = self.order("client", "add", "app", "--prefix", "app:", "--password")["password"]
        self.gateway = stack.enter_context(Gateway(self.fleet))
        self.eventually("the application logs in", lambda: self.logs_in("app", password), PATIENCE_S)
        redis = stack.enter_context(self.gateway.connect())
        self.assertEqual(redis("AUTH", "app", password), "OK")
        application = Application(redis)
        application.start()
        stack.callback(application.join)
        stack.callback(application.ends.set)
        return application

    def test_an_application_sees_no_error(self):
        self.nodes = {}
        with Fleet("--certificate-lifetime", CERTIFICATE_S, "--workers", 1) as self.fleet, contextlib.ExitStack() as stack:
            self.live(self.start(stack))

    def live(self, application):
        began = time.monotonic()
        rotation, rotated, turns = None, 0, 0
        while turns < MACHINES or rotated < YEARS or time.monotonic() < began + YEARS * YEAR_S:
            share = (time.monotonic() - began) / (YEARS * YEAR_S)
            if rotation is None and rotated < YEARS and rotated * MACHINES <= turns * YEARS:
                rotation = self.rotate(rotated)
            if rotation is not None and next(rotation, "done") == "done":
                rotation, rotated = None, rotated + 1
            if turns < MACHINES and turns <= share * MACHINES:
                self.turn(turns)
                turns += 1
                if turns % 10 == 0:
                    print(f"{turns} machines after {time.monotonic() - began:.0f} s;", end=" ", flush=True)
            else:
                time.sleep(0.5)
            self.assertIsNone(application.error, f"after {turns} machines and {rotated} rotations")
        count = application.count
        self.eventually("the application goes on", lambda: application.count > count + 1, PATIENCE_S)
        self.assertIsNone(application.error)
        print(f"{turns} machines, {turns * CLIENTS_PER_MACHINE} clients, {rotated} rotations, {3 * count} commands;", end=" ")
