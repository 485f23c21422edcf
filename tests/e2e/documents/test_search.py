# SPDX-License-Identifier: Apache-2.0
"""Searches at real gateways, beside other writers, tenants, failures and limits. CHK-12, CHK-13, SRCH-1 to SRCH-6"""

import struct
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from cluster import HANG_S, OK, ROOT, Case, Cluster, run
from gateway import Gateway, GatewayCase, RingGateway, request

sys.path.append(str(ROOT / "tests/e2e/security"))
from test_access_log import LogCase, brief  # noqa: E402

CREATE = "FT.CREATE i PREFIX 1 d: SCHEMA n NUMERIC SORTABLE t TEXT".split()


def load(redis, keys, *fields):
    redis.send(b"".join(request("HSET", key, *fields) for key in keys))
    assert all(isinstance(redis.reply(), int) for _ in keys)


def found(redis, query="*", index="i"):
    reply = redis("FT.SEARCH", index, query, "NOCONTENT", "LIMIT", 0, 100000)
    assert isinstance(reply, list) and reply[0] == len(reply) - 1, reply
    return sorted(reply[1:])


def total(redis):
    """The sum of all n, which a gateway computes from its copy alone."""
    reply = redis(*"FT.AGGREGATE i * GROUPBY 0 REDUCE SUM 1 @n AS s".split())
    assert isinstance(reply, list), reply
    return int(reply[1][1])


class TwoGateways(GatewayCase):
    options = ("--workers", 2)

    def setUp(self):
        super().setUp()
        self.assertEqual([self.redis("FLUSHALL"), self.redis(*CREATE)], ["OK", "OK"])
        self.other = self.connect(self.enterContext(Gateway(self.cluster, "--threads", 6, "--scaling", "shuffle")))

    def test_each_kind_of_write_shows_in_the_next_search(self):
        r, long = self.redis, b"d:" + b"x" * 3000
        for write, keys in [(["HSET", "d:1", "n", 1], [b"d:1"]), (["RENAME", "d:1", long], [long]),
                            (["COPY", long, "d:2"], [b"d:2", long]), (["SET", long, "text"], [b"d:2"]),
                            (["EVAL", "redis.call('hset', 'd:3', 'n', 3)", 0], [b"d:2", b"d:3"]),
                            (["HSET", "d:3", "n", "no number"], [b"d:2"]), (["SWAPDB", 0, 1], []), (["SWAPDB", 0, 1], [b"d:2"]),
                            (["HSET", "d:big", "n", 4, "t", "word " * 400_000], [b"d:2", b"d:big"]), (["DEL", "d:big"], [b"d:2"])]:
            r(*write)
            self.assertEqual(found(self.other, "@n:[1 9]"), keys, write[0])
        self.expect(self.cluster.avocado("del", "d:2"), OK)
        self.assertEqual(found(self.other), [])

    def test_it_returns_nothing_that_has_expired(self):
        load(self.redis, ["d:key", "d:field"], "n", 1, "t", "kept")
        self.assertEqual(total(self.other), 2)
        self.redis.pipeline("PEXPIRE d:key 300", "HPEXPIRE d:field 300 FIELDS 1 n")
        self.assertLessEqual(total(self.other), 2)
        self.eventually("both end", lambda: self.redis.pipeline("EXISTS d:key", "HEXISTS d:field n") == [0, 0])
        self.assertEqual([found(self.other), found(self.other, "@n:[1 1]")], [[b"d:field"], []])

    def test_more_changes_than_a_page_or_a_replica_holds(self):
        keys = [b"d:%0900d" % i for i in range(6000)]
        self.assertEqual(found(self.other), [])
        for n in 300, len(keys):
            load(self.redis, keys[:n], "n", n)
            self.assertEqual(total(self.other), n * n)
        self.assertEqual(self.other("FT.DROPINDEX", "i", "DD"), "OK")
        self.assertEqual(self.redis("DBSIZE"), 0)

    def test_results_match_their_query_while_writers_keep_writing(self):
        def write(redis):
            for n in range(10**9):
                load(redis, [f"d:{i}" for i in range(40)], "n", n % 2, "t", ["even", "odd"][n % 2])
                if done.is_set():
                    return

        done = threading.Event()
        with ThreadPoolExecutor() as pool:
            writer = pool.submit(write, self.connect())
            try:
                for _ in range(100):
                    reply = self.other("FT.SEARCH", "i", "@n:[1 1]", "RETURN", 1, "t")
                    self.assertEqual(reply[2::2], [[b"t", b"odd"]] * min(reply[0], 10))
            finally:
                done.set()
            writer.result()

    def test_one_of_several_creators_gets_the_name(self):
        links = [self.connect() for _ in range(3)] + [self.other]
        for name in range(5):
            for prefix, redis in enumerate(links):
                redis.send(request("FT.CREATE", name, "PREFIX", 1, prefix, "SCHEMA", "n", "NUMERIC"))
            self.assertEqual(sorted(redis.reply() for redis in links), ["Index already exists"] * 3 + ["OK"])

    def test_a_cursor_returns_each_record_once(self):
        load(self.redis, [f"d:{i}" for i in range(25)], "n", 1)
        (_, *records), cursor = self.other(*"FT.AGGREGATE i * LOAD 1 @__key WITHCURSOR COUNT 10".split())
        self.assertIn("another gateway", self.redis("FT.CURSOR", "READ", "i", cursor))
        while cursor:
            (_, *more), cursor = self.other("FT.CURSOR", "READ", "i", cursor)
            records += more
        self.assertEqual(sorted(key for _, key in records), found(self.other))

    def test_a_backup_brings_the_index_of_its_prefix_back(self):
        file, r = self.cluster.base / "saved", self.redis
        self.assertEqual(r.pipeline("HSET d:1 n 1", "FT.ALIASADD alias i", "FT.CREATE e PREFIX 1 e: SCHEMA n NUMERIC"), [1, "OK", "OK"])
        self.expect(self.cluster.avocado("backup", file), OK)
        self.assertEqual([r("FLUSHALL"), self.other("FT._LIST")], ["OK", []])
        self.expect(self.cluster.avocado("restore", file, "--prefix", "d:"), OK)
        self.assertEqual([self.other("FT._LIST"), found(self.other, index="alias")], [[b"i"], [b"d:1"]])
        r.pipeline("HSET d:2 n 2", "FT.DROPINDEX i", "FT.CREATE later PREFIX 1 d: SCHEMA n NUMERIC")
        self.expect(self.cluster.avocado("restore", file, "--prefix", "d:", "--to", "0s", "--yes"), OK)
        self.assertEqual([self.other("FT._LIST"), found(self.other)], [[b"i"], [b"d:1"]])

    def test_an_index_that_does_not_fit_is_refused_and_loses_nothing(self):
        small, keys = self.connect(self.enterContext(RingGateway(self.cluster, "--memory", 4))), [f"v:{i}" for i in range(300)]
        self.redis(*"FT.CREATE v PREFIX 1 v: SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM 4096 DISTANCE_METRIC L2".split())
        load(self.redis, keys, "v", struct.pack("4096f", *range(4096)))
        self.assertRegex(small("FT.SEARCH", "v", "*"), "^OOM .* --memory")
        self.assertEqual([small("HSET", "d:1", "n", 1), found(small), len(found(self.other, index="v"))], [1, [b"d:1"], 300])
        self.assertEqual([self.redis("DEL", *keys[50:]), len(found(small, index="v"))], [250, 50])


class Failures(Case):
    def test_searches_stay_complete_while_nodes_fail_and_groups_split(self):
        with Cluster(restart=True) as c, Gateway(c) as one, Gateway(c) as two, one.connect() as writer, two.connect() as searcher:
            def write_and_search():
                sums.append(sums[-1] + len(keys))
                load(writer, keys, "n", len(sums) - 1)
                self.assertEqual(total(searcher), sums[-1])

            keys, sums = [f"d:{i}" for i in range(200)], [0]
            writer(*CREATE)
            write_and_search()
            for node in 1, 2, 3:
                c.pause(node)
                write_and_search()
                c.resume(node)
            c.kill(1)
            write_and_search()
            self.eventually("the node is back", c.whole)
            write_and_search()
            self.expect(c.member("add"), OK)
            self.expect(run("avocado", "grow", "--dir", c.dir, "--groups", 4, timeout=3 * HANG_S), OK)
            write_and_search()


class Tenants(LogCase):
    def log_in(self, name):
        password = self.ordered("add", name, "--password", "--prefix", f"{name}:")["password"]
        redis = self.enterContext(self.gateway.connect())
        self.assertEqual(redis("AUTH", name, password), "OK")
        self.assertEqual(redis("FT.CREATE", "notes", "PREFIX", 1, f"{name}:", "SCHEMA", "t", "TEXT"), "OK")
        return redis

    def test_no_answer_depends_on_another_tenant_and_the_log_has_no_query(self):
        def answers():
            return [ada(*words.split()) for words in (
                "FT._LIST", "FT.SEARCH notes salary WITHSCORES", "FT.AGGREGATE notes * LOAD *", "FT.SEARCH all *", "FT.INFO secret",
                "FT.DROPINDEX secret", "FT.ALIASADD mine secret", "FT.SEARCH notes * INKEYS 1 bob:1",
                "FT.CREATE theirs PREFIX 1 bob: SCHEMA t TEXT", "FT.CREATE wide SCHEMA t TEXT", "FT.CURSOR READ notes 1")]

        self.begin('{size: 16MiB, prefixes: ["ada:"]}')
        ada = self.log_in("ada")
        ada.pipeline("HSET ada:1 t salary", "HSET ada:2 t holiday")
        alone = answers()
        self.assertEqual([reply.code for reply in alone[-3:-1]], ["NOPERM"] * 2)
        bob = self.log_in("bob")
        load(bob, [f"bob:{i}" for i in range(50)], "t", "salary")
        self.assertEqual(bob.pipeline("FT.CREATE secret PREFIX 1 bob: SCHEMA t TEXT", "FT.SEARCH notes salary LIMIT 0 0"), ["OK", [50]])
        self.assertEqual(self.redis.pipeline("FT.CREATE all SCHEMA t TEXT", "FT.SEARCH all salary LIMIT 0 0"), ["OK", [51]])
        self.assertEqual(answers(), alone)
        self.assertIn("several indexes", self.redis("FT.SEARCH", "notes", "*"))

        self.new_events()
        self.assertEqual([found(ada, "salary", "notes"), len(found(bob, "salary", "notes"))], [[b"ada:1"], 50])
        self.assertEqual(brief(self.new_events()), ["ada ft.search|notes ok", "ada ft.search ada:1 ok"])
