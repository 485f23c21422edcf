# SPDX-License-Identifier: Apache-2.0
"""avocado status --metrics against real processes."""

import re
import shutil

from cluster import OK, UNAVAILABLE, USAGE, Case, Cluster, run

# Names, sets of groups and settings.
NO_AMOUNTS = ("node", "shard", "groups_copied", "groups_lacking", "groups_returning", "replication_factor",
              "finished_keys", "workers_by_key")


def numbers(report):
    """(metric without _total, labels) -> value, for every counter of a node's JSON report."""
    node = f'node="{report["node"]}"'
    places = [("node", node, report), ("control", node, report["control"])]
    for shard in report["shards"]:
        labels = f'{node},shard="{shard["shard"]}"'
        places += [("shard", labels, shard)] + [(k, labels, v) for k, v in shard.items() if type(v) is dict]
    return {(f"avocado_{section}_{name}", labels): value
            for section, labels, fields in places for name, value in fields.items()
            if isinstance(value, int) and name not in NO_AMOUNTS}


class Metrics(Case):
    def scrape(self, cluster, code):
        samples, kinds = {}, {}
        done = cluster.avocado("status", "--metrics")
        self.assertEqual(done.returncode, code, done.stderr)
        for line in done.stdout.decode().splitlines():
            if "avocado_latency_" in line:  # test_monitoring.py checks the histograms.
                continue
            if line.startswith("# TYPE "):
                metric, kind = line.split()[2:]
                self.assertEqual(kind, "counter" if metric.endswith("_total") else "gauge")
                self.assertNotIn(metric, kinds)
                kinds[metric] = kind
            elif not line.startswith("# HELP "):
                name, labels, value = re.fullmatch(r"(\w+)(?:\{(.*)\})? (\d+)", line).groups()
                self.assertEqual(name, metric)
                samples[name.removesuffix("_total"), labels] = int(value)
        return samples

    def test_every_counter_of_the_report_is_a_metric(self):
        with Cluster("--workers", "2") as c:
            for i in range(5):
                self.expect(c.avocado("put", f"k{i}", "v"), OK)
            up = {("avocado_up", f'node="{n}"'): 1 for n in (1, 2, 3)}
            wanted = up | {("avocado_emergency", None): 0, ("avocado_protected", None): 0}
            for role, member in (("cas", "cas"), *[("replica", n) for n in (1, 2, 3)]):
                wanted["avocado_member_protected", f'role="{role}",member="{member}",tee="software"'] = 0
            for part in "replicas", "cas", "gateways", "policy":
                wanted["avocado_part_protected", f'part="{part}"'] = int(part == "gateways")
            for row in c.status()[1]["nodes"]:
                wanted |= numbers(row["report"])
            samples = self.scrape(c, OK)
            wanted |= {("avocado_exporter_ok", None): 1, ("avocado_gateways_attested", None): 0,
                       ("avocado_recovery_needed", None): 0}
            self.assertEqual(samples["avocado_cas_members", None], 3)
            samples = {key: value for key, value in samples.items() if not key[0].startswith("avocado_cas_")}
            self.assertEqual(set(samples), set(wanted), "common/counters*.def must list what a report has")
            self.assertEqual(sum(v for (name, _), v in samples.items() if name == "avocado_abd_puts"), 5)
            for key in wanted:
                if key[0] in ("avocado_up", "avocado_abd_puts", "avocado_node_incarnation"):
                    self.assertEqual(samples[key], wanted[key], key)
            self.expect(c.avocado("status", "--metrics", "--connections"), USAGE, "without")
            c.down()
            self.assertEqual(self.scrape(c, UNAVAILABLE),
                             dict.fromkeys(up, 0) | {("avocado_cas_has_quorum", None): 0, ("avocado_exporter_ok", None): 1,
                                                     ("avocado_recovery_needed", None): 0})

    def test_a_silent_node_keeps_its_number_away_from_the_folder(self):
        with Cluster() as c:
            self.expect(c.member("replace", "1"), OK)
            remote = shutil.copy(c.yaml, c.dir / "remote.yaml")
            c.pause(3)
            try:
                done = run("avocado", "--cluster", remote, "status", "--metrics")
            finally:
                c.resume(3)
            up = re.findall(r'^avocado_up\{node="(\d+)"\} (\d)', done.stdout.decode(), re.M)
            self.assertEqual(sorted(up), [("2", "1"), ("3", "0"), ("4", "1")])
