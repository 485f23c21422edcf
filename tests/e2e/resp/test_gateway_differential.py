# SPDX-License-Identifier: Apache-2.0
"""Random commands of every type go to two gateways and to a Redis; the replies must be equal.

AVOCADO_SEEDS=N runs more seeds, and AVOCADO_SEED=S one alone.
"""

import collections
import itertools
import os
import random
import unittest

import conda
from gateway import Gateway, GatewayCase, request
from oracle import SERVER, start_redis
from redis_forms import FAMILIES, Draw, comparable, fill, read_all

SEEDS = [int(os.environ["AVOCADO_SEED"])] if "AVOCADO_SEED" in os.environ else \
    range(int(os.environ.get("AVOCADO_SEEDS", 1)))


def typed_reply(connection):
    """A reply with its type as the protocol spells it: (kind, text or elements)."""
    line = connection.file.readline()
    if not line.endswith(b"\r\n"):
        raise ConnectionError(f"closed after {line!r}")
    kind, text = chr(line[0]), line[1:-2]
    if kind not in "$=*~%" or text == b"-1":
        return (kind + "nil" if kind in "$*" else kind), text
    if kind in "$=":
        return kind, connection.file.read(int(text) + 2)[:-2]
    return kind, [typed_reply(connection) for _ in range(int(text) * (2 if kind == "%" else 1))]


class Case(GatewayCase):
    def exchange(self, connection, commands):
        connection.send(b"".join(request(*words) for words in commands))
        return [typed_reply(connection) for _ in commands]

    def compare(self, commands, gateway=0):
        queued = []
        replies = self.exchange(self.ours[gateway], commands), self.exchange(self.oracle, commands)
        for words, got, wanted in zip(commands, *replies):
            self.history.append(" ".join(map(str, words))[:200])
            if wanted == ("+", b"QUEUED"):
                queued.append(words)
            if words[0] == "exec" and got[0] == wanted[0] == "*":
                for each in zip(queued, got[1], wanted[1], strict=True):
                    self.agree(*each)
            else:
                self.agree(words, got, wanted)

    def agree(self, words, got, wanted):
        got, wanted = comparable(words, got), comparable(words, wanted)
        if got != wanted:
            self.fail("\n".join([f"{words!r:.300}", f"got    {got!r:.600}", f"wanted {wanted!r:.600}", "after",
                                 *self.history]))

    def everywhere(self, *words):
        for connection in (*self.ours, self.oracle):
            self.exchange(connection, [words])

    def run_seeds(self, families, rounds, size=0):
        for seed, protocol in itertools.product(SEEDS, (2, 3)):
            with self.subTest(seed=seed, protocol=protocol):
                rng = random.Random(f"{seed} {protocol} {families} {size}")
                draw = Draw(rng, families, size)
                self.everywhere("hello", protocol)
                self.everywhere("select", 0)
                self.everywhere("flushall")
                for i in range(rounds):
                    if size and i % 25 == 0:
                        self.compare(fill(draw))
                    self.one_round(rng, draw)
                self.compare(read_all(draw), gateway=1)

    def one_round(self, rng, draw):
        gateway, way = rng.randrange(len(self.ours)), rng.random()
        commands = [draw.command() for _ in range(rng.choice([1, 1, 4, 20]))]
        if way < 0.1:
            self.compare([["multi"], *commands, ["exec"]], gateway)
        elif way < 0.15:
            # Only a change that lasts is sure to be noticed by WATCH.
            key = draw.any_key()
            self.compare([["watch", key], *rng.choice([[], [["set", key, rng.random()]]])], gateway)
            self.compare([["multi"], *commands, ["exec"]], gateway)
        elif way < 0.18 and "keys" in draw.families:
            self.everywhere("select", rng.randrange(2))
        else:
            self.compare(commands, gateway)


@unittest.skipUnless(SERVER, "takes redis-tools")
class Threads(Case):
    """GW-25. The commands go over several connections, which keep moving between the engines of one gateway."""

    def setUp(self):
        self.gateway = self.enterContext(Gateway(self.cluster, "--threads", 8, "--scaling", "shuffle"))
        self.oracle = start_redis(self)
        self.ours = [self.connect() for _ in range(6)]
        self.history = collections.deque(maxlen=12)
        self.database = 0

    def everywhere(self, *words):
        super().everywhere(*words)
        self.database = words[1] if words[0] == "select" else self.database

    def one_round(self, rng, draw):
        super().one_round(rng, draw)
        if rng.random() < 0.1:  # A client sends some commands and leaves. The next round sees their effects.
            commands = [draw.command() for _ in range(rng.choice([1, 4]))]
            with self.gateway.connect() as leaving:
                self.assertEqual(leaving("SELECT", self.database), "OK")
                leaving.send(b"".join(request(*words) for words in [("client", "reply", "off"), *commands]))
            self.exchange(self.oracle, commands)
            self.history.append(f"a client leaves behind {commands!r:.300}")

    def test_all_types_over_several_connections(self):
        # SORT of Redis 7.0 fails whenever an earlier command has left ERANGE in errno.
        self.run_seeds([family for family in FAMILIES if family != "sort"], 600)
        self.assertGreater(self.ours[0].info("avocado_connections_moved"), 50)


@unittest.skipUnless(SERVER, "takes redis-tools")
class Differential(Case):
    def setUp(self):
        super().setUp()
        self.oracle = start_redis(self)
        # The second gateway has to fetch the pages that the first has written.
        self.ours = [self.redis, self.connect(self.enterContext(Gateway(self.cluster)))]
        self.history = collections.deque(maxlen=12)

    def test_hashes(self):
        self.run_seeds(["hash"], 100)

    def test_sets(self):
        self.run_seeds(["set"], 100)

    def test_sorted_sets(self):
        self.run_seeds(["zset"], 250)

    def test_geo(self):
        self.run_seeds(["geo"], 100)

    def test_sort(self):
        self.run_seeds(["sort"], 100)

    def test_lists(self):
        self.run_seeds(["list"], 100)

    def test_streams(self):
        self.run_seeds(["stream"], 150)

    def test_strings_bits_and_hyperloglog(self):
        self.run_seeds(["string", "hyperloglog"], 150)

    def test_all_types_with_keys_and_databases(self):
        self.run_seeds(list(FAMILIES), 300)

    def test_objects_with_pages(self):
        self.run_seeds(["hash", "set", "zset", "list", "stream", "keys"], 50, size=1500)

    def test_newer_commands_beside_redis_8(self):
        self.oracle = start_redis(self, conda.programs("redis-server=8") / "redis-server")
        for family, size in (("fields", 0), ("fields", 300), ("conditions", 0), ("references", 0)):
            self.run_seeds([family], 75, size)

    def test_a_scan_returns_what_stays_once_through_any_gateway(self):
        rng = random.Random(1)
        for kind, add, remove in (("h", lambda m: [m, 1], "hdel"), ("s", lambda m: [m], "srem"),
                                  ("z", lambda m: [1, m], "zrem")):
            put = {"h": "hset", "s": "sadd", "z": "zadd"}[kind]
            staying, others = [b"stays%d" % i for i in range(2000)], [b"other%d" % i for i in range(2000)]
            self.redis(put, kind, *(word for m in staying + others[:1000] for word in add(m)))
            cursor, seen = 0, []
            for step in itertools.count():
                cursor, found = self.ours[step % 2](kind + "scan", kind, cursor, "count", 50)
                seen += found if kind == "s" else found[::2]
                self.assertLess(int(cursor), 2**53)
                if cursor == b"0":
                    break
                self.redis(remove, kind, *rng.sample(others, 20))
                self.redis(put, kind, *(word for m in rng.sample(others, 20) for word in add(m)))
            self.assertGreater(step, 40)
            self.assertEqual(sorted(m for m in seen if m.startswith(b"stays")), sorted(staying))

    def test_a_gateway_does_not_answer_from_what_it_wrote_last(self):
        one, other = self.ours
        for key, change, command, wanted in (("k1", "srem k1 m", "sadd k1 m", 1), ("k2", "sadd k2 n", "srem k2 n", 1),
                                             ("k3", "sadd k3 n", "sadd k3 n", 0), ("k4", "del k4", "lpush k4 x", 1)):
            one("del", key)
            one("sadd", key, "m", "stays")
            other(*change.split())
            self.assertEqual(one(*command.split()), wanted, command)

    def test_huge_counts_are_answered_at_once(self):
        most = 2**63 - 1
        self.redis.pipeline("del h s z", "hset h f v", "sadd s m", "zadd z 1 m")
        for line in (f"hrandfield h -{most}", f"srandmember s -{most}", f"zrandmember z -{most}",
                     f"zunion {most} z", f"sintercard {most} s", f"zmpop {most} z min"):
            self.assertEqual(self.redis(*line.split()).code, "ERR", line)
        for line in (f"srandmember s {most}", f"zrange z -{most} {most}", f"sort s alpha limit 0 {most}",
                     f"zrangebyscore z -inf inf limit 0 {most}", f"spop s {most}"):
            self.assertEqual(self.redis(*line.split()), [b"m"], line)
