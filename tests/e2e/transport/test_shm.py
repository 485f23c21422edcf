# SPDX-License-Identifier: Apache-2.0
"""--io shm: datagrams through shared memory, and by UDP whenever that fails."""

import os
import signal
import subprocess
from contextlib import contextmanager, suppress
from pathlib import Path

from cluster import BUILD, OK, Case, Cluster, run, total
from rights import LOOKING


def links_of(pid):
    """Where the process has mapped links."""
    return [int(line.split("-")[0], 16) for line in Path(f"/proc/{pid}/maps").read_text().splitlines()
            if "avocado-link" in line]


class Shm(Case):
    @contextmanager
    def linearizable_load(self, c):
        history = c.dir / "history"
        words = ["--workload", "a", "--records", "200", "--rate", "1000", "--seconds", "120", "--clients", "2", "--depth", "4"]
        with subprocess.Popen([BUILD / "avocado-bench", "--cluster", c.yaml, "--quiet", "--history", history, *words],
                              stdout=subprocess.DEVNULL) as bench:
            try:
                self.eventually("the client has links", lambda: links_of(bench.pid))
                yield bench
                self.assertIsNone(bench.poll())
            finally:
                bench.send_signal(signal.SIGINT)
        self.expect(run("avocado-sim", "--check-history", history), OK)

    def links_carry(self, c, node):
        before = total(c.shards(node), "shm_received")
        self.eventually("links carry datagrams", lambda: total(c.shards(node), "shm_received") > before + 100)

    def test_links_outlast_a_replica_and_end_with_a_client(self):
        with Cluster("--io", "shm", "--workers", "2", restart=True) as c:
            big = os.urandom(1000000)  # more than a ring holds
            self.assertEqual({row["report"]["io"] for row in c.status()[1]["nodes"]}, {"shm"})
            with self.linearizable_load(c):
                self.links_carry(c, 2)
                self.expect(c.avocado("put", "big", "-", stdin=big), OK)
                epoch = c.members()["epoch"]
                c.kill(2)
                self.eventually("all vote", lambda: c.members()["epoch"] > epoch and c.whole())
                self.links_carry(c, 2)
            self.assertEqual(self.expect(c.avocado("get", "big"), OK).stdout, big)
            self.eventually("only members have links", lambda: total(c.shards(1), "shm_links") <= 4)
            self.assertEqual(total(c.shards(1), "shm_broken") + total(c.shards(1), "malformed"), 0)

    def test_in_split_mode(self):
        with Cluster("--io", "ring+shm", nodes=1) as c, self.linearizable_load(c):
            report = c.status()[1]["nodes"][0]["report"]
            self.assertEqual(report["io"], "ring")
            self.eventually("it serves", lambda: total(c.shards(1), "puts") > total(report, "puts") + 300)

    @LOOKING
    def test_garbage_in_the_links_of_a_client(self):
        """SHM-5"""
        def spoil():
            with open(f"/proc/{bench.pid}/mem", "r+b", buffering=0) as memory, suppress(OSError):
                bench.send_signal(signal.SIGSTOP)  # so that nothing else is mapped there meanwhile
                os.waitpid(bench.pid, os.WUNTRACED)
                for start in links_of(bench.pid):
                    os.pwrite(memory.fileno(), os.urandom(1 << 18), start)
            bench.send_signal(signal.SIGCONT)
            return total(c.shards(1, 2, 3), "shm_broken") > 0

        with Cluster("--io", "shm") as c, self.linearizable_load(c) as bench:
            self.eventually("a replica sees the garbage", spoil)
            self.eventually("the client has new links", lambda: links_of(bench.pid))
            self.links_carry(c, 1)
