# SPDX-License-Identifier: Apache-2.0
"""Counts lines of C for the limits on programs, files and functions.

No limit counts assertions, includes or include guards, so nobody gains by leaving them out. The simulator's marks
(REACHED) are not in the product, and count as assertions. A line that also has other code counts as usual.
"""

import re
from collections.abc import Iterator

# Comments and literals: what they say is not code.
PROSE = re.compile(r'/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])*\'', re.S)
ASSERTION = re.compile(r"^[ \t]*(?:CHECK|REACHED|REACHED_IF|assert|_Static_assert|static_assert)\s*\(", re.M)
STATEMENT_END = re.compile(r";[ \t]*\\?$", re.M)
INCLUDE = re.compile(r"^[ \t]*#[ \t]*(?:include\b|pragma once\b)", re.M)
GUARD = re.compile(r"\s*(?P<open>#ifndef (\w+) *\n#define \2) *\n.*^(?P<close>#endif)\s*", re.S | re.M)
# clang-format gives the braces of a function, and no others, a line of their own.
BODY = re.compile(r"^\{ *$.*?^\}", re.S | re.M)


def mask(match: re.Match[str]) -> str:
    """Replaces a literal by an empty one, and a comment by its line breaks."""
    return "\n" * match[0].count("\n") + ("" if match[0].startswith("/") else '""')


class Source:
    """A C file. Lines are numbered from 0."""

    def __init__(self, text: str) -> None:
        self.code = PROSE.sub(mask, text)
        self.lines = self.code.splitlines()
        self.exempt = {self.line_at(match.start()) for match in INCLUDE.finditer(self.code)}
        if guard := GUARD.fullmatch(self.code):
            self.exempt.update(self.lines_of(*guard.span("open")), self.lines_of(*guard.span("close")))
        written = text.split("\n")
        for lines in self.assertions():
            # The comment that explains an assertion is a part of it.
            first = lines.start
            while first > 0 and written[first - 1].strip() and not self.lines[first - 1].strip():
                first -= 1
            self.exempt.update(range(first, lines.stop))

    def line_at(self, offset: int) -> int:
        return self.code.count("\n", 0, offset)

    def lines_of(self, start: int, end: int) -> range:
        return range(self.line_at(start), self.line_at(end) + 1)

    def assertions(self) -> Iterator[range]:
        for match in ASSERTION.finditer(self.code):
            end, depth = match.end(), 1
            while depth > 0 and end < len(self.code):
                depth += {"(": 1, ")": -1}.get(self.code[end], 0)
                end += 1
            if STATEMENT_END.match(self.code, end):
                yield self.lines_of(match.start(), end)

    def code_lines(self) -> int:
        """What the file adds to a program. Comments and blank lines do not count."""
        return sum(1 for n, line in enumerate(self.lines) if line.strip() and n not in self.exempt)

    def file_lines(self) -> int:
        return len(self.lines) - len(self.exempt)

    def functions(self) -> Iterator[tuple[int, int]]:
        """The line of each function's opening brace, and how many lines follow it."""
        for body in BODY.finditer(self.code):
            lines = self.lines_of(*body.span())
            yield lines.start, len(set(lines[1:]) - self.exempt)
