# SPDX-License-Identifier: Apache-2.0
"""A planned stop of a gateway leaves no gap in the access log. LOG-7"""

import json
import re
import socket

from admin.test_cluster_gateways import GatewayCase
from cluster import HANG_S, OK, Cluster, Machines, free_ports, run
from gateway import Connection, request


class PlannedStops(GatewayCase):
    def turn_on(self, folder):
        shown = self.expect(run("avocado", "policy", "show", "--dir", folder), OK).stdout.decode()
        path = folder.parent / "next.yaml"
        path.write_text(re.sub(r"(?m)^policy: (\d+)", lambda m: f"policy: {int(m[1]) + 1}", shown) + "access_log: {size: 2MiB}\n")
        self.expect(run("avocado", "policy", "set", path, "--dir", folder), OK)

    def await_starts(self, cluster, n):
        """Returns the starts, stops and gaps in the log."""
        def read():
            events = [json.loads(line)["event"] for line in cluster.avocado("audit", "--json").stdout.splitlines()]
            return events.count("start") >= n and [event for event in events if event in ("start", "stop", "gap")]

        return self.eventually(f"the log has {n} starts", read)

    def test_down_on_one_machine(self):
        port, = free_ports(1)
        with Cluster("--durable", "--redis", port, nodes=1) as c:
            self.turn_on(c.dir)
            self.await_starts(c, 1)
            worker = self.enterContext(Connection(socket.create_connection(("127.0.0.1", port), HANG_S)))
            worker.send(request("PING") + request("BLPOP", "jobs", 0))
            worker.reply()
            self.expect(c.down(), OK)
            self.expect(c.up(), OK)
            self.assertEqual(self.await_starts(c, 2), ["start", "stop", "start"])

    def test_down_of_a_node_that_the_majority_needs_and_gateways_that_are_turned_off(self):
        port, = free_ports(1)
        with Machines("--rf", 1, "--durable", "--host-memory", "16M", "--gateways", "--gateway-port", port) as m:
            self.expect(m.start_cas(), OK)
            self.turn_on(m.cas)
            self.expect(m.join(1), OK)
            self.expect(m.owner("login", "--out", m.yaml), OK)
            self.await_starts(m, 1)
            self.expect(run("avocado", "down", "--dir", m.folder(1)), OK)
            self.expect(m.join(1), OK)
            self.await_starts(m, 2)
            self.expect(m.owner("gateway", "off"), OK)
            self.assertEqual(self.await_starts(m, 2), ["start", "stop"] * 2)
