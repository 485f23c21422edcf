# SPDX-License-Identifier: Apache-2.0
"""The manual's performance page and the README's figures, from the raw figures of a run."""

import re
import textwrap
from pathlib import Path
from typing import Any

from . import gateway_zones, plots, readme_chart
from .experiments import ROUNDS, SECONDS, Experiment, failed_operations
from .report import remarks
from .systems import Etcd
from .tables import Table

Data = dict[str, Any]
TEMPLATE = Path(__file__).with_name("performance.md.in")
PAGE = "docs/reference/performance.md"
FIELD = re.compile(r"^\{\{(\w+)\}\}$", re.M)
IMAGES = "docs/images"
CHART = f"{IMAGES}/headline.svg"
QUOTED = gateway_zones.DurableZones.name  # The README quotes this experiment.
# This table of the README is ours, with the paragraph after it.
HEADLINE = re.compile(r"^\| in three zones \| .*?\n\n.*?(?=\n\n)", re.M | re.S)


def wrap(text: str) -> str:
    """Words joined by ~ stay on one line."""
    return textwrap.fill(text.replace(" × ", "~×~"), 100, break_long_words=False, break_on_hyphens=False).replace("~", " ")


def experiment_names() -> list[str]:
    return [name for name in FIELD.findall(TEMPLATE.read_text()) if name not in ("run", "method")]


def measured(data: Data, name: str) -> Any:
    figures = data["experiments"].get(name)
    return None if figures is None or "failed" in figures else figures


def section(data: Data, e: Experiment) -> str:
    if (figures := measured(data, e.name)) is None:
        return f"The experiment `{e.name}` {'failed' if e.name in data['experiments'] else 'was left out'} in this run."
    failed = failed_operations(figures)
    warnings = [*([f"{failed:,} operations failed."] if failed else []), *remarks(data, e.name)]
    pictures = [f"![{e.title}: {name}](../images/{e.name}-{name}.svg)" for name in e.pictures(figures)]
    return "\n\n".join(filter(None, [wrap(f"{e.text[:-1]} (`{e.name}`)."), *pictures,
                                     *(table.markdown() for table in e.tables(figures)),
                                     wrap(" ".join([e.summary(figures), *(f"**{text}**" for text in warnings)]).strip())]))


def rounds_text(data: Data) -> str:
    if data["quick"] or data["repetitions"] < ROUNDS or data["seconds"] < SECONDS:
        return (f"**These are rough figures, from {data['repetitions']} × {data['seconds']:g}~s.** Published figures need "
                f"{ROUNDS} rounds of {SECONDS:g}~s, without `--quick`.")
    return (f"Each figure is the median of {data['repetitions']} interleaved rounds of {data['seconds']:g}~s, and ± is the "
            "largest distance of a round from it.")


def run_text(data: Data) -> str:
    return wrap(f"`scripts/evaluate~--page` wrote this page from commit `{data['commit']}` on {data['date'].split()[0]} "
                f"({data['machine']}). {rounds_text(data)}")


def versions_text(data: Data) -> str:
    versions = ", ".join(f"{name}~{version}" for name, version in data["versions"].items())
    return f"The versions are {versions}." if versions else ""


def method_text(data: Data) -> str:
    return wrap(f"Unless a section says otherwise, there are {data['records']:,} keys of 16 bytes with values of 64 bytes, drawn "
                f"uniformly. etcd and the enclave experiment have at most {Etcd.records_max:,}. {versions_text(data)}".strip())


def page(data: Data, known: dict[str, Experiment]) -> str:
    experiments = [known[name] for name in experiment_names()]
    fields = {"run": run_text(data), "method": method_text(data), **{e.name: section(data, e) for e in experiments}}
    return FIELD.sub(lambda m: fields[m[1]], TEMPLATE.read_text())


def headline_table(data: Data) -> Table | None:
    """None if the run lacks something that it quotes."""
    zones = measured(data, QUOTED)
    if not zones or "Redis" not in zones:
        return None
    table = gateway_zones.DurableZones().tables({name: zones[name] for name in ("gateway", "Redis")})[0]
    rates = [row for row in table.rows if "/s" in str(row[0])]
    return Table(["in three zones", "Avocado", "Redis with WAITAOF"], rates)


def headline(data: Data, table: Table) -> str:
    machine = data["machine"].rsplit(", Linux", 1)[0]
    return (table.markdown() + "\n\n" +
            wrap(f"The zones are {gateway_zones.RTT_MS}~ms apart, and 50 clients have 16 commands in flight each, or one. All "
                 f"processes share one machine ({machine}) and its disk, without a TEE. {rounds_text(data)}"))


def write_pictures(root: Path, data: Data, known: dict[str, Experiment]) -> None:
    for experiment in experiment_names():
        if (figures := measured(data, experiment)) is not None:
            for name, plot in known[experiment].pictures(figures).items():
                (root / IMAGES).mkdir(parents=True, exist_ok=True)
                (root / IMAGES / f"{experiment}-{name}.svg").write_text(plots.as_file(plot))


def write_sections(root: Path, data: Data, known: dict[str, Experiment]) -> list[str]:
    """Replaces the sections of these experiments in the page as it stands, and returns their names. The text of the
    template, which surrounds each section, says where it is."""
    names = [name for name in experiment_names() if measured(data, name) is not None]
    pattern = "".join(f"(?P<{part}>.*?)" if i % 2 else re.escape(part) for i, part in enumerate(FIELD.split(TEMPLATE.read_text())))
    found = re.fullmatch(pattern, (root / PAGE).read_text(), re.S) if (root / PAGE).exists() else None
    if found is None or not names:
        return []
    origin = wrap(f"This section is from commit `{data['commit']}` on {data['date'].split()[0]} ({data['machine']}). "
                  f"{rounds_text(data)} {versions_text(data)}".strip())
    fields = found.groupdict() | {name: f"{section(data, known[name])}\n\n{origin}" for name in names}
    (root / PAGE).write_text(FIELD.sub(lambda m: fields[m[1]], TEMPLATE.read_text()))
    write_pictures(root, data, known)
    return names


def write(root: Path, data: Data, known: dict[str, Experiment]) -> list[str]:
    """Returns what the user should hear."""
    (root / PAGE).parent.mkdir(parents=True, exist_ok=True)
    (root / PAGE).write_text(page(data, known))
    write_pictures(root, data, known)
    return [f"wrote {root / PAGE}", write_readme(root, data)]


def write_readme(root: Path, data: Data) -> str:
    """Returns what the user should hear."""
    readme, table = root / "README.md", headline_table(data)
    if table is None:
        return f"{readme} is unchanged: its figures need the experiment {QUOTED}, with Redis"
    text = headline(data, table)
    if not readme.exists() or not HEADLINE.search(readme.read_text()):
        return f"{readme} has no table that begins like this one, which belongs there:\n{text}"
    readme.write_text(HEADLINE.sub(lambda _: text, readme.read_text(), 1))
    (root / IMAGES).mkdir(parents=True, exist_ok=True)
    (root / CHART).write_text(readme_chart.draw(table))
    return f"wrote the figures in {readme}, and its chart"
