# SPDX-License-Identifier: Apache-2.0
"""What clients and dashboards expect of a server that calls itself Redis 7.4."""

import signal
import subprocess
import time

import conda
from cluster import HANG_S, OK
from gateway import Error, Gateway, GatewayCase, request

CACHING_CLIENT = """
import sys, time, redis, redis.cache
cached = redis.Redis("127.0.0.1", int(sys.argv[1]), protocol=3, cache_config=redis.cache.CacheConfig())
plain, writer = (redis.Redis("127.0.0.1", int(port)) for port in sys.argv[1:])
writer.hset("cached", mapping={"stays": 1, "field": "old"})
for _ in range(100):
    assert cached.hget("cached", "field") == b"old"
assert plain.info("commandstats")["cmdstat_hget"]["calls"] < 10, "the client does not cache"
for change, value in ((lambda: writer.hset("cached", "field", "new"), b"new"),
                      (lambda: writer.hpexpire("cached", 200, "field"), None)):
    change()
    while cached.hget("cached", "field") != value:
        time.sleep(0.01)
"""


class Redis74(GatewayCase):
    def test_redis_py_caches_until_another_gateway_writes(self):
        python = conda.programs("redis-py=7") / "python"
        with Gateway(self.cluster) as other:
            self.expect(subprocess.run([python, "-I", "-c", CACHING_CLIENT, str(self.gateway.port), str(other.port)],
                                       capture_output=True, timeout=HANG_S), OK)

    def test_info_has_what_dashboards_read(self):
        self.redis("SET", "value", "v" * 900000)
        self.eventually("the nodes report it", lambda: int(self.redis.info("used_memory")) > 900000)
        self.redis("DEL", "value")
        self.assertGreater(int(self.redis.info("used_memory_peak")), 900000)
        self.assertEqual(int(self.redis.info("tcp_port")), self.gateway.port)
        self.eventually("it counts commands", lambda: int(self.redis.info("instantaneous_ops_per_sec")) > 0)
        self.assertEqual([module[1] for module in self.redis("MODULE", "LIST")], [b"search", b"ReJSON"])
        self.assertEqual(self.redis("WAITAOF", 0, 0, 0), [0, 0])
        self.assertIn("durable mode", self.redis("WAITAOF", 1, 0, 0))

    def test_scans_without_values(self):
        self.redis.pipeline("HSET h f v", "ZADD z 1 m")
        self.assertEqual(self.redis.pipeline("HSCAN h 0 NOVALUES COUNT 5", "ZSCAN z 0 MATCH * NOSCORES"),
                         [[b"0", [b"f"]], [b"0", [b"m"]]])

    def test_a_group_has_no_lag_after_reading_a_trimmed_stream(self):
        self.redis.pipeline(*(f"XADD x {i} f v" for i in range(1, 21)), "XGROUP CREATE x g 0",
                            "XREADGROUP GROUP g c COUNT 2 STREAMS x >", "XTRIM x MAXLEN 3")
        self.assertEqual(self.redis("XINFO", "GROUPS", "x")[0][-1], 3)
        self.redis.pipeline("XREADGROUP GROUP g c STREAMS x >")
        self.assertEqual(self.redis("XINFO", "GROUPS", "x")[0][-3:], [20, b"lag", 0])

    def test_thousands_of_patterns_and_pubsub_in_scripts(self):
        listener = self.connect(self.enterContext(Gateway(self.cluster)))
        listener.send(request("PSUBSCRIBE", *(f"room{i}:*" for i in range(3000))) + request("SUBSCRIBE", "news"))
        self.assertEqual([listener.reply()[2] for _ in range(3001)], list(range(1, 3002)))
        self.redis("PUBLISH", "room2999:a", "hello")
        self.assertEqual(listener.reply()[1:], [b"room2999:*", b"room2999:a", b"hello"])
        call = "return redis.call(unpack(ARGV))"
        self.assertEqual(self.redis("EVAL", call, 0, "PUBSUB", "NUMSUB", "news"), [b"news", 1])
        for line in ("PUBSUB NUMPAT", "PUBSUB CHANNELS", "COMMAND COUNT", "SLOWLOG LEN", "MEMORY STATS", "OBJECT HELP",
                     "XREAD BLOCK 0 STREAMS none $"):
            self.assertNotIsInstance(self.redis("EVAL", call, 0, *line.split()), Error, line)
        self.assertEqual(self.redis("SCRIPT", "SHOW", self.redis("SCRIPT", "LOAD", call)), call.encode())

    def test_a_script_on_similar_strings_stays_within_its_time_limit(self):
        """Stock Lua hashes no byte of these numbers. Every second string is garbage until it is made again."""
        script = """local seen, n, tail = {}, 0, ('x'):rep(440)
            for round = 1, 2 do for i = 1, 60000 do
                local s = ('%08d'):format(i) .. tail
                n = n + (seen[s] or 0)
                if i % 2 == 0 then seen[s] = 1 end
            end end return n"""
        self.assertEqual(self.redis("EVAL", script, 0), 30000)

    def test_a_stopped_gateway_does_not_use_up_a_script(self):
        other = self.connect()
        self.redis("CONFIG", "SET", "busy-reply-threshold", 60)
        self.redis.send(request("EVAL", "while true do end", 0))
        self.eventually("the script runs", lambda: other("PING").startswith("BUSY"))
        time.sleep(0.02)
        self.gateway.pause()
        time.sleep(5.1)  # longer than the limit
        self.gateway.process.send_signal(signal.SIGCONT)
        self.assertEqual(other("SCRIPT", "KILL"), "OK")
        self.assertIn("killed", self.redis.reply())
