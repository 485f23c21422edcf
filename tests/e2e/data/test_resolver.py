# SPDX-License-Identifier: Apache-2.0
"""The CAS has a child process resolve abandoned transactions (TXN-18)."""

from pathlib import Path

from cluster import USAGE, Case, Cluster, run
from orphans import abandon_transaction, expect_resolved


class Resolver(Case):
    def resolve(self, c):
        abandon_transaction(self, c)
        expect_resolved(self, c)
        pid = c.service_pid("cas")
        self.eventually("it has exited", lambda: not Path(f"/proc/{pid}/task/{pid}/children").read_text())
        self.assertNotRegex((c.dir / "log/cas.log").read_text(), "resolved|seccomp")

    def test_it_resolves_and_exits(self):
        self.expect(run("avocado-resolver", stdin=b""), USAGE, "avocado-cas starts")
        with Cluster("--workers", 2, "--io", "shm") as c:
            self.resolve(c)
