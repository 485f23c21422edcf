# SPDX-License-Identifier: Apache-2.0
"""The README's commands, read from the README: its first block line by line, and those in its text.

The first steps of the C and Python pages run with them, because the quickstart has to build their library.
"""

import os
import re
import shlex
import subprocess
import tempfile
import unittest
from pathlib import Path

from cluster import BUILD, ROOT, run

# An exit code says little: redis-cli ends with 0 after an error, too. Each of these must match a command.
OUTPUTS = {
    "./scripts/quickstart": r"0 missing, 0 different(?s:.*)replica 1 refused \d+ forgeries",
    "redis-cli -p $port set": r"^OK$",
    "redis-cli -p $port get": r"^hello$",
    "redis-cli -p $port rpush": r"^send mail$",
    "build/avocado status": "SOFTWARE, NOT PROTECTED",
    "build/avocado top": "SOFTWARE, NOT PROTECTED",
    "build/avocado console": r"http://127\.0\.0\.1:\d+",
    "build/avocado help": "^Common commands",
    "(export PKG_CONFIG_PATH=": r"^hello, world$",
    "(export PYTHONPATH=": r"^b'hello' \d+$",
    "./scripts/test": r"^\d+ passed, 0 failed$",
}
MARK = "@@ readme"


def applications() -> list[str]:
    """The first example of each page, in a subshell with the page's settings for a checkout."""
    c_page, python_page = ((ROOT / "docs/use" / name).read_text() for name in ("c-api.md", "python.md"))
    c_steps = re.findall(r"```sh\n(.*?)```", c_page, re.S)[0].splitlines()
    settings = re.findall(r"^export [^#\n]*", python_page, re.M)[0]
    program = re.findall(r"```python\n(.*?)```", python_page, re.S)[0]
    return [f"({' && '.join(c_steps)})", f"({settings} && python3 -c {shlex.quote(program)})"]


def commands():
    """The block, with the commands of the text before its `down`, where the cluster still runs."""
    before, block, after = re.split(r"```(?:sh)?\n", (ROOT / "README.md").read_text(), maxsplit=2)
    lines = [line for line in block.splitlines() if line.strip()]
    in_text = re.findall(r"`((?:build/|\./|scripts/|man |redis-cli )[^`]+)`", before + after)
    down = next(i for i, line in enumerate(lines) if line.startswith("build/avocado down"))
    in_text = [" ".join(c.split()) for c in in_text if not c.startswith("./scripts/test")]
    return lines[:down] + in_text + applications() + lines[down:]


def script(lines):
    """Runs every line in one shell, and prints its exit code behind its output."""
    def typed(line):
        if line.startswith("build/avocado console"):  # It serves until Ctrl-C; its reader ends it.
            return ("coproc CONSOLE { exec " + line + "; }; pid=$CONSOLE_PID; "
                    'grep -m 1 http:// <&"${CONSOLE[0]}" && kill $pid; wait $pid')
        return line
    return "".join(f"{{ {typed(line)}\n}} </dev/null; printf '\\n{MARK} %d\\n' $?\n" for line in lines)


class Readme(unittest.TestCase):
    def follow(self, *shell, with_tests=False, **how):
        everything = commands()
        for start in OUTPUTS:
            self.assertTrue(any(line.startswith(start) for line in everything), f"the README has no `{start}`")
        lines = [line for line in everything if with_tests or not line.startswith("./scripts/test")]
        done = subprocess.run([*shell, "bash", "-c", "exec 2>&1\n" + script(lines)], capture_output=True, text=True,
                              errors="replace", timeout=3600, **how)
        if done.returncode == 77:
            self.skipTest(done.stderr.strip())
        parts = re.split(rf"\n{MARK} (\d+)\n", done.stdout)
        self.assertEqual(len(parts), 2 * len(lines) + 1, done.stdout + done.stderr)
        for line, output, code in zip(lines, parts[::2], parts[1::2]):
            self.assertEqual(code, "0", f"$ {line}\n{output}")
            for start, wanted in OUTPUTS.items():
                if line.startswith(start):
                    self.assertRegex(output, re.compile(wanted, re.M), f"$ {line}")


class Here(Readme):
    def test_with_the_programs_under_test(self):
        if subprocess.run(["sh", "-c", "command -v redis-cli"], capture_output=True).returncode != 0:
            self.skipTest("takes redis-tools")
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.addCleanup(run, "avocado", "down", "--dir", folder / "avocado-data")
        for name in ("bindings", "examples", "scripts"):
            (folder / name).symlink_to(ROOT / name)
        (folder / "build").symlink_to(BUILD)
        self.follow(cwd=folder, env=os.environ | {"AVOCADO_REDIS": "any"})


@unittest.skipUnless(os.environ.get("AVOCADO_FRESH"), "it builds for minutes: AVOCADO_FRESH=1 runs it")
class NewDebian(Readme):
    """Only the quickstart has installed or built anything there, apart from GCC 16 and, in CI's test, ccache."""

    def test_13(self):
        self.follow(ROOT / "scripts/fresh", "--user", "--ccache", "trixie")

    def test_13_without_gcc_16(self):
        for command in "./scripts/quickstart", "./scripts/test":
            done = subprocess.run([ROOT / "scripts/fresh", "--user", "--bare", "trixie", command], capture_output=True,
                                  text=True, timeout=3600)
            if done.returncode == 77:
                self.skipTest(done.stderr.strip())
            self.assertEqual(done.returncode, 1, done.stderr)
            self.assertRegex(done.stderr, r"(?s)needs GCC 16.*scripts/gcc install")
            self.assertEqual(done.stdout, "", "it must install nothing first")

    def test_12_from_a_tarball_with_its_tests(self):
        self.follow(ROOT / "scripts/fresh", "--user", "--tarball", "bookworm", with_tests=True)
