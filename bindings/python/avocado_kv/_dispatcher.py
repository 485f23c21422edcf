# SPDX-License-Identifier: Apache-2.0
"""Lets the threads of a Client wait for the cluster together, without holding the handle's lock.

One waiting thread, the poller, sleeps on the library's descriptor. The others sleep until some thread has their results. A
signal can interrupt the main thread while it works for others, so another thread can repeat every such step.
"""

import concurrent.futures
import contextlib
import importlib
import itertools
import math
import os
import select
import threading
import time
import weakref
from collections.abc import Callable, Iterator
from ctypes import c_void_p
from typing import Any, TypeVar

from . import _native as native
from ._batch import Batch
from ._handle import Handle, Start, Within, closed_error, timeout_error
from ._native import lib, quick
from ._operations import Operation
from ._types import Error, Status, UsageError, error_of
from ._watch import Router
from ._write_ids import WriteIds

T = TypeVar("T")

# A thread that is alone waits so long inside the library, which is quicker than poll().
ALONE_MS = 1
# Every thread looks for itself now and then, because the poller may be held up in a signal handler.
SLEEP_MIN_S, SLEEP_MAX_S = 0.05, 1.0


class _Waiter:
    def __init__(self, must_finish: bool, operation: Operation[Any] | None = None, owner: object = None) -> None:
        self.must_finish = must_finish  # Neither close() nor a signal cuts its wait short.
        self.operation, self.owner = operation, owner
        self.outcomes: list[Any] = []  # The first one counts. An Error is raised.
        self.thread, self.is_polling = threading.get_ident(), False
        self.overdue_at = 0.0  # If it has not woken by then, a signal has interrupted its thread.
        self.bell = threading.Lock()
        self.bell.acquire()


class Dispatcher:
    def __init__(self, handle: Handle) -> None:
        self.handle: Handle = handle
        self.router = Router(handle)
        self._write_ids = WriteIds(handle)
        self._numbers = itertools.count(1)
        self._waiters: dict[int, _Waiter] = {}
        self._checks: dict[_Waiter, Callable[[c_void_p], Any]] = {}
        self._poller: _Waiter | None = None
        self._result = native.Result()  # It is not delivered yet, unless its `user` is 0.
        self._last_thread = 0
        self._is_connected = False
        self._poller_bell, self._poller_ringer = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self._close_bell = weakref.finalize(self, _close_all, self._poller_bell, self._poller_ringer)
        self._close_bell.atexit = False

    def run(self, operation: Operation[T], start: Start = quick.avo_start, owner: object = None) -> T:
        """Starts the operation, and waits for its result. `owner` is its transaction."""
        self.connect(needs_majority=False)
        number, waiter = next(self._numbers), _Waiter(owner is not None or operation.request.op != native.GET, operation, owner)
        deadline, until = time.monotonic() + self.handle.timeout, math.inf
        try:
            while (in_flight := self._start(start, operation, number, waiter)) is not None:
                until = deadline  # The library's own timeout would count from the start.
                if time.monotonic() >= deadline:
                    raise timeout_error(has_begun_write=False)
                self.wait_for(lambda c: quick.avo_in_flight(c) < in_flight or None,
                              min(deadline, time.monotonic() + SLEEP_MIN_S))
            self._wait(waiter, until)
        finally:
            try:
                if not waiter.outcomes and operation.request.op != native.GET:
                    self.handle.cancel(number)
            finally:
                self._leave(number, waiter)
        if not waiter.outcomes:
            raise timeout_error(has_begun_write=operation.request.op != native.GET)
        result: T = _unwrap(waiter.outcomes[0])
        return result

    def run_batch(self, batch: Batch) -> None:
        self.connect()
        number, waiter = next(self._numbers), _Waiter(must_finish=True)
        with contextlib.ExitStack() as cleanup:
            with self.handle.locked():  # close() must find the waiter of every batch that has started.
                has_ended = cleanup.enter_context(batch.running(self.handle))
                cleanup.callback(self._leave, number, waiter)
                self._waiters[number], self._checks[waiter] = waiter, has_ended
            self._wait(waiter, math.inf)
        _unwrap(waiter.outcomes[0])

    def new_write_id(self, key: bytes, life_ms: int) -> bytes:
        def make_here(c: c_void_p) -> bytes | None:
            return None if quick.avo_in_flight(c) else self.handle.new_write_id(key, life_ms)

        self.connect(needs_majority=False)
        future = None
        if threading.active_count() > 1 or self._waiters:  # That count leaves out green threads.
            with contextlib.suppress(UsageError):  # The program may have lost access to the client's files.
                future = self._write_ids.request(key, life_ms)
        if future is None:
            if made := self.wait_for(make_here, time.monotonic() + self.handle.timeout):
                return made
        elif concurrent.futures.wait([future], self.handle.timeout).done:
            return future.result()
        else:
            future.cancel()
        raise timeout_error(has_begun_write=False)

    def wait_for(self, check: Callable[[c_void_p], T | None], until: float = math.inf, must_finish: bool = False) -> T | None:
        """Waits until `check` gives anything but None. Any thread may call that, with the lock, and more than once."""
        number, waiter = next(self._numbers), _Waiter(must_finish)
        try:
            with self.handle.locked():
                self._waiters[number], self._checks[waiter] = waiter, check
            self._wait(waiter, until)
        finally:
            self._leave(number, waiter)
        result: T | None = _unwrap(waiter.outcomes[0]) if waiter.outcomes else None
        return result

    def ready(self, seconds: float) -> bool:
        return bool(self.wait_for(lambda _: self.handle.ready() or None, time.monotonic() + seconds))

    def connect(self, needs_majority: bool = True) -> None:
        """Waits for the first contact with the cluster."""
        def is_connected(_: c_void_p) -> bool | None:
            return self.handle.ready() or (not needs_majority and self.handle.generation() != 0) or None

        if self._is_connected:
            return
        if self.handle.generation() == 0 and not self.wait_for(is_connected, time.monotonic() + self.handle.connect_timeout):
            with self.handle.locked():
                self.handle.check(lib.avo_ready(self.handle.pointer(), 0))
        self._is_connected = True

    def scan(self, options: native.ScanOptions | None, within: Within) -> Iterator[tuple[bytes, bytes]]:
        self.connect()
        for step in self.handle.scan(options, within):
            if callable(step):
                self.wait_for(step)
            else:
                self.note_library_call()
                yield step

    def note_library_call(self) -> None:
        """Follows a call that may have left work for the poller."""
        if self._poller is not None and not self.handle.is_inherited:
            with self.handle.locked():
                if self._poller is not None and quick.avo_next_ms(self.handle.raw) == 0:
                    self._wake(self._poller)

    def check_again(self) -> None:
        """Follows a change that a `check` may be waiting for."""
        if not self.handle.is_inherited:
            with self.handle.locked():
                if self._poller is not None:
                    self._wake(self._poller)

    def forget(self, owner: object) -> None:
        """The library has dropped the operations of this transaction, so no thread may wait for them."""
        if self._waiters and not self.handle.is_inherited:
            with self.handle.locked():
                for waiter in list(self._waiters.values()):
                    if waiter.owner is owner:
                        self._finish(waiter, error_of(Status.USAGE, b"another thread has ended this transaction"))
            self.note_library_call()

    def close(self) -> None:
        """Refuses new calls, and lets the operations under way end first."""
        if self.handle.is_inherited:
            self.handle.close()
            return
        with self.handle.locked():
            self.handle.refuse_calls()
            running = {number: w for number, w in self._waiters.items() if w.must_finish or w.operation}
        try:
            if running:
                self.wait_for(lambda _: all(w.outcomes or n not in self._waiters for n, w in running.items()) or None,
                              time.monotonic() + self.handle.timeout + SLEEP_MAX_S, must_finish=True)
        finally:
            with self.handle.locked():
                for number, waiter in list(self._waiters.items()):
                    self._finish(waiter, timeout_error(waiter.must_finish) if number in running else closed_error())
                self.handle.close()
                self._write_ids.close()
                if not self._waiters:
                    self._close_bell()

    def _start(self, start: Start, operation: Operation[Any], number: int, waiter: _Waiter) -> int | None:
        """If there is no room for the operation, returns how many are in flight."""
        with self.handle.locked():
            c = self.handle.pointer()
            self._waiters[number] = waiter
            status = start(c, operation.request, number)
            if status == Status.BUSY or (status == Status.NO_MEMORY and waiter.owner is None and quick.avo_in_flight(c)):
                del self._waiters[number]
                return int(quick.avo_in_flight(c))
            self.handle.check(status)
            return None

    def _wait(self, waiter: _Waiter, until: float) -> None:
        try:
            self._serve_and_sleep(waiter, until)
        except BaseException:  # A write that is left behind could overtake the thread's next one.
            if waiter.must_finish:
                self._serve_and_sleep(waiter, until)
            raise

    def _serve_and_sleep(self, waiter: _Waiter, until: float) -> None:
        began, thread = time.monotonic(), waiter.thread
        may_hold_lock, self._last_thread = waiter.operation is not None and self._last_thread == thread, thread
        while not waiter.outcomes:
            with self.handle.locked():
                c = self.handle.raw
                if not c:
                    waiter.outcomes.append(closed_error())
                if not waiter.outcomes:
                    self._serve(c, ALONE_MS if may_hold_lock and len(self._waiters) == 1 else 0)
                may_hold_lock, now = False, time.monotonic()
                if waiter.outcomes or now >= until:
                    return
                # A thread finds itself as the poller in a signal handler.
                if self._poller is None or self._poller.thread == thread or self._poller.overdue_at < now:
                    self._poller = waiter
                is_poller = waiter.is_polling = self._poller is waiter
                fd, due_ms = quick.avo_fd(c), quick.avo_next_ms(c)
                if due_ms == 0 and not is_poller:
                    self._wake(self._poller)
                seconds = min(max(now - began, SLEEP_MIN_S), SLEEP_MAX_S, until - now)
                waiter.overdue_at = now + seconds + SLEEP_MIN_S
            if is_poller:
                self._poll(fd, seconds * 1000 if due_ms < 0 else min(seconds * 1000, due_ms))
                waiter.is_polling = False
            else:
                waiter.bell.acquire(timeout=seconds)

    def _poll(self, fd: int, ms: float) -> None:
        wait = _wait_with_poll if hasattr(select, "poll") else _wait_under_eventlet
        if self._poller_bell in (wait([self._poller_bell, fd], ms) if fd >= 0 else wait([self._poller_bell], min(ms, 1))):
            with contextlib.suppress(BlockingIOError):
                os.readv(self._poller_bell, [bytearray(4096)])  # Eventlet's os.read would wait if the pipe is empty.

    def _serve(self, c: c_void_p, wait_ms: int) -> None:
        """Takes one result at a time, because avo_last_error speaks only of the last."""
        while self._result.user or (lib if wait_ms else quick).avo_collect(c, self._result, 1, wait_ms):
            result, wait_ms = self._result, 0
            if (waiter := self._waiters.get(result.user)) and waiter.operation:
                try:
                    self._finish(waiter, waiter.operation.finish(result, quick.avo_last_error(c) if result.status else b""))
                except Error as error:
                    self._finish(waiter, error)
            self._result = native.Result()
            if len(self._waiters) == 1 and waiter:
                break
        if self.router.mailboxes:
            self.router.route(c)
        for waiter, check in list(self._checks.items()):
            try:
                if not waiter.outcomes and (outcome := check(c)) is not None:
                    self._finish(waiter, outcome)
            except Error as error:
                self._finish(waiter, error)

    def _finish(self, waiter: _Waiter, outcome: object) -> None:
        waiter.outcomes.append(outcome)
        self._wake(waiter)

    def _wake(self, waiter: _Waiter) -> None:
        if waiter.is_polling and self._close_bell.alive:
            waiter.is_polling = False
            os.write(self._poller_ringer, b"!")
        elif waiter.bell.locked():
            waiter.bell.release()

    def _leave(self, number: int, waiter: _Waiter) -> None:
        """Makes sure that one of the remaining threads polls."""
        self._waiters.pop(number, None)  # This comes first, because a signal can interrupt the wait for the lock.
        self._checks.pop(waiter, None)
        with self.handle.locked():
            if self._poller is waiter or self._poller is None:
                self._poller = None
                for other in list(self._waiters.values()):
                    if not other.outcomes and other.overdue_at > time.monotonic():
                        self._wake(other)
                        break
            elif quick.avo_next_ms(self.handle.raw) == 0:
                self._wake(self._poller)
            if not self.handle.raw and not self._waiters:
                self._close_bell()


def _wait_with_poll(descriptors: list[int], ms: float) -> list[int]:
    """Returns the descriptors that are readable."""
    poll = select.poll()
    for fd in descriptors:
        poll.register(fd, select.POLLIN)
    return [fd for fd, events in poll.poll(ms) if events == select.POLLIN]


def _wait_under_eventlet(descriptors: list[int], ms: float) -> list[int]:
    """The same where eventlet has removed select.poll.

    Its select.select wakes a green thread twice if two descriptors are ready, and refuses one that an overdue poller still
    waits for. So this waits for a single descriptor of its own.
    """
    try:
        with importlib.import_module("eventlet.patcher").original("select").epoll() as epoll:
            for fd in descriptors:
                epoll.register(fd, select.POLLIN)
            select.select([epoll], [], [], ms / 1000)
            return [fd for fd, _ in epoll.poll(0)]
    except OSError:  # The process has no free descriptor, or the client has just been closed.
        time.sleep(min(ms, 1) / 1000)
        return []


def _close_all(*descriptors: int) -> None:
    for fd in descriptors:
        os.close(fd)


def _unwrap(outcome: Any) -> Any:
    if isinstance(outcome, Error):
        raise outcome
    return outcome
