# SPDX-License-Identifier: Apache-2.0
"""What commands say: help that fits a terminal, causes instead of symptoms, and other people's text
as text."""

import base64
import re
import shutil
import tempfile
import textwrap
from pathlib import Path

from cluster import BUILD, OK, ROOT, USAGE, Case, Cluster, ClusterCase, on_terminal, run
from releases import install, measurement
from firmware import emergency_policy

COMMANDS = [line.split()[0] for line in run("avocado", "--help").stdout.decode().splitlines()
            if line.startswith("  ") and line[2].isalpha()]


class Help(Case):
    def test_it_fits_and_names_what_counts(self):
        self.assertIn("policy", COMMANDS)
        for command in ["", *COMMANDS]:
            said = self.expect(run("avocado", *command.split(), "--help"), OK).stdout.decode()
            self.assertEqual([line for line in said.splitlines() if len(line) > 80], [])
            needs = command not in "up init join login down ready verify supervise attest measure doctor".split()
            self.assertEqual("--cluster FILE" in said, needs, command)

    def test_the_report_of_measure_is_no_list(self):
        with tempfile.NamedTemporaryFile() as report:
            Path(report.name).write_bytes(self.expect(run("avocado", "measure", BUILD / "avocado-cas"), OK).stdout)
            for option in "--accept", "--policy":
                self.expect(run("avocado", "verify", "127.0.0.1:1", option, report.name), USAGE,
                            "the report that 'avocado measure' prints", "list of measurements")

    def test_no_cluster(self):
        with tempfile.TemporaryDirectory() as d:
            for words in (["avocado", "get", "x"], ["avocado-bench"]):
                done = run(*words, "--cluster", f"{d}/client.yaml")
                self.expect(done, USAGE, f"there is no {d}/client.yaml", "'avocado up'", "AVOCADO_CLUSTER")

    def test_a_terminal_obeys_no_certificate(self):
        """Evidence comes from strangers, and 'show' verifies nothing."""
        quote = (ROOT / "tests/attest/data/sgx/automata-debug/quote.bin").read_bytes()
        body = re.search(rb"BEGIN CERTIFICATE-----\n(.*?)\n-----END", quote, re.DOTALL)[1]
        der = base64.b64decode(body).replace(b"Intel SGX PCK Certificate", b"Intel\x1b[2J PCK Certificate")
        lines = textwrap.wrap(base64.b64encode(der).decode(), 64)
        with tempfile.TemporaryDirectory() as d:
            file = Path(d) / "quote.bin"
            file.write_bytes(quote.replace(body, "\n".join(lines).encode()))
            for words in (["attest", "show", file], ["attest", "show", "--json", file]):
                seen = on_terminal(*words)
                self.assertIn(b"PCK Certificate", seen)
                self.assertNotIn(b"\x1b", seen)


class Policy(ClusterCase):
    def policy(self, *words):
        return run("avocado", "policy", "--dir", self.cluster.dir, *words)

    def test_files_as_people_save_them(self):
        text = (self.cluster.dir / "policy.yaml").read_text()
        now = int(text.split("\npolicy: ")[1].split()[0])
        with tempfile.TemporaryDirectory() as d:
            file = Path(d) / "p.yaml"
            for code in ("utf-8", "utf-8-sig", "utf-16"):
                now += 1
                mine = text.replace("\npolicy: 1\n", f"\npolicy: {now} # für uns\n").replace("\n", "\r\n")
                file.write_bytes(mine.encode(code))
                self.expect(self.policy("set", file), OK, f"policy {now} is in force")
                self.assertEqual(self.policy("show").stdout.decode(), mine)
                self.assertEqual((self.cluster.dir / "policy.yaml").read_bytes().decode(), mine)
            file.write_bytes(mine.encode("cp1252"))
            self.expect(self.policy("set", file), USAGE, "p.yaml, line 3: not UTF-8", "save it as UTF-8")
            file.write_bytes(b"version: 1\0")
            self.expect(self.policy("set", file), USAGE, "p.yaml is no text: it has zero bytes")

    def test_no_text_looks_like_an_entry_of_the_log(self):
        forged = r"x\n2026-01-01T00:00:00Z  policy\x1b[2J"
        refused = self.expect(self.policy("revoke", forged.encode().decode("unicode_escape")), USAGE, "is no name")
        with Cluster(nodes=1) as c:
            (c.dir / "next.yaml").write_text(emergency_policy(c, forged))
            self.expect(run("avocado", "policy", "set", c.dir / "next.yaml", "--dir", c.dir), OK)
            log = self.expect(run("avocado", "policy", "audit", "--dir", c.dir), OK, forged).stdout
        self.assertNotIn(b"\x1b", log + refused.stderr)

    def test_a_number_with_an_end_of_line(self):
        c = self.cluster
        self.expect(c.avocado("put", "n", "-", stdin=b"5\n"), OK)
        self.expect(c.avocado("incr", "n"), USAGE, "ends in a newline", "nothing was done")
        self.expect(c.avocado("put", "n", "five"), OK)
        self.assertNotIn(b"newline", self.expect(c.avocado("incr", "n"), USAGE).stderr)


class NewPrograms(Case):
    def test_a_restart_after_a_rebuild(self):
        """The LAS that runs is then no longer admitted."""
        with tempfile.TemporaryDirectory() as d, Cluster(programs=install(BUILD, Path(d)), restart=True) as c:
            self.expect(c.avocado("put", "k", "kept"), OK)
            for program in ("avocadod", "avocado-las"):
                (c.programs / program).unlink()
                (c.programs / program).write_bytes((BUILD / program).read_bytes() + b"another build")
                (c.programs / program).chmod(0o755)
            self.expect(run("avocado", "restart", "--dir", c.dir, "--timeout", 30), OK, "all 3 nodes")
            self.assertEqual({m["program"].encode() for m in c.members()["members"]}, {measurement(c.programs / "avocadod")})
            self.expect(c.avocado("get", "k"), OK, "kept")

    def test_up_with_other_programs_than_before(self):
        with tempfile.TemporaryDirectory() as d, Cluster() as c:
            self.expect(c.down(), OK)
            c.programs = Path(d)
            for program in BUILD.glob("avocado*"):
                if program.is_file():
                    shutil.copy(program, d)
                    with open(Path(d) / program.name, "ab") as f:
                        f.write(b"another build")
            self.expect(c.up(), OK)
            log = (c.dir / "log/supervisor.log").read_text()
            self.assertIn("the policy names the new ones", log)
            self.assertNotIn("the LAS ended", log)
