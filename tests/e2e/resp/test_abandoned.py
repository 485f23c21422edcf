# SPDX-License-Identifier: Apache-2.0
"""A command runs although its client has left, unless it would undo a later write. GW-58, GW-73, GW-77, CLI-51"""

import asyncio
import contextlib
import ctypes
import importlib
import os
import re
import signal
import socket
import sys
import threading
import unittest

from cluster import BUILD, HANG_S, ROOT, Case, Cluster, ClusterCase
from gateway import DEFAULT_TIMEOUT, Error, Gateway, RingGateway, request, requests, tls_context
from test_stalls import has_reply, paused

KERNEL = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))
SLOW_SET = "local n = 0 for i = 1, 1e8 do n = n + i % 7 end return redis.call('SET', KEYS[1], 'old')"
# A leftover, the write that another gateway acknowledges meanwhile, and whether the leftover runs. @ is their key.
PAIRS = [
    ("SET @ old", "SET other:@ new", True),
    ("SET @ old", "SET @ new", False),
    ("SET @ old", "DEL @", False),
    ("SET @ 1", "INCR @", False),
    ("SET @ old", "SET @ new XX", True),
    ("DEL @", "RPUSH @ new", False),
    ("INCR @", "INCR @", True),
    ("INCR @", "SET @ 5", False),
    ("RPUSH @ old", "RPUSH @ new", True),
    ("RPUSH @ old", "EVAL redis.call('rpush',KEYS[1],1)redis.call('lpop',KEYS[1]) 1 @", True),
    ("RPUSH @ old", "EVAL redis.call('del',ARGV[1]) 0 @", False),
    ("HSET @ a old", "HSET @ b new", True),
    ("HSET @ a old", "HSET @ b new a new", False),
    ("HINCRBY @ a 1", "HINCRBY @ a 1", True),
    ("SADD @ a", "SREM @ a", False),
    ("ZADD @ CH 1 a", "ZADD @ CH 2 b", True),
    ("ZADD @ 1 a", "ZADD @ 2 a", False),
    ("EVAL return(redis.call('set',ARGV[1],'old')) 0 @", "SET @ new", False),
    ("EVAL return(redis.call('incr',KEYS[1])) 1 @", "INCR @", True),
    ("MSET @ old second:@ old", "SET second:@ new", False),
    ("FLUSHDB", "SET @ new", False),
]


@contextlib.contextmanager
def stopped(gateway):
    gateway.pause()
    try:
        yield
    finally:
        gateway.process.send_signal(signal.SIGCONT)


class FullStore(Case):
    def test_late_deletes_run(self):
        with Cluster("--host-memory", "8M", "--workers", 1, nodes=1) as c, Gateway(c) as gateway, gateway.connect() as r:
            for size in 200_000, 1000, 10:
                next(i for i in range(100_000) if isinstance(r("SET", f"{size}:{i}", "v" * size), Error))
            with gateway.connect() as client:
                self.assertEqual(client("PING"), "PONG")
                with stopped(gateway):
                    client.send(requests("DEL 200000:0", "DEL 200000:1 200000:2"))
                    self.assertFalse(has_reply(client, 1.2))
                    client.socket.shutdown(socket.SHUT_WR)
                self.assertEqual([client.reply(), client.reply()], [1, 2])


class Abandoned(ClusterCase):
    def start(self, *options):
        gateway = self.enterContext(Gateway(self.cluster, *options, timeout_ms=DEFAULT_TIMEOUT))
        r = self.enterContext(gateway.connect())
        self.assertEqual(r("FLUSHALL"), "OK")
        return gateway, r

    def connect(self, gateway):
        client = self.enterContext(gateway.connect())
        self.assertEqual(client("PING"), "PONG")
        return client

    def test_commands_that_were_given_up_while_their_gateway_was_paused(self):
        (gateway, r), (_, other) = self.start(), self.start()
        clients = [self.connect(gateway) for _ in PAIRS]
        with stopped(gateway):
            for i, (client, (leftover, _, _)) in enumerate(zip(clients, PAIRS)):
                client.send(requests(leftover.replace("@", f"key{i}")))
            self.assertFalse(has_reply(clients[0], 1.2))
            for client in clients:
                client.socket.shutdown(socket.SHUT_WR)
            for i, (_, later, _) in enumerate(PAIRS):
                self.assertNotIsInstance(other.pipeline(later.replace("@", f"key{i}"))[0], Error)
            before = [other("DUMP", f"key{i}") for i in range(len(PAIRS))]
        for i, (client, (leftover, later, runs)) in enumerate(zip(clients, PAIRS)):
            reply = client.reply()
            self.assertEqual("would have undone" not in str(reply), runs, (leftover, later, reply))
            self.assertEqual(r("DUMP", f"key{i}") != before[i], runs, (leftover, later, reply))
        self.assertEqual(r.info("avocado_superseded"), sum(not runs for _, _, runs in PAIRS))

    def test_a_pipeline_is_not_dropped_for_its_own_writes_or_for_earlier_ones(self):
        (gateway, r), (_, other) = self.start(), self.start()
        client = self.connect(gateway)
        self.assertEqual(other("SET", "k", "earlier"), "OK")
        script = "for i = 1, 5e5 do end return redis.call('set', KEYS[1], ARGV[1])"
        client.send(request("CLIENT", "REPLY", "OFF") + b"".join(request("EVAL", script, 1, "k", i) for i in range(200)))
        self.assertFalse(has_reply(client, 0.05))
        client.socket.shutdown(socket.SHUT_RDWR)
        self.assertEqual((r("GET", "k"), r.info("avocado_superseded")), (b"199", 0))

    def test_the_next_command_is_behind_a_leftover_at_any_thread(self):
        for options in ("--threads", 1), ("--threads", 6, "--scaling", "shuffle"):
            gateway, r = self.start(*options)
            clients = [self.connect(gateway) for _ in range(150)]
            for i, client in enumerate(clients):
                for _ in range(3):  # Connections move while they are in use.
                    self.assertIsNone(client("GET", "warm"))
                client.send(requests(f"RPUSH list {i}", f"SET k {i}"))
                client.socket.shutdown(socket.SHUT_RDWR)
                if i % 3 == 0:
                    self.assertEqual(r("GET", "k"), b"%d" % i, options)
                elif i % 3 == 1:
                    self.assertEqual(r("EVAL", "return redis.call('llen', 'list')", 0), i + 1, options)
            self.assertEqual(r("LRANGE", "list", 0, -1), [b"%d" % i for i in range(len(clients))], options)

    @unittest.skipIf(KERNEL < (6, 17), "takes a kernel that knows the owner of a closed socket")
    def test_a_local_client_that_closes_before_it_is_accepted_is_logged_in(self):
        gateway, r = self.start()

        def all_run():  # The kernel keeps the owner for 40 ms, which a busy machine may exceed.
            r("DEL", "n")
            for _ in range(20):
                with gateway.connect() as client:
                    client.send(request("INCR", "n"))
            with gateway.connect() as last:
                return last("GET", "n") == b"20"

        self.eventually("all increments happen", all_run, 20)

    def give_up(self, client, r, command, seconds=0.2):
        """Waits for a moment, and closes the sending side. So the test can still read what became of the command."""
        before = r.info("avocado_abandoned")
        client.send(request(*command))
        self.assertFalse(has_reply(client, seconds))
        client.socket.shutdown(socket.SHUT_WR)
        self.eventually("the gateway notices", lambda: r.info("avocado_abandoned") > before)

    def test_a_slow_script_undoes_nothing_although_nothing_stalls(self):
        (gateway, r), (_, other) = self.start(), self.start()
        for later, expected in (r, "^OK"), (other, "^OK|would have undone"):  # It may hold the key by then.
            client = self.connect(gateway)
            self.give_up(client, r, ("EVAL", SLOW_SET, 1, "report"), 0.05)
            self.assertEqual(later("SET", "report", "new"), "OK")
            self.assertRegex(client.reply(), expected)
            self.assertEqual(r("GET", "report"), b"new")

    def test_a_flush_spares_what_is_written_after_its_client_has_gone(self):
        (gateway, r), (_, other) = self.start(), self.start()
        for i in range(200):
            self.assertEqual(r("MSET", *(word for j in range(1000) for word in (f"cache:{i}:{j}", 1))), "OK")
        client = self.connect(gateway)
        self.give_up(client, r, ("FLUSHDB",), 0.05)
        self.assertEqual(other("SET", "user", "new"), "OK")
        reply = client.reply()
        self.assertEqual((r("GET", "user"), r("DBSIZE")), (b"new", 1 if reply == "OK" else 200001), reply)

    def test_the_close_behind_a_large_value_is_noticed(self):
        gateway, r = self.start()
        client = self.connect(gateway)
        with paused(self.cluster, 1, 2):
            self.give_up(client, r, ("SET", "large", b"x" * (8 << 20)))
        self.assertEqual(r("APPEND", "large", "y"), (8 << 20) + 1)
        self.assertEqual(client.reply(), "OK")

    def test_a_large_value_that_is_still_arriving_undoes_nothing(self):
        gateway, r = self.start()
        for _ in range(4):
            with gateway.connect() as client:
                client.send(request("SET", "k", b"x" * (24 << 20)))
            self.assertEqual(r("SET", "k", "new"), "OK")
            self.eventually("it has ended", lambda: r.info("connected_clients") == 1)
            self.assertEqual(r("STRLEN", "k"), 3)

    def test_a_stalled_write_runs_once_on_each_kind_of_connection(self):
        for kind, uses_tls in (Gateway, False), (Gateway, True), (RingGateway, False):
            with self.subTest(kind=kind.__name__, tls=uses_tls), \
                    kind(self.cluster, tls=True, timeout_ms=DEFAULT_TIMEOUT) as gateway, gateway.connect() as r:
                tls = tls_context(gateway.cert, self.cluster.yaml) if uses_tls else None
                leaving, patient = (self.enterContext(gateway.connect(tls)) for _ in range(2))
                self.assertEqual([leaving("SET", "a", 0), patient("SET", "b", 0)], ["OK", "OK"])
                with paused(self.cluster, 1, 2):
                    leaving.send(request("INCR", "a"))
                    patient.send(requests("INCR b", "GET b"))
                    socket.socket.shutdown(patient.socket, socket.SHUT_WR)
                    self.assertFalse(has_reply(leaving, 0.2))
                    leaving.socket.shutdown(socket.SHUT_RDWR)
                    self.eventually("the gateway notices", lambda: r.info("avocado_abandoned") == 2)
                self.assertEqual([r("GET", "a"), patient.reply(), patient.reply()], [b"1", 1, b"1"])

    def test_a_pipeline_that_is_longer_than_the_gateway_usually_reads_ahead(self):
        def send():
            client.send(request("INCR", "n") * commands_n)
            has_reply(client, 0.2)
            client.socket.shutdown(socket.SHUT_WR)

        gateway, r = self.start()
        client, commands_n = self.connect(gateway), 30000
        with paused(self.cluster, 1, 2):
            sender = threading.Thread(target=send)
            sender.start()
            self.eventually("the gateway notices", lambda: r.info("avocado_abandoned") > 0, 25)
            sender.join()
        self.assertEqual(client.rest(), list(range(1, commands_n + 1)))
        self.assertEqual(int(r("GET", "n")), commands_n)

    def test_a_killed_client_writes_nothing_afterwards(self):
        gateway, r = self.start()
        client = self.connect(gateway)
        number = client("CLIENT", "ID")
        client.send(request("EVAL", SLOW_SET, 1, "fenced"))
        self.assertFalse(has_reply(client, 0.05))
        self.assertEqual(r("CLIENT", "KILL", "ID", number), 1)
        self.eventually("it is gone", lambda: r.info("connected_clients") == 1)
        self.assertIsNone(r("GET", "fenced"))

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
