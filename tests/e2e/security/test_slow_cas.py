# SPDX-License-Identifier: Apache-2.0
"""A CAS whose members all need longer for a handshake than the first attempts allow is still reached (QRM-13)."""

import contextlib
import select
import signal
import socket
import socketserver
import subprocess
import threading
import time

from cluster import BUILD, HANG_S, OK, Case, Cluster, run
from guest_roles import SiteCase

DELAY_S = 0.7


class SlowRelay(socketserver.BaseRequestHandler):
    def handle(self):
        time.sleep(DELAY_S)
        with contextlib.suppress(OSError), socket.create_connection(self.server.target) as member:
            other = {member: self.request, self.request: member}
            while data := (source := select.select(list(other), [], [])[0][0]).recv(65536):
                other[source].sendall(data)


class SlowCas(SiteCase):
    def relay(self, port):
        server = self.enterContext(socketserver.ThreadingTCPServer(("127.0.0.1", 0), SlowRelay))
        server.daemon_threads, server.target = True, ("127.0.0.1", port)
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        self.addCleanup(server.shutdown)
        return f"127.0.0.1:{server.server_address[1]}"

    def test_a_machine_joins(self):
        self.found()
        folder = self.site.base / "machine"
        machine = self.enterContext(subprocess.Popen(
            [BUILD / "avocado", "join", ",".join(map(self.relay, self.site.ports[:3])), "--owner", self.site.fingerprint(),
             *self.site.evidence, "--port", str(self.site.nodes[0]), "--dir", folder, "--foreground"],
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.addCleanup(machine.send_signal, signal.SIGINT)
        self.eventually("its node joins", lambda: any(node["joined"] for node in self.site.health().get("nodes", [])), HANG_S)


class SlowBackups(Case):
    def test_a_slow_cas_costs_no_backup(self):
        with Cluster(nodes=1) as c, socketserver.ThreadingTCPServer(("127.0.0.1", 0), SlowRelay) as relay:
            address = c.dir / "cas/address"
            relay.daemon_threads, relay.target = True, ("127.0.0.1", int(address.read_text().rpartition(":")[2]))
            threading.Thread(target=relay.serve_forever, args=(0.05,)).start()
            self.addCleanup(relay.shutdown)
            policy = (c.dir / "policy.yaml").read_text().replace("policy: 1", "policy: 2")
            (c.base / "next.yaml").write_text(policy + "backup: {every: 10s, folder: backups}\n")
            self.expect(run("avocado", "policy", "set", c.base / "next.yaml", "--dir", c.dir), OK)
            self.eventually("the supervisor knows the schedule", lambda: list(c.dir.glob("backups/*.backup")))
            address.write_text(f"127.0.0.1:{relay.server_address[1]}\n")
            self.eventually("it says so", lambda: "whether a backup is due" in (c.dir / "log/supervisor.log").read_text())
            before = set(c.dir.glob("backups/*.backup"))
            self.eventually("a further backup", lambda: set(c.dir.glob("backups/*.backup")) - before)
