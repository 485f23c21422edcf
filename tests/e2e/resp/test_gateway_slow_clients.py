# SPDX-License-Identifier: Apache-2.0
"""Clients that must not hurt each other, with and without I/O threads. GW-8, GW-10, GW-25, GW-26"""

import contextlib
import os
import socket
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import HANG_S, USAGE, ClusterCase, run
from gateway import Connection, Gateway, request, requests, tls_context

MIB = 1 << 20


def hashed(password):
    return run("avocado-gateway", "--hash-password", stdin=password.encode()).stdout.decode().strip()


def thread_names(pid):
    names = []
    for task in os.listdir(f"/proc/{pid}/task"):
        with contextlib.suppress(OSError):  # A worker has just ended.
            names.append(Path(f"/proc/{pid}/task/{task}/comm").read_text().strip())
    return names


class Case(ClusterCase):
    threads = 1

    def start(self, *options, **settings):
        return self.enterContext(Gateway(self.cluster, "--threads", self.threads, "--scaling", "all", *options,
                                         **settings))

    def connect(self, gateway, tls=None):
        return self.enterContext(gateway.connect(tls))


class Pipelines(Case):
    def test_a_client_writes_everything_before_it_reads(self):
        """The replies exceed --memory, and the requests what the sockets hold."""
        g = self.start("--memory", 80)
        r, value, filler = self.connect(g), b"v" * 100000, b"x" * 30000
        r("SET", "page", value)
        r.send((request("GET", "page") + request("EXISTS", filler)) * 900 + request("PING"))
        self.assertEqual(self.connect(g)("GET", "page"), value)
        for _ in range(900):
            self.assertTrue(r.reply() == value and r.reply() == 0)
        self.assertEqual((r.reply(), r.info("evicted_clients")), ("PONG", 0))

    def test_stuck_subscribers_end_and_nobody_else_does(self):
        g = self.start("--memory", 32)
        publisher, healthy, late, *stuck = (self.connect(g) for _ in range(7))
        message, idle = b"m" * 100000, publisher.info("avocado_gateway_memory")
        for r in (healthy, *stuck):
            r("SUBSCRIBE", "news")
        late.send(request("ECHO", message) * 100)
        for _ in range(300):
            reached = publisher("PUBLISH", "news", message)
            self.assertTrue(healthy.reply()[2] == message)
        self.assertEqual((reached, publisher.info("avocado_slow_subscribers_closed")), (1, len(stuck)))
        for r in stuck:
            named = f"addr=127.0.0.1:{r.socket.getsockname()[1]} name= user=default, which was"
            self.eventually("the log names it", lambda: named in g.log.read_text())
        self.assertTrue(all(late.reply() == message for _ in range(100)))
        self.eventually("the memory is back", lambda: publisher.info("avocado_gateway_memory") < idle + MIB)


class Overflow(Case):
    def test_past_the_memory_the_client_is_told_which_commands_ran(self):
        g = self.start("--memory", 16)
        r, filler = self.connect(g), b"x" * 50000
        r.send((request("ECHO", filler) + request("INCR", "ran")) * 2000)
        *replies, last = r.rest()
        self.assertIn("OOM The pipeline exceeds the gateway's --memory", last)
        self.assertEqual(replies[1::2], list(range(1, len(replies) // 2 + 1)))
        self.assertEqual(int(self.connect(g)("GET", "ran")), len(replies) // 2)


class Threads(Pipelines):
    threads = 4

    def test_connections_on_all_threads_are_of_one_gateway(self):
        g = self.start("--connections", 9, tls=True)
        context = tls_context(g.cert, self.cluster.yaml)
        first, *others = (self.connect(g, context if i % 2 else None) for i in range(9))
        self.assertEqual(self.connect(g).rest(), ["ERR max number of clients reached"])
        for _ in range(20):
            with g.connect(context) as surplus:
                self.assertEqual(surplus.rest(), ["ERR max number of clients reached"])
        self.assertEqual([thread_names(g.process.pid).count(name) for name in ("engine", "io")], [1, 2])
        self.assertEqual(first.info("avocado_threads"), 4)

        def work(r):
            value = bytes([r("CLIENT", "ID") % 256]) * 300000
            self.assertTrue(r("ECHO", value) == value)
            return [n for _ in range(10) for n in r.pipeline(*["INCR threads"] * 10)]

        with ThreadPoolExecutor(8) as pool:
            counts = list(pool.map(work, others))
        self.assertEqual([sorted(c) for c in counts], counts)
        self.assertEqual(sorted(n for c in counts for n in c), list(range(1, 801)))

        ids = [r.pipeline("CLIENT ID", "SUBSCRIBE all")[0] for r in others]
        self.assertEqual(first.pipeline("PUBLISH all 1", "PUBLISH all 2"), [8, 8])
        self.assertEqual({(r.reply()[2], r.reply()[2]) for r in others}, {(b"1", b"2")})
        listed = first("CLIENT", "LIST", "TYPE", "pubsub").splitlines()
        self.assertEqual(sorted(int(line.split()[0][3:]) for line in listed), sorted(set(ids)))
        self.assertEqual([first("CLIENT", "KILL", "ID", n) for n in ids[:3]], [1, 1, 1])
        self.assertEqual([r.rest() for r in others[:3]], [[], [], []])
        self.eventually("they are gone", lambda: first.info("connected_clients") == 6)

        g.set_users([{"user": "renamed", "uid": "own"}])
        self.assertEqual([r.rest() for r in (first, *others[3:])], [[]] * 6)

    def test_it_answers_what_it_ran_before_it_stops(self):
        g = self.start(tls=True)
        context = tls_context(g.cert, self.cluster.yaml)
        links = [self.connect(g, context if i % 2 else None) for i in range(6)]
        for i, r in enumerate(links):
            self.assertEqual(r("PING"), "PONG")
            r.send(requests(*[f"INCR stop{i}"] * 50))
        g.process.terminate()
        answered = [sum(isinstance(reply, int) for reply in r.rest()) for r in links]
        stored = self.connect(self.start())("MGET", *(f"stop{i}" for i in range(6)))
        self.assertEqual([int(n or 0) for n in stored], answered)
        self.assertEqual(g.process.wait(HANG_S), 0)

    def test_numbers_of_threads_that_are_refused(self):
        for n in (0, 17):
            self.expect(run("avocado-gateway", "--cluster", self.cluster.yaml, "--threads", n), USAGE, "--threads")


class Neighbours(Case):
    def test_a_scan_changes_gateways_at_every_page_and_deletes_what_it_finds(self):
        a, b = self.connect(self.start()), self.connect(self.start())
        keys = [b"session:%05d:data" % i for i in range(900)]
        a("MSET", *(word for key in keys for word in (key, 1)))
        cursor, found, pages = 0, [], 0
        while cursor != b"0":
            cursor, page = a("SCAN", cursor, "MATCH", "session:*", "COUNT", 50)
            if page and pages % 3 == 0:
                a("DEL", *page[1:], "none")
            found += page
            a, b, pages = b, a, pages + 1
        self.assertEqual(found, keys)
        self.assertEqual(a("SCAN", 17), "ERR invalid cursor")

    def test_wrong_passwords_delay_no_other_login(self):
        g = self.start(users=[{"user": "web", "password_hash": hashed("new")},
                              {"user": "ops", "password_hash": hashed("pw")}, {"user": "default", "uid": "own"}])

        def try_login(name, password):
            r = self.connect(g)
            r.send(request("AUTH", name, password))
            return r

        watcher = self.connect(g)
        for r in [try_login(name, "old") for name in ("web", "nobody") for _ in range(40)]:
            self.assertIn(r.reply().code, ("WRONGPASS", "UNAVAILABLE"))
        self.assertIn(watcher.info("avocado_passwords_hashed"), range(1, 5))

        storm = [try_login("web", f"guess {i}") for i in range(60)]
        storm[0].reply()
        self.assertEqual(try_login("ops", "pw").reply(), "OK")
        with Connection(socket.create_connection(("127.0.0.1", g.port), HANG_S, ("127.0.0.2", 0))) as elsewhere:
            self.assertEqual(elsewhere("AUTH", "web", "new"), "OK")
        self.assertEqual(try_login("web", "new").reply(), "OK")
        g.kill()  # The storm would take its time.
        g.start()
