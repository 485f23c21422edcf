# SPDX-License-Identifier: Apache-2.0
"""The network lab does to packets what it is told, and leaves nothing behind."""

import socket
import subprocess
import sys
import time
from pathlib import Path

from cluster import BUILD, OK, ROOT
from hosts import HOSTS, HostsCase
from lab import Cluster, tcp_flow

UDP_OVERHEAD = 28


@HOSTS
class Paths(HostsCase):
    def udp(self, host):
        s = self.enterContext(host.socket(socket.SOCK_DGRAM))
        s.bind((host.ip, 9000))
        return s

    def test_rules_apply_to_the_paths_that_they_name(self):
        lab = self.open_lab()
        a, b, c = lab.servers(3)
        from_a, at_b, at_c = map(self.udp, (a, b, c))

        def send(host, size):
            from_a.sendto(bytes(size - UDP_OVERHEAD), (host.ip, 9000))

        lab.delay(200, "a", "c")
        began = time.monotonic()
        send(c, 100)
        at_c.recv(2000)
        self.assertGreaterEqual(time.monotonic() - began, 0.1)

        lab.mtu(1280, "b")
        send(b, 1281)
        send(b, 1280)
        send(c, 1500)
        self.assertEqual([len(s.recv(2000)) + UDP_OVERHEAD for s in (at_b, at_c)], [1280, 1500])
        with tcp_flow(a, b) as arrived:
            self.eventually("TCP is clamped to fit", lambda: arrived() > 100_000)

        lab.clear()
        for rule, least, most in ((lambda: lab.block_udp(b), 100, 100), (lambda: lab.loss(50), 20, 80),
                                  (lambda: lab.bottleneck(a, 0.001, 10_000), 80, 95)):
            rule()
            before = lab.counts("udp", a, b)
            for _ in range(100):
                send(b, 87)  # With its framing it is on a link of 1 kbit/s for a second.
            self.eventually("the switch has seen all", lambda: lab.counts("udp", a, b).packets == before.packets + 100)
            self.assertIn(lab.counts("udp", a, b).dropped - before.dropped, range(least, most + 1))
            lab.clear()

    def test_a_cluster_between_zones_survives_the_loss_of_one(self):
        lab = self.open_lab()
        lab.delay(2)
        cluster = Cluster(lab.servers(3), app=lab.host("outside"))
        value = b"v" * 100_000
        self.expect(cluster.avocado("put", "key", value.decode(), "--timeout", 60), OK)
        self.assertEqual(lab.lose_zone("a"), cluster.nodes[:1])
        self.assertEqual(self.expect(cluster.avocado("get", "key", "--timeout", 60), OK).stdout.strip(), value)

    def test_nothing_is_left_of_a_lab_whose_process_is_killed(self):
        script = ("import lab, sys; l = lab.Lab(sys.argv[1]); l.delay(1); h = l.host(); h.sh('sleep 999 >/dev/null 2>&1 &');"
                  "print(l.dir, *[f'/proc/{p}' for p in h.pids() + l.switch.pids()], sep='|', flush=True); input()")
        with subprocess.Popen([sys.executable, "-Bc", script, BUILD], cwd=ROOT / "scripts", stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, text=True) as owner:
            left = [Path(name) for name in owner.stdout.readline().strip().split("|")]
            self.assertEqual([path.exists() for path in left], [True] * 5)
            owner.kill()
        self.eventually("its folder and its processes are gone", lambda: not any(path.exists() for path in left))
