# SPDX-License-Identifier: Apache-2.0
"""Times to live after a sleep or an outage (EXP-12, EXP-13, DUR-34). clock_step.c moves the dates."""

import os
import re
import signal
import socket
import struct
import tempfile
import time
from pathlib import Path

from cluster import HANG_S, OK, REFUSED, Case, Cluster, kill_all, preload, run, total
from gateway import Connection

HOUR, DAY, WEEK = 3600, 86400, 7 * 86400
SLACK_S = 900


class Sleep(Case):
    def setUp(self):
        self.dates = Path(self.enterContext(tempfile.TemporaryDirectory())) / "dates"
        self.dates.write_bytes(bytes(64))
        self.env = {**preload("clock_step.so"), "AVOCADO_CLOCK_STEP": str(self.dates)}

    def set_dates(self, ahead_s, wrong_node=None):
        with open(self.dates, "r+b") as f:
            f.write(struct.pack("8q", *(ahead_s + 2 * WEEK * (node == wrong_node) for node in range(8))))

    def connect(self, c):
        port = int((c.dir / "gateway.port").read_text())
        redis = self.enterContext(Connection(socket.create_connection(("127.0.0.1", port), HANG_S)))
        self.eventually("the gateway serves", lambda: redis("EXISTS", "none") == 0, HANG_S)
        return redis

    def await_keys(self, c, n):
        """A timer starts when its replica gets the value."""
        self.eventually("all nodes hold the same keys", lambda: [
            row["up"] and total(row["report"]["shards"], "keys") for row in c.status()[1]["nodes"]] == [n] * 3, HANG_S)

    def expect_left(self, redis, key, seconds):
        """A node that answers late lengthens the reply (EXP-2)."""
        self.eventually(f"{key} has {seconds} s left", lambda: seconds - SLACK_S < redis("TTL", key) <= seconds)

    def test_the_first_commands_after_a_sleep_are_right(self):
        with Cluster("--redis", "any", nodes=1, env=self.env) as c:
            redis = self.connect(c)
            redis.pipeline("SET session v EX 3600", "SET lock a NX EX 3600", f"SET week v EX {WEEK}",
                           "HSETEX h EX 3600 FIELDS 1 old v")
            ends = redis("EXPIRETIME", "week")
            woke = time.monotonic()
            self.set_dates(DAY)
            replies = redis.pipeline("HGET h old", "HSETEX g EX 3600 FIELDS 1 new v", "GET session",
                                     "SET lock b NX EX 3600")
            if time.monotonic() - woke < 0.9:  # The gateway waits a second for the node's date.
                self.assertIsNone(replies[0])
                self.assertAlmostEqual(redis("HTTL", "g", "FIELDS", 1, "new")[0], HOUR, delta=SLACK_S)
            self.assertEqual(replies[1:], [1, None, "OK"])
            self.eventually("the field is gone", lambda: redis("HGET", "h", "old") is None)
            self.assertAlmostEqual(redis("EXPIRETIME", "week"), ends, delta=SLACK_S)

            backup = self.expect(run("avocado", "backup", "-", "--cluster", c.dir / "client.yaml", env=self.env), OK)
            self.expect(run("avocado", "restore", "-", "--prefix", "week", "--existing", "replace",
                            "--cluster", c.dir / "client.yaml", stdin=backup.stdout, env=self.env), OK)
            self.assertAlmostEqual(redis("EXPIRETIME", "week"), ends, delta=SLACK_S)

            self.set_dates(0)
            self.assertEqual(redis.pipeline("GET session", "HGET h old"), [None, None])
            script = "return redis.call('SET', KEYS[1], redis.call('TTL', KEYS[1]), 'KEEPTTL')"
            self.assertEqual(redis("EVAL", script, 1, "lock"), "OK")  # Its timer has more left than it was given.

    def test_a_pause_counts_beyond_the_longest_step_of_a_shards_clock(self):
        with Cluster("--redis", "any", nodes=1) as c:
            redis, pid = self.connect(c), c.pid(1)
            self.assertEqual(redis("SET", "session", "v", "EX", HOUR), "OK")
            written = time.monotonic()
            os.kill(pid, signal.SIGSTOP)
            try:
                time.sleep(12)
            finally:
                os.kill(pid, signal.SIGCONT)
            redis = self.connect(c)
            passed = time.monotonic() - written
            self.assertLess(redis("PTTL", "session") / 1000, HOUR - passed + 1)

    def test_one_wrong_date_after_another_ends_nothing(self):
        with Cluster("--redis", "any", env=self.env) as c:
            redis = self.connect(c)
            self.assertEqual(redis("SET", "session", "v", "EX", HOUR), "OK")
            self.await_keys(c, 1)
            for node in (1, 2, 3):
                disputed = total(c.status()[1], "expiry_disputed")
                self.set_dates(0, wrong_node=node)
                self.eventually("it is outvoted", lambda: total(c.status()[1], "expiry_disputed") > disputed, HANG_S)
                self.assertEqual(redis("GET", "session"), b"v")
                self.set_dates(0)
                for _ in range(2):  # No round that has counted this node's vote is left.
                    self.await_keys(c, 1)
            self.expect_left(redis, "session", HOUR)

    def test_downtime_counts_as_the_policy_says(self):
        def set_rule(word):
            text = self.expect(run("avocado", "policy", "show", "--dir", c.dir), OK).stdout.decode()
            text = re.sub(r"(?m)^policy: (\d+)", lambda m: f"policy: {int(m[1]) + 1}", text)
            text = re.sub(r"(?m)^expire_while_off: .*\n", "", text) + (f"expire_while_off: {word}\n" if word else "")
            (c.base / "next.yaml").write_text(text)
            return run("avocado", "policy", "set", c.base / "next.yaml", "--dir", c.dir)

        def start_at(day):
            self.set_dates(day * DAY)
            self.expect(c.up("--timeout", 55), OK)
            return self.connect(c)

        with Cluster("--flush-interval", 0, "--workers", 2, "--redis", "any", nodes=1, env=self.env) as c:
            self.expect(run("avocado", "status", "--dir", c.dir), OK, "expire_while_off: yes")
            self.assertEqual(self.connect(c).pipeline("SET session v EX 3600", f"SET week v EX {WEEK}"), ["OK"] * 2)
            kill_all(c.dir)
            redis = start_at(1)
            self.assertIsNone(redis("GET", "session"))
            self.expect_left(redis, "week", WEEK - DAY)

            self.expect(set_rule("maybe"), REFUSED, "yes or no")
            self.expect(set_rule(None), OK)  # as in the policy of an older release
            self.expect(run("avocado", "status", "--dir", c.dir, env=self.env), OK, "expire_while_off: yes")
            self.expect(set_rule("no"), OK)
            self.expect(run("avocado", "status", "--dir", c.dir, env=self.env), OK, "expire_while_off: no")
            c.down()
            self.expect_left(start_at(2), "week", WEEK - DAY)

            self.expect(set_rule("yes"), OK)
            c.down()
            self.expect_left(start_at(3), "week", WEEK - 2 * DAY)

            c.down()  # The last date was wrong, and is corrected while the machine is off.
            redis = start_at(2)
            self.expect_left(redis, "week", WEEK - DAY)
            self.assertIsNone(redis("GET", "session"))
