# SPDX-License-Identifier: Apache-2.0
"""A gateway with several engines and I/O threads looks like one server. GW-25, GW-69 to GW-73, GW-78"""

import contextlib
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import ClusterCase
from gateway import Error, Gateway, RingGateway, requests, tls_context


def extra_threads(gateway):
    """The names of its engines and I/O threads."""
    names = []
    for comm in Path(f"/proc/{gateway.process.pid}/task").glob("*/comm"):
        with contextlib.suppress(OSError):  # The thread has just ended.
            names.append(comm.read_text().strip())
    return sorted(name for name in names if name in ("engine", "io"))


class Case(ClusterCase):
    gateway_class = Gateway

    def start(self, scaling, *options, **settings):
        self.gateway = self.gateway_class(self.cluster, "--threads", 6, "--scaling", scaling, *options, tls=True,
                                          **settings)
        self.enterContext(self.gateway)
        self.tls = tls_context(self.gateway.cert, self.cluster.yaml)
        self.admin = self.connect()

    def connect(self, has_tls=False):
        return self.enterContext(self.gateway.connect(self.tls if has_tls else None))

    @contextlib.contextmanager
    def load(self, work, n=8):
        """Each connection calls work(connection, its index, round) until the block ends. Yields their rounds."""
        done, rounds = threading.Event(), [0] * n

        def repeat(r, i):
            while not done.is_set():
                work(r, i, rounds[i])
                rounds[i] += 1

        with ThreadPoolExecutor(n) as pool:
            futures = [pool.submit(repeat, self.connect(has_tls=i % 2 == 1), i) for i in range(n)]
            try:
                yield rounds
            finally:
                done.set()
                for future in futures:
                    future.result()

    def await_moves(self, n):
        wanted = self.admin.info("avocado_connections_moved") + n
        self.eventually("connections move", lambda: self.admin.info("avocado_connections_moved") >= wanted)


class Shuffled(Case):
    def test_pipelines_keep_their_order_and_transactions_their_sum(self):
        self.start("shuffle")
        name = self.id()

        def work(r, i, done):
            own = f"{name}:{i}"
            replies = r.pipeline(f"INCR {own}", f"INCR {own}", "MULTI", f"HINCRBY {name}:a n 1",
                                 f"HINCRBY {name}:b n -1", "EXEC", f"PUBLISH {name} x" if done % 4 == 0 else "PING",
                                 f"EVAL return(redis.call('INCR',KEYS[1])) 1 {own}")
            self.assertEqual([replies[0], replies[1], replies[7]], [3 * done + 1, 3 * done + 2, 3 * done + 3])
            self.assertEqual(sum(replies[5]), 0)

        with self.load(work) as rounds:
            self.await_moves(300)
        self.assertEqual(int(self.admin("HGET", f"{name}:a", "n")), sum(rounds))
        self.assertIn(f"cmdstat_incr:calls={2 * sum(rounds)},".encode(), self.admin("INFO", "commandstats"))
        self.assertEqual(extra_threads(self.gateway), ["engine"] + ["io"] * 4)

    def test_administrators_reach_every_connection(self):
        self.start("shuffle")
        ended = set()

        def work(r, i, _):
            try:
                r.pipeline(*[f"GET reached{i}"] * 4)
            except OSError:
                ended.add(i)

        with self.load(work):
            for _ in range(10):
                self.await_moves(10)
                self.assertEqual(len(self.admin("CLIENT", "LIST").splitlines()), 9)
            self.assertEqual(self.admin("CLIENT", "KILL", "TYPE", "normal"), 8)
            self.eventually("all have ended", lambda: len(ended) == 8)
        self.eventually("they are gone", lambda: self.admin.info("connected_clients") == 1)

    def test_dates_and_the_slow_log_are_those_of_the_whole_gateway(self):
        self.start("shuffle")
        links = [self.connect() for _ in range(6)]
        self.eventually("connections move", lambda: all(r("GET", "x") is None for r in links) and
                        self.admin.info("avocado_connections_moved") > 20)
        self.assertEqual(self.admin("CONFIG", "SET", "slowlog-log-slower-than", 0), "OK")
        for i in range(50):
            self.assertEqual(links[i % 6]("SET", f"dated{i}", 1, "PXAT", 2**41 + i), "OK")
            self.assertEqual(links[(i + 1) % 6]("PEXPIRETIME", f"dated{i}"), 2**41 + i)
        logged = [entry[3][1] for entry in self.admin("SLOWLOG", "GET", 100) if entry[3][0] == b"SET"]
        self.assertEqual(logged, [b"dated%d" % i for i in range(49, -1, -1)])

    def test_a_monitor_sees_every_later_command(self):
        self.start("shuffle")
        links, monitor = [self.connect() for _ in range(6)], self.connect()
        self.eventually("connections move", lambda: all(r("GET", "x") is None for r in links) and
                        self.admin.info("avocado_connections_moved") > 20)
        self.assertEqual(monitor("MONITOR"), "OK")
        for i, r in enumerate(links):
            r("GET", f"seen{i}")
            self.assertIn(f'"seen{i}"', monitor.reply())

    def test_events_monitor_and_tracking_miss_no_write_of_any_engine(self):
        self.start("shuffle")
        name, subscriber, monitor, tracker = f"{type(self).__name__}:observed:", self.connect(), self.connect(), self.connect()
        self.assertEqual(self.admin("CONFIG", "SET", "notify-keyspace-events", "E$"), "OK")
        self.addCleanup(self.admin, "CONFIG", "SET", "notify-keyspace-events", "")
        subscriber("SUBSCRIBE", "__keyevent@0__:set")
        self.assertEqual(monitor("MONITOR"), "OK")
        tracker("HELLO", 3)
        tracker("CLIENT", "TRACKING", "ON")
        tracker("MGET", *(f"{name}{i}:{n}" for i in range(8) for n in range(20)))

        with self.load(lambda r, i, done: r("SET", f"{name}{i}:{done}", 1)) as rounds:
            self.await_moves(300)
            self.eventually("the tracked keys are written", lambda: min(rounds) >= 20)
        self.admin("SET", f"{name}last", 1)
        events = iter(lambda: subscriber.reply()[2].decode(), f"{name}last")
        shown = (line.split('"')[3] for line in iter(monitor.reply, None) if '"SET"' in line)
        for keys in list(events), list(iter(shown.__next__, f"{name}last")):
            self.assertEqual(sorted(keys, key=lambda key: key.split(":")[2]),
                             [f"{name}{i}:{n}" for i in range(8) for n in range(rounds[i])])
        cached = {f"{name}{i}:{n}".encode() for i in range(8) for n in range(20)}
        while cached:
            cached -= set(tracker.reply()[1] or cached)

    def test_a_slow_script_can_be_killed(self):
        self.start("shuffle")
        r, script = self.connect(), "while ARGV[1] == 'slow' do end"
        self.assertEqual(self.admin("CONFIG", "SET", "busy-reply-threshold", 100), "OK")
        self.eventually("it moves", lambda: r("EVAL", script, 0, "quick") is None and
                        self.admin.info("avocado_connections_moved") > 10)
        r.send(requests("PING") + b"EVAL \"" + script.encode() + b"\" 0 slow\r\n")
        other = self.connect()
        self.eventually("others are refused", lambda: str(other("GET", "x")).startswith("BUSY"))
        self.assertEqual(self.admin("SCRIPT", "KILL"), "OK")
        self.assertEqual(r.reply(), "PONG")
        self.assertIn("killed", r.reply())

    def test_a_removed_user_loses_its_connections(self):
        self.start("shuffle")
        ended = set()

        def work(r, i, _):
            try:
                reply = r("SET", f"removed{i}", 1)
                self.assertTrue(reply == "OK" or isinstance(reply, Error))
            except OSError:
                ended.add(i)

        with self.load(work):
            self.await_moves(50)
            self.gateway.set_users([{"user": "other", "uid": "own"}])
            self.eventually("all have ended", lambda: len(ended) == 8)

    def test_it_answers_what_it_ran_before_it_stops(self):
        self.start("shuffle")
        answered = [0] * 8

        def work(r, i, _):
            with contextlib.suppress(OSError):
                r.send(requests(*[f"INCR {self.id()}{i}"] * 8))
                for _ in range(8):
                    answered[i] += isinstance(r.reply(), int)

        with self.load(work):
            self.await_moves(50)
            self.gateway.stop()
        self.start("auto")
        self.assertEqual([int(n) for n in self.admin("MGET", *(f"{self.id()}{i}" for i in range(8)))], answered)


class ShuffledOnRings(Shuffled):
    """RING-16"""
    gateway_class = RingGateway


class Adaptive(Case):
    def test_threads_come_with_a_load_and_go_after_it(self):
        self.start("auto")
        self.assertEqual((self.admin("PING"), extra_threads(self.gateway)), ("PONG", []))
        links = [self.connect() for _ in range(64)]

        def has_grown():
            for _ in range(5):
                for i, r in enumerate(links):
                    r.send(requests("EVAL return(#string.rep('x',200000)) 0", f"GET load{i}"))
                self.assertEqual({(r.reply(), r.reply()) for r in links}, {(200000, None)})
            return self.admin.info("avocado_connections_moved") > 0

        self.eventually("an extra engine has connections", has_grown)
        self.eventually("the threads have ended", lambda: self.admin("PING") and extra_threads(self.gateway) == [])
        self.assertEqual((self.admin.info("avocado_engines"), self.admin.info("avocado_io_threads")), (1, 0))
        self.assertEqual({r("GET", "load") for r in links}, {None})

    def test_the_default_follows_the_cores(self):
        cores = len(os.sched_getaffinity(0))
        with Gateway(self.cluster, "--scaling", "auto") as g, g.connect() as r:
            self.assertLessEqual(r.info("avocado_threads"), 1 if cores < 4 else cores // 2)


class AdaptiveOnRings(Adaptive):
    gateway_class = RingGateway
