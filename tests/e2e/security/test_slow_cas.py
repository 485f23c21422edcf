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

from cluster import BUILD, HANG_S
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
