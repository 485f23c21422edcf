#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""check_calls.py refuses calls against the layers and cycles across folders, in small trees of its own.

usage: test_calls.py COMPILER...
"""

import json
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

CHECK = Path(__file__).resolve().parents[2] / "scripts/check_calls.py"
COMPILER = sys.argv[1:] or ["cc"]
POLICY = """
banned = []
[system]
[limits]
[rooms]
"low" = []
"high/api.h" = []
"high" = ["low", "high/api.h"]
"user" = ["high/api.h"]
[calls.interfaces]
"high/api.h" = "high"
[calls]
"""


def check(calls, headers=None, rules=""):
    """`calls` has a key for each file, which defines the function of its name and calls those listed."""
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        files = {"scripts/layers.toml": POLICY + rules, "high/api.h": "", **(headers or {})}
        commands = [{"file": f"../{name}.c", "output": f"{Path(name).name}.o"} for name in calls]
        files["build/compile_commands.json"] = json.dumps(commands)
        files["build/program.map"] = "\n".join(f"LOAD {command['output']}" for command in commands)
        for name, callees in calls.items():
            declared = "".join(f"void {callee}(void);\n" for callee in callees)
            files[f"{name}.c"] = f"{declared}void {Path(name).name}(void) {{ {''.join(f'{c}();' for c in callees)} }}\n"
        for name, text in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        subprocess.run([*COMPILER, "-c", *(command["file"] for command in commands)], cwd=root / "build", check=True)
        done = subprocess.run([sys.executable, CHECK, root, root / "build", "program"], capture_output=True, text=True)
        return done.returncode, (done.stdout + done.stderr).splitlines()


class Calls(unittest.TestCase):
    def test_calls_downwards_and_cycles_within_a_folder_pass(self):
        self.assertEqual(check({"high/a": ["b", "c"], "high/b": ["a"], "low/c": []}), (0, ["calls of 2 files: ok"]))

    def test_a_call_upwards_is_refused_although_nothing_is_included(self):
        self.assertEqual(check({"low/c": ["a"], "high/a": []}),
                         (1, ["low/c.c uses a of high/a.c, but high is not below low in scripts/layers.toml"]))

    def test_a_cycle_across_the_folders_of_one_room_is_refused(self):
        self.assertEqual(check({"high/a": ["b"], "high/b": ["c"], "high/inner/c": ["a"]}), (1, [
            "3 files of high, high/inner call each other in cycles; the shortest across folders is:",
            "    high/b.c uses c of high/inner/c.c",
            "    high/inner/c.c uses a of high/a.c",
            "    high/a.c uses b of high/b.c"]))

    def test_an_interface_opens_only_what_it_declares(self):
        self.assertEqual(check({"user/u": ["a", "b"], "high/a": [], "high/b": []}, {"high/api.h": "void a(void);\n"}),
                         (1, ["user/u.c uses b of high/b.c, but high is not below user in scripts/layers.toml"]))

    def test_an_upcall_must_be_listed_and_needed(self):
        self.assertEqual(check({"low/c": ["a"], "high/a": ["c"], "high/b": []},
                               {"low/up.h": "void a(void);\nvoid b(void);\n"}, 'upcalls = ["low/up.h"]'),
                         (1, ["low/up.h: no lower part calls b; declare it in its part's header"]))


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
