# SPDX-License-Identifier: Apache-2.0
"""Owns a struct avo_client, and keeps threads, children and late callers from misusing it."""

import logging
import os
import threading
import time
import weakref
from collections.abc import Callable, Generator
from contextlib import AbstractContextManager
from ctypes import byref, c_void_p, create_string_buffer

from . import _native as native
from ._native import lib, quick
from ._operations import to_bytes, to_ms, to_seconds
from ._types import Data, Duration, Error, Status, error_of

IN_FLIGHT_MAX = 1024
RENEWAL_CHECK_S = 3600

# Gives the pointer of a transaction, and raises once that has ended.
Within = Callable[[], c_void_p] | None
Start = Callable[[c_void_p, native.Request, int], int]


def default_path() -> str:
    return os.environ.get("AVOCADO_CLUSTER") or ("client.yaml" if os.path.exists("client.yaml") else "avocado-data/client.yaml")


def closed_error() -> Error:
    return error_of(Status.USAGE, b"this client is closed")


def timeout_error(has_begun_write: bool) -> Error:
    if has_begun_write:
        return error_of(Status.INDETERMINATE, b"no answer came within the timeout; the write may still happen")
    return error_of(Status.UNAVAILABLE, b"no answer came within the timeout; nothing was done")


def _free_and_clear(free: Callable[[c_void_p], None], pointer: c_void_p) -> None:
    """Code that a signal handler has interrupted may still use the pointer. The library refuses NULL."""
    address, pointer.value = pointer.value, None
    free(c_void_p(address))


class Handle:
    """Calls of the library stand within `with handle.locked()`. `raw` is NULL once the client is freed."""

    def __init__(self, path: str | os.PathLike[str] | None, timeout: Duration, connect_timeout: Duration, wait: bool) -> None:
        path = default_path() if path is None else path
        options = native.Options(timeout_ms=to_ms("timeout", timeout, 60), in_flight_max=IN_FLIGHT_MAX,
                                 connect_ms=to_ms("connect_timeout", connect_timeout, 600), no_wait=not wait)
        self.raw, why = c_void_p(), create_string_buffer(512)
        if status := lib.avo_open(os.fsencode(path), options, self.raw, why, len(why)):
            raise error_of(status, why.value)
        self.timeout, self.connect_timeout = to_seconds(timeout), to_seconds(connect_timeout)
        self._path = os.path.join(os.getcwd(), path) if not os.path.isabs(path) else path  # A child may change its folder.
        self._is_closed = False
        self._pid = os.getpid()
        self._lock = threading.RLock()  # The garbage collector may close a scan while we hold it.
        self._close = weakref.finalize(self, _free_and_clear, lib.avo_close, self.raw)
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
        return self.open_another()

    def open_another(self) -> "Handle":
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

    def locked(self) -> AbstractContextManager[bool]:
        """The lock itself, because a signal could interrupt a wrapper while that holds it."""
        if os.getpid() != self._pid:
            self.check_process()
        return self._lock

    def check_open(self) -> None:
        if self._is_closed:
            raise closed_error()

    def pointer(self) -> c_void_p:
        self.check_open()
        if time.monotonic() > self._check_at:
            self._check_renewal()
        return self.raw

    def refuse_calls(self) -> None:
        self._is_closed = True

    def close(self) -> None:
        self._is_closed = True
        if self.is_inherited:
            self._free_copy()
        else:
            with self._lock:
                self._close()

    def check(self, status: int) -> None:
        """Raises the failure of a call in the same `with`."""
        if status != Status.OK:
            raise error_of(status, lib.avo_last_error(self.raw))

    def generation(self) -> int:
        with self.locked():
            return int(quick.avo_generation(self.pointer()))

    def release(self, free: Callable[[c_void_p], None], pointer: c_void_p) -> None:
        """Frees a scan or a transaction, which may outlive the client."""
        if not self.is_inherited:
            with self._lock:
                _free_and_clear(free, pointer)

    def cancel(self, number: int) -> bool:
        """Stops sending a write or commit that nobody waits for. False: the client is closed, or its library is too old."""
        if self.is_inherited or not hasattr(quick, "avo_cancel"):
            return False
        with self._lock:
            if self.is_open:
                quick.avo_cancel(self.raw, number)
            return self.is_open

    def ready(self) -> bool:
        with self.locked():
            status = lib.avo_ready(self.pointer(), 0)
            if status == Status.UNAVAILABLE:
                return False
            self.check(status)
            return True

    def new_write_id(self, key: bytes, life_ms: int) -> bytes:
        made = create_string_buffer(native.WRITE_ID_LEN)
        with self.locked():
            self.check(lib.avo_write_id_new(self.pointer(), key, len(key), life_ms, made))
        return made.raw

    def scan(self, options: native.ScanOptions | None,
             within: Within) -> Generator[tuple[bytes, bytes] | Callable[[c_void_p], bool | None], None, None]:
        """Where the next key has not come yet, it yields a check that tells when to go on."""
        def fetch(_: c_void_p) -> bool | None:
            """Whether there is a further key; None: that is not known yet."""
            self.check_open()
            if within:
                within()
            if entry.key_len or not (status := quick.avo_scan_next(scan, to_entry, 0)):
                return True
            if status == Status.BUSY:
                return None
            if status != Status.NOT_FOUND:
                self.check(status)
            return False

        if options is None:
            return
        scan, entry = c_void_p(), native.Entry()
        to_entry, needs_values = byref(entry), options.flags & native.SCAN_VALUES
        with self.locked():
            c = self.pointer()
            self.check(lib.avo_txn_scan(within(), options, scan) if within else lib.avo_scan_open(c, options, scan))
        try:
            while True:
                with self.locked():
                    has_key, pair = fetch(c), None
                    if has_key is False:
                        return
                    if has_key:
                        key, value = entry.key[:entry.key_len], entry.value
                        if needs_values and not value:
                            raise error_of(Status.WRONG_KIND, b"scan: the key %r holds no string; scan with values=False" % key)
                        pair = key, value[:entry.value_len]
                        entry.key_len = 0
                yield pair or fetch
        finally:
            self.release(lib.avo_scan_close, scan)


def scan_options(prefix: Data, start: Data, end: Data, reverse: bool, values: bool,
                 limit: int | None) -> native.ScanOptions | None:
    """None for a limit of 0, which to the library means all keys."""
    if limit is not None and not 0 <= limit < 2**64:
        raise ValueError(f"limit is {limit}; it must be None, or 0 or more")
    prefix, start, end = to_bytes(prefix), to_bytes(start), to_bytes(end)
    flags = (native.SCAN_REVERSE if reverse else 0) | (native.SCAN_VALUES if values else 0)
    options = native.ScanOptions(start, len(start), end, len(end), prefix, len(prefix), limit=limit or 0, flags=flags)
    return None if limit == 0 else options
