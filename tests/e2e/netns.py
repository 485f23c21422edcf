# SPDX-License-Identifier: Apache-2.0
"""Replicas that are started by hand, each on a machine of the network lab (scripts/lab) behind a router."""

import subprocess

from cluster import BUILD
from lab import Lab, lacks
from world import World, WorldCase


def namespaces_work():
    return not lacks()


class Net:
    """Host 0 is the router, with the CAS and the clients. Each node has a subnet of its own."""

    def __init__(self, lab, nodes):
        self.lab, self.hosts = lab, [lab.host() for _ in range(nodes + 1)]
        self.hosts[0].sh("ip addr flush dev e0; ip addr add 10.77.0.1/32 dev lo; cd /proc/sys/net/ipv4; echo 1 >ip_forward;"
                         " echo 0 | tee conf/*/send_redirects")
        for n, host in enumerate(self.hosts[1:], 1):
            self.hosts[0].sh(f"ip addr add 10.77.{n}.1/30 dev e0")
            host.sh(f"ip addr flush dev e0; ip addr add 10.77.{n}.2/30 dev e0; ip route add default via 10.77.{n}.1")

    def words(self, node, *words):
        """Only the network is the machine's, so that the test can signal and reap the process."""
        return ["nsenter", f"--target={self.hosts[node].holder_pid}", "--net", *map(str, words)]


class ApartWorld(World):
    def __init__(self, net):
        self.net = net
        super().__init__()

    def address(self, node):
        return "10.77.0.1" if node == 0 else f"10.77.{node}.2"

    def start(self, name, program, *args):
        node = int(name[1:]) if name[0] == "n" else 0
        with open(self.dir / f"{name}.log", "ab") as log:
            self.running[name] = subprocess.Popen(
                self.net.words(node, BUILD / program, *args), cwd=self.dir, stdout=log, stderr=log)

    def owner(self, path, body):
        return self.net.hosts[0].inside(lambda: World.owner(self, path, body))


class ApartCase(WorldCase):
    """Skip it unless namespaces_work(). A test begins with enter()."""

    def setUp(self):
        self.net = Net(self.enterContext(Lab(BUILD)), 3)

    def enter(self, world=ApartWorld):
        self.world = world(self.net)
        self.addCleanup(self.world.close)

    def bench(self, *words):
        """avocado-bench at the router, in the background, in the name of `web`; its JSON is its output."""
        return subprocess.Popen(
            self.net.words(0, BUILD / "avocado-bench", "--cluster", self.world.new_client("web"), *words, "--json", "-"),
            stdout=subprocess.PIPE, stderr=subprocess.PIPE)
