# SPDX-License-Identifier: Apache-2.0
"""Makes the files that a client opens."""

import os
from ctypes import create_string_buffer
from pathlib import Path

from . import _native as native
from ._operations import to_ms
from ._types import Duration, Status, error_of


def login(cas: str, invite: str | None, path: str | os.PathLike[str] = "client.yaml", *, client: str | None = None,
          policy: str | None = None, software_root: str | None = None, timeout: Duration = 10,
          client_only: bool = False) -> Path:
    """Redeems the invite at `cas` (HOST:PORT), and writes `path` with key and certificates beside it. Returns the path.

    A login that is there already is only checked. `policy` is YAML that the evidence of the CAS must meet, and
    `software_root` a certificate in PEM that accepts software evidence. All but `path` are texts, not files.
    No TLS server can use a new certificate. `client_only` also renews an existing one that a server could use.
    """
    if not hasattr(native.lib, "avo_login"):
        raise error_of(Status.USAGE, b"this libavocado was built without avo_login; build it with -Dlogin=true")
    given = cas, invite and invite.strip(), client, policy, software_root
    texts = [None if text is None else text.encode() for text in given]
    if any(b"\0" in text for text in [os.fsencode(path), *texts] if text):
        raise ValueError("an argument of login holds a zero byte")
    options = native.LoginOptions(*texts, to_ms("timeout", timeout, 600), bool(client_only))
    why = create_string_buffer(512)
    if status := native.lib.avo_login(os.fsencode(path), options, why, len(why)):
        raise error_of(status, why.value)
    return Path(path)
