# SPDX-License-Identifier: Apache-2.0
"""Transactions of libavocado as applications use and misuse them. The scenes are in txn_user.c."""

import shutil
import subprocess

from cluster import BUILD, OK, Case, Cluster, run
from test_durable import cut_power


class Transactions(Case):
    def test_calls_and_mistakes(self):
        under = ["valgrind", "-q", "--error-exitcode=99", "--leak-check=full"] if shutil.which("valgrind") else []
        with Cluster("--workers", 2) as c:
            self.expect(subprocess.run([*under, BUILD / "tests/e2e/txn_user", c.yaml], capture_output=True), OK)

    def test_intents_longer_than_any_value_survive_a_power_cut(self):
        longest = 1 << 20
        with Cluster("--flush-interval", 0) as c:
            for letter in b"a", b"b":
                self.expect(c.avocado("txn", stdin=b"put short " + letter + b"\nput long " + letter * (longest - 1)), OK)
            self.expect(run("tests/e2e/txn_user", c.yaml, "long"), OK)
            cut_power(c)
            self.expect(c.up(), OK)
            self.assertEqual(c.avocado("get", "long").stdout.count(b"b"), longest - 1)
