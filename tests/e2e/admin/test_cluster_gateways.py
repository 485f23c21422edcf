# SPDX-License-Identifier: Apache-2.0
"""The gateways that the machines of a cluster run (GW-50, GW-51)."""

import hashlib
import http.client
import json
import os
import select
import shutil
import signal
import socket
import ssl
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock
from urllib.parse import unquote, urlsplit

from cluster import (BUILD, HANG_S, NOT_FOUND, OK, UNAVAILABLE, USAGE, Case, Machines, free_ports, public_programs, run)

LONG = unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "takes long; set AVOCADO_LONG=1")


class Application:
    """Has only what `avocado gateway` prints. Like a pool of redis-py or go-redis, it replaces a connection that it
    finds closed, and it never repeats a command."""

    def __init__(self, printed, port=None, name=None):
        self.url = urlsplit(printed["url"])
        self.tls = ssl.create_default_context(cafile=printed["ca_file"])
        self.port, self.name = port or self.url.port, name or self.url.hostname
        self.socket, self.connections = None, 0

    def send(self, *words):
        self.socket.sendall(f"*{len(words)}\r\n".encode() + b"".join(
            b"$%d\r\n%s\r\n" % (len(word.encode()), word.encode()) for word in words))
        return self.socket.recv(4096)

    def close(self):
        if self.socket:
            self.socket.close()

    def __call__(self, *words):
        if not self.socket or select.select([self.socket], [], [], 0)[0]:
            self.close()
            self.socket = self.tls.wrap_socket(socket.create_connection(("127.0.0.1", self.port), HANG_S),
                                               server_hostname=self.name)
            self.connections += 1
            self.send("AUTH", self.url.username, unquote(self.url.password))
        return self.send(*words)


class GatewayCase(Case):
    def application(self, *args, **kw):
        app = Application(*args, **kw)
        self.addCleanup(app.close)
        return app

    def gateway(self, m, *words):
        return json.loads(self.expect(m.owner("gateway", "--json", *words), OK).stdout)

    def status_says(self, m, text):
        self.eventually(f"status says {text!r}", lambda: text.encode() in m.owner("status").stdout)

    def pid(self, m):
        return int((m.folder(1) / "run/gateway.pid").read_text().split()[0])

    def count_during(self, apps, action):
        """Each application counts, and every reply must be the next number."""
        def count(app):
            key, n = os.urandom(8).hex(), 0
            while not stop.wait(0.002):
                n += 1
                if app is apps[0]:
                    self.assertEqual((app("WATCH", key), app.send("MULTI"), app.send("INCR", key), app.send("EXEC")),
                                     (b"+OK\r\n", b"+OK\r\n", b"+QUEUED\r\n", b"*1\r\n:%d\r\n" % n))
                else:
                    self.assertEqual(app("INCR", key), b":%d\r\n" % n)

        stop = threading.Event()
        with ThreadPoolExecutor(len(apps)) as pool:
            counters = [pool.submit(count, app) for app in apps]
            try:
                self.eventually("all are connected", lambda: all(app.connections for app in apps))
                action()
                self.eventually("all have moved", lambda: all(a.connections > 1 or c.done() for a, c in zip(apps, counters)))
            finally:
                stop.set()
        for counter in counters:
            counter.result()


class OneMachine(GatewayCase):
    def test_from_init_to_a_url(self):
        port, = free_ports(1)
        with Machines() as m:
            (m.base / "password").write_text("p@ss wörd/:\n")
            m.options = ("--rf", 1, "--gateways", "--gateway-port", port, "--gateway-names", "redis.test,::1",
                         "--gateway-password-file", m.base / "password")
            self.expect(m.start_cas(), OK, "avocado gateway")
            self.expect(m.owner("gateway", "--timeout", 0.2), UNAVAILABLE, "still to run 'avocado join'")
            with socket.create_server(("127.0.0.1", port), reuse_port=True):
                self.expect(m.join(1), OK)
                self.status_says(m, "GATEWAY DOWN (node 1): the gateway cannot bind its port")
                self.expect(run("avocado", "ready", "--gateway", "--dir", m.folder(1)), UNAVAILABLE)
            self.status_says(m, f"gateways: 1 of 1 serve: 127.0.0.1:{port}")
            printed = self.gateway(m, "--ca-out", m.base / "ca.crt")
            self.assertEqual(printed["url"], f"rediss://default:p%40ss%20w%C3%B6rd%2F%3A@redis.test:{port}")
            self.assertEqual(self.application(printed)("SET", "k", "v"), b"+OK\r\n")
            self.assertEqual(self.application(printed, name="127.0.0.1")("GET", "k"), b"$1\r\nv\r\n")
            self.assertRaises(ssl.SSLCertVerificationError, self.application(printed, name="other.test"), "PING")
            self.assertIn(b"NOAUTH", self.application({**printed, "url": f"rediss://default:x@redis.test:{port}"})("GET", "k"))

            def replace():  # A new supervisor replaces the gateway of the former one.
                old = os.pidfd_open(self.pid(m))
                supervisor = os.pidfd_open(int((m.folder(1) / "run/supervisor.pid").read_text().split()[0]))
                signal.pidfd_send_signal(supervisor, signal.SIGKILL)
                self.ends(supervisor)
                self.expect(m.join(1), OK)
                self.ends(old)

            worker = self.application(printed)
            worker("PING")
            worker.socket.sendall(b"BLPOP jobs 600\r\n")
            self.count_during([self.application(printed) for _ in range(4)], replace)
            self.assertEqual(worker.socket.recv(100), b"*-1\r\n")
            killed = self.pid(m)
            os.kill(killed, signal.SIGKILL)
            self.eventually("it is started again", lambda: self.pid(m) != killed)
            self.status_says(m, "1 of 1 serve")
            self.expect(m.owner("down"), OK)
            self.expect(run("avocado", "ready", "--gateway", "--dir", m.folder(1)), OK)

    def test_a_new_password_works_at_once(self):
        port, = free_ports(1)
        with Machines("--rf", 1, "--gateways", "--gateway-port", port) as m:
            self.expect(m.start_cas(), OK)
            self.expect(m.join(1), OK)
            printed = self.gateway(m)
            for name in "ann", "ben", "cleo":
                added = json.loads(self.expect(m.owner("client", "add", name, "--all", "--password", "--json"), OK).stdout)
                app = self.application({**printed, "url": f"rediss://{name}:{added['password']}@127.0.0.1:{port}"})
                self.assertEqual(app("SET", "k", "v"), b"+OK\r\n")

    def test_bad_options_leave_nothing(self):
        with Machines() as m:
            for options, said in ((("--gateway-port", 1), "go with --gateways"),
                                  (("--accept", "/dev/zero"), "larger than 64 KiB"),
                                  (("--gateways", "--gateway-names", "a:6379"), "without ports"),
                                  (("--gateways", "--gateway-password-file", "/dev/null"), "one line"),
                                  (("--gateways", "--accept", "ab" * 32), "--gateway-accept")):
                m.options = options
                self.expect(m.start_cas(), USAGE, said)
                self.assertFalse(m.cas.exists())

    def test_beside_confidential_replicas_they_show_the_same_evidence(self):
        with Machines("--gateways", "--accept", "ab" * 48) as m:
            self.expect(m.start_cas(), OK)
            policy = m.owner("policy", "show").stdout.decode()
            self.assertEqual((policy.count("ab" * 48), policy.count("mrenclave")), (2, 0))

    @LONG
    def test_on_changed_and_off(self):
        first, second = free_ports(2)
        with Machines("--rf", 1, "--certificate-lifetime", "20s") as m:
            self.expect(m.start_cas(), OK)
            self.expect(m.join(1, options=("--gateway-options", "--sentinel-name main --threads 2")), OK)
            self.expect(m.owner("gateway"), NOT_FOUND, "avocado gateway on")
            self.assertEqual(self.application(self.gateway(m, "on", "--port", first))("INCR", "n"), b":1\r\n")
            printed = self.gateway(m, "on", "--port", second, "--names", "redis.test")
            self.assertIn(str(second).encode(), self.application(printed)("SENTINEL", "get-master-addr-by-name", "main"))
            policy = m.owner("policy", "show").stdout
            self.assertEqual(self.gateway(m, "on", "--port", second, "--names", "redis.test"), printed)
            self.assertEqual(m.owner("policy", "show").stdout, policy)
            self.assertEqual(self.application(self.gateway(m, "on", "--names", "new.test"))("PING"), b"+PONG\r\n")
            printed = self.gateway(m)

            def has_renewed_thrice():
                app = self.application(printed)
                self.assertEqual(app("GET", "n"), kept("GET", "n"))
                serials.add(app.socket.getpeercert()["serialNumber"])
                app.close()
                return len(serials) > 3

            serials, kept = set(), self.application(printed)
            self.eventually("the first certificate has ended", has_renewed_thrice)
            self.assertEqual((kept("GET", "n"), kept.connections), (b"$1\r\n1\r\n", 1))
            os.kill(self.pid(m), signal.SIGSTOP)
            self.status_says(m, "does not answer its supervisor")
            self.status_says(m, "1 of 1 serve")
            self.expect(m.owner("rotate", "ca", "--now"), OK)
            self.eventually("it has the new CA", lambda: run("avocado", "ready", "--gateway", "--dir", m.folder(1)).returncode == OK)
            self.assertEqual(self.application(self.gateway(m))("PING"), b"+PONG\r\n")
            self.expect(m.owner("client", "rotate", "default"), OK)
            self.eventually("the old password is not shown", lambda: "@" not in self.gateway(m)["url"])
            self.expect(m.owner("gateway", "off"), OK)
            self.assertRaises(ConnectionRefusedError, self.application(printed), "PING")
            self.assertNotIn(b"gateways:", m.owner("status").stdout)


@LONG
class Upgrade(GatewayCase):
    def test_no_command_fails(self):
        ports = free_ports(3)
        metrics, = free_ports(1)
        with Machines("--gateways") as m:
            with mock.patch.dict(os.environ, AVOCADO_METRICS=str(metrics)):
                self.expect(m.start_cas(), OK)
            for node, port in enumerate(ports, 1):
                self.expect(m.join(node, options=("--gateway-port", port)), OK)
            printed = self.gateway(m)
            broken, new = public_programs(m.base / "broken"), public_programs(m.base / "new")
            (broken / "avocado-gateway").write_text("#!/bin/sh\nexit 3\n")
            (broken / "avocado-gateway").chmod(0o755)
            with open(shutil.copy(BUILD / "avocado-gateway", new), "ab") as program:
                program.write(b"another release")

            def upgrade():
                self.expect(m.owner("upgrade", "--to", broken, "--timeout", 20), UNAVAILABLE, "its new gateway has ended")
                self.expect(m.owner("upgrade", "--to", new), OK)

            self.count_during([self.application(printed, port) for port in ports], upgrade)
            self.expect(m.owner("upgrade", "--to", new), OK, "no node was restarted")
            scrape = http.client.HTTPConnection("127.0.0.1", metrics)
            self.addCleanup(scrape.close)
            scrape.request("GET", "/metrics")
            self.assertIn(b"\navocado_cas_gateways_serving 3\n", scrape.getresponse().read())
            policy = m.owner("policy", "show").stdout.decode()
            self.assertEqual([hashlib.sha256((folder / "avocado-gateway").read_bytes()).hexdigest() in policy
                              for folder in (BUILD, broken, new)], [False, False, True])


class Settings(Case):
    def test_gateways_that_are_turned_on_again_keep_their_port(self):
        port, other = free_ports(2)
        with Machines("--gateways", "--gateway-port", port) as m:
            self.expect(m.start_cas(), OK)
            for options, expected in ((), port), (("--port", other), other), ((), other):
                self.expect(m.owner("gateway", "off", "--no-wait"), OK)
                self.expect(m.owner("gateway", "on", "--no-wait", *options), OK)
                self.assertRegex(m.owner("policy", "show").stdout.decode(), rf"(?m)^  port: {expected}$")
