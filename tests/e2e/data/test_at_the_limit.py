# SPDX-License-Identifier: Apache-2.0
"""A store that is kept full, with a paged index and two workers, while the sizes of its values change,
keys expire, and nodes are killed and replaced. Reads and deletes never fail, and memory does not creep.

The long form: tests/e2e/run.py --campaign 30 at_the_limit
"""

import hashlib
import itertools
import os
import random
import time
from pathlib import Path

from cluster import OK, Case, Cluster, total
from gateway import Error, Gateway, request

KIB, MIB = 1 << 10, 1 << 20
HOST_MEMORY = 24 * MIB
# The lengths of values in one round: from, to.
SIZES = [(12000, 12000), (1000, 1000), (100 * KIB, MIB), (600, 30000), (4096, 4096), (200000, 200000)]


def value_of(key, length):
    return (hashlib.sha256(key.encode()).digest() * (length // 32 + 1))[:length]


class Load:
    """One client. `held` has the length of every value that must be there."""

    def __init__(self, case, redis):
        self.case, self.redis, self.random = case, redis, random.Random(1)
        self.held, self.numbers, self.commands = {}, itertools.count(), 0

    def send(self, commands):
        self.redis.send(b"".join(request(*c) for c in commands))
        self.commands += len(commands)
        return [self.redis.reply() for _ in commands]

    def write(self, sizes, amount):
        """Writes about so many bytes, of which a few live for a second. False: the store is full."""
        lengths = [self.random.randint(*sizes) for _ in range(amount // sizes[1] + 1)]
        keys = [f"k{next(self.numbers)}" for _ in lengths]
        terms = [("PX", 1000) if self.random.random() < 0.05 else () for _ in lengths]
        replies = self.send([("SET", k, value_of(k, n), *t) for k, n, t in zip(keys, lengths, terms)])
        for key, length, term, reply in zip(keys, lengths, terms, replies):
            self.case.assertTrue(reply == "OK" or reply.code == "OOM", reply)
            if reply == "OK" and not term:
                self.held[key] = length
        return not any(isinstance(r, Error) for r in replies)

    def fill(self, sizes):
        while self.write(sizes, 256 * KIB):
            pass

    def read(self, n):
        keys = self.random.sample(list(self.held), min(n, len(self.held)))
        for key, reply in zip(keys, self.send([("GET", k) for k in keys])):
            self.case.assertTrue(reply == value_of(key, self.held[key]), (key, reply and reply[:80]))

    def delete(self, keys):
        """In one of the four ways."""
        way = self.random.randrange(4)
        for key in keys:
            del self.held[key]
        if way == 0:
            self.case.assertEqual(self.send([("DEL", k) for k in keys]), [1] * len(keys))
        elif way == 1:
            self.case.assertEqual(self.send([("DEL", *keys)]), [len(keys)])
        elif way == 2:
            self.case.assertEqual(self.send([("MULTI",), *(("DEL", k) for k in keys), ("EXEC",)])[-1],
                                  [1] * len(keys))
        else:
            self.case.assertEqual(self.send([("PEXPIRE", k, 100) for k in keys]), [1] * len(keys))

    def step(self, sizes):
        """The store is full before and after."""
        self.read(5)
        self.delete(self.random.sample(list(self.held), 2))
        while self.write(sizes, 4 * KIB):
            pass

    def delete_half(self):
        keys = self.random.sample(list(self.held), len(self.held) // 2)
        for at in range(0, len(keys), 100):
            self.delete(keys[at:at + 100])


def memory_of(c):
    """Of node 1, which is never restarted; `least_live` and `most_index` are over all nodes."""
    nodes = {row["node"]: row["report"]["shards"] for row in c.status()[1]["nodes"] if row.get("report")}
    shards = nodes[1]
    pages = int(Path(f"/proc/{c.pid(1)}/statm").read_text().split()[1])
    sums = {name: total(shards, name) for name in
            ("host_live", "host_resident", "enclave_used", "index_bytes", "cache_bytes", "pages_cold")}
    return sums | {"process": pages * os.sysconf("SC_PAGE_SIZE"),
                   "least_live": min(total(s, "host_live") for s in nodes.values()),
                   "most_index": max(total(s, "index_bytes") for s in nodes.values()),
                   "beside_index": sums["enclave_used"] - sums["index_bytes"] - sums["cache_bytes"]}


class AtTheLimit(Case):
    def disturb(self, c, number):
        """Kills a node, or has a new one take its place. Returns a check that this is over."""
        before = {m["node"]: m["incarnation"] for m in c.members()["members"]}
        victim = sorted(before)[1 + number % 2]
        if number % 4 == 1:
            self.expect(c.member("replace", victim, "--no-wait"), OK)
        else:
            c.kill(victim)

        def is_over():
            m = c.members()
            return (m is not None and m["health"] == "whole" and len(m["members"]) == 3
                    and all(x["incarnation"] != before[victim] for x in m["members"]))
        return is_over

    def one_round(self, c, load, number, seconds):
        sizes, began = SIZES[number % len(SIZES)], time.monotonic()
        memory = {}

        def is_filled():
            """Keys that expire during the first refusal leave room behind."""
            load.fill(sizes)
            memory.update(memory_of(c))
            return memory["host_live"] > 0.85 * HOST_MEMORY

        self.eventually(f"85 % of the memory hold live values of {sizes} bytes", is_filled)
        if seconds != 0:
            print(number, memory, flush=True)
        self.assertGreater(memory["pages_cold"], 0)
        # One node may have paged out leaves that take no host memory at the others.
        self.assertLess(memory["least_live"], HOST_MEMORY + 2 * MIB, sizes)
        self.assertLess(memory["host_live"], HOST_MEMORY + 2 * MIB + memory["most_index"], memory)
        is_over = self.disturb(c, number)
        while time.monotonic() < began + seconds or not is_over():
            self.assertLess(time.monotonic(), began + seconds + 180, "the members do not settle")
            load.step(sizes)
            time.sleep(0.25)
        load.delete_half()
        return memory

    def keep_full(self, rounds, seconds):
        options = ("--host-memory", HOST_MEMORY, "--enclave-memory", "16M", "--workers", 2)
        with Cluster(*options, restart=True) as c, Gateway(c, pipeline="per-key") as g, g.connect() as redis:
            load = Load(self, redis)
            long_keys = "".join(f"{random.Random(i).randbytes(480).hex()}\tv\n" for i in range(11000)).encode()
            self.expect(c.avocado("import", "--timeout", "60", "-", stdin=long_keys), OK)
            memory = [self.one_round(c, load, number, seconds) for number in range(rounds)]
            load.read(1000)
            self.expect(c.avocado("check", "--timeout", "60", "-", stdin=long_keys), OK)
        return load, memory

    def test_reads_and_deletes_go_on(self):
        self.keep_full(2, 0)

    def campaign_memory_does_not_creep(self):
        third = 2 * len(SIZES)
        load, memory = self.keep_full(3 * third, 60 * float(os.environ["AVOCADO_CAMPAIGN"]) / (3 * third))
        print(f"\n{load.commands} commands; at a refusal at least "
              f"{100 * min(m['host_live'] for m in memory) // HOST_MEMORY} % was live")
        print(f"the emptiest node held at most {max(m['least_live'] for m in memory) / MIB:.1f} MiB")
        for name in ("host_resident", "beside_index", "process"):
            most = [max(m[name] for m in memory[at:at + third]) for at in (0, third, 2 * third)]
            print(f"{name} in each third, at most:", *(f"{n / MIB:.1f} MiB" for n in most))
            self.assertLess(most[2], 1.05 * max(most[:2]) + MIB, name)
