# SPDX-License-Identifier: Apache-2.0
"""Machines on a bridge that leads nowhere else. Each has its own network, processes, mounts and /etc.

Nothing has a name outside of these namespaces, and all of it ends with the process of the test.
"""

import functools
import json
import os
import shutil
import signal
import struct
import subprocess
import tempfile
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import BUILD, OK, Case, run
from netns import namespaces_work
from rights import may_mount

PATIENCE_S = 90
HOSTS = unittest.skipUnless(namespaces_work() and may_mount(), "machines in namespaces take root, iproute2 and veth")


class Box:
    def __init__(self, folder):
        self.dir = folder
        self.holder = None

    def open(self):
        self.holder = subprocess.Popen(
            ["unshare", "--net", "--mount", "--pid", "--fork", "--mount-proc", "sh", "-c",
             "echo; exec env --ignore-signal=CHLD cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=self.dir)
        self.holder.stdout.readline()

    def close(self):
        """With its process 1 the kernel kills all others."""
        if self.holder is not None:
            self.holder.communicate(timeout=PATIENCE_S)
            self.holder = None

    def words(self, *words):
        pid = self.holder.pid
        return ["nsenter", f"--target={pid}", "--net", "--mount", "--wd", f"--pid=/proc/{pid}/ns/pid_for_children",
                "env", "-i", f"PATH={BUILD}:{os.environ['PATH']}", f"AVOCADO_CLOCK_STEP={self.dir}/clock",
                *map(str, words)]

    def run(self, *words, stdin=b""):
        return subprocess.run(self.words(*words), input=stdin, capture_output=True, timeout=2 * PATIENCE_S)

    def start(self, *words):
        return subprocess.Popen(self.words(*words), stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def sh(self, script):
        done = self.run("sh", "-ec", script)
        assert done.returncode == 0, (script, done.stderr)
        return done.stdout.decode()


class Host(Box):
    def __init__(self, switch, number):
        super().__init__(switch.dir / f"h{number}")
        self.switch, self.number, self.boots = switch, number, 0
        self.ip, self.ip6 = f"10.77.0.{10 + number}", f"fd77::{10 + number}"
        self.data = self.dir / "avocado-data"
        (self.dir / "etc").mkdir(parents=True)
        shutil.copy("/etc/ld.so.cache", self.dir / "etc")
        (self.dir / "etc/nsswitch.conf").write_text("hosts: files\n")
        os.link(switch.dir / "hosts", self.dir / "etc/hosts")

    def boot(self):
        self.open()
        self.boots += 1
        self.port = f"p{self.number}-{self.boots}"
        subprocess.run(["nsenter", f"--target={self.switch.holder.pid}", "--net", "ip", "link", "add", "name", self.port,
                        "up", "master", "br0", "type", "veth", "peer", "name", "e0", "address",
                        f"02:77:00:00:00:{self.number:02}", "netns", str(self.holder.pid)], check=True)
        self.sh(f"ip link set lo up; ip addr add {self.ip}/24 dev e0; ip link set e0 up; mount --bind etc /etc")

    def power_off(self):
        """The cable goes first: nobody hears a connection close."""
        self.switch.sh(f"ip link del {self.port}")
        self.close()

    def set_clock(self, ahead_s):
        (self.dir / "clock").write_bytes(struct.pack("q", ahead_s))
        module = self.dir / "clock_step.so"  # The path of the build may have blanks, which the loader cannot take.
        if not module.exists():
            module.symlink_to(BUILD / "tests/e2e/clock_step.so")
        (self.dir / "etc/ld.so.preload").write_text(f"{module}\n")

    def avocado(self, *words, **how):
        return self.run("avocado", *words, **how)

    def pid(self, name):
        return self.sh(f"cat avocado-data/run/{name}.pid").split()[0]

    def programs(self):
        return {name for name in self.sh("cat /proc/[0-9]*/comm || true").split() if name.startswith("avocado")}


class HostsCase(Case):
    """Host 0 has the CAS, the owner and the client; host N becomes node N."""

    cas = "cas.test:7000"

    def __init__(self, name="runTest"):
        """The machines' folders end with the test, so a failure saves their logs first."""
        super().__init__(name)
        test = getattr(self, name, None)

        @functools.wraps(test)
        def keeping_logs():
            try:
                test()
            except unittest.SkipTest:
                raise
            except Exception:
                self.keep_logs()
                raise

        if test is not None:
            setattr(self, name, keeping_logs)

    def keep_logs(self):
        if not hasattr(self, "switch"):
            return
        kept = BUILD / "failed-logs" / self.id()
        shutil.rmtree(kept, ignore_errors=True)
        kept.mkdir(parents=True)
        for log in self.switch.dir.glob("*/*/log/*.log"):
            shutil.copy(log, kept / "-".join(log.relative_to(self.switch.dir).parts))
        print(f"{self.logs()}\nThe whole logs are in {kept}")

    def machines(self, n):
        folder = tempfile.TemporaryDirectory(prefix="avocado-hosts-")
        self.addCleanup(folder.cleanup)
        self.switch = Box(Path(folder.name))
        self.switch.open()
        self.addCleanup(self.switch.close)
        self.switch.sh("ip link add name br0 up type bridge")
        self.names(cas="10.77.0.10")
        self.hosts = [Host(self.switch, k) for k in range(n + 1)]
        self.owner = self.hosts[0]
        for h in self.hosts:
            self.addCleanup(h.close)
            h.boot()
        return self.hosts

    def names(self, **addresses):
        (self.switch.dir / "hosts").write_text("".join(f"{ip} {name}.test\n" for name, ip in addresses.items()))

    def logs(self):
        return "".join(f"\n--- {p}\n{p.read_text()[-900:]}" for p in sorted(self.switch.dir.glob("*/*/log/*.log")))

    def eventually(self, what, check, seconds=PATIENCE_S):
        try:
            super().eventually(what, lambda: check() or time.sleep(0.2), seconds)
        except AssertionError as e:
            raise AssertionError(f"{e}\n{self.owner.avocado('member', 'list').stdout.decode()}") from None

    def init(self, *words):
        done = self.expect(self.owner.avocado("init", "--listen", self.cas, *words), OK)
        self.invite = (self.owner.data / "invite").read_text().strip()
        return done

    def join(self, host, *words):
        return host.avocado("join", self.cas, "--invite", self.invite, *words)

    def login(self):
        self.expect(self.owner.avocado("login", self.cas, "--invite", "avocado-data/invite"), OK)

    def found(self, *words):
        self.init(*words)
        for h in self.hosts[1:]:
            self.expect(self.join(h), OK, f"Node {h.number} ")
        self.fill()

    def fill(self):
        self.login()
        self.becomes("whole")
        (self.owner.dir / "records").write_text("".join(f"kept{k}\tvalue {k}\n" for k in range(1000)))
        self.expect(self.client("import", "records"), OK)

    def nothing_is_lost(self):
        self.expect(self.client("check", "records"), OK)

    def client(self, *words):
        return self.owner.avocado("--cluster", "client.yaml", *words)

    def members(self):
        return json.loads(self.owner.avocado("member", "list", "--json").stdout)

    def member(self, node):
        return next((m for m in self.members()["members"] if m["node"] == node), {})

    def voters(self):
        return [m["node"] for m in self.members()["members"] if m["ready"]]

    def becomes(self, state):
        """The CAS and the nodes say the same, and so do the exit codes."""
        def says(done):
            return (json.loads(done.stdout).get("state"), done.returncode) == (state, 0 if serves else 3)

        serves = state in ("whole", "degraded")
        self.eventually(state, lambda: says(self.owner.avocado("member", "list", "--json")) and
                        says(self.owner.avocado("status", "--json")) and says(self.client("status", "--json")))

    def at_once(self, what, hosts):
        with ThreadPoolExecutor(len(hosts)) as pool:
            return list(pool.map(what, hosts))

    def load(self):
        history = self.owner.dir / "history"
        self.bench = self.owner.start(
            "sh", "-c", "echo $$ >bench.pid; exec avocado-bench --cluster client.yaml --quiet --workload mix --records 50"
            " --seconds 900 --warmup 0 --clients 3 --depth 1 --rate 300 --timeout 2 --history history --json -")
        self.eventually("the load runs", lambda: history.exists() and history.stat().st_size > 0)

    def judge_load(self):
        self.owner.sh(f"kill -{signal.SIGINT.value} $(cat bench.pid)")
        out, err = self.bench.communicate(timeout=PATIENCE_S)
        self.assertGreater(json.loads(out)["ops"], 100, err)
        self.expect(run("avocado-sim", "--check-history", self.owner.dir / "history"), OK, "linearizable")
        self.nothing_is_lost()
