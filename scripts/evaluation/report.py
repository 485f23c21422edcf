# SPDX-License-Identifier: Apache-2.0
"""One page that needs nothing else, from the raw figures."""

from html import escape

from . import plots
from .systems import PEERS, Avocado

STYLE = """body{font:15px/1.5 sans-serif;max-width:800px;margin:2em auto;padding:0 1em;color:#222}
table{border-collapse:collapse;margin:1em 0}td,th{padding:3px 10px;text-align:right;border-bottom:1px solid #ddd}
th:first-child{text-align:left}svg{width:100%}.warn{color:#c62828}""" + plots.STYLE


def remarks(data, name):
    """What the reader must know about the run of one experiment."""
    run = data["runs"][name]
    return [*([f"These figures are from commit {run['commit']}."] if run["commit"] != data["commit"] else []),
            *(["Other work was running on the machine."] if run["was_busy"] else []),
            *(f"{note.rstrip('.')}." for note in run["notes"])]


def page(data, experiments):
    out = [f'<!doctype html><html lang="en"><meta charset="utf-8"><title>Avocado: evaluation</title>'
           '<meta name="viewport" content="width=device-width, initial-scale=1">'
           f"<style>{STYLE}</style><h1>Avocado: evaluation</h1>",
           f"<p>{escape(data['machine'])}; {escape(data['date'])}; commit {escape(data['commit'])}. "
           f"Servers and load share these cores, each in a network namespace of its own. Up to "
           f"{data['repetitions']} repetition{'s' if data['repetitions'] > 1 else ''} of {data['seconds']:g} s a point; bars are medians, "
           "thin lines reach from the smallest to the largest. Compare figures within a plot, not with other machines.</p>",
           "<h2>What the others promise</h2><table>"]
    for system in (Avocado, *PEERS):
        out.append(f"<tr><th>{escape(system.name)}<td style='text-align:left'>{escape(system.guarantee)}</tr>")
    out.append("</table>")
    for e in experiments:
        if e.name not in data["experiments"]:
            continue
        found = data["experiments"][e.name]
        out.append(f"<h2>{escape(e.title)}</h2><p>{escape(e.text)}</p>")
        out.append(f"<p class='warn'>{escape(found['failed'])}</p>" if "failed" in found else e.show(found))
        for note in remarks(data, e.name):
            out.append(f"<p class='warn'>{escape(note)}</p>")
    return "\n".join(out) + "</html>\n"
