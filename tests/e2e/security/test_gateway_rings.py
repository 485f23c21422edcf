# SPDX-License-Identifier: Apache-2.0
"""A gateway whose sockets are in avocado-hostd (RING-13, RING-14, RING-15)."""

import os
import signal
import socket
import time
from pathlib import Path

from cluster import HANG_S, UNAVAILABLE, ClusterCase, run
from gateway import RingGateway, request, requests, tls_context
from test_enclave_host import host_of


class Rings(ClusterCase):
    def test_large_values_pass_a_client_that_does_not_read(self):
        value = os.urandom(700_000)
        with RingGateway(self.cluster, tls=True) as g:
            for tls in None, tls_context(g.cert, self.cluster.yaml):
                with g.connect(tls) as slow, g.connect(tls) as r:
                    self.assertEqual(slow("SET", "large", value), "OK")
                    slow.send(request("GET", "large") * 12)
                    self.assertEqual(r.pipeline("SET n 0", *["INCR n"] * 3000)[1:], list(range(1, 3001)))
                    self.assertIn(b" addr=127.0.0.1:%d " % r.socket.getsockname()[1], r("CLIENT", "INFO"))
                    self.assertTrue([slow.reply() for _ in range(12)] == [value] * 12)

    def test_time_goes_on_and_connections_end_in_order(self):
        with RingGateway(self.cluster, "--connections", 2) as g, g.connect() as r, g.connect() as other:
            self.assertEqual([r("PING"), other("PING")], ["PONG"] * 2)
            with g.connect() as third:
                self.assertIn("max number of clients", third.reply())
            self.assertIsNone(r("BLPOP", "empty", 0.1))
            before, (seconds, micros), after = time.time(), r("TIME"), time.time()
            self.assertTrue(before - 0.001 <= int(seconds) + int(micros) / 1e6 <= after + 0.001)
            other.send(requests("SET a 1", "GET a"))
            other.socket.shutdown(socket.SHUT_WR)
            self.assertEqual(other.rest(), ["OK", b"1"])

    def test_the_host_has_the_connections_and_either_process_ends_the_other(self):
        g = RingGateway(self.cluster).start()
        self.addCleanup(g.kill)
        self.expect(run(*g.words), UNAVAILABLE, "cannot listen", "in use")
        host = os.pidfd_open(host_of(g.process.pid))
        self.addCleanup(os.close, host)
        g.kill()
        self.ends(host)
        g.start()
        clients = [self.enterContext(g.connect()) for _ in range(50)]
        self.assertEqual([r("EXISTS", "nothing") for r in clients], [0] * 50)
        self.assertGreater(len(list(Path(f"/proc/{host_of(g.process.pid)}/fd").iterdir())), 50)
        os.kill(host_of(g.process.pid), signal.SIGKILL)
        self.assertEqual(g.process.wait(HANG_S), UNAVAILABLE)
        self.assertIn("avocado-hostd, which had the sockets, has ended", g.log.read_text())
