# SPDX-License-Identifier: Apache-2.0
"""The end of a run: failures, what was left out, the times of stages and of the slowest tests, and the totals."""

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


def summarize(jobs: Sequence[Job], seconds: float) -> int:
    """The exit code."""
    results = [(f"{job.stage.name}: {r.name}", r) for job in jobs for r in job.results]
    failed = [(name, r) for name, r in results if r.outcome == "failed"]
    for name, r in failed:
        lines = [line for line in r.output.splitlines() if not PROGRESS.match(line)]
        print(f"\n== {name}", *lines[-OUTPUT_LINES:], sep="\n")

    left_out = collections.defaultdict(list)
    for name, r in results:
        if r.outcome == "left out":
            why = r.output.strip().splitlines() or ["its output does not say why"]
            left_out[why[-1].removeprefix("left out: ")].append(name)
    for reason, names in left_out.items():
        print(f"\nleft out, {reason}\n{textwrap.indent(chr(10).join(names), '    ')}")

    print(f"\nStages (* ran in the background; the logs are in {LOGS.relative_to(ROOT)}/):")
    for job in sorted(jobs, key=lambda job: job.began):
        name = job.stage.name + "*" * job.stage.in_background
        print(f"{job.seconds:7.0f} s  {name:15}{counts(job.results) if job.results else ''}".rstrip())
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
