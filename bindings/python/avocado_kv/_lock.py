# SPDX-License-Identifier: Apache-2.0
"""Locks with a lease and a fencing token, for both clients. docs/use/locks.md has the protocol."""

import asyncio
import contextlib
import math
import os
import random
import time
from collections.abc import Callable, Generator
from typing import TYPE_CHECKING, Any, Self, TypeVar

from . import _operations as operations
from ._operations import Operation, to_bytes, to_ms, to_seconds
from ._types import (Data, Duration, Entry, Error, If, Indeterminate, LockLost, LockTimeout, Mismatch, NotFound, Status, Token,
                     error_of)

if TYPE_CHECKING:
    from ._asyncio import AsyncClient
    from ._client import Client

T = TypeVar("T")
# Yields an operation, and gets its result or its error; or yields seconds to sleep.
Steps = Generator[Operation[Any] | float, Any, T]

PAUSE_FIRST, PAUSE_MAX = 0.002, 0.1


class _Base:
    """The protocol without its input and output."""

    def __init__(self, client: "Client | AsyncClient", key: Data, ttl: Duration, timeout: Duration | None,
                 fence: Data | None) -> None:
        to_ms("ttl", ttl, 10**15)
        self._timeout = math.inf if timeout is None else to_seconds(timeout)
        if not self._timeout >= 0:
            raise ValueError(f"timeout is {timeout}; it must be None, or 0 or more seconds")
        self._key, self._ttl = to_bytes(key), ttl
        self._generation: Callable[[], int] = lambda: client.generation
        self._fence = self._key + b":fence" if fence is None else to_bytes(fence)
        if self._fence == self._key:
            raise ValueError("fence must be another key than the lock")
        self._holder = b""
        self._token: Token | None = None
        self._pid = 0

    @property
    def token(self) -> Token:
        """Greater than that of every earlier holder. What the lock protects must refuse lower ones than it has seen."""
        if self._token is None or not self._is_acquired:
            raise error_of(Status.USAGE, b"this lock has not been acquired by this object in this process")
        return self._token

    @property
    def _is_acquired(self) -> bool:
        """A forked child does not hold the lock of its parent."""
        return self._token is not None and self._pid == os.getpid()

    def _try(self, holder: bytes) -> Steps[Token | None]:
        try:
            version = yield operations.put(self._key, holder, when=If.ABSENT, ttl=self._ttl)
        except Mismatch as mismatch:  # Our own value is that of an earlier attempt.
            if mismatch.found.value != holder:
                return None
            version = mismatch.found.version
        generation = self._generation()
        count = yield operations.incr(self._fence)
        # The count is in order only if we held the lock all the time while we drew it.
        still = yield operations.entry(self._key)
        return Token(generation, count) if still == Entry(holder, version) and generation == self._generation() else None

    def _acquire(self) -> Steps[bool]:
        if self._is_acquired:
            raise error_of(Status.USAGE, b"this lock is acquired already; each holder needs an object of its own")
        holder, deadline, pause = os.urandom(16).hex().encode(), time.monotonic() + self._timeout, PAUSE_FIRST
        while True:
            try:
                token = yield from self._try(holder)
            except Error as error:
                if isinstance(error, Indeterminate) and time.monotonic() < deadline:
                    continue
                with contextlib.suppress(Error):  # Else others wait for the lease to end.
                    yield operations.delete(self._key, when=holder)
                raise
            if token is not None:
                self._holder, self._token, self._pid = holder, token, os.getpid()
                return True
            if (left := deadline - time.monotonic()) <= 0:
                return False
            yield min(left, random.SystemRandom().uniform(pause / 2, pause))
            pause = min(2 * pause, PAUSE_MAX)

    def _as_holder(self, operation: Operation[Any]) -> Steps[None]:
        token = self.token
        try:
            yield operation
        except (Mismatch, NotFound) as error:
            raise LockLost(error.status, f"the lock {self._key!r} with token {tuple(token)} is not held any more: its lease "
                                         "has ended, or it was deleted; give a longer ttl, or extend it") from None

    def _extend(self, ttl: Duration | None) -> Steps[None]:
        return self._as_holder(operations.expire(self._key, self._ttl if ttl is None else ttl, when=self._holder))

    def _release(self) -> Steps[None]:
        try:
            yield from self._as_holder(operations.delete(self._key, when=self._holder))
        finally:
            self._token = None

    def _enter(self) -> Steps[Self]:
        if not (yield from self._acquire()):
            raise LockTimeout(Status.BUSY, f"the lock {self._key!r} was not free within {self._timeout} seconds")
        return self

    def _exit(self, failure: object) -> Steps[None]:
        try:
            if self._is_acquired:
                yield from self._release()
        except Error:
            if failure is None:  # The exception of the block says more.
                raise


class Lock(_Base):
    """One holder's side of a lock. It is not reentrant. A `with` block raises LockTimeout, and at its end LockLost."""

    def __init__(self, client: "Client", key: Data, ttl: Duration, timeout: Duration | None, fence: Data | None) -> None:
        super().__init__(client, key, ttl, timeout, fence)
        self._client = client

    def __enter__(self) -> Self:
        return self._drive(self._enter())

    def __exit__(self, failure: object, *_: object) -> None:
        self._drive(self._exit(failure))

    def acquire(self) -> bool:
        """False: another held it until the timeout."""
        return self._drive(self._acquire())

    def extend(self, ttl: Duration | None = None) -> None:
        """Lets the lease end `ttl` from now, by default the lock's own. Raises LockLost."""
        self._drive(self._extend(ttl))

    def release(self) -> None:
        """Raises LockLost, and then leaves the next holder's lock alone."""
        self._drive(self._release())

    def _drive(self, steps: Steps[T]) -> T:
        try:
            step = next(steps)
            while True:
                if not isinstance(step, Operation):
                    time.sleep(step)
                    step = next(steps)
                    continue
                try:
                    result = self._client._run(step)
                except Error as error:
                    step = steps.throw(error)
                else:
                    step = steps.send(result)
        except StopIteration as end:
            value: T = end.value
            return value


class AsyncLock(_Base):
    """As Lock. If a task is cancelled while it acquires, others may have to wait for the lease to end."""

    def __init__(self, client: "AsyncClient", key: Data, ttl: Duration, timeout: Duration | None, fence: Data | None) -> None:
        super().__init__(client, key, ttl, timeout, fence)
        self._client = client

    async def __aenter__(self) -> Self:
        return await self._drive(self._enter())

    async def __aexit__(self, failure: object, *_: object) -> None:
        await self._drive(self._exit(failure))

    async def acquire(self) -> bool:
        """False: another held it until the timeout."""
        return await self._drive(self._acquire())

    async def extend(self, ttl: Duration | None = None) -> None:
        """Lets the lease end `ttl` from now, by default the lock's own. Raises LockLost."""
        await self._drive(self._extend(ttl))

    async def release(self) -> None:
        """Raises LockLost, and then leaves the next holder's lock alone."""
        await self._drive(self._release())

    async def _drive(self, steps: Steps[T]) -> T:
        try:
            step = next(steps)
            while True:
                try:
                    result = await (self._client._run(step) if isinstance(step, Operation) else asyncio.sleep(step))
                except Error as error:
                    step = steps.throw(error)
                else:
                    step = steps.send(result)
        except StopIteration as end:
            value: T = end.value
            return value
