# SPDX-License-Identifier: Apache-2.0
"""The shipped configuration, rules and dashboard, with a real Prometheus and real daemons."""

import json
import re
import shutil
from urllib.parse import urlencode

from cluster import OK, ROOT, Cluster
from released import INSTALLED, ReleaseCase, must, need
from watching import free_ports, get, running

SHIPPED = INSTALLED / "usr/share/avocado/observability"
RULES = (SHIPPED / "rules.yml").read_text()
# A cluster without vendors' collateral, backups or disks has none of these; the exporter makes the last three.
OPTIONAL = re.compile(r"avocado_(cas_collateral|cas_backup|cas_disks|zone_|exporter_|recovery_needed|up$)")
# For each alert: series with a sample a minute that must raise it, and no other.
TROUBLES = {
    "ClusterDown": {f'up{{job="avocado",instance="{i}"}}': "0" for i in "ab"},
    "DaemonDown": {'up{job="avocado",instance="a"}': "0", 'up{job="avocado",instance="b"}': "1"},
    "ExporterFailing": {"avocado_exporter_ok": "0"},
    "GroupsWithoutMemory": {"avocado_node_slots_lacking": "64"},
    "GatewayCommandsFail": {f"avocado_gateway_commands_{how}_total": "0+9" for how in ("unavailable", "indeterminate")},
    "GatewaySlow": {f'avocado_gateway_read_seconds_bucket{{le="{le}"}}': "0+9" for le in ("0.131072", "+Inf")},
    "NoGateway": {"avocado_cas_gateways": "3", "avocado_cas_gateways_serving": "0"},
    "GatewayDown": {"avocado_cas_gateways": "3", "avocado_cas_gateways_serving": "2"},
    "GatewaySilent": {"avocado_cas_gateways_silent": "1"},
    "GatewayLagging": {"avocado_cas_gateways_lagging": "1"},
    "GatewayFull": {"avocado_gateway_connections_refused_total": "0+1"},
    "AccessLogNotWritten": {"avocado_cas_gateways_not_logging": "1"},
    "GatewayClockWrong": {"avocado_gateway_clock_error_ms": "2000"},
    "GatewayOverloaded": {"avocado_gateway_commands_overloaded_total": "0+9"},
    "GatewayQueueing": {"avocado_gateway_queue_time_ms_total": "0+120000"},
    "GatewayMemoryShort": {"avocado_gateway_buffer_bytes": "91", "avocado_gateway_buffer_limit": "100"},
    "Degraded": {"avocado_cas_condition": "1"},
    "ZoneAtRisk": {"avocado_zone_slots_at_risk": "64"},
    "NoMajority": {"avocado_node_slots_unserved": "64"},
    "DataLost": {"avocado_cas_condition": "3"},
    "Divergence": {"avocado_abd_divergences_total": "1"},
    "Tampering": {"avocado_store_integrity_failures_total": "1", "avocado_store_pages_lost_total": "0"},
    "ForgedDatagrams": {"avocado_rpc_auth_failed_total": "0+600"},
    "MemoryShort": {"avocado_store_host_used": "81", "avocado_store_host_limit": "100"},
    "DiskFilling": {"avocado_disk_left_bytes": "19", "avocado_disk_size_bytes": "100"},
    "DiskFull": {"avocado_disk_full": "1"},
    "JournalLost": {"avocado_disk_journal_lost": "1"},
    "JournalRewritten": {"avocado_disk_journal_rewritten": "1"},
    "CasStateLost": {"avocado_cas_state_lost": "1"},
    "CasStateRewritten": {"avocado_cas_state_rewritten": "1"},
    "ClonedMachine": {"avocado_cas_claimants": "1"},
    "OpenCommit": {"avocado_abd_oldest_stage_ms": "6000"},
    "DiskSlow": {"avocado_disk_slow": "1"},
    "CopyStalled": {"avocado_node_copying": "1", "avocado_node_copied_keys_total": "5"},
    "OperationsFail": {"avocado_abd_unavailable_total": "0+3", "avocado_abd_indeterminate_total": "0+3",
                       "avocado_shard_requests_no_room_total": "0+3"},
    "WritesSlow": {f'avocado_latency_write_seconds_bucket{{le="{le}"}}': "0+9" for le in ("0.131072", "+Inf")},
    "NodeRestarts": {"avocado_node_incarnation": "1+1"},
    "CertificateEnds": {"avocado_node_certificate_issued": "0", "avocado_node_certificate_until": "6000"},
    "CollateralEnds": {"avocado_cas_collateral_until": "200000"},
    "BackupFailing": {"avocado_cas_backup_failing": "1"},
    "BackupOverdue": {"avocado_cas_backup_overdue": "1"},
    "RecoveryNeeded": {"avocado_recovery_needed": "1"},
    "CasDegraded": {"avocado_cas_voters": "3", "avocado_cas_voters_live": "2"},
    "DiskRefused": {"avocado_cas_disks_refused": "1"},
    "OldDiskServed": {"avocado_cas_disks_data_lost": "1"},
    "NotProtected": {'avocado_part_protected{part="gateways"}': "0", 'avocado_member_protected{member="1"}': "1",
                     'avocado_member_protected{member="2"}': "1"},
    "FirmwareAnnounced": {'avocado_cas_firmware_announced{program="node 1"}': "1"},
    "FirmwareRefused": {'avocado_cas_firmware_refused{program="node 1"}': "1"},
    "ProgramNotAccepted": {'avocado_cas_program_unfit{program="node 1"}': "1"},
    "Emergency": {"avocado_cas_emergency": "1"},
}
# Requests that clients repeat by themselves are no failures of the nodes.
FULL_STORE_AND_BUSY_KEYS = {"avocado_gateway_commands_no_room_total": "0+9", "avocado_abd_busy_total": "0+600",
                            "avocado_abd_unavailable_total": "0", "avocado_abd_indeterminate_total": "0",
                            "avocado_shard_requests_no_room_total": "0"}


class Prometheus(ReleaseCase):
    def test_each_alert_fires_for_its_trouble_and_is_documented(self):
        need("promtool")
        must("promtool", "check", "config", SHIPPED / "prometheus.yml")
        self.assertCountEqual(re.findall(r"alert: Avocado(\w+)", RULES), TROUBLES)
        self.assertCountEqual(re.findall(r"\| `Avocado(\w+)`", (ROOT / "docs/operate/operations.md").read_text()), TROUBLES)
        tests = [{"interval": "1m",
                  "input_series": [{"series": name, "values": f"{v}x90"} for name, v in series.items()],
                  "promql_expr_test": [{"expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": "90m",
                                        "exp_samples": [{"labels": f'{{alertname="Avocado{alert}"}}', "value": 1}]}]}
                 for alert, series in [*TROUBLES.items(), ("GatewayCommandsFail", FULL_STORE_AND_BUSY_KEYS)]]
        (self.dir / "test.yml").write_text(json.dumps({"rule_files": [str(SHIPPED / "rules.yml")], "tests": tests}))
        must("promtool", "test", "rules", self.dir / "test.yml")

    def test_it_scrapes_a_cluster_and_fills_the_dashboard(self):
        def query(expression):
            status, text = get(web, "/api/v1/query?" + urlencode({"query": expression}))
            self.assertNotIn(status, (400, 422), text)
            return json.loads(text)["data"]["result"] if status == 200 else []

        need("prometheus", "redis-cli")
        port = free_ports(7)
        web = port + 6
        config = re.sub(r"947(\d)", lambda m: str(port + int(m[1])), (SHIPPED / "prometheus.yml").read_text())
        (self.dir / "prometheus.yml").write_text(config.replace("15s", "2s").replace("# - 127", "- 127"))
        shutil.copy(SHIPPED / "rules.yml", self.dir)
        dashboard = (SHIPPED / "dashboard.json").read_text().replace("$job", "avocado").replace("$__rate_interval", "1m")
        with Cluster("--durable", "--redis", "any", env={"AVOCADO_METRICS": str(port)}) as c, running(
                "prometheus", f"--config.file={self.dir}/prometheus.yml", f"--storage.tsdb.path={self.dir}/data",
                f"--web.listen-address=127.0.0.1:{web}", "--log.level=error"):
            self.expect(c.avocado("put", "k", "v"), OK)
            must("redis-cli", "-p", (c.dir / "gateway.port").read_text().strip(), "get", "k")
            self.eventually("six daemons are scraped", lambda: len(query("up == 1")) == 6)
            panels = [target["expr"] for panel in json.loads(dashboard)["panels"] for target in panel["targets"]]
            for expression in *panels, *set(re.findall(r"avocado_\w+", RULES)), "avocado:certificate:days_left > 1":
                self.eventually(expression, lambda: query(expression) or OPTIONAL.search(expression))
            self.eventually("a sound cluster raises nothing", lambda: not query('ALERTS{alertname!~".*Slow|.*Filling"}'))
            c.kill(3)
            self.eventually("the loss is seen", lambda: query('ALERTS{alertname="AvocadoDegraded"}'))
