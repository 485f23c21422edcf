# SPDX-License-Identifier: Apache-2.0
"""Redis commands over several keys are atomic, through any number of gateways. GW-5"""

from concurrent.futures import ThreadPoolExecutor

from gateway import Gateway, GatewayCase, requests


def pairs(keys, value):
    return [word for key in keys for word in (key, value)]


class SeveralKeys(GatewayCase):
    def test_nobody_sees_half_of_a_command(self):
        def work(r, name):
            for turn in range(40):
                self.assertEqual(r("MSET", *pairs("xyz", f"{name}{turn}")), "OK")
                self.assertEqual(len(set(r("MGET", *"xyz"))), 1)
                self.assertIn(r("DEL", *"xyz"), (0, 3))
                self.assertIn(r("MSETNX", *pairs("zyx", name)), (0, 1))
                self.assertIn(r("RENAME", *("left", "right")[::1 if turn % 2 else -1]), ("OK", "ERR no such key"))
                self.assertEqual(r("EXISTS", "left", "right"), 1)
                self.assertEqual(sum(r.pipeline("MULTI", "DECR from", "INCR to", "EXEC")[-1]), 0)

        self.redis("SET", "left", "token", "EX", 9000)
        gateways = [self.gateway, self.enterContext(Gateway(self.cluster))] * 2
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(work, [self.connect(g) for g in gateways], "abcd"))
        self.assertEqual(self.redis("GET", "to"), b"160")
        self.assertGreater(max(self.redis.pipeline("TTL left", "TTL right")), 8000)

    def test_a_killed_gateway_leaves_all_or_nothing(self):
        keys = [f"killed{i}" for i in range(20)]
        doomed = self.enterContext(Gateway(self.cluster))
        for turn in range(4):
            r = self.connect(doomed)
            r.send(requests(*(" ".join(["MSET", *pairs(keys, f"{turn}.{i}")]) for i in range(100))))
            self.assertTrue(any((self.redis("GET", keys[0]) or b"").startswith(b"%d." % turn) for _ in range(10**6)))
            doomed.kill()
            self.assertEqual(len({self.redis("GET", key) for key in keys}), 1)
            doomed.start()

    def test_what_is_too_large_is_refused_whole_unless_the_user_asks_for_one_by_one(self):
        r, keys = self.redis, [f"wide{i}" for i in range(131_073)]
        self.assertIn("131072 keys", r("MSET", *pairs(keys, 1)))
        self.assertIn("96 MiB", r("MSET", *pairs(keys[:101], "x" * 1_000_000)))
        self.assertEqual([r("EXISTS", *keys[:1024]), r("WATCH", *keys[:1025]).code], [0, "ERR"])
        self.assertEqual(r.pipeline("MULTI", "SET wide0 1", "EXEC"), ["OK", "QUEUED", None])
        loader = self.connect(self.enterContext(Gateway(self.cluster, transactions="one-by-one")))
        self.assertEqual([loader("MSET", *pairs(keys[:99], 1)), loader("EXISTS", *keys)], ["OK", 99])
