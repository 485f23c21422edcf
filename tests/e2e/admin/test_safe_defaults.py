# SPDX-License-Identifier: Apache-2.0
"""Which clusters are durable, and how one that is not becomes so."""

import json
import shutil

from cluster import OK, UNAVAILABLE, USAGE, Case, Cluster, Machines, kill_all, run

RECORDS = b"".join(b"k%03d\tv\n" % i for i in range(200))


class NewClusters(Case):
    def init(self, *options):
        m = self.enterContext(Machines())
        m.options = options
        return m, m.start_cas()

    def test_only_a_cache_of_all_keys_is_in_memory_without_being_told(self):
        for options, is_durable in (((), True), (("--in-memory",), False), (("--eviction", "allkeys-lru"), False),
                                    (("--eviction", "allkeys-lru cache:"), True), (("--eviction", "volatile-lru"), True),
                                    (("--eviction", "allkeys-lru", "--durable"), True)):
            with self.subTest(options):
                m, done = self.init(*options)
                self.expect(done, OK, "flushed before its reply" if is_durable else "IN MEMORY ONLY")
                self.assertEqual("\nbackup:" in (m.cas / "policy.yaml").read_text(), is_durable)
                m.cut()

    def test_contradicting_options_create_nothing(self):
        for option in ("--durable",), ("--flush-interval", "1s"):
            m, done = self.init("--in-memory", *option)
            self.expect(done, USAGE, "contradicts")
            self.assertFalse(m.cas.exists())

    def test_a_disk_that_the_store_could_fill_is_refused(self):
        gib = shutil.disk_usage(self.enterContext(Machines()).base).free // 2**30
        m, done = self.init("--host-memory", f"{gib // 4 + 1}G", "--enclave-memory", "2G")
        self.expect(done, USAGE, f"needs {9 * 1024 * (gib // 4 + 1)} MiB of disk for the backups", "--allow-small-disk")
        m.options += ("--allow-small-disk",)
        self.expect(m.start_cas(), OK)
        self.expect(m.join(1, options=("--pod", "avocado-0", "--foreground")), USAGE, "MiB of disk for the journals")
        self.expect(m.join(1), USAGE, f"needs {6 * 1024 * (gib // 4 + 1)} MiB of disk", "--allow-small-disk")
        self.expect(m.join(1, options=("--allow-small-disk",)), OK, "is registered")

    def test_durable_loses_no_acknowledged_write(self):
        with Cluster("--durable") as c:
            self.expect(run("avocado", "status", "--dir", c.dir), OK, "flush interval of 0 ms")
            self.expect(c.avocado("import", "-", stdin=RECORDS), OK)
            kill_all(c.dir)
            self.expect(c.up(), OK)
            self.expect(c.avocado("check", "-", stdin=RECORDS), OK)

    def test_the_flag_never_stands_for_an_interval(self):
        with Cluster("--flush-interval", "1s", nodes=1) as c:
            self.expect(run("avocado", "up", "--dir", c.dir, "--durable"), USAGE, "restart --durable")
            self.expect(run("avocado", "up", "--dir", c.dir, "--flush-interval", "1s"), OK)


class RunningClusters(Case):
    def test_a_trial_says_that_it_is_in_memory_and_becomes_durable(self):
        with Cluster(restart=True) as c:
            self.expect(c.up(), OK, "IN MEMORY ONLY")
            self.expect(c.avocado("import", "-", stdin=RECORDS), OK)
            self.expect(run("avocado", "status", "--dir", c.dir), OK, "avocado restart --durable")
            self.expect(run("avocado", "restart", "--durable", "--dir", c.dir), OK, "nothing was lost")
            kill_all(c.dir)
            self.assertNotIn(b"IN MEMORY", self.expect(c.up(), OK).stdout)
            self.expect(c.avocado("check", "-", stdin=RECORDS), OK)

    def test_machines_get_disks_and_backups(self):
        with Machines("--host-memory", "16M") as m:
            self.expect(m.start_cas(), OK)
            for node in 1, 2, 3:
                self.expect(m.join(node), OK)
            self.expect(m.owner("login", "--out", m.yaml), OK)
            self.eventually("it serves", lambda: m.state() == "whole")
            m.options = ()
            self.expect(m.avocado("import", "-", stdin=RECORDS), OK)
            records = [m.cas / "run/cas.pid", *(m.folder(node) / "run/las.pid" for node in (1, 2, 3))]
            others = [record.read_text() for record in records]
            self.expect(run("avocado", "restart", "--durable", "--dir", m.cas), OK, "nothing was lost")
            self.assertEqual([record.read_text() for record in records], others)  # Only the replicas restart.
            self.eventually("a backup", lambda: list(m.cas.glob("backups/*.backup")))
            m.cut()
            self.expect(m.start_cas(), OK)
            m.start(1, 2, 3)
            self.eventually("the data is back", lambda: m.avocado("check", "-", stdin=RECORDS).returncode == OK)


class Members(Case):
    def test_the_first_nodes_are_members_of_the_cas_if_their_invite_allows_it(self):
        def join(node, invite):
            return run("avocado", "join", m.address, "--dir", m.folder(node), "--port", m.ports[node], "--node", node,
                       "--invite", "-", "--timeout", 50, stdin=invite)

        with Machines("--host-memory", "16M") as m:
            self.expect(m.start_cas(), OK)
            self.expect(join(2, (m.cas / "invite").read_bytes()), OK, "also a member of the CAS")
            narrow = self.expect(m.owner("invite", "--for", "machines"), OK).stdout
            self.expect(join(3, narrow), OK, "no member of the CAS")
            self.assertEqual(len(json.loads(m.owner("quorum", "--json").stdout)["cas_members"]), 2)

    def test_recover_says_that_the_other_members_need_none(self):
        with Machines("--host-memory", "16M") as m:
            self.expect(m.start_cas(), OK)
            for node in 1, 2, 3:
                self.expect(run("avocado", "join", m.address, "--dir", m.folder(node), "--port", m.ports[node], "--node", node,
                                "--invite", m.cas / "invite", "--timeout", 50), OK)
            self.eventually("three members vote", lambda: json.loads(m.owner("quorum", "--json").stdout)["cas_voters_live"] == 3)
            key = shutil.copy(m.cas / "recovery.key", m.cas.parent)
            kill_all(m.cas)
            shutil.rmtree(m.cas)
            self.expect(run("avocado", "recover", "--listen", m.address, "--key", key, "--dir", m.cas, "--timeout", 2),
                        UNAVAILABLE, "need no recovery")
