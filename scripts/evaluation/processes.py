# SPDX-License-Identifier: Apache-2.0
"""What the kernel knows of processes."""

from pathlib import Path


def descendants(pid):
    """Children, their children, and so on, that run now."""
    found = []
    for task in Path(f"/proc/{pid}/task").glob("*"):
        try:
            children = [int(c) for c in (task / "children").read_text().split()]
        except OSError:  # it ended
            continue
        for child in children:
            found += [child, *descendants(child)]
    return found
