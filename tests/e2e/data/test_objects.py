# SPDX-License-Identifier: Apache-2.0
"""Redis' data types and databases in the rest of the product (KND)."""

import json
import re
import subprocess
import sys

from cluster import BUILD, HANG_S, OK, REFUSED, ROOT, USAGE, Case, Cluster, kill_all, run
from gateway import Gateway
from orphans import login_readers

HIGH = b"\xff\xff\xff"  # Its root sorts above all pages.
LIBRARY = "#!lua name=lib\nredis.register_function('seven', function() return 7 end)"
READ = {"string": ["GET"], "hash": ["HGETALL"], "list": ["LRANGE", 0, -1], "set": ["SMEMBERS"],
        "zset": ["ZRANGE", 0, -1, "WITHSCORES"], "stream": ["XRANGE", "-", "+"]}

PYTHON = """
import sys, avocado_kv as kv
def refused(call):
    try:
        call()
    except kv.WrongKind:
        return True
with kv.Client(sys.argv[1], timeout=30) as store:
    assert refused(lambda: store.get("a/hash")) and refused(lambda: store.incr("a/hash"))
    assert refused(lambda: store.get_many(["a/string", "a/hash"])) and refused(lambda: list(store.scan("a/")))
    assert refused(lambda: store.transact(lambda txn: txn.get("a/hash")))
    assert b"a/hash" in dict(store.scan("a/", values=False))
"""


def words(n, mark=""):
    return [f"{mark}element-{i:05}" for i in range(n)]


def fill(redis):
    """Objects of every kind, small ones and some of many pages, in three databases."""
    for db in (0, 3, 15):
        calls = [("SELECT", db), ("SET", "a/string", f"in {db}"), ("HSET", "a/hash", "db", db), ("SADD", "a/set", 1, 2),
                 ("XADD", "b/stream", "5-1", "f", "v"), ("RPUSH", "a/list", *words(3000, db)),
                 ("ZADD", "b/zset", *(x for i, w in enumerate(words(1500)) for x in (i, w))),
                 ("RPUSH", "a", *words(1000)), ("RPUSH", HIGH, *words(1000)),
                 ("EXPIRE", "a/list", 3600), ("EXPIRE", "a/hash", 3600)]
        for call in calls:
            assert not hasattr(reply := redis(*call), "code"), reply
    assert redis("FUNCTION", "LOAD", "REPLACE", LIBRARY) == b"lib"


def content(redis, prefix=b""):
    found = {}
    for db in range(16):
        redis("SELECT", db)
        for key in redis("KEYS", prefix + b"*"):
            kind = redis("TYPE", key)
            if kind not in READ:  # It was evicted meanwhile.
                continue
            found[db, key] = (kind, redis("TTL", key) > 0, redis(READ[kind][0], key, *READ[kind][1:]))
    return found


def stored_keys(c):
    """Pages count too."""
    return sum(shard["store"]["keys"] for shard in c.shards(1))


class Objects(Case):
    def start(self, *options, **more):
        c = self.enterContext(Cluster("--workers", 2, *options, **more))
        return c, self.enterContext(self.enterContext(Gateway(c, timeout_ms=30000)).connect())

    def filled(self, *options, **more):
        c, redis = self.start(*options, **more)
        fill(redis)
        before = content(redis)
        self.assertEqual(len(before), 24)
        return c, redis, before

    def expect_content(self, redis, wanted):
        found = content(redis)
        self.assertEqual(sorted(found), sorted(wanted))
        self.assertEqual([name for name in wanted if found[name] != wanted[name]], [])

    def test_native_clients_take_no_object_for_a_string(self):
        c, redis, _ = self.filled(nodes=1)
        for command in (["incr", "a/hash"], ["append", "a/hash", "x"], ["mget", "a/hash"]):
            self.assertEqual(self.expect(c.avocado(*command), USAGE, "not a string").stdout, b"")
        self.assertEqual(c.avocado("scan", "--prefix", "a/").stdout.split(), [b"a/hash", b"a/list", b"a/set", b"a/string"])
        self.assertEqual(len(c.avocado("scan", "--key-hex").stdout.split()), 8)
        for flags in ([], ["--snapshot"], ["--reverse"], ["--reverse", "--snapshot"]):
            done = self.expect(c.avocado("scan", "--values", *flags), USAGE, "7 keys hold no string")
            self.assertEqual(done.stdout, b"a/string\tin 0\n")
        self.assertEqual(json.loads(c.avocado("scan", "--values", "--json", "--prefix", "a/set").stdout.splitlines()[0]),
                         {"key": "a/set", "kind": "set"})
        self.expect(c.avocado("stat", "a/list"), OK, "kind     list")
        env = {"PYTHONPATH": ROOT / "bindings/python", "LD_LIBRARY_PATH": BUILD / "client"}
        self.expect(subprocess.run([sys.executable, "-B", "-c", PYTHON, c.yaml], env=env, capture_output=True,
                                   timeout=HANG_S), OK)
        self.expect(c.avocado("expire", "a/set", "1h"), OK)
        self.expect(c.avocado("put", "a/list", "text"), OK)
        self.assertEqual(redis.pipeline("SELECT 0", "SCARD a/set", "GET a/list"), ["OK", 2, b"text"])

    def test_backup_and_restore(self):
        c, redis, before = self.filled()
        full, later = c.base / "full", c.base / "later"
        self.expect(c.avocado("backup", full), OK)
        records = json.loads(c.avocado("backup", "--verify", full, "--json").stdout)["records"]
        self.expect(c.avocado("restore", full), OK)
        redis.pipeline("SELECT 3", "DEL b/zset", "HSET a/hash more 1")
        redis("RPUSH", "a/list", *words(2000, "new"))
        after = content(redis)
        self.expect(c.avocado("backup", later, "--since", full, "--key-by-key"), OK, "at one point in time")
        self.expect(c.avocado("restore", full), REFUSED, "2 of the backup's keys")
        self.expect(c.avocado("restore", full, "--existing", "keep"), OK)
        self.expect_content(redis, before | after)
        self.expect(c.avocado("restore", full, "--existing", "replace"), OK)
        self.expect_content(redis, before)
        self.eventually("the later pages are freed", lambda: stored_keys(c) == records, 60)

        other, theirs = self.start(nodes=1)
        restore = ("restore", later, "--ca", c.dir / "ca/ca.crt", "--key", c.dir / "recovery.key")
        self.expect(other.avocado(*restore, "--prefix", "a/"), OK)
        self.expect_content(theirs, {name: v for name, v in after.items() if name[1].startswith(b"a/")})
        self.expect(other.avocado(*restore), OK)
        self.expect_content(theirs, after)
        self.assertEqual(theirs("FCALL", "seven", 0), 7)

    def test_export_and_import(self):
        c, redis, before = self.filled(nodes=1)
        export = self.expect(c.avocado("export"), OK).stdout
        other, theirs = self.start(nodes=1)
        lines = export.splitlines(keepends=True)
        shuffled = b"".join([lines[0], *reversed(lines[1:-1]), lines[-1]])
        self.expect(other.avocado("import", "-", stdin=c.avocado("export", "a/l", "b/t").stdout), OK)
        self.expect_content(theirs, {name: v for name, v in before.items() if b"a/l" <= name[1] < b"b/t"})
        self.expect(other.avocado("import", "-", stdin=shuffled), OK)
        self.expect_content(theirs, before)
        self.expect(other.avocado("check", "-", stdin=export), OK, "0 missing, 0 different")
        theirs.pipeline("SELECT 15", "LPOP a/list")
        self.assertIn(b"0 missing, 1 different", other.avocado("check", "-", stdin=export).stdout)

    def test_rights_by_prefix(self):
        """The reader has the prefix a/."""
        c, redis, before = self.filled(nodes=1)
        reader, _ = login_readers(self, c, BUILD)
        self.expect(run("avocado", "--cluster", reader, "export"), REFUSED)
        export = self.expect(run("avocado", "--cluster", reader, "export", "--prefix", "a/"), OK).stdout
        self.assertEqual(set(re.findall(rb"(?m)^([^\t\n]*)\t.*\tpage=", export)), {b"a/list"})
        with Gateway(c, client=reader) as gateway, gateway.connect() as theirs:
            theirs("SELECT", 3)
            self.assertEqual(theirs("LRANGE", "a/list", 0, -1), before[3, b"a/list"][2])
            self.assertEqual(theirs("ZCARD", "b/zset").code, "NOPERM")

    def test_a_rebuilt_replica_a_split_and_a_power_cut(self):
        c, redis, before = self.filled("--durable", "--flush-interval", 0, restart=True)
        self.expect(run("avocado", "restart", "--dir", c.dir, timeout=3 * HANG_S), OK)
        self.expect(run("avocado", "grow", "--dir", c.dir, "--groups", 16, timeout=3 * HANG_S), OK)
        kill_all(c.dir)
        self.expect(c.up(), OK)
        with Gateway(c, timeout_ms=30000) as gateway, gateway.connect() as fresh:  # It has cached no page.
            self.expect_content(fresh, before)

    def test_eviction_takes_whole_objects_of_every_database(self):
        c, redis = self.start("--host-memory", "8M", "--eviction", "allkeys-lru cache:", nodes=1)
        fill(redis)
        before, elements = content(redis), [b"%04d" % i * 250 for i in range(40)]
        redis("SELECT", 7)
        for i in range(400):  # twice the memory
            self.eventually("there is room", lambda: redis("RPUSH", f"cache:{i}", *elements) == 40)
        found = self.eventually("eviction has ended", lambda: (first := content(redis)) == content(redis) and first)
        self.assertEqual({name: found.get(name) for name in before}, before)
        left = [v[2] for name, v in found.items() if name not in before]
        self.assertTrue(0 < len(left) < 400 and all(v == elements for v in left), len(left))
        self.eventually("INFO counts them", lambda: int(re.search(rb"evicted_keys:(\d+)", redis("INFO"))[1]) > 0)
