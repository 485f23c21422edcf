# SPDX-License-Identifier: Apache-2.0
"""Transactions of libavocado as applications use and misuse them. The scenes are in txn_user.c."""

import shutil
import subprocess

from cluster import BUILD, OK, Case, Cluster


class Transactions(Case):
    def test_calls_and_mistakes(self):
        under = ["valgrind", "-q", "--error-exitcode=99", "--leak-check=full"] if shutil.which("valgrind") else []
        with Cluster("--workers", 2) as c:
            self.expect(subprocess.run([*under, BUILD / "tests/e2e/txn_user", c.yaml], capture_output=True), OK)
