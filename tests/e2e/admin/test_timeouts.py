# SPDX-License-Identifier: Apache-2.0
"""Every command whose help offers --timeout obeys it while a cluster does not answer."""

import os
import re
import signal
import subprocess

from cluster import BUILD, HANG_S, OK, UNAVAILABLE, Case, Cluster, Machines, processes, run

# For the folder of `avocado up`.
LOCAL = """get k | put k v | del k | scan | watch k | stat k | expire k 1 | incr k | cas k a b | putnx k v | append k v | getset k v
    | delif k v | mget k | mput k v | txn {script} | export | import {records} | check | audit | backup {new} | restore {backup}
    | status | member remove 1 | member list | renew"""
# For the folder of `avocado init`.
DEPLOYED = """invite --for machines | invite list | client list | client add app --all | policy show | policy audit | quorum
    | journal | eviction | grow --value-max 2M | restart --durable | upgrade --finish | rotate ca | gateway | member add 9 --address 127.0.0.1
    | status | login --out {new}"""
ELSEWHERE = """login {address} --invite {invite} --out {new} | join {address} --invite {invite} --dir {new}
    | verify {address} --measurement {measurement}"""
# These start or stop processes, serve until they are ended, or need untrusted hosts. Their own tests give them a timeout.
OTHERS = "up down init host owner guests recover supervise kubernetes exporter"


class Timeouts(Case):
    def start(self, words, timeout):
        process = subprocess.Popen([BUILD / "avocado", *words, "--timeout", timeout],
                                   stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def commands(self, c, m, name):
        def parse(lines, *more):
            for i, line in enumerate(lines.split("|")):
                yield [*line.format(script=c.base / "script", records=c.base / "records", backup=c.base / "backup",
                                    new=c.base / f"{name}-{len(lines)}-{i}", address=m.address, invite=m.cas / "invite",
                                    measurement="ab" * 32).split(), *map(str, more)]

        return [*parse(LOCAL, "--dir", c.dir), *parse(DEPLOYED, "--dir", m.cas), *parse(ELSEWHERE)]

    def pause(self, folder):
        for pid in processes(folder):
            os.kill(pid, signal.SIGSTOP)
            self.addCleanup(os.kill, pid, signal.SIGCONT)

    def test_a_short_one_ends_each_command_and_a_long_one_keeps_it_waiting(self):
        c, m = self.enterContext(Cluster(nodes=1, restart=True)), self.enterContext(Machines())
        self.expect(m.start_cas(), OK)
        (c.base / "script").write_text("get k\n")
        (c.base / "records").write_text("k\tv\n")
        self.expect(run("avocado", "backup", c.base / "backup", "--dir", c.dir), OK)
        short, long = self.commands(c, m, "short"), self.commands(c, m, "long")
        listed = set(re.findall(r"(?m)^  ([a-z]+) ", run("avocado", "help").stdout.decode()))
        untested = listed - {words[0] for words in short} - set(OTHERS.split())
        self.assertEqual([name for name in untested if b"  --timeout" in run("avocado", name, "--help").stdout], [])

        # Commands with other timeouts serve as the clocks, so that a slow machine slows both sides.
        self.pause(c.dir)
        self.pause(m.cas)
        patient = {" ".join(words): self.start(words, "300") for words in long}
        hasty = {" ".join(words): self.start(words, "200ms") for words in short}
        sooner, later = (self.start(["policy", "show", "--dir", m.cas], timeout) for timeout in ("4.5", "11"))
        self.assertEqual(sooner.wait(HANG_S), UNAVAILABLE)
        late = [line for line, process in hasty.items() if process.poll() is None]
        self.assertEqual(later.wait(HANG_S), UNAVAILABLE)
        early = {line: process.stderr.read() for line, process in patient.items() if process.poll() is not None}
        self.assertEqual((late, early), ([], {}))
        self.assertEqual({line: p.stderr.read() for line, p in hasty.items() if p.returncode != UNAVAILABLE}, {})
