# SPDX-License-Identifier: Apache-2.0
"""avocado.h for ctypes."""

import ctypes
from collections.abc import Callable
from ctypes import POINTER, Structure, c_char, c_char_p, c_int, c_int64, c_size_t, c_uint32, c_uint64, c_void_p
from pathlib import Path
from typing import Any

GET, PUT, DELETE, INCR, APPEND, EXPIRE, COMMIT = 1, 2, 3, 18, 19, 22, 32
IF_VERSION, IF_VALUE = 3, 4
RETURN_OLD, KEEP_TTL, RETURN_TTL, TTL_IF_NEW, NO_VALUE = 1, 2, 4, 8, 16
ITEM_DELETE = 1
WRITE_ID_LEN = 32
SCAN_REVERSE, SCAN_VALUES = 1, 2
TXN_READ_ONLY = 1
TXN_FOR_UPDATE = 2
TXN_READ_NEAR = 16
WATCH_PREFIX, WATCH_FROM_VERSION, WATCH_KEYS_ONLY = 1, 2, 4
EVENT_ENDED = 4


def _spans(pointer: type, *names: str) -> list[tuple[str, Any]]:
    return [field for name in names for field in ((name, pointer), (f"{name}_len", c_size_t))]


class Options(Structure):
    _fields_ = [("timeout_ms", c_uint32), ("connect_ms", c_uint32), ("in_flight_max", c_uint32),
                ("coordinator", c_uint32), ("reports_only", c_uint32), ("no_wait", c_uint32),
                ("reserved", c_uint32 * 2)]


class LoginOptions(Structure):
    _fields_ = [*((name, c_char_p) for name in ("cas", "invite", "client", "policy", "software_root")),
                ("timeout_ms", c_uint32), ("client_only", c_uint32), ("reserved", c_uint32 * 8)]


class Tag(Structure):
    _fields_ = [("ts", c_uint64), ("writer", c_uint32), ("rmwc", c_uint32)]


class Request(Structure):
    _fields_ = [("op", c_int), ("when", c_int), ("flags", c_uint32), *_spans(c_char_p, "key", "value", "expect"),
                ("delta", c_int64), ("version", Tag), ("ttl_ms", c_uint64), ("id", c_char_p),
                ("reserved", c_uint64 * 7)]


class Result(Structure):
    _fields_ = [("user", c_uint64), ("op", c_int), ("status", c_int), *_spans(c_void_p, "value"),
                ("version", Tag), ("ttl_ms", c_uint64), ("reserved", c_uint64 * 4)]


class Item(Structure):
    _fields_ = [*_spans(c_char_p, "key", "value"), ("flags", c_uint32), ("status", c_int)]


class ScanOptions(Structure):
    _fields_ = [*_spans(c_char_p, "start", "end", "prefix"), ("cursor", c_char_p), ("limit", c_uint64),
                ("flags", c_uint32), ("reserved", c_uint32 * 5)]


class Entry(Structure):
    """A slice of such a pointer makes bytes in a third of the time of string_at."""

    _fields_ = _spans(POINTER(c_char), "key", "value")


class WatchOptions(Structure):
    _fields_ = [*_spans(c_char_p, "key"), ("version", Tag), ("user", c_uint64), ("flags", c_uint32), ("reserved", c_uint32 * 7)]


class Event(Structure):
    _fields_ = [("user", c_uint64), ("type", c_int), ("status", c_int), *_spans(c_void_p, "key", "value"), ("version", Tag),
                ("kind", c_int), ("reserved", c_uint32 * 7)]


# The type of the result, then those of the parameters.
_FUNCTIONS: dict[str, list[Any]] = {
    "avo_open": [c_int, c_char_p, POINTER(Options), POINTER(c_void_p), c_char_p, c_size_t],
    "avo_close": [None, c_void_p],
    "avo_last_error": [c_char_p, c_void_p],
    "avo_status_text": [c_char_p, c_int],
    "avo_ready": [c_int, c_void_p, c_int],
    "avo_generation": [c_uint64, c_void_p],
    "avo_start": [c_int, c_void_p, POINTER(Request), c_uint64],
    "avo_collect": [c_size_t, c_void_p, POINTER(Result), c_size_t, c_int],
    "avo_write_id_new": [c_int, c_void_p, c_char_p, c_size_t, c_uint32, c_char_p],
    "avo_in_flight": [c_size_t, c_void_p],
    "avo_fd": [c_int, c_void_p],
    "avo_next_ms": [c_int, c_void_p],
    "avo_mget": [c_int, c_void_p, POINTER(Item), c_size_t, POINTER(c_void_p)],
    "avo_mput": [c_int, c_void_p, POINTER(Item), c_size_t, POINTER(c_void_p)],
    "avo_batch_wait": [c_int, c_void_p, c_int],
    "avo_batch_free": [None, c_void_p],
    "avo_scan_open": [c_int, c_void_p, POINTER(ScanOptions), POINTER(c_void_p)],
    "avo_scan_next": [c_int, c_void_p, POINTER(Entry), c_int],
    "avo_scan_close": [None, c_void_p],
    "avo_txn_begin": [c_int, c_void_p, c_uint32, POINTER(c_void_p)],
    "avo_txn_request": [c_int, c_void_p, POINTER(Request), POINTER(Result)],
    "avo_txn_scan": [c_int, c_void_p, POINTER(ScanOptions), POINTER(c_void_p)],
    "avo_txn_drop_writes": [c_int, c_void_p],
    "avo_txn_restart": [c_int, c_void_p],
    "avo_txn_free": [None, c_void_p],
    "avo_txn_start_get": [c_int, c_void_p, POINTER(Request), c_uint64],
    "avo_txn_start_commit": [c_int, c_void_p, c_uint64],
    "avo_cancel": [None, c_void_p, c_uint64],
    "avo_watch": [c_int, c_void_p, POINTER(WatchOptions), POINTER(c_void_p)],
    "avo_watch_next": [c_int, c_void_p, POINTER(Event), c_int],
    "avo_watch_close": [None, c_void_p],
}
# These need the build option for logins.
_OPTIONAL: dict[str, list[Any]] = {
    "avo_login": [c_int, c_char_p, POINTER(LoginOptions), c_char_p, c_size_t],
    "avo_renewal_warning": [c_int, c_char_p, c_char_p, c_size_t],
}


def _open_library() -> ctypes.CDLL:
    """A wheel has the libraries in lib/. The loader finds each by its soname once it is loaded, so the order counts."""
    folder = Path(__file__).with_name("lib")
    if not folder.is_dir():
        return ctypes.CDLL("libavocado.so.0")
    for file in sorted(folder.glob("*.so*"), key=lambda f: (f.name.startswith("libavocado"), f.name.startswith("libcyaml"))):
        ctypes.CDLL(str(file))
    return ctypes.CDLL(str(folder / "libavocado.so.0"))


def _load(open_library: Callable[[], ctypes.CDLL]) -> ctypes.CDLL:
    try:
        library = open_library()
        for name, types in (_FUNCTIONS | {n: t for n, t in _OPTIONAL.items() if hasattr(library, n)}).items():
            function = getattr(library, name)
            function.restype, function.argtypes = types[0], types[1:]
    except (OSError, AttributeError) as error:
        raise ImportError(f"avocado_kv needs libavocado 0.8 or later, and OpenSSL 3 ({error}); install the wheel, which "
                          "carries libavocado, or name that library's folder in LD_LIBRARY_PATH") from None
    return library


lib = _load(_open_library)
# These calls keep the GIL. Giving it up for a few microseconds would make threads queue for the handle's lock.
quick = _load(lambda: ctypes.PyDLL(lib._name))
