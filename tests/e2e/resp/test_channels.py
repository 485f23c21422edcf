# SPDX-License-Identifier: Apache-2.0
"""Channels, keyspace events and CLIENT TRACKING through two gateways. PUB-1 to PUB-16"""

import signal
import threading

from cluster import OK, Case, Cluster, ClusterCase, run
from gateway import Error, Gateway, Push, request, requests


class TwoGateways:
    def start_gateways(self, **settings):
        self.one, self.two = (self.enterContext(Gateway(self.cluster, **settings)) for _ in range(2))
        self.here, self.there = self.connect(self.one), self.connect(self.two)

    def connect(self, gateway):
        return self.enterContext(gateway.connect())

    def listen(self, gateway, *words):
        listener = self.connect(gateway)
        self.assertEqual(listener(*words)[1], words[1].encode())
        return listener

    def track(self, gateway, *options):
        cache = self.connect(gateway)
        cache("HELLO", 3)
        self.assertEqual(cache("CLIENT", "TRACKING", "ON", *options), "OK")
        return cache

    def expect_invalidation(self, cache, key):
        """Other invalidations may come first. One of everything is as good."""
        while (push := cache.reply())[1] is not None and key not in push[1]:
            self.assertEqual(push[0], b"invalidate")

    def ask(self, cache, *words):
        cache.send(request(*words))
        while isinstance(reply := cache.reply(), Push):
            pass
        return reply


class Channels(TwoGateways, ClusterCase):
    def setUp(self):
        self.start_gateways()

    def test_messages_and_counts_cover_both_gateways(self):
        near, far = self.listen(self.one, "SUBSCRIBE", "news"), self.listen(self.two, "SUBSCRIBE", "news")
        pattern, shard = self.listen(self.two, "PSUBSCRIBE", "n[a-e]*"), self.listen(self.two, "SSUBSCRIBE", "news")
        self.listen(self.one, "PSUBSCRIBE", "n[a-e]*")
        self.assertEqual(self.here.pipeline("PUBLISH news a", "SPUBLISH news b", "PUBLISH no c"), [4, 1, 0])
        self.assertEqual([near.reply(), far.reply()], [[b"message", b"news", b"a"]] * 2)
        self.assertEqual(pattern.reply(), [b"pmessage", b"n[a-e]*", b"news", b"a"])
        self.assertEqual(shard.reply(), [b"smessage", b"news", b"b"])
        self.assertEqual(
            self.here.pipeline("PUBSUB NUMSUB news no", "PUBSUB NUMPAT", "PUBSUB CHANNELS n*", "PUBSUB CHANNELS x*",
                               "PUBSUB SHARDCHANNELS", "PUBSUB SHARDNUMSUB news"),
            [[b"news", 2, b"no", 0], 1, [b"news"], [], [b"news"], [b"news", 1]])
        far("UNSUBSCRIBE")
        self.assertEqual(self.here("PUBSUB", "NUMSUB", "news"), [b"news", 1])

    def test_a_flood_keeps_its_order_and_loses_nothing(self):
        listener = self.listen(self.two, "PSUBSCRIBE", "flood:*")
        messages = [b"%d:" % i + b"x" * (1000000 if i % 1000 < 8 else i % 50) for i in range(4000)]
        sender = threading.Thread(target=self.here.send, args=[b"".join(
            request("PUBLISH", f"flood:{i % 7}", m) for i, m in enumerate(messages))])
        sender.start()
        self.assertTrue(all(listener.reply()[3] == m for m in messages))
        self.assertEqual({self.here.reply() for _ in messages}, {1})
        sender.join()

    def test_more_channels_than_the_broker_has_room_for(self):
        names = [b"%d:" % i + b"x" * 1000 for i in range(5000)]
        listener = self.connect(self.two)
        listener.send(request("SUBSCRIBE", *names))
        self.assertEqual([listener.reply()[2] for _ in names][-1], len(names))
        listed = self.here("PUBSUB", "CHANNELS")
        self.assertTrue(100 < len(listed) < len(names) and set(listed) <= set(names), len(listed))
        self.here("PUBLISH", names[-1], "still")
        self.assertEqual(listener.reply()[2], b"still")

    def test_transactions_and_scripts_publish_once(self):
        listener, rounds = self.listen(self.two, "SUBSCRIBE", "once"), 100
        script = "redis.call('publish', 'once', redis.call('incr', 'once'))"
        rival = threading.Thread(target=lambda: [self.there("EVAL", script, 0) for _ in range(rounds)])
        rival.start()
        for _ in range(rounds):
            self.here("EVAL", script, 0)
        rival.join()
        self.assertEqual(sorted(int(listener.reply()[2]) for _ in range(2 * rounds)), [*range(1, 2 * rounds + 1)])
        self.here("WATCH", "once")
        self.there("DEL", "once")
        self.assertIsNone(self.here.pipeline("MULTI", "INCR once", "PUBLISH once never", "EXEC")[-1])
        self.assertEqual(self.here.pipeline("MULTI", "INCR once", "PUBLISH once last", "EXEC")[-1], [1, 1])
        self.assertEqual(listener.reply()[2], b"last")

    def test_a_dead_gateway_is_not_counted_and_a_frozen_one_is_given_up(self):
        listener = self.listen(self.two, "SUBSCRIBE", "slow")
        self.two.pause()
        try:
            self.eventually("it is given up", lambda: self.here("PUBLISH", "slow", "x" * 500000) == 0)
        finally:
            self.two.process.send_signal(signal.SIGCONT)
        listener.rest()
        self.listen(self.two, "SUBSCRIBE", "slow")
        self.two.kill()
        self.eventually("it is not counted", lambda: self.here("PUBSUB", "NUMSUB", "slow")[1] == 0)
        self.two.start()

    def test_events_follow_a_setting_of_the_cluster(self):
        self.assertEqual(self.there("CONFIG", "SET", "notify-keyspace-events", "Eg$x"), "OK")
        self.addCleanup(self.there, "CONFIG", "SET", "notify-keyspace-events", "")
        self.eventually("the other gateway knows", lambda: self.here("CONFIG", "GET", "notify-*")[1] == b"g$xE")
        listener = self.listen(self.two, "PSUBSCRIBE", "__keyevent@3__:*")
        self.here.pipeline("SELECT 3", "SET gone 1 PX 5500", "SET kept 1 PX 5500", "SET ends 1 PX 6000")
        self.assertEqual([listener.reply()[2][15:] for _ in range(6)], [b"set", b"expire"] * 3)
        self.there.pipeline("SELECT 3", "DEL gone", "PERSIST kept")
        self.assertEqual([listener.reply()[2:] for _ in range(3)],
                         [[b"__keyevent@3__:" + event, key] for event, key in
                          [(b"del", b"gone"), (b"persist", b"kept"), (b"expired", b"ends")]])

    def test_each_key_has_one_expired_event_although_its_gateway_dies(self):
        self.there("CONFIG", "SET", "notify-keyspace-events", "Ex")
        self.addCleanup(self.there, "CONFIG", "SET", "notify-keyspace-events", "")
        third = self.connect(self.enterContext(Gateway(self.cluster)))
        for redis in self.here, third:
            self.eventually("the gateway knows", lambda: redis("CONFIG", "GET", "notify-*")[1] == b"xE")
            redis("SELECT", 5)
        orphans = [f"session:{i}" for i in range(1100)] + ["long" * 500]
        self.here.pipeline(*(f"SET {key} 1 EX 12" for key in ["deleted", "kept", *orphans]))
        self.one.kill()
        listener = self.listen(self.two, "SUBSCRIBE", "__keyevent@5__:expired")
        third("SET", "reported", 1, "EX", 2)
        self.one.start()
        self.assertEqual(listener.reply()[2], b"reported")
        third.pipeline("DEL deleted", "PERSIST kept")
        self.assertCountEqual([listener.reply()[2].decode() for _ in orphans], orphans)
        third("SET", "last", 1, "PX", 1)
        self.assertEqual(listener.reply()[2], b"last")

    def test_an_own_write_is_invalidated_before_the_next_reply(self):
        self.here("SET", "own", "old")
        cache = self.track(self.one)
        cache.send(requests("GET own", "SET own new", "GET other", "PING"))
        self.assertEqual([cache.reply() for _ in range(5)], [b"old", "OK", [b"invalidate", [b"own"]], None, "PONG"])

    def test_caches_hear_of_every_writer(self):
        cache, everything = self.track(self.one), self.track(self.one, "BCAST", "PREFIX", "c:")
        for change in (lambda: self.there("SET", "c:k", 2), lambda: self.there("PEXPIRE", "c:k", 1),
                       lambda: self.expect(self.cluster.avocado("put", "c:k", "3"), OK),
                       lambda: self.there("FLUSHDB"), lambda: self.there("HSET", "c:k", "f", 1)):
            self.ask(cache, "EXISTS", "c:k")
            self.ask(everything, "PING")
            change()
            self.expect_invalidation(cache, b"c:k")
            self.expect_invalidation(everything, b"c:k")
            if self.there("PTTL", "c:k") >= 0:
                self.eventually("it has expired", lambda: self.there("EXISTS", "c:k") == 0)


class Bursts(TwoGateways, ClusterCase):
    def setUp(self):
        self.one, self.two = (self.enterContext(Gateway(self.cluster, "--memory", 16)) for _ in range(2))
        self.here = self.connect(self.one)

    def test_subscribers_share_a_message_that_they_could_not_each_have_a_copy_of(self):
        message, listeners = bytes(range(256)) * 4000, []
        for i in range(60):
            listener = self.connect(self.two)
            listener("HELLO", 2 + i % 2)
            listener(*[("SUBSCRIBE", "c"), ("PSUBSCRIBE", f"[c{i}]"), ("SSUBSCRIBE", "c")][i % 3])
            listeners.append(listener)
        self.assertEqual([self.here(verb, "c", message) for verb in ("PUBLISH", "SPUBLISH")], [40, 20])
        self.assertTrue(all(listener.reply()[-1] == message for listener in listeners))

    def test_publishers_wait_for_a_gateway_that_is_stopped(self):
        listener, bystander = self.listen(self.two, "SUBSCRIBE", "n"), self.listen(self.two, "SUBSCRIBE", "quiet")
        resume = threading.Timer(1.5, self.two.process.send_signal, [signal.SIGCONT])
        self.two.pause()
        resume.start()
        self.addCleanup(resume.join)
        for first in range(0, 5000, 500):  # The broker's log holds 4,096.
            self.assertEqual(set(self.here.pipeline(*(f"PUBLISH n {first + i}" for i in range(500)))), {1})
        self.assertEqual([int(listener.reply()[2]) for _ in range(5000)], list(range(5000)))
        self.assertEqual(bystander("PING"), [b"pong", b""])


class Rights(TwoGateways, ClusterCase):
    def test_messages_and_events_keep_to_the_rules(self):
        shop = self.cluster.base / "shop.yaml"
        self.expect(run("avocado", "client", "--dir", self.cluster.dir, "add", "shop", "--prefix", "shop/",
                        "--out", shop), OK)
        owner = self.connect(self.enterContext(Gateway(self.cluster)))
        owner("CONFIG", "SET", "notify-keyspace-events", "E$")
        self.start_gateways(users=[{"user": "default", "uid": "own", "client": shop}])
        listener = self.listen(self.two, "PSUBSCRIBE", "*")
        self.assertEqual(owner.pipeline("PUBLISH bank/1 x", "SET bank/1 x", "PUBLISH shop/1 y", "SET shop/2 z"),
                         [0, "OK", 1, "OK"])
        self.assertEqual([listener.reply()[3] for _ in range(2)], [b"y", b"shop/2"])
        self.assertEqual([r.code for r in self.here.pipeline(
            "PUBLISH bank/1 x", "SUBSCRIBE bank/1", "PUBLISH __keyevent@0__:del bank/1",
            "CONFIG SET notify-keyspace-events KEA", "CLIENT TRACKING ON BCAST")], ["NOPERM"] * 5)


class Faults(TwoGateways, Case):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(restart=True))
        self.start_gateways()

    def kill_each_replica(self):
        for node in (1, 2, 3):
            pid = self.cluster.pid(node)
            self.cluster.kill(node)
            yield node
            self.eventually("it is replaced", lambda: self.cluster.whole() and self.cluster.pid(node) != pid, 60)

    def test_a_listener_misses_nothing_and_keeps_its_connection(self):
        published, stop = [0], threading.Event()

        def publish():
            while not stop.is_set():
                self.here.send(requests(*(f"PUBLISH n {published[0] + i}" for i in range(1, 5))))
                self.errors += [r for r in (self.here.reply() for _ in range(4)) if isinstance(r, Error)]
                published[0] += 4
                stop.wait(0.002)

        self.errors, heard, listener = [], 0, self.listen(self.two, "SUBSCRIBE", "n")
        publisher = threading.Thread(target=publish)
        publisher.start()
        self.addCleanup(publisher.join)
        self.addCleanup(stop.set)
        for _ in self.kill_each_replica():
            for heard in range(heard + 1, published[0] + 500):
                self.assertEqual(int(listener.reply()[2]), heard)
        self.assertEqual(self.errors, [])

    def test_publishers_wait_for_the_successor_of_a_silent_broker(self):
        listener = self.listen(self.two, "SUBSCRIBE", "n")
        hasty = self.connect(self.enterContext(Gateway(self.cluster, timeout_ms=500)))
        self.eventually("it has found the broker", lambda: hasty("PUBLISH", "other", "x") == 0)
        self.cluster.pause(1)
        self.addCleanup(self.cluster.resume, 1)
        self.assertIsInstance(hasty("PUBLISH", "n", "during"), int)
        self.assertEqual(listener.reply()[2], b"during")

    def survives_the_death_of_the_publisher_and(self, node, channel):
        """A listener must either get all messages, or be closed."""
        listener, pid = self.listen(self.two, "SUBSCRIBE", channel), self.cluster.pid(node)
        self.two.pause()
        try:
            publisher = self.connect(self.one)  # Sent together, both could reach the paused gateway in one push.
            self.assertEqual([publisher("PUBLISH", channel, n) for n in (1, 2)], [1, 1])
            self.one.kill()
            self.cluster.kill(node)
        finally:
            self.two.process.send_signal(signal.SIGCONT)
        self.one.start()
        self.eventually("it is replaced", lambda: self.cluster.whole() and self.cluster.pid(node) != pid, 60)
        self.connect(self.one)("PUBLISH", channel, 3)
        try:
            if all(listener.reply()[2] == message for message in (b"1", b"2", b"3")):
                return True
        except ConnectionError:
            return False
        listener.rest()
        return False

    def test_a_listener_is_closed_if_a_publisher_dies_with_the_broker(self):
        """Node 1 is the broker, unless it once answered late. It may then move again between two attempts."""
        self.assertFalse(all(map(self.survives_the_death_of_the_publisher_and, (1, 2, 3, 1, 2, 3), "abcdef")))

    def test_listeners_of_the_only_publishing_gateway_and_caches_go_on(self):
        listener, cache = self.listen(self.one, "SUBSCRIBE", "n"), self.track(self.one)
        for node in self.kill_each_replica():
            self.assertEqual(self.here("PUBLISH", "n", node), 1)
            self.assertEqual(listener.reply()[2], b"%d" % node)
            self.eventually("it is counted again", lambda: self.there("PUBSUB", "NUMSUB", "n")[1] == 1)
            self.ask(cache, "GET", "k")
            self.there("SET", "k", node)
            self.expect_invalidation(cache, b"k")

    def test_a_gateway_without_a_majority_says_so(self):
        listener, cache = self.listen(self.one, "SUBSCRIBE", "n"), self.track(self.one)
        self.ask(cache, "GET", "k")
        for node in (2, 3):
            self.cluster.pause(node)
        self.expect_invalidation(cache, b"k")
        self.assertEqual(listener.rest(), [])
        for node in (2, 3):
            self.cluster.resume(node)
        listener = self.listen(self.one, "SUBSCRIBE", "n")
        self.assertEqual(self.there("PUBLISH", "n", "again"), 1)
        self.assertEqual(listener.reply()[2], b"again")
