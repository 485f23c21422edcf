# SPDX-License-Identifier: Apache-2.0
"""`avocado exporter` as the only source of a real Prometheus, with the shipped rules and dashboard."""

import http.client
import importlib.util
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import time
import unittest
from urllib.parse import urlencode

from cluster import BUILD, HANG_S, OK, REFUSED, ROOT, USAGE, Case, Cluster, run
from gateway import Connection, tls_context
from guest_roles import SiteCase, openssl
from watching import free_ports, get, metric, running

SHIPPED = ROOT / "packaging/observability"
# This cluster has no vendor's collateral, and nothing takes its scheduled backups.
ABSENT = re.compile(r"collateral|cas_backup_at")
# These exist only while something is down, and the test makes them fire.
OF_OUTAGES = ("AvocadoClusterDown", "AvocadoDaemonDown")


def exporter(yaml, port, *options):
    return running(BUILD / "avocado", "exporter", "--cluster", yaml, "--listen", port, "--interval", "500ms", *options,
                   stderr=subprocess.DEVNULL)


def families(text):
    return set(re.findall(r"(?m)^# TYPE (?!avocado_process_)(.*)", text))


@unittest.skipUnless(shutil.which("prometheus") and importlib.util.find_spec("yaml"), "needs prometheus and python3-yaml")
class Alerts(SiteCase):
    def query(self, expression):
        status, text = get(self.port + 1, "/api/v1/query?" + urlencode({"query": expression}))
        self.assertNotIn(status, (400, 422), text)
        return json.loads(text)["data"]["result"] if status == 200 else []

    def raises(self, alert, labels=""):
        self.eventually(alert, lambda: self.query(f'ALERTS{{alertname="Avocado{alert}",job="avocado",{labels}}}'))

    def start_cluster(self):
        s = self.site
        self.expect(s.init("--gateway", "127.0.0.1", "--durable", "--zones", "a,b,c", command="owner"), OK)
        with open(s.laptop / "policy.yaml", "a") as policy:
            policy.write("backup:\n  every: 1h\n  folder: backups\n")
        s.boot_cas(0, 1, 2)
        s.boot_replicas(1, 2, 3)
        s.boot_gateway()
        result = json.loads(self.expect(s.owner("owner", "bootstrap", "--json", "--timeout", 2 * HANG_S), OK).stdout)

        def writes():
            plain = socket.create_connection(("127.0.0.1", s.gateway_port), timeout=HANG_S)
            with Connection(tls_context(result["redis_ca_file"]).wrap_socket(plain, server_hostname="127.0.0.1")) as redis:
                redis("AUTH", "default", re.search(r":(\w+)@", result["url"])[1])
                redis.pipeline("FT.CREATE notes SCHEMA a TEXT", "FT.SEARCH notes marked-word")
                return redis.pipeline("CONFIG SET slowlog-log-slower-than 0", "marked-command", "GET marked-key",
                                      "SET marked-key marked-value")[-1] == "OK"

        self.eventually("a Redis client writes", writes)
        self.yaml = s.base / "monitor/client.yaml"
        self.expect(s.owner("client", "add", "monitor", "status:", "--client-only", "--out", self.yaml), OK)

    def start_monitoring(self):
        base, self.port = self.site.base, free_ports(2)
        (base / "prometheus.yml").write_text(json.dumps({
            "global": {"scrape_interval": "2s", "evaluation_interval": "2s"}, "rule_files": [str(SHIPPED / "rules.yml")],
            "scrape_configs": [{"job_name": "avocado", "static_configs": [{"targets": [f"127.0.0.1:{self.port}"]}]}]}))
        self.enterContext(exporter(self.yaml, self.port))
        self.enterContext(running("prometheus", f"--config.file={base}/prometheus.yml", f"--storage.tsdb.path={base}/data",
                                  f"--web.listen-address=127.0.0.1:{self.port + 1}", "--log.level=error"))

    def expressions(self):
        """Comparisons with `bool` drop no sample, so a rule gives a result if the labels of its operands match."""
        import yaml
        for rule in yaml.safe_load((SHIPPED / "rules.yml").read_text())["groups"][0]["rules"]:
            yield from re.findall(r"avocado_\w+", rule["expr"])
            if rule.get("alert") not in OF_OUTAGES:
                yield re.sub(r" ([=<>!]=|[<>]) ", r" \1 bool ", rule["expr"]).replace("unless", "and")
        text = (SHIPPED / "dashboard.json").read_text().replace("$job", "avocado").replace("$__rate_interval", "1m")
        yield from re.findall(r"label_values\((\w+), job\)", text)
        for target in (target for panel in json.loads(text)["panels"] for target in panel["targets"]):
            yield target["expr"]
            for label in re.findall(r"{{(\w+)}}", target.get("legendFormat", "")):
                yield f"({target['expr']}) unless on ({label}) vector(0)"

    def test_every_rule_and_panel_has_data_and_outages_raise_their_alerts(self):
        s = self.site
        self.start_cluster()
        printed = self.expect(run("avocado", "status", "--metrics", "--cluster", self.yaml, "--timeout", 30), OK).stdout.decode()
        self.start_monitoring()
        for expression in self.expressions():
            self.eventually(expression, lambda: self.query(expression) or ABSENT.search(expression))
        self.eventually("both commands have the same metrics", lambda: families(get(self.port, "/metrics")[1]) == families(printed))
        self.assertTrue(self.query("avocado_gateway_slowlog_entries_total > 0"))
        self.assertNotRegex(printed + get(self.port, "/metrics")[1], f"marked-|{b'marked'.hex()}")
        self.eventually("a healthy cluster raises nothing", lambda: not self.query('ALERTS{alertname!~".*Slow|.*Filling|.*Backup.*"}'))

        s.stop("gateway", "node3")
        self.raises("DaemonDown", 'node="3"')
        self.raises("Degraded")
        self.raises("NoGateway")
        self.eventually("their figures are gone", lambda: not self.query('avocado_gateway_connections or avocado_node_ready{node="3"}'))
        s.stop("cas0")
        self.eventually("the other members answer", lambda: self.query("avocado_cas_voters_live == 2"))
        s.stop("cas1")
        self.eventually("only the nodes have figures", lambda: self.query("avocado_node_ready unless on (job) avocado_cas_condition"))
        self.assertTrue(self.query("avocado_cas_has_quorum == 0"))
        self.raises("CasDegraded")
        s.stop("cas2", "node1", "node2")
        self.raises("ClusterDown")
        self.eventually("the exporter still answers", lambda: self.query("up == 1"))


class Exporter(Case):
    def add_client(self, c, name, rule):
        self.expect(run("avocado", "client", "add", name, rule, "--out", c.base / name / "client.yaml", "--dir", c.dir), OK)
        return c.base / name / "client.yaml"

    def test_it_outlives_its_certificate_and_reports_its_revocation(self):
        port = free_ports(1)
        with Cluster(nodes=1) as c:
            policy = run("avocado", "policy", "--dir", c.dir, "show").stdout.decode().replace("\npolicy: 1", "\npolicy: 2")
            (c.base / "policy").write_text(re.sub("certificate_lifetime: .*", "certificate_lifetime: 20s", policy))
            self.expect(run("avocado", "policy", "--dir", c.dir, "set", c.base / "policy"), OK)
            yaml = self.add_client(c, "monitor", "status:")
            ends = openssl("x509", "-noout", "-enddate", stdin=yaml.with_name("client.crt").read_bytes()).decode()
            with exporter(yaml, port):
                self.eventually("the first certificate ends", lambda: time.time() > ssl.cert_time_to_seconds(ends[9:].strip()))
                uptime = self.eventually("it has figures", lambda: metric(port, "avocado_node_uptime_s"))
                self.eventually("they are new", lambda: metric(port, "avocado_node_uptime_s") > uptime + 2
                                and metric(port, "avocado_exporter_ok"))
                self.expect(run("avocado", "client", "revoke", "monitor", "--dir", c.dir), OK)
                self.eventually("it says so", lambda: "\navocado_exporter_ok 0" in get(port, "/metrics")[1])
                self.eventually("no old figure stays", lambda: not metric(port, "avocado_node_uptime_s"))

    def test_a_stalled_survey_leaves_no_figures(self):
        port = free_ports(1)
        with Cluster(nodes=1) as c, exporter(yaml := self.add_client(c, "monitor", "status:"), port, "--timeout", 2):
            self.eventually("it serves", lambda: metric(port, "avocado_up"))
            os.mkfifo(c.base / "pipe")
            (c.base / "pipe").rename(yaml.with_name("ca.crt"))  # Reading it blocks, as on a disk that hangs.
            self.eventually("it is not ready", lambda: get(port, "/ready")[0] == 503)
            self.assertEqual(re.findall(r"(?m)^avocado_(?!process_).*", get(port, "/metrics")[1]), ["avocado_exporter_ok 0"])

    def test_it_follows_the_members(self):
        port = free_ports(1)
        with Cluster() as c, exporter(self.add_client(c, "monitor", "status:"), port):
            self.eventually("it serves", lambda: metric(port, "avocado_up") == 3)
            self.expect(c.member("replace", "1"), OK)
            self.eventually("it has the new node only", lambda: dict(re.findall(
                r'avocado_up\{node="(\d)"\} (\d)', get(port, "/metrics")[1])) == dict.fromkeys("234", "1"))

    def test_bad_options_and_bad_reports(self):
        port = free_ports(1)
        with Cluster(nodes=1) as c:
            web = self.add_client(c, "web", "read:web")
            self.expect(run("avocado", "exporter", "--cluster", web, "--listen", port), REFUSED, "status")
            tls = ssl.create_default_context(cafile=web.with_name("ca.crt"))
            tls.check_hostname = False
            tls.load_cert_chain(web.with_name("client.crt"), web.with_name("client.key"))
            good = {"name": "g", "counters": {"connections": 1, "commands": "text"}, "users": {'a"\n': {"connections": 1}}}
            reports = [good, good, good | {"name": 'g"} 1\n'}, good | {"name": "ä" * 999}, [],
                       good | {"users": {n: {"connections": 1} for n in range(5000)}},
                       good | {"name": "g\x1b[2J"}, good | {"name": "g\x9b2J"}]

            def series():
                for number, report in enumerate(reports):
                    cas = http.client.HTTPSConnection((c.dir / "cas/address").read_text().strip(), context=tls, timeout=HANG_S)
                    cas.request("POST", "/v1/gateway-reports", json.dumps({"id": str(number), "report": json.dumps(report)}))
                    self.assertEqual(cas.getresponse().status, 200)
                    cas.close()
                return sorted(re.findall(r"(?m)^avocado_gateway_.*", get(port, "/metrics")[1]))

            with exporter(c.yaml, port):
                self.eventually("only the valid parts are served", lambda: series() == [
                    f'avocado_gateway_connections{{gateway="g",reporter="client web",process="{n}"}} 1' for n in (0, 1, 5)])
                self.assertIn('\navocado_exporter_series_dropped{reporter="client web"} 10000\n', get(port, "/metrics")[1])
                for listen, reason in (port, b"cannot listen"), ("9x", b"neither PORT"), (f"0.0.0.0:{port}", b"not on loopback"):
                    done = run("avocado", "exporter", "--dir", c.dir, "--listen", listen)
                    self.assertEqual((done.returncode, reason in done.stderr), (USAGE, True), done.stderr)
