# SPDX-License-Identifier: Apache-2.0
"""What an earlier release stored opens whole in this build."""

import json
import os
import signal

from cluster import OK, REFUSED, Cluster, run
from gateway import PATIENT_MS, Gateway
from releases import NEW, OLD, OldCluster, ReleaseCase, newest_level, version

# Every byte in keys and values, the longest of both, and an empty value.
RECORDS = {**{bytes([i]) + b"k": bytes(range(i)) for i in range(256)},
           b"\xff" * 1024: b"\r\n", b"long": bytes(range(256)) * 4096}


class Folder(ReleaseCase):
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


class Data(ReleaseCase):
    def write(self, c):
        """By the release, with every kind of write. Returns the records."""
        lines = (json.dumps({"key_hex": k.hex(), **({"value_hex": v.hex()} if v else {"value": ""})})
                 for k, v in RECORDS.items())
        self.expect(c.avocado("import", "-", stdin="\n".join(lines).encode(), programs=OLD), OK)
        for line in ("put lease held --ttl 1h", "incr count 7", "put doomed x"):
            self.expect(c.avocado(*line.split(), programs=OLD), OK)
        return {**RECORDS, b"lease": b"held", b"count": b"7", b"doomed": b"x"}

    def change(self, c, records):
        self.expect(c.avocado("txn", stdin=b"del doomed\nincr count 1\nput later y\n", programs=OLD), OK)
        return {k: v for k, v in records.items() if k != b"doomed"} | {b"count": b"8", b"later": b"y"}

    def expect_content(self, c, records):
        def field(row, name):
            return row[name].encode() if name in row else bytes.fromhex(row[name + "_hex"])

        rows = map(json.loads, self.expect(c.avocado("scan", "--values", "--json"), OK).stdout.splitlines()[:-1])
        found = {field(row, "key"): field(row, "value") for row in rows}
        self.assertEqual([key for key in {*found, *records} if found.get(key) != records.get(key)], [])
        self.assertTrue(0 < json.loads(c.avocado("stat", "lease", "--json").stdout)["ttl_ms"] <= 3600_000)

    def cut_power(self, c):
        pids = [c.supervisor_pid(), c.service_pid("cas"), c.service_pid("las"), *map(c.pid, (1, 2, 3))]
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        for pid in reversed(pids):  # The end of the supervisor would continue its stopped children.
            c.kill_pid(pid)

    def test_journals_after_a_stop_and_after_a_power_cut(self):
        for stop in (lambda c: self.expect(run("avocado", "down", "--dir", c.dir, programs=OLD), OK), self.cut_power):
            with OldCluster("--flush-interval", 0, "--workers", 2) as c:
                records = self.change(c, self.write(c))
                stop(c)
                c.programs = NEW
                self.expect(c.up(), OK)
                self.expect_content(c, records)
                self.expect(c.avocado("incr", "count"), OK, "9")
                self.eventually("all nodes run this build", lambda: c.versions() == [version(NEW)] * 3)

    def test_an_upgrade_replaces_the_default_interval_and_keeps_a_chosen_one(self):
        for options, interval_ms in (("--durable",), 0), (("--flush-interval", "500ms"), 500):
            with self.subTest(options), OldCluster(*options) as c:
                records = self.write(c)
                self.expect(c.upgrade("--to", NEW), OK)
                said = self.expect(run("avocado", "status", "--dir", c.dir), OK, f"flush interval of {interval_ms} ms")
                self.assertNotIn(b"NOT IN FORCE", said.stdout)
                self.expect_content(c, records)

    def test_a_container_of_the_release_comes_back_without_an_interval(self):
        with OldCluster("--durable", nodes=1) as c:
            records = self.write(c)
            self.expect(run("avocado", "down", "--dir", c.dir, programs=OLD), OK)
            c.programs = NEW
            self.expect(c.up(), OK)
            said = self.expect(run("avocado", "status", "--dir", c.dir), OK, "flush interval of 0 ms")
            self.assertNotIn(b"NOT IN FORCE", said.stdout)
            self.expect_content(c, records)

    def test_a_store_that_the_release_has_filled(self):
        with OldCluster("--durable", "--host-memory", "8M", "--workers", 2) as c:
            lines = b"".join(b"k%04d\t%s\n" % (i, b"v" * (1000 + i % 3 * 5500)) for i in range(2500))
            self.assertNotEqual(c.avocado("import", "--timeout", 20, "-", stdin=lines, programs=OLD).returncode, OK)
            self.expect(run("avocado", "down", "--dir", c.dir, programs=OLD), OK)
            c.programs = NEW
            self.expect(c.up(), OK)
            held = self.expect(c.avocado("scan", "--values", "--timeout", 60), OK).stdout.splitlines()
            self.assertGreater(len(held), 1000)
            self.assertTrue(set(held) <= set(lines.splitlines()))
            keys = [line[:5] for line in held]
            self.expect(c.avocado("txn", "--timeout", 60, stdin=b"".join(b"del %s\n" % k for k in keys[:50])), OK)

    def test_backups_and_an_export(self):
        with OldCluster(nodes=1) as old, Cluster(nodes=1) as new:
            full, since, own, export = (old.base / name for name in ("full", "since", "own", "export"))
            keys = ("--key", old.dir / "recovery.key", "--ca", old.dir / "ca/ca.crt")
            first = self.write(old)
            self.expect(old.avocado("backup", full, programs=OLD), OK)
            second = self.change(old, first)
            self.expect(old.avocado("backup", since, "--since", full, programs=OLD), OK)
            export.write_bytes(self.expect(old.avocado("export", programs=OLD), OK).stdout)
            # This build continues a series of backups that the release began.
            self.expect(old.avocado("put", "last", "z"), OK)
            self.expect(old.avocado("backup", own, "--since", since), OK, "records at one point in time")
            self.expect(run("avocado", "backup", "--verify", own, *keys, programs=OLD), OK)
            self.expect(run("avocado", "backup", "--verify", since, *keys), OK, "\ntaken at one point in time\n")
            for words, records in ((["restore", full, *keys], first), (["restore", since, *keys], second),
                                   (["restore", own, *keys], second | {b"last": b"z"}), (["import", export], second)):
                self.expect(new.avocado(*words), OK)
                self.expect_content(new, records)
                self.expect(new.avocado("del", "--key-hex", *(key.hex() for key in records)), OK)

    def test_the_users_of_a_gateway_and_a_login(self):
        with OldCluster("--redis", "any", nodes=1) as c:
            invite = run("avocado", "invite", "--dir", c.dir, programs=OLD).stdout.decode().strip()
            login = c.base / "client.yaml"
            self.expect(run("avocado", "login", (c.dir / "cas/address").read_text().strip(), "--invite", invite,
                            "--client", "web", "--out", login, programs=OLD), OK)
            hashed = run("avocado-gateway", "--hash-password", stdin=b"sesame", programs=OLD).stdout.decode().strip()
            with open(c.dir / "gateway.yaml", "a") as users:
                users.write(f"    timeout_ms: {PATIENT_MS}\n"
                            f"  - {{user: web, client: {login}, password_hash: '{hashed}', timeout_ms: {PATIENT_MS}}}\n")
            self.expect(c.avocado("put", "k", "kept", programs=OLD), OK)

            gateway = Gateway(c)
            gateway.words[gateway.words.index(gateway.users)] = c.dir / "gateway.yaml"
            with gateway, gateway.connect() as redis:
                self.assertEqual(redis("GET", "k"), b"kept")
                self.assertEqual(redis("AUTH", "web", "wrong").code, "WRONGPASS")
                self.assertEqual(redis.pipeline("AUTH web sesame", "GET k"), ["OK", b"kept"])
            self.expect(run("avocado", "--cluster", login, "renew"), OK)
            for programs in (NEW, OLD):
                self.expect(run("avocado", "--cluster", login, "get", "k", programs=programs), OK, "kept")
