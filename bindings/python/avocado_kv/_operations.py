# SPDX-License-Identifier: Apache-2.0
"""The calls on one key. Each builds a request and says how to read its result; both clients wrap them."""

import inspect
import math
from collections.abc import Callable
from ctypes import string_at
from dataclasses import dataclass
from datetime import timedelta
from typing import Generic, TypeVar

from . import _native as native
from ._types import Data, Duration, Entry, If, Mismatch, Status, Version, error_of

T = TypeVar("T")
Condition = If | Version | Data | None


def to_bytes(data: Data) -> bytes:
    if isinstance(data, str):
        return data.encode()
    if isinstance(data, (bytes, bytearray, memoryview)):
        return bytes(data)
    raise TypeError(f"keys and values are bytes or str, not {type(data).__name__}")


def to_seconds(duration: Duration) -> float:
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def to_ms(name: str, duration: Duration, most: int) -> int:
    """Rounds up, because 0 has a meaning of its own. Checks the range, because ctypes wraps silently."""
    seconds = to_seconds(duration)
    if not 0 < seconds <= most:
        raise ValueError(f"{name} is {seconds}; it must be above 0 and at most {most} seconds")
    return math.ceil(seconds * 1000)


def _value(result: native.Result) -> bytes | None:
    return None if result.value is None else string_at(result.value, result.value_len)


def _version(result: native.Result) -> Version:
    return Version(result.version.ts, result.version.writer, result.version.rmwc)


def _entry(result: native.Result) -> Entry:
    return Entry(_value(result) or b"", _version(result))


def _number(result: native.Result) -> int:
    return int(_entry(result).value)


@dataclass
class Operation(Generic[T]):
    request: native.Request
    decode: Callable[[native.Result], T]
    may_be_absent: bool = False

    def finish(self, result: native.Result, why: bytes) -> T:
        is_absent = result.status == Status.NOT_FOUND
        if result.status == Status.OK or (is_absent and self.may_be_absent):
            return self.decode(result)
        error = error_of(result.status, native.lib.avo_status_text(result.status) if is_absent else why)
        if isinstance(error, Mismatch):
            error.found = _entry(result)
        raise error


def describe(method: Callable[..., object], build: Callable[..., object]) -> None:
    """Lets help() show a client's method with the name, text and parameters of its operation."""
    parameters = inspect.signature(build).parameters.values()
    first = inspect.Parameter("self", inspect.Parameter.POSITIONAL_OR_KEYWORD)
    method.__name__, method.__doc__ = build.__name__, build.__doc__
    setattr(method, "__signature__", inspect.Signature([first, *parameters]))


def _request(op: int, key: Data, value: Data = b"", *, when: Condition = None, ttl: Duration | None = None,
             flags: int = 0, write_id: bytes | None = None) -> native.Request:
    key, value = to_bytes(key), to_bytes(value)
    request = native.Request(op=op, flags=flags, key=key, key_len=len(key), value=value, value_len=len(value))
    if write_id is not None:
        if len(write_id) != native.WRITE_ID_LEN:
            raise ValueError(f"write_id has {len(write_id)} bytes; those of new_write_id have {native.WRITE_ID_LEN}")
        request.id = bytes(write_id)
    if ttl is not None:
        request.ttl_ms = to_ms("ttl", ttl, 10**15)
    if isinstance(when, If):
        request.when = when.value
    elif isinstance(when, Version):
        request.when, request.version = native.IF_VERSION, native.Tag(*when)
    elif when is not None:
        expect = to_bytes(when)
        request.when, request.expect, request.expect_len = native.IF_VALUE, expect, len(expect)
    return request


def get(key: Data) -> Operation[bytes | None]:
    """The value, or None if there is no such key."""
    return Operation(_request(native.GET, key), _value, may_be_absent=True)


def entry(key: Data) -> Operation[Entry | None]:
    """The value with its version, or None if there is no such key."""
    return Operation(_request(native.GET, key), lambda r: _entry(r) if r.status == Status.OK else None, may_be_absent=True)


def exists(key: Data) -> Operation[bool]:
    """Whether there is such a key."""
    return Operation(_request(native.GET, key, flags=native.NO_VALUE), lambda r: bool(r.status == Status.OK),
                     may_be_absent=True)


def put(key: Data, value: Data, *, when: Condition = None, ttl: Duration | None = None,
        keep_ttl: bool = False, write_id: bytes | None = None) -> Operation[Version]:
    """Writes the value, for `ttl` seconds or for ever, and returns its version."""
    flags = native.KEEP_TTL if keep_ttl else 0
    return Operation(_request(native.PUT, key, value, when=when, write_id=write_id, ttl=ttl, flags=flags), _version)


def swap(key: Data, value: Data, *, when: Condition = None, ttl: Duration | None = None,
         write_id: bytes | None = None) -> Operation[bytes | None]:
    """Writes the value, and returns the one before or None."""
    request = _request(native.PUT, key, value, when=when, write_id=write_id, ttl=ttl, flags=native.RETURN_OLD)
    return Operation(request, _value)


def delete(key: Data, *, when: Condition = None, write_id: bytes | None = None) -> Operation[None]:
    """Deletes the key. Without a condition it need not exist."""
    return Operation(_request(native.DELETE, key, when=when, write_id=write_id), lambda _: None)


def pop(key: Data, *, write_id: bytes | None = None) -> Operation[bytes | None]:
    """Deletes the key, and returns its value or None. Of several callers, one gets the value."""
    return Operation(_request(native.DELETE, key, write_id=write_id, flags=native.RETURN_OLD), _value, may_be_absent=True)


def incr(key: Data, delta: int = 1, *, when: Condition = None, ttl_if_new: Duration | None = None,
         write_id: bytes | None = None) -> Operation[int]:
    """Adds to a decimal number, no key being 0, and returns the sum."""
    if not -2**63 <= delta < 2**63:
        raise ValueError(f"delta is {delta}, which does not fit 64 bits")
    request = _request(native.INCR, key, when=when, write_id=write_id, ttl=ttl_if_new,
                       flags=native.TTL_IF_NEW if ttl_if_new else 0)
    request.delta = delta
    return Operation(request, _number)


def append(key: Data, value: Data, *, when: Condition = None, write_id: bytes | None = None) -> Operation[int]:
    """Writes behind the present value, and returns the new length."""
    return Operation(_request(native.APPEND, key, value, when=when, write_id=write_id), _number)


def expire(key: Data, ttl: Duration | None, *, when: Condition = None,
           write_id: bytes | None = None) -> Operation[Version]:
    """Lets the key live for `ttl` seconds from now, or with None for ever. Returns its new version."""
    return Operation(_request(native.EXPIRE, key, when=when, write_id=write_id, ttl=ttl), _version)


def time_to_live(key: Data) -> Operation[float]:
    """The seconds that the key has left, or math.inf."""
    return Operation(_request(native.GET, key, flags=native.RETURN_TTL | native.NO_VALUE),
                     lambda r: r.ttl_ms / 1000 or math.inf)
