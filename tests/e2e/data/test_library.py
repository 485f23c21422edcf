# SPDX-License-Identifier: Apache-2.0
"""libavocado as applications use and misuse it. The scenes are in library_user.c."""

import os
import shlex
import shutil
import subprocess
from pathlib import Path

from cluster import BUILD, OK, Case, Cluster, ClusterCase

VALGRIND = ["valgrind", "-q", "--error-exitcode=99", "--leak-check=full"]


def play(case, cluster, *scenes, under=(), **actions):
    """Each line that the program prints names an action that it waits for."""
    with subprocess.Popen([*under, BUILD / "tests/e2e/library_user", cluster.yaml, *scenes], text=True, bufsize=1,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as user:
        said = ""
        for line in user.stdout:
            if line.strip() in actions:
                actions[line.strip()]()
                user.stdin.write("\n")
            else:
                said += line
        case.assertEqual(user.wait(), 0, said)
    return said


class Traps(ClusterCase):
    MISTAKES = ("out_parameters", "causes", "closing_order", "two_batches", "prefork")

    def test_mistakes_do_no_harm(self):
        play(self, self.cluster, *self.MISTAKES)

    def test_valgrind_finds_nothing(self):
        if shutil.which("valgrind") is None:
            self.skipTest("valgrind is not here")
        said = play(self, self.cluster, *self.MISTAKES, under=VALGRIND)
        self.assertLessEqual(said.count("unhandled"), 1, said)

    def test_no_descriptor_left(self):
        play(self, self.cluster, "descriptors")

    def test_long_reads_wait_their_turn(self):
        play(self, self.cluster, "long_reads")

    def test_cxx_with_pkg_config_before_installing(self):
        compiler = shutil.which("g++") or shutil.which("clang++") or self.skipTest("no C++ compiler is here")
        flags = subprocess.check_output(["pkg-config", "--cflags", "--libs", "libavocado"], text=True,
                                        env={**os.environ, "PKG_CONFIG_PATH": str(BUILD / "meson-uninstalled")})
        source = """#include <avocado.h>
            int main() { avo_rmw_args m{}; avo_request q{}; avo_result r{}; avo_options o{}; avo_tag t{};
                         return avo_rmw(nullptr, &m, nullptr, nullptr) + avo_run(nullptr, &q, &r) + o.no_wait + t.ts; }"""
        subprocess.run([compiler, "-xc++", "-", *shlex.split(flags), "-o", self.cluster.base / "cxx"], input=source, text=True,
                       check=True)


class Outages(Case):
    def test_no_majority(self):
        def pause():
            for node in (1, 2):
                c.pause(node)
                threads = list(Path(f"/proc/{c.pid(node)}/task").glob("*/stat"))
                self.eventually("every thread stops", lambda: all(") T " in t.read_text() for t in threads))

        with Cluster() as c:
            play(self, c, "outage", pause=pause, resume=lambda: (c.resume(1), c.resume(2)))

    def test_a_client_starts_before_its_cluster(self):
        with Cluster() as c:
            c.down()
            play(self, c, "before_the_cluster", up=lambda: self.expect(c.up(), OK))

    def test_the_generation_rises_only_when_data_is_lost(self):
        def found():
            c.down()
            self.expect(c.up(), OK)

        def replace():
            epoch = c.members()["epoch"]
            c.kill(1)
            self.eventually("a new member", lambda: c.members()["epoch"] > epoch and c.whole(), 60)

        def lose():
            c.pause(2)
            c.kill(1)
            c.kill(2)
            self.eventually("the loss is accepted", lambda: c.member("accept-loss").returncode == OK, 60)
            self.eventually("whole", c.whole, 60)

        with Cluster(restart=True) as c:
            play(self, c, "generations", found=found, replace=replace, lose=lose)
