# SPDX-License-Identifier: Apache-2.0
"""A user finds a command: by the overview, by `avocado help`, by a suggestion, or by completion."""

import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from cluster import BUILD, OK, ROOT, USAGE, Case, run

# Those of release 0.2.
COMMANDS = """up init join login invite quorum recover down restart upgrade status ready top console member policy
verify renew supervise put get del stat expire cas putnx incr append getset delif mget mput txn scan export import
check backup restore attest measure doctor""".split()


class Help(Case):
    def said(self, *words):
        return self.expect(run("avocado", *words), OK).stdout.decode()

    def sections(self):
        found = re.findall(r"^(\w[\w ]*):\n((?:  [a-z].*\n)+)", self.said("--help"), re.M)
        return {title: re.findall(r"^  (\w+)", lines, re.M) for title, lines in found}

    def test_common_commands_come_first_and_each_command_is_in_one_group(self):
        sections = self.sections()
        self.assertEqual(list(sections), ["Common commands", "Data", "Cluster", "Access", "Backup", "Attestation",
                                          "Internal commands"])
        self.assertEqual(sections["Internal commands"], ["guests", "supervise", "kubernetes"])
        self.assertLessEqual({"up", "put", "get", "status"}, set(sections.pop("Common commands")))
        grouped = sum(sections.values(), [])
        self.assertEqual(len(grouped), len(set(grouped)))
        self.assertLessEqual(set(COMMANDS), set(grouped))
        self.assertEqual([line for line in self.said("--help").splitlines() if len(line) > 80], [])
        manual = (ROOT / "docs/reference/man/avocado.1").read_text().split(".SH COMMANDS")[1].split(".SH")[0]
        self.assertEqual([name for name in grouped if not re.search(rf"\b{name}\b", manual)], [])

    def test_three_ways_to_create_a_cluster(self):
        ways = self.said("help").split("Three ways to create a cluster:")[1].split("\n\n")[0]
        self.assertEqual(re.findall(r"avocado (\w+)", ways), ["up", "init", "join", "owner", "host", "owner"])

    def test_every_command_for_a_cluster_takes_its_folder(self):
        for name in set(sum(self.sections().values(), [])) - {"attest", "measure", "verify"}:
            self.assertEqual(len(re.findall(r"^  --dir D", self.said("help", name), re.M)), 1, name)

    def test_every_way_to_the_overview(self):
        overview = self.said("--help")
        for line in ("help", "help help", "help --help", "help --json", "help --timeout 1", "help --nonsense",
                     "--json help", "--help put", "--help nonsense"):
            self.assertEqual(self.said(*line.split()), overview, line)
        alone = run("avocado")
        self.assertEqual((alone.returncode, alone.stdout.decode()), (USAGE, overview))

    def test_help_of_a_command(self):
        for line in [*sum(self.sections().values(), []), "policy explain", "attest verify", "member add"]:
            said = self.said("help", *line.split())
            self.assertTrue(said.startswith(f"usage: avocado {line.split()[0]} "), said)
            self.assertEqual(said, self.said(*line.split(), "--help"))
        self.assertIn("--role", self.said("help", "policy", "explain"))

    def test_help_runs_nothing(self):
        with tempfile.TemporaryDirectory() as d:
            for words in (["attest", "found", f"{d}/sw"], ["up", "--dir", f"{d}/up"], ["put", "--", "k", "v"],
                          ["incr", "-5"], ["backup", f"{d}/file"]):
                self.assertEqual(self.said("help", *words), self.said(words[0], "--help"))
            self.assertEqual(list(Path(d).iterdir()), [])

    def test_suggestions(self):
        cases = {"gte": ["get"], "stauts": ["status"], "bakcup": ["backup"], "upgade": ["upgrade"], "dell": ["del"],
                 "GET": ["get"], "doc": ["doctor"], "rest": ["restart", "restore"], "set": ["put"], "SET": ["put"],
                 "setex": ["put --ttl"], "delete": ["del"], "stop": ["down"], "start": ["up"], "keys": ["scan"],
                 "snapshot": ["backup"], "version": ["--version"], "hlep": ["help"],
                 "frobnicate": [], "lpush": [], "x": [], "": [], "get" * 100: []}
        for typed, meant in cases.items():
            for words in ([typed, "key"], ["help", typed]):
                with self.subTest(words=words):
                    done = self.expect(run("avocado", *words), USAGE, f"no command '{typed}'", "avocado --help")
                    self.assertEqual(re.findall(r"'(.*?)'", done.stderr.decode())[1:], meant)
                    self.assertEqual((done.stdout, done.stderr.count(b"\n")), (b"", 1))

    def test_json(self):
        for line in ("--json gte", "gte key --json", "--json help gte", "help --json gte", "help gte --json"):
            done = run("avocado", *line.split())
            self.assertEqual((done.returncode, done.stderr), (USAGE, b""), line)
            self.assertEqual(json.loads(done.stdout)["status"], "USAGE")
            self.assertIn("did you mean 'get'?", json.loads(done.stdout)["error"])

    def test_a_terminal_obeys_no_mistyped_word(self):
        for words in (["ge\x1b[2J\nt"], ["help", "ge\x1b[2J\nt"]):
            self.expect(run("avocado", *words), USAGE, r"'ge\x1b[2J\nt'")

    def test_completion(self):
        script = subprocess.check_output([sys.executable, ROOT / "packaging/completion.py", "bash", BUILD / "avocado"])
        ask = b"""
            COMP_WORDS=(avocado "$@" ""); COMP_CWORD=$(($# + 1))
            _avocado avocado "" "${COMP_WORDS[$#]}"; echo "${COMPREPLY[@]}" """
        for words, offered in (([], [*COMMANDS, "help"]), (["help"], COMMANDS), (["policy"], ["explain"])):
            said = subprocess.check_output(["bash", "-s", *words], input=script + ask).decode()
            self.assertLessEqual(set(offered), set(said.split()), words)
