# SPDX-License-Identifier: Apache-2.0
"""Clients for Redis Cluster and Sentinel, while the gateway that they use is killed. PUB-9"""

import shutil
import subprocess

from cluster import HANG_S, USAGE, ClusterCase, run
from gateway import Gateway
from test_gateway_clients import APPS, DEBIAN_PYTHON, MODULES, install_modules, require


class Failover(ClusterCase):
    def start(self, *options):
        gateway = Gateway(self.cluster, *options)
        gateway.words += ["--announce", f"127.0.0.1:{gateway.port}"]
        gateway.start()
        self.addCleanup(gateway.kill)
        gateway.sockets[0].close()  # so that connections are refused once it is dead
        return gateway, self.enterContext(gateway.connect())

    def survive(self, mode, programs):
        options = ["--redis-cluster"] if mode == "cluster" else []
        (first, here), (second, there) = self.start(*options), self.start(*options)
        there("FLUSHALL")
        for redis in here, there:
            self.eventually("they know each other", lambda: len(redis("SENTINEL", "SENTINELS", "mymaster")) == 1)
        apps = {}
        for name, words in programs.items():
            apps[name] = self.enterContext(subprocess.Popen([*words, str(first.port), str(second.port)]))
            self.addCleanup(apps[name].kill)

        def go_on():
            for name, app in apps.items():
                goal = int(there("GET", f"rounds:{name}") or 0) + 3
                self.eventually(name, lambda: app.poll() or int(there("GET", f"rounds:{name}") or 0) >= goal, 60)
                self.assertIsNone(app.poll(), name)

        go_on()
        first.kill()
        go_on()
        there("SET", "stop", 1)
        self.assertEqual({app.wait(HANG_S) for app in apps.values()}, {0})
        second.stop()

    def with_python(self, mode):
        require("python3-redis", DEBIAN_PYTHON, "-c", "import redis.cluster")
        self.survive(mode, {f"redis-py-{mode}": [DEBIAN_PYTHON, APPS / "failover.py", mode]})

    def with_node(self, mode):
        require("Node.js 20 or later", "node", "-e", "process.exit(+(parseInt(process.versions.node) < 20))")
        install_modules()
        program = shutil.copy(APPS / "failover.mjs", MODULES / f"failover-{mode}.mjs")
        self.survive(mode, {name: ["node", program, name] for name in (f"ioredis-{mode}", f"node-redis-{mode}")})

    def test_python_cluster(self):
        self.with_python("cluster")

    def test_python_sentinel(self):
        self.with_python("sentinel")

    def test_node_cluster(self):
        self.with_node("cluster")

    def test_node_sentinel(self):
        self.with_node("sentinel")

    def test_a_client_that_probes_finds_no_cluster(self):
        with Gateway(self.cluster) as gateway, gateway.connect() as redis:
            self.assertEqual(set(redis.pipeline("CLUSTER SLOTS", "CLUSTER INFO", "CLUSTER NODES", "READONLY")),
                             {"ERR This instance has cluster support disabled"})
            self.assertEqual((redis.info("cluster_enabled"), redis("HELLO", 3)[b"mode"]), (0, b"standalone"))
            self.assertEqual(redis("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"),
                             [b"127.0.0.1", b"%d" % gateway.port])

    def test_slots_and_bad_options(self):
        _, redis = self.start("--redis-cluster")
        self.assertEqual([redis("CLUSTER", "KEYSLOT", key) for key in ("123456789", "{123456789}x", "{}a", "foo")],
                         [0x31C3, 0x31C3, 10875, 12182])
        for options in (["--announce", "nowhere"], ["--announce", "a b:1"], ["--sentinel-name", ""],
                        ["--redis-cluster", "--listen", f"unix:{self.cluster.base}/socket"]):
            self.expect(run("avocado-gateway", "--cluster", self.cluster.yaml, *options), USAGE)
