# SPDX-License-Identifier: Apache-2.0
"""Large objects are whole or absent after restores and losses, and tools find and repair damage (KND-10, KND-12, KND-13)."""

import json
import os
import subprocess
import threading
import unittest

from cluster import BUILD, INTEGRITY, NOT_FOUND, OK, REFUSED, UNAVAILABLE, Case, Cluster, kill_all, run
from gateway import Error, Gateway
from test_backup import amend_policy
from world import digest

PAGES = b"\xff\xff\xfe\x00\x9d\x41\xc7\x1c\x20"  # The keys of the pages of database 0 begin so.


def elements(n, size=500):
    return [b"%05d" % i * (size // 5) for i in range(n)]


def page_keys(c, owner=b""):
    return c.avocado("scan", "--key-hex", "--prefix", (PAGES + owner).hex()).stdout.decode().split()


def names(report):
    return [entry["key"] for entry in report["broken"]]


class Tools(Case):
    def redis(self, c, *commands):
        """Runs them through a gateway that has cached no page, and that frees none afterwards."""
        with Gateway(c, timeout_ms=30000) as gateway, gateway.connect() as redis:
            replies = [redis(*command) for command in commands]
        self.assertEqual([reply for reply in replies if isinstance(reply, Error)], [])
        return replies

    def report(self, c, code, *words, **more):
        return json.loads(self.expect(c.avocado(*words, "--json", **more), code).stdout)

    def lose_a_page(self, c, owner):
        self.expect(c.avocado("del", "--key-hex", page_keys(c, owner)[0]), OK)

    def expect_list(self, c, key, wanted):
        self.assertTrue(self.expect(c.avocado("get", key), OK).stdout.split() == wanted, key)


class Damage(Tools):
    def test_a_broken_object_is_named_and_restored_and_displaces_no_backup(self):
        c = self.enterContext(Cluster("--workers", 2, nodes=1))
        good, later = c.base / "good", c.base / "later"
        lists = {"grown": elements(1), "large": elements(2000), "medium": elements(40), "whole": elements(40)}
        self.redis(c, *(("RPUSH", key, *values) for key, values in lists.items()))
        self.expect(c.avocado("backup", good), OK)
        before, broken = good.read_bytes(), ["grown", "large", "medium"]
        self.redis(c, *(("RPUSH", key, *elements(40)) for key in lists))
        self.expect(c.avocado("check", "--repair"), OK, "0 broken")
        for key in broken:
            self.lose_a_page(c, key.encode())

        self.assertEqual(names(self.report(c, INTEGRITY, "check")), broken)
        self.expect(c.avocado("check", "--prefix", "w"), OK, "0 broken")
        self.expect(c.avocado("get", "medium"), INTEGRITY, "broken")
        export = c.avocado("export")
        self.assertEqual((export.returncode, export.stderr.count(b"is broken")), (INTEGRITY, 3))
        self.assertEqual({line.split(b"\t")[0] for line in export.stdout.splitlines()[1:-1]}, {b"whole"})
        self.assertEqual(self.report(c, INTEGRITY, "backup", good, "--force")["file"], f"{good}.damaged")
        self.assertEqual(good.read_bytes(), before)
        for words in (["backup", later, "--since", good], ["backup", "--verify", later], ["restore", later]):
            self.assertEqual(names(self.report(c, INTEGRITY, *words)), broken)

        self.assertEqual(self.report(c, OK, "restore", good, "--existing", "keep")["repaired"], 3)
        for key, values in (lists | {"whole": 2 * elements(40)}).items():
            self.expect_list(c, key, values)

    def test_the_repair_frees_what_no_gateway_does(self):
        c = self.enterContext(Cluster(nodes=1))
        self.redis(c, *(("RPUSH", key, *elements(100)) for key in ("broken", "deleted", "whole")))
        wanted = page_keys(c, b"whole")
        self.expect(c.avocado("put", "--key-hex", wanted[0][:-16] + "00" * 8, "unreachable"), OK)
        self.expect(c.avocado("del", "deleted"), OK)
        self.assertEqual(self.report(c, OK, "check")["unused_pages"], len(wanted) + 1)
        self.assertEqual(c.avocado("export").stdout.count(b"\tpage="), 2 * len(wanted))
        self.lose_a_page(c, b"broken")
        self.assertEqual(self.report(c, OK, "check", "--repair")["removed"], 1)
        self.expect(c.avocado("get", "broken"), NOT_FOUND)
        self.expect_list(c, "whole", elements(100))
        self.eventually("no page or marker is left over", lambda: c.shards(1)[0]["store"]["internal_keys"] == len(wanted))

    def test_rights_by_prefix_suffice(self):
        c = self.enterContext(Cluster(nodes=1))

        def client(name, rights):
            yaml = c.base / name / "client.yaml"
            self.expect(run("avocado", "client", "--dir", c.dir, "add", name, rights, "--out", yaml), OK)
            return lambda *words, **more: run("avocado", "--cluster", yaml, *words, **more)

        team, loader = client("team", "read,write,scan:a/"), client("loader", "write:a/")
        self.redis(c, ("RPUSH", "a/list", *elements(1200)))
        export = self.expect(team("export", "--prefix", "a/"), OK).stdout
        self.lose_a_page(c, b"a/list")
        self.expect(team("check"), REFUSED)
        self.expect(team("check", "--repair", "--prefix", "a/"), OK, "removed 1 broken")
        self.expect(loader("import", "-", stdin=b"a/string\tv\n"), OK)
        self.expect(loader("import", "-", stdin=export), REFUSED, "a/list", "read")
        self.assertEqual(page_keys(c), [])
        self.expect(team("import", "-", stdin=export), OK)
        self.expect_list(c, "a/list", elements(1200))

    def test_scheduled_backups_keep_the_last_good_one(self):
        c = self.enterContext(Cluster(nodes=1))
        folder = c.base / "kept"

        def take():
            return run("avocado", "backup", "--scheduled", c.dir).returncode

        self.redis(c, ("RPUSH", "list", *elements(40)))
        self.eventually("the policy is taken",
                        lambda: amend_policy(c, f"backup: {{every: 1h, keep: 1, folder: {folder}}}").returncode == OK)
        self.eventually("a good backup", lambda: take() == OK)
        self.lose_a_page(c, b"list")
        self.eventually("a damaged one", lambda: take() == INTEGRITY)
        self.expect(run("avocado", "status", "--dir", c.dir), OK, "BROKEN OBJECTS")
        good, damaged = sorted(os.listdir(folder))
        self.assertTrue(damaged.endswith(".damaged"))
        self.expect(c.avocado("restore", folder / good), OK, "1 broken objects were replaced")
        self.eventually("a good one again", lambda: take() == OK)
        self.assertNotIn(b"BROKEN", run("avocado", "status", "--dir", c.dir).stdout)

    def test_an_attested_backup_names_no_broken_key_to_its_host(self):
        def take():
            done = run("avocado", "backup", "--scheduled", c.dir)
            self.assertNotIn(b"customers", done.stdout + done.stderr)
            return done.returncode

        c = self.enterContext(Cluster(nodes=1))
        self.redis(c, ("RPUSH", "customers", *elements(40)))
        self.lose_a_page(c, b"customers")
        rules = {"version": 1, "software": {"mrenclave": [digest(BUILD / "avocado-backup")]}}
        policy = (c.dir / "policy.yaml").read_text().replace("policy: 1\n", "policy: 2\n").replace(
            "\nroles:\n", f"\nroles:\n  - role: backup\n    evidence: |\n      {json.dumps(rules)}\n")
        (c.base / "next.yaml").write_text(policy + "backup: {every: 1h, folder: kept}\n")
        self.expect(run("avocado", "policy", "set", c.base / "next.yaml", "--new-evidence", "software", "--dir", c.dir), OK)
        self.eventually("a damaged backup", lambda: take() == INTEGRITY)
        self.expect(run("avocado", "status", "--dir", c.dir), OK, "BROKEN OBJECTS")
        self.assertEqual({file.suffix for file in (c.dir / "kept").iterdir()} - {".partial"}, {".damaged"})

    def test_writers_cause_no_false_alarm(self):
        c = self.enterContext(Cluster("--workers", 2, nodes=1))
        redis = self.enterContext(self.enterContext(Gateway(c, timeout_ms=30000)).connect())
        stop, replies = threading.Event(), []

        def write():
            while not stop.is_set():
                replies.extend(redis.pipeline(*["LMOVE queue queue LEFT RIGHT"] * 20, "COPY queue copy REPLACE"))

        redis("RPUSH", "queue", *elements(500))
        writer = threading.Thread(target=write)
        writer.start()
        try:
            for _ in range(5):
                self.expect(c.avocado("check", "--repair"), OK, "; 0 broken")
                self.assertEqual(sorted(self.expect(c.avocado("get", "queue"), OK).stdout.split()), elements(500))
        finally:
            stop.set()
            writer.join()
        self.assertEqual([reply for reply in replies if isinstance(reply, Error)], [])


class Losses(Tools):
    def test_an_accepted_loss_leaves_no_unreadable_object(self):
        c = self.enterContext(Cluster("--groups", 16, nodes=5, restart=True))
        keys = [f"list{i}" for i in range(16)]
        self.redis(c, *(("RPUSH", key, *elements(200)) for key in keys))
        self.expect(c.avocado("backup", c.base / "backup"), OK)
        for action in (c.pause, c.kill):
            for node in (1, 2, 3, 4):
                action(node)
        self.eventually("it is noticed", lambda: (c.members() or {}).get("health") == "majority_lost")
        removed = names(json.loads(self.expect(c.member("accept-loss", "--json"), OK).stdout))
        self.assertTrue(removed and set(removed) <= set(keys))
        self.assertEqual((c.avocado("scan").stdout, page_keys(c)), (b"", []))
        self.expect(c.avocado("restore", c.base / "backup", "--existing", "keep"), OK)
        self.assertTrue(self.redis(c, *(("LRANGE", key, 0, -1) for key in keys)) == [elements(200)] * len(keys))

    def test_an_import_survives_a_power_cut(self):
        """DUR-22"""
        c = self.enterContext(Cluster("--durable", "--workers", 2, nodes=1, restart=True))
        strings = b"".join(b"key%d\tvalue\n" % i for i in range(100))
        self.redis(c, ("RPUSH", "large", *elements(2000)), ("RPUSH", "medium", *elements(40)))
        objects = c.avocado("export").stdout
        self.expect(c.avocado("del", "large", "medium"), OK)
        for file in (objects, strings):
            self.expect(c.avocado("import", "-", stdin=file), OK)
        kill_all(c.dir)
        self.expect(c.up(), OK)
        for file in (objects, strings):
            self.expect(c.avocado("check", "-", stdin=file), OK, "0 missing, 0 different")

    @unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "it waits for a full store: AVOCADO_LONG=1 runs it")
    def test_an_import_that_cannot_complete_an_object_leaves_nothing_of_it(self):
        c = self.enterContext(Cluster(nodes=1))
        self.redis(c, ("RPUSH", "list", *elements(3000, 4000)))  # It also exceeds what tools keep in memory.
        export = c.avocado("export").stdout
        small = self.enterContext(Cluster("--host-memory", "8M", nodes=1))
        self.expect(small.avocado("put", "list", "before"), OK)
        self.expect(small.avocado("import", "-", stdin=export), UNAVAILABLE, "key 'list'", "memory")
        some_lines = b"".join(export.splitlines(keepends=True)[1:20])
        self.assertEqual(names(self.report(small, INTEGRITY, "import", "--format", "export", "-", stdin=some_lines)), ["list"])
        self.assertEqual((small.avocado("get", "list").stdout, page_keys(small)), (b"before", []))


class Views(Tools):
    def test_files_hold_no_removed_element_and_increments_stay_small(self):
        c = self.enterContext(Cluster(nodes=1))
        self.redis(c, ("HSET", "hash", "SECRET-NAME", "SECRET-VALUE", *elements(2000)))
        whole = self.report(c, OK, "backup", c.base / "full")
        self.redis(c, ("HDEL", "hash", "SECRET-NAME"))
        stored = ("scan", "--key-hex", "--values", "--raw", "--prefix", PAGES.hex())
        self.assertIn(b"SECRET", c.avocado(*stored).stdout)
        export = c.avocado("export").stdout
        self.assertNotIn(b"SECRET", export)
        self.expect(c.avocado("check", "-", stdin=export), OK)
        self.assertLess(self.report(c, OK, "backup", c.base / "next", "--since", c.base / "full")["bytes"], whole["bytes"] / 20)
        self.expect(c.avocado("restore", c.base / "next", "--existing", "replace"), OK)
        self.expect(c.avocado("check", "--repair"), OK)
        self.assertNotIn(b"SECRET", c.avocado(*stored).stdout)

    def test_large_values_and_long_keys_pass_through_files_and_repairs(self):
        c = self.enterContext(Cluster("--value-max", "64k", nodes=1))
        large, keys = b"0123456789" * 20_000, ["", "k" * 1010, "k" * 1011, "k" * 5000]
        self.redis(c, ("SET", "string", large), ("SET", "s" * 2000, large), *(("RPUSH", key, large, *elements(40)) for key in keys))
        self.expect(c.avocado("backup", c.base / "backup"), OK)
        export = self.expect(c.avocado("export"), OK).stdout
        for words in (["restore", c.base / "backup", "--existing", "replace"], ["import", "-"]):
            self.expect(c.avocado(*words, stdin=export), OK)
            report = self.report(c, OK, "check", "--repair")
            self.assertEqual(report["freed_pages"], report["pages"])
            for key in keys:
                self.expect_list(c, key, [large, *elements(40)])
            for key in ("string", "s" * 2000):
                self.assertTrue(c.avocado("get", key).stdout == large)
                self.assertEqual(self.report(c, OK, "stat", key)["bytes"], len(large))
        self.lose_a_page(c, b"ss")
        self.assertEqual(names(self.report(c, INTEGRITY, "check")), ["s" * 2000])

    def test_get_stat_status_and_top_show_what_the_user_has_stored(self):
        c = self.enterContext(Cluster(nodes=1))
        self.redis(c, ("SELECT", 3), ("HSET", "hash", "a\tb", b"\xff\x1b"), ("SADD", "set", "m"), ("SET", "string", "v"),
                   ("ZADD", "zset", "inf", "b", 1.5, "a"), ("XADD", "stream", "5-1", "f", "v"), ("RPUSH", "list", *elements(1000)))
        for key, text, listed in (
                ("hash", b"a\\tb\t\\xff\\x1b\n", [{"field": "a\tb", "value_hex": "ff1b"}]), ("set", b"m\n", [{"member": "m"}]),
                ("zset", b"a\t1.5\nb\tinf\n", [{"member": "a", "score": "1.5"}, {"member": "b", "score": "inf"}]),
                ("stream", b"5-1\tf\tv\n", [{"id": "5-1", "fields": [{"field": "f", "value": "v"}]}]), ("string", b"v", None)):
            self.assertEqual(c.avocado("get", "--db", 3, key).stdout, text)
            found = self.report(c, OK, "get", "--db", 3, key)
            self.assertEqual((found["key"], found["db"], found.get("elements")), (key, 3, listed))
        self.expect(c.avocado("get", "list"), NOT_FOUND)
        stat, largest = self.report(c, OK, "stat", "--db", 3, "list"), self.report(c, OK, "check")["largest"][0]
        self.assertEqual((stat["kind"], stat["elements"], largest["key"], largest["db"]), ("list", 1000, "list", 3))
        for report in (stat, largest):
            self.assertAlmostEqual(report["bytes"], 500_000, delta=25_000)
        self.eventually("status counts six keys", lambda: c.status()[1]["nodes"][0]["keys"] == 6)

        top = self.enterContext(subprocess.Popen([BUILD / "avocado", "top", "--dir", c.dir, "--keys", "--json", "--count", "0"],
                                                 stdout=subprocess.PIPE))
        self.addCleanup(top.kill)

        def view_with_hot_keys():
            c.avocado("get", "--db", 3, "list")
            view = json.loads(top.stdout.readline())
            return view["hot_keys"] and view

        view = self.eventually("a key is hot", view_with_hot_keys)
        self.assertEqual((view["keys"], [(key["db"], key["key"]) for key in view["hot_keys"]]), (6, [(3, "list")]))
