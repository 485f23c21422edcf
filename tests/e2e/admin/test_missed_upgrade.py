# SPDX-License-Identifier: Apache-2.0
"""A machine that comes back with programs which the policy does not name."""

from cluster import OK, UNAVAILABLE, Case, Machines, public_programs, run


class MissedUpgrade(Case):
    def test_it_is_told_why_and_joins_with_the_new_programs(self):
        with Machines("--rf", 1) as m:
            self.expect(m.start_cas(), OK)
            old = public_programs(m.base / "old")
            for name in ("avocadod", "avocado-las"):
                with open(old / name, "ab") as program:
                    program.write(b"another release")
            self.expect(run("avocado", "join", m.address, "--dir", m.folder(1), "--invite", m.cas / "invite", "--port",
                            m.ports[1], "--timeout", 50, programs=old), UNAVAILABLE, "if the cluster was upgraded")
            self.eventually("the node waits", lambda: "waiting to join" in (m.folder(1) / "log/node-1.log").read_text())
            self.expect(m.join(1), OK, "Node 1 votes")
