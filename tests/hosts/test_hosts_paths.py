# SPDX-License-Identifier: Apache-2.0
"""Paths that drop long packets, or all datagrams."""

import json

from cluster import OK
from hosts import HOSTS, HostsCase
from lab import Cluster


@HOSTS
class Paths(HostsCase):
    def test_a_narrow_path_is_used_and_a_blocked_one_is_named(self):
        lab = self.open_lab()
        servers = lab.servers(3)
        app = self.owner = lab.host("outside")
        lab.mtu(1280, clamps_tcp=False)
        cluster = Cluster(servers, app=app)
        value = "v" * 100_000

        def put_and_get(key):
            self.expect(cluster.avocado("put", key, value, "--timeout", 30), OK)
            self.assertEqual(self.expect(cluster.avocado("get", key, "--timeout", 30), OK).stdout.strip(), value.encode())

        def blocked():
            return [(f.get("from_node"), f["address"]) for f in cluster.status().get("udp_blocked", [])]

        def remedy():
            checks = json.loads(cluster.avocado("doctor", "--json").stdout)["checks"]
            return next(c.get("remedy") or "" for c in checks if c["name"] == "udp-to-nodes")

        put_and_get("narrow")
        lab.mtu(900)
        put_and_get("narrower")
        self.eventually("status finds nothing blocked", lambda: cluster.status()["udp_blocked"] == [])

        # A busy machine may miss a command's time limit, so each is tried until it tells.
        lab.clear()
        lab.block_udp(app)
        log = app.spawn("avocado-gateway", "--cluster", cluster.yaml, "--listen", "127.0.0.1:6379")
        self.eventually("the error names the port",
                        lambda: b"on UDP port 7101 of " in cluster.avocado("get", "narrow", "--timeout", 1).stderr)
        self.eventually("status names the ports", lambda: blocked() == [(None, f"{n.ip}:7101") for n in servers])
        self.eventually("doctor names a port", lambda: "UDP port 7101" in remedy())
        self.eventually("the gateway's log names a port", lambda: "UDP port 7101" in log.read_text())

        lab.clear()
        lab.block_udp(servers[0], servers[1])
        self.eventually("status names a port between nodes", lambda: (1, f"{servers[1].ip}:7101") in blocked())
        self.eventually("doctor names it", lambda: f"from node 2 on UDP {servers[1].ip}:7101" in remedy())
