# SPDX-License-Identifier: Apache-2.0
"""The README's bar chart, drawn from the table that the README shows below it."""

from html import escape

from .tables import Table

TITLE = "Requests per second in three zones"
NOTE = "50 clients with 16 commands in flight each, or one, on one machine without a TEE. Longer is better."
COLORS = ("#1e7d3c", "#8a9199")
WIDTH, LEFT, TOP = 740, 240, 73
LONGEST_BAR, BAR_HEIGHT, BAR_STEP, GROUP_STEP = 370, 24, 28, 80


def median(cell: object) -> float:
    """The first number of a cell such as "1,200 ±4%"."""
    return float(str(cell).split()[0].replace(",", ""))


def draw(table: Table) -> str:
    """Returns an SVG file with a group of bars for each row, and a bar for each store."""
    stores = table.head[1:]
    largest = max(median(cell) for row in table.rows for cell in row[1:]) or 1
    height = TOP + GROUP_STEP * len(table.rows)
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" height="{height}" '
        'font-family="Helvetica, Arial, sans-serif" font-size="14" fill="#1b1b1b">',
        f"<title>{TITLE}, of {escape(' and of '.join(stores))}</title>",
        # An opaque background keeps the picture readable on dark pages.
        f'<rect width="{WIDTH}" height="{height}" rx="8" fill="#ffffff"/>',
        f'<text x="20" y="30" font-size="16" font-weight="bold">{TITLE}</text>',
        f'<text x="20" y="50" font-size="13" fill="#444">{NOTE}</text>',
    ]
    for i, (name, *cells) in enumerate(table.rows):
        top = TOP + GROUP_STEP * i
        command = str(name).replace("/s, 50", "")
        lines.append(f'<text x="20" y="{top + 32}" font-size="16" font-weight="bold">{escape(command)}</text>')
        for j, (store, color, cell) in enumerate(zip(stores, COLORS, cells, strict=True)):
            y = top + BAR_STEP * j
            length = round(LONGEST_BAR * median(cell) / largest)
            lines += [
                f'<text x="{LEFT - 10}" y="{y + 17}" text-anchor="end">{escape(store)}</text>',
                f'<rect x="{LEFT}" y="{y}" width="{length}" height="{BAR_HEIGHT}" fill="{color}"/>',
                f'<text x="{LEFT + length + 8}" y="{y + 17}">{escape(str(cell))}</text>',
            ]
    lines += [f'<line x1="{LEFT}" y1="{TOP - 7}" x2="{LEFT}" y2="{height - 21}" stroke="#444"/>', "</svg>"]
    return "\n".join(lines) + "\n"
