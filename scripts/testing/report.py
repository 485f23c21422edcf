# SPDX-License-Identifier: Apache-2.0
"""The end of a run: failures, what was skipped and why, the times of stages and of the slowest tests, and the totals."""

import collections
import re
import textwrap
from collections.abc import Sequence

from .runner import LOGS, ROOT, Job, Result

OUTPUT_LINES = 60
SLOWEST = 10
PROGRESS = re.compile(r"\[\d+/\d+\]")


def counts(results: Sequence[Result]) -> str:
    n = collections.Counter(r.outcome for r in results)
    return f"{n['passed']} passed, {n['failed']} failed"


def summarize(jobs: Sequence[Job], not_run: Sequence[str], seconds: float) -> int:
    """The exit code."""
    results = [(f"{job.stage.name}: {r.name}", r) for job in jobs for r in job.results]
    failed = [(name, r) for name, r in results if r.outcome == "failed"]
    for name, r in failed:
        lines = [line for line in r.output.splitlines() if not PROGRESS.match(line)]
        print(f"\n== {name}", *lines[-OUTPUT_LINES:], sep="\n")

    skipped = collections.defaultdict(list)
    for name, r in results:
        if r.outcome == "skipped":
            skipped[r.reason].append(name)
    for reason, names in skipped.items():
        print(f"\nskipped, {reason}\n{textwrap.indent(chr(10).join(names), '    ')}")
    if not_run:
        print(f"\nStages that were not run (see --help): {' '.join(not_run)}")

    print(f"\nStages (* ran in the background; the logs are in {LOGS.relative_to(ROOT)}/):")
    for job in sorted(jobs, key=lambda job: job.began):
        name = job.stage.name + "*" * job.stage.in_background
        tally = f"{counts(job.results)}, {sum(r.outcome == 'skipped' for r in job.results)} skipped" if job.results else ""
        print(f"{job.seconds:7.0f} s  {name:15}{tally}".rstrip())
    print(f"{seconds:7.0f} s  in all\n\nSlowest tests:")
    for name, r in sorted(results, key=lambda pair: -pair[1].seconds)[:SLOWEST]:
        print(f"{r.seconds:7.1f} s  {name}")
    print()
    for name, r in failed:
        # The end of a long log is often all that is read, so the cause stands here again.
        last = [line[:300] for line in r.output.splitlines() if line.strip()][-3:]
        print(f"FAILED: {name}", *last, sep="\n    ")
    print(counts([r for _, r in results]))
    return 1 if failed else 0
