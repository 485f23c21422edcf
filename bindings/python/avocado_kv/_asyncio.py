# SPDX-License-Identifier: Apache-2.0
"""The client for asyncio. The event loop watches avo_fd; no thread is involved."""

import asyncio
import contextlib
import itertools
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from ctypes import c_void_p
from typing import Any, Concatenate, ParamSpec, Self, TypeVar

from . import _native as native
from . import _operations as operations
from ._handle import IN_FLIGHT_MAX, Handle, Within, scan_options
from ._lock import AsyncLock
from ._native import lib
from ._operations import Operation, to_bytes, to_seconds
from ._transaction import AsyncTransaction
from ._types import Data, Duration, Error, Status, error_of
from ._watch import After, AsyncWatch, Router, watch_options

P = ParamSpec("P")
T = TypeVar("T")
Start = Callable[[c_void_p, native.Request, int], int]


def _method(build: Callable[P, Operation[T]]) -> Callable[Concatenate["AsyncClient", P], Coroutine[Any, Any, T]]:
    async def run(self: "AsyncClient", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await self._run(build(*args, **kwargs))
    operations.describe(run, build)
    return run


class AsyncClient:
    """As Client, for any number of tasks of the running event loop. It connects in the background.

    A write whose task is cancelled may still happen.
    """

    def __init__(self, path: str | os.PathLike[str] | None = None, *, timeout: Duration = 5,
                 connect_timeout: Duration = 5) -> None:
        self._attach(asyncio.get_running_loop(), Handle(path, timeout, connect_timeout, wait=False))

    def _attach(self, loop: asyncio.AbstractEventLoop, handle: Handle) -> None:
        self._loop, self._handle = loop, handle
        self._numbers = itertools.count()
        self._router = Router(handle)
        self._pending: dict[int, tuple[Operation[Any], asyncio.Future[Any]]] = {}
        self._results = (native.Result * IN_FLIGHT_MAX)()
        self._line = asyncio.Lock()  # Operations start in order, and only the first waits for room.
        self._served = asyncio.Event()
        self._timer: asyncio.TimerHandle | None = None
        with self._handle as c:
            self._fd = lib.avo_fd(c)
        self._loop.add_reader(self._fd, self._serve)
        self._schedule()

    def _follow_fork(self) -> None:
        """In a forked child the client moves to the loop that first uses it."""
        if self._handle.is_inherited and self._handle.is_open:
            self._attach(asyncio.get_running_loop(), self._handle.for_this_process())

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Writes under way raise Indeterminate, and reads Unavailable."""
        if self._handle.is_open and not self._handle.is_inherited and not self._loop.is_closed():
            self._loop.remove_reader(self._fd)
            self._cancel_timer()
            for operation, future in self._pending.values():
                status = Status.UNAVAILABLE if operation.request.op == native.GET else Status.INDETERMINATE
                if not future.done():
                    future.set_exception(error_of(status, b"the client was closed before the answer came"))
            self._pending.clear()
            self._router.end()
            self._served.set()
        self._handle.close()

    @property
    def generation(self) -> int:
        """Rises when the cluster has lost data. Read it after an operation."""
        self._follow_fork()
        return self._handle.generation()

    async def ready(self, timeout: Duration = 0) -> bool:
        """Whether a majority can be reached, now or within `timeout`."""
        self._follow_fork()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(to_seconds(timeout)):
                while not self._handle.ready(0):
                    await self._next_turn()
                self._schedule()
                self._wake()  # Our call may have made the connection that other tasks wait for.
                return True
        return False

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

    async def _scan(self, options: native.ScanOptions | None, within: Within) -> AsyncIterator[tuple[bytes, bytes]]:
        await self._connect()
        with contextlib.closing(self._handle.scan(options, 0, within)) as pairs:
            try:
                for count, pair in enumerate(pairs):
                    if pair is None:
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
        self._follow_fork()
        if asyncio.get_running_loop() is not self._loop:
            raise error_of(Status.USAGE, b"this client belongs to another event loop; open one in this loop")
        if self.generation == 0 and not await self.ready(self._handle.connect_timeout):
            with self._handle as c:
                self._handle.check(lib.avo_ready(c, 0))

    async def _connected_router(self) -> Router:
        await self._connect()
        return self._router

    async def _run(self, operation: Operation[T], start: Start = lib.avo_start) -> T:
        await self._connect()
        number = next(self._numbers)
        async with self._line:
            while not self._start(start, operation.request, number):
                await self._next_turn()
        future: asyncio.Future[T] = self._loop.create_future()
        self._pending[number] = operation, future
        self._schedule()
        return await future

    def _start(self, start: Start, request: native.Request, number: int) -> bool:
        """False: there is no room until other operations have ended."""
        with self._handle as c:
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
        if self._handle.is_open and not self._handle.is_inherited:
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
        with self._handle as c:
            ms = lib.avo_next_ms(c)
        at = self._loop.time() + ms / 1000
        if ms >= 0 and (self._timer is None or at < self._timer.when()):
            self._cancel_timer()
            self._timer = self._loop.call_at(at, self._serve)

    def _serve(self) -> None:
        self._cancel_timer()
        with self._handle as c:
            results = self._results[:lib.avo_collect(c, self._results, len(self._results), 0)]
            # avo_last_error speaks of the last failure only.
            why = {r.user: lib.avo_status_text(r.status) for r in results if r.status > Status.NOT_FOUND}
            if why:
                why[next(reversed(why))] = lib.avo_last_error(c)
            for result in results:
                operation, future = self._pending.pop(result.user)
                if not future.done():
                    try:
                        future.set_result(operation.finish(result, why.get(result.user, b"")))
                    except Error as error:
                        future.set_exception(error)
            self._router.route(c)
        self._wake()
        self._schedule()
