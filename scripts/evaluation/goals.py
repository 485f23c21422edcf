# SPDX-License-Identifier: Apache-2.0
"""The figures that the project aims at, beside those of a run."""

from html import escape
from typing import Any

# What is compared, its figure, ">=" or "<=", and the bound.
Goal = tuple[str, float, str, float]
Row = tuple[str, str, str, str]
CAVEAT = ", with failed operations"


def number(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 100 or value == int(value) else f"{value:.3g}"


def failed_operations(figures: Any) -> int:
    """Of all runs of the load generator, wherever an experiment keeps them."""
    if isinstance(figures, dict):
        return int(figures["errors"]) if "errors" in figures else failed_operations(list(figures.values()))
    return sum(map(failed_operations, figures)) if isinstance(figures, list) else 0


def rows(data: dict[str, Any], experiments: list[Any]) -> list[Row]:
    out = []
    for e in experiments:
        figures = data["experiments"].get(e.name)
        if figures is None or "failed" in figures:
            continue
        caveat = CAVEAT if failed_operations(figures) else ""
        for what, figure, relation, bound in e.goals(figures):
            is_met = {">=": figure >= bound, "<=": figure <= bound}[relation]
            out.append((what, number(figure), f"{relation} {number(bound)}", ("met" if is_met else "MISSED") + caveat))
    return out


def as_text(table: list[Row]) -> str:
    width = max((len(row[0]) for row in table), default=0)
    return "".join(f"{what:{width}} {figure:>9}  {goal:10} {verdict}\n" for what, figure, goal, verdict in table)


def as_html(table: list[Row]) -> str:
    lines = "".join(("<tr>" if row[-1] == "met" else "<tr class='warn'>") + "<th>" + "<td>".join(map(escape, row)) + "</tr>"
                    for row in table)
    return f"<h2>Goals</h2><table><tr><th><th>measured<th>goal<th></tr>{lines}</table>" if table else ""
