# SPDX-License-Identifier: Apache-2.0
"""avo_write_id_new blocks, and allows no operation beside it. So threads and tasks get their ids from a second connection."""

import threading
from collections import deque
from concurrent.futures import Future

from ._handle import Handle


class WriteIds:
    """Its thread runs only while there are requests."""

    def __init__(self, main: Handle) -> None:
        self._main = main  # Its lock guards the rest.
        self._handle: Handle | None = None
        self._requests: deque[tuple[Future[bytes], bytes, int]] = deque()
        self._thread: threading.Thread | None = None

    def request(self, key: bytes, life_ms: int) -> Future[bytes]:
        future: Future[bytes] = Future()
        with self._main.locked():
            self._main.check_open()
            self._handle = self._handle or self._main.open_another()
            self._requests.append((future, key, life_ms))
            if self._thread is None or not self._thread.is_alive():
                self._thread = threading.Thread(target=self._work, args=[self._handle], name="avocado write ids", daemon=True)
                self._thread.start()
        return future

    def close(self) -> None:
        """Follows the closing of the main handle. A running thread does it at its end."""
        if self._handle is not None and self._thread is None:
            self._handle.close()

    def _work(self, handle: Handle) -> None:
        while True:
            with self._main.locked():
                if not self._requests:
                    self._thread = None
                    break
                future, key, life_ms = self._requests.popleft()
            if future.set_running_or_notify_cancel():
                try:
                    self._main.check_open()
                    future.set_result(handle.new_write_id(key, life_ms))
                except Exception as error:
                    future.set_exception(error)
        if not self._main.is_open:
            handle.close()
