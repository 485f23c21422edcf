# SPDX-License-Identifier: Apache-2.0
"""Client of Avocado, a secure replicated key-value store.

    with avocado_kv.Client("avocado-data/client.yaml") as store:
        store.put("greeting", "hello", ttl=60)
        print(store.get("greeting"))
"""

from ._asyncio import AsyncClient
from ._client import Client
from ._lock import AsyncLock, Lock
from ._login import login
from ._transaction import AsyncTransaction, Transaction
from ._types import (Conflict, Entry, Error, If, Indeterminate, LockLost, LockTimeout, Mismatch, NotFound, PartlyWritten,
                     Refused, Status, Token, Unavailable, UsageError, Version, WrongKind)
from ._watch import AsyncWatch, Event, EventType, Watch

__version__ = "0.9.0"

__all__ = ["AsyncClient", "AsyncLock", "AsyncTransaction", "AsyncWatch", "Client", "Conflict", "Entry", "Error", "Event",
           "EventType", "If", "Indeterminate", "Lock", "LockLost", "LockTimeout", "Mismatch", "NotFound", "PartlyWritten",
           "Refused", "Status", "Token", "Transaction", "Unavailable", "UsageError", "Version", "WrongKind", "Watch", "login"]
