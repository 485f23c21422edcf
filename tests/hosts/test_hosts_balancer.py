# SPDX-License-Identifier: Apache-2.0
"""Gateways behind a load balancer: clients leave one that is cut off, and wait out a stall of all. GW-62"""

import contextlib
import os
import re
import select
import shlex
import shutil
import signal
import socket
import struct
import sys
import threading
import time
import unittest
from urllib.parse import urlsplit

from cluster import OK, ROOT
from hosts import HOSTS, HostsCase
from lab.clients import Resp
from lab.hosts import LabError
from local.clusters import pause

sys.path.append(str(ROOT / "tests/e2e/resp"))
from stock_workers import WorkersCase  # noqa: E402

MANUAL = (ROOT / "docs/operate/deploy.md").read_text().split("\n## A load balancer\n")[1].replace(".example", ".test")
HAPROXY = shutil.which("haproxy", path=f"{os.environ['PATH']}:/usr/sbin")
# A gateway or balancer that takes a stall for a cut closes connections within 4 s.
STALL_S = 5
# The manual promises 5 s, which the tests print. They fail only at a bound that a busy machine keeps too, and that is
# still far from the 35 s for which commands would wait otherwise.
MOVE_S = 15


class BalancerCase(HostsCase):
    def start_cluster(self, more_options=""):
        app, *self.servers = self.machines(3)
        self.names(cas=app.ip, **{name: h.ip for name, h in zip("abc", self.servers)})
        options = shlex.split(re.search(r"avocado join .*", MANUAL)[0])[-1].replace("BALANCER", app.ip) + more_options
        self.init("--gateways", "--gateway-names", app.ip, "--workers", 1)
        for done in self.at_once(lambda h: self.join(h, "--gateway-options", options), self.servers):
            self.expect(done, OK)
        said = self.expect(app.avocado("gateway"), OK).stdout.decode()
        self.url, self.ca = re.search(r"URL: (\S+)\nCA:  (.*)", said).groups()
        self.eventually("all gateways are ready", lambda: all(map(self.is_ready, self.servers)))

    def is_ready(self, host):
        with contextlib.suppress(OSError), self.owner.socket() as s:
            s.connect((host.ip, 7080))
            s.sendall(b"GET /ready HTTP/1.0\r\n\r\n")
            return b" 200 " in s.recv(100)

    def connect(self, host):
        redis = self.enterContext(Resp(self.owner, host.ip, 6379, self.ca))
        redis.ask("AUTH", "default", urlsplit(self.url).password)
        return redis

    def cut_off(self, host):
        """The CAS and the balancer share a machine, which still reaches all."""
        for other in set(self.servers) - {host}:
            self.lab.loss(100, host, other)

    @contextlib.contextmanager
    def nodes_paused(self):
        pids = [pid for h in self.servers for pid in h.pids("avocadod")]
        for pid in pids:
            pause(pid)
        yield
        for pid in pids:
            os.kill(pid, signal.SIGCONT)

    def expect_closed(self, redis):
        redis.socket.settimeout(MOVE_S)
        with self.assertRaises((LabError, OSError)) as raised:
            redis.reply()
        self.assertNotIsInstance(raised.exception, TimeoutError, "the client still waits")
        self.assertNotRegex(str(raised.exception), r"^[A-Z]{5,} ", "the client got an error reply")


@HOSTS
@unittest.skipUnless(HAPROXY, "takes haproxy")
class HAProxy(BalancerCase, WorkersCase):
    def start_balancer(self):
        def listens():
            with contextlib.suppress(OSError):
                return self.connect(self.owner)

        (self.owner.dir / "haproxy.cfg").write_text(re.search(r"(?s)```haproxy\n(.*?)```", MANUAL)[1])
        self.owner.spawn(HAPROXY, "-db", "-f", "haproxy.cfg")
        self.eventually("HAProxy listens", listens)

    def connect_to_each(self):
        """Returns a connection through the balancer for the address of each gateway."""
        def has_all():
            redis = self.connect(self.owner)
            found[re.search(rb"laddr=([\d.]+)", redis.ask("CLIENT", "INFO"))[1].decode()] = redis
            return len(found) == len(self.servers)

        found = {}
        self.eventually("the balancer uses all gateways", has_all)
        return found

    def test_clients_leave_a_cut_off_gateway_and_workers_survive_stalls(self):
        self.start_cluster()
        self.start_balancer()
        self.see_the_client()
        self.leave_a_cut_off_gateway()
        self.survive_stalls()

    def serve_names(self, names):
        """A name server for the balancer's machine. `names` maps the first label of a name to its address."""
        def serve():
            with contextlib.suppress(OSError):
                while True:
                    query, sender = server.recvfrom(1500)
                    end = query.index(0, 12) + 5
                    address = names.get(query[13:13 + query[12]].decode())
                    is_answered = address is not None and query[end - 3] == 1
                    header = query[:2] + struct.pack("!5H", 0x8180 if address else 0x8183, 1, is_answered, 0, 0)
                    answer = struct.pack("!3HIH", 0xc00c, 1, 1, 1, 4) + socket.inet_aton(address) if is_answered else b""
                    server.sendto(header + query[12:end] + answer, sender)

        server = self.enterContext(self.owner.socket(socket.SOCK_DGRAM))
        server.settimeout(None)
        server.bind(("127.0.0.1", 53))
        threading.Thread(target=serve, daemon=True).start()
        (self.owner.dir / "etc/nsswitch.conf").write_text("hosts: dns\n")
        (self.owner.dir / "etc/resolv.conf").write_text("nameserver 127.0.0.1\n")

    def test_it_starts_while_names_are_missing_and_follows_them(self):
        def reaches(host):
            with contextlib.suppress(OSError, LabError), self.connect(self.owner) as redis:
                return f"laddr={host.ip}:".encode() in redis.ask("CLIENT", "INFO")

        self.start_cluster()
        self.serve_names(names := {"a": self.servers[0].ip})
        self.start_balancer()
        for name, host in (("a", self.servers[1]), ("b", self.servers[2])):
            names[name] = host.ip
            self.eventually(f"the balancer follows {name}", lambda: reaches(host))

    def see_the_client(self):
        client = self.servers[0]
        with Resp(client, self.owner.ip, 6379, self.ca) as redis:
            redis.ask("AUTH", "default", urlsplit(self.url).password)
            self.assertIn(f" addr={client.ip}:".encode(), redis.ask("CLIENT", "INFO"))

    def leave_a_cut_off_gateway(self):
        connections = self.connect_to_each()
        waiting = connections.pop(self.servers[0].ip)
        self.cut_off(self.servers[0])
        began = time.monotonic()
        waiting.socket.sendall(Resp.encode(("GET", "n")))
        self.expect_closed(waiting)
        self.assertEqual([self.connect(self.owner).ask("INCR", "n") for _ in range(4)], [1, 2, 3, 4])
        print(f"requests succeed again after {time.monotonic() - began:.1f} s", end=" ")
        self.assertEqual([redis.ask("GET", "n") for redis in connections.values()], [b"4", b"4"])
        self.lab.clear()

    def survive_stalls(self):
        """Each gateway also has an idle client, which shows whether the balancer has closed its connections."""
        connections = self.connect_to_each()
        busy = connections[self.servers[1].ip]
        with self.nodes_paused():  # The idle gateways must not look healthier than this one.
            busy.socket.sendall(Resp.encode(("INCR", "stalled")))
            time.sleep(STALL_S)
        self.assertEqual(busy.reply(), 1)
        url = self.url.replace(urlsplit(self.url).hostname, self.owner.ip)
        self.owner.inside(lambda: self.start_workers(self.owner.dir, url, SSL_CERT_FILE=self.ca, SIDEKIQ_TIMEOUT="30"))
        with self.nodes_paused():
            time.sleep(STALL_S)
        self.await_more_jobs()
        for host in self.servers:
            self.cut_off(host)
        time.sleep(STALL_S)
        self.lab.clear()
        self.await_more_jobs()
        self.expect_all_jobs_done()
        self.assertEqual([redis.ask("GET", "n") for redis in connections.values()], [b"4"] * 3)


@HOSTS
class LostClose(BalancerCase):
    def test_a_gateway_that_was_cut_off_sends_no_write_of_a_client_that_has_moved_on(self):
        """GW-58. The client's close is lost together with the machine's network."""
        self.start_cluster()
        host, other = self.servers[0], self.connect(self.servers[1])
        leaving = self.connect(host)
        self.cut_off(host)
        leaving.socket.sendall(Resp.encode(("SET", "session", "logged in")))
        self.assertEqual(select.select([leaving.socket], [], [], 0.3)[0], [])
        self.lab.loss(100, host, self.owner)
        leaving.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        leaving.__exit__()
        other.ask("SET", "session", "logged in")
        self.assertEqual(other.ask("DEL", "session"), 1)
        with Resp(host, host.ip, 6379, self.ca) as local:
            local.ask("AUTH", "default", urlsplit(self.url).password)
            self.eventually("the gateway notices", lambda: b"avocado_abandoned:1" in local.ask("INFO"), MOVE_S)
        self.lab.clear()
        self.eventually("the gateway is back", lambda: self.is_ready(host))
        self.assertEqual(self.connect(host).ask("APPEND", "session", "new"), 3)  # It waits for the earlier write.


@HOSTS
class CloudBalancer(BalancerCase):
    """The balancers of Azure and Google pass packets through, and leave open connections alone."""

    def test_a_gateway_closes_connections_when_it_is_cut_off_but_not_in_a_stall(self):
        self.start_cluster(" --close-when-cut-off")
        host = self.servers[0]
        writer, subscriber = self.connect(host), self.connect(host)
        subscriber.ask("SUBSCRIBE", "news")
        with self.nodes_paused():
            writer.socket.sendall(Resp.encode(("INCR", "n")))
            self.assertEqual(select.select([writer.socket, subscriber.socket], [], [], STALL_S)[0], [])
            self.eventually("idle gateways notice too", lambda: not any(map(self.is_ready, self.servers)), MOVE_S)
        self.assertEqual(writer.reply(), 1)
        self.eventually("all gateways are ready", lambda: all(map(self.is_ready, self.servers)))

        self.cut_off(host)
        began = time.monotonic()
        writer.socket.sendall(Resp.encode(("GET", "n")))
        self.expect_closed(writer)
        print(f"closed after {time.monotonic() - began:.1f} s", end=" ")
        self.expect_closed(subscriber)
        self.expect_closed(self.connect_unless_closed(host))
        self.assertFalse(self.is_ready(host))
        self.assertEqual(self.connect(self.servers[1]).ask("INCR", "n"), 2)

        self.lab.clear()
        self.eventually("the gateway is back", lambda: self.is_ready(host))
        self.assertEqual(self.connect(host).ask("INCR", "n"), 3)

    def connect_unless_closed(self, host):
        """A client that the balancer still sends there. The login may be answered, or be closed already."""
        redis = self.enterContext(Resp(self.owner, host.ip, 6379, self.ca))
        with contextlib.suppress(LabError, OSError):
            redis.ask("AUTH", "default", urlsplit(self.url).password)
        return redis
