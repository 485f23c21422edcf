# SPDX-License-Identifier: Apache-2.0
"""Client of Avocado, a secure replicated key-value store. It needs libavocado.

    with avocado_kv.Client("avocado-data/client.yaml") as store:
        store.put("greeting", "hello", ttl=60)
        print(store.get("greeting"))
"""

from ._asyncio import AsyncClient
from ._client import Client
from ._transaction import AsyncTransaction, Transaction
from ._types import (Conflict, Entry, Error, If, Indeterminate, Mismatch, NotFound, PartlyWritten, Refused, Status,
                     Unavailable, UsageError, Version)

__all__ = ["AsyncClient", "AsyncTransaction", "Client", "Conflict", "Entry", "Error", "If", "Indeterminate", "Mismatch",
           "NotFound", "PartlyWritten", "Refused", "Status", "Transaction", "Unavailable", "UsageError", "Version"]
