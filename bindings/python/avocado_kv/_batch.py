# SPDX-License-Identifier: Apache-2.0
"""get_many and put_many of both clients."""

import contextlib
from collections.abc import Callable, Iterable, Iterator, Mapping
from ctypes import POINTER, Structure, c_char, c_void_p
from typing import TypeVar

from . import _native as native
from ._handle import Handle
from ._native import lib
from ._operations import to_bytes
from ._types import Data, Error, PartlyWritten, Status, error_of

K = TypeVar("K", bound=Data)


class _FoundItem(Structure):
    """An Item whose value is read. That of an Item would end at a zero byte."""

    _fields_ = [(field[0], POINTER(c_char)) if field[0] == "value" else field for field in native.Item._fields_]


def _failure(item: native.Item | _FoundItem) -> Error:
    return error_of(item.status, lib.avo_status_text(item.status))


def _absent(item: _FoundItem) -> bytes | None:
    if item.status != Status.NOT_FOUND:
        raise _failure(item)
    return None


class Batch:
    def __init__(self, start: Callable[..., int], wanted: list[native.Item]) -> None:
        self._start, self._pointer = start, c_void_p()
        self._wanted, self._items = wanted, (native.Item * len(wanted))(*wanted)

    @contextlib.contextmanager
    def running(self, handle: Handle) -> Iterator[Callable[[c_void_p], bool | None]]:
        """Gives the check for its end, which is to be called with the handle's lock."""
        def has_ended(_: c_void_p) -> bool | None:
            status = lib.avo_batch_wait(self._pointer, 0) if self._wanted else Status.OK
            if status == Status.BUSY:
                return None
            handle.check(status)
            self._finish()
            return True

        try:
            with handle.locked():
                c = handle.pointer()
                if self._wanted:
                    handle.check(self._start(c, self._items, len(self._items), self._pointer))
            yield has_ended
        finally:
            handle.release(lib.avo_batch_free, self._pointer)

    def _finish(self) -> None:
        raise NotImplementedError


class GetMany(Batch):
    def __init__(self, keys: Iterable[Data]) -> None:
        if isinstance(keys, str):
            raise TypeError("get_many takes a list of keys, not one key")
        super().__init__(lib.avo_mget, [native.Item(key, len(key)) for key in map(to_bytes, keys)])
        self.values: list[bytes | None] = []

    def _finish(self) -> None:
        items = (_FoundItem * len(self._items)).from_buffer(self._items)
        self.values = [item.value[:item.value_len] if not item.status else _absent(item) for item in items]


class PutMany(Batch):
    def __init__(self, values: Mapping[K, Data | None]) -> None:
        self._pairs = {to_bytes(key): None if value is None else to_bytes(value) for key, value in values.items()}
        super().__init__(lib.avo_mput, [native.Item(key, len(key), flags=native.ITEM_DELETE) if value is None else
                                        native.Item(key, len(key), value, len(value))
                                        for key, value in self._pairs.items()])

    def _finish(self) -> None:
        if failed := {key: _failure(item) for key, item in zip(self._pairs, self._items) if item.status}:
            first = next(iter(failed.values()))
            error = PartlyWritten(first.status, f"{len(failed)} of {len(self._pairs)} keys failed; the first: {first}")
            error.failed = failed
            raise error
