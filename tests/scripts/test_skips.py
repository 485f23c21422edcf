# SPDX-License-Identifier: Apache-2.0
"""Which skipped tests fail a run of CI."""

import os
import re
import sys
import unittest
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "scripts"))

from testing import skips  # noqa: E402
from testing.runner import Result  # noqa: E402

NIGHTLY = re.search(r"required-tests: '(.*)'", (ROOT / ".github/workflows/ci.yml").read_text())[1]
ENCLAVE_TESTS = ["test_enclaves.UnderGramine.test_a", "test_enclave_host.UnderGramine.test_b"]


def failures(required, results, stage="e2e", others=(Result("test_that_ran", "passed"),)):
    job = SimpleNamespace(stage=SimpleNamespace(name=stage), results=[*others, *results])
    with mock.patch.dict(os.environ, AVOCADO_REQUIRED_TESTS=required):
        skips.fail_unexpected([job])
        skips.fail_required([job])
    return [result.name for result in job.results if result.outcome == "failed"]


def enclave_tests(outcome, reason=""):
    return [Result(name, outcome, reason) for name in ENCLAVE_TESTS]


class Skips(unittest.TestCase):
    def test_only_listed_skips_are_excused(self):
        self.assertEqual(failures("", enclave_tests("skipped", "Gramine is not in PATH")), [])
        self.assertEqual(failures("", enclave_tests("skipped", "a new reason")), ENCLAVE_TESTS)

    def test_a_skipped_stage_fails(self):
        for stage in "release", "guest", "npm":
            self.assertEqual(failures("", [Result("all", "skipped", "it takes root")], stage, others=()), ["all"])
        self.assertEqual(failures("", enclave_tests("skipped", "Gramine is not in PATH"), others=()), ENCLAVE_TESTS)

    def test_the_stage_release_may_not_skip_the_installation(self):
        self.assertEqual(failures("", [Result("test_installed", "skipped", "containers take root")], "release"), ["test_installed"])

    def test_the_nightly_job_excuses_no_skip_of_an_enclave_test(self):
        for reason in "Gramine is not in PATH", "no IPv6":
            self.assertEqual(failures(NIGHTLY, enclave_tests("skipped", reason)), ENCLAVE_TESTS)

    def test_the_nightly_job_excuses_other_skips(self):
        self.assertEqual(failures(NIGHTLY, [*enclave_tests("passed"), Result("test_other", "skipped", "no IPv6")]), [])

    def test_a_required_test_that_was_renamed_or_excluded_fails(self):
        self.assertEqual(failures(NIGHTLY, enclave_tests("passed")[:1]), [skips.REQUIRED])


if __name__ == "__main__":
    unittest.main()
