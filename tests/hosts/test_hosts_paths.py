# SPDX-License-Identifier: Apache-2.0
"""Paths that drop long datagrams, or all of them."""

import json

from cluster import OK, UNAVAILABLE
from hosts import HOSTS, HostsCase
from lab import Cluster


@HOSTS
class Paths(HostsCase):
    def test_a_narrow_path_is_used_and_a_blocked_one_is_named(self):
        lab = self.open_lab()
        app = lab.host("outside")
        cluster = Cluster(lab.servers(3), app=app)
        value = "v" * 100_000

        def put_and_get(key):
            self.expect(cluster.avocado("put", key, value, "--timeout", 30), OK)
            self.assertEqual(self.expect(cluster.avocado("get", key, "--timeout", 30), OK).stdout.strip(), value.encode())

        put_and_get("wide")
        self.assertEqual(cluster.status()["udp_blocked"], [])
        lab.mtu(1280)
        put_and_get("narrow")

        lab.clear()
        lab.block_udp(app)
        log = app.spawn("avocado-gateway", "--cluster", cluster.yaml, "--listen", "127.0.0.1:6379")
        self.assertIn(b"on UDP port 7101 of ", self.expect(cluster.avocado("get", "wide", "--timeout", 1), UNAVAILABLE).stderr)
        self.assertEqual([f["address"] for f in cluster.status()["udp_blocked"]], [f"{n.ip}:7101" for n in cluster.nodes])
        checks = {c["name"]: c for c in json.loads(cluster.avocado("doctor", "--json").stdout)["checks"]}
        self.assertIn("UDP port 7101", checks["udp-to-nodes"]["remedy"])
        self.eventually("the gateway's log names the port", lambda: "UDP port 7101" in log.read_text())
