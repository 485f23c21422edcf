#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Documents have short lines and links that work; every page is in its index, and ADRs have one number each.

Pages for users cite no clause numbers, and every docs/ path that a document or the code names exists.

usage: check_docs.py ROOT
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

import check_clauses
import tree

FOR_USERS = ("README.md", "CHANGELOG.md", "docs/start/", "docs/use/", "docs/operate/", "docs/security/",
             "docs/reference/")
# Scripts have no suffix. Neither have the fuzzers' inputs, which may name anything.
MAY_NAME_PAGES = ("", ".md", ".1", ".3", ".8", ".c", ".h", ".def", ".py", ".sh", ".js", ".html", ".pml", ".build",
                  ".in", ".template", ".toml", ".yaml", ".yml", ".conf", ".txt")
NOT_TEXT = "fuzz/corpus/"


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


def cited_clauses(page: Path, clauses: set[str]) -> Iterator[str]:
    for n, line in enumerate(page.read_text().splitlines(), 1):
        for cited in check_clauses.ID.finditer(line.replace("\\-", "-")):  # manual pages escape hyphens
            if cited[0] in clauses:
                yield f"{page}:{n}: {cited[0]} means nothing to users; state the rule, or link to its page"


def missing_pages(root: Path, file: Path) -> Iterator[str]:
    for n, line in enumerate(file.read_text(errors="replace").splitlines(), 1):
        for path in re.findall(r"(?<![\w/.-])docs/[\w./-]*\w", line.replace("\\-", "-")):
            if not (root / path).exists() and not any(root.glob(path + "-*.md")):  # an ADR by its number alone
                yield f"{file}:{n}: {path} does not exist"


def misfiled_adrs(folder: Path) -> Iterator[str]:
    first: dict[int, Path] = {}
    for page in sorted(folder.glob("[0-9]*.md")):
        number = int(page.name[:4])
        if first.setdefault(number, page) != page:
            yield f"{page}: {first[number].name} has this number already"
        if not page.read_text().startswith(f"# ADR {number}: "):
            yield f"{page}: the first line must be '# ADR {number}: Title'"


def unlisted_pages(docs: Path) -> Iterator[str]:
    """The index of a page is the nearest README.md above it."""
    for page in tree.files(docs, ".md"):
        index = next(folder / "README.md" for folder in page.parents if (folder / "README.md").exists())
        if page != index and f"({page.relative_to(index.parent)})" not in index.read_text():
            yield f"{page}: add it to {index}"


def main() -> int:
    root = Path(sys.argv[1])
    limit = tree.policy(root)["limits"]["line_columns"]
    pages = sorted(root.glob("*.md")) + tree.files(root / "docs", ".md", ".1", ".3", ".8")
    errors = [*misfiled_adrs(root / "docs/internals/adr"), *unlisted_pages(root / "docs")]
    foreign = tree.policy(root)["clauses"]["foreign"]
    clauses = {c for c in check_clauses.defined_in(root, []) if c.partition("-")[0] not in foreign}
    for page in pages:
        errors += [*long_lines(page, limit), *broken_links(page)]
        if page.relative_to(root).as_posix().startswith(FOR_USERS):
            errors += cited_clauses(page, clauses)
    for file in tree.files(root, *MAY_NAME_PAGES):
        if not file.relative_to(root).as_posix().startswith(NOT_TEXT):
            errors += missing_pages(root, file)
    return tree.finish(f"{len(pages)} documents", errors)


if __name__ == "__main__":
    sys.exit(main())
