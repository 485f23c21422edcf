# SPDX-License-Identifier: Apache-2.0
"""Random commands go to the gateway and to a Redis of the test's own; the replies must be equal."""

import random
import unittest

from gateway import GatewayCase, request
from oracle import SERVER, start_redis

VALUES = ["", "x", "7", "-3", "007", " 1", 2**63 - 1, -2**63]
FORMS = """get K;get;set K V;set K V O;set K V O O;set K V O O O;setnx K V;setex K S V;psetex K M V
getset K V;getdel K;getex K;getex K O;getex K O O;mget K K;mset K V K V;msetnx K V;append K V
rename K K;renamenx K K;copy K K;copy K K replace;copy K K db 0;copy K K db;msetnx K V K V
strlen K;incr K;decr K;incrby K V;decrby K V;del K K;unlink K;exists K K;touch K;type K;persist K
expire K S;expire K S C;pexpire K M C C;expireat K D C;ttl K;echo V;ping V;nonsense K V""".replace("\n", ";").split(";")


def draw(rng, keys, form):
    """Times to live are far apart, so that it does not matter how long the test takes."""
    def time(unit):
        return rng.choice([0, -1, "x", 2**63 - 1] + [rng.randrange(1, 10**6) * 10**4 * unit] * 9)

    def date():
        return rng.choice([1, 4 * 10**9 + rng.randrange(10**6) * 10**4])

    parts = {
        "K": lambda: [rng.choice(keys)], "V": lambda: [rng.choice(VALUES)], "D": lambda: [date()],
        "S": lambda: [time(1)], "M": lambda: [time(1000)], "C": lambda: [rng.choice("nx XX gt LT no".split())],
        "O": lambda: rng.choice([["NX"], ["xx"], ["get"], ["keepttl"], ["persist"], ["ex", time(1)],
                                 ["px", time(1000)], ["exat", date()], ["pxat", date() * 1000]]),
    }
    return [word for part in form.split() for word in (parts[part]() if part in parts else [part])]


@unittest.skipUnless(SERVER, "takes redis-tools")
class Oracle(GatewayCase):
    def setUp(self):
        super().setUp()
        self.oracle = start_redis(self)

    def agree(self, words, got, wanted):
        if words[0] == "ttl" and isinstance(wanted, int) and wanted > 0:
            self.assertAlmostEqual(got, wanted, delta=1000)
        else:
            self.assertEqual(got, wanted, words)

    def both(self, *words):
        self.agree(words, self.redis(*words), wanted := self.oracle(*words))
        return wanted

    def test_commands_and_transactions(self):
        rng = random.Random(1)
        for _ in range(400):
            for _ in range(3):
                self.both(*draw(rng, "abc", rng.choice(FORMS)))
            self.both("multi")
            queued = [draw(rng, rng.choice(["a", "abc"]), rng.choice(FORMS)) for _ in range(rng.randrange(4))]
            if all([self.both(*words) == "QUEUED" for words in queued]):
                for replies in zip(queued, self.redis("exec"), self.oracle("exec"), strict=True):
                    self.agree(*replies)
            else:
                self.both("exec")
            self.both("mget", *"abc")
            self.both("ttl", rng.choice("abc"))

    def test_pipelines(self):
        rng = random.Random(3)
        for _ in range(30):
            sent = [draw(rng, rng.choice(["x", "xyz"]), rng.choice(FORMS)) for _ in range(40)]
            for server in (self.redis, self.oracle):
                server.send(b"".join(request(*words) for words in sent))
            for words in sent:
                self.agree(words, self.redis.reply(), self.oracle.reply())

    def test_dates_and_odd_arguments(self):
        date = 4 * 10**12 + 123
        for line in (f"set dated 1 pxat {date}", "pexpiretime dated", f"pexpireat dated {date} lt",
                     "rename dated moved", "pexpiretime moved", f"pexpireat moved {date} gt",
                     "exec x", "wait 0 -1", "client list type bad", "client list id x",
                     "set lasting 1", "watch lasting", "getex lasting persist", "multi", "exec"):
            self.both(*line.split())

    def test_patterns(self):
        rng = random.Random(2)
        keys = {"p" + "".join(rng.choices("abc*]", k=rng.randrange(4))) for _ in range(200)}
        self.both("mset", *(word for key in keys for word in (key, 1)))
        for _ in range(200):
            pattern = "p" + "".join(rng.choices([*"ab**?", "[ab]", "[^a]", "[c-a]", r"\*", r"[\]]"], k=3))
            self.assertEqual(self.redis("scan", 0, "match", pattern, "count", 999)[1],
                             sorted(self.oracle("keys", pattern)), pattern)
