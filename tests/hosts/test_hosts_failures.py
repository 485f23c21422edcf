# SPDX-License-Identifier: Apache-2.0
"""The same failures on both deployments, while a Redis client writes. The data is in memory only."""

from deployments import ConfidentialCase, SoftwareCase
from failures import Failures
from hosts import HOSTS, LONG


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
