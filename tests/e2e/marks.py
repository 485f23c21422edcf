# SPDX-License-Identifier: Apache-2.0
"""The marks by which durable nodes notice an old disk."""

import contextlib
import json
import shutil
import sqlite3
import struct

from cluster import Machines


def mark_in(text, node):
    table = struct.unpack("<32I32Q", bytes.fromhex(text or "00" * 384)[:384])
    return dict(zip(table[:32], table[32:])).get(node, 0)


class MarkedMachines(Machines):
    def seen_by_node(self, witness, node):
        return mark_in((self.disk(witness) / "marks").read_text(), node)

    def seen_by_cas(self, node, folder=None):
        with contextlib.suppress(sqlite3.Error), contextlib.closing(
                sqlite3.connect(((folder or self.cas) / "cas/cas.db").as_uri() + "?immutable=1", uri=True)) as db:
            for text, in db.execute("SELECT json FROM note WHERE name = 'marks'"):
                return mark_in(json.loads(text), node)
        return 0

    def copy_disk(self, node):
        shutil.copytree(self.disk(node), self.base / "old")

    def set_back(self, node):
        shutil.rmtree(self.disk(node))
        (self.base / "old").rename(self.disk(node))
