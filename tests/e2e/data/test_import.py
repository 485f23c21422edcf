# SPDX-License-Identifier: Apache-2.0
"""Files of records: what leaves the store comes back, and what people save is read right or refused
before anything is written."""

import csv
import io
import json
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from cluster import NOT_FOUND, OK, USAGE, Case, Cluster, ClusterCase, on_terminal
from gateway import Gateway

# Any bytes at all: ends of lines, tabs, zero bytes, nothing, what is no UTF-8, orders to a terminal.
HARD = {b"plain": b"text", b"a\tb": b"c", b"address": b"Main St 1\nadmin\troot", b"cr": b"5\r",
        b"empty": b"", b"\0zero": b"\0\0", b"\xff\xfe": b"\xef\xbb\xbf", b"\\n": b"\\x00\\",
        "ü".encode(): b"\x1b[2J\xc2\x9b", b"#end 1": b'{"a": 1}', b"=A1": b'"x", @y'}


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
