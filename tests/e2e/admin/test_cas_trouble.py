# SPDX-License-Identifier: Apache-2.0
"""A CAS that is slow, or away for longer than certificates live."""

import contextlib
import itertools
import json
import os
import re
import select
import shutil
import signal
import socket
import socketserver
import subprocess
import threading
import time
from datetime import datetime

from cluster import BUILD, HANG_S, OK, REFUSED, Case, Machines, free_ports, kill_all, run
from gateway import Connection
from local.clusters import pid_in


@contextlib.contextmanager
def starved(pids, pause_s, turn_s):
    """Stops the processes for a pause. Then only one of them runs at a time, for a fifth of its turn."""
    def take_turns():
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        time.sleep(pause_s)
        while not is_over.is_set():
            for pid in pids:
                os.kill(pid, signal.SIGCONT)
                time.sleep(turn_s / 5)
                os.kill(pid, signal.SIGSTOP)
                time.sleep(turn_s * 4 / 5)

    is_over, thread = threading.Event(), threading.Thread(target=take_turns)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


class LossyRelay(socketserver.BaseRequestHandler):
    """Passes all requests on to the CAS, but loses every third answer, and the first answer to each new policy."""

    POLICY_BYTES = 1500  # No other request of an upgrade is this long, with the client's certificate.

    def loses_answer(self, request_bytes):
        if request_bytes > self.POLICY_BYTES:
            self.server.policies += 1
            return self.server.policies % 2 == 1
        return next(self.server.requests) % 3 == 0

    def handle(self):
        with contextlib.suppress(OSError), socket.create_connection(self.server.target) as cas:
            other, request_bytes, is_greeted = {cas: self.request, self.request: cas}, 0, False
            while data := (source := select.select(list(other), [], [])[0][0]).recv(65536):
                if source is cas and request_bytes:
                    if self.loses_answer(request_bytes):
                        return
                    request_bytes = 0
                is_greeted |= source is cas
                request_bytes += len(data) if is_greeted and source is not cas else 0
                other[source].sendall(data)


class CasCase(Case):
    def start(self, *options, nodes=3):
        m = self.enterContext(Machines("--nodes", nodes, "--rf", nodes, *options))
        self.expect(m.start_cas(), OK)
        for node in range(1, nodes + 1):
            self.expect(m.join(node), OK)
        self.eventually("whole", lambda: m.state() == "whole")
        return m

    def login(self, m, name):
        yaml = m.base / name / "client.yaml"
        yaml.parent.mkdir()
        self.expect(m.owner("client", "add", name, "--all", "--out", yaml), OK)
        return yaml


class Starved(CasCase):
    def test_members_that_seldom_run_keep_their_leader_and_serve(self):
        m = self.start()
        (m.base / "cas-invite").write_bytes(m.owner("invite", "--for=cas", "--uses=2").stdout)
        for member in 4, 5:
            self.expect(m.join(member), OK)
        self.eventually("three vote", lambda: json.loads(m.owner("member", "list", "--json").stdout).get("cas_voters_live") == 3)
        folders = m.cas, m.folder(4), m.folder(5)

        def elections():
            return sum((folder / "log/cas.log").read_text().count(" leads\n") for folder in folders)

        before = elections()
        with starved([pid_in(folder, "cas") for folder in folders], 3.5, 0.35):
            for _ in range(2):
                self.eventually("an order is carried out", lambda: m.owner("invite", "--for=machines").returncode == OK)
        self.assertEqual(elections(), before)


class LostAnswers(CasCase):
    def test_an_upgrade_goes_on(self):
        m = self.start()
        programs = m.base / "next"
        programs.mkdir(0o755)
        for name in "avocado", "avocadod", "avocado-cas", "avocado-las":
            with open(shutil.copy(BUILD / name, programs), "ab") as program:
                program.write(b"\n")
        relay = self.enterContext(socketserver.ThreadingTCPServer(("127.0.0.1", 0), LossyRelay))
        relay.daemon_threads, relay.target, relay.requests, relay.policies = True, ("127.0.0.1", m.ports[0]), itertools.count(), 0
        threading.Thread(target=relay.serve_forever, args=(0.05,)).start()
        self.addCleanup(relay.shutdown)
        ca = shutil.copy(m.cas / "ca/ca.crt", m.base)  # Beside the original are addresses that would avoid the relay.
        self.expect(run("avocado", "upgrade", "--to", programs, "--cas", f"127.0.0.1:{relay.server_address[1]}", "--ca", ca,
                        "--owner-key", m.cas / "owner.key", timeout=4 * HANG_S), OK, "no longer admits the replaced programs")
        self.assertEqual(relay.policies, 4)
        self.expect(m.owner("policy", "show"), OK, "policy: 3\n")


class Outage(CasCase):
    LIFETIME_S = 16

    def answers(self, port):
        with contextlib.suppress(OSError), Connection(socket.create_connection(("127.0.0.1", port), HANG_S)) as redis:
            return redis("SET", "k", "v") == "OK"

    def sidecar(self, m, name):
        port = free_ports(1)[0]
        log = self.enterContext(open(m.base / f"{name}.log", "wb"))
        gateway = self.enterContext(subprocess.Popen(
            [BUILD / "avocado-gateway", "--cluster", self.login(m, name), "--listen", f"127.0.0.1:{port}"], stdout=log, stderr=log))
        self.addCleanup(gateway.kill)
        self.eventually("the sidecar serves", lambda: self.answers(port))
        return port

    def recover(self, leave, come_back):
        m = self.start("--certificate-lifetime", f"{self.LIFETIME_S}s", "--gateways", "--gateway-port", free_ports(1)[0], nodes=1)
        port, idle, revoked = self.sidecar(m, "sidecar"), self.login(m, "idle"), self.login(m, "revoked")
        self.expect(m.owner("client", "revoke", "revoked"), OK)

        def gateway_is_ready():
            return run("avocado", "ready", "--gateway", "--dir", m.folder(1)).returncode == OK

        self.eventually("the cluster's gateway serves", gateway_is_ready)
        leave(m)
        left_at = time.time()
        said = run("avocado", "status", "--cluster", idle, "--timeout", 2).stdout.decode()
        date = re.search(r"NO CAS.*the first certificate \(.*\) expire[sd] at (\S+Z)", " ".join(said.split()))
        self.assertTrue(date, said)
        self.assertLessEqual(datetime.fromisoformat(date[1]).timestamp(), left_at + self.LIFETIME_S)
        self.eventually("all certificates have expired", lambda: time.time() > left_at + self.LIFETIME_S + 2)
        self.assertFalse(self.answers(port))
        self.expect(run("avocado", "status", "--cluster", idle, "--timeout", 2), REFUSED, "expired")

        come_back(m)
        self.eventually("a new native client is served", lambda: run("avocado", "--cluster", idle, "put", "k", "v").returncode == OK)
        self.eventually("the sidecar serves again", lambda: self.answers(port))
        self.eventually("the cluster's gateway serves again", gateway_is_ready)
        self.expect(run("avocado", "renew", "--cluster", revoked), REFUSED)

    def test_clients_recover_when_a_cas_that_hung_goes_on(self):
        self.recover(lambda m: os.kill(pid_in(m.cas, "cas"), signal.SIGSTOP), lambda m: os.kill(pid_in(m.cas, "cas"), signal.SIGCONT))

    def test_clients_recover_when_the_cas_starts_again(self):
        self.recover(lambda m: kill_all(m.cas), lambda m: self.expect(m.start_cas(), OK))
