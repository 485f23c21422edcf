# SPDX-License-Identifier: Apache-2.0
"""The procedure of docs/operate/confidential.md on three machines: under gramine-direct if that is in PATH, and
otherwise under its stand-in. The emulation cannot hide the CAS's seal key or the key of the software platform."""

import contextlib
import json
import os
import re
import shlex
import shutil
import time
from pathlib import Path

from cluster import BUILD, OK, ROOT, UNAVAILABLE, USAGE
from guest_roles import found_in, open_capsule, scalar_of
from hosts import HOSTS, HostsCase

STAND_IN = [] if shutil.which("gramine-direct") else [
    f"PATH={ROOT}/tests/e2e/stand_in:{BUILD}:{os.environ['PATH']}", f"AVOCADO_WITHOUT_CALLS={BUILD}/tests/e2e/without_calls"]
VALUE = "a-value-for-nobody-else"
SLOW_S = 300
WATCH_S = 20  # four checks of a supervisor, which kills a former member at its second
WAIT_S = 5  # for a start that cannot end soon; the supervisors go on afterwards


class ConfidentialCase(HostsCase):
    def tool(self, host, *words):
        return host.run("env", *STAND_IN, *words, timeout=SLOW_S)

    def make_bundle(self, name, *options):
        """The owner builds and measures it, and the machines share that copy."""
        self.expect(self.tool(self.owner, "avocado-enclave", "build", *options, name), OK)
        measured = self.expect(self.tool(self.owner, "avocado-enclave", "measure", "--emulated", name), OK)
        (self.owner.dir / f"{name}.txt").write_bytes(measured.stdout)

    def start(self, host, bundle="bundle", wait_s=120):
        return self.tool(host, *self.host_command, "--bundle", self.owner.dir / bundle, "--timeout", wait_s,
                         "--evidence", f"software:{self.owner.dir}/sw/platform")

    def follow_the_page(self, *options):
        self.machines(3)
        page = (ROOT / "docs/operate/confidential.md").read_text().split("```")[1].replace("\\\n", "")
        for number, host in enumerate(self.hosts[1:], 1):
            page = page.replace(f"192.0.2.{number}", host.ip)
        (_, init), (who, host_line), (_, bootstrap) = re.findall(r"(?m)^(you|each)\$ +(.*)", page)
        self.assertEqual(who, "each")
        self.owner.output("avocado", "attest", "found", "sw")
        self.make_bundle("bundle")
        shutil.copy(self.owner.dir / "bundle.txt", self.owner.dir / "measurements.txt")
        printed = self.owner.output(*shlex.split(init), "--software", "sw/root/root_ca.pem", "--host-memory", "32M",
                                    "--enclave-memory", "32M", *options)
        cas, fingerprint = re.search(r"avocado host (\S+) --owner (\S+)", printed).groups()
        self.host_command = shlex.split(host_line.replace("CAS_LIST", cas).replace("FINGERPRINT", fingerprint))[:5]
        for done in self.at_once(self.start, self.hosts[1:]):
            self.expect(done, OK, "waits for its owner", "waits for 'avocado owner bootstrap'")
        self.expect(self.hosts[1].avocado("ready"), UNAVAILABLE)
        said = self.expect(self.tool(self.owner, *shlex.split(bootstrap)), OK, "NOT PROTECTED").stdout.decode()
        self.url, self.ca = re.search(r"URL: (rediss://default:\S+)\nCA:  (.*)", said).groups()
        self.eventually("the URL takes a write", lambda: self.redis(self.hosts[1], "set", "kept", VALUE) == "OK")
        return said

    def redis(self, host, *words):
        url = self.url.replace(self.hosts[1].ip, host.ip)
        return self.owner.run("redis-cli", "--no-auth-warning", "-u", url, "--cacert", self.ca, *words).stdout.decode().strip()

    def serves(self):
        def is_whole():
            health = json.loads(self.owner.avocado("quorum", "--json", "--timeout", 2).stdout)
            return health.get("state") == "whole" and [
                m["live"] and m["role"] in ("leader", "voter") for m in health["cas_members"]] == [True] * 3

        self.eventually("three nodes and three members of the CAS vote", is_whole, SLOW_S)
        for host in self.hosts[1:]:
            self.eventually("each gateway has the value", lambda: self.redis(host, "get", "kept") == VALUE, SLOW_S)


@HOSTS
class Confidential(ConfidentialCase):
    def test_three_commands_end_with_a_url_and_an_upgrade_waits_for_the_owner(self):
        said = self.follow_the_page("--zones", "a,b,c")
        self.serves()
        self.expect(self.tool(self.owner, "avocado", "owner", "bootstrap"), OK, self.url)
        status = self.expect(self.owner.avocado("status", "--json"), OK).stdout
        self.assertIs(json.loads(status)["protected"], False)
        self.assertEqual([m["zone"] for m in self.members()["members"]], ["a", "b", "c"])
        self.eventually("a probe passes", lambda: self.hosts[1].avocado("ready").returncode == OK)
        self.eventually("status shows the gateways", lambda: b"gateways: 3 of 3 serve" in self.owner.avocado("status").stdout)
        self.expect(self.owner.avocado("gateway"), OK, self.url)
        verify = re.search(r"avocado verify .*", said)[0].replace("MEASUREMENTS", "bundle.txt")
        self.expect(self.owner.run(*shlex.split(verify)), OK)
        self.assertEqual((self.owner.dir / "redis-ca.crt").read_text(), (self.owner.dir / self.ca).read_text())

        programs = self.owner.dir / "next"
        programs.mkdir()
        for program in BUILD.glob("avocado*"):
            if program.is_file() and program.name != "avocado-sim":
                with open(shutil.copy(program, programs), "ab") as file:
                    file.write(b"\0")
        self.make_bundle("new", "--programs", programs)
        first = self.hosts[1]
        self.expect(self.start(first, "new"), USAGE, "'avocado down' first")
        self.expect(self.tool(first, "avocado", "down"), OK)
        self.assertEqual(first.programs(), set())
        (first.data / "cas-member/cas/seal.key").unlink()  # In SGX another enclave has another key.
        self.expect(self.start(first, "new"), UNAVAILABLE, "measurement")
        self.expect(self.owner.avocado("owner", "accept", "bundle.txt", "new.txt"), OK, "in force")
        self.serves()
        for host in self.hosts[2:]:
            self.expect(self.tool(host, "avocado", "down"), OK)
            (host.data / "cas-member/cas/seal.key").unlink()
            self.expect(self.start(host, "new"), OK, "votes")
            self.serves()
        self.expect(self.owner.avocado("owner", "accept", "new.txt"), OK, "in force")
        policy = self.owner.output("avocado", "policy", "show")
        self.assertEqual([old for old in re.findall(r"\w{64}", (self.owner.dir / "bundle.txt").read_text()) if old in policy], [])

    def cut_power(self, *lost_files):
        for host in self.hosts[1:]:
            host.power_off()
        for host in self.hosts[1:]:
            for name in lost_files:
                (host.data / name).unlink()
            host.boot()
        for done in self.at_once(lambda host: self.start(host, wait_s=WAIT_S), self.hosts[1:]):
            self.assertIn(done.returncode, (OK, UNAVAILABLE), done.stderr)

    def test_power_cuts_and_what_the_hosts_have_seen(self):
        self.follow_the_page("--flush-interval", 0)
        self.serves()
        self.expect(self.tool(self.owner, "avocado", "rotate", "ca", "--now"), OK, "'avocado renew' and")
        self.expect(self.owner.avocado("renew"), OK)
        self.expect(self.tool(self.owner, "avocado", "owner", "bootstrap"), OK, self.url)
        self.serves()
        self.cut_power()
        self.serves()

        self.cut_power("cas-member/cas/seal.key")  # As after new microcode on all machines.
        self.expect(self.tool(self.owner, "avocado", "recover", "--timeout", 120), OK, "The CAS is recovered")
        for node in 1, 2, 3:  # This only saves the 30 s for which the CAS waits for the former processes.
            self.owner.avocado("member", "lost", node, "--no-wait", "--timeout", 2)
        self.serves()

        home = self.owner.data
        share, root, rows = open_capsule(self.hosts[1].data / "disk/node-1", home / "recovery.key")
        secrets = {"share": share, "root key": root, "CA's key": scalar_of(json.loads(rows["meta"]["ca"])["key"].encode()),
                   "value": VALUE.encode(), "password": (home / "gateway.password").read_bytes(),
                   "hash of a password": b"$y$j9T$", "any key in PEM": b"PRIVATE KEY"}
        secrets |= {name: scalar_of((home / name).read_bytes()) for name in ("owner.key", "recovery.key", "client.key")}
        self.assertIn("password in gateway.password", found_in(home, secrets))
        for host in self.hosts[1:]:
            shared_memory = Path(f"/proc/{host.holder_pid}/root/dev/shm")
            self.assertEqual(found_in(host.data, secrets) | found_in(shared_memory, secrets), set())


@HOSTS
class OneMachineFails(ConfidentialCase):
    def starts(self):
        return {h.number: (h.data / "log/supervisor.log").read_text().count(f"node {h.number} started") for h in self.hosts[1:]}

    def incarnation(self, host):
        """0 while the CAS has no leader."""
        members = self.members().get("members", [])
        return next((m["incarnation"] for m in members if m["node"] == host.number), 0)

    @contextlib.contextmanager
    def one_restart_of(self, host):
        former, expected = self.incarnation(host), self.starts()
        expected[host.number] += 1
        yield
        self.eventually("a new replica joins", lambda: self.incarnation(host) > former, SLOW_S)
        self.serves()
        until = time.monotonic() + WATCH_S
        while time.monotonic() < until:
            self.assertEqual(self.starts(), expected, "a restart that nobody ordered")
            time.sleep(1)

    def test_its_new_replica_stays_after_a_reset_and_after_a_crash(self):
        self.follow_the_page()
        self.serves()
        _, _, crashed, reset = self.hosts
        with self.one_restart_of(reset):
            reset.power_off()
            reset.boot()
            self.expect(self.start(reset), OK)
        with self.one_restart_of(crashed):
            crashed.sh(f"kill -KILL {crashed.pid('node-2')}")
