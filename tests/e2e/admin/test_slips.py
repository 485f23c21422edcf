# SPDX-License-Identifier: Apache-2.0
"""Every command that can lose data or stop the service, given at the wrong moment, twice, or for the wrong cluster.

Whatever a command answers, the data must be there afterwards. test_orders.py has the details of the refusals."""

import os
import re
import shutil
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

from cluster import BUILD, HANG_S, OK, REFUSED, UNAVAILABLE, USAGE, Case, Cluster, Machines, kill_all, processes, run

MOMENTS = ("degraded", "returning", "copying", "upgrading", "full")
# The exit codes at each moment: 0 is done, 2 a usage error, 3 unavailable, and 5 refused. "-" is not tried, because it
# is a legitimate order then. Node 3 is the one that is missing, and the cluster is durable.
TABLE = """
member accept-loss                       5 5 5 5 5
member lost 1                            5 5 5 5 5
member remove 1                          5 5 - 5 5
member factor 5                          5 5 5 5 5
member factor 1 --dry-run                0 0 0 0 0
member replace 3 --address 127.0.0.1 --dry-run   0 0 0 0 0
grow --groups 16 --hash-tags             3 3 3 - -
grow --host-memory 16M                   3 3 3 - -
restart                                  3 3 3 - -
upgrade --to PROGRAMS                    3 3 3 - -
quorum remove CAS                        2 2 2 2 2
journal discard 1                        2 2 2 2 2
policy set OLD_POLICY                    5 5 5 5 5
recover --alone                          5 5 5 5 5
check --repair                           0 3 0 0 0
restore BACKUP --key KEY                 5 3 5 5 5
import BROKEN                            2 2 2 2 2
del --prefix k                           2 3 2 2 2
"""
# Where the others that can do harm are tried.
ELSEWHERE = {"down": "below", "up": "test_lifecycle.py", "init": "below", "join": "below", "eviction": "below",
             "rotate": "test_rotation.py", "client": "test_owner.py", "gateway": "test_cluster_gateways.py",
             "owner": "tests/hosts", "host": "tests/hosts", "invite": "test_owner.py", "guests": "tests/hosts",
             "kubernetes": "test_kubelets.py", "supervise": "test_lifecycle.py"}
# These only read, or change just the keys that they name.
HARMLESS = set("put get scan watch stat expire incr cas putnx append getset delif mget mput txn status top console exporter "
               "ready login renew backup export doctor verify measure attest audit".split())
# One line for each command that changes the cluster of its folder.
ORDERS = ("member accept-loss", "member remove 1", "grow --groups 2", "eviction allkeys-lru", "rotate all", "journal discard 1",
          "quorum remove 127.0.0.1:1", "client revoke owner", "client rotate owner", "client pause", "client add web --all",
          "policy set policy.yaml", "policy edit", "policy revoke owner", "invite --for=machines", "invite revoke 1", "gateway off", "restart",
          "upgrade --finish", "recover", "up --accept-data-loss")
CLIENT_COMMANDS = ("check", "restore", "import", "del")
ROWS = [(words[:-len(MOMENTS)], words[-len(MOMENTS):]) for words in map(str.split, TABLE.strip().splitlines())]


def within(folder, *words, **env):
    return subprocess.run([BUILD / "avocado", *map(str, words)], cwd=folder, env={"AVOCADO_REDIS": "no", **env},
                          capture_output=True, timeout=HANG_S)


def at_once(*calls):
    with ThreadPoolExecutor(len(calls)) as operators:
        return [future.result() for future in [operators.submit(call) for call in calls]]


class Slips(Case):
    def found(self, *options):
        m = self.m = self.enterContext(Machines("--replace-after", 0, *options))
        self.expect(m.start_cas(), OK)
        for node in 1, 2, 3:
            self.expect(m.join(node), OK)
        self.becomes("whole")
        invite = self.expect(m.owner("invite", "--client", "owner"), OK).stdout.decode().strip()
        self.expect(run("avocado", "login", m.address, "--invite", invite, "--out", m.yaml), OK)
        self.expect(m.avocado("put", "k", "old"), OK)
        self.expect(m.avocado("backup", m.base / "backup"), OK)
        self.expect(m.avocado("put", "k", "precious"), OK)
        return m

    def becomes(self, state):
        self.eventually(state, lambda: self.m.state() == state)

    def has_its_data(self):
        self.becomes("whole")
        self.assertEqual(self.expect(self.m.avocado("get", "k"), OK).stdout, b"precious")

    def give(self, words, code):
        m = self.m
        names = {"PROGRAMS": m.base / "programs", "CAS": m.address, "OLD_POLICY": m.base / "policy", "BACKUP": m.base / "backup",
                 "KEY": m.cas / "recovery.key", "BROKEN": m.base / "broken"}
        target = ["--cluster", m.yaml] if words[0] in CLIENT_COMMANDS else ["--owner-key", m.cas / "owner.key"]
        if words[0] == "recover":
            target = ["--dir", m.cas]
        return run("avocado", *(names.get(word, word) for word in words), *target, "--timeout", 1 if code == UNAVAILABLE else 50)

    def try_all(self, moment):
        for words, codes in ROWS:
            if (code := codes[MOMENTS.index(moment)]) != "-":
                with self.subTest(moment=moment, command=" ".join(words)):
                    self.expect(self.give(words, int(code)), int(code))

    def test_at_the_wrong_moment(self):
        m = self.found("--flush-interval", 0, "--host-memory", "8M")
        (m.base / "broken").write_text("k\toverwritten\nno value\n")
        (m.base / "policy").write_text(re.sub(r"(?m)^durable:.*\n|^flush_interval:.*\n|^expire_while_off:.*\n", "",
                                              (m.cas / "policy.yaml").read_text()))
        (m.base / "programs").mkdir(0o755)
        for name in "avocado", "avocadod", "avocado-cas", "avocado-las", "avocado-hostd":
            shutil.copy(BUILD / name, m.base / "programs")
            with open(m.base / "programs" / name, "ab") as program:
                program.write(b"another release")

        survivors = [m.pid(1), m.pid(2)]
        kill_all(m.folder(3))
        self.becomes("degraded")
        self.try_all("degraded")
        self.assertEqual([m.pid(1), m.pid(2)], survivors)

        for node in 1, 2:
            kill_all(m.folder(node))
        m.start(1)
        self.eventually("it is declared lost", lambda: m.owner("member", "lost", 2).returncode == OK)
        self.eventually("node 1 has loaded its disk", lambda: re.search(rb"(?m)^1 .* returning ", m.owner("status").stdout))
        self.try_all("returning")
        m.start(2, 3)
        self.has_its_data()

        self.expect(m.owner("member", "add", 4, "--address", "127.0.0.1", "--port", m.ports[4]), OK)
        self.try_all("copying")
        self.expect(m.owner("member", "remove", 4), OK)

        self.expect(m.owner("upgrade", "--to", m.base / "programs", "--no-wait"), OK)
        self.try_all("upgrading")

        m.avocado("import", "-", stdin=b"".join(b"fill%d\t%s\n" % (i, b"v" * 8000) for i in range(1100)))
        self.eventually("it is full", lambda: b"MEMORY" in m.owner("status").stdout)
        self.try_all("full")
        self.has_its_data()

    def test_twice_at_once_and_interrupted(self):
        m = self.found()
        stops = at_once(*(lambda n=n: within(m.folder(n), "down") for n in (1, 2, 3)))
        self.assertEqual(sorted(done.returncode for done in stops), [OK, REFUSED, REFUSED])
        self.assertEqual(self.expect(m.avocado("get", "k"), OK).stdout, b"precious")
        for node in 1, 2, 3:
            self.expect(within(m.folder(node), "join", m.address), OK)
        self.has_its_data()

        kill_all(m.folder(3))  # The CAS has yet to notice.
        self.expect(within(m.folder(1), "down"), REFUSED)
        self.expect(within(m.folder(3), "join", m.address), OK)
        self.has_its_data()

        def restart():
            return run("avocado", "restart", "--owner-key", m.cas / "owner.key")

        self.assertIn(OK, [done.returncode for done in at_once(restart, restart)])
        self.has_its_data()

        with subprocess.Popen([BUILD / "avocado", "grow", "--host-memory", "2G", "--dir", m.cas], stdout=subprocess.DEVNULL) as grow:
            self.eventually("it has begun", lambda: m.state() != "whole" or grow.poll() is not None)
            grow.send_signal(signal.SIGKILL)
        self.becomes("whole")
        self.expect(m.owner("grow", "--host-memory", "2G"), OK, "2 GiB")
        self.has_its_data()

        self.expect(run("avocado", "join", m.address, "--invite", m.cas / "invite", "--dir", m.folder(4), "--port", m.ports[4]), OK)
        removals = at_once(*(lambda n=n: m.owner("member", "remove", n) for n in (1, 2)))
        self.assertEqual(sorted(done.returncode for done in removals), [OK, REFUSED])
        self.has_its_data()

        self.expect(within(m.cas, "down"), OK)
        self.expect(within(m.cas, "init", "--listen", m.address), OK)
        self.assertFalse((m.cas / "avocado-data").exists(), "it has founded a second cluster")
        self.has_its_data()

    def test_on_the_wrong_cluster(self):
        with Cluster(nodes=1) as here, Cluster(nodes=1) as meant:
            self.expect(here.avocado("put", "k", "precious"), OK)
            for line in "down", *ORDERS:
                with self.subTest(line):
                    self.expect(within(here.dir, *line.split(), AVOCADO_CLUSTER=meant.yaml), USAGE, "AVOCADO_CLUSTER", "--dir")
                    self.expect(within(here.dir, *line.split(), "--cluster", meant.yaml), USAGE)
            address = (here.dir / "cas/address").read_text().strip()
            self.expect(run("avocado", "member", "remove", 1, "--owner-key", meant.dir / "owner.key", "--cas", address,
                            "--ca", here.dir / "ca/ca.crt"), REFUSED)
            self.expect(run("avocado", "policy", "set", meant.dir / "policy.yaml", "--dir", here.dir), REFUSED)
            for line in "member list", "client list", "policy show", "invite list", "eviction", "put k other":
                self.expect(within(here.dir, *line.split(), AVOCADO_CLUSTER=meant.yaml), OK)
            # As after `rotate ca --now`, this client has another CA than its own cluster.
            outdated = here.base / "web/client.yaml"
            self.expect(within(here.dir, "client", "add", "web", "--all", "--out", outdated), OK)
            shutil.copy(meant.dir / "ca/ca.crt", outdated.with_name("ca.crt"))
            self.expect(within(here.dir, "eviction", "noeviction", AVOCADO_CLUSTER=outdated), OK)
            self.expect(within(here.dir, "down", "--dir", meant.dir, AVOCADO_CLUSTER=meant.yaml), OK)
            self.assertEqual(self.expect(here.avocado("get", "k"), OK).stdout, b"precious")

    def test_in_a_copy_of_the_folder(self):
        for user in {None, "nobody" if os.geteuid() == 0 else None}:  # Only root can look into the daemons.
            with Cluster("--durable", nodes=1, user=user) as c:
                def avocado(folder, line):
                    return run("avocado", *line.split(), "--dir", folder, user=c.user, programs=c.tools)

                self.expect(c.avocado("put", "k", "precious"), OK)
                pids, copy, linked, bare = processes(c.dir), c.base / "copy", c.base / "linked", c.base / "bare"
                for folder, flags in (copy, "-a"), (linked, "-al"), (bare, "-a"):
                    subprocess.run(["cp", flags, c.dir, folder], check=False)  # Temporary files may vanish meanwhile.
                shutil.rmtree(bare / "run")
                for folder in copy, linked, bare:
                    with self.subTest(user=user, folder=folder.name):
                        for line in "down", "down --accept-data-loss":
                            self.expect(avocado(folder, line), OK, "is a copy")
                        for line in *ORDERS, "put k other", "del --prefix k --yes":
                            self.expect(avocado(folder, line), REFUSED, "is a copy")
                        self.expect(avocado(folder, "status"), OK, "is a copy")
                self.assertEqual(processes(c.dir), pids)
                self.assertEqual(self.expect(c.avocado("get", "k"), OK).stdout, b"precious")

                self.expect(c.down(), OK)
                moved = c.dir.rename(c.base / "moved")
                try:
                    self.expect(avocado(moved, "up"), OK)
                finally:
                    moved.rename(c.dir)  # Its processes stay with a folder that is renamed.
                self.expect(c.down(), OK, "stopped 1 nodes")

    def test_no_output_replaces_a_key(self):
        with Cluster(nodes=1) as c:
            other, hidden, cas = c.base / "other", c.base / "secret.pem", (c.dir / "cas/address").read_text().strip()
            other.mkdir()
            for copy in other / "owner.key", hidden:
                shutil.copy(c.dir / "recovery.key", copy)
            (c.base / "link").symlink_to(c.dir / "cas/seal.key")
            for key in c.dir / "owner.key", c.dir / "recovery.pub", c.base / "link", hidden:
                before = key.read_bytes()
                for line in (f"avocado gateway --dir {c.dir} --ca-out", f"avocado verify {cas} --ca ca/ca.crt --ca-out",
                             f"avocado verify {cas} --ca ca/ca.crt --out", f"avocado login {cas} --out",
                             f"avocado client add web --all --dir {c.dir} --out", f"avocado backup --dir {c.dir} --force",
                             f"avocado attest make software:{c.dir}/sw/platform --collateral {c.base}/made --evidence",
                             f"avocado-gateway --cluster {c.yaml} --listen 127.0.0.1:0 --address-file",
                             "avocado-bench --json", "avocado-bench --csv", "avocado-bench --history", "avocado-backup --out",
                             "avocado-backup --report", "avocado-cas --ca-out", "avocado-cas --anchor"):
                    with self.subTest(line, key=key.name):
                        done = run(*line.split(), key)
                        self.assertNotEqual(done.returncode, OK)
                        self.assertIn(b"holds a key", done.stdout + done.stderr)
                        self.assertEqual(key.read_bytes(), before)
            las = run("avocado-las", "--socket", hidden, "--cas", cas, "--cas-ca", c.dir / "ca/ca.crt", "--name", "other",
                      "--evidence", f"software:{c.dir}/sw/platform")
            self.assertIn(b"cannot listen", las.stderr)
            self.expect(run("avocado", "rotate", "owner", "--owner-key", c.dir / "owner.key", "--out", other), USAGE, "another")
            for key in other / "owner.key", hidden:
                self.assertEqual(key.read_bytes(), (c.dir / "recovery.key").read_bytes())
            private, public = (c.dir / "owner.key").read_text(), (c.dir / "recovery.pub").read_text()
            for text in private, "a note\n" * 4000 + private, "Ada's key\n" + public, "PKCS11:object=owner":
                for encoding in "utf-8", "utf-8-sig", "utf-16", "utf-16-be", "utf-32":
                    with self.subTest(text[:12], encoding=encoding):
                        hidden.write_text(text, encoding)
                        self.expect(run("avocado", "backup", hidden, "--force", "--dir", c.dir), USAGE, "holds a key")
                        self.assertEqual(hidden.read_text(encoding), text)
            (c.base / "saved").write_text("a note", "utf-16")
            for _ in range(2):  # Other files are replaced.
                self.expect(run("avocado", "backup", c.base / "saved", "--force", "--dir", c.dir), OK)

    def test_the_table_has_every_command(self):
        commands = set(re.findall(r"(?m)^  ([a-z]+)  ", run("avocado", "--help").stdout.decode()))
        self.assertEqual(commands, {words[0] for words, _ in ROWS} | set(ELSEWHERE) | HARMLESS)
