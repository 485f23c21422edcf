# SPDX-License-Identifier: Apache-2.0
"""Commands that wait, through two gateways and while replicas die. BLK-1 to BLK-8"""

import threading
from concurrent.futures import ThreadPoolExecutor

from cluster import HANG_S, OK, Case, Cluster
from gateway import Error, Gateway, GatewayCase, request


class Waiting(GatewayCase):
    def blocked(self, n):
        self.eventually(f"{n} clients wait", lambda: self.redis.info("blocked_clients") == n, HANG_S)

    def waiter(self, line):
        before, redis = self.redis.info("blocked_clients"), self.connect()
        redis.send(request(*line.split()))
        self.blocked(before + 1)
        return redis

    def test_another_gateway_wakes_waiters_in_order_and_none_that_has_gone(self):
        other = self.connect(self.enterContext(Gateway(self.cluster)))
        waiters = [self.waiter("BLPOP none jobs 0") for _ in range(5)]
        self.assertEqual(self.redis("CLIENT", "LIST").count(b"flags=b"), 5)
        waiters.pop(1).__exit__()
        self.blocked(4)
        other("RPUSH", "jobs", 0)
        self.assertEqual(waiters[0].reply(), [b"jobs", b"0"])
        other("RPUSH", "jobs", 1, 2, 3, 4)
        self.assertEqual([w.reply()[1] for w in waiters[1:]], [b"1", b"2", b"3"])
        self.assertEqual(other("LRANGE", "jobs", 0, -1), [b"4"])

    def test_databases_are_apart(self):
        other, waiter = self.connect(self.enterContext(Gateway(self.cluster))), self.connect()
        waiter("SELECT", 3)
        waiter.send(request("BZPOPMIN", "ranked", 0))
        self.blocked(1)
        other.pipeline("ZADD ranked 1 zero", "SELECT 3", "ZADD ranked 1 three")
        self.assertEqual(waiter.reply()[:2], [b"ranked", b"three"])

    def test_a_stopping_gateway_tells_its_waiters(self):
        waiter = self.waiter("XREAD BLOCK 0 STREAMS quiet $")
        self.gateway.stop()
        self.assertEqual(waiter.reply().code, "UNAVAILABLE")

    def test_a_removed_user_stops_waiting(self):
        waiter = self.waiter("BLPOP private 0")
        self.gateway.set_users([{"user": "somebody", "uid": "own"}])
        self.gateway.process.send_signal(1)
        self.assertEqual(waiter.reply().code, "UNAVAILABLE")


class Faults(Case):
    def call(self, redis, *words):
        """A pop of unknown outcome may have taken an element, and is counted."""
        reply = redis(*words)
        if isinstance(reply, Error):
            self.assertIn(reply.code, ("CLUSTERDOWN", "UNAVAILABLE", "OVERLOADED", "INDETERMINATE"), reply)
            self.doubts += [words] * (reply.code == "INDETERMINATE")
            return None
        return reply

    def produce(self, gateway, name):
        accepted = []
        with gateway.connect() as redis:
            for n in range(10**9):
                if self.over.wait(0.002):
                    return accepted
                if self.call(redis, "RPUSH", "list", f"{name}:{n}"):
                    accepted.append((b"list", name, n))
                if self.call(redis, "XADD", "stream", "*", "job", f"{name}:{n}"):
                    accepted.append((b"stream", name, n))

    def consume(self, gateway, line):
        """Without a timeout, so that a lost wake-up leaves elements behind."""
        taken = []
        with gateway.connect() as redis:
            while True:
                reply = self.call(redis, *line.split())
                if reply is not None:
                    key, job = reply if "BLPOP" in line else (reply[0][0], reply[0][1][0][1][1])
                    if job == b"stop":
                        return taken
                    taken.append((key, *map(int, job.split(b":"))))
                    self.taken_n += 1

    def goes_on(self):
        since = self.taken_n
        self.eventually("jobs are taken", lambda: self.taken_n > since + 200, HANG_S)

    def test_each_job_is_taken_once_and_in_order(self):
        self.over, self.doubts, self.taken_n = threading.Event(), [], 0
        lines = ["BLPOP list 0", "BLPOP none list 0", "XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS stream >"]
        with (ThreadPoolExecutor(8) as pool, Cluster(restart=True) as c, Gateway(c) as a, Gateway(c) as b,
              a.connect() as redis):
            redis("XGROUP", "CREATE", "stream", "g", "$", "MKSTREAM")
            consumers = [pool.submit(self.consume, gateway, line) for gateway in (a, b) for line in lines]
            producers = [pool.submit(self.produce, gateway, i) for i, gateway in enumerate((a, b))]
            try:
                for node in (1, 2):
                    self.goes_on()
                    c.kill(node)
                    self.goes_on()
                    self.eventually("the replica is back", lambda: c.status()[0] == OK and c.whole(), HANG_S)
            finally:
                self.over.set()
            accepted = {job for producer in producers for job in producer.result()}
            redis.pipeline("RPUSH list stop stop stop stop", *["XADD stream * job stop"] * 2)
            by_consumer = [consumer.result(HANG_S) for consumer in consumers]
        taken = [job for jobs in by_consumer for job in jobs]
        self.assertEqual(len(taken), len(set(taken)))
        self.assertLessEqual(len(accepted ^ set(taken)), len(self.doubts))
        for jobs in by_consumer:
            for producer in (0, 1):
                own = [job for job in jobs if job[1] == producer]
                self.assertTrue(own == sorted(own) or self.doubts)
