# SPDX-License-Identifier: Apache-2.0
"""Redis commands in durable mode, with slow and full disks (fake_disk.c) and with full memory."""

import os
import select
import signal
import struct
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import OK, Case, Cluster, preload, run
from gateway import Error, Gateway, request

MIB = 1 << 20


class DurableWrites(Case):
    def start(self, *options, size=1000 * MIB, **habits):
        self.table = Path(self.enterContext(tempfile.TemporaryDirectory())) / "disks"
        self.table.write_bytes(bytes(4096))
        self.set_disks(size=size)
        env = {**preload("fake_disk.so"), "AVOCADO_FAKE_DISK": str(self.table)}
        self.cluster = self.enterContext(Cluster(*options, env=env))
        self.gateway = self.enterContext(Gateway(self.cluster, **habits))
        r = self.enterContext(self.gateway.connect())
        self.eventually("a first write", lambda: r("SET", "first", 1) == "OK")
        return r

    def set_disks(self, size=1000 * MIB, flush_us=0):
        with open(self.table, "r+b") as f:
            f.write(struct.pack("4q", size, 0, flush_us, 0) * 4)

    def metric(self, name):
        lines = self.cluster.avocado("status", "--metrics").stdout.decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith(name))

    def test_single_commands_are_staged_and_have_their_events(self):
        r = self.start("--flush-interval", 0)
        listener = self.enterContext(self.gateway.connect())
        self.assertEqual(r("CONFIG", "SET", "notify-keyspace-events", "K$g"), "OK")
        listener("SUBSCRIBE", "__keyspace@0__:k")
        steps = [("SET k 1 NX", "OK", "set"), ("INCR k", 2, "incrby"), ("EXPIRE k 900", 1, "expire"), ("APPEND k 0", 2, "append"),
                 ("PERSIST k", 1, "persist"), ("GETEX k EX 900", b"20", "expire"), ("SET k 3", "OK", "set"), ("DEL k", 1, "del")]
        for command, reply, event in 5 * steps:
            self.assertEqual(r(*command.split()), reply)
            self.assertEqual(listener.reply()[2].decode(), event)
        self.eventually("most were staged", lambda: self.metric("avocado_abd_commits_staged") >= 20)
        for size in (200_000, MIB - 100, MIB, 3 * MIB):
            value = os.urandom(size)
            self.assertEqual([r("SET", "big", value), r("EXPIRE", "big", 900), r("APPEND", "big", "!")], ["OK", 1, size + 1])
            self.assertGreater(r("TTL", "big"), 0)
            self.assertTrue(r("GETDEL", "big") == value + b"!")

    def test_a_user_who_may_only_write(self):
        r = self.start("--flush-interval", 0)
        yaml = self.cluster.base / "drop/client.yaml"
        self.expect(run("avocado", "client", "add", "drop", "write:in/", "--out", yaml, "--dir", self.cluster.dir), OK)
        with Gateway(self.cluster, client=yaml) as gateway, gateway.connect() as writer:
            self.eventually("it is admitted", lambda: writer("SET", "in/a", 1) == "OK")
            self.assertEqual([writer("SET", "in/a", 2), *writer.pipeline("SET in/b 3", "SETEX in/c 900 4")], 3 * ["OK"])
            self.assertEqual(writer("INCR", "in/a").code, "NOPERM")
        self.assertEqual(r("MGET", "in/a", "in/b", "in/c"), [b"2", b"3", b"4"])

    def test_pipelined_plain_writes_are_not_flushed_and_outlast_a_restart(self):
        r = self.start("--flush-interval", "1s")

        def flushes():
            """Each appends at least 4 KiB."""
            return sum(file.stat().st_size for file in self.cluster.dir.glob("disk/node-*/shard-*")) // 4096

        before = flushes()
        for i in range(300):
            self.assertEqual(r.pipeline(f"SET a {i}", "GET first", f"SET b {i} EX 900"), ["OK", b"1", "OK"])
        self.assertLess(flushes() - before, 600, "a commit that is flushed takes three flushes")
        self.assertGreater(before, 0)
        self.cluster.down()
        self.expect(self.cluster.up(), OK)
        for key in "ab":
            self.expect(self.cluster.avocado("get", key), OK, "299")

    def test_three_gateways_share_a_counter_on_slow_disks(self):
        self.start("--flush-interval", 0)
        gateways = [self.gateway, *(self.enterContext(Gateway(self.cluster)) for _ in range(2))]
        self.set_disks(flush_us=10000)

        def count(gateway):
            with gateway.connect() as r:
                return [(r("INCR", "n"), r("SET", "last", i)) for i in range(20)]

        with ThreadPoolExecutor(12) as pool:
            replies = sum(pool.map(count, 4 * gateways), [])
        self.assertCountEqual(replies, [(n + 1, "OK") for n in range(240)])

    def fill_and_empty(self, r):
        keys = iter(range(100000))
        self.eventually("it is full", lambda: all(isinstance(reply, Error) and reply.code in ("OOM", "MISCONF") for reply in [
            r("SET", next(keys), "v" * 50000) for _ in range(40)]), 120)
        self.assertEqual([r("EXPIRE", 0, 900), r("EXPIRE", 1, 900, "NX"), r("PERSIST", 0), r("DEL", 2)], [1, 1, 1, 1])
        self.assertEqual([len(r("GETEX", 3, "EX", 900)), len(r("GETDEL", 4))], [50000, 50000])
        self.assertEqual([r("FLUSHALL"), r("DBSIZE")], ["OK", 0])

    def test_keys_expire_and_are_deleted_in_full_memory(self):
        self.fill_and_empty(self.start("--flush-interval", 0, "--host-memory", "16M"))

    def test_keys_expire_and_are_deleted_on_full_disks(self):
        self.fill_and_empty(self.start("--flush-interval", 0, size=32 * MIB))

    def test_a_full_cache_evicts_for_single_writes(self):
        r = self.start("--flush-interval", 0, "--host-memory", "16M", "--eviction", "allkeys-lru")
        for i in range(500):
            self.assertEqual(r("SET", i, "v" * 50000, *["NX"][:i % 2]), "OK")
        self.assertLess(r("DBSIZE"), 500)

    def test_flushall_outlasts_a_stall_of_the_majority(self):
        r = self.start("--flush-interval", 0, timeout_ms=900)
        other = self.enterContext(self.gateway.connect())
        for first in range(0, 20000, 1000):
            words = [word for key in range(first, first + 1000) for word in (key, "v")]
            self.eventually("the keys are written", lambda: r("MSET", *words) == "OK")
        self.set_disks(flush_us=30000)
        pids = [self.cluster.pid(node) for node in (1, 2)]
        r.send(request("FLUSHALL"))
        while b"avocado_flush_deleted_keys:0" in other("INFO", "stats"):
            self.assertFalse(select.select([r.socket], [], [], 0.005)[0], "it has shown no progress")
        try:
            for node in 1, 2:
                self.cluster.pause(node)
            self.assertFalse(select.select([r.socket], [], [], 2)[0], "it has ended without a majority")
        finally:
            for pid in pids:
                os.kill(pid, signal.SIGCONT)
        self.set_disks()
        self.assertEqual(r.reply(), "OK")
        self.eventually("no key is left", lambda: r("DBSIZE") == 0)
