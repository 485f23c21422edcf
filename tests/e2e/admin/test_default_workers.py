# SPDX-License-Identifier: Apache-2.0
"""CAS-62: without --workers, a cluster gets as many as suit its machines."""

import json
import os
from concurrent.futures import ThreadPoolExecutor

from cluster import OK, Case, Cluster, Machines, free_ports, run

MIB = 1 << 20


class DefaultWorkers(Case):
    def join(self, m, node, cores, *options):
        return run("avocado", "join", m.address, "--dir", m.folder(node), "--invite", m.cas / "invite", "--timeout", 50,
                   *options, env={"AVOCADO_CORES": str(cores)})

    def sizes(self, m):
        self.eventually("it is whole", lambda: m.state() == "whole")
        cluster = json.loads(m.owner("member", "list", "--json").stdout)
        return cluster["shards"], cluster["enclave_memory"] // MIB

    def test_the_smallest_machine_decides_and_the_largest_value_still_fits(self):
        with Machines() as m:
            self.expect(m.start_cas(), OK, "a worker for every two cores")
            # A port of its own choice would be reserved only while this command runs, and others could choose it too.
            self.expect(self.join(m, 1, 8, "--io", "ring", "--port", free_ports(1, width=8)[0]), OK)
            m.cut()  # The CAS must remember the first machine.
            self.expect(m.start_cas(), OK)
            with ThreadPoolExecutor() as pool:
                for done in pool.map(lambda node: self.join(m, node, 16, "--io", "ring"), (1, 2, 3)):
                    self.expect(done, OK)
            self.assertEqual(self.sizes(m), (4, 4 * 94))
            self.expect(m.owner("grow", "--value-max", "16M"), OK)
            self.expect(m.owner("login", "--out", m.yaml), OK)
            value = os.urandom(16 * MIB)
            self.expect(m.avocado("put", "large", "-", stdin=value), OK)
            self.assertTrue(self.expect(m.avocado("get", "large"), OK).stdout == value)

    def test_nodes_at_neighbouring_ports_keep_one_worker(self):
        with Machines("--nodes", 2, "--rf", 1, "--groups", 1) as m, Cluster("--workers", 2, nodes=1) as other:
            port = other.address(1)[1]  # This and the next are free and reserved once that cluster is down.
            self.expect(other.down(), OK)
            self.expect(m.start_cas(), OK)
            for node in 1, 2:
                self.expect(self.join(m, node, 16, "--port", port + node - 1), OK)
            self.assertEqual(self.sizes(m), (1, 94))

    def test_a_cluster_with_several_groups_gets_workers_too(self):
        with Cluster(nodes=4, env={"AVOCADO_CORES": "16"}) as c:
            self.assertEqual(len(c.shards(1)), 2)
            self.expect(c.avocado("put", "a", "1"), OK)

    def test_up_divides_the_machine_among_its_nodes(self):
        for options, workers in ((), 2), (("--workers", 1), 1):
            with Cluster("--enclave-memory", "400M", *options, env={"AVOCADO_CORES": "16"}) as c:
                self.assertEqual(len(c.shards(1)), workers)
