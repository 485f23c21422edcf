# SPDX-License-Identifier: Apache-2.0
"""Installs the packages that are missing, builds, and runs the tests. What needs rights or tools that are not
there is skipped, with the reason; with $CI set, --ci and --full fail on a skipped stage, and on a skip that is not in
scripts/testing/expected_skips.toml. The last line is 'N passed, N failed'; the exit code is 0 only if nothing failed."""

import argparse
import os
import signal
import sys
import time

from . import report, skips
from .passed import PassedStages
from .runner import LOGS, ROOT, Job, Run, Size
from .stages import STAGES


def arguments() -> argparse.Namespace:
    names = [stage.name for stage in STAGES]
    listing = "\n".join(f"  {s.name:14}{s.size.name.lower():7}{s.run.__doc__}" for s in STAGES)
    p = argparse.ArgumentParser(prog="scripts/test", description=__doc__, formatter_class=argparse.RawTextHelpFormatter,
                                epilog=f"stages, and the smallest size that runs them:\n{listing}")
    p.set_defaults(size=Size.QUICK, only=[], skip=[])
    p.add_argument("--ci", dest="size", action="store_const", const=Size.CI,
                   help="what CI runs; docs/internals/testing.md has its times")
    p.add_argument("--full", dest="size", action="store_const", const=Size.FULL, help="everything, which takes hours")
    p.add_argument("--resume", action="store_true",
                   help="omit the stages that this commit, with its uncommitted changes, has passed at this size")
    p.add_argument("--only", nargs="+", action="extend", choices=names, metavar="STAGE",
                   help="only these stages, of any size, and the builds that they need")
    p.add_argument("--skip", nargs="+", action="extend", choices=names, metavar="STAGE", help="without these stages")
    return p.parse_args()


def main() -> int:
    args = arguments()
    stages = [s for s in STAGES if (s.name in args.only if args.only else s.size <= args.size)]
    stages = [s for s in stages if s.name not in args.skip]
    if not stages:
        print("scripts/test: --skip leaves no stage to run", file=sys.stderr)
        return 2
    began = time.monotonic()
    size = max(args.size, *(s.size for s in stages))
    is_strict = bool(os.environ.get("CI")) and size >= Size.CI
    passed = PassedStages(ROOT, LOGS, size, is_strict)
    if args.resume and passed.sources is None:
        print("scripts/test: --resume needs a git checkout, to know that the sources are unchanged; run without it",
              file=sys.stderr)
        return 2
    omitted = [s for s in stages if args.resume and s in passed]
    if args.resume:
        print(f"Stages that these sources have passed already: {' '.join(s.name for s in omitted) or 'none'}", flush=True)

    def after_stage(job: Job) -> None:
        if is_strict:
            skips.fail_unexpected([job])
        passed.update(job)

    run = Run(size, after_stage)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        run.execute([s for s in stages if s not in omitted])
    except KeyboardInterrupt:
        run.stop()
        print("\nscripts/test: interrupted; --resume continues with the stages that have not passed", file=sys.stderr)
        # The threads of stages may still be printing, on which a normal exit of Python aborts.
        sys.stdout.flush()
        os._exit(130)
    if is_strict:
        skips.fail_required(run.finished)
    covered = omitted + [job.stage for job in run.finished]
    return report.summarize(run.finished, [s.name for s in STAGES if s not in covered], time.monotonic() - began)


sys.exit(main())
