# SPDX-License-Identifier: Apache-2.0
"""Tests on the machines of the network lab (scripts/lab)."""

import functools
import json
import os
import shutil
import signal
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from cluster import BUILD, OK, Case, run
from lab import Commands, Lab, lacks
from lab.hosts import PATIENCE_S

HOSTS = unittest.skipIf(lacks(), lacks())
LONG = unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "it waits long: AVOCADO_LONG=1 runs it")


class HostsCase(Case, Commands):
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
        for log in self.log_files():
            shutil.copy(log, kept / "-".join(log.relative_to(self.switch.dir).parts))
        print(f"{self.logs()}\nThe whole logs are in {kept}")

    def open_lab(self):
        self.lab = Lab(BUILD)
        self.addCleanup(self.lab.close)
        self.switch, self.names = self.lab.switch, self.lab.names
        return self.lab

    def machines(self, n, owner_zone="a"):
        """The owner's, and n more in the zones a, b, c, a, and so on."""
        self.owner = self.open_lab().host(owner_zone)
        self.hosts = [self.owner, *self.lab.servers(n)]
        self.names(cas=self.owner.ip)
        return self.hosts

    def log_files(self):
        return sorted([*self.switch.dir.glob("*/*/log/*.log"), *self.switch.dir.glob("*/*/cas-member/log/*.log")])

    def logs(self):
        return "".join(f"\n--- {p}\n{p.read_text()[-900:]}" for p in self.log_files())

    def eventually(self, what, check, seconds=PATIENCE_S):
        try:
            super().eventually(what, lambda: check() or time.sleep(0.2), seconds)
        except AssertionError as e:
            raise AssertionError(f"{e}\n{self.owner.avocado('member', 'list').stdout.decode()}") from None

    def found(self, *words):
        self.init(*words)
        for h in self.hosts[1:]:
            self.expect(self.join(h), OK, f"Node {h.number} ")
        self.fill()

    def fill(self):
        self.login(self.owner)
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
