# SPDX-License-Identifier: Apache-2.0
"""On the healthy clusters that the manual recommends, routine work meets no guard and raises no alarm.

test_slips.py, test_orders.py and tests/hosts show that the same guards do stop mistakes."""

import json

from cluster import OK, Case, Cluster, Machines, run

SMALL = ("--host-memory", "8M", "--enclave-memory", "32M")
# These describe any cluster of tests, which has no TEE and may run on a busy machine. So few keys may lie unevenly.
EXPECTED = {"SOFTWARE, NOT PROTECTED", "SWAPPABLE", "SLOW DISK", "UNEVEN"}


def records(prefix, mebibytes):
    return b"".join(b"%s%d\t%s\n" % (prefix, i, b"v" * 8000) for i in range(mebibytes * 128))


class Routine:
    """A subclass has the `options` of `up` and `init`, and the mebibytes of keys with the prefix page: that it gets."""

    pages_mib = 2

    def quietly(self, done):
        self.assertNotIn(b"warning", self.expect(done, OK).stderr)
        return done

    def has_no_alarm(self, owner):
        def alarms():
            status = json.loads(owner("status", "--json").stdout)
            return {alarm["name"] for alarm in status["alarms"]} - EXPECTED | {status["status"]} - {"OK"}

        try:
            self.eventually("no alarm", lambda: not alarms())
        except self.failureException:
            self.fail(alarms())

    def work(self, owner, client):
        # One burst that is larger than the whole store can outlast eviction's attempts on a busy machine.
        for prefix in (b"order:", *(b"page:%d:" % part for part in range(self.pages_mib))):
            self.expect(client("import", "-", "--allow-eviction", stdin=records(prefix, 1)), OK)
        self.has_no_alarm(owner)
        self.quietly(owner("member", "factor", 3, "--dry-run"))
        self.quietly(owner("grow", "--groups", 16, "--dry-run"))
        self.quietly(owner("eviction", "allkeys-lru", "page:", "session:"))  # A new policy is no rollback.
        self.quietly(owner("restart"))
        if "--durable" in self.options:
            self.quietly(owner("rotate", "journals"))
        self.has_no_alarm(owner)

    def has_its_orders(self, client):
        self.assertEqual(self.expect(client("scan", "--prefix", "order:"), OK).stdout.count(b"order:"), 128)


class OnMachines(Routine):
    def test_routine_work(self):
        with Machines(*SMALL, *self.options) as m:
            self.quietly(m.start_cas())
            for node in 1, 2, 3:
                self.expect(m.join(node), OK)
            self.eventually("whole", lambda: m.state() == "whole")
            self.expect(m.owner("login", "--out", m.yaml), OK)
            self.work(m.owner, m.avocado)
            self.quietly(m.owner("member", "replace", 3, "--address", "127.0.0.1", "--dry-run"))
            self.quietly(run("avocado", "down", "--dir", m.folder(2)))
            self.expect(m.join(2), OK)
            self.has_no_alarm(m.owner)
            self.has_its_orders(m.avocado)


class WithGateways(Routine, Case):
    def test_a_new_cluster_has_no_alarm(self):
        with Machines(*SMALL, "--gateways") as m:
            self.expect(m.start_cas(), OK)
            for node in 1, 2, 3:
                self.expect(m.join(node), OK)
            invite = self.expect(m.owner("invite", "--client", "owner"), OK).stdout.decode().strip()
            self.expect(run("avocado", "login", m.address, "--invite", invite, "--out", m.yaml), OK)
            self.has_no_alarm(m.owner)


class Cache(OnMachines, Case):
    options, pages_mib = ("--hash-tags", "--eviction", "allkeys-lru page:"), 10


class DurableStoreWithWorkers(OnMachines, Case):
    options = ("--hash-tags", "--durable", "--workers", 2)


class DurableCacheWithGroups(Routine, Case):
    options, pages_mib = ("--hash-tags", "--durable", "--groups", 8, "--workers", 2, "--eviction", "allkeys-lru page:"), 12

    def test_routine_work(self):
        with Cluster(*SMALL, *self.options, nodes=4, restart=True) as c:
            def owner(*words):
                return run("avocado", *words, "--dir", c.dir)

            self.work(owner, c.avocado)
            self.quietly(owner("member", "remove", 4))
            self.quietly(c.down())
            self.expect(run("avocado", "up", "--dir", c.dir), OK)
            self.has_no_alarm(owner)
            self.has_its_orders(c.avocado)
