# SPDX-License-Identifier: Apache-2.0
"""Invites stay secret, and give no more than they were made for. CAS-60"""

import json
import re
import subprocess
from pathlib import Path

from cluster import BUILD, HANG_S, OK, REFUSED, USAGE, Case, Cluster, Machines, run


class Secrecy(Case):
    def test_no_command_line_shows_an_invite(self):
        with Machines("--rf", 1) as m:
            printed = self.expect(m.start_cas(), OK).stdout.decode()
            invite = (m.cas / "invite").read_text().strip()
            words = [BUILD / "avocado", "join", m.address, "--dir", m.folder(1), "--port", str(m.ports[1]), "--foreground"]
            with subprocess.Popen([*words, f"--invite={invite}"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as node:
                try:
                    self.eventually("it has joined", lambda: m.state() == "whole")
                    self.assertNotIn(invite[-32:].encode(), Path(f"/proc/{node.pid}/cmdline").read_bytes())
                finally:
                    node.terminate()
                    node.wait(HANG_S)

            added = self.expect(m.owner("client", "add", "web", "--prefix", "web:"), OK).stdout.decode()
            self.assertIn(f"avocado join {m.address} --invite {m.cas}/invite", printed)
            self.assertNotRegex(printed + added, "avocado .*avocado1-")
            self.expect(run("avocado", "login", m.address, "--invite", "-", "--out", m.yaml,
                            stdin=re.search(r"avocado1-.*\n", added)[0].encode()), OK, "Logged in as web")


class Rights(Case):
    def test_an_invite_gives_an_unknown_name_nothing(self):
        with Machines("--rf", 1) as m:
            def login(invite, folder):
                return run("avocado", "login", m.address, "--invite", "-", "--out", m.base / folder / "client.yaml", stdin=invite)

            self.expect(m.start_cas(), OK)
            self.expect(m.join(1), OK)
            first = (m.cas / "invite").read_bytes()
            for options in (), ("new",), ("--for", "clients"), ("--uses", 2):
                self.expect(m.owner("invite", *options), USAGE, "whom it is for")
            self.expect(m.owner("invite", "--client", "web"), REFUSED, "client add web")
            self.expect(login(first, "early"), REFUSED, "not for clients", "avocado client add")
            self.expect(m.owner("login", "--client", "web", "--out", m.base / "early/client.yaml"), REFUSED, "client add web")

            self.expect(m.owner("client", "add", "web", "--prefix", "web:"), OK)
            for name in "web", "owner":
                self.expect(login(self.expect(m.owner("invite", "--client", name), OK).stdout, name), OK, f"as {name}")
            for _ in range(2):  # The owner's key takes the place of an invite, and leaves none open.
                self.expect(m.owner("login"), OK, "as owner")
                self.expect(m.owner("login", "--client", "web", "--out", m.base / "local/client.yaml"), OK, "as web")
            self.assertEqual([v["clients"] for v in json.loads(m.owner("invite", "list", "--json").stdout)["invites"]], [False])

    def test_a_client_with_denied_commands_gets_no_certificate(self):
        with Cluster(nodes=1) as c:
            def client(*words):
                return run("avocado", "client", *words, "--dir", c.dir)

            out, deny = ("--out", c.base / "web/client.yaml"), ("--deny", "flushall")
            for options in (), out, ("--password", *out):
                self.expect(client("add", "web", "--all", *deny, *options), REFUSED, "get around")
            self.expect(client("add", "web", "--all", *deny, "--password"), OK)
            self.expect(client("rotate", "web", *out), REFUSED, "get around")
            self.expect(client("rotate", "web"), OK)
            invite = self.expect(run("avocado", "invite", "--client", "web", "--dir", c.dir), OK).stdout
            login = ("avocado", "login", "--dir", c.dir, "--invite", "-", *out)
            self.expect(run(*login, stdin=invite), REFUSED, "get around")
            self.expect(client("grant", "web", "--deny", "none"), OK)
            self.expect(run(*login, stdin=invite), OK)
            self.expect(client("grant", "web", *deny), REFUSED, "get around")
            self.expect(client("grant", "web", *deny, "--gateway"), OK)
            self.expect(client("grant", "web", "--no-gateway"), REFUSED, "get around")
