# SPDX-License-Identifier: Apache-2.0
"""The evaluation's page, from figures that were made up: all of them are on it, and it needs nothing else."""

import html
import json
import os
import re
import runpy
import signal
import subprocess
import sys
import tempfile
import types
import unittest
import xml.dom.minidom
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent.parent
sys.path.insert(0, str(ROOT / "scripts"))

import check_docs
from evaluation import ALL, clusters, durable, enclave, flames, gateway, gateway_batches, gateway_types, manual, paging, plots, scale
from evaluation import bft_smart, gateway_objects, gateway_trips, queues, shared_keys, tables, traffic, transactions
from evaluation import command_cases, cores, documents, migration, readme_chart, transfers, zones

EVALUATE = runpy.run_path(str(ROOT / "scripts/evaluate"))
KNOWN = {e.name: e() for e in ALL}
CLUSTERS = {e.name for e in clusters.ALL if issubclass(e, clusters.Clusters)}


def run(ops_per_s, errors=0, behind=0, rate=0):
    return {"ops": ops_per_s, "ops_per_s": ops_per_s, "errors": errors, "p50_us": 100, "p90_us": 200, "p99_us": 300,
            "max_us": 5000, "lost_races": 0, "behind": behind, "errors_by_status": {}, "config": {"rate": rate},
            "cost": {"replicas_us": 7.25, "load_us": 3, "datagrams": 0.5, "bytes": 300}}


ROUNDS = [run(200000), run(220000), run(150000)]


def between_zones(name):
    """None for other experiments."""
    points = {
        "zones": [f"{place}: {w}" for place in zones.Zones.places for w in (*zones.Zones.workloads, "busy get", "busy put")],
        "round_trips": zones.RoundTrips.points,
        "straggler": [f"{case}: {w}" for case in zones.Straggler.cases for w in zones.Straggler.workloads],
        "loss": ["get, 1 %"], "long_values": [f"{how} {w}" for how in ("lone", "many") for w in ("get", "put")],
        "bottleneck": [f"{load}, queue of 40 ms" for load in transfers.Bottleneck.loads], "rebuild": ["10 ms"]}.get(name)
    at = run(123456) | {"p50_us": 41500, "mbit": 12.5, "flow_mbit": 80.1, "s": 2.5, "mb": 100, "keys": 1000000}
    return points and {system: dict.fromkeys(points, [at]) for system in (zones.OURS, zones.THEIRS)}


def made_up(name):
    if figures := between_zones(name):
        return figures
    if name == "redis_benchmark":
        return {system: {depth: [{"GET": 1000, "LRANGE_600": rate}] for depth in ("1", "16")} for system, rate in (("Avocado", 50), ("Redis", 200))}
    if name == "commands":
        cases = {"hash, small: HLEN {k}": 2, "list, large: LPUSH {k} {v};RPOP {k}": 16, "list, small: LPUSH {k} {v};RPOP {k}": 4}
        return {label: [{"avocado_us": 3 * ratio, "redis_us": 3, "ratio": ratio}] for label, ratio in cases.items()}
    if name == "cores":
        return {str(n): {"Avocado": dict.fromkeys(cores.Cores.points, [run(1000 * n) | {"busy_cores": n}])} for n in cores.core_counts(64)}
    if name == "thread_cost":
        return {system: dict.fromkeys(cores.ThreadCost.points, [run(1000) | {"all_us": 4}]) for system in cores.ThreadCost.systems}
    if name == "zone_loss":
        return {"a": 100, "b": 87.5, "c": 100}
    if name == "scale_redis":
        return {"Avocado, MULTI": {str(n): [run(1000 * n)] for n in (3, 6, 9)}}
    if name == "scale_out":
        return {load: {str(n): [run(1000 * n) | {"evenness": 0.9, "busiest_us": 2.5}] for n in scale.ScaleOut.sizes} | {scale.NO_QUOTA: [run(27000)]}
                for load in scale.ScaleOut.loads}
    if name == "kill":
        rows = [{"seconds": t / 10, "ops_per_s": 1000 + t, "p99_us": 200 + t, "max_us": 400 + t} for t in range(60)]
        return {"killed_at_s": 2, "records": 1234567, "timeline": rows, "result": run(7654321)}
    if name == "model":
        at = {"ops_per_s": 100000, "cores": 2, "load_us": 5, "replicas_us": 15, "datagrams": 0.5, "bytes": 300}
        return {"get": {"16": [at], "128": [{**at, "replicas_us": 6, "datagrams": 0.1}]}}
    if name == "packets":
        return {"get": {"udp": [run(1000)], "ring": [run(2000)]}}
    if name == "enclave":
        return {"get": {"ordinary": [run(2000) | {"calls_per_s": None, "busy": 0.6}], enclave.RINGS: [run(1000) | {"calls_per_s": 5}]}}
    if name == "idle":
        return {"udp": {"node-1": 0.05, "cas": 0.2}}
    if name == "attestation":
        return {"joins": {"a join": [{"p50_ms": 8.25, "p99_ms": 17, "per_s": 123}]}, "verdicts": {"sgx": [2.5, 3.5, 4.5]}}
    if name == "gateway":
        at = run(1000) | {"gateway_us": 1, "servers_us": 2, "load_us": 3, "all_us": 3, "busiest_us": 1.25}
        return {system.name: {x: [at] for x in gateway.Speed.points} for system in gateway.Speed.systems}
    if name == "overload":
        timeline = [{"seconds": t / 10, "ops_per_s": 500, "p99_us": 90000 if 10 < t <= 24 else 300} for t in range(1, 31)]
        loads = {"0.5": [run(500)], "1": [run(1000)], "2": [run(950, errors=7) | {"errors_by_status": {"busy": 7}}]}
        return {"capacity": 1000, "loads": {"gateway": loads},
                "steps": {"gateway": {"began_s": 1, "ended_s": 2, "timeline": timeline, "runs": []}}}
    if name == "gateway_batches":
        points = (*gateway_batches.Batches.pipelines, *gateway_batches.Batches.rates)
        return {system.name: {x: [run(1000) | {"least_share": 1}] for x in points} for system in (gateway.Gateway, gateway.RedisAlone)}
    if name == "gateway_types":
        return {system: {x: [run(100000 * (1 + i) if system == "gateway" else 400000) | {"all_us": 9, "busiest_us": 4}]
                         for i, x in enumerate(gateway_types.POINTS)}
                for system in gateway_types.Types.systems}
    if name in ("gateway_zones", "durable_zones"):
        return {system: dict.fromkeys(KNOWN[name].points, ROUNDS) for system in KNOWN[name].systems}
    if name == "flush_cost":
        return {system: dict.fromkeys(durable.FlushCost.points, [run(1000) | {"all_us": 4 + i}])
                for i, system in enumerate(durable.FlushCost.systems)}
    if name == "gateway_trips":
        return {system: dict.fromkeys(gateway_trips.POINTS, [run(50) | {"p50_us": 42000}]) for system in gateway_trips.SYSTEMS}
    if name == "traffic":
        return {system: dict.fromkeys(traffic.POINTS, [{"bytes": 1234}]) for system in traffic.Traffic.systems}
    if name == "bft_smart":
        return {"Avocado": {"0": ROUNDS}, bft_smart.Byzantine.unpipelined: {"0": ROUNDS},
                "BFT-SMaRt": {"0": [run(10000), run(20000), run(50000)]}}
    if name == "gateway_objects":
        return {size: {x: [run(1000)] for x in gateway_objects.FORMS} for size in ("small", "large")}
    if name in ("queues", "queue_failover"):
        return {"RQ": dict.fromkeys(queues.STORES, {"jobs_per_s": 900, "lost": 0, "repeated": 1, "longest_pause_s": 2.5})}
    if name == "shared_types":
        return {"10": dict.fromkeys(shared_keys.SHAPES, dict.fromkeys(shared_keys.WORKLOADS, ROUNDS))}
    if name == "shared_jobs":
        return {shape: {"BullMQ": [run(200)]} for shape in shared_keys.SHAPES} | {shared_keys.REDIS_WAIT: {"BullMQ": [run(150)]}}
    if name == "gateway_idle":
        return {"loopback": {"connections": 1000, "before_mib": 9, "mib": 10}}
    if name == "paging":
        return {store: [dict.fromkeys(("keys", *paging.Paging.works), 5)] for store in (paging.BEYOND, "inside")}
    if name == "transactions":
        at = run(1000) | {"seconds": 1, "transactions": {"conflicts": 7, "commits_by_client": [400, 600]}}
        points = (transactions.TRANSFERS, transactions.CONTENDED, transactions.FOUR)
        return {system: dict.fromkeys(points, [at]) for system in ("Avocado", "etcd TLS")}
    if name == "backup":
        return {"1000": [dict.fromkeys(durable.Backup.columns, 1.5)]}
    if name == "json":
        return {command: dict.fromkeys(documents.Documents.sizes, [{"ms": 2}]) for pair in documents.Documents.pairs for command in pair}
    if name == "search":
        once = dict.fromkeys(("recall", "graph_recall", "load_ms", "insert_ms", "first_s"), 1)
        return {"1,000": once | dict.fromkeys(documents.Search.series, [{"ms": 2}])}
    if name == "migration":
        return {"1000": [dict.fromkeys(migration.Migration.columns, 1.5)]}
    if name == "counts":
        ends = {"client": 5000, "coordinator": 10000, "members": 1234}
        return {"compiler": "gcc", "cases": {"get, 1 in flight": {
            "instructions": 16234, "layers": {"rpc": 7777, "store": 1111}, "ends": ends,
            **{k: {"client": 1, "coordinator": 2, "members": 1.5} for k in ("messages", "datagrams", "bytes")}}}}
    points = {"deep": [0, 50, 95, 100], "deepest": [0, 50, 95, 100], "read_ratio": [0, 50, 95, 100], "unloaded": ["get", "put"], "value_size": [16, 1024],
              "working_set": [10000, 1000000], "latency_curve": [1000, 2000],
              "slow_disks": [f"{ms} ms: {x}" for ms in durable.SlowDisks.flushes_ms for x in durable.SlowDisks.points],
              "durable": [0, 95]}.get(name, ["one", "two"])
    series = ["get", "put"] if name in (*CLUSTERS, "working_set") else ["Avocado", "etcd TLS"]
    figures = {s: {str(x): [run(31415 * (i + 1), rate=1000)] for x in points} for i, s in enumerate(series)}
    return {"budget_mib": 94, **figures} if name == "working_set" else figures


def run_of(experiments, commit="c0ffee", was_busy=False, notes=(), **others):
    return {"machine": "<m&m>", "commit": commit, "quick": False, "seconds": 3, "repetitions": 3, "records": 100000,
            "date": "today", "versions": {"Valkey": "9.0.1"}, "experiments": experiments,
            "runs": dict.fromkeys(experiments, {"commit": commit, "was_busy": was_busy, "notes": notes}), **others}


class Page(unittest.TestCase):
    def page(self, *parts):
        with tempfile.TemporaryDirectory() as d:
            names = [self.figures(Path(d) / f"{i}.json", p, was_busy=True, notes=["a note"]) for i, p in enumerate(parts)]
            subprocess.run([sys.executable, ROOT / "scripts/evaluate", "--show", *names, "--out", d], check=True)
            return (Path(d) / "index.html").read_text()

    def figures(self, path, experiments, **others):
        path.write_text(json.dumps(run_of(experiments, **others)))
        return path

    def test_a_wrong_checkout_of_bft_smart_is_refused_before_anything_is_built(self):
        def refusal(*words):
            done = subprocess.run([sys.executable, ROOT / "scripts/evaluate", "--no-install", "--build", "/dev/null", *words],
                                  capture_output=True, text=True)
            self.assertEqual(done.returncode, 2)
            return done.stderr

        self.assertIn("needs --bft-smart DIR", refusal("--only", "bft_smart"))
        with tempfile.TemporaryDirectory() as d:
            self.assertIn("top folder", refusal("--bft-smart", d))
            Path(d, "config").mkdir()
            for settings, words in (("", "has no MACs"), ("system.communication.useMACs = 1", "jar is missing")):
                Path(d, "config/system.config").write_text(settings)
                self.assertIn(words, refusal("--bft-smart", d))

    def test_all_experiments(self):
        page = self.page({e.name: made_up(e.name) for e in ALL})
        for e in ALL:
            self.assertIn(html.escape(e.title), page)
        self.assertIn("31,415", page)
        self.assertIn("(0.50×)", page)  # of the other's throughput in ours
        self.assertIn("&lt;m&amp;m&gt;", page)
        self.assertIn("a note", page)
        self.assertIn("Other work was running", page)
        self.assertIn("<td>7.25<td>3.00<td>0.50", page)     # what an operation costs a cluster
        self.assertIn("a join<td>8.25<td>17.0<td>123", page)
        self.assertIn("SGX, 3 samples<td>3.50", page)
        self.assertIn("get, 1 in flight: messages<td>1.0<td>2.0<td>1.5<td>4.5", page)
        self.assertIn("<td>7,777<td>1,111", page)
        self.assertNotRegex(page, r"(src|href)=")
        svgs = re.findall(r"<svg.*?</svg>", page, re.S)
        self.assertIn("<td>100,000<td>100,000</tr>", page)  # two cores, 20 us an operation
        self.assertIn("<td>1.60 M, by CPU", page)           # 24 cores, 15 us
        self.assertIn("get<td>3.75<td>22.5", page)          # the line through (0.5, 15) and (0.1, 6)
        self.assertGreaterEqual(len(svgs), 18)  # The other experiments have only tables.
        for svg in svgs:
            xml.dom.minidom.parseString(svg)
            self.assertNotIn("nan", svg)

    def test_ratios_are_of_the_same_round(self):
        rounds = lambda *values: {str(x): [run(v) for v in values] for x in (0, 50, 95, 100)}
        page = self.page({"read_ratio": {"Avocado": rounds(100, 400, 200), "etcd TLS": rounds(100, 100, 100)}})
        self.assertIn("(2.00×, 1.00 to 4.00)", page)

    def test_parts_make_one_page(self):
        page = self.page({"unloaded": made_up("unloaded"), "deep": {"failed": "the first time"}},
                         {"deep": made_up("deep")})
        self.assertIn("with 800 in flight", page)
        self.assertIn("Latency without load", page)
        self.assertNotIn("the first time", page)

    def test_failures_are_said(self):
        page = self.page({"read_ratio": {"failed": "no such luck"}, "replicas": {
            "get": {"one": [run(100, errors=17)]}, "put": {"one": [run(100)]}}})
        self.assertIn("no such luck", page)
        self.assertIn("get at one: 17", page)


class Manual(unittest.TestCase):
    README = "Before.\n\n| in three zones | Avocado |\n|---|---|\n| any | 1 |\n\nIt\nwas slow.\n\nAfter.\n"

    def written(self, **others):
        """The page and the README."""
        experiments = {name: made_up(name) for name in manual.experiment_names()}
        experiments["read_ratio"]["Redis TLS, no WAIT"] = {x: [run(15000, errors=1)] for x in experiments["read_ratio"]["Avocado"]}
        with tempfile.TemporaryDirectory() as d:
            readme, page = Path(d, "README.md"), Path(d, manual.PAGE)
            readme.write_text(self.README)
            figures = Page().figures(Path(d, "f.json"), experiments | others)
            subprocess.run([sys.executable, ROOT / "scripts/evaluate", "--show", figures, "--out", d, "--page", d], check=True,
                           stdout=subprocess.DEVNULL)
            self.assertEqual([*check_docs.long_lines(page, 100), *check_docs.long_lines(readme, 100)], [])
            self.assertLessEqual({"through-the-gateway", "shared-keys-through-gateways", "beyond-the-budget",
                                  "backups-and-durable-mode"}, check_docs.anchors(page))
            return page.read_text(), readme.read_text()

    def test_the_page_and_the_readme_have_the_figures_of_the_run(self):
        page, readme = self.written()
        self.assertEqual(re.findall(r"^## (.*)", page, re.M)[0], "The default cluster")
        self.assertIn("| SET, 50 × 1 | 4 | 5 | 6 | 1.25 |", page)
        self.assertIn("| LRANGE_600 | 50 | 200 | 0.25 |", page)
        self.assertIn("| LPUSH, RPOP (list, large) | 48 | 3 | 16 |\n| HLEN (hash, small) | 6 | 3 | 2 |\n\n", page)
        for line in ("| GET/s, 50 × 16 | 200,000 ±25% |", "| 200,000 ±25% | 11 ±82% |", "at 11 times the rate", "Valkey 9.0.1",
                     "| gets | 3,000 | 6,000 | 9,000 | 2 | 3 |", "**4 operations failed.**", "`c0ffee`",
                     "| MULTI of two keys | 2.1 | 2.1 | 2.1 | 2.1 |", "| BullMQ | 200 | 200 | 200 | 200 | 150 |",
                     "| SET, 50 × 16 | 3 | 1.25 | 3 | 1.25 |", "| HSET, many keys | 9 | 4 | 9 | 4 |", "| gets, busiest node | 2.5 |"):
            self.assertIn(line, page)
        self.assertNotIn("{{", page)
        self.assertNotRegex(page + readme, r"\brough\b")
        for text in ("0.25 to 2.75 times", "0.50 to 0.50 times", "at most 60% of its core"):
            self.assertIn(text, " ".join(page.split()))
        self.assertRegex(" ".join(readme.split()), r"^Before\. \| in three zones .* 1 ms apart.* After\.$")
        self.assertEqual(re.findall(r"^\| (.*?) \| 200,000 ±25% \| 200,000 ±25% \|$", readme, re.M),
                         ["GET/s, 50 × 16", "SET/s, 50 × 16", "SET/s, 50 × 1"])
        self.assertNotIn("slow", readme)

    def test_a_failed_experiment_leaves_its_heading_and_the_others(self):
        page, readme = self.written(durable_zones={"failed": "no such luck"})
        self.assertIn("The experiment `durable_zones` failed", page)
        self.assertIn("| BullMQ | 200 |", page)
        self.assertEqual(readme, self.README)

    def test_few_or_short_rounds_are_called_rough(self):
        for less in ({"seconds": 2.9}, {"repetitions": 2}, {"quick": True}):
            data = run_of({manual.QUOTED: made_up(manual.QUOTED)}, **less)
            for text in (manual.page(data, KNOWN), manual.headline(data, manual.headline_table(data))):
                self.assertIn("rough figures", " ".join(text.split()))

    def test_a_repeated_experiment_replaces_only_its_own_figures_and_warnings(self):
        first = run_of({"traffic": {"failed": "no such luck"}, "gateway": made_up("gateway")}, was_busy=True)
        data = EVALUATE["together"]([first, run_of({"traffic": made_up("traffic")}, commit="decaf")])
        self.assertTrue(manual.section(data, KNOWN["traffic"]).endswith("1,230 |\n\n**These figures are from commit decaf.**"))
        self.assertIn("Other work was running", manual.section(data, KNOWN["gateway"]))
        with self.assertRaisesRegex(SystemExit, "differ in seconds"):
            EVALUATE["together"]([data, run_of({}, seconds=1)])
        with tempfile.TemporaryDirectory() as d:
            EVALUATE["conclude"](types.SimpleNamespace(page=Path(d)), data, KNOWN)
            self.assertEqual(os.listdir(d), [], "a part has replaced the whole page")

    def test_one_section_of_the_published_page_is_replaced_with_its_plots(self):
        def parts(text):
            return re.split(r"### Overload\n|### The native client\n", text)

        published = (ROOT / manual.PAGE).read_text()
        with tempfile.TemporaryDirectory() as d:
            page = Path(d, manual.PAGE)
            page.parent.mkdir(parents=True)
            page.write_text(published)
            for name in ("overload", "overload"):
                EVALUATE["conclude"](types.SimpleNamespace(page=Path(d)), run_of({name: made_up(name)}), KNOWN)
            before, section, after = parts(page.read_text())
            self.assertEqual([before, after], parts(published)[::2])
            for text in ("| 2,000 (2×) | 950 | 0.3 |", "| gateway | 0.4 | 7 overloaded |", "0.95 of its peak", "`c0ffee`"):
                self.assertEqual(" ".join(section.split()).count(text), 1, text)
            pictures = re.findall(r"\]\((.*svg)\)", section)
            self.assertEqual(len(pictures), 3)
            for picture in pictures:
                self.assertIn("gateway", xml.dom.minidom.parse(str(page.parent / picture)).toxml())

    def test_the_readme_is_written_with_the_sections_that_it_quotes(self):
        with tempfile.TemporaryDirectory() as d:
            readme, page = Path(d, "README.md"), Path(d, manual.PAGE)
            page.parent.mkdir(parents=True)
            page.write_text((ROOT / manual.PAGE).read_text())
            readme.write_text(self.README)
            EVALUATE["conclude"](types.SimpleNamespace(page=Path(d)), run_of({manual.QUOTED: made_up(manual.QUOTED)}), KNOWN)
            self.assertNotIn("slow", readme.read_text())
            for text in (readme.read_text(), page.read_text()):
                self.assertIn("| SET/s, 50 × 16 | 200,000 ±25% |", text)
            self.assertEqual(Path(d, manual.CHART).read_text().count(">200,000 ±25%<"), 6)

    def test_the_bars_of_the_readme_are_proportional_to_the_medians(self):
        table = tables.Table(["", "a", "b"], [["GET/s", "2,000 ±9%", "1,000 ±50%"], ["SET/s", "400", "0 ±2"]])
        _, *bars = xml.dom.minidom.parseString(readme_chart.draw(table)).getElementsByTagName("rect")
        lengths = [float(bar.getAttribute("width")) for bar in bars]
        self.assertEqual([length / lengths[0] for length in lengths], [1, 0.5, 0.2, 0])

    def test_a_spread_around_zero_is_absolute(self):
        self.assertEqual(tables.with_spread([0, 2, 0]), "0 ±2")

    def test_an_experiment_that_raises_dies_or_hangs_is_reported(self):
        for measure, limit_s, words in ((lambda c: 1 / 0, None, "division by zero"), (lambda c: os._exit(3), None, "code 3"),
                                        (lambda c: signal.pause(), 0.1, "took more than 0.1 s")):
            with tempfile.TemporaryDirectory() as d:
                c = types.SimpleNamespace(folder=Path(d, "e"), progress=EVALUATE["Progress"](1))
                self.assertIn(words, EVALUATE["in_child"](types.SimpleNamespace(name="e", measure=measure), c, limit_s)["failed"])


class Cases(unittest.TestCase):
    # The experiment `search` measures that group, for which Redis has no equivalent.
    GROUPS_WITHOUT_DATA = {"cluster", "connection", "search", "sentinel", "server"}
    # These manage subscriptions or scripts, and their cost does not depend on data.
    COMMANDS_WITHOUT_DATA = {"PSUBSCRIBE", "PUBSUB", "PUNSUBSCRIBE", "SSUBSCRIBE", "SUBSCRIBE", "SUNSUBSCRIBE", "UNSUBSCRIBE", "FUNCTION", "SCRIPT"}

    def test_every_data_command_of_the_gateway_is_measured(self):
        """The test gateway-command-list keeps this page equal to the gateway's table."""
        listed = (ROOT / "docs/reference/redis-commands.md").read_text().split("## Commands that work")[1].split("\n## ")[0]
        wanted = {name for group, names in re.findall(r"\*\*(.+?)\*\*:([^-]*)", listed) if group not in self.GROUPS_WITHOUT_DATA
                  for name in names.split() if not name.startswith("AVOCADO.")}
        measured = {command.split()[0] for family in command_cases.FAMILIES.values() for case in family.cases
                    for command in case.commands.split(";")}
        self.assertGreater(len(wanted), 200)
        self.assertEqual(wanted - self.COMMANDS_WITHOUT_DATA - measured, set(), "add a case to scripts/evaluation/command_cases.py")


class Plots(unittest.TestCase):
    def test_ticks_are_round_and_inside(self):
        self.assertEqual(plots.ticks(0, 95, False), [0, 20, 40, 60, 80])
        self.assertEqual(plots.ticks(0.13, 6.2, False), [2, 4, 6])
        self.assertEqual(plots.ticks(16, 65536, True), [100, 1000, 10000])

    def test_points_lie_where_they_should(self):
        self.assertIn("y (logarithmic)", plots.lines({"a": [(1, 1), (10, 100)]}, "x", "y", y_log=True))
        svg = plots.lines({"a": [(0, 0), (10, 100)]}, "x", "y")
        at = [tuple(map(float, p.split(","))) for p in re.search(r'points="([^"]+)"', svg)[1].split()]
        self.assertEqual(at[0], (plots.LEFT, plots.HEIGHT - plots.BOTTOM))
        self.assertEqual(at[1][0], plots.WIDTH - plots.RIGHT)
        self.assertLess(at[1][1], at[0][1])


PERF = """shard 77 1.5:  1 cpu-clock:ppp:
\tffffffff81 udp_sendmsg+0x5 ([kernel.kallsyms])
\tffffffff82 do_syscall_64+0x5 ([kernel.kallsyms])
\t        11 __sendmmsg+0x1 (/lib/libc.so.6)
\t        12 tx+0x1 (/b/avocadod)

shard 77 1.6:  1 cpu-clock:ppp:
\t        21 aes_gcm_enc.part.0+0x1 (/lib/libIPSec_MB.so)
\t        22 rpc_transmit+0x1 (/b/avocadod)

avocado-bench 78 1.7: 1 cpu-clock:ppp:
\t        31 memcpy+0x1 (/lib/libc.so.6)
\t        32 store_read<&+0x1 (/b/avocadod)

"""


class Flames(unittest.TestCase):
    def test_stacks_are_folded(self):
        stacks = flames.fold(PERF.splitlines())
        self.assertEqual(stacks[("shard", "rpc_transmit", "aes_gcm_enc")], 1)
        self.assertEqual(stacks[("shard", "tx", "__sendmmsg", "do_syscall_64_[k]", "udp_sendmsg_[k]")], 1)
        third = 1 / 3
        self.assertEqual(flames.shares(stacks), {"kernel: network": third, "AES-GCM": third, "store": third})

    def test_the_picture(self):
        svg = flames.svg(flames.fold(PERF.splitlines()), "a < b")
        xml.dom.minidom.parseString(svg)
        self.assertIn("<title>shard: 66.7%</title>", svg)
        self.assertIn("<title>store_read&lt;&amp;: 33.3%</title>", svg)
        widths = [float(w) for w in re.findall(r'width="([\d.]+)" height="16"', svg)]
        self.assertAlmostEqual(max(widths), flames.WIDTH * 2 / 3, delta=0.1)


if __name__ == "__main__":
    unittest.main()
