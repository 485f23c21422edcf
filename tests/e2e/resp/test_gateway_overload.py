# SPDX-License-Identifier: Apache-2.0
"""Bursts make a gateway slow, but neither close connections nor fail commands. GW-53 to GW-56"""

import signal
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import HANG_S, ClusterCase, run
from gateway import Gateway, request, tls_context

MIB = 1 << 20


def peak_mib(gateway):
    status = Path(f"/proc/{gateway.process.pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) >> 10


def is_sanitized(gateway):
    return "san.so" in Path(f"/proc/{gateway.process.pid}/maps").read_text()


class Case(ClusterCase):
    def start(self, *options, **settings):
        return self.enterContext(Gateway(self.cluster, *options, **settings))

    def connect(self, gateway, n=None):
        if n is None:
            return self.enterContext(gateway.connect())
        return [self.connect(gateway) for _ in range(n)]

    def start_with_users(self, *options):
        password = run("avocado-gateway", "--hash-password", stdin=b"pw").stdout.decode().strip()
        return self.start(*options, users=[{"user": "default", "uid": "own"},
                                           *({"user": name, "password_hash": password} for name in "ab")])

    def login(self, gateway, name):
        r = self.connect(gateway)
        self.assertEqual(r("AUTH", name, "pw"), "OK")
        return r


class Memory(Case):
    def check_bound(self, gateway, memory_mib):
        """The manual allows 128 MiB on top, which only the largest commands need."""
        self.assertEqual(self.connect(gateway).info("evicted_clients"), 0)
        if not is_sanitized(gateway):
            self.assertLess(peak_mib(gateway), memory_mib * 1.25 + 64)

    def test_uploads_wait_for_memory(self):
        g, value = self.start("--memory", 16), b"u" * 2500000
        links = self.connect(g, 48)
        with ThreadPoolExecutor(len(links)) as pool:
            replies = list(pool.map(lambda i: links[i]("SET", f"upload{i % 4}", value), range(len(links))))
        self.assertEqual(replies, ["OK"] * len(links))
        self.assertTrue(links[0]("GET", "upload3") == value)
        self.check_bound(g, 16)

    def test_replies_wait_for_memory_and_long_ones_are_streamed(self):
        g = self.start("--memory", 16)
        links, values = self.connect(g, 40), {"medium": b"m" * 3000000, "long": bytes(range(256)) * 80000}
        writer = self.connect(self.start())
        self.assertEqual([writer("SET", key, value) for key, value in values.items()], ["OK", "OK"])

        def read(i):
            key = "long" if i % 5 == 0 else "medium"
            return links[i]("GET", key) == values[key]

        with ThreadPoolExecutor(len(links)) as pool:
            self.assertEqual(list(pool.map(read, range(len(links)))), [True] * len(links))
        self.assertTrue(links[0]("GETRANGE", "long", 3, -2) == values["long"][3:-1])
        self.check_bound(g, 16)

    def test_after_the_queue_timeout_a_request_is_refused_and_can_be_sent_again(self):
        g = self.start_with_users("--memory", 8, "--queue-timeout", 200)
        upload = request("SET", "refused", b"x" * 3 * MIB)
        watcher, *stalled, late = self.connect(g, 4)
        for i, r in enumerate(stalled):
            r.send(request("SET", "stalled", b"x" * 3 * MIB)[:MIB])
            self.eventually("it has its memory", lambda: watcher.info("avocado_gateway_memory") > (i + 1) * 3 * MIB)
        late.send(request("MULTI") + upload)
        self.assertEqual([late.reply(), late.reply().code, late("EXEC").code], ["OK", "OVERLOADED", "EXECABORT"])
        self.assertEqual((watcher("EXISTS", "refused"), watcher.info("avocado_overloaded")), (0, 1))
        self.assertEqual(self.login(g, "b")("SET", "other", b"x" * 3 * MIB), "OK")
        for r in stalled:
            r.send(request("SET", "stalled", b"x" * 3 * MIB)[MIB:])
            self.assertEqual(r.reply(), "OK")
        late.send(upload)
        self.assertEqual(late.reply(), "OK")


class Shares(Case):
    def test_a_user_that_leaks_connections_locks_out_only_itself(self):
        g = self.start_with_users("--connections", 10)
        for _ in range(10):
            self.login(g, "a")
        surplus = self.connect(g)
        surplus.send(request("AUTH", "a", "pw"))
        self.assertEqual(surplus.rest(), ["ERR max number of clients reached"])
        self.assertEqual([self.login(g, "b")("PING") for _ in range(5)], ["PONG"] * 5)

    def test_a_connected_client_does_not_wait_for_a_storm_of_handshakes(self):
        g = self.start(tls=True)
        r, context = self.connect(g), tls_context(g.cert, self.cluster.yaml)

        def hello():
            sent = ssl.MemoryBIO()
            with self.assertRaises(ssl.SSLWantReadError):
                context.wrap_bio(ssl.MemoryBIO(), sent, server_hostname="127.0.0.1").do_handshake()
            return sent.read()

        def processor_time(info):
            return float(info.split(b"used_cpu_user:")[1].split()[0])

        first = hello()
        storm = [self.enterContext(socket.create_connection(("127.0.0.1", g.tls_port), HANG_S)) for _ in range(300)]
        self.eventually("all are accepted", lambda: r.info("connected_clients") > len(storm))
        before = processor_time(r("INFO", "cpu"))
        g.pause()
        try:
            for s in storm:
                s.sendall(first)
            r.send(request("INFO", "cpu"))
        finally:
            g.process.send_signal(signal.SIGCONT)
        waited = processor_time(r.reply()) - before
        self.assertTrue(all(s.recv(1) for s in storm))
        self.assertLess(waited, (processor_time(r("INFO", "cpu")) - before) / 2)

    def test_no_key_exchange_is_made_for_clients_that_have_left(self):
        g, hello = self.start(tls=True), ssl.MemoryBIO()
        context = tls_context(g.cert, self.cluster.yaml)
        with self.assertRaises(ssl.SSLWantReadError):
            context.wrap_bio(ssl.MemoryBIO(), hello, server_hostname="127.0.0.1").do_handshake()
        hello = hello.read()
        g.pause()
        try:
            stays, *gone = (self.enterContext(socket.create_connection(("127.0.0.1", g.tls_port), HANG_S)) for _ in range(20))
            for s in gone:
                s.sendall(hello)
                s.shutdown(socket.SHUT_WR)
            stays.sendall(hello)
        finally:
            g.process.send_signal(signal.SIGCONT)
        self.assertEqual(stays.recv(1), b"\x16")  # A record of the handshake.
        self.assertEqual([s.recv(1) for s in gone], [b""] * len(gone))
