# SPDX-License-Identifier: Apache-2.0
"""The blocking client."""

import contextlib
import os
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from ctypes import c_char_p, c_void_p, cast, create_string_buffer, string_at
from typing import Concatenate, ParamSpec, Self, TypeVar

from . import _native as native
from . import _operations as operations
from ._handle import Handle, scan_options
from ._lock import Lock
from ._native import lib
from ._operations import Operation, to_bytes, to_ms
from ._transaction import Transaction
from ._types import Data, Duration, Error, PartlyWritten, Status, error_of
from ._watch import After, Router, Watch, watch_options

P = ParamSpec("P")
T = TypeVar("T")
K = TypeVar("K", bound=Data)

# By process, because a lock that is inherited may be held by a thread that is not.
_reopening: dict[int, threading.Lock] = {}


def _method(build: Callable[P, Operation[T]]) -> Callable[Concatenate["Client", P], T]:
    def run(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return self._run(build(*args, **kwargs))
    operations.describe(run, build)
    return run


def _failure(item: native.Item) -> Error:
    return error_of(item.status, lib.avo_status_text(item.status))


class Client:
    """A connection with the cluster that `path`, a client.yaml, describes; by default $AVOCADO_CLUSTER.

    With wait=False the cluster need not be up yet. Threads may share a client, and then take turns.
    In a forked child it connects anew.
    """

    def __init__(self, path: str | os.PathLike[str] | None = None, *, timeout: Duration = 5, connect_timeout: Duration = 5,
                 wait: bool = True) -> None:
        self._opened = Handle(path, timeout, connect_timeout, wait)
        self._router = Router(self._opened)

    @property
    def _handle(self) -> Handle:
        handle = self._opened
        if handle.is_inherited:
            with _reopening.setdefault(os.getpid(), threading.Lock()):
                handle = self._opened.for_this_process()
                if handle is not self._opened:
                    self._router, self._opened = Router(handle), handle
        return handle

    def _run(self, operation: Operation[T]) -> T:
        result = native.Result()
        with self._handle as c:
            lib.avo_run(c, operation.request, result)
            return operation.finish(result, lib.avo_last_error(c))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._opened.close()

    @property
    def generation(self) -> int:
        """Rises when the cluster has lost data. Read it after an operation."""
        return self._handle.generation()

    def ready(self, timeout: Duration = 0) -> bool:
        """Whether a majority can be reached, now or within `timeout`."""
        return self._handle.ready(timeout)

    def new_write_id(self, key: Data, life: Duration = 60) -> bytes:
        """An id for one write of this key. Within `life` seconds it takes effect once, however often it is given."""
        key, made = to_bytes(key), create_string_buffer(native.WRITE_ID_LEN)
        with self._handle as c:
            self._handle.check(lib.avo_write_id_new(c, key, len(key), to_ms("life", life, 600), made))
        return made.raw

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
        yield from self._handle.scan_blocking(scan_options(prefix, start, end, reverse, values, limit), None)

    def watch(self, key: Data, *, prefix: bool = False, after: After = None, values: bool = True) -> Watch:
        """The changes of a key, beginning with what it holds unless that is `after`; or those of all keys with a prefix."""
        self._handle.connect()
        return Watch(self._router, watch_options(key, prefix, after, values), to_bytes(key))

    def lock(self, key: Data, *, ttl: Duration = 30, timeout: Duration | None = None, fence: Data | None = None) -> Lock:
        """A lock with a lease of `ttl`, awaited for up to `timeout`. Tokens are counted in `fence`, by default KEY:fence."""
        return Lock(self, key, ttl, timeout, fence)

    def transaction(self, *, read_only: bool = False, for_update: bool = False) -> Transaction:
        """For a `with` block, which tries once and may raise Conflict."""
        return Transaction(self._handle, read_only, for_update)

    def transact(self, body: Callable[[Transaction], T], *, read_only: bool = False, for_update: bool = False) -> T:
        """Calls `body` and commits, again after each conflict until the client's timeout. Returns its result."""
        return self.transaction(read_only=read_only, for_update=for_update)._run(body)

    def get_many(self, keys: Iterable[Data]) -> list[bytes | None]:
        """The value of each key, or None. It is no snapshot."""
        if isinstance(keys, str):
            raise TypeError("get_many takes a list of keys, not one key")
        with self._batch(lib.avo_mget, [native.Item(key, len(key)) for key in map(to_bytes, keys)]) as items:
            for item in items:
                if item.status not in (Status.OK, Status.NOT_FOUND):
                    raise _failure(item)
            return [string_at(i.value, i.value_len) if i.status == Status.OK else None for i in items]

    def put_many(self, values: Mapping[K, Data | None]) -> None:
        """Writes each value, or deletes its key for None. It is not atomic: see PartlyWritten."""
        pairs = {to_bytes(key): None if value is None else to_bytes(value) for key, value in values.items()}
        wanted = [native.Item(key, len(key), flags=native.ITEM_DELETE) if value is None else
                  native.Item(key, len(key), cast(c_char_p(value), c_void_p), len(value)) for key, value in pairs.items()]
        with self._batch(lib.avo_mput, wanted) as items:
            failed = {key: _failure(item) for key, item in zip(pairs, items) if item.status != Status.OK}
        if failed:
            first = next(iter(failed.values()))
            error = PartlyWritten(first.status, f"{len(failed)} of {len(pairs)} keys failed; the first: {first}")
            error.failed = failed
            raise error

    @contextlib.contextmanager
    def _batch(self, start: Callable[..., int], wanted: list[native.Item]) -> Iterator[list[native.Item]]:
        items, batch = (native.Item * len(wanted))(*wanted), c_void_p()
        self._handle.connect()
        with self._handle as c:
            try:
                if wanted:
                    self._handle.check(start(c, items, len(items), batch))
                    self._handle.check(lib.avo_batch_wait(batch, -1))
                yield list(items)
            finally:
                lib.avo_batch_free(batch)
