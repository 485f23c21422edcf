# SPDX-License-Identifier: Apache-2.0
"""Clients for Redis Cluster and Sentinel, while the gateway that they use is killed. PUB-9"""

import shutil
import socket
import subprocess

from cluster import HANG_S, OK, USAGE, ClusterCase, run
from gateway import Gateway, tls_context
from test_gateway_clients import APPS, DEBIAN_PYTHON, MODULES, install_modules, require, require_node


class Failover(ClusterCase):
    def start(self, *options, announced=None):
        gateway = Gateway(self.cluster, *options)
        gateway.words += ["--announce", f"127.0.0.1:{announced or gateway.port}"]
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
        require_node()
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

    def test_roles_agree_and_a_wrong_address_is_not_passed_on(self):
        """The oldest gateway announces a port of ours, which accepts connections but is no gateway."""
        def slots(redis):
            return [node[1] for node in redis("CLUSTER", "SLOTS")[0][2:]]

        stranger = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        wrong, _ = self.start("--redis-cluster", announced=stranger.getsockname()[1])
        self.eventually("it warns", lambda: "check --announce" in wrong.log.read_text())
        gateways = {gateway.port: (gateway, redis) for gateway, redis in (self.start("--redis-cluster") for _ in range(2))}
        self.eventually("they agree", lambda: {tuple(slots(redis)) for _, redis in gateways.values()} in ({tuple(gateways)}, {tuple(gateways)[::-1]}))
        (primary, here), (replica, there) = (gateways[port] for port in slots(gateways[min(gateways)][1]))
        self.assertEqual([int(node[5]) for node in here("SENTINEL", "REPLICAS", "mymaster")], [replica.port])
        self.assertEqual([here("ROLE")[0], there("ROLE")[0], there.info("master_port"), there("SET", "k", 1)], [b"master", b"slave", primary.port, "OK"])
        primary.stop()
        # Clients that have forgotten the stopped gateway would not find it after its restart.
        self.eventually("the other takes over", lambda: slots(there) == [replica.port, primary.port])
        self.assertEqual(there("SENTINEL", "REPLICAS", "mymaster"), [])

    def test_a_user_with_a_prefix_hears_of_a_failover(self):
        password = self.cluster.base / "password"
        password.write_text("a long password")
        self.expect(run("avocado", "client", "--dir", self.cluster.dir, "add", "web", "--prefix", "web:",
                        "--password-file", password), OK)
        first, owner = self.start()
        self.eventually("it is confirmed", lambda: "is reached at" in first.log.read_text())
        second, redis = self.start()
        self.eventually("it is a replica", lambda: redis("ROLE")[0] == b"slave" and "is reached at" in second.log.read_text())
        self.eventually("the user can log in", lambda: redis("AUTH", "web", "a long password") == "OK")
        self.assertEqual(redis("SUBSCRIBE", "+other").code, "NOPERM")
        self.assertEqual(redis("SUBSCRIBE", "+switch-master"), [b"subscribe", b"+switch-master", 1])
        owner("PUBLISH", "+switch-master", "not for this user")
        first.stop()
        self.assertEqual(redis.reply()[1:], [b"+switch-master", b"mymaster 127.0.0.1 %d 127.0.0.1 %d" % (first.port, second.port)])

    def test_a_port_for_sentinel_and_a_gateway_that_is_always_primary(self):
        first, _ = self.start()
        self.eventually("it is confirmed", lambda: "is reached at" in first.log.read_text())
        second = Gateway(self.cluster, "--always-primary", tls=True)
        second.words += ["--announce", f"127.0.0.1:{second.tls_port}", "--sentinel-port", second.port]
        with second, second.connect() as sentinel, second.connect(tls_context(second.cert, self.cluster.yaml)) as redis:
            self.eventually("it is a replica", lambda: sentinel("SENTINEL", "REPLICAS", "mymaster") and "is reached at" in second.log.read_text())
            self.assertIn(b"redis_mode:sentinel", sentinel("INFO", "server"))
            self.assertEqual([sentinel("ROLE")[0], redis("ROLE")[0]], [b"sentinel", b"master"])
        self.assertNotIn("audit", second.log.read_text())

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
