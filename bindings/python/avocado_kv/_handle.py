# SPDX-License-Identifier: Apache-2.0
"""Owns a struct avo_client, and keeps threads, children and late callers from misusing it."""

import logging
import os
import threading
import time
import weakref
from collections.abc import Callable, Generator, Iterator
from ctypes import c_void_p, create_string_buffer, string_at

from . import _native as native
from ._native import lib
from ._operations import to_bytes, to_ms, to_seconds
from ._types import Data, Duration, Status, error_of

IN_FLIGHT_MAX = 1024
RENEWAL_CHECK_S = 3600

# Gives the pointer of a transaction, and raises once that has ended.
Within = Callable[[], c_void_p] | None


def default_path() -> str:
    return os.environ.get("AVOCADO_CLUSTER") or ("client.yaml" if os.path.exists("client.yaml") else "avocado-data/client.yaml")


class Handle:
    """`with handle as c` gives the pointer to one thread at a time."""

    def __init__(self, path: str | os.PathLike[str] | None, timeout: Duration, connect_timeout: Duration, wait: bool) -> None:
        path = default_path() if path is None else path
        options = native.Options(timeout_ms=to_ms("timeout", timeout, 60), in_flight_max=IN_FLIGHT_MAX,
                                 connect_ms=to_ms("connect_timeout", connect_timeout, 600), no_wait=not wait)
        self._pointer, why = c_void_p(), create_string_buffer(512)
        if status := lib.avo_open(os.fsencode(path), options, self._pointer, why, len(why)):
            raise error_of(status, why.value)
        self.timeout, self.connect_timeout = to_seconds(timeout), to_seconds(connect_timeout)
        self._path = os.path.join(os.getcwd(), path) if not os.path.isabs(path) else path  # A child may change its folder.
        self._is_closed = False
        self._pid = os.getpid()
        self._lock = threading.RLock()  # The garbage collector may close a scan while we hold it.
        self._close = weakref.finalize(self, lib.avo_close, self._pointer)
        self._close.atexit = False  # A daemon thread may still be inside a call then.
        self._check_renewal()

    def _check_renewal(self) -> None:
        self._check_at, why = time.monotonic() + RENEWAL_CHECK_S, create_string_buffer(1024)
        if hasattr(lib, "avo_renewal_warning") and lib.avo_renewal_warning(os.fsencode(self._path), why, len(why)):
            logging.getLogger("avocado_kv").warning("%s", why.value.decode(errors="replace"))

    def for_this_process(self) -> "Handle":
        """After a fork a new one, because two processes must not encrypt with one key."""
        if self._is_closed or not self.is_inherited:
            return self
        self._free_copy()
        return Handle(self._path, self.timeout, self.connect_timeout, wait=False)

    def _free_copy(self) -> None:
        """A client that another thread was using at the fork may be half changed, so it is left as it is."""
        if self._lock.acquire(blocking=False):
            self._close()
        else:
            self._close.detach()

    @property
    def is_inherited(self) -> bool:
        """After a fork the lock may be held by a thread that does not exist here."""
        return os.getpid() != self._pid

    @property
    def is_open(self) -> bool:
        return not self._is_closed

    def check_process(self) -> None:
        if self.is_inherited:
            raise error_of(Status.USAGE, b"this client is closed" if self._is_closed else
                           b"this transaction or scan was begun before fork(); begin another in this process")

    def __enter__(self) -> c_void_p:
        self.check_process()
        if time.monotonic() > self._check_at:
            self._check_renewal()
        self._lock.acquire()
        if not self.is_open:
            self._lock.release()
            raise error_of(Status.USAGE, b"this client is closed")
        return self._pointer

    def __exit__(self, *_: object) -> None:
        self._lock.release()

    def close(self) -> None:
        if self.is_inherited:
            self._is_closed = True
            self._free_copy()
        else:
            with self._lock:
                self._is_closed = True
                self._close()

    def check(self, status: int) -> None:
        """Raises the failure of a call in the same `with`."""
        if status != Status.OK:
            raise error_of(status, lib.avo_last_error(self._pointer))

    def generation(self) -> int:
        with self as c:
            return int(lib.avo_generation(c))

    def connect(self) -> None:
        with self as c:
            if self.generation() == 0:
                self.check(lib.avo_ready(c, -1))

    def release(self, free: Callable[[c_void_p], None], pointer: c_void_p) -> None:
        """Frees a scan or a transaction, which may outlive the client."""
        if not self.is_inherited:
            with self._lock:
                free(pointer)

    def ready(self, timeout: Duration) -> bool:
        with self as c:
            status = lib.avo_ready(c, 0 if to_seconds(timeout) == 0 else to_ms("timeout", timeout, 10**6))
            if status == Status.UNAVAILABLE:
                return False
            self.check(status)
            return True

    def scan(self, options: native.ScanOptions | None, wait_ms: int,
             within: Within) -> Generator[tuple[bytes, bytes] | None, None, None]:
        """Yields None where nothing came within wait_ms."""
        if options is None:
            return
        scan, entry = c_void_p(), native.Entry()
        with self as c:
            self.check(lib.avo_txn_scan(within(), options, scan) if within else lib.avo_scan_open(c, options, scan))
        try:
            while True:
                with self:
                    if within:
                        within()
                    status, pair = lib.avo_scan_next(scan, entry, wait_ms), None
                    if status == Status.NOT_FOUND:
                        return
                    if status != Status.BUSY:
                        self.check(status)
                        if options.flags & native.SCAN_VALUES and not entry.value:
                            raise error_of(Status.WRONG_KIND, b"scan: the key %r holds no string; scan with values=False"
                                           % string_at(entry.key, entry.key_len))
                        pair = string_at(entry.key, entry.key_len), string_at(entry.value, entry.value_len)
                yield pair
        finally:
            self.release(lib.avo_scan_close, scan)

    def scan_blocking(self, options: native.ScanOptions | None, within: Within) -> Iterator[tuple[bytes, bytes]]:
        self.connect()
        for pair in self.scan(options, -1, within):
            if pair is not None:
                yield pair
            else:  # Pages of other scans take all the room for operations in flight.
                with self as c:
                    lib.avo_collect(c, None, 0, 1)


def scan_options(prefix: Data, start: Data, end: Data, reverse: bool, values: bool,
                 limit: int | None) -> native.ScanOptions | None:
    """None for a limit of 0, which to the library means all keys."""
    if limit is not None and not 0 <= limit < 2**64:
        raise ValueError(f"limit is {limit}; it must be None, or 0 or more")
    prefix, start, end = to_bytes(prefix), to_bytes(start), to_bytes(end)
    flags = (native.SCAN_REVERSE if reverse else 0) | (native.SCAN_VALUES if values else 0)
    options = native.ScanOptions(start, len(start), end, len(end), prefix, len(prefix), limit=limit or 0, flags=flags)
    return None if limit == 0 else options
