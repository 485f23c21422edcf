# SPDX-License-Identifier: Apache-2.0
"""Follows docs/operate/operations.md, with its commands as they are printed, in memory and with disks."""

import os
import re
import shutil
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

from cluster import BUILD, HANG_S, OK, REFUSED, ROOT, UNAVAILABLE, Case, Machines, kill_all, run

PAGE = (ROOT / "docs/operate/operations.md").read_text()
BLOCKS = {heading: blocks[0] for heading, text in re.findall(r"(?ms)^#+ (.*?)\n(.*?)(?=^#|\Z)", PAGE)
          if (blocks := re.findall(r"(?s)```sh\n(.*?)```", text))}


class Runbook(Case):
    def follow(self, heading, folder=None):
        script = BLOCKS[heading].replace("cas.example:7000", self.m.address)
        return subprocess.run(["bash", "-ec", script], cwd=folder or self.m.cas, capture_output=True, timeout=2 * HANG_S,
                              env={"PATH": f"{BUILD}:/usr/bin:/bin"})

    def found(self, *options):
        m = self.m = self.enterContext(Machines(*options))
        self.expect(m.start_cas(), OK)
        for node in 1, 2, 3:
            self.expect(m.join(node), OK)
        self.becomes("whole")
        self.expect(m.owner("login", "--out", m.yaml), OK)
        self.expect(m.avocado("put", "greeting", "hello"), OK)
        return m

    def becomes(self, state):
        self.eventually(state, lambda: self.m.state() == state)

    def has_its_data(self):
        self.eventually("it serves the key", lambda: self.m.avocado("get", "greeting", "--timeout", 2).stdout == b"hello")

    def lose_two_machines(self):
        m = self.m
        for node in 1, 2:
            kill_all(m.folder(node))
            shutil.rmtree(m.folder(node))
        self.becomes("no_majority")
        self.expect(m.owner("member", "accept-loss"), REFUSED)
        done = self.eventually("both are silent", lambda: (done := self.follow("The data of a majority is gone")).returncode == OK
                               and done)
        self.expect(done, OK, "gives up the data of node", "goes on with what node 3 held: 1 keys")
        self.has_its_data()

    def test_a_cluster_in_memory(self):
        m = self.found()
        self.expect(self.follow("Operations"), OK, "whole", "disks: none")
        self.expect(self.follow("When writes fail"), OK, "dry run", "2 GiB for values")
        self.becomes("whole")
        self.expect(self.follow("Stopping everything", m.folder(3)), OK)
        self.expect(self.follow("Stopping everything", m.folder(2)), REFUSED)
        self.expect(self.follow("The machine can come back", m.folder(3)), OK)
        self.becomes("whole")
        self.lose_two_machines()

    def test_a_durable_cluster(self):
        m = self.found("--durable")
        self.expect(self.follow("Restarting"), OK, "nothing was lost")
        for folder in *map(m.folder, (1, 2, 3)), m.cas:
            self.expect(self.follow("Stopping everything", folder), OK)
        self.expect(self.follow("When the CAS is down"), OK)
        self.assertNotRegex(self.expect_status(UNAVAILABLE), "lost:|accept-loss")
        with ThreadPoolExecutor() as machines:
            for done in machines.map(lambda n: self.follow("The machines of a durable cluster were off", m.folder(n)), (1, 2, 3)):
                self.expect(done, OK)
        self.becomes("whole")
        self.has_its_data()
        self.lose_two_machines()

    def expect_status(self, code):
        done = self.follow("Operations")
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout.decode()

    def test_a_machine_is_exchanged(self):
        m = self.found()
        self.expect(run("avocado", "join", m.address, "--invite", m.cas / "invite", "--dir", m.folder(4), "--port", m.ports[4]), OK)
        m.pause(1, 2)  # The removal cannot finish.
        self.expect(m.owner("member", "remove", 3, "--no-wait", "--json"), OK)
        with ThreadPoolExecutor() as operator:
            cancelled = operator.submit(self.follow, "When a change is refused or stuck")
            self.eventually("it stays", lambda: b'"leaving":true' not in m.owner("member", "list", "--json").stdout.replace(b" ", b""))
            for node in 1, 2:
                os.kill(m.pid(node), signal.SIGCONT)
            self.expect(cancelled.result(), OK)
        kill_all(m.folder(3))
        self.expect(self.follow("The machine is gone for good"), OK)
        self.becomes("whole")
        self.has_its_data()

    def test_every_block_of_commands_is_followed(self):
        """The blocks for several machines need the network lab."""
        source = "".join((ROOT / "tests" / name).read_text() for name in ("e2e/admin/test_runbook.py", "hosts/test_hosts_gateways.py"))
        self.assertEqual([heading for heading in BLOCKS if f'"{heading}"' not in source], [])
