# SPDX-License-Identifier: Apache-2.0
"""The metrics and the logs of real daemons."""

import contextlib
import json
import os
import re
import socket
import ssl
import subprocess
import tempfile
from pathlib import Path

from cluster import BUILD, HANG_S, OK, USAGE, Case, Cluster, run
from gateway import Connection
from watching import CAS, GATEWAY, LAS, NODE, free_ports, get, metric


class Ports(Case):
    def test_every_daemon_serves_numbers_and_no_data(self):
        port = free_ports(6)
        nodes = range(port + NODE, port + NODE + 3)
        with Cluster(env={"AVOCADO_METRICS": str(port)}) as c:
            for _ in range(3):
                self.expect(c.avocado("put", "private-key", "private-value"), OK)
            self.eventually("three writes are timed", lambda: sum(
                metric(p, "avocado_latency_write_seconds_count") for p in nodes) >= 3)
            self.assertGreater(sum(metric(p, "avocado_latency_write_seconds_sum") for p in nodes), 0)
            self.eventually("the CAS hears all", lambda: metric(port + CAS, "avocado_cas_members_ready") == 3)
            self.assertGreater(metric(port + LAS, "avocado_las_attestations_total"), 0)
            for p in (port + CAS, port + LAS, *nodes):
                self.eventually("ready", lambda: get(p, "/ready") == (200, "ready\n"))
                self.assertNotIn("private", get(p, "/metrics")[1])
                self.assertTrue(get(p, "/metrics", Accept="application/openmetrics-text")[1].endswith("# EOF\n"))

            self.assertEqual(get(port, "/other")[0], 404)
            self.assertEqual(get(port, "/metrics", method="POST")[0], 501)
            self.assertEqual(get(port, "/metrics", Host="site.example")[0], 421)
            with contextlib.ExitStack() as idle:
                for said in [b"", b"GET", b"\r\n\r\n", b"\0\r\n\r\n", b"x" * 20000] * 8:
                    idle.enter_context(socket.create_connection(("127.0.0.1", port))).sendall(said)
                self.assertEqual(get(port, "/metrics")[0], 200, "idle connections keep nobody out")

            c.kill(1)
            c.kill(2)
            self.eventually("not ready without a majority", lambda: 503 in [get(p, "/ready")[0] for p in nodes])

    def test_the_gateway_times_reads_writes_and_transactions(self):
        port = free_ports(4)
        with Cluster("--redis", "any", nodes=1, env={"AVOCADO_METRICS": str(port)}) as c, Connection(
                socket.create_connection(("127.0.0.1", int((c.dir / "gateway.port").read_text())), HANG_S)) as redis:
            for line in "SET k 1", "INCR k", "GET k", "GET k", "GET k", "PING", "MULTI", "GET k", "INCR k", "EXEC":
                redis(*line.split())
            for kind, count in ("read", 3), ("write", 2), ("exec", 1), ("multi_read", 1), ("multi_write", 1):
                self.assertEqual(metric(port + GATEWAY, f"avocado_gateway_{kind}_seconds_count"), count)
                self.assertGreater(metric(port + GATEWAY, f"avocado_gateway_{kind}_seconds_sum"), 0, kind)
            self.assertEqual(metric(port + GATEWAY, "avocado_gateway_keyspace_hits_total"), redis.info("keyspace_hits"))
            self.assertIn("\navocado_gateway_commands_returned_total 0\n", get(port + GATEWAY, "/metrics")[1])

    def test_the_labels_of_the_gateway_are_bounded_and_hold_no_data(self):
        port = free_ports(4)
        with Cluster("--redis", "any", nodes=1, env={"AVOCADO_METRICS": str(port)}) as c, contextlib.ExitStack() as stack:
            def connect():
                address = "127.0.0.1", int((c.dir / "gateway.port").read_text())
                return stack.enter_context(Connection(socket.create_connection(address, HANG_S)))

            def labels(name):
                found = re.findall(rf'^avocado_gateway_{name}\{{\w+="(.*)"\}} (\d+)$', get(port + GATEWAY, "/metrics")[1], re.M)
                return {label: int(value) for label, value in found if value != "0"}

            redis = connect()
            redis.pipeline("SET private-key private-value", "GET private-key", "GET private-key", "INCR private-key", "GET",
                           "private-command", "CLIENT private-subcommand", "CLIENT SETNAME private-name", "CONFIG RESETSTAT")
            self.assertEqual(labels("command_duration_seconds_count"),
                             {"set": 1, "get": 2, "incr": 1, "client|setname": 1, "config|resetstat": 1})
            self.assertEqual(labels("command_failed_total"), {"incr": 1})
            self.assertEqual(labels("command_rejected_total"), {"get": 1, "client": 1})
            self.assertNotIn("private", get(port + GATEWAY, "/metrics")[1])
            connect()("PING")
            self.assertEqual(labels("user_connections"), {"default": 2})

            for n in range(33):
                self.expect(run("avocado", "client", "add", f"u{n}", "--all", "--password-file=-", "--dir", c.dir, stdin=b"a-test-password"), OK)
            for n in range(33):
                self.assertEqual(connect()("AUTH", f"u{n}", "a-test-password"), "OK")
            users = labels("user_connections")
            self.assertEqual((len(users), users["default"], users["(other)"], sum(users.values())), (33, 2, 2, 35))

    def test_in_split_mode_the_host_serves_and_names_the_address(self):
        port = free_ports(6)
        with Cluster("--io", "ring", env={"AVOCADO_METRICS": str(port)}) as c:
            self.expect(c.avocado("put", "k", "v"), OK)
            self.eventually("packets are counted", lambda: metric(port + NODE, "avocado_hostd_rx_packets_total"))
            self.assertRegex((c.dir / "log/node-3.log").read_text(), r"connected \(from 127\.0\.0\.1:\d+\)")

    def test_tls_serves_only_scrapers_with_a_certificate(self):
        port = free_ports(4)
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in ("tls", "ca"):
            subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=localhost",
                            "-keyout", f"{name}.key", "-out", f"{name}.crt"],
                           cwd=folder, check=True, capture_output=True)
        tls = ssl.create_default_context(cafile=folder / "tls.crt")
        with Cluster(nodes=1, env={"AVOCADO_METRICS": str(port), "AVOCADO_METRICS_TLS": str(folder)}):
            for name, status in (None, 0), ("tls", 0), ("ca", 200):
                if name:
                    tls.load_cert_chain(folder / f"{name}.crt", folder / f"{name}.key")
                self.assertEqual(get(port + NODE, "/metrics", tls)[0], status, name)

    def test_plain_http_by_choice_serves_under_any_name(self):
        port = free_ports(4)
        with Cluster(nodes=1, env={"AVOCADO_METRICS": f"0.0.0.0:{port}", "AVOCADO_METRICS_TLS": "none"}):
            self.assertEqual(get(port + NODE, "/metrics", Host="10.244.0.2:9473")[0], 200)

    def test_a_bad_setting_is_logged_and_stops_nothing(self):
        taken = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        for value, words in ("0.0.0.0:9470", "not on loopback"), ("94x", "neither PORT"), (taken, "cannot listen"):
            with Cluster(nodes=1, env={"AVOCADO_METRICS": str(value)}) as c:
                self.assertIn(words, (c.dir / "log/cas.log").read_text())


class Logs(Case):
    # A LAS that ends because it cannot read a file, whose name it then logs.
    LAS = ["--socket", "s", "--cas", "127.0.0.1:1", "--evidence", "software:x", "--name", "las.a", "--cas-ca"]

    def test_json_names_who_connected_and_why_a_process_ended(self):
        with Cluster(env={"AVOCADO_LOG_FORMAT": "json"}) as c:
            self.expect(c.avocado("put", "k", "v"), OK)
            c.kill(2)
            self.eventually("the end is logged", lambda: "signal 9" in (c.dir / "log/supervisor.log").read_text())
            c.down()
            events = [json.loads(line) for log in c.dir.glob("log/*.log") for line in log.read_text().splitlines()]
        self.assertEqual({e["program"] for e in events}, {"avocado", "avocadod", "avocado-cas", "avocado-las"})
        self.assertRegex("\n".join(e["message"] for e in events), r"client \S+ connected from 127\.0\.0\.1:\d+")

    def test_the_level_leaves_lines_out(self):
        with Cluster(nodes=1, env={"AVOCADO_LOG_LEVEL": "warning", "AVOCADO_LOG_FORMAT": "xml"}) as c:
            log = (c.dir / "log/node-1.log").read_text()
        self.assertEqual({line.split()[1] for line in log.splitlines()}, {"warning"})
        self.assertIn("AVOCADO_LOG_FORMAT=xml is ignored", log)

    def test_an_event_is_one_line_whatever_it_quotes(self):
        done = run("avocado-las", *self.LAS, "missing",
                   env={"AVOCADO_LOG_FORMAT": "json", "AVOCADO_LOG_LEVEL": 'a\n"\\\x1b\udcff\x9b\u00e4'})
        quoted, ended = map(json.loads, done.stderr.splitlines())
        self.assertIn('a\\x0a"\\\\x1b\\xff\\xc2\\x9b\u00e4', quoted["message"])
        self.assertIn(f"(exit code {USAGE})", ended["message"])

    def test_the_journal_gets_priorities(self):
        with tempfile.TemporaryFile() as journal:
            st = os.fstat(journal.fileno())
            subprocess.run([BUILD / "avocado-las", *self.LAS, "missing"], stderr=journal,
                           env={"JOURNAL_STREAM": f"{st.st_dev}:{st.st_ino}"})
            journal.seek(0)
            self.assertRegex(journal.read(), rb"^<3>avocado-las: .*missing")
