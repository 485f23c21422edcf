# SPDX-License-Identifier: Apache-2.0
"""The network lab: machines in zones on one Linux host, for tests/hosts and scripts/evaluate.

    with Lab(build) as lab:
        cluster = Cluster(lab.servers(3), app=lab.host("outside"))
        lab.delay(10)
        print(bench(cluster.app, cluster.yaml, "put", seconds=2)["p50_us"])

docs/internals/testing.md describes it.
"""

from .clients import Resp, bench, tcp_flow
from .hosts import Box, Host, LabError, Lacks, wait_for
from .network import ZONES, Lab, lacks
from .quota import Quotas
from .stores import Cluster, Commands, Redis

__all__ = ["ZONES", "Box", "Cluster", "Commands", "Host", "Lab", "LabError", "Lacks", "Quotas", "Redis", "Resp", "bench",
           "lacks", "tcp_flow", "wait_for"]
