# SPDX-License-Identifier: Apache-2.0
"""A command whose client has given up during a stall changes nothing later. GW-58, CLI-51"""

import asyncio
import contextlib
import ctypes
import importlib
import signal
import socket
import sys
import threading
import time

from cluster import BUILD, HANG_S, ROOT, ClusterCase
from gateway import DEFAULT_TIMEOUT, Gateway, request
from test_stalls import paused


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
            time.sleep(1.2)  # A shorter pause is no stall.
            for client, command in zip(clients, commands):
                client.send(request(*command))
                client.socket.shutdown(socket.SHUT_WR)
            self.assertEqual(other("SET", "kept", "new"), "OK")
        finally:
            gateway.process.send_signal(signal.SIGCONT)
        for client in clients:
            self.assertIn("nothing was done", client.reply())
        self.assertEqual(r("MGET", "session", "n", "kept"), [None, None, b"new"])

    def test_a_pipeline_that_is_longer_than_the_gateway_usually_reads_ahead(self):
        def send():
            client.send(request("INCR", "n") * commands_n)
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
                    await asyncio.sleep(3)  # The client now counts all nodes as silent, and holds new writes back.
                    for write in s.put("a", "late"), s.incr("b"), s.transact(commit), s.put_many({"e": "late"}):
                        with contextlib.suppress(TimeoutError):
                            await asyncio.wait_for(write, 0.1)
                self.assertEqual(await waiting, 1)
                for key in "abcde":  # These wait behind any write of the key that is still under way.
                    self.assertEqual(await s.append(key, "new"), 3)
                self.assertEqual(await s.get_many(list("abcde")), [b"new"] * 5)
        asyncio.run(main())
