# SPDX-License-Identifier: Apache-2.0
"""avocado backup and restore."""

import json
import os
import re
import resource
import signal
import subprocess
import tempfile
from pathlib import Path

from cluster import BUILD, HANG_S, INTEGRITY, OK, REFUSED, UNAVAILABLE, USAGE, Case, Cluster, ClusterCase, Machines, run

CHUNK = (64 << 10) + 16
HARD = {bytes([i]) + b"k": bytes(range(i)) for i in range(256)}
HARD.update({b"\xff" * 1024: b"\r\n", b"long": bytes(range(256)) * 4096})


def load(c, records):
    lines = [json.dumps({"key_hex": k.hex(), **({"value_hex": v.hex()} if v else {"value": ""})})
             for k, v in records.items()]
    c.avocado("import", "-", stdin="\n".join(lines).encode()).check_returncode()


def content(c):
    def field(row, name):
        return row[name].encode() if name in row else bytes.fromhex(row[name + "_hex"])

    done = c.avocado("scan", "--values", "--json")
    done.check_returncode()
    return {field(r, "key"): field(r, "value") for r in map(json.loads, done.stdout.splitlines()[:-1])}


def has_open(pid, folder, *suffixes):
    paths = map(os.path.realpath, Path(f"/proc/{pid}/fd").iterdir())
    return any(path.startswith(f"{folder.resolve()}/") and path.endswith(suffixes) for path in paths)


def amend_policy(c, lines):
    text = re.sub(r"^policy: (\d+)", lambda m: f"policy: {int(m[1]) + 1}", (c.dir / "policy.yaml").read_text(), flags=re.M)
    (c.base / "next.yaml").write_text(f"{text}{lines}\n")
    return run("avocado", "policy", "set", c.base / "next.yaml", "--dir", c.dir)


def take_scheduled(case, folder):
    """Waits for its turn, because the supervisor may be taking a backup too."""
    def attempt():
        done = run("avocado", "backup", "--scheduled", folder)
        return b"under way" not in done.stderr and done

    return case.eventually("its turn", attempt)


class Backups(ClusterCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp(dir=self.cluster.base))
        self.file = self.folder / "full"
        self.key = self.cluster.dir / "recovery.key"
        self.clear()

    def ok(self, *words, **more):
        return self.expect(self.cluster.avocado(*words, **more), OK)

    def clear(self):
        self.ok("del", "--prefix", "", "--yes")

    def test_every_byte_comes_back_in_another_cluster(self):
        load(self.cluster, HARD)
        sealed = self.ok("backup", "-", "--json").stdout
        self.assertNotIn(bytes(range(32)), sealed)
        self.expect(run("avocado", "backup", "--verify", "-", "--key", self.key, stdin=sealed), OK, "258 records")
        with Cluster("--workers", 2, nodes=1) as other:
            restore = ("restore", "-", "--key", self.key)
            self.expect(other.avocado("restore", "-", stdin=sealed), REFUSED, "not sealed for this key")
            self.expect(other.avocado(*restore, "--ca", other.dir / "ca/ca.crt", stdin=sealed), REFUSED, "not signed")
            self.expect(other.avocado(*restore, stdin=sealed), REFUSED, "not signed by a client of this cluster", "--ca")
            self.file.write_bytes(sealed)
            self.expect(other.avocado("backup", self.folder / "next", "--since", self.file, "--key", self.key), REFUSED, "another cluster")
            self.assertEqual(content(other), {})
            self.expect(other.avocado(*restore, "--any-signer", stdin=sealed), OK, "not proven")
            self.assertEqual(content(other), HARD)
            again = other.avocado(*restore, "--json", "--ca", self.cluster.dir / "ca/ca.crt", stdin=sealed)
            self.assertEqual([json.loads(again.stdout)[k] for k in ("origin_proven", "written")], [True, 0])

    def test_the_rules_for_keys_that_exist(self):
        c = self.cluster
        self.ok("mput", "a/1", "old", "a/2", "old", "b", "old")
        self.ok("backup", self.file)
        self.clear()
        self.ok("mput", "a/1", "new", "c", "new")
        self.expect(c.avocado("restore", self.file), REFUSED, "'a/1'", "nothing was written")
        self.ok("restore", self.file, "--prefix", "b")
        self.assertEqual(content(c), {b"a/1": b"new", b"b": b"old", b"c": b"new"})
        self.ok("restore", self.file, "--existing", "keep")
        self.assertEqual(content(c), {b"a/1": b"new", b"a/2": b"old", b"b": b"old", b"c": b"new"})
        self.ok("restore", self.file, "--existing", "replace")
        self.assertEqual(content(c), {b"a/1": b"old", b"a/2": b"old", b"b": b"old", b"c": b"new"})

    def test_increments_carry_changes_and_deletions(self):
        c, one, two = self.cluster, self.folder / "one", self.folder / "two"
        load(c, HARD)
        self.ok("backup", self.file)
        self.ok("del", "ak", "bk", b"\xff" * 1024)
        self.ok("mput", "ck", "changed", "new", "1")
        self.ok("backup", one, "--since", self.file)
        self.ok("mput", "ak", "back", "new", "2")
        self.ok("backup", two, "--since", one)
        self.assertLess(two.stat().st_size, 2000)
        self.expect(c.avocado("backup", self.file, "--since", two, "--force"), USAGE, "would add to")
        wanted = content(c)
        self.clear()
        self.file.rename(self.folder / "renamed")
        self.ok("restore", two)
        self.assertEqual(content(c), wanted)
        one.unlink()
        self.expect(c.avocado("restore", two), USAGE, "is incremental")

    def test_a_damaged_backup_writes_nothing(self):
        load(self.cluster, HARD)
        good, other = self.ok("backup", "-").stdout, self.ok("backup", "-").stdout
        self.clear()
        start = 52 + int.from_bytes(good[50:52], "little")
        a, b, c = (start + i * CHUNK for i in (1, 2, 3))
        bad = [good[:n] for n in (30, start, b, len(good) - 1)]
        bad += [good[:i] + bytes([good[i] ^ 1]) + good[i + 1:] for i in (60, 230, start - 1, b, len(good) - 1)]
        bad += [good[:a] + good[b:c] + good[a:b] + good[c:], good[:a] + good[b:], good[:b] + other[b:], good + b"\n"]
        for sealed in bad:
            self.file.write_bytes(sealed)
            self.expect(self.cluster.avocado("backup", "--verify", self.file), INTEGRITY, "damaged")
            self.expect(self.cluster.avocado("restore", self.file), INTEGRITY, "nothing was written")
        for text in (b"", b"a\t1\n"):
            self.expect(self.cluster.avocado("restore", "-", stdin=text), USAGE, "not a backup")
        self.assertEqual(content(self.cluster), {})

    def test_a_full_disk_leaves_the_former_backup(self):
        self.ok("backup", self.file)
        former = self.file.read_bytes()
        load(self.cluster, HARD)
        self.expect(self.cluster.avocado("backup", self.file), USAGE, "exists")
        self.expect(self.cluster.avocado("backup", "/dev/full"), UNAVAILABLE, "No space left")
        done = subprocess.run([BUILD / "avocado", "--cluster", self.cluster.yaml, "backup", self.file, "--force"],
                              capture_output=True,
                              preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (200000, 200000)))
        self.expect(done, UNAVAILABLE, "no backup was made")
        self.assertEqual((os.listdir(self.folder), self.file.read_bytes()), (["full"], former))

    def test_a_backup_that_is_stopped_leaves_nothing(self):
        load(self.cluster, {b"k%d" % i: b"v" for i in range(30000)})
        for number in signal.SIGTERM, signal.SIGKILL:
            with self.cluster.start("backup", self.file, "--rate", 1000) as job:
                self.eventually("it writes", lambda: has_open(job.pid, self.folder, ".partial", " (deleted)"))
                self.expect(self.cluster.avocado("backup", self.file), UNAVAILABLE, "another backup is writing it")
                job.send_signal(number)
            self.assertEqual((job.returncode, os.listdir(self.folder)), (-number, []))

    def test_a_rehearsal_leaves_the_cluster_alone(self):
        load(self.cluster, HARD)
        self.ok("backup", self.folder / "avocado-0-0-20300101T000000Z.backup")
        self.clear()
        self.expect(self.cluster.avocado("restore", "--rehearse", self.folder), OK, "258 records restored", "found equal", "age: ")
        self.assertEqual(content(self.cluster), {})

    def test_an_emptied_backup_is_not_chosen_over_a_full_one(self):
        def take(series, day, *options):
            name = f"avocado-{series}-203001{day:02}T000000Z.backup"
            self.ok("backup", self.folder / name, *options)
            return name

        def refuses(fuller, *options):
            self.expect(self.cluster.avocado("restore", self.folder, *options), USAGE, f"{self.folder}/{fuller}", "nothing was written")

        rewind = ("--prefix", "a:", "--to", "now", "--yes")
        take("0-0", 1)
        self.ok("restore", self.folder)  # No backup is fuller.
        self.ok("mput", "a:1", "v", "b", "v")
        small = take("0-0", 2)
        self.clear()
        empty = [take("0-0", day) for day in range(3, 8)]
        self.ok("put", "a:2", "written since")
        refuses(small)
        refuses(small, *rewind)
        self.ok("restore", self.folder / empty[-1])

        self.ok("put", "large", "v" * 20000)
        large = take("0-0", 8)
        self.ok("del", "large")
        take("1-0", 9, "--prefix", "other")
        take("0-1", 10)  # After a loss, applications have written a little.
        refuses(large)
        self.ok("restore", self.folder, *rewind)  # This prefix has lost nothing.
        self.ok("restore", self.folder / large)
        newest = take("0-1", 11)
        take("0-1", 12, "--prefix", "a:")
        self.expect(self.cluster.avocado("restore", self.folder), OK, f"the backup is {newest}")

    def test_a_restore_may_be_started_twice(self):
        records = {b"k%d" % i: b"%d" % i for i in range(5000)}
        load(self.cluster, records)
        self.ok("backup", self.file)
        self.clear()
        for process in [self.cluster.start("restore", self.file) for _ in range(2)]:
            self.assertEqual((process.communicate()[1], process.returncode), (b"", OK))
        self.assertEqual(content(self.cluster), records)

    def test_keys_keep_their_time_to_live(self):
        self.ok("import", "-", stdin=b"#avocado export 1\nlong\tx\tttl_ms=900000\nshort\tx\tttl_ms=1000\n#end 2\n")
        sealed = self.ok("backup", "-").stdout
        self.eventually("one expires", lambda: b"short" not in content(self.cluster))
        files = [("import", self.ok(*words).stdout) for words in (["export"], ["scan", "--values", "--json"])]
        for command, file in [*files, ("restore", sealed)]:
            self.clear()
            self.ok(command, "-", stdin=file)
            left = json.loads(self.ok("scan", "--values", "--json").stdout.splitlines()[0])["ttl_ms"]
            self.assertTrue(0 < left <= 900000, left)
        self.eventually("it is left out", lambda: b"1 had expired" in self.ok("restore", "-", stdin=sealed).stdout
                        or b"1 records" in self.ok("backup", "--verify", "-", stdin=sealed).stdout)

    def test_every_recipient_opens_it(self):
        rsa, both = self.folder / "rsa", self.folder / "both"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-noenc", "-subj", "/CN=Bo",
                        "-keyout", rsa, "-out", both], check=True, capture_output=True)
        both.write_bytes(both.read_bytes() + (self.cluster.dir / "recovery.pub").read_bytes())
        self.ok("backup", self.file, "--to", both)
        for key in (rsa, self.key):
            self.ok("backup", "--verify", self.file, "--key", key)
        self.expect(self.cluster.avocado("backup", "-", "--to", rsa), USAGE, "public")


class Durable(Case):
    def test_a_restart_from_disk_lengthens_no_time_to_live(self):
        """SNAP-7. The timers of such a node are ahead of its clock (DUR-21)."""
        with Cluster("--durable", nodes=1) as c:
            def left_ms():
                return json.loads(self.expect(c.avocado("scan", "--values", "--json"), OK).stdout.splitlines()[0])["ttl_ms"]

            self.expect(c.avocado("import", "-", stdin=b"#avocado export 1\nk\tv\tttl_ms=900000\n#end 1\n"), OK)
            self.eventually("time passes", lambda: left_ms() < 897_000)
            c.down()
            self.expect(c.up(), OK)
            before = left_ms()
            self.expect(c.avocado("restore", "-", "--existing", "replace", stdin=c.avocado("backup", "-").stdout), OK)
            self.assertLess(left_ms(), before + 1000)


class Pause(Case):
    def test_the_printed_steps_restore_beside_another_login(self):
        with Machines() as m:
            def shell(line):
                return subprocess.run(["sh", "-ec", line], cwd=m.cas, capture_output=True, timeout=HANG_S,
                                      env={**os.environ, "PATH": f"{BUILD}:{os.environ['PATH']}"})

            self.expect(m.start_cas(), OK)
            for done in m.joins.map(m.join, (1, 2, 3)):
                self.expect(done, OK)
            self.expect(shell("avocado client add app --all --out client.yaml; avocado put key value; avocado backup BACKUP; avocado del key"), OK)
            steps = re.findall(r"(?m)^  (avocado .*)", self.expect(shell("avocado client pause"), OK).stdout.decode())
            invited = "avocado invite --client owner | avocado login --invite -"
            self.expect(shell(invited), USAGE, "the invite for owner was revoked", "--out")
            self.assertNotIn(b"owner", self.expect(shell("avocado invite list"), OK).stdout)
            self.expect(shell(f"{steps[0]}; {steps[0]}; {invited} --out owner/client.yaml"), OK, "already a login of owner")
            self.assertNotIn(b"owner", self.expect(shell("avocado invite list"), OK).stdout)
            self.expect(shell("\n".join(steps)), OK)
            self.eventually("the key is back", lambda: shell("avocado get key").stdout == b"value")


class Schedule(Case):
    def test_the_cluster_takes_backups_and_keeps_those_from_before_a_loss(self):
        with Cluster(nodes=1) as c:
            folder, sent = c.base / "kept", c.base / "sent"
            log = c.dir / "log/backup.log"

            def attempt():
                return take_scheduled(self, c.dir)

            def take():
                return attempt().returncode == OK

            self.expect(c.avocado("put", "k", "v"), OK)
            self.expect(amend_policy(c, "backup: {every: 1h}"), REFUSED, "folder, s3 and command")
            rules = f"backup:\n  every: 1h\n  keep: 1\n  folder: {folder}\n  command: cat > {sent}/$AVOCADO_BACKUP"
            self.eventually("the policy is taken", lambda: amend_policy(c, rules).returncode == OK)
            self.eventually("the supervisor tries", lambda: log.exists() and "backup command" in log.read_text(), 60)
            sent.mkdir()
            self.assertIn("has not agreed", log.read_text())
            (c.dir / "backup-command").write_text(f"cat > {sent}/\n")
            self.assertRegex(attempt().stderr, b"has not agreed.*another command")
            sent.rmdir()  # It is empty.
            (c.dir / "backup-command").write_text(f"cat > {sent}/$AVOCADO_BACKUP\n")
            self.assertIn(b"command ended", attempt().stderr)
            self.expect(run("avocado", "status", "--dir", c.dir), OK, "BACKUP OVERDUE")
            sent.mkdir()
            self.assertEqual([take(), take(), take()], [True] * 3)
            self.assertGreaterEqual(len(os.listdir(sent)), 3, "each has a name of its own")
            newest = max(os.listdir(sent))
            self.assertEqual(os.listdir(folder), [newest])
            c.down()
            self.expect(c.up(), OK)
            self.assertIs(c.status()[1]["cas"]["health"]["backup_overdue"], False)
            self.assertTrue(take())
            self.assertEqual((folder / newest).read_bytes(), (sent / newest).read_bytes())
            self.expect(c.avocado("restore", folder / newest), OK, "client backup", "\ntaken at one point in time")
            self.assertEqual(content(c), {b"k": b"v"})
