# SPDX-License-Identifier: Apache-2.0
"""While the hardware makes a quote, the CAS goes on serving, and further requests wait in a bounded queue (CAS-2)."""

import http.client
import socket
import ssl
import subprocess
import threading

from cluster import BUILD, HANG_S, OK, run
from guest_roles import SiteCase

PER_ADDRESS, IN_ALL = 4, 16


class Gate:
    """An agent that passes requests on to the real one, but only while `is_open` is set."""

    def __init__(self, path, agent):
        self.agent, self.is_open, self.nonces = str(agent), threading.Event(), []
        self.listener = socket.create_server(str(path), family=socket.AF_UNIX)
        self.is_open.set()
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            with self.listener.accept()[0] as caller, socket.socket(socket.AF_UNIX) as agent:
                request = caller.recv(64, socket.MSG_WAITALL)
                self.nonces.append(int.from_bytes(request[32:], "big"))
                self.is_open.wait()
                agent.connect(self.agent)
                agent.sendall(request)
                caller.sendall(agent.makefile("rb").read())


class SlowEvidence(SiteCase):
    def setUp(self):
        super().setUp()
        path = self.site.base / "agent"
        agent = self.enterContext(subprocess.Popen(
            [BUILD / "avocado", "attest", "serve", self.site.evidence[1], "--role", "cas", "--socket", path]))
        self.addCleanup(agent.kill)
        make = ("attest", "make", f"agent:{path}", "--evidence", self.site.base / "evidence", "--collateral", self.site.base / "c")
        self.eventually("the agent answers", lambda: run("avocado", *make).returncode == OK, HANG_S)
        self.gate = Gate(self.site.base / "gate", path)
        self.addCleanup(self.gate.is_open.set)
        self.site.evidence = ("--evidence", f"agent:{self.site.base / 'gate'}")
        self.expect(self.site.init(), OK)
        self.site.boot_cas(0)
        self.says("cas0", "waiting at")

    def send(self, path, source):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        connection = http.client.HTTPSConnection(self.site.cas[0], timeout=HANG_S, context=context, source_address=(f"127.0.0.{source}", 0))
        self.addCleanup(connection.close)
        connection.request("GET", path)
        return connection

    def ask(self, nonce, source):
        """The answer to a later request shows that the CAS has read this one, and that its loop runs."""
        connection = self.send(f"/v1/evidence?nonce={nonce:064x}", source)
        self.assertIn(b"{", self.send("/v1/health", 1).getresponse().read())
        return connection

    def test_the_queue(self):
        self.gate.is_open.clear()
        self.gate.nonces.clear()
        waiting = {nonce: self.ask(nonce, 1) for nonce in range(1, PER_ADDRESS + 1)}
        self.assertEqual(self.ask(100, 1).getresponse().status, 429)
        waiting |= {nonce: self.ask(nonce, nonce) for nonce in range(PER_ADDRESS + 1, IN_ALL + 1)}
        self.assertEqual(self.ask(101, 101).getresponse().status, 429)
        self.eventually("one quote is being made", lambda: self.gate.nonces == [1])
        for nonce in 2, 7:
            waiting.pop(nonce).close()
        self.gate.is_open.set()
        self.assertEqual({connection.getresponse().status for connection in waiting.values()}, {200})
        self.assertEqual(self.gate.nonces, list(waiting), "callers that have left cost no quote")
