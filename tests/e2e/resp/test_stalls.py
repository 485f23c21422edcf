# SPDX-License-Identifier: Apache-2.0
"""With the default timeout, commands wait out a stall of the majority. GW-57, GW-58"""

import contextlib
import json
import os
import select
import signal
import socket
import time

from cluster import OK, USAGE, Case, Cluster, run
from gateway import DEFAULT_TIMEOUT, Connection, Gateway, request
from stock_workers import WorkersCase


@contextlib.contextmanager
def paused(cluster, *nodes):
    try:
        for node in nodes:
            cluster.pause(node)
        yield
    finally:
        for node in nodes:
            cluster.resume(node)


def has_reply(connection, seconds=0):
    return bool(select.select([connection.socket], [], [], seconds)[0])


class Workers(WorkersCase):
    def test_celery_rq_and_sidekiq_lose_no_worker_and_no_job(self):
        c = self.enterContext(Cluster(restart=True))
        gateway = self.enterContext(Gateway(c, timeout_ms=DEFAULT_TIMEOUT))
        self.start_workers(c.base, f"redis://127.0.0.1:{gateway.port}")
        for nodes in (1, 2), (1, 2, 3):
            with paused(c, *nodes):
                time.sleep(3)
            self.await_more_jobs()
        self.expect(run("avocado", "restart", "--dir", c.dir), OK)
        self.await_more_jobs()
        os.kill(c.pid(1), signal.SIGKILL)
        self.await_more_jobs()
        self.expect_all_jobs_done()


class Stalls(Case):
    def start(self, cluster, announces=False):
        gateway = Gateway(cluster, timeout_ms=DEFAULT_TIMEOUT)
        gateway.words += ["--announce", f"127.0.0.1:{gateway.port}"] * announces
        r = self.enterContext(self.enterContext(gateway).connect())
        self.assertEqual(r("SET", "n", 0), "OK")
        return gateway, r

    def test_commands_and_subscribers_wait_even_if_their_client_leaves(self):
        c = self.enterContext(Cluster())
        (gateway, r), (_, publisher) = self.start(c), self.start(c)
        subscriber, leaving = (self.enterContext(gateway.connect()) for _ in range(2))
        subscriber("SUBSCRIBE", "news")
        with paused(c, 1, 2):
            r.send(request("INCR", "n"))
            self.assertFalse(has_reply(r, 6))
            self.eventually("the gateway notices", lambda: "cannot use the cluster" in gateway.log.read_text())
            publisher.send(request("PUBLISH", "news", "late"))
            leaving.send(request("INCRBY", "n", 100))
            self.assertFalse(has_reply(leaving, 0.5))
            leaving.socket.shutdown(socket.SHUT_WR)
            self.assertFalse(has_reply(leaving, 0.5))
        self.assertIn((r.reply(), leaving.reply()), [(1, 101), (101, 100)])
        self.assertEqual(r("GET", "n"), b"101")
        self.assertIn(publisher.reply(), (0, 1))  # PUB-12: a new broker may deliver before it can count.
        self.assertEqual(subscriber.reply(), [b"message", b"news", b"late"])

    def test_a_majority_that_has_lost_its_memory_is_not_waited_for(self):
        c = self.enterContext(Cluster(restart=True))
        _, r = self.start(c)
        pids = [c.pid(1), c.pid(2)]
        for how in signal.SIGSTOP, signal.SIGKILL:
            for pid in pids:
                os.kill(pid, how)
        r.socket.settimeout(25)  # below the default timeout
        for _ in range(100):
            self.assertEqual(r("GET", "n").code, "CLUSTERDOWN")

    def test_a_primary_that_reaches_no_node_sends_its_clients_elsewhere(self):
        def primary():
            return int(r("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")[1])

        c = self.enterContext(Cluster())
        gateways = {g.port: connection for g, connection in (self.start(c, True), self.start(c, True))}
        for r in gateways.values():
            self.eventually("they know each other", lambda: len(r("SENTINEL", "SENTINELS", "mymaster")) == 1)
        r.socket.settimeout(25)
        with paused(c, 1, 2, 3):
            for port, r in gateways.items():
                self.eventually("it names the other one", lambda: primary() != port, 20)
            self.assertEqual(r("GET", "n").code, "CLUSTERDOWN")
        self.eventually("they agree again", lambda: {g("ROLE")[0] for g in gateways.values()} == {b"master", b"slave"})

    def test_a_client_can_have_a_short_timeout(self):
        def client(*words):
            return run("avocado", "client", *words, "--dir", c.dir, "--json")

        def shown():
            return json.loads(client("show", "cache").stdout)["client"]["timeout_ms"]

        def fails_soon():
            with paused(c, 1, 2):
                r.send(request("GET", "k"))
                has_failed = has_reply(r, 2)
            return r.reply() is not None and has_failed

        c = self.enterContext(Cluster("--redis", "any", "--durable"))
        for wrong in 9, 60001, "1s", "", -5:
            self.expect(client("add", "cache", "--all", f"--timeout-ms={wrong}"), USAGE)
        password = json.loads(client("add", "cache", "--all", "--password", "--timeout-ms", 200).stdout)["password"]
        self.expect(client("grant", "cache", "--deny", "flushall"), OK)
        c.down()
        self.expect(c.up(), OK)
        self.assertEqual(shown(), 200)
        r = self.enterContext(Connection(socket.create_connection(("127.0.0.1", int((c.dir / "gateway.port").read_text())))))
        self.eventually("it logs in", lambda: r("AUTH", "cache", password) == "OK")
        self.eventually("it fails soon", fails_soon)
        self.expect(client("grant", "cache", "--timeout-ms", "default"), OK)
        self.assertEqual(shown(), 0)
        self.eventually("the open connection waits", lambda: not fails_soon())
