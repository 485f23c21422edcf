# SPDX-License-Identifier: Apache-2.0
"""RPC-34: all workers of a node share one UDP port."""

import socket
import tempfile
from pathlib import Path

from cluster import OK, Case, Cluster, total


class OnePort(Case):
    def check(self, *options):
        with Cluster("--workers", 4, *options, restart=True) as c:
            for node in (1, 2, 3):
                host, port = c.address(node)
                for other in range(port + 1, port + 4):
                    self.enterContext(socket.socket(socket.AF_INET, socket.SOCK_DGRAM)).bind((host, other))
            lines = b"".join(b"key%d\tvalue\n" % i for i in range(2000))
            self.expect(c.avocado("import", "-", stdin=lines), OK)
            epoch = c.members()["epoch"]
            c.kill(2)
            self.eventually("the node is back", lambda: c.members()["epoch"] > epoch and c.whole())
            self.assertEqual(len(self.expect(c.avocado("scan"), OK).stdout.splitlines()), 2000)
            self.assertEqual(total(c.shards(1, 2, 3), "rx_dropped"), 0, "every packet reaches its worker")

    def test_through_the_kernel(self):
        self.check()

    def test_through_shared_memory(self):
        self.check("--io", "shm")

    def test_in_split_mode(self):
        self.check("--io", "ring")


class Parcels(Case):
    """RPC-36, JOB-6"""

    def test_packets_for_several_workers_share_datagrams_and_threads(self):
        with Cluster("--workers", 4, "--io", "udp") as c:
            history = Path(self.enterContext(tempfile.TemporaryDirectory())) / "history"
            load = self.start_load(c, history, "--depth", 16)

            def is_shared():
                shards = c.shards(1, 2, 3)
                host, rpc = ([shard[part] for shard in shards] for part in ("host", "rpc"))
                # Without JOB-6, a worker would pass on about every packet that has saved a datagram.
                return total(rpc, "tx_packets") - total(host, "tx_packets") > 2000 + 2 * total(host, "rx_handed")

            self.eventually("packets share datagrams", is_shared)
            self.end_load(load, history, 1000)
            self.assertEqual(total(c.shards(1, 2, 3), "malformed"), 0)
