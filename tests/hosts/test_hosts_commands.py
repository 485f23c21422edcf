# SPDX-License-Identifier: Apache-2.0
"""From empty machines to a cluster, and what its owner and its clients do with it."""

import json
import shutil
import sys
import time

from cluster import BUILD, OK, REFUSED, UNAVAILABLE, USAGE
from hosts import HOSTS, PATIENCE_S, HostsCase

# An ordinary HTTPS client, which checks the host's name (CAS-68).
FETCH = """import http.client, ssl, sys
tls = ssl.create_default_context(cafile="ca.crt")
c = http.client.HTTPSConnection(sys.argv[1], context=tls)
c.request("GET", "/v1/ready")
print(c.getresponse().status)"""
IDLE = """import ctypes, os, sys, time
library, client = ctypes.CDLL(sys.argv[1]), ctypes.c_void_p()
print(library.avo_open(b"client.yaml", None, ctypes.byref(client), None, 0))
go = os.path.abspath("go")
os.chdir("/")
while not os.path.exists(go):
    time.sleep(0.1)
library.avo_close(client)"""
HOLD_PORT = """import os, socket, time
s = socket.socket(type=socket.SOCK_DGRAM)
s.bind(("", 7101))
print(os.getpid(), flush=True)
time.sleep(900)"""


@HOSTS
class Commands(HostsCase):
    def test_five_commands_and_the_owners(self):
        owner, a, b, c = self.machines(3)
        began = time.monotonic()
        printed = [line.split() for line in self.init().stdout.decode().splitlines() if line.startswith("  avocado")]
        self.expect(a.run(*printed[0]), OK, "2 of the first 3 machines")
        self.expect(owner.run(*printed[1]), UNAVAILABLE, "not founded yet")
        self.expect(b.run(*printed[0]), OK)
        self.expect(c.run(*printed[0]), OK, "Node 3 votes")
        self.expect(owner.run(*printed[1]), OK)
        self.expect(self.client("put", "greeting", "hello"), OK)
        self.expect(self.client("get", "greeting"), OK, "hello")
        print(f"first get after {time.monotonic() - began:.1f} s;", end=" ")
        self.fill()
        self.expect(self.client("status"), OK, f"{b.ip}:7101")
        self.expect(owner.run(sys.executable, "-c", FETCH, self.cas), OK, "200")

        # The same words change nothing, other words are not ignored, and no advice destroys.
        self.expect(self.join(a), OK, "Node 1 votes")
        self.expect(self.join(a, "--port", 7200), USAGE, "another 'port'")
        self.expect(owner.avocado("init", "--listen", self.cas, "--rf", 5), USAGE, "--rf")
        self.expect(self.join(owner), USAGE, "belongs to 'avocado init'")
        self.expect(owner.avocado("up"), USAGE, "several machines")

        # The owner's key works from any machine.
        shutil.copy(owner.data / "owner.key", a.dir)
        self.login(a)
        remote = ("--cluster", "client.yaml", "--owner-key", "owner.key")
        self.expect(a.avocado("member", "list", *remote), OK, "whole", c.ip)
        self.expect(a.avocado("member", "lost", 2, *remote), REFUSED, "heard a moment ago")
        self.expect(a.run("env", "EDITOR=sed -i s/e:.30d/e:\\x2020d/", "avocado", "policy", "edit", *remote), OK, "policy 2")
        self.expect(owner.avocado("policy", "show"), OK, "lifetime: 20d")

        # SIGHUP opens the logs again and ends nobody.
        before = a.pid("node-1")
        a.sh(f"mv avocado-data/log/node-1.log old.log; kill -HUP {a.pid('supervisor')}")
        self.eventually("a new log", (a.data / "log/node-1.log").exists)
        self.assertEqual(a.pid("node-1"), before)

    def test_invites(self):
        """CAS-60"""
        owner, a, other = self.machines(2)
        self.init("--rf", 1)
        self.expect(self.join(a), OK, "votes")

        def make(*words):
            return json.loads(self.expect(owner.avocado("invite", "--json", *words), OK).stdout)

        def login(invite, folder, *words):
            return a.avocado("login", self.cas, "--invite", invite, "--out", f"{folder}/client.yaml", *words)

        self.expect(owner.avocado("client", "add", "web", "--all"), OK)
        once = make("--client", "web")["invite"]
        self.expect(other.avocado("join", self.cas, "--invite", once), REFUSED, "not for machines")
        self.expect(login(once, "one", "--client", "admin"), REFUSED, "not for client 'admin'")
        self.expect(login(once, "one", "--client", "web"), OK)
        self.expect(owner.avocado("restart"), OK)
        self.expect(login(once, "two", "--client", "web"), REFUSED, "used up")
        self.expect(login(self.invite, "one", "--client", "db"), USAGE, "not overwritten")
        self.expect(login(self.invite[:-1], "two"), USAGE, "whole line")
        self.expect(login(self.invite[:-32] + "0" * 32, "two"), REFUSED, "mistyped")
        self.expect(login(make("--for", "machines")["invite"], "two"), REFUSED, "not for clients")
        revoked = make("--client", "web")
        self.expect(owner.avocado("invite", "list"), OK, revoked["id"])
        self.expect(owner.avocado("invite", "revoke", revoked["id"]), OK)
        self.expect(login(revoked["invite"], "two"), REFUSED, "revoked")
        self.expect(other.avocado("join", self.cas, "--invite", self.invite, "--node", 1, "--timeout", 1),
                    UNAVAILABLE, "node 1")
        self.expect(other.avocado("init", "--listen", f"{other.ip}:7000", "--dir", "second"), OK)
        self.expect(a.avocado("login", f"{other.ip}:7000", "--invite", self.invite), REFUSED, "not the CAS that made")
        self.expect(other.avocado("member", "list", "--dir", "second", "--cluster", a.dir / "one/client.yaml"), USAGE,
                    "not of the cluster in second")
        self.eventually("the restarted CAS has heard the node",
                        lambda: owner.avocado("member", "list", "--cluster", a.dir / "one/client.yaml").returncode == OK)
        self.expect(self.join(a, "--cluster", "one/client.yaml"), USAGE, "--cluster")
        self.expect(a.avocado("down"), REFUSED, "stopping it could lose data")
        self.expect(a.avocado("down", "--accept-data-loss"), OK)
        self.assertEqual(a.programs(), set())

    def test_a_cluster_by_hand(self):
        """A taken port costs no incarnation (CAS-66), and the owner's commands work."""
        owner, a = self.machines(1)
        self.init("--rf", 1)
        holder = a.start(sys.executable, "-c", HOLD_PORT)
        pid = int(holder.stdout.readline())
        self.expect(self.join(a), UNAVAILABLE, "UDP port", "7101")
        self.assertEqual(self.members()["vacancies"], 1)
        self.expect(owner.avocado("down"), OK)

        a.sh(f"cp {owner.data}/owner.* .; avocado attest found sw; avocado policy new sw |"
             f" sed 's/100::/{a.ip}/; s/_port: /_port: 710/' >policy.yaml")
        cas, evidence = f"{a.ip}:7000", "--evidence software:sw/platform"
        a.sh(f"avocado-cas --listen {cas} --state db --seal-key seal --found --policy policy.yaml"
             " --owner-key owner.pub --ca-out ca.pem >cas.log 2>&1 &")
        remote = ("--cas", cas, "--ca", "ca.pem", "--owner-key", "owner.key")
        self.eventually("the CAS serves", lambda: a.avocado("policy", "show", *remote).returncode == OK)
        replica = f"avocadod --cas {cas} --cas-ca ca.pem {evidence} --node"
        self.expect(a.run(*replica.split(), 1), UNAVAILABLE, "UDP port")
        self.assertFalse(json.loads(a.avocado("member", "list", "--json", *remote).stdout)["members"][0]["joined"])
        a.sh(f"kill {pid}")
        holder.communicate(timeout=PATIENCE_S)
        self.expect(a.avocado("member", "add", 4, "--address", a.ip, "--port", 7104, *remote), OK)
        a.sh(f"for n in 1 2 3 4; do"
             f" ({replica} $n & echo $! >$n.pid; wait $! || echo $? >$n.exit) >$n.log 2>&1 & done")
        self.eventually("a standby", lambda: b"standby" in a.avocado("member", "list", *remote).stdout)
        self.expect(a.avocado("status", *remote), OK, "standby")
        # An evicted replica may come back, so its exit code must not tell a service manager to give up.
        self.expect(a.avocado("member", "replace-after", 8, *remote), OK)
        a.sh("kill -STOP $(cat 1.pid)")
        self.eventually("it is evicted", lambda: b"is replaced" in a.avocado("status", *remote).stdout)
        a.sh("kill -CONT $(cat 1.pid)")
        self.eventually("it ends", lambda: a.sh("cat 1.exit || true"))
        self.assertEqual(int(a.sh("cat 1.exit")), UNAVAILABLE)
        self.expect(a.avocado("member", "--dir", ".", "list"), UNAVAILABLE, "--owner-key")
        self.assertNotIn(b"remove", self.expect(a.avocado("up", "--dir", "."), UNAVAILABLE, "keep it").stderr)


@HOSTS
class Clients(HostsCase):
    def test_certificates_renew_themselves(self):
        """CLI-21: also for an application that leaves its folder and makes no call meanwhile."""
        owner, _ = self.machines(1)
        self.found("--rf", 1, "--certificate-lifetime", 20)
        owner.sh("sed -i /^#@1/d client.yaml")  # as release 0.1 wrote it
        self.expect(self.client("renew", "--auto"), OK, "from now on")
        idle = owner.start(sys.executable, "-c", IDLE, BUILD / "client/libavocado.so")
        until = json.loads(self.client("status", "--json").stdout)["certificate_until"]
        self.eventually("the first certificate has ended", lambda: time.time() > until + 2)
        self.nothing_is_lost()
        node = json.loads(self.client("status", "--json").stdout)["nodes"][0]["report"]
        self.assertEqual(node["certificate_until"] - node["certificate_issued"], 20)
        (owner.dir / "go").touch()
        self.assertEqual(idle.communicate(timeout=PATIENCE_S), (b"0\n", b""))
        # A renewal that was killed between its two files locks nobody out.
        owner.sh("cp client.key old; avocado --cluster client.yaml renew; mv client.key client.key.next; mv old client.key")
        self.nothing_is_lost()

    def test_ipv6_and_process_one(self):
        owner, a, b, c = self.machines(3)
        for h in self.hosts:
            if h.run("ip", "addr", "add", f"{h.ip6}/64", "dev", "e0", "nodad").returncode != 0:
                self.skipTest("this kernel has no IPv6")
        self.cas = f"[{owner.ip6}]:7000"
        self.init("--workers", 2)
        self.expect(self.join(a), OK)
        self.expect(self.join(b, "--address", b.ip), USAGE, "all nodes use IPv4, or all IPv6")
        self.expect(self.join(b, "--listen", "::"), OK)
        container = c.start("unshare", "--pid", "--fork", "--mount-proc", "avocado", "join", self.cas,
                            "--invite", self.invite, "--foreground")
        self.eventually("three vote", lambda: self.voters() == [1, 2, 3])
        self.fill()
        self.assertEqual(c.pid("supervisor"), "1")
        c.sh("kill $(grep -lx avocado /proc/[0-9]*/comm | cut -d/ -f3)")
        _, said = container.communicate(timeout=PATIENCE_S)
        self.assertEqual(container.returncode, OK, said)
        self.becomes("degraded")
        self.expect(self.join(c), OK, "votes")
        self.nothing_is_lost()
