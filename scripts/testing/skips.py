# SPDX-License-Identifier: Apache-2.0
"""Turns the skips that CI does not expect into failures. Nobody reads what an automatic run has skipped, so a
missing tool or a new decorator would otherwise take tests out of it unnoticed.

AVOCADO_REQUIRED_TESTS has patterns of test names, separated by commas, for a job that exists to run those tests.
No skip of them is excused, and each pattern must match a test."""

import os
import tomllib
from collections.abc import Sequence
from fnmatch import fnmatchcase
from pathlib import Path

from .runner import ROOT, Job, Result

EXPECTED = Path(__file__).with_name("expected_skips.toml")
REQUIRED = "AVOCADO_REQUIRED_TESTS"


def require(jobs: Sequence[Job], pattern: str) -> None:
    results = [r for job in jobs for r in job.results if fnmatchcase(f"{job.stage.name}: {r.name}", pattern)]
    if not results:
        jobs[-1].results.append(Result(REQUIRED, "failed", f"no test that matches '{pattern}' has run"))
    for result in results:
        if result.outcome == "skipped":
            result.outcome = "failed"
            result.output = f"skipped, although {REQUIRED} names it: {result.reason}"


def fail_required(jobs: Sequence[Job]) -> None:
    """Takes all jobs of a run, because a pattern may match in any of them."""
    for pattern in os.environ.get(REQUIRED, "").split(","):
        if pattern.strip():
            require(jobs, pattern.strip())


def fail_unexpected(jobs: Sequence[Job]) -> None:
    """Nothing excuses a stage that has run no test."""
    entries = tomllib.loads(EXPECTED.read_text())["skip"]
    for job in jobs:
        is_stage_skipped = all(result.outcome == "skipped" for result in job.results)
        for result in job.results:
            name = f"{job.stage.name}: {result.name}"
            if is_stage_skipped:
                result.outcome = "failed"
                result.output = f"the stage was skipped; supply what it lacks, or give --skip {job.stage.name}: {result.reason}"
            elif result.outcome == "skipped" and not any(
                    any(part in result.reason for part in entry["reasons"])
                    and any(fnmatchcase(name, pattern) for pattern in entry["tests"]) for entry in entries):
                result.outcome = "failed"
                result.output = f"skipped, which {EXPECTED.relative_to(ROOT)} does not expect: {result.reason}"
