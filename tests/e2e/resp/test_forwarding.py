# SPDX-License-Identifier: Apache-2.0
"""Gateways forward commands on shared keys to one executor. FWD-1 to FWD-6, FWD-8 to FWD-11"""

import hashlib
import signal
from functools import partial

from cluster import BUILD, OK, Case, Cluster, ClusterCase
from gateway import PATIENT_MS, Gateway, request, tls_context
from local.clusters import pause
from shared_keys import LIMITER, Load, MixedLoad
from test_gateway_users import ATTESTED, CLIENTS, UsersCase, hashed
from world import digest

FORWARDED, EXECUTED = "avocado_forwarded", "avocado_executed_for_others"


class Gateways:
    """`connects` has a function for each gateway that returns a new connection, and `admins` one connection to each."""

    def use(self, connects):
        self.connects, self.admins = connects, [self.enterContext(connect()) for connect in connects]

    def start_gateways(self, cluster):
        self.gateways = [self.enterContext(Gateway(cluster)) for _ in range(3)]
        self.use([gateway.connect for gateway in self.gateways])

    def counts(self, name):
        return [admin.info(name) for admin in self.admins]

    def await_executor(self, load):
        """Returns the gateway to which the others forward at present."""
        def executor():
            forwarded, executed = ([now - then for now, then in zip(self.counts(name), before[name])] for name in before)
            busiest = executed.index(max(executed))
            return all(n >= 20 for i, n in enumerate(forwarded) if i != busiest) and [busiest]

        before = {name: self.counts(name) for name in (FORWARDED, EXECUTED)}
        return load.until("all gateways but one forward", executor)[0]


class ThreeGateways(Gateways, ClusterCase):
    def setUp(self):
        self.start_gateways(self.cluster)

    def test_each_command_runs_once(self):
        with MixedLoad(self, self.connects) as load:
            executor = self.await_executor(load)
            load.goes_on(30)
        load.check(self.admins[0])
        self.assertGreater(self.admins[executor].info(EXECUTED), 0)

    def test_the_executor_is_killed(self):
        with MixedLoad(self, self.connects) as load:
            executor = self.await_executor(load)
            load.killed.add(executor)
            self.gateways[executor].kill()
            load.goes_on(30, without=[executor])
            self.gateways[executor].start()
        load.check(self.admins[executor - 1])

    def test_the_executor_is_stopped_and_goes_on(self):
        with MixedLoad(self, self.connects) as load:
            for _ in range(3):
                executor = self.await_executor(load)
                process = self.gateways[executor].process
                try:
                    pause(process.pid)
                    load.goes_on(10, without=[executor])
                finally:
                    process.send_signal(signal.SIGCONT)
                load.goes_on(10)
        load.check(self.admins[0])
        self.assertGreater(sum(self.counts("avocado_executors_lost")), 0)

    def block_at_executor(self, key):
        """Returns a connection whose BRPOP of an empty list has been forwarded, its id, and its gateway."""
        def attempt():
            with Load(self, self.connects, lambda redis, name: (redis("LPUSH", key, name), redis("RPOP", key))) as load:
                sender = (self.await_executor(load) + 1) % len(self.gateways)
            admin, waiter = self.admins[sender], self.enterContext(self.connects[sender]())
            client, before = waiter("CLIENT", "ID"), admin.info(FORWARDED)
            waiter.send(request("BRPOP", key, 0))
            self.eventually("it has arrived", lambda: b"flags=b" in admin("CLIENT", "LIST", "ID", client))
            if admin.info(FORWARDED) > before:
                return waiter, client, sender
            admin("LPUSH", key, "too late")  # On a busy machine the key has ceased to be shared.
            self.assertEqual(waiter.reply()[1], b"too late")

        return self.eventually("a BRPOP is forwarded", attempt)

    def test_a_forwarded_brpop_is_served_through_another_gateway(self):
        waiter, _, sender = self.block_at_executor("served")
        self.assertEqual(self.admins[(sender + 1) % 3]("LPUSH", "served", "job"), 1)
        self.assertEqual(waiter.reply(), [b"served", b"job"])
        self.assertEqual(waiter("LLEN", "served"), 0)

    def test_a_forwarded_brpop_is_unblocked(self):
        for how, expected in (("TIMEOUT", "None"), ("ERROR", "UNBLOCKED")):
            waiter, client, sender = self.block_at_executor(how)
            self.eventually("it counts as blocked", lambda: self.admins[sender]("CLIENT", "UNBLOCK", client, how) == 1)
            self.assertEqual(str(waiter.reply()).split()[0], expected)
            self.expect_no_waiter(how)

    def test_a_forwarded_brpop_ends_with_its_connection(self):
        waiter, client, sender = self.block_at_executor("abandoned")
        waiter.__exit__()
        self.eventually("it is gone", lambda: not self.admins[sender]("CLIENT", "LIST", "ID", client))
        self.expect_no_waiter("abandoned")

    def expect_no_waiter(self, key):
        self.assertEqual([admin("LPUSH", key, "job") for admin in self.admins], [1, 2, 3])
        self.assertEqual([admin("RPOP", key) for admin in self.admins], [b"job"] * 3)

    def test_messages_and_events_of_a_forwarded_script_arrive_once_and_in_order(self):
        script = """redis.call('PUBLISH', 'news', ARGV[1] .. ' before')
                    redis.call('RPUSH', KEYS[1], ARGV[1])
                    redis.call('PUBLISH', 'news', ARGV[1] .. ' after')"""
        self.admins[0]("CONFIG", "SET", "notify-keyspace-events", "Kl")
        self.addCleanup(self.admins[0], "CONFIG", "SET", "notify-keyspace-events", "")
        self.eventually("all gateways know", lambda: all(admin("CONFIG", "GET", "notify-*")[1] for admin in self.admins))
        listener = self.enterContext(self.connects[0]())
        self.assertEqual([listener("SUBSCRIBE", channel)[2] for channel in ("news", "__keyspace@0__:told")], [1, 2])
        with Load(self, self.connects, lambda redis, name: self.assertIsNone(redis("EVAL", script, 1, "told", name))) as load:
            self.await_executor(load)
        for admin in self.admins:  # The messages of one gateway keep their order.
            admin("PUBLISH", "news", "end")
        heard, names = [], [name.decode() for name in self.admins[0]("LRANGE", "told", 0, -1)]
        while heard.count("end") < len(self.admins):
            heard.append(listener.reply()[2].decode())
        self.assertEqual(heard.count("rpush"), len(names))
        for connection in {name.rpartition(".")[0] + "." for name in names}:
            self.assertEqual([text for text in heard if text.startswith(connection)],
                             [f"{name} {when}" for name in names if name.startswith(connection) for when in ("before", "after")])

    def test_scripts_are_flushed_at_the_executor(self):
        script, counts = "return redis.call('INCRBY', KEYS[1], 1)", []

        def call(redis, _):
            """As client libraries do."""
            count = redis("EVALSHA", hashlib.sha1(script.encode()).hexdigest(), 1, "flushed")
            counts.append(redis("EVAL", script, 1, "flushed") if str(count).startswith("NOSCRIPT") else count)

        with Load(self, self.connects, call) as load:
            for _ in range(3):
                self.assertEqual(self.admins[self.await_executor(load)]("SCRIPT", "FLUSH"), "OK")
            self.await_executor(load)
        self.assertEqual(set(counts), set(range(1, len(counts) + 1)))
        self.assertEqual(int(self.admins[0]("GET", "flushed")), len(counts))


class Replicas(Gateways, Case):
    def test_each_replica_restarts_under_load(self):
        """So one of them is the relay, unless that changes by itself."""
        cluster = self.enterContext(Cluster(restart=True))
        self.start_gateways(cluster)
        with MixedLoad(self, self.connects) as load:
            for node in (1, 2, 3):
                self.await_executor(load)
                before = cluster.pid(node)
                cluster.kill(node)
                load.goes_on(10)
                load.until("it votes again", lambda: cluster.whole() and cluster.pid(node) != before)
            self.await_executor(load)
        load.check(self.admins[0])


class Pools(Gateways, UsersCase):
    """In each test the last gateway must stay alone, while the first two show that the load is forwarded."""

    def expect_last_to_stay_alone(self):
        with MixedLoad(self, self.connects) as load:
            load.until("the first two gateways forward", lambda: sum(self.counts(FORWARDED)[:2]) >= 100)
            load.goes_on(20)
        load.check(self.admins[0])
        self.assertEqual([self.counts(name)[2] for name in (FORWARDED, EXECUTED)], [0, 0])

    def test_users_with_other_rights_exchange_no_commands(self):
        self.serve(clients=CLIENTS.replace('scan:a/"', 'scan:a/", "status:"'))  # The user web may then read the counters.
        self.use([self.start(client=client).connect for client in (self.place.yaml, self.world.new_client("stranger"), self.web)])
        self.expect_last_to_stay_alone()

    def test_a_key_that_the_user_cannot_write_is_read_by_its_own_gateway(self):
        """Otherwise any client with the same rights could forge what the others read from it."""
        self.serve(clients=CLIENTS.replace('scan:a/"', 'scan:a/", "read:settings/", "status:"'))
        self.use([self.start(client=self.web).connect for _ in range(2)])
        for key, is_forwarded in (("settings/limit", False), ("a/limit", True)):
            lines = ("multi", "incr a/count", f"exists {key}", "exec")
            with Load(self, self.connects, lambda redis, _, lines=lines: self.assertEqual(redis.pipeline(*lines)[3][1], 0)) as load:
                load.goes_on(100)
                if is_forwarded:
                    load.until("they forward", lambda: sum(self.counts(FORWARDED)) > 0)
            self.assertEqual(sum(self.counts(FORWARDED)) > 0, is_forwarded)

    def test_attested_gateways_exchange_commands_only_with_each_other(self):
        w = self.world
        self.serve(ATTESTED.format(measurement=digest(BUILD / "avocado-gateway"), ms=PATIENT_MS, hash=hashed("pw")))
        attested = [self.start("--cas", w.cas_address, "--cas-ca", w.dir / "ca.pem", "--host", "127.0.0.1", "--evidence",
                               f"software:{w.dir}/sw/platform", attested=True) for _ in range(2)]
        context = tls_context(w.dir / "ca.pem", self.place.yaml)
        self.use([*(partial(gateway.connect, context) for gateway in attested), self.start().connect])
        self.expect_last_to_stay_alone()


class WholeStore(Gateways, Case):
    """FWD-15: operations on all keys pass the ledgers by, while commands are being forwarded."""

    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.start_gateways(self.cluster)
        self.replies = []
        self.load = Load(self, self.connects, lambda redis, _: self.replies.append(redis("EVAL", LIMITER, 1, "limit")))

    def assert_only_key(self, cluster, redis):
        self.assertEqual([redis("DBSIZE"), redis("SCAN", 0, "COUNT", 1000), redis("KEYS", "*"), redis("RANDOMKEY")],
                         [1, [b"0", [b"limit"]], [b"limit"], b"limit"])
        self.assertEqual(self.expect(cluster.avocado("scan"), OK).stdout.split(), [b"limit"])

    def test_counts_scans_and_backups_show_no_ledger(self):
        with self.load:
            self.await_executor(self.load)
            self.assert_only_key(self.cluster, self.admins[0])
            least = len(self.replies)
            backup = self.expect(self.cluster.avocado("backup", "-"), OK).stdout
            self.await_executor(self.load)
        self.assertEqual(sorted(self.replies), list(range(1, len(self.replies) + 1)))
        with Cluster() as other, Gateway(other) as gateway, gateway.connect() as redis:
            self.expect(other.avocado("restore", "-", "--ca", self.cluster.dir / "ca/ca.crt", "--key", self.cluster.dir / "recovery.key", stdin=backup), OK)
            self.assert_only_key(other, redis)
            self.assertGreaterEqual(int(redis("GET", "limit")), least)

    def test_flushes_and_restores_fail_no_forwarded_command(self):
        self.admins[0]("SET", "kept", 1)
        with self.load:
            self.await_executor(self.load)
            backup = self.expect(self.cluster.avocado("backup", "-"), OK).stdout
            self.assertEqual(self.admins[0]("FLUSHALL"), "OK")
            self.await_executor(self.load)
            self.expect(self.cluster.avocado("del", "--prefix", "", "--yes"), OK)
            self.await_executor(self.load)
            self.expect(self.cluster.avocado("restore", "-", "--key", self.cluster.dir / "recovery.key",
                                             "--existing", "replace", stdin=backup), OK)
            self.await_executor(self.load)
        self.assertEqual([reply for reply in self.replies if not isinstance(reply, int)], [])
        self.assertEqual(sorted(self.admins[0]("KEYS", "*")), [b"kept", b"limit"])


class OtherClusters(Gateways, Case):
    def test_durable_with_several_groups_and_workers(self):
        cluster = self.enterContext(Cluster("--durable", "--groups", 4, "--workers", 2))
        self.start_gateways(cluster)
        with MixedLoad(self, self.connects) as load:
            executor = self.await_executor(load)
            load.killed.add(executor)
            self.gateways[executor].kill()
            load.goes_on(10, without=[executor])
            self.gateways[executor].start()
        load.check(self.admins[executor - 1])

    def test_a_full_store_refuses_pushes_and_keeps_those_that_were_answered(self):
        self.start_gateways(self.enterContext(Cluster("--host-memory", "8M")))
        pushed, refused = [], []

        def push(redis, name):
            reply = redis("RPUSH", "filling", name.ljust(4000))
            (pushed if isinstance(reply, int) else refused).append(name if isinstance(reply, int) else str(reply))

        with Load(self, self.connects, push) as load:
            self.await_executor(load)
            load.until("pushes are refused", lambda: len(refused) > 100)
        self.assertEqual({reply.split()[0] for reply in refused}, {"OOM"})
        popped = []
        with Load(self, self.connects, lambda redis, _: popped.append(redis("LPOP", "filling"))) as load:
            load.until("the list is empty", lambda: None in popped)
        self.assertEqual(sorted(element.decode().strip() for element in popped if element is not None), sorted(pushed))
