# SPDX-License-Identifier: Apache-2.0
"""Failures that each deployment must survive. Each waits for the recovery, and then watches for further restarts."""

import collections
import contextlib
import os
import re
import time

from cluster import OK
from deployments import SLOW_S
from writer import Writer

# A supervisor checks every 5 s, and kills a former member at the second check.
WATCH_S = 45 if os.environ.get("AVOCADO_LONG") else 15
# This is longer than any limit of a supervisor, and than the 30 s after which the CAS gives a node's place away.
OUTAGE_S = 40
EVERYTHING = ("node", "the gateway", "the CAS", "the LAS")


class Failures:
    """A mixin for a Deployment."""

    def begin(self, *options):
        self.deploy(*options)
        self.serves()
        self.writer = Writer(self)

    def starts(self):
        return collections.Counter(
            (host.number, name) for host in self.hosts for name in re.findall(
                rf"({'|'.join(EVERYTHING)})(?: \d+)? started",
                host.sh("cat avocado-data/log/supervisor.log avocado-data/cas-member/log/supervisor.log || true")))

    def incarnation(self, host):
        """0 while the CAS has no leader."""
        return next((m["incarnation"] for m in self.health().get("nodes", []) if m["node"] == host.number), 0)

    @contextlib.contextmanager
    def restarts_only(self, hosts=(), programs=EVERYTHING):
        """These programs may start once on each of these hosts, and nothing else may."""
        allowed = self.starts() + collections.Counter((host.number, name) for host in hosts for name in programs)
        yield
        self.serves()
        until = time.monotonic() + WATCH_S
        while time.monotonic() < until:
            time.sleep(3)
            self.assertEqual(self.starts() - allowed, {}, "restarts that nobody ordered")
        self.serves()

    @contextlib.contextmanager
    def new_replica_on(self, host):
        known = []
        self.eventually("the CAS answers", lambda: known.append(self.incarnation(host)) or known[-1])
        yield known[-1]
        self.eventually("a new replica joins", lambda: self.incarnation(host) > known[-1], SLOW_S)
        self.serves()

    def crash(self, host):
        with self.restarts_only([host], ["node"]), self.new_replica_on(host):
            host.sh(f"kill -KILL {host.pid(f'node-{host.number}')}")

    def reset(self, *hosts):
        """Each loses power as soon as the cluster is healthy."""
        with self.restarts_only(hosts):
            for host in hosts:
                with self.new_replica_on(host) as former:
                    host.power_off()
                    host.boot()
                    self.expect(self.start(host), OK, "votes")
                    self.assertNotEqual(self.incarnation(host), former, "the command spoke of the dead replica")

    def slow_start(self, host):
        """The replica stops in order, and its successor is paused as soon as it has left the supervisor's code."""
        name = f"node-{host.number}"
        with self.restarts_only([host], ["node"]), self.new_replica_on(host):
            host.sh(f"""old={host.pid(name)}; kill -TERM $old
                until read new rest <avocado-data/run/{name}.pid && [ $new != $old ] &&
                    read program </proc/$new/comm && [ $program != avocado ]; do sleep 0.002; done
                kill -STOP $new; sleep 20; kill -CONT $new""")

    def partition(self, host):
        with self.restarts_only():
            host.unplug()
            self.eventually("the others miss it", lambda: self.health().get("state") == "degraded")
            time.sleep(OUTAGE_S)
            host.plug()

    def limit_disk(self, host):
        host.sh("mkdir avocado-data; mount -t tmpfs -o size=32m none avocado-data")

    def full_disk(self, host):
        """The replica crashes while the disk is full. Starts on that machine may fail until there is space again."""
        before = self.starts()
        with self.new_replica_on(host):
            host.sh(f"cat /dev/zero >avocado-data/filler || kill -KILL {host.pid(f'node-{host.number}')}")
            time.sleep(OUTAGE_S)
            host.sh("rm avocado-data/filler")
        with self.restarts_only():
            self.assertLessEqual({number for number, _ in self.starts() - before}, {host.number})

    def hung_gateway(self, host):
        with self.restarts_only([host], ["the gateway"]):
            host.sh(f"kill -STOP {host.pid('gateway')}")
            self.eventually("it is replaced", lambda: "killing the old gateway" in host.sh("cat avocado-data/log/supervisor.log"))

    def rolling_upgrade(self):
        with self.restarts_only(self.hosts):
            self.upgrade()

    def more_memory(self):
        with self.restarts_only(self.hosts[1:], ["node"]):
            self.expect(self.owner.avocado("grow", "--host-memory", "48M", "--enclave-memory", "40M", timeout=SLOW_S), OK)
        self.assertEqual({(m["host_memory"], m["enclave_memory"]) for m in self.members()["members"]}, {(48 << 20, 40 << 20)})
