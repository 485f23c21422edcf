# SPDX-License-Identifier: Apache-2.0
"""Every trusted program under Gramine, if that is in PATH; and always under a seccomp filter that refuses the
system calls which Gramine lacks (stand_in/)."""

import hashlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import tomllib
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import BUILD, HANG_S, OK, ROOT, UNAVAILABLE, USAGE, Case, Cluster, free_ports, run, total
from gateway import PATIENT_MS, Connection, tls_context
from orphans import abandon_transaction, expect_resolved
from releases import Load
from world import World

PROGRAMS = ("avocado", "avocadod", "avocado-cas", "avocado-las", "avocado-hostd", "avocado-gateway",
            "avocadod-enclave", "avocado-enclave", "avocado-resolver", "avocado-backup")
STAND_IN = {"PATH": f"{ROOT}/tests/e2e/stand_in:{os.environ['PATH']}",
            "AVOCADO_WITHOUT_CALLS": str(BUILD / "tests/e2e/without_calls")}
SLOW_S = 300  # Building and measuring a bundle takes seconds of a processor.
PATIENT = ("--timeout", 120)

needs_gramine = unittest.skipUnless(shutil.which("gramine-direct"), "Gramine is not in PATH")


def install(folder):
    (folder / "packaging").mkdir(parents=True)
    shutil.copytree(BUILD / "packaging/gramine", folder / "packaging/gramine")
    for program in PROGRAMS:
        shutil.copy(BUILD / program, folder)
    return folder


def sha256(file):
    return hashlib.sha256(file.read_bytes()).hexdigest()


def pid_in(folder, name):
    return int((folder / f"run/{name}.pid").read_text().split()[0])


class EnclaveCase(Case):
    env = {}

    def folder(self):
        return Path(self.enterContext(tempfile.TemporaryDirectory(prefix="avocado enclave ")))

    def cluster(self, *options, **more):
        return Cluster("--enclave", "--redis", "any", *PATIENT, *options, restart=True, env=self.env, **more)

    def redis(self, c):
        r = Connection(socket.create_connection(("127.0.0.1", int((c.dir / "gateway.port").read_text())), HANG_S))
        self.assertEqual(r("GET", "a").code, "NOAUTH")
        self.assertEqual(r("AUTH", (c.dir / "gateway.password").read_text()), "OK")
        return r

    def make_gateway_patient(self, c):
        """Also shows that it notices a changed file, although Gramine answers stat from a cache."""
        def reloads():
            return (c.dir / "log/gateway.log").read_text().count("read again")

        before = reloads()
        with open(c.dir / "gateway.yaml", "a") as users:
            users.write(f"    timeout_ms: {PATIENT_MS}\n")
        self.eventually("it reads its users again", lambda: reloads() > before, HANG_S)

    def expect_enclosed(self, folder, *names):
        for name in names:
            pid = pid_in(folder, name)
            if self.env:
                self.assertRegex(Path(f"/proc/{pid}/status").read_text(), r"Seccomp:\t2", name)
                self.assertIn(b"/bundle/bin/", Path(f"/proc/{pid}/cmdline").read_bytes(), name)
            else:
                self.assertIn(b"libpal.so", Path(f"/proc/{pid}/cmdline").read_bytes(), name)

    def expect_all_enclosed(self, c):
        self.expect_enclosed(c.dir, "cas", "gateway", "node-1", "node-2", "node-3")
        self.assertEqual([row["report"]["io"] for row in c.status()[1]["nodes"]], ["ring"] * 3)
        self.assertIn(b"--ring-file", Path(f"/proc/{pid_in(c.dir, 'gateway')}/cmdline").read_bytes())

    def await_load(self, c):
        before = total(c.status()[1], "opened")
        self.eventually("there is load", lambda: total(c.status()[1], "opened") > before + 500, HANG_S)

    def history(self, c):
        return Load(c, BUILD, "--workload", "a", "--records", 50, "--clients", 2, "--depth", 1, "--rate", 500,
                    "--history", c.base / "history")

    def expect_linearizable(self, c):
        self.expect(run("avocado-sim", "--check-history", c.base / "history"), OK, "linearizable")


class Scenes:
    """What runs both ways."""

    def test_a_local_cluster_serves_through_kills_and_leaves_nothing(self):
        shared = self.folder()
        with self.cluster("--arena-dir", shared, "--workers", 2, "--durable") as c:
            self.assertEqual(json.loads(c.up("--json").stdout)["enclave"], "gramine-direct")
            self.expect(c.up(), OK, "under gramine-direct", "protects nothing", "NOT PROTECTED")
            self.expect_all_enclosed(c)
            self.make_gateway_patient(c)
            with self.redis(c) as r:
                self.assertEqual(r.pipeline("MULTI", "SET a 1", "INCR b", "EXEC")[-1], ["OK", 1])
            pids = [pid_in(c.dir, name) for name in ("cas", "gateway", "node-1")]
            for pid in pids:
                os.kill(pid, signal.SIGHUP)
            with self.history(c):
                self.await_load(c)
                self.assertEqual(pids, [pid_in(c.dir, name) for name in ("cas", "gateway", "node-1")])
                former = c.pid(2)
                c.kill_pid(c.service_pid("cas"))
                c.kill(2)
                self.eventually("node 2 is back", lambda: c.pid(2) != former and c.whole(), HANG_S)
                self.await_load(c)
            self.expect_linearizable(c)
            self.assertNotIn(b"killed", self.expect(c.down(), OK).stdout)
            self.eventually("no file is left", lambda: not list(shared.iterdir()))
            self.expect(run("avocado", "up", "--dir", c.dir, "--redis", "any", *PATIENT, env=self.env), OK)
            self.expect_all_enclosed(c)
            self.assertEqual(c.avocado("get", "a").stdout, b"1")

    def test_gateway_and_replicas_use_several_threads(self):
        """RING-16"""
        keys = [f"key{i}" for i in range(10)]

        def work(number):
            with self.redis(c) as r:
                for _ in range(20):
                    self.assertEqual(len(set(r.pipeline("MULTI", *(f"INCR {key}" for key in keys), "EXEC")[-1])), 1)
                    self.assertEqual(r("SET", f"own{number}", number), "OK")

        def work_and_look_for_moves():  # One round can end before another engine has connected.
            with self.redis(c) as r, ThreadPoolExecutor() as pool:
                before = int(r("GET", keys[0]) or 0)
                list(pool.map(work, range(4)))
                self.assertEqual(r("MGET", *keys), [b"%d" % (before + 80)] * len(keys))
                return int(r("INFO").split(b"avocado_connections_moved:")[1].split()[0]) > 0

        with self.cluster("--workers", 2, "--gateway-options", "--threads 4 --scaling shuffle") as c:
            self.expect_all_enclosed(c)
            self.make_gateway_patient(c)
            self.eventually("a connection moves to another engine", work_and_look_for_moves)

    @unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "it waits long: AVOCADO_LONG=1 runs it")
    def test_a_cluster_grows(self):
        with self.cluster("--host-memory", "16M") as c:
            self.expect(c.avocado("put", "a", "1"), OK)
            self.expect(run("avocado", "grow", "--dir", c.dir, "--host-memory", "64M", "--enclave-memory", "100M",
                            "--groups", 4, env=self.env, timeout=SLOW_S), OK, "64 MiB for values", "4 groups")
            self.expect_all_enclosed(c)
            self.assertEqual(total(c.status()[1]["nodes"][0]["report"], "host_limit"), 64 << 20)
            self.assertEqual(c.avocado("get", "a").stdout, b"1")

    def test_machines_with_a_cas_by_quorum(self):
        base, cas = self.folder(), f"localhost:{free_ports(1)[0]}"  # a name of /etc/hosts

        def start(command, name, *words):
            self.addCleanup(run, "avocado", "down", "--dir", base / name, "--accept-data-loss")
            self.expect(run("avocado", command, "--enclave", *words, "--dir", base / name, *PATIENT, env=self.env,
                            timeout=SLOW_S), OK, "under gramine-direct")

        def join(name, *words):
            start("join", name, cas, "--invite", base / "cas1/invite", *words)

        def join_cas(name):
            join(name, "--cas", "--listen", f"127.0.0.1:{free_ports(1)[0]}")

        start("init", "cas1", "--listen", cas.replace("localhost", "127.0.0.1"), "--address", cas, "--rf", 1,
              "--gateways", "--gateway-port", free_ports(1)[0])
        join_cas("cas2")
        join_cas("cas3")
        for name in "cas1", "cas2", "cas3":
            self.expect_enclosed(base / name, "cas")
        self.eventually("three vote", lambda: total(json.loads(
            run("avocado", "quorum", "--dir", base / "cas1", "--json").stdout), "cas_voters_live") == 3, HANG_S)
        self.expect(run("avocado", "down", "--dir", base / "cas2"), OK)
        join("node", "--port", free_ports(1)[0], "--address", "127.0.0.1")
        self.expect_enclosed(base / "node", "node-1")
        self.expect(run("avocado", "gateway", "--dir", base / "cas1", *PATIENT, timeout=SLOW_S), OK, "rediss://default:")
        self.expect_enclosed(base / "node", "gateway")
        self.assertIn(b"--ring-file", Path(f"/proc/{pid_in(base / 'node', 'node-1')}/cmdline").read_bytes())
        self.expect(run("avocado", "login", "--dir", base / "cas1", "--out", base / "client.yaml"), OK)
        self.expect(run("avocado", "--cluster", base / "client.yaml", "put", "a", "b", *PATIENT), OK)
        self.expect(run("avocado", "down", "--dir", base / "node", "--accept-data-loss"), OK)
        self.assertIn("stopping on SIGINT", (base / "node/log/node-1.log").read_text())


class UnderTheFilter(Scenes, EnclaveCase):
    env = STAND_IN

    def test_without_gramine_it_says_what_to_do(self):
        d = self.folder() / "d"
        for words in ["up"], ["init", "--listen", "127.0.0.1:1"], ["join", "127.0.0.1:1"]:
            self.expect(run("avocado", *words, "--enclave", "--dir", d, env={"PATH": "/nonexistent"}), UNAVAILABLE,
                        "install Gramine")
            self.assertFalse(d.exists())

    def test_options_that_do_not_fit(self):
        d, init, join = self.folder() / "d", ("init", "--listen", "127.0.0.1:1"), ("join", "127.0.0.1:1")
        for words, said in ((("up", "--io", "dpdk"), "ring"), ((*join, "--evidence", "sgx"), "--bundle"),
                            ((*join, "--evidence", "snp"), "an enclave shows"), ((*join, "--las", "/s"), "--las"),
                            ((*join, "--bundle", d), "No such file"), ((*init, "--pcs", "x"), "--pcs"),
                            ((*init, "--pcs", "https://pccs.example"), "--collateral")):
            self.expect(run("avocado", *words, "--enclave", "--dir", d, env=self.env), USAGE, said)
        self.expect(run("avocado", *join, "--bundle", d.parent, "--dir", d, env=self.env), UNAVAILABLE, "is no bundle")


@needs_gramine
class UnderGramine(Scenes, EnclaveCase):
    def test_the_resolver_and_a_replica_that_needs_a_larger_enclave(self):
        with self.cluster("--workers", 2, "--enclave-memory", "512M", nodes=1) as c:
            manifest = Path(f"/proc/{c.pid(1)}/cwd/bundle/avocadod.manifest")
            self.assertEqual(tomllib.loads(manifest.read_text())["sgx"]["enclave_size"], "1024M")
            for _ in range(2):
                abandon_transaction(self, c)
                expect_resolved(self, c)

    def test_more_memory_enlarges_only_the_enclave_of_the_replica(self):
        bundle = self.folder() / "bundle"
        self.expect(run("avocado-enclave", "build", "--enclave-memory", "lots", bundle), USAGE, "a size such as")
        self.expect(run("avocado-enclave", "build", "--enclave-memory", "3G", bundle, timeout=SLOW_S), OK)
        self.assertEqual([tomllib.loads((bundle / f"{name}.manifest").read_text())["sgx"]["enclave_size"]
                          for name in ("avocadod", "avocado-gateway", "avocado-cas")], ["4096M", "2G", "512M"])

    def test_the_memory_of_the_replica_follows_its_workers(self):
        bundle = self.folder() / "bundle"
        self.expect(run("avocado-enclave", "build", "--workers", 8, bundle, timeout=SLOW_S), OK)
        self.assertEqual(tomllib.loads((bundle / "avocadod.manifest").read_text())["sgx"]["enclave_size"], "2048M")

    def test_the_quickstart(self):
        d = self.folder()
        (d / "scripts").symlink_to(ROOT / "scripts")
        (d / "build").symlink_to(BUILD)
        done = subprocess.run([d / "scripts/quickstart", "--once", "--enclave"], capture_output=True, timeout=900)
        self.expect(done, OK, "under gramine-direct", "0 missing, 0 different", "refused")

    def test_the_manual(self):
        d = self.folder()
        self.addCleanup(run, "avocado", "down", "--dir", d / "avocado-data")
        page = (ROOT / "docs/operate/confidential.md").read_text()
        commands = "".join(re.search(rf"(?s)# {heading}\n.*?```sh\n(.*?)```", page)[1]
                           for heading in ("Enclaves on one machine", "Build and measure a bundle"))
        done = subprocess.run(["bash", "-euc", commands], cwd=d, capture_output=True, timeout=900,
                              env={**os.environ, "PATH": f"{BUILD}:{os.environ['PATH']}", "AVOCADO_REDIS": "any"})
        self.expect(done, OK, "under gramine-direct", "\nhello\n", "  avocado-gateway\n", "mrsigner")

    def test_a_rolling_upgrade_and_the_way_back(self):
        new = install(self.folder() / "new")
        for program in "avocadod", "avocadod-enclave", "avocado-cas", "avocado-gateway":
            with open(new / program, "ab") as f:
                f.write(b"another release")
        with self.cluster() as c:
            self.make_gateway_patient(c)
            self.expect(c.avocado("put", "a", "kept"), OK)
            for words, programs, other in (("--to", new), new, BUILD), (("--back",), BUILD, new):
                with self.history(c):
                    self.await_load(c)
                    self.expect(run("avocado", "upgrade", "--dir", c.dir, *words, timeout=SLOW_S), OK,
                                "nothing was lost")
                self.expect_linearizable(c)
                self.expect_all_enclosed(c)
                for name, inside, program in (("cas", "avocado-cas", "avocado-cas"),
                                              ("gateway", "avocado-gateway", "avocado-gateway"),
                                              *((f"node-{n}", "avocadod", "avocadod-enclave") for n in (1, 2, 3))):
                    runs = Path(f"/proc/{pid_in(c.dir, name)}/cwd/bundle/bin/{inside}")
                    self.assertTrue(runs.read_bytes() == (programs / program).read_bytes(), name)
                policy = (c.dir / "policy.yaml").read_text()
                self.assertNotIn(sha256(other / "avocadod-enclave"), policy)
                with self.redis(c) as r:
                    self.assertEqual(r("GET", "a"), b"kept")
            (new / "avocadod-enclave").unlink()
            self.expect(run("avocado", "upgrade", "--dir", c.dir, "--to", new), USAGE, "runs in enclaves")


@needs_gramine
class ByHand(EnclaveCase):
    @classmethod
    def setUpClass(cls):
        cls.bundle = Path(cls.enterClassContext(tempfile.TemporaryDirectory())) / "a bundle"
        done = run("avocado-enclave", "build", cls.bundle, timeout=SLOW_S)
        assert done.returncode == OK, done.stderr

    def enclave(self, cwd, *words, bundle=None):
        return subprocess.run([BUILD / "avocado-enclave", "run", "--bundle", bundle or self.bundle, *map(str, words)],
                              cwd=cwd, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, timeout=SLOW_S)

    def test_the_host_cannot_weaken_by_arguments(self):
        d = self.folder()
        (d / "mine.key").write_text("k" * 32)
        (d / "mine.key").chmod(0o600)
        cas = ("avocado-cas", "--listen", "127.0.0.1:1", "--state", "cas.db")
        gateway = ("avocado-gateway", "--cas", "127.0.0.1:1", "--cas-ca", "ca", "--evidence", "sgx", "--host", "h")
        key = "/dev/attestation/keys/_sgx_mrenclave"
        for words, said in (((*cas, "--seal-key", "mine.key"), "may not choose the seal key"),
                            ((*cas, "--seal-key=mine.key", "--evidence", "sgx"), "may not choose the seal key"),
                            ((*cas, "--seal-key", key, "--evidence", "software:sw"), "may not choose the seal key"),
                            ((*cas, "--evidence", "sgx:mine"), "--evidence sgx alone"),
                            ((*cas, "--evidence", "sgx"), "needs gramine-sgx"),
                            ((*cas, "--found", "--owner-key", "o", "--policy", key), "own keys"),
                            ((*cas, f"--anchor=..{key}"), "own keys"),
                            (("avocadod", "--cas-ca", "/proc/self/fd/3"), "own keys"),
                            ((*gateway, "--client-certificates", "optional"), "may not waive"),
                            ((*gateway, "--users", "u"), "from the CAS")):
            done = self.enclave(d, *words)
            self.assertEqual(done.returncode, USAGE, done.stdout)
            self.assertIn(said, done.stdout)

    def test_manifests(self):
        manifests = [tomllib.loads(file.read_text()) for file in sorted(self.bundle.glob("*.manifest"))]
        self.assertEqual(sorted(m["sgx"]["isvprodid"] for m in manifests), [1, 2, 3, 4, 6])
        for m in manifests:
            self.assertEqual((m["sgx"]["debug"], m["sgx"]["remote_attestation"]), (False, "dcap"))
            self.assertGreater(m["sgx"]["isvsvn"], 0)
            self.assertEqual([f for f in m["sgx"]["trusted_files"] if not f["uri"].startswith("file:bundle/")], [])
            self.assertEqual([f for f in m["sgx"]["allowed_files"] if "bundle" in f or ":/" in f or "." in f], [])

    def test_the_measurements_of_emulation(self):
        listed = self.expect(run("avocado-enclave", "measure", "--emulated", self.bundle), OK).stdout.decode().splitlines()
        self.assertEqual(len(listed), len(list(self.bundle.glob("*.manifest"))))
        self.assertIn(f"software:{sha256(BUILD / 'avocadod-enclave')}  avocadod", listed)
        self.assertIn(f"software:{sha256(BUILD / 'avocado-cas')}  avocado-cas", listed)

    @unittest.skipUnless(os.geteuid() == 0, "chroot takes root")
    def test_the_container_image(self):
        d = self.folder()
        image = ("avocado-enclave", "image", "--enclave-memory=600M", "--workers=12", "localhost/avocado:1", d / "out")
        listed = self.expect(run(*image, timeout=SLOW_S), OK).stdout
        self.expect(run(*image), USAGE, "is not empty")
        self.expect(run("avocado-enclave", "image", "no-tag", d / "other"), USAGE, "ends in a tag")
        subprocess.run("mkdir root && tar -xOf out/image.tar layer.tar | tar -xC root && mkdir root/proc root/dev root/sys"
                       " && touch root/etc/resolv.conf",
                       shell=True, cwd=d, check=True)
        own = d / "root/usr/lib/avocado"
        self.assertRegex(listed, rb"(?m)^\w{64}  avocado-cas$")
        self.assertEqual([(f / "measurements.txt").read_bytes() for f in (own, d / "out")], [listed] * 2)
        self.expect(run("avocado", "measure", own / "bundle/avocadod.sig"), OK, listed[:64].decode())
        self.assertEqual(json.loads((own / "replica.json").read_text()), {"enclave_memory": 1616 << 20, "workers": 12})
        inside = ("for f in proc dev sys; do mount --rbind /$f root/$f; done && chroot --userspec=65532:65532 root "
                  "/usr/bin/env -i -C /data PATH=/usr/bin avocado-enclave run --bundle /usr/lib/avocado/bundle avocadod --version")
        self.expect(subprocess.run(["unshare", "-m", "sh", "-c", inside], cwd=d, capture_output=True, timeout=SLOW_S), OK, "avocadod 0.")

    def test_one_measurement_in_any_folder_and_its_own_libraries(self):
        d = self.folder()
        programs, other = install(d / "elsewhere"), d / "deeper/other"
        self.expect(run("avocado-enclave", "build", other, programs=programs, timeout=SLOW_S), OK)
        measured = self.expect(run("avocado-enclave", "measure", self.bundle, timeout=SLOW_S), OK).stdout
        self.assertEqual(self.expect(run("avocado-enclave", "sign", other, timeout=SLOW_S), OK).stdout, measured)
        self.assertEqual(len(set(re.findall(rb"^\w{64}", measured, re.M))), 5)
        self.expect(run("avocado", "measure", other / "avocadod.sig"), OK, measured[:64].decode())

        with open(other / "lib/libssl.so.3", "ab") as f:
            f.write(b"an update")
        self.expect(run("avocado-enclave", "measure", other), USAGE, "libssl.so.3 is missing or was changed")
        # A host that also changes the index gets past the launcher, but not past Gramine.
        index = json.loads((other / "bundle.json").read_text())
        del index["files"]["lib/libssl.so.3"]
        (other / "bundle.json").write_text(json.dumps(index))
        self.assertIn("libssl.so.3: cannot open", self.enclave(d, "avocadod", "--version", bundle=other).stdout)
        self.assertEqual(self.enclave(d, "avocadod", "--version").returncode, OK)

    @unittest.skipUnless(os.geteuid() == 0, "a mount namespace takes root")
    def test_where_there_is_sgx_it_takes_gramine_sgx(self):
        """With an empty file for the device, in a /dev of its own. Nothing is started."""
        d, device = self.folder(), 'mount -t tmpfs none /dev && : >/dev/sgx_enclave && "$@"'
        (d / "enclave").mkdir()
        shutil.copytree(self.bundle, d / "enclave/copy")
        (d / "enclave/chosen").symlink_to("copy")

        def prepare():
            return subprocess.run(["unshare", "-m", "sh", "-c", device, "sh", BUILD / "avocado-enclave", "prepare"],
                                  cwd=d, capture_output=True, timeout=SLOW_S)

        self.expect(prepare(), USAGE, "is not signed")
        self.expect(run("avocado-enclave", "sign", d / "enclave/copy", timeout=SLOW_S), OK)
        self.assertEqual(self.expect(prepare(), OK).stdout, b"gramine-sgx\n")

    def test_an_application(self):
        with Cluster() as c:
            for program, *words in ("txn_user", "client.yaml"), ("library_user", "client.yaml", "two_batches"):
                self.expect(run("avocado-enclave", "build", c.base / program, BUILD / "tests/e2e" / program, *words,
                                timeout=SLOW_S), OK)
                done = self.enclave(c.dir, program, bundle=c.base / program)
                self.assertEqual(done.returncode, OK, done.stdout)
            done = self.enclave(c.dir, "txn_user", "other.yaml", bundle=c.base / "txn_user")
            self.assertNotEqual(done.returncode, OK, "the host has chosen its arguments")

    def test_cas_las_and_an_attested_gateway(self):
        w = World()
        self.addCleanup(w.close)
        inside, proof = ("run", "--bundle", self.bundle), ("--evidence", "software:sw/platform")
        joining, (las, gateway) = ("--cas", w.cas_address, "--cas-ca", "ca.pem", *proof), free_ports(2)
        digest = sha256(BUILD / "avocado-gateway")
        with open(w.dir / "policy.yaml", "a") as f:
            f.write(f"  - role: gateway\n    evidence: |\n      version: 1\n      software:\n"
                    f"        mrenclave: [{digest}]\n"
                    "gateway: |\n  hosts: [127.0.0.1]\n  users:\n    - {user: me, client: me, timeout_ms: 30000}\n")
        cas = ("avocado-cas", "--listen", w.cas_address, "--state", "cas.db", "--ca-out", "ca.pem", *proof)
        w.start("cas", "avocado-enclave", *inside, *cas, "--found", "--policy", "policy.yaml", "--owner-key",
                "owner.pub")
        self.eventually("the CAS serves", (w.dir / "ca.pem").exists, HANG_S)
        w.start("las", "avocado-enclave", *inside, "avocado-las", *joining, "--socket", f"127.0.0.1:{las}",
                "--name", "las.m1")
        w.start("gateway", "avocado-enclave", *inside, "avocado-gateway", *joining, "--host", "127.0.0.1",
                "--listen", f"tls:127.0.0.1:{gateway}", "--threads", "3")
        for node in 1, 2, 3:
            w.start_replica(node, *proof)
        self.eventually("the LAS is attested", lambda: "is attested" in w.log("las"), HANG_S)
        self.eventually("the gateway listens", lambda: "listening at" in w.log("gateway"), HANG_S)
        yaml = w.dir / "client.yaml"
        self.expect(run("avocado", "verify", w.cas_address, "--ca", w.dir / "ca.pem", "--owner-key",
                        w.dir / "owner.key", "--client", "me", "--out", yaml), OK)
        self.expect(run("avocado", "--cluster", yaml, "put", "a", "b", "--timeout", 50), OK)
        with Connection(tls_context(w.dir / "ca.pem", yaml).wrap_socket(
                socket.create_connection(("127.0.0.1", gateway), HANG_S), server_hostname="127.0.0.1")) as r:
            self.assertEqual(r("GET", "a"), b"b")

        def founded_with():
            return json.loads(self.expect(run(
                "avocado", "verify", w.cas_address, "--measurement", sha256(BUILD / "avocado-cas"), "--software",
                w.dir / "sw/root/root_ca.pem", "--json"), OK).stdout).get("founded_with")

        self.assertEqual(founded_with(), {"policy": sha256(w.dir / "policy.yaml"), "recovery_keys": None,
                                          "owner_key": sha256(w.dir / "owner.pub"), "recovery_need": 0})
        self.assertEqual([w.stop(name) for name in ("gateway", "las", "cas")], [OK] * 3)
        w.start("cas", "avocado-enclave", *inside, *cas)
        self.eventually("the CAS is back", lambda: w.log("cas").count("serving at") == 2, HANG_S)
        self.assertIsNone(founded_with())
