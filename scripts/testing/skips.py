# SPDX-License-Identifier: Apache-2.0
"""Turns the skips that CI does not expect into failures. Nobody reads what an automatic run has skipped, so a
missing tool or a new decorator would otherwise take tests out of it unnoticed."""

import tomllib
from collections.abc import Sequence
from fnmatch import fnmatchcase
from pathlib import Path

from .runner import ROOT, Job

EXPECTED = Path(__file__).with_name("expected_skips.toml")


def fail_unexpected(jobs: Sequence[Job]) -> None:
    entries = tomllib.loads(EXPECTED.read_text())["skip"]
    for job in jobs:
        for result in job.results:
            name = f"{job.stage.name}: {result.name}"
            if result.outcome == "skipped" and not any(
                    any(part in result.reason for part in entry["reasons"])
                    and any(fnmatchcase(name, pattern) for pattern in entry["tests"]) for entry in entries):
                result.outcome = "failed"
                result.output = f"skipped, which {EXPECTED.relative_to(ROOT)} does not expect: {result.reason}"
