# SPDX-License-Identifier: Apache-2.0
"""The same failures on both deployments, while a Redis client writes. The data is in memory only."""

import os
import signal
import time
from pathlib import Path
from unittest import mock

from deployments import ConfidentialCase, SoftwareCase
from failures import Failures
from hosts import HOSTS, LONG
from lab.hosts import Lacks
from lab.quota import Quotas


class Cases(Failures):
    def test_upgrade_reset_and_crash(self):
        _, _, b, c = self.machines(3)
        self.begin()
        self.rolling_upgrade()
        self.reset(c)
        self.crash(b)
        self.writer.check()

    @LONG
    def test_long_rolling_reboot_and_more_memory(self):
        _, a, b, c = self.machines(3)
        self.begin()
        self.reset(a, b, c)
        self.more_memory()
        self.writer.check()

    @LONG
    def test_long_slow_start_and_partition(self):
        _, a, b, _ = self.machines(3)
        self.begin()
        self.slow_start(b)
        self.partition(a)
        self.writer.check()

    @LONG
    def test_long_full_disk_and_hung_gateway(self):
        _, a, b, _ = self.machines(3)
        self.limit_disk(a)
        self.begin()
        self.full_disk(a)
        self.hung_gateway(b)
        self.writer.check()


@HOSTS
class Software(Cases, SoftwareCase):
    pass


@HOSTS
class Confidential(Cases, ConfidentialCase):
    is_durable = False


@HOSTS
class StarvedCas(ConfidentialCase):
    @LONG
    def test_long_it_elects_a_leader_while_all_clients_reconnect(self):
        try:
            quotas = self.enterContext(Quotas())
            self.machines(3)
            self.deploy()
            self.serves()
            members = [pid for host in self.hosts[1:] for pid in host.pids()
                       if b"avocado-cas" in Path(f"/proc/{pid}/cmdline").read_bytes()]
            self.assertGreaterEqual(len(members), 3)
            for pid in members:
                quotas.hold(mock.Mock(pids=lambda pid=pid: [pid]), 0.04)
        except Lacks as lack:
            self.skipTest(str(lack))
        for pid in members:
            os.kill(pid, signal.SIGSTOP)
        time.sleep(6)  # Every client's connection times out.
        for pid in members:
            os.kill(pid, signal.SIGCONT)
        self.eventually("the CAS answers again", lambda: self.health().get("state") == "whole", 40)
