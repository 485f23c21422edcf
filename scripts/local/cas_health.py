# SPDX-License-Identifier: Apache-2.0
"""Polls the health of a local cluster over one connection to its CAS.

A command needs a process and a TLS handshake for each answer, which slows down the recovery that a test waits for."""

import http.client
import json
import ssl
import threading
from pathlib import Path

TIMEOUT_S = 5


class CasHealth:
    """`folder` is that of `avocado up`."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.connection: http.client.HTTPSConnection | None = None
        self.lock = threading.Lock()

    def state(self) -> str | None:
        """For example "whole" or "degraded". None while the CAS does not answer."""
        with self.lock:
            for _ in range(2):  # The CAS may have closed an idle connection, or have restarted.
                try:
                    return self.ask()
                except (OSError, http.client.HTTPException, ValueError):
                    self.close()
        return None

    def ask(self) -> str | None:
        if self.connection is None:
            host, port = (self.folder / "cas/address").read_text().strip().rsplit(":", 1)
            context = ssl.create_default_context(cafile=self.folder / "ca/ca.crt")
            context.check_hostname = False  # This CAS has no host name.
            self.connection = http.client.HTTPSConnection(host, int(port), timeout=TIMEOUT_S, context=context)
        self.connection.request("GET", "/v1/health", headers={"Connection": "keep-alive"})
        state: str | None = json.loads(self.connection.getresponse().read()).get("state")
        return state

    def close(self) -> None:
        if self.connection is not None:
            self.connection.close()
            self.connection = None
