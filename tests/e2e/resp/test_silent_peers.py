# SPDX-License-Identifier: Apache-2.0
"""Clients that vanish or download slowly, and logs that nobody reads."""

import contextlib
import fcntl
import os
import socket
import subprocess
import time
import unittest
from pathlib import Path

from cluster import BUILD, HANG_S, ClusterCase
from gateway import Connection, Gateway, RingGateway, request
from lab import Lab
from netns import namespaces_work


def next_probe_s(client):
    """Seconds until the gateway's end of this connection sends a keepalive probe, or None."""
    ends = [f"0100007F:{port:04X}" for _, port in (client.socket.getpeername(), client.socket.getsockname())]
    for fields in map(str.split, Path("/proc/net/tcp").read_text().splitlines()):
        if fields[1:3] == ends and fields[5].startswith("02:"):
            return int(fields[5][3:], 16) / os.sysconf("SC_CLK_TCK")
    return None


class Peers(ClusterCase):
    @unittest.skipUnless(namespaces_work(), "no network namespaces here (root, iproute2, veth)")
    def test_a_worker_whose_machine_has_vanished_takes_no_job(self):
        lab = self.enterContext(Lab(BUILD))
        server, machine, g = lab.host(), lab.host(), Gateway(self.cluster)
        g.sockets.append(server.inside(lambda: socket.create_server((server.ip, 6379))))
        g.words += ["--listen", f"open:fd:{g.sockets[-1].fileno()}"]
        admin = self.enterContext(self.enterContext(g).connect())
        gone = self.enterContext(Connection(machine.inside(lambda: socket.create_connection((server.ip, 6379), HANG_S))))
        alive = self.enterContext(g.connect())
        for n, worker in enumerate((gone, alive), 1):
            worker.send(request("BRPOP", "jobs", 0))
            self.eventually("it waits", lambda: admin.info("blocked_clients") == n)
        machine.sh("ip link set e0 down")
        self.assertEqual(admin("CONFIG", "SET", "tcp-keepalive", 1), "OK")
        self.eventually("it is found", lambda: admin.info("blocked_clients") == 1)
        self.assertEqual((admin("LPUSH", "jobs", "job"), alive.reply()), (1, [b"jobs", b"job"]))

    def test_tcp_keepalive_reaches_the_sockets_of_an_enclaves_host(self):
        with RingGateway(self.cluster, "--tcp-keepalive", 1000) as g, g.connect() as r:
            self.assertEqual(r("CONFIG", "GET", "tcp-keepalive"), [b"tcp-keepalive", b"1000"])
            self.eventually("the flag applies", lambda: 500 < (next_probe_s(r) or 0) <= 1000)
            self.assertEqual(r("CONFIG", "SET", "tcp-keepalive", 2**31 - 1), "OK")
            self.eventually("the kernel's limit applies", lambda: (next_probe_s(r) or 0) > 30000)

    def test_idleness_counts_from_the_end_of_a_download(self):
        with Gateway(self.cluster) as g, g.connect() as r, g.connect() as idle:
            r.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 18)
            r("SET", "page", bytes(1 << 19))
            r.send(request("MGET", *["page"] * 40))
            r.socket.recv(1, socket.MSG_PEEK)
            self.assertEqual((idle("CONFIG", "SET", "timeout", 1), idle.rest()), ("OK", []))
            began = time.monotonic()
            self.assertEqual([len(reply) for reply in r.rest()], [40])
            self.assertGreater(time.monotonic() - began, 0.9)

    def test_a_gateway_starts_serves_and_stops_with_a_full_pipe_for_its_log(self):
        source, sink = os.pipe()
        for end in source, sink:
            self.addCleanup(os.close, end)
        os.write(sink, bytes(fcntl.fcntl(sink, fcntl.F_GETPIPE_SZ)))
        g = Gateway(self.cluster)
        g.log.touch()
        g.process = subprocess.Popen(map(str, g.words), stdout=sink, stderr=sink, pass_fds=[g.sockets[0].fileno()])
        with contextlib.ExitStack() as cleanup, g.connect() as r:
            cleanup.push(g)
            self.assertEqual((r("AUTH", "nobody", "wrong").code, r("SET", "k", "v")), ("WRONGPASS", "OK"))
            self.assertTrue(os.get_blocking(sink))
