# SPDX-License-Identifier: Apache-2.0
"""Variables for OVMF that turn Secure Boot on, with one certificate as PK, KEK and db, as the module for Google sets them."""

import struct
from pathlib import Path
from uuid import UUID

GLOBAL, DATABASE = UUID("8be4df61-93ca-11d2-aa0d-00e098032b8c"), UUID("d719b2cb-3d3a-4596-a3bc-dad00e67656f")
X509 = UUID("a5c059a1-94e4-4aa7-87b5-ab155c2bf072")
FIRST_VARIABLE, START_ID, ADDED, AUTHENTICATED_AND_LASTING = 0x64, 0x55AA, 0x3F, 0x27


def variables_with(certificate):
    signatures = struct.pack("<16sIII16x", X509.bytes_le, 44 + len(certificate), 0, 16 + len(certificate)) + certificate
    records = b""
    for name, vendor in (("db", DATABASE), ("KEK", GLOBAL), ("PK", GLOBAL)):
        wide = f"{name}\0".encode("utf-16-le")
        records += struct.pack("<HBxI28xII16s", START_ID, ADDED, AUTHENTICATED_AND_LASTING, len(wide), len(signatures), vendor.bytes_le)
        records += wide + signatures
        records += b"\xff" * (-len(records) % 4)
    empty = Path("/usr/share/OVMF/OVMF_VARS_4M.fd").read_bytes()
    return empty[:FIRST_VARIABLE] + records + empty[FIRST_VARIABLE + len(records):]
