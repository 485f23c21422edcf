# SPDX-License-Identifier: Apache-2.0
"""Scans and long steps are atomic and commit, with several gateways. GW-34, GW-36, LUA-8"""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

from gateway import Error, Gateway, GatewayCase

CLAIM = "if #redis.call('keys', ARGV[1] .. '*') > 0 then return 0 end redis.call('set', ARGV[1] .. ARGV[2], 1) return 1"
DELETE_ALL = """local n = 0
for _, key in ipairs(redis.call('keys', 'cache:*')) do n = n + redis.call('del', key) end
return n"""
# It computes for 1.5 s of the gateway's clock, however fast the machine is.
SLOW_INCREMENT = """local function now() local t = redis.call('time') return t[1] + t[2] / 1e6 end
local began = now()
while now() - began < 1.5 do for i = 1, 1000 do end end
return redis.call('hincrby', KEYS[1], 'slow', 1)"""


class SeveralGateways(GatewayCase):
    def setUp(self):
        super().setUp()
        self.second = self.enterContext(Gateway(self.cluster))
        self.redis("FLUSHALL")

    @contextlib.contextmanager
    def writer(self, command):
        """Sends command(0), command(1) ... through the second gateway. Yields the list of replies."""
        connection, replies = self.connect(self.second), []
        has_begun, must_stop = threading.Event(), threading.Event()

        def write():
            while not must_stop.wait(0.005):
                replies.append(connection(*command(len(replies))))
                has_begun.set()

        with ThreadPoolExecutor(1) as pool:
            writing = pool.submit(write)
            writing.add_done_callback(lambda _: has_begun.set())
            try:
                has_begun.wait()
                yield replies
            finally:
                must_stop.set()
            writing.result()
        self.assertEqual([reply for reply in replies if isinstance(reply, Error)], [])

    def test_one_script_takes_the_only_seat(self):
        def claim(connection, seat, name):
            return connection("EVAL", CLAIM, 0, seat, name)

        connections = [self.connect(gateway) for gateway in (self.gateway, self.second) * 2]
        with ThreadPoolExecutor(len(connections)) as pool:
            for turn in range(20):
                replies = pool.map(claim, connections, [f"seat{turn}:"] * 4, "abcd")
                self.assertCountEqual(replies, [0, 0, 0, 1])

    def test_a_script_deletes_by_pattern_while_the_keys_are_incremented(self):
        self.redis("MSET", *(word for i in range(300) for word in (f"cache:{i}", 0)))
        with self.writer(lambda n: ("INCR", f"cache:{n % 300}")):
            self.assertEqual(self.redis("EVAL", DELETE_ALL, 0), 300)

    def test_swapdb_loses_no_increment(self):
        self.redis("MSET", *(word for i in range(300) for word in (f"count:{i}", 0)))
        with self.writer(lambda n: ("INCR", f"count:{n % 300}")) as replies:
            self.assertEqual(self.redis("SWAPDB", 0, 1), "OK")
        counts = []
        for database in (1, 0):
            self.redis("SELECT", database)
            counts += self.redis("MGET", *(f"count:{i}" for i in range(300)))
        self.assertEqual(sum(int(count or 0) for count in counts), len(replies))

    def test_a_slow_script_commits_and_the_other_writers_wait(self):
        with self.writer(lambda _: ("HINCRBY", "counters", "fast", 1)) as replies:
            self.assertEqual(self.redis("EVAL", SLOW_INCREMENT, 1, "counters"), 1)
        self.assertEqual(self.redis("HMGET", "counters", "slow", "fast"), [b"1", b"%d" % len(replies)])
