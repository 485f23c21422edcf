# SPDX-License-Identifier: Apache-2.0
"""The network lab does to packets what it is told, and leaves nothing behind."""

import socket
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

from cluster import BUILD, OK, ROOT
from hosts import HOSTS, HostsCase
from lab import Cluster, Lab, Lacks, Quotas, tcp_flow
from lab.quota import parent_cgroup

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

    def test_a_quota_stops_a_busy_machine_and_is_removed_with_it(self):
        try:
            with Quotas() as quotas, Lab(BUILD) as lab:
                host = lab.host()
                host.spawn("sh", "-c", "while :; do :; done")
                self.eventually("it computes", lambda: host.pids("sh"))
                quotas.hold(host, 0.01)
                group = quotas.groups[host]
                self.eventually("it is throttled", lambda: "nr_throttled 0" not in (group / "cpu.stat").read_text())
        except Lacks as why:
            self.skipTest(str(why))
        self.assertFalse(group.exists())


class Cgroups(unittest.TestCase):
    """The kernel has the cpu controller in only one version at a time, so these are folders that look like each."""

    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def parent(self, cgroup, *mounts):
        (self.top / "cgroup").write_text(cgroup)
        (self.top / "mountinfo").write_text("".join(f"30 24 0:26 / {self.top / at} rw shared:4 - {rest}\n" for at, rest in mounts))
        return parent_cgroup(self.top).relative_to(self.top).as_posix()

    def test_version_1_beside_an_empty_version_2(self):
        self.assertEqual(self.parent("3:cpuset:/\n2:cpu,cpuacct:/ci\n0::/\n", ("v2", "cgroup2 cgroup2 rw"),
                                     ("set", "cgroup cgroup rw,cpuset"), ("cpu", "cgroup cgroup rw,cpu,cpuacct")), "cpu/ci")

    def test_version_2_takes_the_nearest_cgroup_that_passes_the_controller_on(self):
        for folder, controllers in (("v2", "cpu memory"), ("v2/user", "cpuset memory"), ("v2/user/shell", "")):
            (self.top / folder).mkdir()
            (self.top / folder / "cgroup.subtree_control").write_text(controllers)
        self.assertEqual(self.parent("0::/user/shell\n", ("v2", "cgroup2 cgroup2 rw")), "v2")
        (self.top / "v2/cgroup.subtree_control").write_text("memory")
        with self.assertRaisesRegex(Lacks, "cpu controller"):
            self.parent("0::/user/shell\n", ("v2", "cgroup2 cgroup2 rw"))
