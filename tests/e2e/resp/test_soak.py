# SPDX-License-Identifier: Apache-2.0
"""Bursts of every kind at two gateways, with and without faults, for as long as the campaign lasts:

    python3 tests/e2e/run.py --campaign 20 test_soak

Each cycle runs every burst, two at a time, beside a few steady clients. Every second cycle also has a fault for each pair.
All complaints are collected, so that one run shows everything that is wrong.
"""

import collections
import contextlib
import os
import random
import resource
import selectors
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import HANG_S, OK, Case, Cluster, run
from gateway import PATIENT_MS, Error, Gateway, request, requests, tls_context

MEMORY_MIB, CONSTANT_MIB = 256, 128  # The gateway's setting in the Helm chart, and what it may take beside it.
GROWTH, NOISE_MIB = 1.1, 16         # Memory is flat if the last cycles need no more than this of the earlier ones.
CYCLES_MIN = 4
SCANNED_KEYS = 5000
OUTAGE_ERRORS = {"CLUSTERDOWN", "INDETERMINATE", "UNAVAILABLE"}


def mib(pid, field):
    return next(int(line.split()[1]) for line in Path(f"/proc/{pid}/status").read_text().splitlines()
                if line.startswith(field)) / 1024


def drain(connections, wanted):
    """Reads so many bytes from each as fast as they come."""
    room = bytearray(1 << 20)
    with selectors.DefaultSelector() as selector:
        for c in connections:
            selector.register(c.socket, selectors.EVENT_READ, [wanted])
        while selector.get_map():
            if not (ready := selector.select(HANG_S)):
                raise TimeoutError(f"{len(selector.get_map())} subscribers still wait")
            for key, _ in ready:
                if (n := key.fileobj.recv_into(room, min(len(room), key.data[0]))) == 0:
                    raise ConnectionError("a subscriber was closed")
                key.data[0] -= n
                if key.data[0] == 0:
                    selector.unregister(key.fileobj)


class Soak(Case):
    def complain(self, text):
        with self.lock:
            self.complaints[f"{text}, {'with' if self.has_faults else 'without'} faults"] += 1

    def judge(self, burst, reply, is_right):
        """Returns whether the command was served."""
        if not isinstance(reply, Error):
            if not is_right:
                self.complain(f"{burst}: a wrong reply")
            return True
        with self.lock:
            self.errors[reply.code] += 1
        if reply.code != "OVERLOADED" and not (self.has_faults and reply.code in OUTAGE_ERRORS):
            self.complain(f"{burst}: {' '.join(reply.split()[:5])}")
        return False

    def crowd(self, stack, n, gateway=None, *first):
        connections = [stack.enter_context((gateway or self.one).connect()) for _ in range(n)]
        for c in connections if first else ():
            c.send(request(*first))
        for c in connections if first else ():
            if isinstance(reply := c.reply(), Error):
                raise ConnectionError(f"{first[0]}: {reply}")
        return connections

    # ---- bursts ----

    def publish(self, stack, channel, subscribers, messages, text):
        listeners = self.crowd(stack, subscribers, self.two, "SUBSCRIBE", channel)
        publisher, = self.crowd(stack, 1)
        with ThreadPoolExecutor(1) as pool:
            sender = pool.submit(publisher.send, request("PUBLISH", channel, text) * messages)
            served = sum(self.judge(channel, publisher.reply(), True) for _ in range(messages))
            sender.result()
        try:
            drain(listeners, served * len(request("message", channel, text)))
        except ConnectionError:
            # If a fault may have lost messages, the gateway closes its subscribers, so that they know of the gap.
            if not self.has_faults:
                raise

    def broadcast(self, stack):
        self.publish(stack, "broadcast", 2000, 1, b"x" * 200_000)

    def messages(self, stack):
        self.publish(stack, "messages", 50, 5000, b"x" * 20)

    def large_values(self, stack):
        def transfer(i):
            c = connections[i]
            if self.judge("upload", reply := c("SET", f"report:{i}", value), reply == "OK"):
                self.judge("download", reply := c("GET", f"report:{i}"), reply == value)
            self.judge("delete", c("DEL", f"report:{i}"), True)

        connections, value = self.crowd(stack, 120), os.urandom(2_500_000)
        with ThreadPoolExecutor(len(connections)) as pool:
            list(pool.map(transfer, range(len(connections))))

    def tls_storm(self, stack):
        def reconnect(_):
            with self.one.connect(self.tls) as c:
                self.judge("login", reply := c("AUTH", "shop", self.password), reply == "OK")

        with ThreadPoolExecutor(500) as pool:
            list(pool.map(reconnect, range(1500)))

    def stampede(self, stack):
        connections = self.crowd(stack, 1000)
        for c in connections:
            c.send(request("GET", "page"))
        with selectors.DefaultSelector() as selector:  # A client that does not read its reply may be closed.
            for c in connections:
                selector.register(c.socket, selectors.EVENT_READ, c)
            while selector.get_map():
                if not (ready := selector.select(HANG_S)):
                    raise TimeoutError(f"{len(selector.get_map())} readers still wait")
                for key, _ in ready:
                    selector.unregister(key.fileobj)
                    self.judge("stampede", reply := key.data.reply(), reply == self.page)

    def scans(self, stack):
        connections = self.crowd(stack, 300, self.one, "AUTH", "shop", self.password)
        for c in connections:
            c.send(request("KEYS", "*:77"))
        for c in connections:
            self.judge("KEYS", reply := c.reply(), reply == [b"shop:77"])

    def burst(self, function):
        try:
            with contextlib.ExitStack() as stack:
                function(stack)
        except OSError as error:
            self.complain(f"{function.__name__}: {error!r}")

    def steady(self, gateway, key, has_ended):
        """Its connection must outlive all bursts and faults, and no acknowledged increment may be lost."""
        least = 0
        try:
            with gateway.connect() as c:
                while not has_ended.wait(0.01):
                    with self.phase[key]:
                        reply = c("HINCRBY", key, "balance", 1)
                        least = reply if self.judge("steady", reply, isinstance(reply, int) and reply > least) else least
        except OSError as error:
            self.complain(f"steady: {error!r}")

    # ---- faults ----

    def kill_replica(self, node):
        self.cluster.kill(node)

    def pause_replica(self, node):
        pid = self.cluster.pid(node)
        os.kill(pid, signal.SIGSTOP)
        time.sleep(2)
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)

    def pause_gateway(self, _):
        self.two.process.send_signal(signal.SIGSTOP)
        time.sleep(2)
        self.two.process.send_signal(signal.SIGCONT)

    # ---- the run ----

    def start(self):
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        self.lock, self.has_faults = threading.Lock(), False
        self.complaints, self.errors = collections.Counter(), collections.Counter()
        self.cluster = c = self.enterContext(Cluster("--host-memory", "1G", restart=True))
        self.password, self.page = "a-test-password", os.urandom(500_000)
        self.expect(run("avocado", "client", "add", "shop", "--prefix", "shop:", "--password-file", "-", "--dir", c.dir,
                        stdin=self.password.encode()), OK)
        options = ("--memory", MEMORY_MIB, "--client-certificates", "optional", "--cluster", c.yaml)
        # They have a short timeout, which time in a queue must not use up.
        self.one, self.two = (self.enterContext(Gateway(c, *options, tls=True, timeout_ms=900)) for _ in range(2))
        self.tls = tls_context(self.one.cert)
        with Gateway(c, timeout_ms=PATIENT_MS) as gateway, gateway.connect() as r:
            self.assertEqual(r("SET", "page", self.page), "OK")
            r.send(requests(*(f"SET shop:{i} v" for i in range(SCANNED_KEYS))))
            self.assertEqual({r.reply() for _ in range(SCANNED_KEYS)}, {"OK"})

    def cycle(self, rng, has_faults):
        bursts = [self.broadcast, self.messages, self.large_values, self.tls_storm, self.stampede, self.scans]
        faults = [self.kill_replica, self.pause_replica, self.pause_gateway]
        rng.shuffle(bursts)
        rng.shuffle(faults)
        with contextlib.ExitStack() as stack:  # No steady command spans two phases.
            for lock in self.phase.values():
                stack.enter_context(lock)
            self.has_faults = has_faults
        for pair, fault in zip(zip(bursts[::2], bursts[1::2]), faults):
            with ThreadPoolExecutor(2) as pool:
                running = [pool.submit(self.burst, function) for function in pair]
                if has_faults:
                    time.sleep(rng.uniform(0, 1))
                    fault(rng.randint(1, 3))
                for future in running:
                    future.result()
            self.eventually("all replicas vote", lambda: self.cluster.whole() and self.cluster.status()[0] == OK)

    def resident(self):
        return {"gateway 1": mib(self.one.process.pid, "VmRSS"), "gateway 2": mib(self.two.process.pid, "VmRSS"),
                "replicas": max(mib(self.cluster.pid(node), "VmRSS") for node in (1, 2, 3))}

    def check_memory(self, samples):
        """A leak raises even the lowest sample of the last quarter above the highest of the first half."""
        quarter = len(samples) // 4
        for name in samples[0]:
            series = [sample[name] for sample in samples]
            print(f"{name}, MiB after each cycle:", *(f"{n:.0f}" for n in series))
            if min(series[-quarter:]) > GROWTH * max(series[:len(series) // 2]) + NOISE_MIB:
                self.complaints[f"{name}: memory keeps growing"] += 1
        for number, gateway in enumerate((self.one, self.two), 1):
            peak = mib(gateway.process.pid, "VmHWM")
            print(f"gateway {number}: at most {peak:.0f} MiB")
            if peak > 1.25 * MEMORY_MIB + CONSTANT_MIB:
                self.complaints[f"gateway {number}: a peak of {peak:.0f} MiB"] += 1

    def campaign_bursts_and_faults(self):
        seed = int(os.environ.get("AVOCADO_SEED", random.randrange(10**9)))
        print(f"seed {seed}", flush=True)
        self.start()
        rng, samples, has_ended = random.Random(seed), [], threading.Event()
        until = time.monotonic() + 60 * float(os.environ["AVOCADO_CAMPAIGN"])
        self.phase = {f"account:{i}": threading.Lock() for i in range(4)}
        with ThreadPoolExecutor(len(self.phase)) as pool:
            clients = [pool.submit(self.steady, (self.one, self.two)[i % 2], key, has_ended) for i, key in enumerate(self.phase)]
            try:
                while len(samples) < CYCLES_MIN or time.monotonic() < until:
                    self.cycle(rng, has_faults=len(samples) % 2 == 1)
                    samples.append(self.resident())
            finally:
                has_ended.set()
            for client in clients:
                client.result()
        print(f"{len(samples)} cycles; errors: {dict(self.errors)}")
        self.check_memory(samples)
        if self.complaints:
            self.fail("".join(f"\n{n} × {text}" for text, n in sorted(self.complaints.items())))
