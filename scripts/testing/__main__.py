# SPDX-License-Identifier: Apache-2.0
"""Installs the packages that are missing, builds, and runs the tests. What needs rights or tools that are not
there is skipped, with the reason; with $CI set, --ci and --full fail on a skip that is not in
scripts/testing/expected_skips.toml. The last line is 'N passed, N failed'; the exit code is 0 only if nothing failed."""

import argparse
import os
import signal
import sys
import time

from . import report, skips
from .runner import Run, Size
from .stages import STAGES


def arguments() -> argparse.Namespace:
    names = [stage.name for stage in STAGES]
    listing = "\n".join(f"  {s.name:14}{s.size.name.lower():7}{s.run.__doc__}" for s in STAGES)
    p = argparse.ArgumentParser(prog="scripts/test", description=__doc__, formatter_class=argparse.RawTextHelpFormatter,
                                epilog=f"stages, and the smallest size that runs them:\n{listing}")
    p.set_defaults(size=Size.QUICK, only=[], skip=[])
    p.add_argument("--ci", dest="size", action="store_const", const=Size.CI,
                   help="what CI runs: 30 to 35 minutes on two cores, instead of 5")
    p.add_argument("--full", dest="size", action="store_const", const=Size.FULL, help="everything: about 80 minutes")
    p.add_argument("--only", nargs="+", action="extend", choices=names, metavar="STAGE",
                   help="only these stages, of any size, and the builds that they need")
    p.add_argument("--skip", nargs="+", action="extend", choices=names, metavar="STAGE", help="without these stages")
    # The spellings of releases 0.1 and 0.2.
    p.add_argument("--packages", dest="only", action="append_const", const="release", help=argparse.SUPPRESS)
    for flag, stage in (("--no-tidy", "tidy"), ("--no-e2e", "e2e"), ("--no-dpdk", "dpdk")):
        p.add_argument(flag, dest="skip", action="append_const", const=stage, help=argparse.SUPPRESS)
    return p.parse_args()


def main() -> int:
    args = arguments()
    stages = [s for s in STAGES if (s.name in args.only if args.only else s.size <= args.size)]
    stages = [s for s in stages if s.name not in args.skip]
    if not stages:
        print("scripts/test: --skip leaves no stage to run", file=sys.stderr)
        return 2
    began = time.monotonic()
    run = Run(max(args.size, *(s.size for s in stages)))
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        run.execute(stages)
    except KeyboardInterrupt:
        run.stop()
        print("\nscripts/test: interrupted", file=sys.stderr)
        return 130
    if os.environ.get("CI") and run.size >= Size.CI:
        skips.fail_unexpected(run.finished)
    return report.summarize(run.finished, [s.name for s in STAGES if s not in stages], time.monotonic() - began)


sys.exit(main())
