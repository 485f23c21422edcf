# SPDX-License-Identifier: Apache-2.0
"""What signals and limits do to a healthy cluster: nothing that anybody has to mend."""

import json
import os
import pty
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from pathlib import Path

from cluster import BUILD, OK, REFUSED, Case, Cluster, run
from releases import install
from rights import LOOKING, MOUNTS


def lines(n):
    return "".join(f"key{i}\tvalue {i}\n" for i in range(n))


class Signals(Case):
    def filled(self, c, folder, n=5000):
        table = Path(folder) / "table"
        table.write_text(lines(n))
        self.expect(c.avocado("import", table), OK)
        return table

    def incarnations(self, c):
        return {m["node"]: m["incarnation"] for m in (c.members() or {"members": []})["members"]}

    def new_and_whole(self, c, before):
        now = self.incarnations(c)
        return now.keys() == before.keys() and all(now[n] != before[n] for n in now) and c.whole()

    def test_logs_are_opened_again(self):
        """logrotate renames the files and sends SIGHUP, to the supervisor for all."""
        with Cluster(restart=True) as c:
            logs = sorted((c.dir / "log").iterdir())
            self.assertEqual(len(logs), 6)
            pids = [c.pid(n) for n in (1, 2, 3)]
            for log in logs:
                log.rename(log.with_suffix(".old"))
            certificate = (c.dir / "client.crt").read_text()
            os.kill(c.supervisor_pid(), signal.SIGHUP)
            for log in logs:
                self.eventually(f"{log.name} is there again", log.exists)
                self.eventually("one line says so", lambda log=log: log.read_text().count(
                    "info SIGHUP: the log file is opened again\n") == 1)
            self.eventually("certificates are fetched again", lambda: (
                "our certificate is renewed" in (c.dir / "log/node-1.log").read_text() and
                "is attested" in (c.dir / "log/las.log").read_text() and
                (c.dir / "client.crt").read_text() != certificate))
            self.assertEqual([c.pid(n) for n in (1, 2, 3)], pids)
            self.expect(c.avocado("put", "k", "v"), OK)
            self.assertTrue(c.whole())

            moved = c.dir.rename(c.base / "moved")  # a path that nobody knew at the start
            first = moved / "log/node-1.log"
            first.rename(first.with_suffix(".old"))
            os.kill(pids[0], signal.SIGHUP)
            self.eventually("it is in the moved folder", first.exists)
            moved.rename(c.dir)

    def test_the_terminal_of_up_does_not_reach_the_cluster(self):
        """A script starts the cluster. Then its user presses Ctrl-C and closes the window."""
        c = Cluster()
        self.addCleanup(c.close)
        master, terminal = pty.openpty()
        script = 'trap "echo interrupted" INT; "$@"; echo started; cat; exec cat'
        shell = subprocess.Popen(
            ["env", "--default-signal", "setsid", "--ctty", "sh", "-c", script, "sh", BUILD / "avocado", "up",
             "--dir", c.dir, *map(str, c.options)], stdin=terminal, stdout=terminal, stderr=terminal)
        self.addCleanup(shell.kill)
        os.close(terminal)
        with open(master, "r+b", buffering=0) as window:
            next(line for line in window if line.strip() == b"started")
            self.expect(c.avocado("put", "k", "v"), OK)
            for pid in (c.pid(1), c.supervisor_pid()):
                fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
                self.assertEqual(fields[4], "0", "it could still read what the user types")
            window.write(b"\x03")
            next(line for line in window if b"interrupted" in line)
        shell.wait(timeout=20)
        self.expect(c.avocado("get", "k"), OK, "v")
        self.assertTrue(c.whole())

    def test_all_are_told_to_end_at_once(self):
        """MEM-14: each waits for the successor of the one before, and nothing is lost."""
        with Cluster(restart=True) as c, tempfile.TemporaryDirectory() as d:
            table = self.filled(c, d)
            before = self.incarnations(c)
            for node in (1, 2, 3):
                os.kill(c.pid(node), signal.SIGTERM)
            self.eventually("all are new members", lambda: self.new_and_whole(c, before), 60)
            self.expect(c.avocado("check", table), OK)
            waits = [(c.dir / f"log/node-{n}.log").read_text().count("a majority would be lost")
                     for n in (1, 2, 3)]
            self.assertEqual(sorted(waits), [0, 1, 1])

    def test_the_second_signal_ends_it_at_once(self):
        with Cluster() as c:
            c.kill(1)
            second = os.pidfd_open(c.pid(2))
            self.addCleanup(os.close, second)
            log = c.dir / "log/node-2.log"
            signal.pidfd_send_signal(second, signal.SIGTERM)
            self.eventually("it says for whom it waits",
                            lambda: "waits for the copy of node 1, 60 s at most" in log.read_text())
            signal.pidfd_send_signal(second, signal.SIGTERM)
            self.ends(second)

    def test_going_back_between_identical_programs(self):
        """The folder that the cluster has left can be deleted, and nodes still restart."""
        with Cluster(restart=True) as c:
            table = self.filled(c, c.base, 100)
            copy = install(BUILD, c.base / "copy", "avocado-gateway")
            self.expect(run("avocado", "upgrade", "--dir", c.dir, "--to", copy, "--hold", timeout=120), OK)
            self.assertEqual(Path(f"/proc/{c.supervisor_pid()}/exe").resolve().parent, copy.resolve())
            self.expect(run("avocado", "restart", "--dir", c.dir, timeout=120), OK)
            self.expect(run("avocado", "upgrade", "--dir", c.dir, "--back", timeout=120), OK)
            supervisor = c.supervisor_pid()
            self.expect(run("avocado", "upgrade", "--dir", c.dir, "--back"), OK, "no node had to be restarted")
            self.assertEqual(c.supervisor_pid(), supervisor)
            shutil.rmtree(copy)
            self.expect(run("avocado", "restart", "--dir", c.dir, timeout=120), OK)
            self.expect(c.avocado("check", table), OK)

    def test_restart_under_load(self):
        """avocado restart: every process is a new one, no client sees an error, every key is there."""
        with Cluster(restart=True) as c, tempfile.TemporaryDirectory() as d:
            table = self.filled(c, d)
            before = self.incarnations(c)
            report = Path(d) / "report"
            bench = subprocess.Popen(
                [BUILD / "avocado-bench", "--cluster", c.yaml, "--workload", "mix", "--records", "500",
                 "--seconds", "6", "--clients", "2", "--depth", "4", "--coordinator", "spread", "--json", report],
                stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
            self.eventually("there is load", lambda: sum(s["abd"]["puts"] for s in c.shards(2)) > 100)
            done = run("avocado", "restart", "--dir", c.dir)
            self.expect(done, OK, "node 1 at 127.0.0.1 restarts", "all 3 nodes are restarted")
            self.assertTrue(self.new_and_whole(c, before))
            _, said = bench.communicate(timeout=60)
            self.assertEqual(bench.returncode, OK, said.decode(errors="replace"))
            self.assertEqual(json.loads(report.read_text())["errors"], 0)
            self.expect(c.avocado("check", table), OK)

    def test_restart_where_it_would_lose_something(self):
        with Cluster(nodes=1, restart=True) as c:
            self.expect(run("avocado", "restart", "--dir", c.dir), REFUSED, "each key is on 1 node")
        with Cluster() as c:
            self.expect(run("avocado", "restart", "--dir", c.dir), REFUSED, "--restart no")

    @MOUNTS
    def test_process_1_ends_while_it_waits_to_join(self):
        """The kernel gives process 1 of a container only the signals that it handles."""
        with tempfile.TemporaryDirectory() as d, Cluster(nodes=1) as c:
            log = Path(d) / "log"
            words = c.daemon(1)
            words[words.index("--cas") + 1] = "127.0.0.1:1"  # nobody
            with log.open("w") as f:
                outer = subprocess.Popen(["unshare", "--pid", "--fork", "--kill-child", *words], stderr=f)
            self.addCleanup(outer.kill)
            self.eventually("it waits", lambda: "waiting to join" in log.read_text())
            inner = int(Path(f"/proc/{outer.pid}/task/{outer.pid}/children").read_text())
            # What a health check leaves behind becomes a child of process 1.
            subprocess.run(["nsenter", "-t", str(inner), "-p", "sh", "-c", "sleep 0.1 &"], check=True)
            children = Path(f"/proc/{inner}/task/{inner}/children")
            self.eventually("no zombie is left", lambda: children.read_text() == "")
            os.kill(inner, signal.SIGTERM)
            self.assertEqual(outer.wait(timeout=20), OK)

    @LOOKING
    def test_at_the_limit_of_descriptors(self):
        """One line a minute, and service again once there is room."""
        with Cluster(nodes=1) as c:
            pid = c.pid(1)
            soft, hard = map(int, next(x for x in Path(f"/proc/{pid}/limits").read_text().splitlines()
                                       if x.startswith("Max open files")).split()[3:5])
            self.assertEqual(soft, hard)
            address = c.address(1)
            used = len(list(Path(f"/proc/{pid}/fd").iterdir()))
            subprocess.run(["prlimit", f"--pid={pid}", f"--nofile={used + 2}:{hard}"], check=True)
            log = c.dir / "log/node-1.log"
            crowd = [socket.create_connection(address) for _ in range(12)]
            self.eventually("it says so", lambda: "can be accepted for the moment" in log.read_text())
            time.sleep(0.5)  # in which it would fill its log
            for s in crowd:
                s.close()
            self.assertEqual(log.read_text().count("can be accepted for the moment"), 1)
            self.assertLess(log.read_text().count("\n"), 50)
            subprocess.run(["prlimit", f"--pid={pid}", f"--nofile={hard}:{hard}"], check=True)
            self.expect(c.avocado("put", "k", "v"), OK)
