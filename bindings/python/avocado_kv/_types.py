# SPDX-License-Identifier: Apache-2.0
"""What calls take, return and raise."""

import enum
from datetime import timedelta
from typing import NamedTuple

Data = bytes | bytearray | memoryview | str
Duration = float | timedelta  # A number counts seconds.


class Status(enum.IntEnum):
    OK = 0
    NOT_FOUND = 1
    USAGE = 2
    UNAVAILABLE = 3
    INDETERMINATE = 4
    REFUSED = 5
    INTEGRITY = 6
    TOO_BIG = 7
    ENCLAVE_MEMORY = 8
    HOST_MEMORY = 9
    BUSY = 10
    NO_MEMORY = 11
    MISMATCH = 12
    NOT_NUMBER = 13
    OVERFLOW = 14
    CONFLICT = 15
    WRONG_KIND = 16


class If(enum.Enum):
    """Conditions of a write, besides a Version and an expected value."""

    ABSENT = 1
    PRESENT = 2


class Version(NamedTuple):
    """Every write gives a key a new version."""

    ts: int
    writer: int
    rmwc: int


class Entry(NamedTuple):
    value: bytes
    version: Version


class Token(NamedTuple):
    """A fencing token. Compare it as a whole: the number begins anew when the cluster has lost data."""

    generation: int
    number: int


class Error(Exception):
    """A call failed. Nothing was done, except with Indeterminate and PartlyWritten."""

    def __init__(self, status: Status, message: str) -> None:
        super().__init__(status, message)
        self.status = status

    def __str__(self) -> str:
        return str(self.args[1])


class UsageError(Error):
    """A wrong argument or file, a client that is closed, or a transaction or scan of another process."""


class Unavailable(Error):
    """No majority of the replicas answered in time."""


class Indeterminate(Error):
    """The write may or may not have happened."""


class Refused(Error):
    """Authentication failed, or the certificate lacks a right."""


class NotFound(Error):
    """The call needs a key that does not exist."""


class Mismatch(Error):
    """The condition is not met. `found` is what the key holds."""

    found: Entry


class Conflict(Error):
    """Another write came between the reads of a transaction and its commit. Nothing was done."""


class WrongKind(Error):
    """The key holds a Redis data type, which only the gateway reads. It can be deleted or overwritten."""


class PartlyWritten(Error):
    """put_many wrote all keys but those in `failed`. Each of these has its own error."""

    failed: dict[bytes, Error]


class LockTimeout(Error):
    """Another held the lock until the timeout."""


class LockLost(Error):
    """The lock's lease has ended, so another may have held it meanwhile."""


def error_of(status: int, message: bytes) -> Error:
    kinds = {Status.USAGE: UsageError, Status.UNAVAILABLE: Unavailable, Status.INDETERMINATE: Indeterminate,
             Status.REFUSED: Refused, Status.NOT_FOUND: NotFound, Status.MISMATCH: Mismatch,
             Status.CONFLICT: Conflict, Status.WRONG_KIND: WrongKind}
    return kinds.get(Status(status), Error)(Status(status), message.decode(errors="replace"))
