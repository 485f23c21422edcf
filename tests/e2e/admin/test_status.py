# SPDX-License-Identifier: Apache-2.0
"""Status says what is so, in the same words, from every folder and with every credential.

tests/cli/test_view.c draws many more states, without processes.
"""

import json
import os
import random
import shutil
import signal
import subprocess

from cluster import BUILD, HANG_S, OK, REFUSED, UNAVAILABLE, USAGE, Case, Machines, kill_all, run

DRAWS = 12 if os.environ.get("AVOCADO_LONG") else 1


def within(folder, *words):
    """As someone who works in that folder and names no cluster."""
    env = {name: value for name, value in os.environ.items() if name != "AVOCADO_CLUSTER"}
    return subprocess.run([BUILD / "avocado", *map(str, words)], cwd=folder, env=env, capture_output=True, timeout=HANG_S)


def table(done):
    """The state of the cluster, and of each node, as a person reads them."""
    lines = done.stdout.decode().splitlines()
    states = [line.split(":")[0] for line in lines if line.startswith(("whole:", "degraded:", "no_majority:", "lost:"))]
    return states, [line.split()[2] for line in lines if line[:1].isdigit() and " 127.0.0.1:" in line]


class Status(Case):
    def found(self, m):
        self.expect(m.start_cas(), OK)
        for node in 1, 2, 3:
            self.assertNotRegex(self.expect(m.join(node), OK).stdout, b"silent|unreachable")
        self.eventually("whole", lambda: m.state() == "whole", HANG_S)

    def log_in(self, m, name, invite=None):
        (folder := m.base / name).mkdir()
        invite = invite or json.loads(self.expect(m.owner("client", "add", name, "--all", "--json"), OK).stdout)["invite"]
        self.expect(within(folder, "login", m.address, "--invite", invite, "--client", name), OK)
        return folder

    def test_drawn_states_read_the_same_from_everywhere(self):
        seed = random.randrange(1 << 32)
        draws = random.Random(seed)
        with Machines("--replace-after", 0) as m:
            self.found(m)
            app = self.log_in(m, "app")
            commands = [(m.cas, "status"), (m.folder(2), "status"), (app, "status"), (m.cas, "member list"),
                        (app, "member list"), (m.base, "status --dir app"), (m.base, "status --owner-key cas/owner.key")]
            for _ in range(DRAWS):
                paused = draws.sample((1, 2, 3), draws.choice((1, 1, 2)))
                state = "degraded" if len(paused) == 1 else "no_majority"
                so = [state], ["no" if node in paused else "voting" if state == "degraded" else state for node in (1, 2, 3)]
                m.pause(*paused)
                self.eventually(f"the CAS notices, seed {seed}", lambda: table(m.owner("status")) == so, HANG_S)
                for folder, line in commands:
                    done = self.eventually(f"{line} in {folder.name} says {so}, seed {seed}",
                                           lambda: table(d := within(folder, *line.split())) == so and d, HANG_S)
                    self.assertEqual(done.returncode, OK if state == "degraded" else UNAVAILABLE)
                    self.assertIn(b"NOT PROTECTED", done.stdout)
                self.eventually("top agrees", lambda: json.loads(
                    within(m.folder(1), "top", "--json", "--interval", "100ms").stdout)["state"] == state, HANG_S)
                self.assertEqual(within(app, "put", "k", "v", "--timeout", 20 if state == "degraded" else 1).returncode == OK,
                                 state == "degraded")
                for node in paused:
                    os.kill(m.pid(node), signal.SIGCONT)
                self.eventually("whole again", lambda: m.state() == "whole", HANG_S)

    def test_it_says_what_it_cannot_know(self):
        with Machines("--host-memory", "8M", "--workers", 1) as m:
            self.found(m)
            self.expect(within(m.cas, "get", "k"), USAGE, "avocado login")
            self.expect(within(m.cas, "status", "--metrics"), USAGE, f"avocado login {m.address}")
            self.expect(within(m.folder(1), "status"), OK, "not shown: keys, memory")
            app = self.log_in(m, "app")
            self.expect(within(app, "quorum"), OK, "recovery")
            self.assertNotIn(b"not shown", self.eventually(
                "nodes and CAS answer", lambda: b"NO " not in (d := within(app, "status")).stdout and d).stdout)

            records = "".join(f"key{i}\t{'v' * 4000}\n" for i in range(3000)).encode()
            run("avocado", "--cluster", app / "client.yaml", "import", "-", stdin=records)
            for folder in m.cas, m.folder(3), app:
                self.eventually("full memory is named", lambda: b"MEMORY (nodes 1, 2, 3)" in within(folder, "status").stdout,
                                HANG_S)

            added = self.expect(m.owner("client", "add", "web", "read:web/", "--json"), OK)
            web = self.log_in(m, "web", json.loads(added.stdout)["invite"])
            done = self.eventually("nodes answer", lambda: (d := within(web, "status")).returncode == REFUSED and d, HANG_S)
            self.expect(done, REFUSED, "not shown", "right 'status'")
            self.assertNotIn(b"has no quorum", done.stdout)
            self.eventually("JSON agrees", lambda: json.loads(within(web, "status", "--json").stdout)["status"] == "REFUSED")

            shutil.copytree(app, m.base / "far")
            m.cut()
            done = within(m.base / "far", "status", "--json")
            self.assertEqual((done.returncode, json.loads(done.stdout)["state"]), (UNAVAILABLE, "unknown"))

    def test_commands_find_the_cluster_from_each_folder(self):
        with Machines() as m:
            self.found(m)
            self.expect(within(m.base, "login"), USAGE, "HOST:PORT")
            shutil.copy(m.cas / "owner.key", m.base)
            self.expect(within(m.folder(1), "invite", "list", "--owner-key", m.base / "owner.key"), OK)
            invite = self.expect(m.owner("invite", "--client", "owner"), OK).stdout.decode().strip()
            self.expect(within(m.folder(1), "login", "--invite", invite), OK, "Logged in")
            self.expect(within(m.cas, "login"), OK, "Logged in")
            self.expect(within(m.cas, "put", "k", "v", "--timeout", 30), OK)
            self.expect(within(m.cas, "policy", "show"), OK)
            for folder in m.cas, m.folder(1), self.log_in(m, "app"):
                self.assertEqual(self.expect(within(folder, "get", "k", "--timeout", 30), OK).stdout.strip(), b"v")
                listed = json.loads(within(folder, "member", "list", "--json").stdout)
                self.assertEqual([member["node"] for member in listed["members"]], [1, 2, 3])
            self.eventually("it may vote", lambda: within(m.folder(2), "ready").returncode == OK, HANG_S)
            self.eventually("it can be spared", lambda: within(m.folder(2), "down").returncode == OK, HANG_S)
            self.expect(within(m.folder(2), "ready"), UNAVAILABLE)

    def test_an_accepted_loss_ends_with_a_cluster_that_serves(self):
        with Machines("--flush-interval", 0) as m:
            self.found(m)
            kill_all(m.folder(1))
            self.eventually("the disk does not count", lambda: b"durable on 2 of 3" in m.owner("status").stdout, HANG_S)
            kill_all(m.folder(3))
            for node in 1, 3:
                self.eventually("it is given up", lambda: m.owner("member", "lost", node).returncode == OK, HANG_S)
            self.eventually("both are named", lambda: b"nodes 1, 3 have yet to return" in m.owner("status").stdout, HANG_S)
            done = self.expect(m.owner("member", "accept-loss"), OK, "goes on with what node 2 held")
            self.assertEqual(table(done)[0], ["degraded"])
