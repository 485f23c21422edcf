# SPDX-License-Identifier: Apache-2.0
"""Follows docs/operate/clouds/README.md on a laptop: a network namespace that reaches only the jump host.

The jump host is the real sshd and the relay for UDP, with the files of the module's user data. The VMs and OpenTofu's apply are mocks."""

import contextlib
import ctypes
import json
import os
import random
import re
import shutil
import socket
import ssl
import struct
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import tofu
from cluster import HANG_S, OK, REFUSED, UNAVAILABLE, USAGE, Case
from gateway import Connection
from guests import CLONE_NEWNET, ip, own_network
from test_cloud_pages import HAS_TOOLS, LONG, NEEDS_TOOLS, FolderCase

if HAS_TOOLS:
    from cloud_pages import Cloud, blocks
else:
    Cloud = object

SSHD = "/usr/sbin/sshd"
NEEDS_SSH = unittest.skipUnless(all(map(shutil.which, (SSHD, "ssh", "redis-cli", "nft"))), "needs OpenSSH, redis-cli and nftables")
ADDRESSES = ["203.0.113.7", "203.0.113.8"]
RELAY = ("127.0.0.1", 7100)


def make_key(path):
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", path], check=True)
    return f"{path}.pub"


def enter(network):
    if ctypes.CDLL(None, use_errno=True).setns(network.fileno(), CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "setns")


class CloudWithJumpHost(Cloud):
    def __init__(self, case, folder):
        super().__init__(case, folder, "google", "tdx")
        self.jump_host = self.update = None
        self.sshd, self.relay = (case.enterContext(contextlib.ExitStack()) for _ in range(2))
        tofu.pack_modules(folder / "release/avocado-1-terraform.tar.gz")
        (folder / ".ssh").mkdir()
        make_key(folder / ".ssh/id_ed25519")
        self.env = {name: value for name, value in self.env.items() if name != "SSH_AUTH_SOCK"} | {"HOME": str(folder)}

        self.network = case.enterContext(open("/proc/thread-self/ns/net"))
        path = f"/proc/{os.getpid()}/fd/{self.network.fileno()}"
        with own_network():
            self.laptop = case.enterContext(open("/proc/thread-self/ns/net"))
            ip("link set lo up", f"link add wan type veth peer name wan netns {path}", "address add 203.0.113.2/24 dev wan", "link set wan up")
        ip(*(f"address add {address}/24 dev wan" for address in ADDRESSES), "link set wan up", "address add 10.77.0.100/32 dev lo")
        subprocess.run(["nft", "add table balancer; add chain balancer out { type nat hook output priority -100; };"
                               "add rule balancer out ip daddr 10.77.0.100 tcp dport 6379 dnat to 10.77.0.12"], check=True)
        # The stub stands for the cloud's API, which a laptop does reach.
        (folder / "bin/api").mkdir()
        (folder / "bin/tofu").rename(folder / "bin/api/tofu")
        (folder / "bin/tofu").write_text(f'#!/bin/sh\nexec nsenter --net={path} {folder}/bin/api/tofu "$@"\n')
        (folder / "bin/tofu").chmod(0o755)

    @contextlib.contextmanager
    def on_laptop(self):
        enter(self.laptop)
        try:
            yield
        finally:
            enter(self.network)

    def type(self, *commands, **options):
        with self.on_laptop():
            return super().type(*commands, **options)

    def tofu(self, line):
        command = line.split()[2]
        if command == "output":
            return json.dumps({"avocado": {"value": {"jump_host": self.jump_host}}} if self.jump_host else {})
        if command == "show" and self.update is not None:
            return json.dumps({"resource_changes": [self.update]})
        if command == "apply" and self.jump_host is None:
            self.create_jump_host()
        return super().tofu(line)

    def create_jump_host(self):
        planned = self.planned_by_module
        host, = (change for change in planned["resource_changes"] if change["address"].endswith("google_compute_instance.jump[0]"))
        header, text = host["change"]["after"]["metadata"]["user-data"].split("\n", 1)
        assert header == "#cloud-config"
        (self.dir / "etc-ssh").mkdir()
        for file in json.loads(text)["write_files"]:
            path = self.dir / "etc-ssh" / Path(file["path"]).name
            path.write_text(file["content"])
            path.chmod(int(file["permissions"], 8))
        self.jump_host = planned["output_changes"]["avocado"]["after"]["jump_host"]
        self.start_sshd(ADDRESSES[0])
        self.start_relay()

    def plan(self):
        with tempfile.TemporaryDirectory() as work:
            root = shutil.copytree(self.dir / "avocado-tofu", Path(work) / "root", ignore=shutil.ignore_patterns(".*"))
            self.planned_by_module = json.loads(tofu.plan(root, "google").text)

    def start_service(self, stack, name, command, address):
        def listens():
            with socket.socket() as probe:
                return probe.connect_ex(address) == 0

        stack.close()
        with open(self.dir / f"{name}.log", "a") as log:
            process = subprocess.Popen(["unshare", "--mount", "--pid", "--kill-child", "sh", "-ec",
                                        f"mount --bind etc-ssh /etc/ssh; mount -t tmpfs run /run; mkdir /run/sshd; exec {command}"],
                                       cwd=self.dir, stdout=log, stderr=log)
        stack.callback(self.case.eventually, f"{name} has ended", lambda: not listens())
        stack.callback(process.wait)
        stack.callback(process.kill)
        self.case.eventually(f"{name} listens", listens)

    def start_sshd(self, address):
        self.jump_host["address"] = address
        self.start_service(self.sshd, "sshd", f"{SSHD} -De -oListenAddress={address}", (address, 22))

    def start_relay(self):
        command = re.search("ExecStart=(.*)", (self.dir / "etc-ssh/avocado-udp-relay.service").read_text())[1]
        self.start_service(self.relay, "relay", command, RELAY)


@NEEDS_TOOLS
@NEEDS_SSH
@unittest.skipUnless(os.geteuid() == 0, "a network namespace takes root")
class Laptop(Case):
    def setUp(self):
        tofu.installation()
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        c = self.cloud = CloudWithJumpHost(self, self.dir)
        c.publish()
        init, prepare, apply, bootstrap = blocks("README")[0].replace("\\\n", "").splitlines()
        self.assertIn("through a jump host", c.type(init, prepare))
        self.assertIn("run 'tofu apply'", c.type(bootstrap, code=USAGE))
        c.plan()
        self.said = c.type(apply, bootstrap, answers="y")
        self.assertIn("PROTECTED.", self.said)
        self.tunnel, self.redis_cli = re.findall(r"(?m)^  ((?:ssh|redis-cli) .*)", self.said)

    def open_tunnel(self):
        """This ssh goes into the background, so the test ends it by a control socket."""
        control = f"-S {self.dir}/control"
        self.cloud.type(f"{self.tunnel.replace('ssh ', f'ssh -M {control} ', 1)} >>tunnel.log 2>&1")
        self.addCleanup(self.cloud.type, f"ssh -F none {control} -O exit avocado-jump", code=None)

    def redis(self, words):
        password = re.search(r"default:(\w+)@", self.said)[1]
        return self.cloud.type(f"REDISCLI_AUTH={password} " + self.redis_cli.replace("--askpass", "").replace("PING", words)).strip()

    def test_the_page_up_to_a_write_and_what_can_go_wrong(self):
        c = self.cloud
        self.assertIn(self.tunnel, (tofu.PACKAGING.parent / "docs/operate/clouds/README.md").read_text())
        self.open_tunnel()
        self.assertEqual([self.redis(words) for words in ("PING", "SET greeting hello")], ["PONG", "OK"])
        context = ssl.create_default_context(cafile=self.dir / "avocado-data/redis-ca.crt")
        with c.on_laptop(), Connection(context.wrap_socket(socket.create_connection(("127.0.0.1", 16379), 60), server_hostname="localhost")) as redis:
            self.assertEqual([redis("AUTH", re.search(r"default:(\w+)@", self.said)[1]), redis("GET", "greeting")], ["OK", b"hello"])

        self.assertIn("unreachable", c.type("AVOCADO_JUMP_HOST=no avocado quorum --timeout 1", code=UNAVAILABLE))
        self.assertNotIn("UDP", c.type("avocado status --timeout 60"))
        self.assertIn('node="3"', c.type("avocado status --metrics --timeout 60"))
        self.assertIn("\nPROTECTED", c.type(re.search("avocado verify .*", self.said)[0].replace("MEASUREMENTS", "release/*.txt")))
        c.type("avocado owner firmware", "avocado client add web --prefix web/", "mkdir elsewhere", "cd elsewhere", "avocado member list --dir ../avocado-data")
        self.check_commands_with_udp()
        self.check_settings_of_the_user()

        for kind, name, attribute in (("google_compute_instance", "vm", "labels"), ("azurerm_managed_disk", "data", "storage_account_type")):
            c.update = {"address": f"{kind}.{name}[2]", "type": kind, "name": name, "index": 2,
                        "change": {"actions": ["update"], "before": {"name": "x", attribute: "a"}, "after": {"name": "x", attribute: "b"}}}
            self.assertIn(f"would update {attribute} of {kind}.{name}[2]", c.type("avocado owner replace 1", code=REFUSED))
        self.assertEqual(len(c.boots), 3)

        for command in ("avocado-jump true", "-W 10.77.0.11:7080 avocado-jump", "-oExitOnForwardFailure=yes -N -R 8000:localhost:22 avocado-jump"):
            self.assertRegex(c.type(f"ssh -F avocado-data/ssh_config {command}", code=255), "open failed|forwarding failed")

        other_key = Path(make_key(self.dir / "other"))
        with self.changed("jump_user_key", other_key):
            self.assertIn("has refused your SSH key", json.loads(c.type("avocado status --json", code=REFUSED))["error"])
        with self.changed("jump_host_key", other_key.with_suffix("")):
            self.assertIn("does not have the jump host's key", c.type("avocado owner bootstrap", code=REFUSED))
        c.sshd.close()
        self.assertRegex(c.type("avocado quorum --timeout 1", code=UNAVAILABLE), "jump host 203.0.113.7 does not answer .*Connection refused")
        c.start_sshd(ADDRESSES[1])
        c.type("avocado quorum")

    def check_commands_with_udp(self):
        c = self.cloud
        (self.dir / "large").write_bytes(random.Random(1).randbytes(900_000))
        for command in ("put large - <large", "backup file", "del large", "restore file --existing keep", "get large >back", "audit"):
            c.type(f"avocado {command} --timeout 60")
        c.type("cmp back large")
        self.assertEqual(self.redis("STRLEN large"), "900000")
        c.relay.close()
        self.eventually("the relay is blamed",
                        lambda: "relay for UDP does not answer" in c.type("avocado get greeting --timeout 2", code=UNAVAILABLE))
        c.start_relay()
        self.assertEqual(c.type("avocado get greeting --timeout 60").strip(), "hello")

    def check_settings_of_the_user(self):
        c, agent, ssh = self.cloud, self.dir / "agent", self.dir / "bin/ssh"
        process = self.enterContext(subprocess.Popen(["ssh-agent", "-D", "-a", agent], stdout=subprocess.DEVNULL))
        self.addCleanup(process.kill)
        self.eventually("the agent listens", agent.exists)
        keys = [Path(make_key(self.dir / f"agent-{n}")) for n in range(6)]
        with_agent = f"SSH_AUTH_SOCK={agent}"
        c.type(f"{with_agent} ssh-add -q {' '.join(str(key.with_suffix('')) for key in keys)}", f"{with_agent} avocado quorum")
        with self.changed("jump_user_key", keys[0]):
            c.type(f"{with_agent} avocado quorum")
        for line in ("RemoteForward 52698 localhost:52698", "LocalForward 16379 localhost:1", "ClearAllForwardings yes", "ControlPersist 60"):
            (self.dir / ".ssh/config").write_text(f"Host *\n    ExitOnForwardFailure yes\n    {line}\n")
            self.assertEqual(c.type("avocado get greeting --timeout 60").strip(), "hello")
        (self.dir / ".ssh/config").unlink()

        ssh.write_text("#!/bin/sh\necho 'Touch your key' >&2\nexec sleep 1000\n")
        ssh.chmod(0o755)
        self.assertRegex(c.type("avocado quorum --timeout 1", code=UNAVAILABLE), "has not logged in .*Touch your key")
        ssh.unlink()

    @contextlib.contextmanager
    def changed(self, name, source):
        """sshd reads its files again for each connection."""
        file = self.dir / "etc-ssh" / name
        before = file.read_text()
        file.write_text(source.read_text())
        yield
        file.write_text(before)

    @LONG
    def test_long_the_first_year(self):
        c = self.cloud
        self.open_tunnel()
        self.assertEqual(self.redis("SET greeting hello"), "OK")
        c.power_off(1)
        self.eventually("status names the lost VM", lambda: "DEGRADED" in c.type("avocado status", code=None).upper(), 120)
        c.type("avocado owner replace 1", "avocado owner upgrade new/avocado-1-guest.txt", "avocado grow --host-memory 64M",
               "avocado client add web --all --password", "avocado client list", "avocado rotate ca", "avocado renew")
        c.power_off(1, 2, 3)
        c.boot(1, 2, 3)
        self.eventually("recovery is needed", lambda: "RECOVERY NEEDED" in c.type("avocado status", code=None), 120)
        c.type("avocado recover")
        self.assertEqual(self.redis("GET greeting"), "hello")

    @LONG
    def test_long_outages(self):
        c = self.cloud
        with c.on_laptop():
            c.start(self.enterContext(contextlib.ExitStack()), "exporter", "exporter", "--listen", "9469")
            c.start(self.enterContext(contextlib.ExitStack()), "watcher", "watch", "greeting")

        def sees_nodes():
            return 'avocado_up{node="3"} 1' in c.type("curl -s localhost:9469/metrics", code=None)

        def watcher_sees(value):
            c.type(f"avocado put greeting {value} --timeout 60")
            self.eventually(f"the watcher sees {value}", lambda: value in (self.dir / "watcher.log").read_text(), 120)

        self.eventually("the exporter sees the nodes", sees_nodes, 120)
        watcher_sees("first")
        c.sshd.close()
        self.eventually("the exporter has lost the nodes", lambda: not sees_nodes(), 120)
        self.eventually("the exporter says why", lambda: sees_nodes() or "has ended: " in (self.dir / "exporter.log").read_text(), 120)
        c.start_sshd(ADDRESSES[0])
        self.eventually("the exporter has logged in again", sees_nodes, 120)
        watcher_sees("second")
        c.start_relay()
        watcher_sees("third")

        c.power_off(1)
        self.eventually("refuses the connection", lambda: "refuses the connection" in c.type("avocado owner firmware --timeout 1", code=None), 120)
        subprocess.run(["nft", "add table off; add chain off in { type filter hook input priority 0; };"
                               "add rule off in ip daddr 10.77.0.11 drop"], check=True)
        self.eventually("cannot be reached", lambda: "cannot be reached" in c.type("avocado owner firmware --timeout 1", code=None), 120)


@unittest.skipUnless(os.geteuid() == 0 and shutil.which("ip"), "a network namespace takes root")
class Relay(Case):
    HEADER = struct.Struct("!I4sHH")

    def udp(self, *address):
        udp = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        udp.bind(address)
        udp.settimeout(HANG_S)
        return udp

    def frame(self, channel, udp, datagram):
        address, port = udp.getsockname()
        return self.HEADER.pack(channel, socket.inet_aton(address), port, len(datagram)) + datagram

    def test_it_talks_only_to_the_nodes_and_keeps_channels_apart(self):
        def connect():
            with contextlib.suppress(ConnectionError):
                return socket.create_connection(RELAY, HANG_S)

        self.enterContext(own_network())
        ip("link set lo up")
        relay = self.enterContext(subprocess.Popen([sys.executable, tofu.PACKAGING / "terraform/udp_relay.py", "%s:%d" % RELAY,
                                                    "7101-7102", "127.0.0.2"]))
        self.addCleanup(relay.kill)
        node, strangers = self.udp("127.0.0.2", 7102), [self.udp("127.0.0.2", 7103), self.udp("127.0.0.3", 7101)]
        stream = self.enterContext(self.eventually("the relay listens", connect, HANG_S))
        stream.sendall(b"".join(self.frame(channel, to, b"%d" % channel) for channel in (4, 5) for to in (*strangers, node)))
        sources = dict(node.recvfrom(100) for _ in range(2))
        for stranger in strangers:
            stranger.setblocking(False)
            self.assertRaises(BlockingIOError, stranger.recv, 100)
            stranger.sendto(b"unasked", sources[b"5"])
        with stream.makefile("rb") as answers:
            for channel in 5, 4:
                node.sendto(b"answer", sources[b"%d" % channel])
                expected = self.frame(channel, node, b"answer")
                self.assertEqual(answers.read(len(expected)), expected)


@NEEDS_SSH
class Init(FolderCase):
    def init(self, *words):
        for folder in ("tofu", "avocado-data"):
            shutil.rmtree(self.dir / folder, ignore_errors=True)
        return super().init(*words, route=())

    def test_it_says_how_the_owner_will_reach_the_vms(self):
        peer = ("--peer-network", tofu.GOOGLE_NETWORK)
        for options, route in ((("--jump-host", make_key(self.dir / "key"), "--jump-host-from", "192.0.2.0/24"), "SSH key from 192.0.2.0/24"),
                               (peer, "needs --peer-vpn"), ((*peer, "--peer-vpn"), "through the VPN"),
                               (("--own-route",), "with a route to 10.77.0.11")):
            self.expect(self.init("google", *options), OK, route)

    def test_mistakes_are_refused_before_anything_is_written(self):
        key = make_key(self.dir / "key")
        for options, reason in ((f"google --jump-host {key[:-4]}", "ends in .pub"), (f"google --jump-host {key}x", "ssh-keygen"),
                                (f"google --jump-host {key} --jump-host-from 192.0.2.1", "ranges"), (f"aws --jump-host {key}", "no module"),
                                ("google --jump-host-from 192.0.2.0/24", "needs --jump-host"), ("azure --peer-vpn", "needs --peer-network"),
                                ("azure --peer-network hub", "whole id"), ("azure", "no way in"), ("google", "--own-route")):
            self.expect(self.init(*options.split()), USAGE, reason)
            self.assertCountEqual(os.listdir(self.dir), ["release", "key", "key.pub"])

    def test_corrected_zones_reach_the_folder(self):
        self.init("google", "--own-route")
        main = self.dir / "tofu/main.tf"
        main.write_text(main.read_text().replace(' "us-central1-c"]', '\n    "us-central1-f",\n  ]'))
        self.expect(self.owner("settings"), OK)
        self.assertEqual(json.loads((self.dir / "avocado-data/machine.json").read_text())["zones"], [f"us-central1-{z}" for z in "abf"])
