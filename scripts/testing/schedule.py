# SPDX-License-Identifier: Apache-2.0
"""The order in which tests/e2e/run.py starts classes of tests side by side.

The longest start first, so that none runs alone at the end. Classes with several machines mostly wait, and the others
mostly compute, so both kinds run together.
"""

import contextlib
import json
import os
import unittest
from pathlib import Path
from typing import Any

Tests = list[unittest.TestCase]

# The seconds of each test when it last passed on this machine. All clones share the file.
DURATIONS = Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")) / "avocado/e2e-seconds.json"
USUAL_S, USUAL_WITH_MACHINES_S = 6, 30


def has_machines(tests: Tests) -> bool:
    return tests[0].id().startswith("test_hosts_")


def weight(tests: Tests) -> float:
    """A cluster on several machines has about twice the processes of another test, and its CAS holds elections."""
    return 1.5 if has_machines(tests) else 1


def known_durations() -> dict[str, float]:
    try:
        return {name: float(seconds) for name, seconds in json.loads(DURATIONS.read_text()).items()}
    except (OSError, ValueError, TypeError, AttributeError):
        return {}


def remember_durations(results: list[dict[str, Any]]) -> None:
    passed = {line["name"]: round(line["duration"], 1) for line in results if line["result"] == "OK"}
    new = DURATIONS.with_suffix(f".{os.getpid()}")
    with contextlib.suppress(OSError):  # Without the file, only the order is worse.
        DURATIONS.parent.mkdir(parents=True, exist_ok=True)
        new.write_text(json.dumps(known_durations() | passed))
        new.replace(DURATIONS)


def longest_first(classes: list[Tests]) -> list[Tests]:
    def seconds(tests: Tests) -> float:
        usual = USUAL_WITH_MACHINES_S if has_machines(tests) else USUAL_S
        return sum(known.get(test.id(), usual) for test in tests)

    known = known_durations()
    return sorted(classes, key=seconds, reverse=True)


def take_next(waiting: list[Tests], running: list[Tests], jobs: int) -> Tests | None:
    """Classes with several machines get at most half of the jobs, unless no others are left."""
    if not waiting or sum(map(weight, running)) >= jobs:
        return None
    if sum(weight(tests) for tests in running if has_machines(tests)) >= jobs / 2:
        for index, tests in enumerate(waiting):
            if not has_machines(tests):
                return waiting.pop(index)
    return waiting.pop(0)
