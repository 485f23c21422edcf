# SPDX-License-Identifier: Apache-2.0
"""What keeps an idle cluster cheap. `scripts/evaluate --only idle` measures it."""

import time
from pathlib import Path

from cluster import Case, Cluster


def connections_to(port):
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    return {row[1] for row in rows if row[2].endswith(f":{port:04X}") and row[3] == "01"}


class Idle(Case):
    def test_node_and_supervisor_keep_their_connections_to_the_cas(self):
        """CAS-3. Split mode has the longer way there. The supervisor has one as the owner, and one as the machine."""
        first_seen = {}

        def outlast_a_report():
            now = time.monotonic()
            return sum(now - first_seen.setdefault(local, now) > 2.5 for local in connections_to(port)) == 3

        with Cluster("--io", "ring", nodes=1, restart=True) as c:
            port = int((c.dir / "cas/address").read_text().rsplit(":", 1)[1])
            self.eventually("three connections stay", outlast_a_report, 60)
