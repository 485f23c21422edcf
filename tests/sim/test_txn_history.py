#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""avocado-sim --check-history names each anomaly of transactions.

usage: test_txn_history.py SIM [TRANSACTIONS OF THE LONG HISTORY]
"""

import json
import random
import subprocess
import sys
import unittest

SIM = sys.argv[1]
LONG = int(sys.argv[2]) if len(sys.argv) > 2 else 10000


def line(steps, status="ok", call=0, end=100):
    return json.dumps({"client": 0, "txn": steps, "status": status, "invoke_ns": call, "return_ns": end})


def t(words, *more, **named):
    """x+1 appends 1 to x; x=12 reads [1, 2]."""
    return line([["append", w[0], int(w[2:])] if w[1] == "+" else ["read", w[0], [int(d) for d in w[2:]]]
                 for w in words.split()], *more, **named)


ANOMALIES = [
    ("write cycle", t("x+1 y+1"), t("x+2 y+2"), t("x=12 y=21")),
    ("aborted read", t("x+1", "fail"), t("x=1")),
    ("circular information flow", t("x+1 y=2"), t("y+2 x=1")),
    ("read skew", t("x+1 x+2"), t("x=1")),
    ("read skew", t("x+1 y+1"), t("x=1 y=")),
    ("read skew", t("x+1 y+1", "unknown", end=None), t("x=1 y=")),
    ("read skew", t("x+1"), t("x= x=1")),
    ("lost update", t("x= x+1"), t("x= x+2"), t("x=12")),
    ("write skew", t("x= y+1"), t("y= x+1")),
    ("write skew", t("x= x+1"), t("x= x+2")),
    ("long fork", t("x+1"), t("y+1"), t("x=1 y="), t("x= y=1")),
    ("stale read", t("x+1", end=1), t("x=", call=2)),
    ("stale read", t("x+1", end=1), t("y+1", call=2), t("x= y=1")),
    ("lost append", t("x+1", end=1), t("x+2", call=2), t("x=2")),
    ("against real time", t("x=1", end=1), t("x+1", call=2)),
    ("incompatible reads", t("x+1"), t("x+2"), t("x=1"), t("x=2")),
    ("garbage read", t("y+1"), t("x=1")),
    ("duplicate append", t("x+1"), t("x=11")),
    ("internal inconsistency", t("x+1 x=")),
    ("internal inconsistency", t("x=1 x+1")),
    ("internal inconsistency", t("x+1 x+2"), t("x=21")),
]


def long_history():
    draw, lists = random.Random(1), {}
    for i in range(LONG):
        steps = []
        for j in range(draw.randint(1, 4)):
            key = i // 20 + draw.randrange(10)
            if draw.random() < 0.5:
                lists.setdefault(key, []).append(4 * i + j)
                steps.append(["append", key, 4 * i + j])
            else:
                steps.append(["read", key, list(lists.get(key, []))])
        yield line(steps, call=i + draw.randrange(100), end=i + 100 + draw.randrange(100))


class Histories(unittest.TestCase):
    def check(self, code, text, *lines):
        done = subprocess.run([SIM, "--check-history", "/dev/stdin"], input="\n".join(lines), encoding="utf-8",
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, code, done.stdout)
        self.assertIn(text, done.stdout)
        return done.stdout

    def test_each_anomaly_is_named(self):
        for name, *lines in ANOMALIES:
            with self.subTest(lines):
                self.check(1, name, *lines)

    def test_what_is_allowed(self):
        self.check(0, "strictly serializable", t("x+1", end=1), t("x=", call=1))
        self.check(0, "2 committed", t("x+1", "unknown", end=1), t("x=", call=2, end=3), t("x=1", call=4))
        self.check(0, "1 committed", "\ufeff" + t("x=9 x+1", "fail") + "\r", "", t("x= x+2 x=2 x+3"))

    def test_one_stale_read_in_a_long_history_gets_a_short_explanation(self):
        lines = list(long_history())
        self.check(0, f"{LONG} transactions", *lines)
        told = self.check(1, "T2 precedes T1: it read key \"x\" without the 1 that T1 appended",
                          t("x+1"), t("x=", call=LONG, end=LONG), *lines)
        self.assertEqual(told.count("precedes"), 2)

    def test_bad_input(self):
        for bad in [line([["append", "x"]]), line([["read", "x", ["1"]]]), line([["put", "x", []]]), line(3), "[]",
                    line([["append", None, 1]]), t("x=", "done"), t("x=", end=None), t("x=", call=101),
                    t("x=", call=-1), t("x=")[:-4]]:
            self.check(64, "line 2", t("x="), bad)
        self.check(3, "both append 1", t("x+1", "fail"), t("x+1"))
        self.assertNotIn("\x1b", self.check(1, "garbage", t("\x1b=1")))


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
