# SPDX-License-Identifier: Apache-2.0
"""What the ways of moving packets cost, under load and without any."""

import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from .clusters import Clusters
from .experiments import Context, Experiment, median
from .processes import descendants
from .systems import Avocado, free_ports


def cost_us(run: dict[str, Any]) -> float:
    return float(run["cost"]["replicas_us"] + run["cost"]["load_us"])


def of_udp(runs: dict[str, Any], io: str) -> Any:
    """Median and range of the rounds' ratios."""
    return median([cost_us(a) / cost_us(b) for a, b in zip(runs[io], runs["udp"])])


class Packets(Clusters):
    name, title = "packets", "Ways of moving packets"
    text = ("Each kind of avocado up --io, with 8 clients and 16 operations in flight on each. Processor time is that of "
            "all processes, the load included. With dpdk only the replicas talk past the kernel; with shm clients do, too.")

    def ways(self, c: Context) -> list[tuple[str, dict[str, Any], dict[str, Any]]]:
        return [(io, {"up": ("--io", io)}, {}) for io in ("udp", "shm", "ring", "ring+shm", "dpdk")]

    def goals(self, data: dict[str, Any]) -> list[tuple[str, float, str, float]]:
        return [(f"processor time of a {w}: {io} / udp", of_udp(runs, io)[0], "<=", 1.0 if io == "shm" else 1.3)
                for w, runs in data.items() for io in runs if io != "udp"]

    def show(self, data: dict[str, Any]) -> str:
        rows = "<tr><th>processor time, of that of udp" + "".join(f"<th>{w}" for w in data) + "</tr>"
        for io in data["get"]:
            ratios = [of_udp(runs, io) for runs in data.values()]
            rows += f"<tr><th>{io}" + "".join("<td>{:.2f} ({:.2f} to {:.2f})".format(*r) for r in ratios) + "</tr>"
        return f"{super().show(data)}<table>{rows}</table>"


def ran_ns(folder: Path) -> dict[str, int]:
    """By the name of each daemon of a cluster. The ticks of /proc/PID/stat are too coarse for this."""
    ran = {}
    for record in sorted(folder.glob("run/*.pid")):
        pid = int(record.read_text().split()[0])
        pids = [pid] if record.stem == "supervisor" else [pid, *descendants(pid)]
        ran[record.stem] = sum(int(f.read_text().split()[0]) for p in pids for f in Path(f"/proc/{p}").glob("task/*/schedstat"))
    return ran


class Idle(Experiment):
    name, title = "idle", "Without load"
    text = ("Three nodes with 10,000 records, once they have compared them all and anti-entropy rests. "
            "A node in split mode includes its avocado-hostd.")
    kinds, records, settle_s = ("udp", "shm", "ring"), 10_000, 20

    def runs(self, c: Context) -> int:
        return 1

    def measure(self, c: Context) -> dict[str, dict[str, float]]:
        c.progress.step(self.title)
        with ExitStack() as stack:
            systems = {io: c.up(stack, Avocado, up=("--io", io, "--redis", free_ports(1)[0])) for io in self.kinds}
            for s in systems.values():
                c.bench(s, "get", records=self.records, seconds=0.1)
            time.sleep(self.settle_s)
            before, began = {io: ran_ns(s.data) for io, s in systems.items()}, time.monotonic_ns()
            time.sleep(6 if c.quick else 20)
            took = time.monotonic_ns() - began
            after = {io: ran_ns(s.data) for io, s in systems.items()}
        return {io: {name: 100 * (ns - before[io][name]) / took for name, ns in after[io].items()} for io in self.kinds}

    def goals(self, data: dict[str, dict[str, float]]) -> list[tuple[str, float, str, float]]:
        return [(f"idle node, {io}: % of a core", max(v for name, v in shares.items() if name.startswith("node")), "<=", 0.1)
                for io, shares in data.items()]

    def show(self, data: dict[str, dict[str, float]]) -> str:
        rows = "".join(f"<tr><th>{name}" + "".join(f"<td>{shares[name]:.3f}" for shares in data.values()) + "</tr>"
                       for name in data["udp"])
        return "<table><tr><th>% of a core" + "".join(f"<th>{io}" for io in data) + f"</tr>{rows}</table>"


ALL = [Packets, Idle]
