# SPDX-License-Identifier: Apache-2.0
"""Files of records: what leaves the store comes back, and what people save is read right or refused
before anything is written."""

import contextlib
import csv
import io
import json
import re
import shutil
import signal
import subprocess
import tempfile
import threading
import time
import unittest
from pathlib import Path

import migration
from cluster import BUILD, HANG_S, NOT_FOUND, OK, REFUSED, USAGE, Case, Cluster, ClusterCase, on_terminal, run
from gateway import Gateway

# Any bytes at all: ends of lines, tabs, zero bytes, nothing, what is no UTF-8, orders to a terminal.
HARD = {b"plain": b"text", b"a\tb": b"c", b"address": b"Main St 1\nadmin\troot", b"cr": b"5\r",
        b"empty": b"", b"\0zero": b"\0\0", b"\xff\xfe": b"\xef\xbb\xbf", b"\\n": b"\\x00\\",
        "ü".encode(): b"\x1b[2J\xc2\x9b", b"#end 1": b'{"a": 1}', b"=A1": b'"x", @y'}
FORMATS = (["export"], ["export", "--rdb"], ["export", "--rdb-for", "redis-7.0"], ["scan", "--values", "--escape", "--prefix", "s:"])
PAGED = [b"%04d" % i * 50 for i in range(600)]
LIBRARY = "#!lua name=lib\nredis.register_function('seven', function() return 7 end)"


def padding(prefix, n):
    return b"".join(b"%s%06d\t%0700d\n" % (prefix, i, 0) for i in range(n))


class Import(ClusterCase):
    def setUp(self):
        self.expect(self.cluster.avocado("del", "--prefix", "", "--yes"), OK)

    def content(self):
        """Every key with its value, in hexadecimal, by a way that involves no file."""
        keys = self.cluster.avocado("scan", "--key-hex").stdout.decode().split()
        return {bytes.fromhex(k): self.cluster.avocado("get", "--key-hex", k).stdout for k in keys}

    def fill(self):
        for key, value in HARD.items():
            self.expect(self.cluster.avocado("put", "--key-hex", key.hex(), "-", stdin=value), OK)

    def test_every_byte_comes_back(self):
        c = self.cluster
        self.fill()
        for words in (["export"], ["scan", "--values", "--escape"], ["scan", "--values", "--json"]):
            file = self.expect(c.avocado(*words), OK).stdout
            self.expect(c.avocado("check", "-", stdin=file), OK)
            self.expect(c.avocado("del", "--prefix", "", "--yes"), OK)
            self.expect(c.avocado("import", "-", stdin=file), OK)
            self.assertEqual(self.content(), HARD)
            # Half of it is no backup, and says so before it changes anything.
            self.expect(c.avocado("del", "--prefix", "", "--yes"), OK)
            lines = file.splitlines(keepends=True)
            half = b"".join(lines[:5] + lines[-1:])
            self.expect(c.avocado("import", "-", stdin=half), USAGE, "missing", "nothing was written")
            self.assertEqual(self.content(), {})
            self.fill()

    def test_plain_lines_say_what_they_cannot_carry(self):
        c = self.cluster
        self.expect(c.avocado("mput", "a", "1", "b", "two words"), OK)
        plain = self.expect(c.avocado("scan", "--values"), OK)
        self.assertEqual((plain.stdout, plain.stderr), (b"a\t1\nb\ttwo words\n", b""))
        self.expect(c.avocado("put", "c", "1\n2"), OK)
        refused = self.expect(c.avocado("scan", "--values"), USAGE, "ambiguous", "'c'", "--escape")
        self.expect(c.avocado("import", "-", stdin=refused.stdout), USAGE, "nothing was written")
        self.expect(c.avocado("scan", "--values", "--raw"), OK, "a\t1\nb\ttwo words\nc\t1\n2\n")

    def test_json_names_the_lines_that_were_skipped(self):
        done = self.expect(self.cluster.avocado("import", "-", "--json", stdin=b"key,value\na,1\n"), OK)
        self.assertEqual(json.loads(done.stdout)["notes"], ["standard input, line 1: skipped as the header"])

    @unittest.skipUnless(shutil.which("redis-cli"), "needs redis-cli")
    def test_the_advice_for_redis_commands_loads_them(self):
        c, commands = self.cluster, b'SET a "1,2"\nSET b 3,4\n'
        self.expect(c.avocado("import", "-", stdin=commands), USAGE, "redis-cli --pipe")
        with Gateway(c) as gateway:
            subprocess.run(["redis-cli", "-p", str(gateway.port), "--pipe"], input=commands, check=True, capture_output=True)
        self.assertEqual(self.content(), {b"a": b"1,2", b"b": b"3,4"})

    def test_nothing_is_written_of_a_file_with_a_fault(self):
        c = self.cluster
        with tempfile.TemporaryDirectory() as d:
            for name, text, cause in (
                ("late.tsv", b"a\t1\n" * 2000 + b"bad\n", "late.tsv, line 2001: no tab"),
                ("column.txt", b"#avocado export 1\na\t1\tx\n#end 1\n", "line 2: a second tab"),
                ("title.csv", b"Exported 2026-05-01\nid,name\n", "title.csv, line 1: this is no record"),
                ("big.tsv", b"a\t1\nb\t" + b"x" * ((1 << 20) + 1), "line 2: the value has 1048577 bytes, "
                 "and this cluster takes at most 1048576"),
            ):
                file = Path(d) / name
                file.write_bytes(text)
                self.expect(c.avocado("import", file), USAGE, cause, "nothing was written")
                self.expect(c.avocado("import", "-", stdin=text), USAGE, "standard input, line")
        self.assertEqual(self.content(), {})

    def test_the_end_of_a_long_pipe_is_validated_before_any_write(self):
        c, rows = self.cluster, b"key,value,note\n" + b"".join(b"k%d,1,%s\n" % (i, b"x" * (1 << 20)) for i in range(270))
        self.expect(c.avocado("import", "-", "--columns", "1,2", stdin=rows + b"Total,270,\n"), USAGE, "line 272", "totals")
        self.assertEqual(self.content(), {})
        self.expect(c.avocado("import", "-", "--columns", "1,2", stdin=rows), OK, "270 records")

    def test_tables_as_spreadsheets_save_them(self):
        c = self.cluster
        rows = [["Customer", "Note", "Address"], ["ü", "", 'Main St 1, "A"\nBern;\tCH'], ["", "", ""], ["b", "x", ""]]
        for separator, encoding, flags in (",", "utf-8-sig", []), ("\t", "utf-16", []), (";", "cp1252", ["--encoding", "CP1252"]):
            text = io.StringIO()
            csv.writer(text, delimiter=separator).writerows(rows)
            file = text.getvalue().encode(encoding)
            self.expect(c.avocado("import", "-", *flags, stdin=file), USAGE, "standard input, line", "nothing was written")
            self.expect(c.avocado("import", "-", *flags, "--columns", "1,3", stdin=file), USAGE, "line 1", "--header")
            self.assertEqual(self.content(), {})
            self.expect(c.avocado("import", "-", *flags, "--columns", "1,3", "--header", stdin=file), OK, "2 records")
            self.assertEqual(self.content(), {"ü".encode(): rows[1][2].encode(), b"b": b""})
            self.setUp()
        for flags in (["--raw", "--header"], ["--header", "--no-header"], ["--columns", "1"], ["--columns", "1,2,3,4"],
                      ["--columns", "0,1"], ["--separator", '"'], ["--format", "xlsx"], ["--encoding", "none"]):
            self.expect(c.avocado("import", "-", *flags, stdin=b"a\t1\n"), USAGE, flags[0].lstrip("-"))

    def test_an_empty_file_is_no_backup(self):
        c = self.cluster
        nothing = self.expect(c.avocado("export"), OK).stdout
        self.assertEqual(self.expect(c.avocado("import", "-", stdin=nothing), OK).stderr, b"")
        for file in (b"", b"\n\r\n"):
            self.expect(c.avocado("import", "-", stdin=file), USAGE, "standard input: it has no record")
            self.expect(c.avocado("import", "-", "--format", "plain", stdin=file), OK, "0 records")

    def test_the_later_line_of_a_key_counts(self):
        lines = [f"k{i}\t{turn}\n" for turn in (1, 2) for i in range(300)]
        file = "".join(lines).encode()
        self.expect(self.cluster.avocado("import", "-", stdin=file), OK)
        self.expect(self.cluster.avocado("check", "-", stdin=file), OK, "0 missing, 0 different")
        got = self.cluster.avocado("scan", "--values").stdout.decode().split()[1::2]
        self.assertEqual(got, ["2"] * 300)

    def test_keys_are_deleted_together(self):
        c = self.cluster
        self.expect(c.avocado("import", "-", stdin=b"".join(b"u:%d\tx\n" % i for i in range(9000))), OK)
        self.expect(c.avocado("mput", "v", "1", "w", "2", "z", "3"), OK)
        self.expect(c.avocado("del", "v", "w", "none"), OK)
        self.expect(c.avocado("del", "--prefix", "u:"), USAGE, "9000 keys begin so, nothing was deleted")
        self.expect(c.avocado("del", "--prefix", "u:", "--yes"), OK, "9000 keys deleted")
        self.assertEqual(self.content(), {b"z": b"3"})
        self.expect(c.avocado("del"), USAGE)
        self.expect(c.avocado("del", "z", "--prefix", "u:"), USAGE)

    def test_a_terminal_obeys_no_key_or_value(self):
        c = self.cluster
        self.expect(c.avocado("put", b"k\x1b[2J", b"v\x1b]0;x\x07\xc2\x9b2J\n"), OK)
        for words in (["get", b"k\x1b[2J"], ["get", b"k\x1b[2J", "--json"], ["scan", "--values"],
                      ["scan", "--values", "--json"], ["mget", b"k\x1b[2J"], ["getset", b"k\x1b[2J", b"\x9b"],
                      ["cas", b"k\x1b[2J", "no", "x", "--json"]):
            seen = on_terminal("--cluster", c.yaml, *words)
            shown = seen.decode().replace("\r\n", "").replace("\t", "")
            self.assertTrue(all(ch >= " " and not "\x7f" <= ch <= "\x9f" for ch in shown), seen)
            self.assertIn("1b", shown.lower())


class ImportUnderFire(Case):
    def test_it_goes_on_when_a_replica_dies(self):
        with Cluster() as c, tempfile.TemporaryDirectory() as d:
            file = Path(d) / "f.tsv"
            file.write_text("".join(f"k{i}\t{i}\n" for i in range(200000)))
            importing = c.start("import", "--json", file)
            self.eventually("the first record is there", lambda: c.avocado("get", "k0").returncode != NOT_FOUND)
            importing.send_signal(signal.SIGSTOP) # so that it cannot end before the replica does
            c.kill(2)
            importing.send_signal(signal.SIGCONT)
            out, err = importing.communicate(timeout=60)
            self.assertEqual(importing.returncode, OK, (out + err).decode())
            self.assertEqual(json.loads(out)["records"], 200000)
            self.expect(c.avocado("check", file), OK)


class Export(migration.Case):
    """Without any option, an export shows one point in time, and its keys keep their dates."""

    options = ("--workers", 2, "--groups", 4)

    def load(self, file, *words):
        self.empty()
        return self.expect(self.cluster.avocado("import", "-", stdin=file), OK, *words)

    @contextlib.contextmanager
    def transactions(self, *commands):
        """Repeats a transaction, and yields a function that returns how many have committed."""
        def repeat():
            while not done.is_set():
                replies.append(writer.pipeline("MULTI", *commands, "EXEC")[-1])

        done, replies, writer = threading.Event(), [], self.connect()
        thread = threading.Thread(target=repeat)
        thread.start()
        try:
            yield lambda: sum(isinstance(reply, list) for reply in replies)
        finally:
            done.set()
            thread.join()

    def outputs_beside(self, commits, commands):
        """The readers stand still behind the first key, while transactions commit."""
        readers = [self.enterContext(self.cluster.start(*words)) for words in commands]
        for reader in readers:
            self.addCleanup(reader.kill)
            self.assertTrue(reader.stdout.peek(1))
        before = commits()
        self.eventually("transactions commit", lambda: commits() > before + 20)
        outputs = [reader.stdout.read() for reader in readers]
        self.assertEqual([reader.wait(HANG_S) for reader in readers], [OK] * len(readers))
        return outputs

    def test_no_format_tears_a_transaction(self):
        self.load(b"s:a\t1000\ns:z\t0\n" + padding(b"s:m", 4000))
        with self.transactions("DECR s:a", "INCR s:z") as commits:
            files = self.outputs_beside(commits, FORMATS)
        for words, file in zip(FORMATS, files):
            self.load(file)
            self.assertEqual(sum(map(int, self.redis("MGET", "s:a", "s:z"))), 1000, words)

        self.redis("RPUSH", "a", *PAGED)
        self.redis("RPUSH", "z", *PAGED)
        with self.transactions("LMOVE a z LEFT RIGHT", "LMOVE z a LEFT RIGHT", "SELECT 2", "INCR n", "SELECT 0", "INCR s:z") as commits:
            text, rdb = self.outputs_beside(commits, FORMATS[:2])
        start = int(self.redis("GET", "s:z")) - commits()
        self.load(text)
        for copy in (self.redis, migration.Redis(self, snapshot=rdb)):
            moves = int(copy("GET", "s:z")) - start
            self.assertEqual(copy("LRANGE", "a", 0, -1) + copy("LRANGE", "z", 0, -1), [PAGED[(moves + i) % 600] for i in range(1200)])
            self.assertEqual([copy("SELECT", 2), int(copy("GET", "n") or 0), copy("SELECT", 0)], ["OK", moves, "OK"])

    def test_a_fifth_export_waits_for_its_turn(self):
        self.load(padding(b"k", 1000))
        readers = [self.enterContext(self.cluster.start("export")) for _ in range(4)]
        for reader in readers:
            self.addCleanup(reader.kill)
            self.assertTrue(reader.stdout.peek(1))
        fifth = self.enterContext(self.cluster.start("export"))
        self.addCleanup(fifth.kill)
        self.assertIn(b"waiting", fifth.stderr.readline())
        self.assertEqual({reader.stdout.read()[-10:] for reader in (*readers, fifth)}, {b"#end 1000\n"})
        self.assertEqual(fifth.wait(HANG_S), OK)

    def test_a_key_that_has_expired_since_stays_gone(self):
        r, date = self.redis, int(time.time() * 1000) + 900_000
        self.assertEqual(r("SET", "s:gone", "secret"), "OK")
        older = self.expect(self.cluster.avocado("export"), OK).stdout
        r.pipeline(f"SET s:stays 1 PXAT {date}", "HSET hash f 1", "HSET fields gone 1 stays 2", "HSET all gone 1")
        r("RPUSH", "list", *PAGED)
        r.pipeline("PEXPIRE s:gone 8000", "PEXPIRE hash 8000", "HPEXPIRE fields 8000 FIELDS 1 gone", "HPEXPIRE all 8000 FIELDS 1 gone",
                   "PEXPIRE list 8000")
        text, rdb, escaped, lines = (self.expect(self.cluster.avocado(*words), OK).stdout for words in (
            FORMATS[0], FORMATS[1], FORMATS[3], ["scan", "--values", "--json", "--prefix", "s:"]))
        self.assertIn(b"list\t", text, "it has expired before the export")
        self.eventually("they expire", lambda: r("EXISTS", "list") == 0)
        dates = [int(n) for n in re.findall(rb"expires_at_ms=(\d+)", text)]
        self.eventually("their dates pass", lambda: time.time() * 1000 > sorted(dates)[-2] + 100)
        for file, others in ((text, [b"fields"]), (older + text, [b"fields"]), (rdb, [b"fields"]), (escaped, []), (lines, [])):
            self.load(file, "expired")
            self.assertEqual([r("GET", "s:gone"), r("EXISTS", "hash", "list"), r("HGETALL", "all")], [None, 0, []])
            self.assertEqual([r("HKEYS", key) for key in others], [[b"stays"]] * len(others))
            self.assertAlmostEqual(r("PEXPIRETIME", "s:stays"), date, delta=2000)
        self.expect(self.cluster.avocado("check", "-", stdin=escaped), OK, "1 had expired", "0 missing")
        r.pipeline("SET s:gone renewed", "DEL s:stays")
        self.assertEqual(self.cluster.avocado("check", "-", stdin=escaped).returncode, NOT_FOUND)
        self.assertEqual(json.loads(self.cluster.avocado("import", "--json", "-", stdin=escaped).stdout)["expired"], 1)
        self.assertEqual(r("GET", "s:gone"), b"renewed")

        # This is the form that release 0.8 has written.
        self.load(re.sub(rb"\texpires_at_ms=\d+", b"", text))
        self.assertEqual(r("LLEN", "list"), len(PAGED))

    def test_an_rdb_file_of_a_prefix(self):
        c, yaml = self.cluster, self.cluster.base / "viewer/client.yaml"
        self.expect(c.avocado("client", "--dir", c.dir, "add", "viewer", "read,scan:web:", "read,scan:shop:", "--out", yaml), OK)
        self.assertEqual(self.redis("FUNCTION", "LOAD", LIBRARY), b"lib")
        self.redis("RPUSH", "web:list", *PAGED)
        self.redis.pipeline("SET secret 1", "SET shop:a 1", "SELECT 3", "SET web:b 2", "SELECT 0")
        self.eventually("it may read", lambda: c.avocado("get", "--cluster", yaml, "shop:a").returncode == OK)
        for words in (["--prefix", "web:"], ["web:", "web;"]):
            copy = migration.Redis(self, snapshot=self.expect(c.avocado("export", "--cluster", yaml, "--rdb", *words), OK).stdout)
            self.assertEqual([copy("KEYS", "*"), copy("LRANGE", "web:list", 0, -1), copy("FCALL", "seven", 0)], [[b"web:list"], PAGED, 7])
            self.assertEqual([copy("SELECT", 3), copy("GET", "web:b")], ["OK", b"2"])
        for words in FORMATS[:2]:
            self.assertEqual(self.expect(c.avocado(*words, "--cluster", yaml), REFUSED, "--prefix").stdout, b"")
        self.redis.pipeline("HSET h f 1", "HEXPIRE h 900 FIELDS 1 f")
        self.expect(c.avocado("export", "--rdb-for", "redis-7.0"), USAGE, "'h'", "--rdb-for")


class LostSnapshot(Case):
    def test_an_export_into_a_file_begins_anew(self):
        with Cluster(restart=True) as c:
            self.expect(c.avocado("import", "-", stdin=padding(b"k", 30000)), OK)
            whole, path = self.expect(c.avocado("export", "--key-by-key"), OK).stdout, c.base / "export.txt"
            with path.open("wb", buffering=0) as file:
                file.write(b"before\n")
                export = self.enterContext(subprocess.Popen([BUILD / "avocado", "--cluster", c.yaml, "export"], stdout=file,
                                                            stderr=subprocess.PIPE))
            self.addCleanup(export.kill)
            while path.stat().st_size < 100 and export.poll() is None:
                pass
            export.send_signal(signal.SIGSTOP)
            self.expect(run("avocado", "restart", "--dir", c.dir, timeout=180), OK)
            export.send_signal(signal.SIGCONT)
            said = export.communicate(timeout=HANG_S)[1]
            self.assertEqual(export.returncode, OK, said)
            self.assertIn(b"begins anew", said)
            self.assertTrue(path.read_bytes() == b"before\n" + whole)
