# SPDX-License-Identifier: Apache-2.0
"""The manual's performance page and the README's figures, from the raw figures of a run."""

import re
import textwrap
from pathlib import Path
from typing import Any

from . import goals
from .experiments import Experiment, median_ratio, middle
from .systems import Avocado, Etcd, RedisAlone
from .tables import Table, figure
from .zones import Zones

Data = dict[str, Any]
TEMPLATE = Path(__file__).with_name("performance.md.in")
PAGE = "docs/reference/performance.md"
FIELD = re.compile(r"^\{\{(\w+)\}\}$", re.M)
HEADLINE = re.compile(r"^With three replicas .*?(?=\n\n)", re.M | re.S)  # That paragraph of the README is ours.


def wrap(text: str) -> str:
    """Words joined by ~ stay on one line."""
    return textwrap.fill(text, 100, break_long_words=False, break_on_hyphens=False).replace("~", " ")


def experiment_names() -> list[str]:
    return [name for name in FIELD.findall(TEMPLATE.read_text()) if name not in ("run", "goals", "method")]


def measured(data: Data, name: str) -> Any:
    figures = data["experiments"].get(name)
    return None if figures is None or "failed" in figures else figures


def section(data: Data, e: Experiment) -> str:
    if (figures := measured(data, e.name)) is None:
        return f"The experiment `{e.name}` {'failed' if e.name in data['experiments'] else 'was left out'} in this run."
    rounds, failed = data.get("rounds", {}).get(e.name, 1), goals.failed_operations(figures)
    text = f"{e.text[:-1]} (`{e.name}`{f', {rounds}~rounds' if rounds > 1 else ''})."
    return "\n\n".join([wrap(text), *(table.markdown() for table in e.tables(figures)),
                        *([f"**{failed:,} operations failed.**"] if failed else [])])


def run_text(data: Data) -> str:
    busy = f" **Other work was running** (load average {data['load_before']:.1f})." if data.get("was_busy") else ""
    rough = " **These are the rough figures of `--quick`.**" if data["quick"] else ""
    return wrap(f"`scripts/evaluate~--page` wrote this page from commit `{data['commit']}` on {data['date'].split()[0]}. "
                f"The machine: {data['machine']}.{busy}{rough}")


def method_text(data: Data) -> str:
    return wrap(f"Unless a section says otherwise, there are {data.get('records', 0):,} records with keys of 16 bytes and "
                f"values of 64, drawn uniformly; etcd has at most {Etcd.records_max:,}. Lone operations, and those on paths "
                f"with faults, use fewer. Most runs last {data['seconds']:g}~s after a warm-up, and at least ten round trips. "
                "A name in brackets repeats that experiment: `scripts/evaluate~--only~NAME`. "
                + "".join(f"{note.rstrip('.')}. " for note in data["notes"]))


def goals_text(data: Data, experiments: list[Experiment]) -> str:
    rows = [(what, value, goal.replace(">=", "≥").replace("<=", "≤"), verdict.replace(goals.CAVEAT, " †"))
            for what, value, goal, verdict in goals.rows(data, experiments)]
    return (wrap("What the project aims at, beside this run. Round trips are rounded to whole ones. "
                 "† marks an experiment in which operations failed.") + "\n\n" +
            Table(["", "measured", "goal", ""], rows).markdown())


def page(data: Data, known: dict[str, Experiment]) -> str:
    experiments = [known[name] for name in experiment_names()]
    fields = {"run": run_text(data), "method": method_text(data), "goals": goals_text(data, experiments),
              **{e.name: section(data, e) for e in experiments}}
    return FIELD.sub(lambda m: fields[m[1]], TEMPLATE.read_text())


def headline(data: Data) -> str | None:
    """None if the run lacks something that it quotes."""
    shallow, deep, zones = (measured(data, name) for name in ("read_ratio", "deepest", "zones"))
    if not (shallow and deep and zones and RedisAlone.name in shallow):
        return None
    ratios = [median_ratio(runs, figures[RedisAlone.name][share])
              for figures in (shallow, deep) for share, runs in figures[Avocado.name].items()]
    get_ms, put_ms = (max(middle(zones[Avocado.name][f"{place}: {w}"], "p50_us") for place in Zones.places) / 1000
                      for w in ("get", "put"))
    gets, puts = (figure(middle(deep[Avocado.name][share])) for share in ("100", "0"))
    return wrap(f"With three replicas in zones that are 1~ms apart, the native client (libavocado) takes {get_ms:.1f}~ms "
                f"for a get and {put_ms:.1f}~ms for a put. "
                f"Without delay it does about {gets} gets or {puts} puts a second with deep queues, and under load "
                f"{min(ratios):.1f} to {max(ratios):.1f} times as many as a Redis with TLS. The nodes have separate "
                f"addresses, and share one machine ({data['machine'].rsplit(', Linux', 1)[0]}) with their load "
                f"([performance]({PAGE})).")


def write(root: Path, data: Data, known: dict[str, Experiment]) -> list[str]:
    """Returns what the user should hear."""
    (root / PAGE).parent.mkdir(parents=True, exist_ok=True)
    (root / PAGE).write_text(page(data, known))
    readme, text = root / "README.md", headline(data)
    if text is None:
        return [f"wrote {root / PAGE}", f"{readme} is unchanged: its figures take zones, read_ratio and deepest, with Redis"]
    if not readme.exists() or not HEADLINE.search(readme.read_text()):
        return [f"wrote {root / PAGE}", f"{readme} has no paragraph that begins like this one, which belongs there:\n{text}"]
    readme.write_text(HEADLINE.sub(lambda _: text or "", readme.read_text(), 1))
    return [f"wrote {root / PAGE} and the figures in {readme}"]
