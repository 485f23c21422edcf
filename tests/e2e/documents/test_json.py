# SPDX-License-Identifier: Apache-2.0
"""JSON documents with several gateways, in backups, exports and imports, and for native clients. OBJ-22, KND-14"""

import contextlib
import json
import socketserver
import struct
import threading
from concurrent.futures import ThreadPoolExecutor

from cluster import NOT_FOUND, OK, USAGE
from gateway import Connection, Gateway, GatewayCase, request

MIB = 1 << 20
DOCUMENTS = {b"small": b'{"a":[1.50,"\xc3\xa9"]}', b"": b"[null]", b"k" * 2000: b'"%s"' % (b"x" * (MIB - 100)),
             b"large": json.dumps(list(range(200_000)), separators=(",", ":")).encode()}


def string(text):
    return b"\x80" + struct.pack(">I", len(text)) + text


def module_value(text, encoding=3):
    """A value of the type ReJSON-RL, whose name is in the first 54 bits."""
    return b"\x81\x45\xe2\x52\x38\xdf\x91\x2c%c\x05%s\x00" % (encoding, string(text))


def rdb_file(values):
    """It begins with auxiliary data of a module, and has no checksum."""
    auxiliary = b"\xf7\x81\x7e\xdb\x27\x7a\x7a\xc7\x68\x02\x02\x01\x05" + string(b"index") + b"\x00"
    return b"REDIS0012" + auxiliary + b"".join(b"\x07" + string(key) + value for key, value in values.items()) + b"\xff" + bytes(8)


class Redis88(socketserver.BaseRequestHandler):
    """Stands in for a server with one document, which it dumps in a binary encoding."""
    TEXT, VALUE = b'{"a":1}', module_value(b"\xa1\x61\x61\x01", 4)
    INFO = (b"redis_version:8.8.0\r\nrun_id:%s\r\nrole:master\r\nmaster_replid:%s\r\nmaster_repl_offset:0\r\n"
            b"db0:keys=1,expires=0\r\n" % (b"a" * 40, b"b" * 40))

    def handle(self):
        def bulk(text):
            return b"$%d\r\n%s\r\n" % (len(text), text)

        replies = {b"INFO": bulk(self.INFO), b"SCAN": b"*2\r\n$1\r\n0\r\n" + request("live"), b"PTTL": b":-1\r\n",
                   b"DUMP": bulk(b"\x07" + self.VALUE + b"\x0e" + bytes(9)), b"JSON.GET": bulk(self.TEXT), b"PING": b"+PONG\r\n",
                   b"PSYNC": b"+FULLRESYNC %s 0\r\n" % (b"b" * 40) + bulk(rdb_file({b"live": self.VALUE}))[:-2]}
        with contextlib.suppress(ConnectionError), Connection(self.request) as client:
            while True:
                client.send(replies.get(client.reply()[0].upper(), b"-ERR unknown command\r\n"))


class Documents(GatewayCase):
    def setUp(self):
        super().setUp()
        self.assertEqual(self.redis("FLUSHALL"), "OK")

    def test_they_pass_through_backups_exports_and_dumps(self):
        r, c, file = self.redis, self.cluster, self.cluster.base / "saved"

        def check_and_empty():
            self.assertEqual([key[:9] for key, text in DOCUMENTS.items() if r("JSON.GET", key) != text], [])
            self.assertEqual([r("TYPE", "large"), r("PERSIST", "small"), r("GET", "").code], ["ReJSON-RL", 1, "WRONGTYPE"])
            self.assertEqual(sorted(r("SCAN", 0, "TYPE", "ReJSON-RL")[1]), sorted(DOCUMENTS))
            self.assertEqual(r("FLUSHALL"), "OK")

        for key, text in DOCUMENTS.items():
            self.assertEqual([r("JSON.SET", "new", "$", text), r("RENAME", "new", key)], ["OK", "OK"])
        self.assertEqual([r("JSON.SET", "", "$", DOCUMENTS[b""], "XX"), r("JSON.ARRLEN", ""), r("TYPE", "")], ["OK", 1, "ReJSON-RL"])
        self.assertEqual(r("DUMP", "small")[:-10], b"\x07" + module_value(b"")[:10] + b"\x11" + DOCUMENTS[b"small"] + b"\x00")
        self.assertEqual([r("RESTORE", key, 900_000, r("DUMP", key), "REPLACE") for key in (b"small", b"large")], ["OK", "OK"])
        self.expect(c.avocado("check"), OK)
        self.expect(c.avocado("backup", file), OK)
        exports = [self.expect(c.avocado("export", *form), OK).stdout for form in ([], ["--rdb"])]
        check_and_empty()
        self.expect(c.avocado("restore", file), OK)
        check_and_empty()
        for export in exports:
            file.write_bytes(export)
            self.expect(c.avocado("import", file), OK)
            check_and_empty()

    def test_a_native_client_does_not_take_one_for_a_string(self):
        self.assertEqual(self.redis("JSON.SET", "k", "$", "[1, 2]"), "OK")
        self.assertEqual(self.expect(self.cluster.avocado("get", "k"), OK).stdout, b"[1,2]")
        for command in ["get", "k"], ["stat", "k"], ["scan"]:
            self.expect(self.cluster.avocado("--json", *command), OK, '"kind":"json"')
        self.assertNotEqual(self.cluster.avocado("append", "k", "x").returncode, OK)
        self.assertEqual(self.redis("JSON.GET", "k"), b"[1,2]")

    def test_gateways_that_share_a_document_lose_no_write(self):
        def append(r):
            return [reply for _ in range(40) for reply in r.pipeline(*["JSON.ARRAPPEND k .list 1"] * 5)]

        gateways = [self.gateway, self.enterContext(Gateway(self.cluster, "--threads", 2))]
        self.assertEqual(self.redis("JSON.SET", "k", "$", '{"list":[]}'), "OK")
        with ThreadPoolExecutor(4) as pool:
            lengths = sum(pool.map(append, [self.connect(g) for g in gateways * 2]), [])
        self.assertEqual(sorted(lengths), list(range(1, 801)))

    def test_a_long_document_that_is_cached_shows_every_write(self):
        first, second = self.redis, self.connect(self.enterContext(Gateway(self.cluster)))
        document = {"n": 0, "text": "x" * 100_000}
        self.assertEqual(first("JSON.SET", "k", "$", json.dumps(document)), "OK")
        for n, writer in enumerate([first] * 6 + [second, first] * 4, 1):
            self.assertEqual(writer("JSON.NUMINCRBY", "k", "n", 1), b"%d" % n)
            for reader in first, first, second:
                self.assertTrue(json.loads(reader("JSON.GET", "k")) == document | {"n": n})

    def test_an_import_repeats_commands_and_compares_meanings(self):
        file = self.cluster.base / "source"
        file.write_bytes(rdb_file({b"k": module_value(b'{"a":1,"b":"x"}')}))
        self.expect(self.cluster.avocado("import", file), OK)
        file.write_bytes(request("JSON.SET", "k", "$", '{"a":1,"b":"x"}') + request("JSON.SET", "k", "$.c", "[1.50, 1e2]"))
        self.assertEqual(self.redis("FLUSHALL"), "OK")
        self.expect(self.cluster.avocado("import", file), OK)
        for text, code in (b'{"c":[1.5,100.0],"a":1,"b":"x"}', OK), (b'{"c":[100.0,1.5],"a":1,"b":"x"}', NOT_FOUND):
            file.write_bytes(rdb_file({b"k": module_value(text)}))
            self.expect(self.cluster.avocado("check", file), code)

    def test_a_binary_encoding_is_fetched_from_its_server(self):
        self.expect(self.cluster.avocado("import", "-", stdin=rdb_file({b"live": Redis88.VALUE})), USAGE, "--once")
        server = self.enterContext(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Redis88))
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        self.addCleanup(server.shutdown)
        self.expect(self.cluster.avocado("import", "--once", f"redis://127.0.0.1:{server.server_address[1]}"), OK)
        self.assertEqual(self.redis("JSON.GET", "live"), Redis88.TEXT)
