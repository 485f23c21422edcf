# SPDX-License-Identifier: Apache-2.0
"""The staged commit with real processes. STG-1 to STG-15, STG-40 to STG-47, GROW-13"""

import threading
from concurrent.futures import ThreadPoolExecutor

from cluster import HANG_S, OK, Case, Cluster, run
from gateway import Gateway, GatewayCase, Push, request
from shared_keys import Transfers, multi, staged
from test_durable import cut_power

SCRIPT = "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('SET', KEYS[2], ARGV[1])"


def writes_of_several_keys(redis):
    yield "multi", lambda: multi(redis, "SET a multi", "SET b multi")
    yield "script", lambda: redis("EVAL", SCRIPT, 2, "a", "b", "script")
    yield "pipeline", lambda: redis.pipeline("SET a pipeline", "SET b pipeline", "INCR n")


class Default(GatewayCase):
    def is_staged(self, write) -> None:
        """A commit may be declined, as on a busy machine, and then goes on with intents."""
        before = staged(self.cluster)
        self.eventually("it is staged", lambda: write() and staged(self.cluster) > before)

    def test_transactions_scripts_and_pipelines_are_staged(self):
        for name, write in writes_of_several_keys(self.redis):
            self.is_staged(write)
            self.assertEqual(self.redis("MGET", "a", "b"), [name.encode()] * 2)

    def test_those_who_wait_for_a_key_hear_of_it(self):
        other = self.enterContext(Gateway(self.cluster))
        cache, blocked = self.connect(other), self.connect(other)
        cache("HELLO", 3)
        self.assertEqual(cache("CLIENT", "TRACKING", "ON"), "OK")
        watch = self.enterContext(self.cluster.start("watch", "watched"))
        self.addCleanup(watch.kill)
        watch.stdout.readline()

        def write():
            number = self.redis("INCR", "turn")
            cache.send(request("GET", "tracked"))
            while isinstance(cache.reply(), Push):
                pass
            blocked.send(request("BLPOP", "queue", 0))
            self.eventually("it blocks", lambda: self.info_of(other, "blocked_clients") == 1)
            before = staged(self.cluster)
            multi(self.redis, f"SET watched turn-{number}", f"SET tracked {number}", f"RPUSH queue {number}")
            is_staged = staged(self.cluster) > before
            self.assertEqual(blocked.reply(), [b"queue", b"%d" % number])
            self.assertEqual(cache.reply(), [b"invalidate", [b"tracked"]])
            self.assertTrue(any(b"turn-%d" % number in line for line in watch.stdout))
            return is_staged

        watchdog = threading.Timer(HANG_S, watch.kill)
        watchdog.start()
        self.addCleanup(watchdog.cancel)
        self.eventually("it is staged", write)

    def info_of(self, gateway, name):
        with gateway.connect() as redis:
            return redis.info(name)

    def test_a_client_that_may_only_write_pipelines_its_writes(self):
        yaml = self.cluster.base / "writer.yaml"
        self.expect(run("avocado", "client", "add", "writer", "write:w/", "--dir", self.cluster.dir, "--out", yaml), OK)
        redis = self.connect(self.enterContext(Gateway(self.cluster, client=yaml)))
        for _ in range(20):
            self.assertEqual(redis.pipeline("SET w/a 1", "SET w/b 2", "SET w/c 3"), ["OK"] * 3)
        self.assertEqual([getattr(r, "code", r) for r in redis.pipeline("SET w/a 4", "SET other 5", "SET w/c 6")],
                         ["OK", "NOPERM", "OK"])
        self.assertEqual(self.redis("MGET", "w/a", "other", "w/c"), [b"4", None, b"6"])

    def test_a_backup_has_whole_transfers(self):
        c, backups = self.cluster, []
        # These lie between accounts and counts, and are more than a pipe and the pages that are read ahead.
        self.expect(c.avocado("import", "-", stdin=b"".join(b"between%d\t%0700d\n" % (i, 0) for i in range(3000))), OK)
        with Transfers(self, self.gateway, self.enterContext(Gateway(c))) as transfers:
            for _ in range(2):
                transfers.go_on()
                least = list(transfers.acknowledged)
                multi(self.redis, "SET late:1 old", "SET late:2 old")
                with c.start("backup", "-") as backup:
                    backup.stdout.peek(1)
                    resumed = staged(c) + 50  # Opening the view has stopped the staging for a moment (STG-15).
                    self.eventually("commits are staged again", lambda: staged(c) > resumed)
                    multi(self.redis, "SET late:1 new", "SET late:2 new")  # No intent has touched these meanwhile.
                    backups.append((least, backup.stdout.read()))
                    self.assertEqual(backup.wait(HANG_S), OK, backup.stderr.read())
        self.assertEqual(transfers.errors, [])
        for least, backup in backups:
            self.expect(c.avocado("del", "--prefix", "", "--yes"), OK)
            self.expect(c.avocado("restore", "-", "--key", c.dir / "recovery.key", stdin=backup), OK)
            transfers.check(c, least)
            self.assertEqual(self.redis("MGET", "late:1", "late:2"), [b"old"] * 2)


class Workers(Default):
    """The same with keys in several shards."""

    options = ("--workers", 8)

    def test_keys_of_all_workers_are_staged_and_read_at_one_instant(self):
        keys, is_over = [f"key{i}" for i in range(40)], threading.Event()
        self.is_staged(lambda: multi(self.redis, *(f"SET {key} 0" for key in keys)))

        def write(redis):
            while not is_over.is_set():
                self.assertEqual(len(set(multi(redis, *(f"INCR {key}" for key in keys)))), 1)

        with ThreadPoolExecutor() as pool:
            writer, seen = pool.submit(write, self.connect(self.enterContext(Gateway(self.cluster)))), set()
            try:
                while len(seen) < 100 and not writer.done():
                    values = set(self.redis("MGET", *keys))
                    self.assertEqual(len(values), 1)
                    seen |= values
            finally:
                is_over.set()
            writer.result()


class Others(Case):
    def test_keys_in_two_groups_use_intents(self):
        with Cluster("--groups", 2) as c, Gateway(c) as gateway, gateway.connect() as redis:
            for name, write in writes_of_several_keys(redis):
                write()
                self.assertEqual(redis("MGET", "a", "b"), [name.encode()] * 2)
            before = staged(c)  # Two keys share a part in every second cluster, but forty never do.
            self.assertEqual(multi(redis, *(f"SET key{i} value" for i in range(40))), ["OK"] * 40)
            self.assertEqual(staged(c), before)

    def test_transfers_go_on_through_a_split(self):
        with Cluster("--flush-interval", "1s") as c:
            early = [f"early:{i}" for i in range(20)]
            with Gateway(c) as one, Gateway(c) as two, Transfers(self, one, two) as transfers, one.connect() as redis:
                transfers.go_on()
                self.assertEqual(multi(redis, *(f"SET {key} kept" for key in early)), ["OK"] * len(early))
                self.assertGreater(staged(c), 0)
                self.expect(run("avocado", "grow", "--dir", c.dir, "--groups", 4, timeout=3 * HANG_S), OK)
                transfers.go_on()
            self.assertEqual(transfers.errors, [])
            transfers.check(c)
            cut_power(c)  # The journals have commits from before the split.
            self.expect(c.up(), OK)
            transfers.check(c)
            self.assertEqual(self.expect(c.avocado("mget", *early), OK).stdout.count(b"kept"), len(early))

    def test_a_full_cluster_refuses_a_commit_whole(self):
        with Cluster("--host-memory", "8M") as c, Gateway(c) as gateway, gateway.connect() as redis:
            for i in range(1000):
                keys = [f"{i}:{k}" for k in range(10)]
                reply = multi(redis, *(f"SET {key} {'v' * 5000}" for key in keys))
                if reply != ["OK"] * 10:
                    break
            self.assertEqual(reply.code, "OOM")
            self.assertGreater(staged(c), 50)
            self.assertEqual(redis("EXISTS", *keys), 0)
            self.assertEqual(multi(redis, *(f"DEL {i}:{k}" for i in range(30) for k in range(10))), [1] * 300)
            self.eventually("there is room", lambda: multi(redis, "SET a 1", f"SET b {'v' * 5000}") == ["OK"] * 2)


class Durable(Case):
    def cut_under_transfers(self, c):
        with Gateway(c) as one, Gateway(c) as two, Transfers(self, one, two) as transfers:
            transfers.go_on()
            self.assertGreater(staged(c), 0)
            cut_power(c)
            for gateway in one, two:  # The writers would wait for their timeouts.
                gateway.kill()
                gateway.stop = lambda: None
        self.expect(c.up(), OK)
        transfers.check(c)

    def test_acknowledged_transfers_survive_a_power_cut(self):
        with Cluster("--flush-interval", "1s") as c:
            self.cut_under_transfers(c)

    def test_they_survive_one_cut_after_another(self):
        with Cluster("--flush-interval", 0) as c:
            for _ in range(4):
                self.cut_under_transfers(c)

    def test_they_survive_cuts_between_the_journals_of_workers(self):
        with Cluster("--flush-interval", 0, "--workers", 4) as c:
            for _ in range(3):
                self.cut_under_transfers(c)


class Five(Case):
    """STG-50, CHK-7"""

    def expect_staged(self, c, redis):
        for name, write in writes_of_several_keys(redis):
            before = staged(c)
            self.eventually("it is staged", lambda: write() and staged(c) > before)
            self.assertEqual(redis("MGET", "a", "b"), [name.encode()] * 2)
        before = staged(c)
        self.eventually("one key is staged too", lambda: redis("INCR", "n") and staged(c) > before)

    def serve_with_two_down(self, *options):
        with Cluster("--rf", 5, *options, nodes=5) as c, Gateway(c) as one, Gateway(c) as two, one.connect() as redis:
            self.expect_staged(c, redis)
            with Transfers(self, one, two) as transfers:
                transfers.go_on()
                for node in 1, 2:
                    c.kill(node)
                    transfers.go_on()
            transfers.check(c)
            self.expect_staged(c, redis)

    def test_commits_are_staged_with_two_replicas_down(self):
        self.serve_with_two_down()

    def test_the_same_with_disks_and_workers(self):
        self.serve_with_two_down("--flush-interval", 0, "--workers", 2)

    def test_acknowledged_transfers_survive_a_power_cut(self):
        with Cluster("--rf", 5, "--flush-interval", 0, "--workers", 2, nodes=5) as c:
            for _ in range(2):
                Durable.cut_under_transfers(self, c)


class OneKeyOnDisks(Case):
    """STG-19"""

    def test_an_update_is_staged_and_tracking_learns_its_version(self):
        with Cluster("--flush-interval", "1s") as c, Gateway(c) as gateway, gateway.connect() as redis:
            self.eventually("it is staged", lambda: redis("HINCRBY", "h", "f", 1) and staged(c) > 0)
            redis("HELLO", 3)
            self.assertEqual(redis("CLIENT", "TRACKING", "ON", "BCAST", "NOLOOP"), "OK")
            before = staged(c)
            self.assertEqual(redis("HSET", "other", "f", "v"), 1)
            self.assertGreater(staged(c), before)
            with gateway.connect() as rival:
                self.assertEqual(rival("HSET", "last", "f", "v"), 1)
            self.assertEqual(redis.reply(), [b"invalidate", [b"last"]])  # Its own write brings none.
