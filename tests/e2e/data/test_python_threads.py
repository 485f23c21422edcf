# SPDX-License-Identifier: Apache-2.0
"""Threads that share a Python client, and what AsyncClient has in common with it."""

import asyncio
import contextlib
import ctypes
import importlib
import inspect
import os
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from cluster import BUILD, HANG_S, ROOT, ClusterCase

kv = None


def setUpModule():
    global kv
    ctypes.CDLL(str(BUILD / "client/libavocado.so.0"))
    sys.path.insert(0, str(ROOT / "bindings/python"))
    kv = importlib.import_module("avocado_kv")


class Sharing(ClusterCase):
    def setUp(self):
        self.pool = self.enterContext(ThreadPoolExecutor(64))
        self.store = self.enterContext(kv.Client(self.cluster.yaml, timeout=60, connect_timeout=30))

    @contextlib.contextmanager
    def outage(self):
        for node in (1, 2, 3):
            self.cluster.pause(node)
        try:
            yield
        finally:
            for node in (1, 2, 3):
                self.cluster.resume(node)

    def await_waiters(self, n):
        self.eventually(f"{n} calls wait together", lambda: len(self.store._opened._waiters) == n)

    def test_every_kind_of_call_at_once(self):
        def pay(txn):
            txn.put("ada", str(int(txn.get("ada") or 0) - 1))
            txn.put("bob", str(int(txn.get("bob") or 0) + 1))

        def work(i):
            pairs = {b"%d:%d" % (i, k): b"%d" % i for k in range(5)}
            with s.watch(f"watched:{i}", after=kv.If.ABSENT) as watch:
                s.put_many(pairs)
                self.assertEqual((dict(s.scan(f"{i}:")), s.get_many(pairs)), (pairs, list(pairs.values())))
                s.transact(pay)
                with s.lock(f"lock:{i % 8}", ttl=1000):
                    s.put(f"watched:{i}", str(i))
                self.assertEqual(next(e.value for e in watch if e.value), b"%d" % i)
            self.assertRaisesRegex(kv.Mismatch, "^put: .* does not match", s.put, "ada", "", when=kv.If.ABSENT)
            return s.incr("all", write_id=s.new_write_id("all", 600))

        s = self.store
        self.assertEqual(sorted(self.pool.map(work, range(32))), list(range(1, 33)))
        self.assertEqual(s.get_many(["ada", "bob"]), [b"-32", b"32"])

    def test_calls_wait_side_by_side_and_close_lets_them_end(self):
        s = self.store
        watch = s.watch("never", after=kv.If.ABSENT)
        with self.outage():
            watching = self.pool.submit(list, watch)
            counts = [self.pool.submit(s.incr, "closing") for _ in range(12)]
            many = self.pool.submit(s.get_many, ["never"])
            self.await_waiters(14)
            closing = self.pool.submit(s.close)
            self.assertRaisesRegex(kv.UsageError, "closed", watching.result, HANG_S)
            self.assertRaisesRegex(kv.UsageError, "closed", s.get, "k")
        self.assertEqual(sorted(count.result() for count in counts), list(range(1, 13)))
        self.assertEqual((many.result(), closing.result()), ([None], None))

    def test_a_signal_handler_can_use_the_client_and_interrupts_only_its_thread(self):
        def interrupt(*_):
            s.put("handled", "yes")
            raise KeyboardInterrupt

        def wait_behind_main_thread():
            self.await_waiters(1)
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
            return next(e.value for e in s.watch("handled") if e.value)

        s = self.store
        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, interrupt))
        watch = s.watch("never", after=kv.If.ABSENT)
        other = self.pool.submit(wait_behind_main_thread)
        self.assertRaises(KeyboardInterrupt, list, watch)
        self.assertEqual((other.result(HANG_S), s.get("handled")), (b"yes", b"yes"))

    def test_a_fork_while_another_thread_waits(self):
        s = self.store
        watch = s.watch("forked", after=kv.If.ABSENT)
        watching = self.pool.submit(lambda: next(e.value for e in watch if e.value))
        self.await_waiters(1)
        with s._opened.handle.locked():  # No thread is inside OpenSSL, whose locks a child would inherit.
            child = os.fork()
        if child == 0:
            try:
                s.put("forked", "child")
            finally:
                os._exit(0)
        self.assertEqual((watching.result(HANG_S), os.waitpid(child, 0)[1]), (b"child", 0))

    def test_queued_tasks_do_not_each_get_a_new_timeout(self):
        async def main():
            async with kv.AsyncClient(self.cluster.yaml, timeout=0.3) as a:
                self.assertTrue(await a.ready(HANG_S))
                with self.outage():
                    return await asyncio.gather(*(a.put("queued", "") for _ in range(3100)), return_exceptions=True)

        self.assertIn("no answer came within the timeout; nothing was done", set(map(str, asyncio.run(main()))))

    def test_both_clients_have_the_same_calls(self):
        def calls(kind):
            return {name: [(p.name, p.kind, p.default) for p in inspect.signature(member).parameters.values()]
                    if callable(member) else None for name, member in inspect.getmembers(kind) if name[0] != "_"}

        for name in ("Client", "Transaction", "Lock", "Watch"):
            self.assertEqual(calls(getattr(kv, name)), calls(getattr(kv, "Async" + name)))

    def test_an_async_client_is_made_outside_its_loops(self):
        async def write():
            with self.assertRaises(kv.PartlyWritten):
                await a.put_many({"": "v", "a:1": "1"})
            made, *_ = await asyncio.gather(a.new_write_id("a:2", 600), a.get("a:1"), a.put_many({}))
            return [await a.incr("a:2", write_id=made) for _ in range(2)]

        kv.AsyncClient(self.cluster.yaml).close()
        with contextlib.closing(kv.AsyncClient(self.cluster.yaml, timeout=60, connect_timeout=30)) as a:
            self.assertEqual(asyncio.run(write()), [1, 1])
            self.assertEqual(asyncio.run(a.get_many(["a:1", "a:2", "a:3"])), [b"1", b"1", None])
        self.assertRaisesRegex(kv.UsageError, "closed", asyncio.run, a.new_write_id("k"))
