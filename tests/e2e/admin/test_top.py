# SPDX-License-Identifier: Apache-2.0
"""avocado top, and the server of avocado console. tests/packages has the page in a browser."""

import json
import os
import pty
import select
import subprocess
import termios
from urllib.parse import urlsplit

from cluster import BUILD, HANG_S, OK, REFUSED, UNAVAILABLE, USAGE, Case, Cluster, ClusterCase, run
from watching import console, get, running

FAST = ["--interval", "200ms"]


class Top(Case):
    def view(self, c):
        return json.loads(c.avocado("top", "--json", *FAST).stdout)

    def test_it_follows_the_cluster_down(self):
        with Cluster() as c:
            self.eventually("whole", lambda: self.view(c)["state"] == "whole")
            self.expect(c.avocado("top", *FAST), OK, "WRITES/s", "NOT PROTECTED")
            c.kill(2)
            self.eventually("degraded, and by whom", lambda: (view := self.view(c))["state"] == "degraded" and
                            ("NO ANSWER", [2]) in [(a["name"], a["nodes"]) for a in view["alarms"]], HANG_S)
            c.down()
            done = c.avocado("top", *FAST)
            self.assertEqual((done.returncode, done.stdout.count(b" stopped\n")), (UNAVAILABLE, 4))  # and the LAS
        self.expect(c.avocado("top"), USAGE, "there is no")

    def test_hot_keys_are_for_the_owner_who_asks(self):
        """ACL-6"""
        with Cluster("--workers", "2") as c, running(
                BUILD / "avocado", "top", "--dir", c.dir, "--keys", "--json", "--count", 0,
                stdout=subprocess.PIPE) as top:
            def sees_it():
                c.avocado("mput", *[word for i in range(100) for word in (f"cold{i}", "v")])
                c.avocado("import", "--raw", "-", stdin=b"hot\x1b[2J\tv\n" * 50)
                view = json.loads(top.stdout.readline())
                return view["load"]["write_p99_us"] and [k["key"] for k in view["hot_keys"][:1]] == [r"hot\x1b[2J"]

            self.eventually("the hot key leads", sees_it, HANG_S)
            self.assertNotIn("hot_keys", json.dumps([c.status(), self.view(c)]))
            other = c.base / "web/client.yaml"
            other.parent.mkdir()
            invite = json.loads(run("avocado", "client", "add", "web", "--all", "--dir", c.dir, "--json").stdout)["invite"]
            self.expect(run("avocado", "login", (c.dir / "cas/address").read_text().strip(), "--invite", invite,
                            "--client", "web", "--out", other), OK)
            self.expect(run("avocado", "top", "--cluster", other, "--keys"), REFUSED, "owner")


class Viewers(ClusterCase):
    """These tests leave their cluster as it was."""

    nodes = 1

    def test_it_leaves_the_terminal_as_it_was(self):
        master, terminal = pty.openpty()
        self.addCleanup(os.close, master)
        self.addCleanup(os.close, terminal)
        before = termios.tcgetattr(terminal)

        def read_until(text):
            seen = b""
            while text not in seen:
                self.assertTrue(select.select([master], [], [], HANG_S)[0], seen)
                seen += os.read(master, 4096)

        c = self.cluster
        for end in (lambda top: os.write(master, b"q")), subprocess.Popen.terminate:
            with running(BUILD / "avocado", "top", "--dir", c.dir, stdin=terminal, stdout=terminal,
                         env={"TERM": "xterm"}) as top:
                read_until(b"q quits")
                end(top)
                read_until(b"\x1b[?1049l")
                top.wait(HANG_S)
            self.assertEqual(termios.tcgetattr(terminal), before)

    def test_the_console_tells_only_who_has_its_address(self):
        c = self.cluster
        with console(c) as address:
            url = urlsplit(address)
            token = f"Bearer {url.fragment}"
            for wrong in "", token[:-1], token[:-1] + "x":
                self.assertEqual(get(url.port, "/state", Authorization=wrong)[0], 403)
            self.assertEqual(get(url.port, "/state", Authorization=token, Host="site.example")[0], 421)
            state = json.loads(get(url.port, "/state", Authorization=token)[1])
            self.assertEqual(state["audit"]["log"][0]["what"], "found")
            self.expect(c.avocado("console", "--port", url.port), UNAVAILABLE, "--port")
            self.expect(c.avocado("console", "--owner-key", c.base / "none"), USAGE, "--owner-key")
