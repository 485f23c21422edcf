# SPDX-License-Identifier: Apache-2.0
"""Watches. The library has one stream of events for a client, which is sorted here by watch."""

import asyncio
import contextlib
import enum
import itertools
import time
import weakref
from collections import OrderedDict
from collections.abc import Awaitable, Callable
from ctypes import c_void_p, string_at
from typing import TYPE_CHECKING, Literal, NamedTuple, Self

from . import _native as native
from ._handle import Handle
from ._native import lib, quick
from ._operations import to_bytes, to_seconds
from ._types import Data, Duration, Error, If, Status, Version, error_of

if TYPE_CHECKING:
    from ._dispatcher import Dispatcher

PENDING_MAX = 16384  # Keys of one prefix whose events wait here; then they give way to RESCAN.
EVENTS_PER_TURN = 256

After = Version | Literal[If.ABSENT] | None


class EventType(enum.Enum):
    CHANGED = 1
    RESCAN = 2  # Earlier changes under the prefix may have no event; scan it now.
    INTERRUPTED = 3  # No majority answers, so events are late.


class Event(NamedTuple):
    """`version` is None if the key is absent, and `value` also if it holds a Redis object. With values=False both are."""

    type: EventType
    key: bytes
    value: bytes | None = None
    version: Version | None = None


def watch_options(key: Data, prefix: bool, after: After, values: bool) -> native.WatchOptions:
    if not (after is None or after is If.ABSENT or isinstance(after, Version)):
        raise TypeError(f"after is {after!r}; it must be a Version, If.ABSENT or None")
    key = to_bytes(key)
    flags = ((native.WATCH_PREFIX if prefix else 0) | (0 if after is None else native.WATCH_FROM_VERSION) |
             (0 if values else native.WATCH_KEYS_ONLY))
    return native.WatchOptions(key, len(key), native.Tag(*after) if isinstance(after, Version) else native.Tag(), flags=flags)


class Mailbox:
    """The events of one watch that were not taken yet: the latest of each key, and the last of each other type."""

    def __init__(self, key: bytes) -> None:
        self._key = key
        self._pending: OrderedDict[bytes | EventType, Event | Error] = OrderedDict()
        self.failure: Error | None = None
        self.on_event: Callable[[], None] = lambda: None

    def put(self, name: bytes | EventType, event: Event | Error) -> None:
        if len(self._pending) >= PENDING_MAX:
            name, event = EventType.RESCAN, Event(EventType.RESCAN, self._key)
        if name is EventType.RESCAN:
            self._pending.clear()
        self._pending[name] = event
        self._pending.move_to_end(name)
        self.on_event()

    def fail(self, error: Error) -> None:
        self.failure = error
        self.on_event()

    @property
    def has_event(self) -> bool:
        return bool(self._pending) or self.failure is not None

    def take(self) -> Event | None:
        event = self._pending.popitem(last=False)[1] if self._pending else self.failure
        if isinstance(event, Error):
            raise event
        return event


def _deliver(c: c_void_p, e: native.Event, mailbox: Mailbox) -> None:
    key = string_at(e.key, e.key_len)
    if e.type == native.EVENT_ENDED:
        mailbox.fail(error_of(e.status, lib.avo_last_error(c)))
    elif e.type != EventType.CHANGED.value:
        mailbox.put(EventType(e.type), Event(EventType(e.type), key))
    elif e.status == Status.INTEGRITY:
        mailbox.put(key, error_of(e.status, lib.avo_last_error(c)))
    else:
        version = Version(e.version.ts, e.version.writer, e.version.rmwc)
        value = None if e.value is None else string_at(e.value, e.value_len)
        mailbox.put(key, Event(EventType.CHANGED, key, value, version if any(version) else None))


class Router:
    """The watches of one client. Its methods are called with the handle's lock."""

    def __init__(self, handle: Handle) -> None:
        self.handle = handle
        self.mailboxes: dict[int, Mailbox] = {}
        self._event = native.Event()  # It is not in its mailbox yet, unless its type is 0.
        self._numbers = itertools.count(1)

    def open(self, c: c_void_p, options: native.WatchOptions, mailbox: Mailbox) -> Callable[[], None]:
        """Returns what closes it."""
        watcher, number = c_void_p(), next(self._numbers)
        options.user = number
        self.handle.check(lib.avo_watch(c, options, watcher))
        self.mailboxes[number] = mailbox

        def close() -> None:
            self.handle.release(lib.avo_watch_close, watcher)
            self.mailboxes.pop(number)
        return close

    def route(self, c: c_void_p) -> None:
        """If a signal interrupts this, the next call goes on with the same event."""
        for _ in range(EVENTS_PER_TURN):
            if not self.mailboxes or not (self._event.type or quick.avo_watch_next(c, self._event, 0) == Status.OK):
                return
            if mailbox := self.mailboxes.get(self._event.user):  # The garbage collector may just have closed it.
                _deliver(c, self._event, mailbox)
            self._event = native.Event()

    def end(self) -> None:
        for mailbox in list(self.mailboxes.values()):
            mailbox.fail(error_of(Status.USAGE, b"this client is closed"))


class _Base:
    def __init__(self, options: native.WatchOptions, key: bytes) -> None:
        self._options, self._mailbox = options, Mailbox(key)
        self._is_closed = False
        self._close: Callable[[], object] | None = None

    def _open(self, router: Router) -> None:
        with router.handle.locked():
            c = router.handle.pointer()
            finalizer = weakref.finalize(self, router.open(c, self._options, self._mailbox))
            finalizer.atexit = False
            self._close = finalizer
            router.route(c)

    def close(self) -> None:
        """Ends the watch, and any loop over it."""
        self._is_closed = True
        if self._close is not None:
            self._close()
        self._mailbox.on_event()


class Watch(_Base):
    """The events of Client.watch. Iterating waits for the next one."""

    def __init__(self, dispatcher: "Dispatcher", options: native.WatchOptions, key: bytes) -> None:
        super().__init__(options, key)
        self._dispatcher = dispatcher
        self._open(dispatcher.router)
        dispatcher.check_again()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Event:
        if (event := self.next()) is None:
            raise StopIteration
        return event

    def next(self, timeout: Duration | None = None) -> Event | None:
        """None if nothing came within `timeout`, or the watch is closed. Other threads can use the client meanwhile."""
        def has_news(_: c_void_p) -> bool | None:
            handle.check_open()
            return self._is_closed or self._mailbox.has_event or None

        handle = self._dispatcher.handle
        until = time.monotonic() + (float("inf") if timeout is None else to_seconds(timeout))
        while not self._is_closed:
            with handle.locked():
                handle.check_open()
                if (event := self._mailbox.take()) is not None:
                    return event
            if not self._dispatcher.wait_for(has_news, until):
                break
        return None

    def close(self) -> None:
        """Ends the watch, and any loop over it."""
        super().close()
        self._dispatcher.check_again()


class AsyncWatch(_Base):
    """The events of AsyncClient.watch. It begins with `async with`, or when it is first awaited."""

    def __init__(self, connect: Callable[[], Awaitable[Router]], options: native.WatchOptions, key: bytes) -> None:
        super().__init__(options, key)
        self._connect = connect
        self._woken = asyncio.Event()
        self._mailbox.on_event = self._woken.set

    async def __aenter__(self) -> Self:
        if self._close is None:
            router = await self._connect()
            if self._close is None and not self._is_closed:
                self._open(router)
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Event:
        if (event := await self.next()) is None:
            raise StopAsyncIteration
        return event

    async def next(self, timeout: Duration | None = None) -> Event | None:
        """None if nothing came within `timeout`, or the watch is closed. No event is lost if the task is cancelled."""
        await self.__aenter__()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(None if timeout is None else to_seconds(timeout)):
                while not self._is_closed:
                    if (event := self._mailbox.take()) is not None:
                        return event
                    self._woken.clear()
                    await self._woken.wait()
        return None
