# SPDX-License-Identifier: Apache-2.0
"""Transactions of both clients."""

import contextlib
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from ctypes import c_void_p
from typing import TYPE_CHECKING, Self, TypeVar

from . import _native as native
from . import _operations as operations
from ._handle import Handle, scan_options
from ._native import quick
from ._operations import Operation
from ._types import Conflict, Data, Duration, Entry, Error, Status, error_of

if TYPE_CHECKING:
    from ._asyncio import AsyncClient
    from ._dispatcher import Dispatcher

T = TypeVar("T")


class _Base:
    """What never waits for the cluster. A transaction exists only inside its `with`."""

    def __init__(self, handle: Handle, read_only: bool, for_update: bool = False) -> None:
        self._handle = handle
        self._flags = (native.TXN_READ_ONLY if read_only else 0) | (native.TXN_FOR_UPDATE if for_update else 0)
        self._pointer = c_void_p()

    def put(self, key: Data, value: Data, *, ttl: Duration | None = None, keep_ttl: bool = False) -> None:
        """Writes the value at the commit, for `ttl` seconds or for ever."""
        self._request(operations.put(key, value, ttl=ttl, keep_ttl=keep_ttl))

    def delete(self, key: Data) -> None:
        """Deletes the key at the commit."""
        self._request(operations.delete(key))

    def _open(self) -> c_void_p:
        self._handle.check_process()
        if not self._pointer:
            raise error_of(Status.USAGE, b"this transaction is not open; use it inside its with block or function")
        return self._pointer

    def _request(self, operation: Operation[T]) -> T:
        result = native.Result()
        with self._handle.locked():
            c = self._handle.pointer()
            result.status = quick.avo_txn_request(self._open(), operation.request, result)
            return operation.finish(result, quick.avo_last_error(c))

    def _start(self, _: c_void_p, request: native.Request, number: int) -> int:
        if request.op == native.COMMIT:
            return int(quick.avo_txn_start_commit(self._open(), number))
        return int(quick.avo_txn_start_get(self._open(), request, number))

    def _begin(self) -> None:
        if self._pointer:
            raise error_of(Status.USAGE, b"this transaction is open already")
        with self._handle.locked():
            c = self._handle.pointer()
            self._handle.check(quick.avo_txn_begin(c, self._flags, self._pointer))

    def _restart(self) -> None:
        with self._handle.locked():
            self._handle.check_open()
            self._handle.check(quick.avo_txn_restart(self._open()))

    def _free(self) -> None:
        pointer, self._pointer = self._pointer, c_void_p()
        self._handle.release(quick.avo_txn_free, pointer)

    def _drop_writes(self) -> bool:
        """False: the transaction is spoiled, so that its reads cannot be checked."""
        with self._handle.locked():
            self._handle.check_open()
            return quick.avo_txn_drop_writes(self._open()) in (Status.OK, Status.CONFLICT)


class Transaction(_Base):
    """Commits at the end of its `with` block, unless that raises. What it has read counts only then."""

    def __init__(self, dispatcher: "Dispatcher", read_only: bool, for_update: bool = False) -> None:
        super().__init__(dispatcher.handle, read_only, for_update)
        self._dispatcher = dispatcher

    def __enter__(self) -> Self:
        self._dispatcher.connect()
        self._begin()
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        try:
            if failure is None:
                self._commit()
        finally:
            self._free()

    def get(self, key: Data) -> bytes | None:
        """The value, or None if there is no such key."""
        return self._ask(operations.get(key))

    def entry(self, key: Data) -> Entry | None:
        """The value with its version, or None if there is no such key."""
        return self._ask(operations.entry(key))

    def exists(self, key: Data) -> bool:
        """Whether there is such a key."""
        return self._ask(operations.exists(key))

    def scan(self, prefix: Data = b"", *, start: Data = b"", end: Data = b"", reverse: bool = False,
             values: bool = True, limit: int | None = None) -> Iterator[tuple[bytes, bytes]]:
        """As Client.scan. The commit fails if the part that was read has changed."""
        yield from self._dispatcher.scan(scan_options(prefix, start, end, reverse, values, limit), self._open)

    def _ask(self, operation: Operation[T]) -> T:
        return self._dispatcher.run(operation, self._start, self)

    def _restart(self) -> None:
        super()._restart()
        self._dispatcher.forget(self)

    def _free(self) -> None:
        super()._free()
        self._dispatcher.forget(self)

    def _commit(self) -> None:
        self._ask(Operation(native.Request(op=native.COMMIT), lambda _: None))

    def _attempt(self, body: Callable[[Self], T]) -> T:
        try:
            result = body(self)
        except Exception as error:
            # The body may have failed only because it read values that never stood together.
            if not isinstance(error, Error) and self._drop_writes():
                self._commit()
            raise
        self._commit()
        return result

    def _run(self, body: Callable[[Self], T]) -> T:
        self._flags = self._flags or native.TXN_READ_NEAR
        self.__enter__()
        deadline = time.monotonic() + self._handle.timeout
        try:
            while time.monotonic() < deadline:
                with contextlib.suppress(Conflict):
                    return self._attempt(body)
                self._restart()
            return self._attempt(body)
        finally:
            self._free()


class AsyncTransaction(_Base):
    """As Transaction. Reads are awaited, and may be gathered; writes are not."""

    def __init__(self, client: "AsyncClient", read_only: bool, for_update: bool = False) -> None:
        super().__init__(client._handle, read_only, for_update)
        self._client = client
        self._started: list[int] = []  # The client's numbers of what this attempt has started.

    async def __aenter__(self) -> Self:
        await self._client._connect()
        self._begin()
        return self

    async def __aexit__(self, failure: object, *_: object) -> None:
        try:
            if failure is None:
                await self._commit()
        finally:
            self._free()

    async def get(self, key: Data) -> bytes | None:
        """The value, or None if there is no such key."""
        return await self._ask(operations.get(key))

    async def entry(self, key: Data) -> Entry | None:
        """The value with its version, or None if there is no such key."""
        return await self._ask(operations.entry(key))

    async def exists(self, key: Data) -> bool:
        """Whether there is such a key."""
        return await self._ask(operations.exists(key))

    def scan(self, prefix: Data = b"", *, start: Data = b"", end: Data = b"", reverse: bool = False,
             values: bool = True, limit: int | None = None) -> AsyncIterator[tuple[bytes, bytes]]:
        """As AsyncClient.scan. The commit fails if the part that was read has changed."""
        return self._client._scan(scan_options(prefix, start, end, reverse, values, limit), self._open)

    async def _ask(self, operation: Operation[T]) -> T:
        def start(c: c_void_p, request: native.Request, number: int) -> int:
            self._started.append(number)
            return self._start(c, request, number)
        return await self._client._run(operation, start)

    def _restart(self) -> None:
        super()._restart()
        self._client._forget(self._started)

    def _free(self) -> None:
        super()._free()
        self._client._forget(self._started)

    async def _commit(self) -> None:
        while any(number in self._client._pending for number in self._started):
            await self._client._next_turn()  # Reads whose tasks were cancelled are still in flight.
        await self._ask(Operation(native.Request(op=native.COMMIT), lambda _: None))

    async def _attempt(self, body: Callable[[Self], Awaitable[T]]) -> T:
        try:
            result = await body(self)
        except Exception as error:
            if not isinstance(error, Error) and self._drop_writes():
                await self._commit()
            raise
        await self._commit()
        return result

    async def _run(self, body: Callable[[Self], Awaitable[T]]) -> T:
        self._flags = self._flags or native.TXN_READ_NEAR
        await self.__aenter__()
        deadline = time.monotonic() + self._handle.timeout
        try:
            while time.monotonic() < deadline:
                with contextlib.suppress(Conflict):
                    return await self._attempt(body)
                self._restart()
            return await self._attempt(body)
        finally:
            self._free()
