# SPDX-License-Identifier: Apache-2.0
"""A command whose client has given up changes nothing later. GW-58, CLI-51"""

import asyncio
import contextlib
import ctypes
import importlib
import signal
import socket
import sys
import threading

from cluster import BUILD, HANG_S, ROOT, ClusterCase
from gateway import DEFAULT_TIMEOUT, Gateway, RingGateway, request, requests, tls_context
from test_stalls import has_reply, paused


class Abandoned(ClusterCase):
    def start(self):
        gateway = self.enterContext(Gateway(self.cluster, timeout_ms=DEFAULT_TIMEOUT))
        r = self.enterContext(gateway.connect())
        self.assertEqual(r("FLUSHALL"), "OK")
        return gateway, r

    def test_commands_that_were_given_up_while_their_gateway_was_paused(self):
        (gateway, r), (_, other) = self.start(), self.start()
        commands = [("SET", "session", "old"), ("INCR", "n"), ("EVAL", "return redis.call('del', KEYS[1])", 1, "kept"),
                    ("FLUSHDB",)]
        clients = [self.enterContext(gateway.connect()) for _ in commands]
        for client in clients:
            self.assertEqual(client("PING"), "PONG")
        gateway.process.send_signal(signal.SIGSTOP)
        try:
            for client, command in zip(clients, commands):
                client.send(request(*command))
            self.assertFalse(has_reply(clients[0], 1.2))
            for client in clients:
                client.socket.shutdown(socket.SHUT_WR)
            self.assertEqual(other("SET", "kept", "new"), "OK")
        finally:
            gateway.process.send_signal(signal.SIGCONT)
        for client in clients:
            self.assertIn("nothing was done", client.reply())
        self.assertEqual(r("MGET", "session", "n", "kept"), [None, None, b"new"])

    def give_up(self, client, r, command, seconds=0.2):
        """Waits for a moment, and closes the sending side. So the test can still read what became of the command."""
        before = r.info("avocado_abandoned")
        client.send(request(*command))
        self.assertFalse(has_reply(client, seconds))
        client.socket.shutdown(socket.SHUT_WR)
        self.eventually("the write is withdrawn", lambda: r.info("avocado_abandoned") > before)

    def test_a_slow_script_is_stopped_although_nothing_stalls(self):
        script = "local n = 0 for i = 1, 3e8 do n = n + i % 7 end return redis.call('SET', KEYS[1], 'old')"
        gateway, r = self.start()
        client = self.enterContext(gateway.connect())
        self.give_up(client, r, ("EVAL", script, 1, "report"))
        self.assertEqual(r("SET", "report", "new"), "OK")
        self.assertIn("nothing was done", client.reply())
        self.assertEqual(r("GET", "report"), b"new")

    def test_a_flush_spares_what_is_written_after_its_client_has_gone(self):
        (gateway, r), (_, other) = self.start(), self.start()
        for i in range(200):
            self.assertEqual(r("MSET", *(word for j in range(1000) for word in (f"cache:{i}:{j}", 1))), "OK")
        client = self.enterContext(gateway.connect())
        self.give_up(client, r, ("FLUSHDB",), 0.05)
        self.assertEqual(other("SET", "user", "new"), "OK")
        self.assertIn(client.reply().code, ("INDETERMINATE", "UNAVAILABLE"))
        self.assertEqual(r("GET", "user"), b"new")

    def test_the_close_behind_a_large_value_is_noticed(self):
        gateway, r = self.start()
        client = self.enterContext(gateway.connect())
        with paused(self.cluster, 1, 2):
            self.give_up(client, r, ("SET", "large", b"x" * (8 << 20)))
        self.assertIn("nothing was done", client.reply())
        self.assertEqual(r("EXISTS", "large"), 0)

    def test_each_kind_of_connection_tells_a_timeout_from_a_half_close(self):
        for kind, uses_tls in (Gateway, False), (Gateway, True), (RingGateway, False):
            with self.subTest(kind=kind.__name__, tls=uses_tls), \
                    kind(self.cluster, tls=True, timeout_ms=DEFAULT_TIMEOUT) as gateway, gateway.connect() as r:
                tls = tls_context(gateway.cert, self.cluster.yaml) if uses_tls else None
                leaving, patient = (self.enterContext(gateway.connect(tls)) for _ in range(2))
                self.assertEqual([leaving("SET", "a", 0), patient("SET", "b", 0)], ["OK", "OK"])
                with paused(self.cluster, 1, 2):
                    # The corked data and the close leave in one packet, however busy this machine is.
                    patient.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
                    patient.send(requests("INCR b", "GET b"))
                    socket.socket.shutdown(patient.socket, socket.SHUT_WR)
                    self.assertFalse(has_reply(patient, 1.5))
                    leaving.send(request("INCR", "a"))
                    self.assertFalse(has_reply(leaving, 0.2))
                    leaving.socket.shutdown(socket.SHUT_RDWR)
                    self.eventually("the write is withdrawn", lambda: r.info("avocado_abandoned") == 1)
                self.assertEqual([patient.reply(), patient.reply(), r.info("avocado_abandoned")], [1, b"1", 1])
                # The withdrawn increment may have reached a replica, but must not count twice.
                self.assertIn(r("GET", "a"), (b"0", b"1"))

    def test_a_pipeline_that_is_longer_than_the_gateway_usually_reads_ahead(self):
        def send():
            client.send(request("INCR", "n") * commands_n)
            has_reply(client, 0.2)
            client.socket.shutdown(socket.SHUT_WR)

        gateway, r = self.start()
        client, commands_n = self.enterContext(gateway.connect()), 30000
        self.assertEqual(client("PING"), "PONG")
        with paused(self.cluster, 1, 2):
            sender = threading.Thread(target=send)
            sender.start()
            self.eventually("they are withdrawn", lambda: r.info("avocado_abandoned") > 0, 25)
            sender.join()
        done_n = sum(isinstance(client.reply(), int) for _ in range(commands_n))
        self.assertEqual(int(r("GET", "n") or 0), done_n)
        self.assertLess(done_n, commands_n / 2)  # The first ones may have reached the replicas.

    def test_writes_whose_tasks_were_cancelled(self):
        ctypes.CDLL(str(BUILD / "client/libavocado.so.0"))
        sys.path.insert(0, str(ROOT / "bindings/python"))
        kv = importlib.import_module("avocado_kv")

        async def commit(txn):
            txn.put("c", "late")
            txn.put("d", "late")

        async def main():
            async with kv.AsyncClient(self.cluster.yaml, timeout=60, connect_timeout=HANG_S) as s:
                await s.put("warm", "x")
                with paused(self.cluster, 1, 2, 3):
                    waiting = asyncio.create_task(s.incr("patient"))
                    # The client holds new writes back once it counts all nodes as silent. When it is no longer ready,
                    # two are, and the third follows within a second. Its timers run in this loop, before ours.
                    while await s.ready():
                        await asyncio.sleep(0.05)
                    await asyncio.sleep(2.5)
                    for write in s.put("a", "late"), s.incr("b"), s.transact(commit), s.put_many({"e": "late"}):
                        with contextlib.suppress(TimeoutError):
                            await asyncio.wait_for(write, 0.1)
                self.assertEqual(await waiting, 1)
                for key in "abcde":  # These wait behind any write of the key that is still under way.
                    self.assertEqual(await s.append(key, "new"), 3, key)
                self.assertEqual(await s.get_many(list("abcde")), [b"new"] * 5)
        asyncio.run(main())
