# SPDX-License-Identifier: Apache-2.0
"""Hash fields that expire, crossed with rights, long keys, backups, disks and full memory."""

import itertools
import os
import time
import unittest.mock

from cluster import HANG_S, OK, Case, Cluster, kill_all, preload, run, total
from gateway import Error, Gateway

FAR_MS = 4102444800123


def set_fields(redis, key, n, *options, value="v" * 100, name="f"):
    return redis("HSETEX", key, *options, "FIELDS", n, *(word for i in range(n) for word in (f"{name}{i}", value)))


def stored_keys(c):
    """Pages and index entries count too."""
    return total(c.shards(1), "keys")


class FieldExpiry(Case):
    def start(self, *options, **more):
        c = self.enterContext(Cluster("--workers", 2, *options, **more))
        return c, self.connect(c)

    def connect(self, c, **more):
        return self.enterContext(self.enterContext(Gateway(c, **more)).connect())

    def test_unread_fields_of_any_key_go_and_are_announced(self):
        c, redis = self.start(nodes=1)
        listener = self.connect(c)
        for each in (redis, listener):
            each("CONFIG", "SET", "notify-keyspace-events", "Eh")
        listener("SUBSCRIBE", "__keyevent@3__:hexpired")
        redis("SELECT", 3)
        settings = stored_keys(c)
        keys = [b"short", b"", b"k" * 1010 + b"1", b"k" * 1010 + b"2", b"k" * 5000]
        for key in keys:
            self.assertEqual(set_fields(redis, key, 200, "PX", 300), 1)
        self.assertCountEqual([listener.reply()[2] for _ in keys], keys)
        self.eventually("roots, pages and index entries are gone", lambda: stored_keys(c) == settings)

    def test_a_gateway_with_a_wrong_clock_uses_the_nodes_time_and_raises_an_alarm(self):
        """GW-48, CTL-19. Its user may not ask the nodes for their status."""
        c, redis = self.start()
        self.expect(run("avocado", "client", "add", "web", "--prefix", "a/", "--out", c.base / "web/client.yaml",
                        "--dir", c.dir), OK)
        set_fields(redis, "a/h", 1, "EX", 3600)
        step = c.base / "step"
        step.write_bytes((7200).to_bytes(8, "little"))
        with unittest.mock.patch.dict(os.environ, {**preload("clock_step.so"), "AVOCADO_CLOCK_STEP": str(step)}):
            gateway = self.enterContext(Gateway(c, client=c.base / "web/client.yaml"))
        wrong = self.enterContext(gateway.connect())

        def set_clock(seconds):
            with open(step, "r+b") as f:
                f.write(seconds.to_bytes(8, "little", signed=True))

        def has_alarm():
            return "GATEWAY CLOCK WRONG" in str(c.avocado("status").stdout)

        for seconds in (7200, -7200):  # from its first command on, and right after a step
            set_clock(seconds)
            stream = f"a/s{seconds}"
            self.assertAlmostEqual(int(wrong("XADD", stream, "*", "f", "v").split(b"-")[0]) / 1000, time.time(),
                                   delta=600)
            set_fields(wrong, "a/h", 1, "EX", 3600, name="g")
            for each in (wrong, redis):
                for left in each("HTTL", "a/h", "FIELDS", 2, "f0", "g0"):
                    self.assertAlmostEqual(left, 3600, delta=600)
        self.eventually("status has the alarm", has_alarm)
        self.assertIn("the nodes' clocks. Hash fields", gateway.log.read_text())
        set_clock(0)
        self.eventually("the alarm ends", lambda: not has_alarm())

    def test_a_reader_without_the_right_to_write_sees_no_due_field(self):
        c = self.enterContext(Cluster(nodes=1))
        self.expect(run("avocado", "client", "add", "viewer", "read:a/", "--password-file", "-",
                        "--dir", c.dir, stdin=b"a password of some length"), OK)
        gateway = self.enterContext(Gateway(c))
        redis, viewer = self.enterContext(gateway.connect()), self.enterContext(gateway.connect())
        self.eventually("the gateway knows it", lambda: viewer("AUTH", "viewer", "a password of some length") == "OK")
        self.assertEqual(viewer("HGETDEL", "a/h", "FIELDS", 1, "f0").code, "NOPERM")
        for _ in range(20):
            set_fields(redis, "a/h", 1, "PX", 2)
            time.sleep(0.003)  # The deadline has passed for certain.
            self.assertEqual(viewer("HGETALL", "a/h"), [])

    def test_a_gateway_with_one_prefix_purges_it(self):
        c = self.enterContext(Cluster(nodes=1))
        self.expect(run("avocado", "client", "add", "web", "--prefix", "a/", "--out", c.base / "web/client.yaml",
                        "--dir", c.dir), OK)
        redis = self.connect(c, client=c.base / "web/client.yaml")
        self.assertEqual(set_fields(redis, "a/h", 1, "PX", 100), 1)
        self.eventually("it is gone", lambda: stored_keys(c) == 0)

    def test_backups_and_exports_keep_deadlines(self):
        c = self.enterContext(Cluster(nodes=1))
        with Gateway(c) as gateway, gateway.connect() as redis:
            for key, n in (("small", 2), ("paged", 500)):
                set_fields(redis, key, n, "PXAT", FAR_MS)
                set_fields(redis, key + " soon", n, "EX", 1)
        self.expect(c.avocado("backup", c.base / "backup"), OK)
        export = self.expect(c.avocado("export"), OK).stdout
        other, theirs = self.start(nodes=1)
        restore = ["restore", c.base / "backup", "--ca", c.dir / "ca/ca.crt", "--key", c.dir / "recovery.key"]
        for words, stdin in ((restore, None), (["import", "-"], export)):
            theirs("FLUSHALL")
            self.expect(other.avocado(*words, stdin=stdin), OK)
            self.eventually("due hashes go unread", lambda: theirs("KEYS", "*") == [b"paged", b"small"])
            for key in ("small", "paged"):
                self.assertEqual(theirs("HPEXPIRETIME", key, "FIELDS", 1, "f1"), [FAR_MS])
        self.eventually("INFO counts them", lambda: b"subexpiry=2" in theirs("INFO", "keyspace"))
        self.expect(other.avocado("check"), OK)

    def test_the_index_survives_a_split_and_a_power_cut(self):
        c = self.enterContext(Cluster("--durable", "--flush-interval", 0, restart=True))
        with Gateway(c) as gateway, gateway.connect() as redis:
            for i in range(40):
                set_fields(redis, f"h{i}", 1, "EX", 1)
        self.expect(run("avocado", "grow", "--dir", c.dir, "--groups", 16, timeout=3 * HANG_S), OK)
        kill_all(c.dir)
        self.expect(c.up(), OK)
        self.connect(c)
        self.eventually("hashes and index entries are gone", lambda: stored_keys(c) == 0)

    def test_a_full_store_gets_its_memory_back(self):
        c, redis = self.start("--host-memory", "8M", nodes=1)
        redis("HSET", "h", "stays", 1)
        set_fields(redis, "h", 2000, "EX", 2, value="v" * 500)
        for size in (50000, 500):
            full = next(r for i in itertools.count() if isinstance(r := redis("SET", f"{size} {i}", "v" * size), Error))
            self.assertEqual(full.code, "OOM")
        self.eventually("they expire", lambda: int(redis.info("expired_subkeys")) == 2000)
        self.assertEqual(redis("HGETALL", "h"), [b"stays", b"1"])
