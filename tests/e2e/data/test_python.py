# SPDX-License-Identifier: Apache-2.0
"""bindings/python with real clusters."""

import asyncio
import contextlib
import ctypes
import importlib
import math
import os
import pickle
import re
import shutil
import signal
import socket
import subprocess
import sys
import tomllib
import traceback
import zipfile
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

from cluster import BUILD, HANG_S, OK, ROOT, Case, Cluster, ClusterCase
from kills import under_kills

PACKAGE = ROOT / "bindings/python"
kv = None


def setUpModule():
    global kv
    ctypes.CDLL(str(BUILD / "client/libavocado.so.0"))  # The package then finds it by its soname.
    sys.path.insert(0, str(PACKAGE))
    kv = importlib.import_module("avocado_kv")


def run(coroutine):
    return asyncio.run(asyncio.wait_for(coroutine, 2 * HANG_S))


class Calls(ClusterCase):
    def setUp(self):
        self.store = self.enterContext(kv.Client(self.cluster.yaml, timeout=30, connect_timeout=30, wait=False))

    def test_any_bytes(self):
        for value in (b"", bytes(range(256)), bytearray(100_000), memoryview(b"abc")[1:]):
            version = self.store.put(b"\0\xff", value)
            self.assertEqual(self.store.entry(b"\0\xff"), (value, version))
            self.assertEqual(self.store.get(b"\0\xff"), value)
        self.store.delete(b"\0\xff")
        self.assertEqual([self.store.get(b"\0\xff"), self.store.entry(b"\0\xff"), self.store.swap("ü", "é")], [None] * 3)
        self.assertEqual((self.store.append("ü", "!"), self.store.swap("ü", "")), (3, "é!".encode()))

    def test_conditions(self):
        s = self.store
        self.assertRaises(kv.NotFound, s.put, "c", "1", when=kv.If.PRESENT)
        first = s.put("c", "1", when=kv.If.ABSENT)
        second = s.put("c", "2", when=first)
        for stale in (first, kv.If.ABSENT, "1", b""):
            with self.assertRaises(kv.Mismatch) as caught:
                s.put("c", "3", when=stale)
            self.assertEqual(pickle.loads(pickle.dumps(caught.exception)).found, (b"2", second))
        self.assertEqual(s.incr("c", -5), -3)
        s.delete("c", when="-3")
        self.assertIsNone(s.get("c"))

    def test_keys_expire(self):
        s = self.store
        s.incr("t", ttl_if_new=1000)
        s.put("t", "v", keep_ttl=True)
        self.assertAlmostEqual(s.time_to_live("t"), 1000, delta=200)
        s.expire("t", None)
        self.assertEqual(s.time_to_live("t"), math.inf)
        s.put("t", "v", ttl=1e-9)
        self.eventually("it expires", lambda: s.get("t") is None)
        self.assertRaises(kv.NotFound, s.time_to_live, "t")

    def test_a_transaction_does_all_or_nothing(self):
        s = self.store
        with s.transaction() as t:
            t.put("x:1", "1", ttl=1000)
            t.put("x:2", b"")
            self.assertEqual((t.get("x:2"), t.get("x:3"), dict(t.scan("x:"))), (b"", None, {b"x:1": b"1", b"x:2": b""}))
            self.assertIsNone(s.get("x:1"))
            unfinished = t.scan("x:")
            next(unfinished)
        for late in (lambda: t.get("x:1"), lambda: t.put("x:1", "late"), lambda: next(unfinished)):
            self.assertRaises(kv.UsageError, late)
        with self.assertRaises(KeyError), s.transaction() as t:
            t.delete("x:1")
            raise KeyError
        with self.assertRaises(kv.Conflict), s.transaction() as t:
            t.put("x:1", str(len(list(t.scan("x:")))))
            s.put("x:3", "a phantom")
        with self.assertRaises(kv.UsageError), s.transaction(read_only=True) as t:
            t.delete("x:1")
        with self.assertRaises(kv.UsageError), s.transaction(read_only=True, for_update=True):
            pass
        self.assertEqual((s.get("x:1"), s.time_to_live("x:1") <= 1000), (b"1", True))
        with self.assertRaises(kv.UsageError), s.transaction():
            s.close()

    def test_an_exception_counts_only_if_the_reads_fit_together(self):
        def body(t):
            first = t.get("y:1")
            if first == b"old":
                self.store.put_many({"y:1": "new", "y:2": "new"})
            t.put("y:3", "never")
            raise KeyError(first, t.get("y:2"))

        self.store.put_many({"y:1": "old", "y:2": "old"})
        with self.assertRaises(KeyError) as caught:
            self.store.transact(body)
        self.assertEqual((caught.exception.args, self.store.get("y:3")), ((b"new", b"new"), None))

    def test_transactions_of_tasks(self):
        async def move(t):
            a, b = await asyncio.gather(t.get("z:a"), t.get("z:b"))
            t.put("z:a", str(int(a or 0) - 1))
            t.put("z:b", str(int(b or 0) + 1))

        async def main():
            async with kv.AsyncClient(self.cluster.yaml, timeout=50, connect_timeout=30) as s:
                cancelled, *others = (asyncio.create_task(s.transact(move, for_update=i % 2 == 1)) for i in range(21))
                while not s._pending:
                    await asyncio.sleep(0)
                cancelled.cancel()
                await asyncio.gather(*others)
                async with s.transaction(read_only=True) as t:
                    return [value async for _, value in t.scan("z:")], s._pending

        self.assertEqual(run(main()), ([b"-20", b"20"], {}))

    def test_many_keys(self):
        s, pairs = self.store, {b"m\0%04d" % i: b"\0" * (i % 7) for i in range(1000)}
        s.put_many(pairs)
        self.assertEqual(s.get_many([*pairs, "none"]), [*pairs.values(), None])
        self.assertEqual(s.get_many([]), [])
        self.assertEqual(list(s.scan(b"m\0")), list(pairs.items()))
        with self.assertRaises(kv.PartlyWritten) as caught:
            s.put_many({"": "v", b"m\x000002": None})
        self.assertEqual(list(caught.exception.failed), [b""])
        self.assertEqual(list(s.scan(start=b"m\x000001", end=b"m\x000004", reverse=True, values=False)),
                         [(b"m\x000003", b""), (b"m\x000001", b"")])

    def test_mistakes(self):
        s = self.store
        self.assertRaises(TypeError, s.put, "k", 5)
        self.assertRaises(TypeError, s.get_many, "key")
        self.assertRaises(ValueError, s.incr, "k", 2**64 + 1)
        for ttl in (0, -1, math.nan, math.inf):
            self.assertRaises(ValueError, s.put, "k", "v", ttl=ttl)
        self.assertRaisesRegex(kv.UsageError, "empty key", s.get, "")
        self.assertRaisesRegex(kv.Error, "value_max", s.put, "k", bytes(2 << 20))
        self.assertRaisesRegex(kv.UsageError, "No such file", kv.Client, self.cluster.base / "none")
        s.put_many({"k": "v", "l": "v"})
        scan = s.scan()
        next(scan)
        s.close()
        self.assertRaisesRegex(kv.UsageError, "closed", next, scan)
        self.assertRaisesRegex(kv.UsageError, "closed", s.get, "k")

    def in_child(self, body):
        if (child := os.fork()) == 0:
            try:
                signal.alarm(2 * HANG_S)
                body()
                os._exit(0)
            except BaseException:
                traceback.print_exc()
            finally:
                os._exit(1)
        self.assertEqual(os.waitpid(child, 0)[1], 0)

    def test_fork(self):
        def child():
            os.chdir("/")
            with ThreadPoolExecutor(4) as threads:
                self.assertEqual(sorted(threads.map(s.incr, ["f"] * 4)), [2, 3, 4, 5])
            self.assertEqual((s.get_many(["f"]), s.transact(lambda t: t.get("f"))), ([b"5"], b"5"))
            self.assertRaisesRegex(kv.UsageError, "fork", txn.put, "f", "100")
            self.assertRaisesRegex(kv.UsageError, "fork", next, scan)
            self.assertRaisesRegex(kv.UsageError, "closed", self.store.get, "f")
            lock.__exit__(None)
            self.in_child(lambda: s.incr("f"))

        async def main():
            async with kv.AsyncClient(self.cluster.yaml, timeout=30, connect_timeout=30) as a:
                await a.incr("f")
                self.in_child(lambda: asyncio.run(a.incr("f")))
                return await a.incr("f")

        self.store.close()
        with contextlib.chdir(self.cluster.dir):
            s = self.enterContext(kv.Client(timeout=30, connect_timeout=30))
        s.put("f", "1")
        scan = s.scan("f")
        next(scan)
        with s.lock("forked", ttl=1000) as lock, s.transaction() as txn:
            self.in_child(child)
        self.assertEqual((s.incr("f"), run(main())), (7, 10))

    def test_exists_pop_limits_and_timedelta(self):
        async def main():
            async with kv.AsyncClient(self.cluster.yaml, timeout=timedelta(seconds=30), connect_timeout=30) as a:
                async with a.transaction() as t:
                    return await a.exists("e:1"), await t.exists("e:0"), [key async for key, _ in a.scan("e:", limit=1)]

        s = self.store
        s.put_many({f"e:{i}": "" for i in range(5)})
        self.assertEqual([s.exists("e:0"), s.pop("e:0"), s.pop("e:0"), s.exists("e:0")], [True, b"", None, False])
        self.assertEqual([key for key, _ in s.scan("e:", limit=2, reverse=True)], [b"e:4", b"e:3"])
        self.assertEqual(list(s.scan("e:", limit=0)), [])
        self.assertRaises(ValueError, list, s.scan(limit=-1))
        with s.transaction() as t:
            t.put("e:9", "", ttl=timedelta(hours=1))
            self.assertEqual((t.exists("e:9"), t.exists("e:0"), len(list(t.scan("e:", limit=3)))), (True, False, 3))
        self.assertAlmostEqual(s.time_to_live("e:9"), 3600, delta=300)
        self.assertRaises(ValueError, s.put, "k", "v", ttl=timedelta())
        self.assertEqual(run(main()), (True, False, [b"e:1"]))

    def test_a_lock_excludes_and_its_tokens_rise(self):
        def work():
            with s.lock("l", ttl=1000) as lock:
                tokens.append(lock.token)
                s.put("l:n", str(int(s.get("l:n") or 0) + 1))

        async def main():
            async def work():
                async with a.lock("l", ttl=1000) as lock:
                    tokens.append(lock.token)
                    await a.put("l:n", str(int(await a.get("l:n") or 0) + 1))

            async with kv.AsyncClient(self.cluster.yaml, timeout=30, connect_timeout=30) as a:
                await asyncio.gather(*(work() for _ in range(5)), *(asyncio.to_thread(blocking) for _ in range(5)))

        s, tokens, blocking = self.store, [], work
        run(main())
        self.assertEqual((s.get("l:n"), tokens), (b"10", sorted(set(tokens))))

    def test_a_lock_that_was_lost_says_so(self):
        s = self.store
        first, second = s.lock("m", ttl=1000), s.lock("m", ttl=1000, timeout=0)
        self.assertTrue(first.acquire())
        self.assertRaises(kv.UsageError, first.acquire)
        self.assertFalse(second.acquire())
        self.assertRaises(kv.LockTimeout, second.__enter__)
        self.assertRaises(kv.UsageError, second.release)
        first.extend(0.001)
        self.eventually("the lease ends", second.acquire)
        self.assertGreater(second.token, first.token)
        self.assertRaises(kv.LockLost, first.extend)
        self.assertRaises(kv.LockLost, first.release)
        second.release()
        with self.assertRaises(kv.LockLost), first:
            s.delete("m")
        with self.assertRaises(KeyError), first:
            s.delete("m")
            raise KeyError
        s.put("m:fence", "no number")
        self.assertRaisesRegex(kv.Error, "number", first.acquire)
        self.assertFalse(s.exists("m"))

    def test_the_wheel_carries_its_libraries(self):
        folder = self.cluster.base / "wheel"
        folder.mkdir()
        subprocess.run([sys.executable, "-B", PACKAGE / "wheel_backend.py", folder], check=True, capture_output=True,
                       env={**os.environ, "AVOCADO_LIBRARY": str(BUILD / "client/libavocado.so.0")})
        with zipfile.ZipFile(next(folder.glob("*.whl"))) as wheel:
            wheel.extractall(folder)
        program = "import avocado_kv as kv; kv.Client(timeout=30).put('w', ''); print(open('/proc/self/maps').read())"
        done = subprocess.run([sys.executable, "-c", program], cwd=folder, capture_output=True,
                              env={"AVOCADO_CLUSTER": str(self.cluster.yaml)})
        mapped = re.findall(r"(?m) (/.*)/lib(?:avocado|c?yaml|jansson|IPSec_MB)[^/]*$", self.expect(done, OK).stdout.decode())
        self.assertEqual(set(mapped), {str((folder / "avocado_kv/lib").resolve())})

    def test_more_tasks_than_fit_in_flight(self):
        async def keys_of(scan):
            return [key async for key, _ in scan]

        async def main():
            async with kv.AsyncClient(self.cluster.yaml, timeout=30, connect_timeout=30) as s:
                keys = [b"a%04d" % i for i in range(2500)]
                await asyncio.gather(*(s.put(key, key) for key in keys))
                self.assertEqual(await asyncio.gather(*map(s.get, keys)), keys)
                self.assertEqual(await asyncio.gather(*(keys_of(s.scan("a")) for _ in range(3))), [keys] * 3)
                for ending in ("cancel", "close"):
                    task = asyncio.create_task(s.put("k", "v"))
                    await asyncio.sleep(0)
                    if ending == "cancel":
                        task.cancel()
                        self.assertEqual(await s.get(keys[0]), keys[0])
            with self.assertRaises(kv.Indeterminate):
                await task
        run(main())

    def test_moved_nodes_are_found_in_the_background(self):
        async def main():
            async with kv.AsyncClient(moved, connect_timeout=3) as s:
                self.assertTrue(await s.ready(HANG_S))

        closed, moved = [self.enterContext(socket.socket()) for _ in range(3)], self.cluster.dir / "moved.yaml"
        for s in closed:
            s.bind(("127.0.0.1", 0))
        text = re.sub(r"(?<=control_port: )\d+", lambda _: str(closed.pop().getsockname()[1]), self.cluster.yaml.read_text())
        moved.write_text(text + f"#@1 cas: {(self.cluster.dir / 'cas/address').read_text().strip()}\n")
        run(main())

    def test_the_package_agrees_with_the_header(self):
        native, facts = kv._native, [f"AVO_{s.name} == {s.value}" for s in kv.Status]
        for name, thing in vars(native).items():
            if isinstance(thing, int):
                facts.append(f"AVO_{name} == {thing}")
            elif hasattr(thing, "_fields_"):
                struct = "struct avo" + re.sub("([A-Z])", r"_\1", name).lower()
                facts.append(f"sizeof({struct}) == {ctypes.sizeof(thing)}")
                facts += [f"offsetof({struct}, {f}) == {getattr(thing, f).offset}" for f, _ in thing._fields_ if f != "reserved"]
        subprocess.run(["cc", "-fsyntax-only", "-include", ROOT / "client/avocado.h", "-xc", "-"], check=True, text=True,
                       input="".join(f'_Static_assert({fact}, "{fact}");\n' for fact in facts))
        native.lib.avo_version.restype = ctypes.c_char_p
        self.assertEqual(tomllib.loads((PACKAGE / "pyproject.toml").read_text())["project"]["version"],
                         native.lib.avo_version().decode())
        self.assertEqual(kv.__version__, native.lib.avo_version().decode())

    def test_the_manual_runs_and_has_right_types(self):
        program = self.cluster.base / "manual.py"
        blocks = re.findall(r"```python\n(.*?)```", (ROOT / "docs/use/python.md").read_text(), re.S)
        program.write_text("".join(blocks).replace("avocado-data", str(self.cluster.dir)))
        env = {**os.environ, "PYTHONPATH": str(PACKAGE), "MYPYPATH": str(PACKAGE), "LD_LIBRARY_PATH": str(BUILD / "client")}
        self.expect(subprocess.run([sys.executable, "-Werror", program], env=env, capture_output=True), OK, "hello")
        if shutil.which("mypy") is None:
            self.skipTest("mypy is not here")
        del env["PYTHONPATH"]
        self.expect(subprocess.run(["mypy", "--strict", "--cache-dir=/dev/null", program], env=env, capture_output=True), OK)


class Kills(Case):
    def test_threads_and_tasks_count_right(self):
        def count():
            try:
                outcomes.append(shared.incr("n"))
            except kv.Error as error:
                outcomes.append(error)

        async def count_in_tasks(s):
            outcomes.extend(await asyncio.gather(*(s.incr("n") for _ in range(8)), return_exceptions=True))

        async def main():
            loop = asyncio.get_running_loop()
            async with kv.AsyncClient(cluster.yaml, connect_timeout=30) as s:
                steps = [count, count, lambda: asyncio.run_coroutine_threadsafe(count_in_tasks(s), loop).result(HANG_S)]
                await asyncio.to_thread(under_kills, self, cluster, steps)
                total = int(await s.get("n"))
                cluster.down()
                while await s.ready():
                    await asyncio.sleep(0.01)
                return total

        outcomes = []
        with Cluster(restart=True) as cluster, kv.Client(cluster.yaml, connect_timeout=30) as shared:
            total = asyncio.run(main())
            self.eventually("the outage is seen", lambda: not shared.ready())
        self.assertEqual([o for o in outcomes if not isinstance(o, int)], [])
        self.assertEqual(sorted(outcomes), list(range(1, total + 1)))
