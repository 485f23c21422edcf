# SPDX-License-Identifier: Apache-2.0
"""A replica is rebuilt between zones."""

import os
import signal

from hosts import HOSTS, HostsCase
from lab import Cluster, bench


@HOSTS
class Rebuild(HostsCase):
    def test_over_a_path_that_has_become_narrow(self):
        records, report = 500, {}
        lab = self.open_lab()
        cluster = Cluster(lab.servers(3), app=lab.host("outside"))
        bench(cluster.app, cluster.yaml, "get", 0.01, records=records, value_size=2000, depth=16, warmup=0, timeout=60)
        lab.delay(10)
        lab.mtu(1280)

        def votes_after(incarnation):
            nodes = cluster.status().get("nodes", [])
            report.update(next((n["report"] for n in nodes if n.get("report", {}).get("node") == 3), {}))
            return report.get("incarnation", 0) > incarnation and report["slots"] > 0

        self.eventually("node 3 reports", lambda: votes_after(0))
        former = report["incarnation"]
        os.kill(cluster.nodes[2].pids("avocadod")[0], signal.SIGKILL)
        self.eventually("node 3 votes again", lambda: votes_after(former))
        self.eventually("it reports all keys", lambda: votes_after(former) and
                        sum(shard["store"]["keys"] for shard in report["shards"]) == records)
