#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Documents have short lines and links that work; ADRs have one number each and are in the index.

usage: check_docs.py ROOT
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

import tree


def prose(page: Path) -> str:
    return re.sub(r"```.*?```", "", page.read_text(), flags=re.S)


def anchors(page: Path) -> set[str]:
    headings = re.findall(r"^#+ (.*)", prose(page), re.M)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def long_lines(page: Path, limit: int) -> Iterator[str]:
    for n, line in enumerate(page.read_text().splitlines(), 1):
        columns = len(re.sub(r"\]\([^)]+\)", "]", line))  # readers do not see where a link leads
        if columns > limit:
            yield f"{page}:{n}: {columns} columns, at most {limit}"


def broken_links(page: Path) -> Iterator[str]:
    for link in re.findall(r"\]\(([^):\s]+)\)", prose(page)):
        name, _, anchor = link.partition("#")
        target = page.parent / name if name else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            yield f"{page}: the link to {link} leads nowhere"


def misfiled_adrs(folder: Path) -> Iterator[str]:
    index = (folder / "README.md").read_text()
    first: dict[int, Path] = {}
    for page in sorted(folder.glob("[0-9]*.md")):
        number = int(page.name[:4])
        if first.setdefault(number, page) != page:
            yield f"{page}: {first[number].name} has this number already"
        if not page.read_text().startswith(f"# ADR {number}: "):
            yield f"{page}: the first line must be '# ADR {number}: Title'"
        if f"({page.name})" not in index:
            yield f"{page}: add it to docs/internals/adr/README.md"


def main() -> int:
    root = Path(sys.argv[1])
    limit = tree.policy(root)["limits"]["line_columns"]
    pages = sorted(root.glob("*.md")) + tree.files(root / "docs", ".md", ".1", ".3", ".8")
    errors = list(misfiled_adrs(root / "docs/internals/adr"))
    for page in pages:
        errors += [*long_lines(page, limit), *broken_links(page)]
    return tree.finish(f"{len(pages)} documents", errors)


if __name__ == "__main__":
    sys.exit(main())
