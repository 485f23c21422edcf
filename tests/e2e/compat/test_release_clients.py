# SPDX-License-Identifier: Apache-2.0
"""Programs of an earlier release with this build's nodes and library, and the reverse."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import surface
from cluster import HANG_S, OK, ROOT, Cluster, run
from gateway import Gateway
from orphans import KEYS, abandon_transaction, expect_resolved, leave_orphans, login_readers, without_cas
from releases import NEW, OLD, OLD_LEVEL, OLD_SOURCE, RELEASE, OldCluster, ReleaseCase, newest_level, version

# Keys lie on three of four nodes: a client that cannot read the configuration cannot scan them.
GROUPS = ("--rf", 3, "--groups", 4, "--workers", 2)

DEFINES_API = re.compile(r"^\w.*\bavo_\w+\(|symver", re.M)

PYTHON_APPLICATION = """
import asyncio, sys
import avocado_kv as kv

def pay(txn):
    txn.put("py/ada", str(int(txn.get("py/ada")) - 30))
    txn.put("py/bob", "30")

async def read():
    async with kv.AsyncClient(sys.argv[1], timeout=30) as store:
        return [pair async for pair in store.scan("py/")]

with kv.Client(sys.argv[1], timeout=30, connect_timeout=30) as store:
    store.put_many({"py/ada": None, "py/bob": None})
    first = store.put("py/ada", "99", when=kv.If.ABSENT)
    assert store.incr("py/ada") == 100
    try:
        store.put("py/ada", "stale", when=first)
    except kv.Mismatch as error:
        assert error.found.value == b"100"
    store.transact(pay)
    store.put("py/lease", "held", ttl=3600)
    assert 0 < store.time_to_live("py/lease") <= 3600
    assert store.get_many(["row/0007", "row/none"]) == [b"777", None]
print(asyncio.run(read()))
"""


class Clients(ReleaseCase):
    def use(self, c, programs):
        self.assertEqual(surface.broken(surface.of_data_commands(c, programs, RELEASE), RELEASE), [])
        table = self.fill(c, programs)
        self.assertEqual(c.avocado("scan", "--prefix", "row/", "--values", programs=programs).stdout,
                         table.read_bytes())
        for command in (["status"], ["policy", "show"]):
            self.expect(run("avocado", *command, "--dir", c.dir, programs=programs), OK)
        owner = ("--owner-key", c.dir / "owner.key", "--cas", (c.dir / "cas/address").read_text().strip(),
                 "--ca", c.dir / "ca/ca.crt")
        self.expect(run("avocado", "member", "list", *(owner if programs == OLD else ("--dir", c.dir)), programs=programs), OK)
        history = c.base / "history"
        self.expect(run("avocado-bench", "--cluster", c.yaml, "--workload", "mix", "--seconds", 0.5, "--warmup", 0,
                        "--rate", 2000, "--history", history, programs=programs), OK)
        self.expect(run("avocado-sim", "--check-history", history), OK, "linearizable")
        for library in (OLD / "client", NEW / "client"):
            env = {"LD_LIBRARY_PATH": str(library), "LD_BIND_NOW": "1"}
            self.expect(run("hello", programs=OLD, env={**env, "LD_TRACE_LOADED_OBJECTS": "1"}),
                        OK, f"{library}/libavocado.so.0")
            self.expect(run("hello", c.yaml, programs=OLD, env=env), OK, "hello, world")
            self.expect(run("fill", c.yaml, 1000, programs=OLD, env=env), OK)
        for library in {programs, NEW}:
            self.use_python(c, OLD_SOURCE if programs == OLD else ROOT, library)
        self.use_gateway(c, programs)

    def use_python(self, c, source, library):
        env = dict(os.environ, PYTHONPATH=source / "bindings/python", LD_LIBRARY_PATH=library / "client")
        done = subprocess.run([sys.executable, "-B", "-c", PYTHON_APPLICATION, c.yaml], env=env, capture_output=True,
                              timeout=HANG_S)
        self.expect(done, OK, "[(b'py/ada', b'70'), (b'py/bob', b'30'), (b'py/lease', b'held')]")

    def use_gateway(self, c, programs):
        gateway = Gateway(c)
        gateway.words[0] = programs / "avocado-gateway"
        with gateway, gateway.connect() as redis:
            self.assertIn(f"avocado_version:{version(programs)}", redis("INFO").decode())
            self.assertEqual(redis.pipeline("GET row/0007", "SET gw/a 1 NX EX 3600", "SET gw/a 2 NX", "INCRBY gw/a 4",
                                            "WATCH gw/a", "MULTI", "DECR gw/a", "APPEND gw/b x", "EXEC", "PERSIST gw/a"),
                             [b"777", "OK", None, 5, "OK", "OK", "QUEUED", "QUEUED", [4, 1], 1])
        self.assertEqual(c.avocado("scan", "--prefix", "gw/", "--values").stdout, b"gw/a\t4\ngw/b\tx\n")

    def test_old_clients_with_new_nodes(self):
        with Cluster(*GROUPS, nodes=4) as c:
            self.assertEqual(c.members()["level"], newest_level())
            self.use(c, OLD)

    def test_keys_are_counted_before_and_after_an_upgrade(self):
        """SCAN-11"""
        with OldCluster() as c, Gateway(c) as gateway, gateway.connect() as redis:
            self.assertEqual(redis.pipeline("MSET a 1 b 2", "SET c 3 EX 3600", "DBSIZE"), ["OK", "OK", 3])
            self.assertIn(b"db0:keys=3,expires=1,", redis("INFO", "keyspace"))
            self.expect(c.upgrade("--to", NEW), OK)
            self.assertEqual(redis.pipeline("DEL c", "DBSIZE"), [1, 2])

    def test_the_transactions_of_an_old_application(self):
        """It checks every answer itself, and needs an empty cluster."""
        with Cluster("--workers", 2) as c:
            env = {"LD_LIBRARY_PATH": str(OLD / "client"), "LD_BIND_NOW": "1"}
            self.expect(run("txn_user", c.yaml, programs=OLD, env=env), OK)

    def test_the_resolver_works_under_the_policy_of_the_release(self):
        """TXN-18"""
        with OldCluster() as c:
            abandon_transaction(self, c)
            self.expect(c.upgrade("--to", NEW, "--hold"), OK)
            expect_resolved(self, c)

    def test_old_readers_get_past_intents_without_a_record(self):
        """TXN-19"""
        with Cluster("--workers", 2) as c:
            reader, _ = login_readers(self, c, NEW)
            leave_orphans(self, c)
            with without_cas(c):
                done = run("avocado", "--cluster", reader, "mget", *KEYS, "--timeout", 30, programs=OLD)
            self.expect(done, OK, f"{KEYS[-1]}\told")

    def test_new_clients_with_old_nodes(self):
        with OldCluster(*GROUPS, nodes=4) as c:
            self.use(c, NEW)


class Services(ReleaseCase):
    def test_members_join_and_renew_at_services_of_the_other_release(self):
        with OldCluster() as c:
            policy = c.policy("show").stdout.replace(b"\npolicy: 1", b"\npolicy: 2").replace(b": 366d", b": 10s")
            (c.base / "short.yaml").write_bytes(policy)
            self.expect(c.policy("set", c.base / "short.yaml", programs=OLD), OK)
            logs = [c.dir / f"log/node-{node}.log" for node in (1, 2, 3)]
            for old in (["avocadod"], ["avocado-cas", "avocado-las", "avocado"]):  # A supervisor needs its own CAS.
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
                self.assertEqual(c.level(), OLD_LEVEL)

    def lose_a_node(self, c):
        epoch = c.members()["epoch"]
        c.kill(3)
        self.eventually("it is back", lambda: c.members()["epoch"] > epoch and c.whole())


def exported(library):
    """The functions that a program gets when it is linked with it, as (symbol version, name)."""
    lines = subprocess.check_output(["objdump", "-T", library], text=True).splitlines()
    return {tuple(line.split()[-2:]) for line in lines if " DF .text" in line and "(AVOCADO" not in line}


class Library(ReleaseCase):
    def abidiff(self, *words):
        if shutil.which("abidiff") is None:
            self.skipTest("abidiff (abigail-tools) is not here")
        done = subprocess.run(["abidiff", "--no-added-syms", *words], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_types(self):
        """Builds may lack debugging information, so the files that define the API are compiled with it."""
        folders = [Path(self.enterContext(tempfile.TemporaryDirectory())) for _ in range(2)]
        for source, folder in zip((OLD_SOURCE, ROOT), folders):
            shutil.copy(source / "client/avocado.h", folder)
            files = [f for f in sorted(source.glob("client/**/*.c"))
                     if DEFINES_API.search(f.read_text()) and f.name != "compat.c"]
            subprocess.run(["gcc", "-g", "-w", "-shared", "-fPIC", "-D_GNU_SOURCE", '-DAVOCADO_VERSION=""', "-I.",
                            "-Wl,--version-script=client/avocado.map", *files, "-o", folder / "libavocado.so"],
                           cwd=source, check=True)
        self.assertEqual(exported(folders[0] / "libavocado.so"), exported(OLD / "client/libavocado.so.0"))
        self.abidiff("--fail-no-debug-info", "--drop-private-types", "--headers-dir1", folders[0],
                     "--headers-dir2", folders[1], *(folder / "libavocado.so" for folder in folders))

    def test_soname_and_symbol_versions(self):
        old, new = (exported(programs / "client/libavocado.so.0") for programs in (OLD, NEW))
        self.assertIn(("AVOCADO_0.3", "avo_open"), old)
        self.assertEqual({(node, name) for node, name in new if node in dict(old)}, old)
        self.assertRegex(subprocess.check_output(["objdump", "-p", NEW / "client/libavocado.so.0"], text=True),
                         r"SONAME +libavocado\.so\.0\n")
