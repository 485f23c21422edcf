# SPDX-License-Identifier: Apache-2.0
"""Clusters on loopback, each in a temporary folder, for tests/e2e and the measuring scripts.

    with Cluster("--workers", 2) as cluster:
        cluster.kill(2)
        print(cluster.avocado("incr", "visits").stdout)

docs/internals/testing.md describes it. scripts/lab has clusters whose nodes have networks of their own.
"""

from .clusters import Cluster, Deployment, Machines, in_memory_unless_durable
from .programs import BUILD, HANG_S, free_ports, kill_all, processes, public_programs, run, wait_for

__all__ = ["BUILD", "HANG_S", "Cluster", "Deployment", "Machines", "free_ports", "in_memory_unless_durable", "kill_all",
           "processes", "public_programs", "run", "wait_for"]
