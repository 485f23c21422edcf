# SPDX-License-Identifier: Apache-2.0
"""The blocking client."""

import os
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Concatenate, ParamSpec, Self, TypeVar

from . import _operations as operations
from ._batch import GetMany, K, PutMany
from ._dispatcher import Dispatcher
from ._handle import Handle, scan_options
from ._lock import Lock
from ._operations import Operation, to_bytes, to_ms, to_seconds
from ._transaction import Transaction
from ._types import Data, Duration
from ._watch import After, Watch, watch_options

P = ParamSpec("P")
T = TypeVar("T")

# By process, because a lock that is inherited may be held by a thread that is not.
_reopening: dict[int, threading.Lock] = {}


def _method(build: Callable[P, Operation[T]]) -> Callable[Concatenate["Client", P], T]:
    def run(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return self._run(build(*args, **kwargs))
    operations.describe(run, build)
    return run


class Client:
    """A connection with the cluster that `path`, a client.yaml, describes; by default $AVOCADO_CLUSTER.

    With wait=False the cluster need not be up yet. Threads may share a client, and do not wait for each other.
    In a forked child it connects anew.
    """

    def __init__(self, path: str | os.PathLike[str] | None = None, *, timeout: Duration = 5, connect_timeout: Duration = 5,
                 wait: bool = True) -> None:
        self._opened = Dispatcher(Handle(path, timeout, connect_timeout, wait))

    @property
    def _dispatcher(self) -> Dispatcher:
        if self._opened.handle.is_inherited:
            with _reopening.setdefault(os.getpid(), threading.Lock()):
                handle = self._opened.handle.for_this_process()
                if handle is not self._opened.handle:
                    self._opened = Dispatcher(handle)
        return self._opened

    def _run(self, operation: Operation[T]) -> T:
        return self._dispatcher.run(operation)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Operations that other threads have under way end first."""
        self._opened.close()

    @property
    def generation(self) -> int:
        """Rises when the cluster has lost data. Read it after an operation."""
        return self._dispatcher.handle.generation()

    def ready(self, timeout: Duration = 0) -> bool:
        """Whether a majority can be reached, now or within `timeout`."""
        return self._dispatcher.ready(0 if to_seconds(timeout) == 0 else to_ms("timeout", timeout, 10**6) / 1000)

    def new_write_id(self, key: Data, life: Duration = 60) -> bytes:
        """An id for one write of this key. Within `life` seconds it takes effect once, however often it is given."""
        return self._dispatcher.new_write_id(to_bytes(key), to_ms("life", life, 600))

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
             values: bool = True, limit: int | None = None) -> Iterator[tuple[bytes, bytes]]:
        """Keys from `start` to before `end` in bytewise order, with their values. It is no snapshot."""
        yield from self._dispatcher.scan(scan_options(prefix, start, end, reverse, values, limit), None)

    def watch(self, key: Data, *, prefix: bool = False, after: After = None, values: bool = True) -> Watch:
        """The changes of a key, beginning with what it holds unless that is `after`; or those of all keys with a prefix."""
        self._dispatcher.connect()
        return Watch(self._dispatcher, watch_options(key, prefix, after, values), to_bytes(key))

    def lock(self, key: Data, *, ttl: Duration = 30, timeout: Duration | None = None, fence: Data | None = None) -> Lock:
        """A lock with a lease of `ttl`, awaited for up to `timeout`. Tokens are counted in `fence`, by default KEY:fence."""
        return Lock(self, key, ttl, timeout, fence)

    def transaction(self, *, read_only: bool = False, for_update: bool = False) -> Transaction:
        """For a `with` block, which tries once and may raise Conflict."""
        return Transaction(self._dispatcher, read_only, for_update)

    def transact(self, body: Callable[[Transaction], T], *, read_only: bool = False, for_update: bool = False) -> T:
        """Calls `body` and commits, again after each conflict until the client's timeout. Returns its result."""
        return self.transaction(read_only=read_only, for_update=for_update)._run(body)

    def get_many(self, keys: Iterable[Data]) -> list[bytes | None]:
        """The value of each key, or None. It is no snapshot."""
        batch = GetMany(keys)
        self._dispatcher.run_batch(batch)
        return batch.values

    def put_many(self, values: Mapping[K, Data | None]) -> None:
        """Writes each value, or deletes its key for None. It is not atomic: see PartlyWritten."""
        self._dispatcher.run_batch(PutMany(values))
