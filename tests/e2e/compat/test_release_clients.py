# SPDX-License-Identifier: Apache-2.0
"""Programs of release 0.1 with this build's nodes and library, the reverse, and what 0.1 stored."""

import json
import shutil
import subprocess
import tempfile
from pathlib import Path

import surface
from cluster import OK, REFUSED, ROOT, Cluster, run
from releases import NEW, OLD, OLD_SOURCE, OldCluster, ReleaseCase, newest_level
from releases import load_tests  # noqa: F401

# Keys lie on three of four nodes: a client that cannot read the configuration cannot scan them.
GROUPS = ("--rf", 3, "--groups", 4, "--workers", 2)


class Clients(ReleaseCase):
    def use(self, c, programs):
        self.assertEqual(surface.broken(surface.of_data_commands(c, programs)), [])
        table = self.fill(c, programs)
        self.assertEqual(c.avocado("scan", "--prefix", "row/", "--values", programs=programs).stdout,
                         table.read_bytes())
        for command in (["status"], ["member", "list"], ["policy", "show"]):
            self.expect(run("avocado", *command, "--dir", c.dir, programs=programs), OK)
        history = c.base / "history"
        self.expect(run("avocado-bench", "--cluster", c.yaml, "--workload", "mix", "--seconds", 0.5, "--warmup", 0,
                        "--rate", 2000, "--history", history, programs=programs), OK)
        self.expect(run("avocado-sim", "--check-history", history), OK, "linearizable")
        for library in (OLD / "client", NEW / "client"):
            env = {"LD_LIBRARY_PATH": str(library), "LD_BIND_NOW": "1"}
            self.expect(run("client/example-hello", programs=OLD, env={**env, "LD_TRACE_LOADED_OBJECTS": "1"}),
                        OK, f"{library}/libavocado.so.0")
            self.expect(run("client/example-hello", c.yaml, programs=OLD, env=env), OK, "hello, world")
            self.expect(run("client/example-fill", c.yaml, 1000, programs=OLD, env=env), OK)

    def test_old_clients_with_new_nodes(self):
        with Cluster(*GROUPS, nodes=4) as c:
            self.assertEqual(c.members()["level"], newest_level())
            self.use(c, OLD)

    def test_the_caretaker_frees_old_clients_from_a_dead_transaction(self):
        """TXN-18"""
        with Cluster() as c:
            def count(name):
                return max(sum(shard["store"][name] for shard in c.shards(node)) for node in (1, 2, 3))

            self.expect(c.avocado("put", "held", "before"), OK)
            self.expect(run("tests/e2e/txn_user", c.yaml, "held"), OK)
            self.assertEqual((count("keys"), count("txn_records")), (1, 1))
            self.eventually("an answer", lambda: b"before" in c.avocado("get", "held", programs=OLD).stdout, 60)
            self.eventually("no record", lambda: count("txn_records") == 0, 60)

    def test_new_clients_with_old_nodes(self):
        with OldCluster(*GROUPS, nodes=4) as c:
            self.use(c, NEW)

    def test_what_the_release_stored(self):
        """Its folder, with the CAS's state and a policy of the owner's; a client's files; a cursor."""
        with OldCluster() as c:
            self.fill(c)
            page = ("scan", "--prefix", "row/", "--limit", 10, "--json")
            cursor = json.loads(c.avocado(*page, programs=OLD).stdout.splitlines()[-1])["cursor"]
            policy = c.policy("show").stdout.replace(b"\npolicy: 1", b"\n# the owner's\npolicy: 2")
            (c.base / "own.yaml").write_bytes(policy)
            self.expect(c.policy("set", c.base / "own.yaml", programs=OLD), OK)
            for name in ("alice", "mallory"):
                (c.base / name).mkdir()
                self.expect(run("avocado", "verify", (c.dir / "cas/address").read_text().strip(), "--ca",
                                c.dir / "ca/ca.crt", "--owner-key", c.dir / "owner.key", "--client", name,
                                "--out", c.base / name / "client.yaml", programs=OLD), OK)
            self.expect(c.policy("revoke", "mallory", programs=OLD), OK)
            log = json.loads(c.policy("audit", "--json", programs=OLD).stdout)["log"]
            self.expect(run("avocado", "down", "--dir", c.dir, programs=OLD), OK)

            c.programs = NEW
            self.expect(c.up(), OK)
            self.eventually("the level rises by itself", lambda: c.level() == newest_level() and c.whole())
            self.assertEqual(json.loads(c.policy("audit", "--json").stdout)["log"][:len(log)], log)
            self.expect(c.policy("show"), OK, "# the owner's")
            self.fill(c, NEW)
            rest = run("avocado", "--cluster", c.base / "alice/client.yaml", *page[:-1], "--cursor", cursor)
            self.assertEqual(self.expect(rest, OK).stdout.split()[0], b"row/0010")
            self.expect(run("avocado", "--cluster", c.base / "mallory/client.yaml", "get", "a"), REFUSED)


class Services(ReleaseCase):
    def test_members_join_and_renew_at_services_of_the_other_release(self):
        with OldCluster() as c:
            policy = c.policy("show").stdout.replace(b"\npolicy: 1", b"\npolicy: 2").replace(b": 366d", b": 10s")
            (c.base / "short.yaml").write_bytes(policy)
            self.expect(c.policy("set", c.base / "short.yaml", programs=OLD), OK)
            logs = [c.dir / f"log/node-{node}.log" for node in (1, 2, 3)]
            for old in (["avocadod"], ["avocado-cas", "avocado-las"]):
                self.expect(c.down(), OK)
                for log in logs:
                    log.unlink()
                c.programs = c.copy_of(NEW, old[0])
                for program in old:
                    shutil.copy(OLD / program, c.programs)
                self.expect(c.up(), OK)
                self.lose_a_node(c)  # so that the others renew in a later epoch than they joined in
                self.eventually("two have renewed", lambda: all("is renewed" in log.read_text() for log in logs[:2]))
                self.lose_a_node(c)  # so that the renewed certificates are shown
                self.assertEqual([line for log in logs for line in log.read_text().splitlines() if " error " in line], [])
                self.assertEqual(c.level(), 0)

    def lose_a_node(self, c):
        epoch = c.members()["epoch"]
        c.kill(3)
        self.eventually("it is back", lambda: c.members()["epoch"] > epoch and c.whole())


class Library(ReleaseCase):
    def abidiff(self, *words):
        if shutil.which("abidiff") is None:
            self.skipTest("abidiff (abigail-tools) is not here")
        done = subprocess.run(["abidiff", "--no-added-syms", *words], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_types(self):
        """Builds may lack debugging information, so the library's own sources are compiled with it."""
        folders = [Path(self.enterContext(tempfile.TemporaryDirectory())) for _ in range(2)]
        for source, folder in zip((OLD_SOURCE, ROOT), folders):
            shutil.copy(source / "client/avocado.h", folder)
            subprocess.run(["gcc", "-g", "-w", "-shared", "-fPIC", "-D_GNU_SOURCE", '-DAVOCADO_VERSION=""', "-I.",
                            "-Wl,--version-script=client/avocado.map", *sorted(source.glob("client/*.c")),
                            "-o", folder / "libavocado.so"], cwd=source, check=True)
        self.abidiff("--fail-no-debug-info", "--drop-private-types", "--headers-dir1", folders[0],
                     "--headers-dir2", folders[1], *(folder / "libavocado.so" for folder in folders))

    def test_soname_and_symbol_versions(self):
        def released(programs):
            lines = subprocess.check_output(["objdump", "-pT", programs / "client/libavocado.so.0"], text=True)
            words = [line.split() for line in lines.splitlines()]
            return {w[-1] for w in words if w[-2:-1] in (["SONAME"], ["AVOCADO_0"], ["(AVOCADO_0)"])}

        self.assertLessEqual({"libavocado.so.0", "avo_open"}, released(OLD))
        self.assertEqual(released(NEW), released(OLD))
