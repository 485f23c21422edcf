# SPDX-License-Identifier: Apache-2.0
"""The client for asyncio. The event loop watches avo_fd."""

import asyncio
import contextlib
import itertools
import math
import os
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Mapping
from typing import Any, Concatenate, ParamSpec, Self, TypeVar

from . import _native as native
from . import _operations as operations
from ._batch import Batch, GetMany, K, PutMany
from ._handle import IN_FLIGHT_MAX, Handle, Start, Within, scan_options, timeout_error
from ._lock import AsyncLock
from ._native import lib
from ._operations import Operation, to_bytes, to_ms, to_seconds
from ._transaction import AsyncTransaction
from ._types import Data, Duration, Error, Status, error_of
from ._watch import After, AsyncWatch, Router, watch_options
from ._write_ids import WriteIds

P = ParamSpec("P")
T = TypeVar("T")
CLOSED_EARLY = b"the client was closed before the answer came"


def _method(build: Callable[P, Operation[T]]) -> Callable[Concatenate["AsyncClient", P], Coroutine[Any, Any, T]]:
    async def run(self: "AsyncClient", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await self._run(build(*args, **kwargs))
    operations.describe(run, build)
    return run


class AsyncClient:
    """As Client, for any number of tasks of one event loop. It connects in the background.

    It belongs to the loop in which it is made or first used, until that loop is closed.
    A write whose task is cancelled is not sent again. It may have happened already.
    """

    def __init__(self, path: str | os.PathLike[str] | None = None, *, timeout: Duration = 5,
                 connect_timeout: Duration = 5) -> None:
        self._use(Handle(path, timeout, connect_timeout, wait=False))
        with contextlib.suppress(RuntimeError):  # No loop is running.
            self._attach(asyncio.get_running_loop())

    def _use(self, handle: Handle) -> None:
        self._handle, self._router, self._write_ids = handle, Router(handle), WriteIds(handle)
        self._loop: asyncio.AbstractEventLoop | None = None
        self._numbers = itertools.count()
        self._pending: dict[int, tuple[Operation[Any], asyncio.Future[Any]]] = {}
        self._results = (native.Result * IN_FLIGHT_MAX)()
        self._answered_at = -math.inf  # When the cluster last answered an operation.

    def _attach(self, loop: asyncio.AbstractEventLoop) -> None:
        with self._handle.locked():
            c = self._handle.pointer()
            self._fd = lib.avo_fd(c)
        self._loop = loop
        self._pending.clear()
        self._line = asyncio.Lock()  # Operations start in order, and only the first waits for room.
        self._served = asyncio.Event()
        self._timer: asyncio.TimerHandle | None = None
        loop.add_reader(self._fd, self._serve)
        self._schedule()

    def _follow_fork(self) -> None:
        if self._handle.is_inherited and self._handle.is_open:
            self._use(self._handle.for_this_process())

    def _enter_loop(self) -> None:
        self._follow_fork()
        if self._loop is None or self._loop.is_closed():
            self._attach(asyncio.get_running_loop())
        elif self._loop is not asyncio.get_running_loop():
            raise error_of(Status.USAGE, b"this client belongs to another event loop; open one in this loop")

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Writes under way raise Indeterminate, and reads Unavailable."""
        if self._handle.is_open and not self._handle.is_inherited and self._loop and not self._loop.is_closed():
            self._loop.remove_reader(self._fd)
            self._cancel_timer()
            for operation, future in self._pending.values():
                status = Status.UNAVAILABLE if operation.request.op == native.GET else Status.INDETERMINATE
                if not future.done():
                    future.set_exception(error_of(status, CLOSED_EARLY))
            self._pending.clear()
            self._router.end()
            self._served.set()
        self._handle.close()
        self._write_ids.close()

    @property
    def generation(self) -> int:
        """Rises when the cluster has lost data. Read it after an operation."""
        self._follow_fork()
        return self._handle.generation()

    async def ready(self, timeout: Duration = 0) -> bool:
        """Whether a majority can be reached, now or within `timeout`."""
        self._enter_loop()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(to_seconds(timeout)):
                while not self._handle.ready():
                    await self._next_turn()
                self._schedule()
                self._wake()  # Our call may have made the connection that other tasks wait for.
                return True
        return False

    async def new_write_id(self, key: Data, life: Duration = 60) -> bytes:
        """An id for one write of this key. Within `life` seconds it takes effect once, however often it is given."""
        key, life_ms = to_bytes(key), to_ms("life", life, 600)
        await self._connect()
        future = asyncio.wrap_future(self._write_ids.request(key, life_ms))
        await self._await_in_time(future, time.monotonic(), has_begun_write=False)
        made, self._answered_at = future.result(), time.monotonic()
        return made

    get = _method(operations.get)
    entry = _method(operations.entry)
    exists = _method(operations.exists)
    put = _method(operations.put)
    swap = _method(operations.swap)
    delete = _method(operations.delete)
    pop = _method(operations.pop)
    incr = _method(operations.incr)
    append = _method(operations.append)
    expire = _method(operations.expire)
    time_to_live = _method(operations.time_to_live)

    def scan(self, prefix: Data = b"", *, start: Data = b"", end: Data = b"", reverse: bool = False,
             values: bool = True, limit: int | None = None) -> AsyncIterator[tuple[bytes, bytes]]:
        """Keys from `start` to before `end` in bytewise order, with their values. It is no snapshot."""
        return self._scan(scan_options(prefix, start, end, reverse, values, limit), None)

    def watch(self, key: Data, *, prefix: bool = False, after: After = None, values: bool = True) -> AsyncWatch:
        """The changes of a key, beginning with what it holds unless that is `after`; or those of all keys with a prefix."""
        return AsyncWatch(self._connected_router, watch_options(key, prefix, after, values), to_bytes(key))

    def lock(self, key: Data, *, ttl: Duration = 30, timeout: Duration | None = None, fence: Data | None = None) -> AsyncLock:
        """A lock with a lease of `ttl`, awaited for up to `timeout`. Tokens are counted in `fence`, by default KEY:fence."""
        return AsyncLock(self, key, ttl, timeout, fence)

    def transaction(self, *, read_only: bool = False, for_update: bool = False) -> AsyncTransaction:
        """For an `async with` block, which tries once and may raise Conflict."""
        self._follow_fork()
        return AsyncTransaction(self, read_only, for_update)

    async def transact(self, body: Callable[[AsyncTransaction], Awaitable[T]], *, read_only: bool = False,
                       for_update: bool = False) -> T:
        """Awaits `body` and commits, again after each conflict until the client's timeout. Returns its result."""
        return await self.transaction(read_only=read_only, for_update=for_update)._run(body)

    async def get_many(self, keys: Iterable[Data]) -> list[bytes | None]:
        """The value of each key, or None. It is no snapshot."""
        batch = GetMany(keys)
        await self._run_batch(batch)
        return batch.values

    async def put_many(self, values: Mapping[K, Data | None]) -> None:
        """Writes each value, or deletes its key for None. It is not atomic: see PartlyWritten."""
        await self._run_batch(PutMany(values))

    async def _scan(self, options: native.ScanOptions | None, within: Within) -> AsyncIterator[tuple[bytes, bytes]]:
        await self._connect()
        with contextlib.closing(self._handle.scan(options, within)) as pairs:
            try:
                for count, pair in enumerate(pairs):
                    if callable(pair):
                        await self._next_turn()
                        continue
                    self._schedule()
                    if count % 256 == 255:  # Pages may always be there, and other tasks must run.
                        await asyncio.sleep(0)
                    yield pair
            finally:
                if self._handle.is_open and not self._handle.is_inherited:
                    self._schedule()

    async def _connect(self) -> None:
        self._enter_loop()
        if self.generation == 0 and not await self.ready(self._handle.connect_timeout):
            with self._handle.locked():
                c = self._handle.pointer()
                self._handle.check(lib.avo_ready(c, 0))

    async def _connected_router(self) -> Router:
        await self._connect()
        return self._router

    async def _run(self, operation: Operation[T], start: Start = lib.avo_start) -> T:
        await self._connect()
        number, called_at, is_late = next(self._numbers), time.monotonic(), self._line.locked()
        async with self._line:
            while True:
                if is_late and self._time_left(called_at) <= 0:
                    raise timeout_error(has_begun_write=False)
                if self._start(start, operation.request, number):
                    break
                is_late = True
                await self._next_turn()
        future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._pending[number] = operation, future
        self._schedule()
        is_write = operation.request.op != native.GET
        try:
            if is_late:  # The library's own timeout counts from the start.
                await self._await_in_time(future, called_at, has_begun_write=is_write)
            return await future
        finally:
            if is_write and number in self._pending and self._handle.cancel(number):
                self._schedule()

    def _time_left(self, called_at: float) -> float:
        """A long queue of tasks is no failure as long as the cluster answers."""
        return max(called_at, self._answered_at) + self._handle.timeout - time.monotonic()

    async def _await_in_time(self, future: asyncio.Future[Any], called_at: float, has_begun_write: bool) -> None:
        try:
            while not future.done():
                if (left := self._time_left(called_at)) <= 0:
                    raise timeout_error(has_begun_write)
                await asyncio.wait([future], timeout=left)
        finally:
            future.cancel()

    async def _run_batch(self, batch: Batch) -> None:
        await self._connect()
        with batch.running(self._handle) as has_ended:
            while self._handle.is_open:
                try:
                    with self._handle.locked():
                        c = self._handle.pointer()
                        if has_ended(c):
                            return
                finally:
                    self._schedule()
                await self._served.wait()
        raise error_of(Status.INDETERMINATE if isinstance(batch, PutMany) else Status.UNAVAILABLE, CLOSED_EARLY)

    def _start(self, start: Start, request: native.Request, number: int) -> bool:
        """False: there is no room until other operations have ended."""
        with self._handle.locked():
            c = self._handle.pointer()
            status = start(c, request, number)
            if status == Status.BUSY or (status == Status.NO_MEMORY and self._pending):
                return False
            self._handle.check(status)
            return True

    def _forget(self, numbers: list[int]) -> None:
        """Empties the list of a transaction that was freed or restarted, for which no result will come."""
        while numbers:
            if dropped := self._pending.pop(numbers.pop(), None):
                dropped[1].cancel()
        if self._handle.is_open and not self._handle.is_inherited and self._loop:
            self._wake()
            self._schedule()

    async def _next_turn(self) -> None:
        self._schedule()
        await self._served.wait()

    def _wake(self) -> None:
        self._served.set()
        self._served.clear()

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _schedule(self) -> None:
        if self._loop is None or self._loop.is_closed():
            return
        with self._handle.locked():
            c = self._handle.pointer()
            ms = lib.avo_next_ms(c)
        at = self._loop.time() + ms / 1000
        if ms >= 0 and (self._timer is None or at < self._timer.when()):
            self._cancel_timer()
            self._timer = self._loop.call_at(at, self._serve)

    def _serve(self) -> None:
        self._cancel_timer()
        with self._handle.locked():
            c = self._handle.pointer()
            results = self._results[:lib.avo_collect(c, self._results, len(self._results), 0)]
            # avo_last_error speaks of the last failure only.
            why = {r.user: lib.avo_status_text(r.status) for r in results if r.status > Status.NOT_FOUND}
            if why:
                why[next(reversed(why))] = lib.avo_last_error(c)
            if any(r.status not in (Status.UNAVAILABLE, Status.INDETERMINATE) for r in results):
                self._answered_at = time.monotonic()
            for result in results:
                if result.user not in self._pending:  # Its task belonged to an earlier loop.
                    continue
                operation, future = self._pending.pop(result.user)
                if not future.done():
                    try:
                        future.set_result(operation.finish(result, why.get(result.user, b"")))
                    except Error as error:
                        future.set_exception(error)
            self._router.route(c)
        self._wake()
        self._schedule()
