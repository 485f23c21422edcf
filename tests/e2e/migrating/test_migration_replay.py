# SPDX-License-Identifier: Apache-2.0
"""A replayed command has the effect that it has on a real replica.

Each server runs a seeded workload of all its write commands, and is compared with its replica and with the import's copy.
AVOCADO_SEED=N chooses the first seed of the long tests.
"""

import json
import os
import random

from cluster import NOT_FOUND, OK
from migration import LONG, SERVER, Case, Redis, field_deadlines, server_of
from rdb_samples import LIBRARY, contents, run_all
from redis_forms import FAMILIES, NEWER, Draw, split_forms

# What the comparison of replies leaves out: random results, times, and commands that reach a replica as others.
FORMS = split_forms({
    "all": """
setex K 5000 V;psetex K 7000000 V;set K V ex_6000|px_8000000|exat_4102444800|pxat_DATE|keepttl [nx|xx];decrby K N
getex K ex_9000|px_3000000|exat_4102444800|pxat_DATE|persist;expire ANY 4000|-1;pexpire ANY 2000000
expireat ANY 4102444800|1;pexpireat ANY DATE;expire ANY 3000 nx|xx|gt|lt;spop S [1|2]
blpop|brpop|bzpopmin|bzpopmax ANY 0.002;brpoplpush L L 0.002;blmove L L left|right left|right 0.002
blmpop 0.002 1 L left|right count 2;bzmpop 0.002 1 Z min|max count 2
xadd generated [maxlen_~_3|minid_~_5] * M V;xtrim generated|X maxlen ~ 1 [limit_200];xadd X NEXT M V
xreadgroup group GROUP WHO block 1 streams X >;xclaim X GROUP WHO 0 ID retrycount 7 idle 500;xsetid generated 9999999999999-0
georadiusbymember G M R km store|storedist G;geosearchstore G G frommember M byradius R km storedist
zunionstore|zinterstore Z 2 Z Z|S [weights_W_W] aggregate count;delifeq K V;increx K [byint_2] [ex_5000]""",
    "fields": """
hexpire H 5000 [nx|xx|gt|lt] fields 2 M M;hpexpire H 9000000|25000 [nx|xx|gt|lt] fields 3 M M M;hgetex H ex_4000|px_26000 fields 1 M
hsetex H ex_7000|ex_27 fields 2 M V M V;hset H M V M V M V""",
    "redis-8": """
xadd generated idmp WHO D * M V;xadd generated idmpauto WHO * M D;xcfgset generated idmp-duration 100
xnack X GROUP silent|fail|fatal ids 2 ID ID [force] [retrycount_3];xidmprecord generated WHO D 1-1""",
    "valkey": """
geosearchstore G G bypolygon 4 POINT POINT POINT POINT [desc] [count_2] [storedist];hsetex H nx|xx ex 5000 fields 1 M V""",
})
SCRIPT = "redis.call('spop', KEYS[1]) redis.call('setex', KEYS[2], 5000, redis.call('time')[2]) return redis.call('incr', 'runs')"
# Commands for the tests of Redis itself, for slots that move, and for a type that an import refuses.
UNTESTED = {"pfdebug", "restore-asking", "trimslots", "cluster", "arset", "armset", "arring", "ardel", "ardelrange", "arinsert", "arseek"}


def commands_of(reply):
    return {name.decode().partition("|")[0] for name in reply}


class Replay(Case):
    def write_by_hand(self, source, program):
        """Commands that need a reply of another, or another server."""
        other = Redis(self, program=program)
        run_all(source, [["select", 0], ["rpush", "dumped", 1, 2], ["hset", "fields", "a", 1, "b", 2, "c", 3]])
        source("hexpire", "fields", 28, "fields", 1, "a")
        source("hexpire", "fields", 5000, "fields", 1, "b")
        run_all(source, [["xadd", "read", "1-1", "f", 1], ["xgroup", "create", "read", "g", 0],
                         ["xreadgroup", "group", "g", "ann", "streams", "read", ">"]])
        source("xdelex", "read", "delref", "ids", 1, "1-1")
        source("function", "load", "replace", LIBRARY)
        run_all(source, [["restore", "restored", 5000000, source("dump", "dumped"), "replace"],
                         ["restore", "restored fields", 4102444800000, source("dump", "fields"), "replace", "absttl"],
                         ["migrate", "127.0.0.1", other.port, "dumped", 0, 5000], ["eval", SCRIPT, 2, "spopped", "timed"],
                         ["zadd", "ranks", 1, "a", 2, "b"], ["zrangestore", "best", "ranks", 0, 0, "rev"],
                         ["select", 9], ["set", "flushed", 1, "ex", 20], ["flushdb"], ["select", 0]])

    def compare(self, server_name, program, families, forms, seed, rounds):
        self.empty()
        print(f"({server_name}, seed {seed})", end=" ")
        source = Redis(self, "--hz", 500, program=program)
        replica, draw = self.replica_of(source, program=program), Draw(random.Random(seed), list(families), 0)
        draw.forms += [form for name in forms for form in FORMS[name]]
        if source.info("server")["redis_version"].startswith("6."):  # It crashes in some ZRANGESTOREs.
            draw.forms = [form for form in draw.forms if not form.startswith("zrangestore")]
        self.write_drawn(source, draw, rounds // 4)
        process = self.follow(source)
        source("flushall")
        self.write_drawn(source, draw, rounds)
        self.write_by_hand(source, program)
        self.catch_up(source, process)
        done = self.interrupted(process)
        self.eventually("the replica catches up", lambda: replica.info()["master_repl_offset"] == source.info()["master_repl_offset"])
        self.assert_same(self.redis, replica, idle_consumers=False)
        # No replica learns that a consumer has read its pending entries again.
        self.assert_same(self.redis, source, idle_consumers=False, delivery_counts=False)
        if "fields" in forms:
            self.assertEqual(*map(field_deadlines, (self.redis, replica)))
            self.assertEqual(*map(field_deadlines, (self.redis, source)))
        self.expect(done, OK)
        used = {name.removeprefix("cmdstat_").partition("|")[0] for name in source.info("commandstats")}
        self.assertEqual(commands_of(source("acl", "cat", "write")) - used - UNTESTED, set())
        for server in (source, replica):
            server.process.kill()

    def servers(self):
        return {"Redis 6.2": (server_of("redis-server=6.2"), FAMILIES, ["all"]),
                "Redis 7": (SERVER, FAMILIES, ["all"]),
                "Redis 8": (server_of("redis-server=8"), FAMILIES | NEWER, ["all", "fields", "redis-8"]),
                "Valkey": (server_of("valkey-server=9"), FAMILIES | NEWER, ["all", "fields", "valkey"])}

    def test_every_write_command_of_every_server(self):
        for name, server in self.servers().items():
            with self.subTest(name):
                self.compare(name, *server, 1, 400)

    @LONG
    def test_long_more_seeds(self):
        first = int(os.environ.get("AVOCADO_SEED", 2))
        for seed in range(first, first + 8):
            for name, server in self.servers().items():
                with self.subTest(name, seed=seed):
                    self.compare(name, *server, seed, 1000)


class SpecialCases(Case):
    def test_changes_that_the_source_does_not_replicate_are_found(self):
        for change in (["bitfield", "a", "overflow", "fail", "incrby", "u2", 100, 9], ["xdelex", "s", "delref", "ids", 1, "1-1"],
                       ["eval", "redis.set_repl(redis.REPL_NONE) redis.call('set', 'a', 2)", 0]):
            with self.subTest(change[0]):
                self.empty()
                source = Redis(self, program=server_of("redis-server=8"))
                run_all(source, [line.split() for line in (
                    "set a 1", "xadd s 1-1 f 1", "xgroup create s g 0", "xreadgroup group g ann streams s >", "xdel s 1-1")])
                process = self.follow(source)
                run_all(source, [["set", "b", 1], change, ["incr", "b"]])
                self.expect(self.interrupted(process), NOT_FOUND, "1 different", "does not replicate")

    def test_scripts_and_bit_fields_that_are_replicated_keep_the_switch_short(self):
        for program in (server_of("redis-server=6.2"), SERVER, server_of("valkey-server=9")):
            self.empty()
            source = Redis(self, program=program)
            process = self.follow(source)
            run_all(source, [["sadd", "s", *range(9)], ["eval", SCRIPT, 2, "s", "t"], ["bitfield", "bits", "incrby", "u8", 0, 1],
                             ["multi"], ["hset", "h", "a", 1, "b", 2], ["eval", "redis.call('del', 's', 'h')", 0], ["exec"]])
            self.switch_quickly(process)

    def test_what_only_redis_6_accepts(self):
        source = Redis(self, program=server_of("redis-server=6.2"))
        process = self.follow(source)
        run_all(source, [line.split() for line in (
            "xadd s 1-1 f 1", "xgroup create s g 0", "xreadgroup group g ann streams s >", "xdel s 1-1", "xclaim s g bob 0 1-1",
            f"decrby n {-2**63}")])
        self.switch_quickly(process)
        self.assert_same(self.redis, source)

    def test_a_duplicate_xadd_is_dropped(self):
        source = Redis(self, program=server_of("redis-server=8"))
        process = self.follow(source)
        run_all(source, [["xadd", "payments", "idmp", "shop", order, "*", "order", order] for order in (1, 1, 2, 1)])
        self.switch_quickly(process)
        self.assertEqual(self.redis("xrange", "payments", "-", "+"), source("xrange", "payments", "-", "+"))

    def test_a_rehearsal_names_the_commands_that_cannot_be_replayed(self):
        source = Redis(self, program=server_of("redis-server=8"))
        run_all(source, [["increx", "n"], ["arset", "array", 0, "x"], ["arget", "array", 0], ["del", "array"], ["config", "get", "x"]])
        self.expect(self.cluster.avocado("import", "--dry-run", source.url), OK, "cannot be replayed: arset")
        said = json.loads(self.cluster.avocado("import", "--dry-run", "--json", source.url).stdout)
        self.assertEqual((said["unsupported_commands"], contents(self.redis)), ({"arset": 1}, {}))
