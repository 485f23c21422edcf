# SPDX-License-Identifier: Apache-2.0
"""Clusters of several machines that an earlier release founded with `init` and `join`."""

import sys

import surface
from cluster import OK, ROOT
from releases import NEW, OLD, ReleaseCase, install, measurement

sys.path.append(str(ROOT / "tests/hosts"))
from hosts import HOSTS, HostsCase  # noqa: E402


class OldMachines(HostsCase, ReleaseCase):
    def found_by_the_release(self, *words):
        self.machines(3)
        self.old, self.new = install(OLD, self.switch.dir / "old"), install(NEW, self.switch.dir / "new")
        self.type_commands_of(self.old)
        self.found(*words)
        self.expect_programs(self.old)

    def type_commands_of(self, folder):
        for h in self.hosts:
            h.program = folder / "avocado"

    def expect_programs(self, folder):
        self.becomes("whole")
        self.assertEqual([(m["node"], m["program"]) for m in self.members()["members"]],
                         [(node, measurement(folder / "avocadod").decode()) for node in (1, 2, 3)])
        for h in self.hosts:
            for name, program in (("supervisor", "avocado"), ("cas", "avocado-cas"))[:2 if h is self.owner else 1]:
                self.assertEqual(h.sh(f"readlink /proc/{h.pid(name)}/exe").strip(), str(folder / program))
        self.nothing_is_lost()


@HOSTS
class Remote(OldMachines):
    def test_forward_and_back_under_load(self):
        self.found_by_the_release()
        self.load()
        self.type_commands_of(self.new)
        self.expect(self.owner.avocado("upgrade", "--to", self.new, "--hold"), OK)
        self.expect_programs(self.new)
        self.expect(self.owner.avocado("upgrade", "--back", "--to", self.old), OK)
        self.expect_programs(self.old)
        self.judge_load()


@HOSTS
class Folders(OldMachines):
    def json_of_commands(self):
        """The recorded surface lacks these, because they need machines."""
        node = self.hosts[1]
        lines = ((self.owner, f"init --listen {self.cas}"), (node, f"join {self.cas}"), (node, "ready"),
                 (self.owner, "member list"), (self.owner, "quorum"))
        return {(line, fact) for h, line in lines
                for fact in surface.facts_of(self.expect(h.avocado("--json", *line.split()), OK))}

    def test_this_build_starts_in_the_folders_of_the_release(self):
        """With their keys, the CAS's state and the journals, and without an invite."""
        self.found_by_the_release("--flush-interval", 0)
        promised = self.json_of_commands()
        self.expect(self.owner.avocado("upgrade", "--to", self.new, "--no-wait"), OK)
        self.at_once(lambda h: h.power_off(), self.hosts)
        for h in self.hosts:
            h.boot()
        self.type_commands_of(self.new)
        self.init()
        for done in self.at_once(lambda h: h.avocado("join", self.cas), self.hosts[1:]):
            self.expect(done, OK)
        self.expect_programs(self.new)
        self.expect(self.owner.avocado("upgrade", "--finish"), OK)
        self.expect(self.owner.avocado("gateway", "on"), OK, "rediss://default:", f"{self.hosts[3].ip}:6379  serving")
        self.assertEqual({fact for _, fact in promised - self.json_of_commands()} - surface.REMOVED, set())
