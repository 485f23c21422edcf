#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks a small model with spin, in every state: levels.pml, or the one that is named.

The rules must hold, each broken rule must be found, and the witness must show that the model gets
anywhere. Exit: 0 all as it must be, 1 not, 77 spin is not installed.
"""

import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

SOURCE = Path(__file__).resolve().with_name(sys.argv[1] if len(sys.argv) > 1 else "levels.pml")
MUST_FAIL = {"blocking.pml": ["ANY_READ_COUNTS", "WATCH_FROM_NOW", "SERVED_ENDS_DUE", "WRITES_BLIND",
                              "ANY_NEAR_READ", "WITNESS"],
             "busy.pml": ["ANY_PROOF", "LEFT_TO_FAILED", "PASSES_FIRST", "PASSES_OTHER_KEY", "WITNESS"],
             "held.pml": ["RELEASES_ALL", "READS_EARLY", "ONE_FILTER", "SKIPS_RUNNING", "WITNESS"],
             "barrier.pml": ["READS_PASS", "ONE_PASS", "LIFTS_EARLY", "WITNESS"],
             "leftovers.pml": ["NO_CLAIM", "NO_INQUIRY", "NO_WITHDRAWAL", "NO_HOLD", "DROPS_ALL", "WITNESS"],
             "fences.pml": ["NO_FENCE", "TRUSTS_FENCE", "OWNERS_WAIT", "NEVER_ENDS", "WITNESS"],
             "withdraw.pml": ["NO_INQUIRY", "NO_PROMISE", "ONE_SUFFICES", "FIRST_QUORUM", "WITNESS"],
             "helpers.pml": ["NO_REFUSAL", "WHILE_OPEN", "WITNESS"],
             "revocation.pml": ["NO_DEADLINE", "AFTER_HELLO", "COUNTS_OUTAGE", "WITNESS"],
             "checks.pml": ["ALWAYS_SAME", "PASSES_HOLDS", "OVERRUN", "TRUSTS_RECENT", "ONCE", "TOGETHER",
                            "HIDES_WAIT", "WITNESS"],
             "prefixes.pml": ["SETTLES_EARLY", "HOLDS_UNNAMED", "OVERRUN", "SWAPS_MEMBERS", "JOINS_PASS", "WITNESS"],
             "span.pml": ["ONE_BY_ONE", "RECEIVES_FIRST", "UNFLUSHED", "APPLIES_EARLY", "LEAVES_SNAPSHOT",
                          "ERASES_EARLY", "RESUMES_ALONE", "WITNESS"],
             "commit.pml": ["ACCEPTS_FIRST", "ANSWERS_EARLY", "CLOSES_EARLY", "FETCHES_ONE", "UNFLUSHED",
                            "APPLIES_ALONE", "COPIES_OPEN", "LACKS_PARENT", "OWN_VERDICT", "FORGOTTEN_ABORTS",
                            "AHEAD_OF_PARENT", "SNAPSHOT_OMITS", "RETURNS_ORPHAN", "COPIES_CHILD_FIRST",
                            "FREES_LANE", "FOLLOWS_SETTLED", "WITNESS"],
             "near.pml": ["UNCONFIRMED", "VALIDATES_EARLY", "WITNESS"],
             "channels.pml": ["NO_QUORUM", "NO_REPEAT", "OWES_NOTHING", "FORGETS_PAST", "HIDES_DROP",
                              "CARRIES_LATE", "WITNESS"],
             "levels.pml": ["JOIN_BY_ACTIVE", "MAJORITY_RAISES", "WORD_OF_THE_DEAD", "WITNESS"],
             "durable.pml": ["MARKS_UNSTORED", "WITNESS_IGNORED", "LATE_LOADS", "LATE_ERASED", "NO_COPY",
                             "KEEPS_PROPOSALS", "WITNESS"],
             "flush.pml": ["REFUSAL_UNFLUSHED", "SETTLE_UNFLUSHED", "SWEEP_UNFLUSHED", "VALIDATION_UNFLUSHED",
                           "READ_UNFLUSHED", "WRITE_BACK_UNFLUSHED", "COMMIT_UNFLUSHED", "OWN_VOTE_UNFLUSHED",
                           "WITNESS"],
             "forwarding.pml": ["IGNORES_LEASE", "REUSES_EARLY", "PASSES_READ", "READS_FIRST", "CLOSES_BY_PUT",
                                "NO_LAST_CHECK", "WITNESS"],
             "locks.pml": ["OLD_PUT_COVERS", "OLD_CLIENT_ABORTS", "HIDDEN_KEY_COUNTS", "HIDDEN_KEY_ABORTS",
                           "RECOVERY_ONLY_READS", "SETTLES_WHILE_STAGED", "VALIDATES_BESIDE_PLACE",
                           "STAGES_UNVALIDATED", "WITNESS"],
             "orphans.pml": ["NO_PROOF", "PROOF_OF_ANY_RECORD", "PROOF_OF_ANY_NUMBER", "READERS_FORCE", "ENDLESS",
                             "WITNESS"],
             "pages.pml": ["PAGES_FIRST", "DROPS_LATER", "ID_RETURNS", "ROOT_FIRST", "DELETES_BLIND", "RESTORES_LAST",
                           "WITNESS"],
             "markers.pml": ["UNFLUSHED", "PLAIN_PAGES", "IGNORES_LEASE", "LEASE_LAST", "COMMITS_LATE", "NO_REMARK",
                             "NO_RECHECK", "WITNESS"],
             "readers.pml": ["ROOT_FIRST", "ROOTED_EARLY", "RETAINS_ALL", "LEASE_FIRST", "READER_STAYS", "OOM_AT_ONCE",
                             "LEASE_OUTRANKS_KEYS", "WITNESS"],
             "reap.pml": ["UNJUDGED", "OVERRULES", "WITHDRAWS_ANY", "WITNESS"],
             "restart.pml": ["STAYS", "BY_TAG", "DISKS_TAG", "SHOWN", "SKIPS_GONE", "WITNESS"],
             "roster.pml": ["COUNTS_UNFIT", "COUNTS_SILENT", "COUNTS_DAMAGED", "WITNESS"],
             "shares.pml": ["NO_RESERVE", "ONE_ACCOUNT", "IDS_SHARE_POOL", "DROPS_NAME", "WITNESS"],
             "snapshot.pml": ["CONFIRMS_CHANGED", "CONFIRMS_EARLY", "LAST_ENTRY", "LIVE_RECORDS", "READS_ONE",
                              "IGNORES_RECORDS", "WITNESS"],
             "split.pml": ["DROPS_PROPOSALS", "ANSWERS_EARLY", "PARENT_SERVES", "KEEPS_SESSIONS", "USES_OLDER",
                           "WITNESS"],
             "stage_split.pml": ["ONE_PART_REPORTS", "STAGES_ANNOUNCED", "FOREIGN_KEYS", "ASKS_BY_ITEM", "WITNESS"],
             "long_steps.pml": ["NO_VALIDATION", "READS_MORE", "WRITES", "WITNESS"],
             "fields.pml": ["ONLY_HIDES", "TRUSTS_PURGE", "PURGES_BLIND", "WITNESS"],
             "patches.pml": ["ANY_BASE", "NO_RESEND", "ANY_VERSION", "WITNESS"],
             "unseal.pml": ["IGNORES_PROMISE", "IGNORES_ACCEPTED", "UNSEALS_ALONE", "OUTCOME_UNCOPIED", "WITNESS"],
             "watch.pml": ["NO_FIRST_NOTICE", "TRUSTS_ONE", "NO_PROBE", "PROBES_ANYWHERE", "NO_RESCAN", "NO_SYNC", "WITNESS"],
             "evictions.pml": ["EVICTS_ANYBODY", "OLD_COPY_COUNTS", "WITNESS"]}[SOURCE.name]
# These take longer to compile than to search.
SMALL_MODELS = ("forwarding", "levels", "locks", "long_steps", "orphans", "shares", "busy", "near",
                "patches", "unseal", "fences", "held", "readers", "restart", "revocation", "withdraw",
                "span", "helpers", "barrier", "leftovers")
MUST_HOLD = {"commit.pml": ["DISKS", "CHANGE", "FIVE", "FIVE_DISKS"],
             "checks.pml": ["ORDERED"]}.get(SOURCE.name, [])
OPTIMIZE = "-O0" if SOURCE.stem in SMALL_MODELS else "-O1"


def search(variant: str) -> str:
    with tempfile.TemporaryDirectory() as work:
        shutil.copy(SOURCE, work)
        for command in (["spin", f"-D{variant}", "-a", SOURCE.name],
                        ["gcc", "-w", OPTIMIZE, "-DSAFETY", "-o", "pan", "pan.c"]):
            subprocess.run(command, cwd=work, check=True)
        return subprocess.run(["./pan", "-b", "-w20"], cwd=work, capture_output=True, text=True).stdout


def main() -> int:
    if shutil.which("spin") is None:
        print("left out: spin is not installed")
        return 77
    for variant in ["AS_SPECIFIED", *MUST_HOLD, *MUST_FAIL]:
        output = search(variant)
        expected = "assertion violated" if variant in MUST_FAIL else "errors: 0"
        if expected not in output:
            print(f"{variant}: expected '{expected}'\n{output}")
            return 1
        print(f"{variant}: {expected}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
