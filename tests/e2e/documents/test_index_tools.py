# SPDX-License-Identifier: Apache-2.0
"""Search indexes in imports, exports, status and metrics, and the manual's example. SRCH-1"""

import contextlib
import json
import os
import socketserver
import struct
import subprocess
import threading

from cluster import HANG_S, NOT_FOUND, OK, ROOT, USAGE, run
from gateway import Connection, Error, Gateway, GatewayCase, request
from test_json import Redis88, string

VECTOR = "TYPE FLOAT16 DIM 2 DISTANCE_METRIC IP"
NOTES = ("ON HASH PREFIX 2 note: n: STOPWORDS 1 und LANGUAGE german SCHEMA title AS t TEXT WEIGHT 2.5 NOSTEM SORTABLE "
         f"user TAG SEPARATOR ; CASESENSITIVE year NUMERIC v VECTOR HNSW 12 {VECTOR} M 8 EF_CONSTRUCTION 100 EF_RUNTIME 20")


def saved(*values):
    """Encodes values as a module saves them."""
    def one(value):
        if isinstance(value, str):
            return b"\x05" + string(value.encode() + b"\0")
        return b"\x04" + struct.pack("<d", value) if isinstance(value, float) else b"\x02\x81" + struct.pack(">Q", value)
    return b"".join(map(one, values))


def definition(encoding, name="notes", dimensions=2, expression=(0,), aliases=("latest",)):
    """NOTES, as RediSearch 2.10 (23), Redis 8.2 (25) and Redis 8.10 (27) save it."""
    graph = {23: [1024, 8, 100, 20], 25: [8, 100, 20, 0.01]}.get(encoding, [8, 100, 20, 0.01, 1])
    return saved(name, 0x5b, 4, "t", 1, "title", 1, 3, 0, 0, 2.5, "user", 0, 8, 0, 0, 3, ";", "year", 0, 2, 0, 0,
                 "v", 0, 16, 0, 0, 4, 2, 1, 0, 3, dimensions, 1, 0, *graph,
                 "HASH", 2, "note:", "n:", *expression, 0, 0, 0, 1.0, 9, *[0][:encoding > 23], 1, "und", 0, len(aliases), *aliases)


def rdb_file(encoding, *definitions):
    module = b"\xf7\x81" + struct.pack(">Q", 0x1fb7f8a775ec74 << 10 | encoding) + saved(1, len(definitions))
    return b"REDIS0012" + module + b"".join(definitions) + b"\x00" + b"\x00" + string(b"k") + string(b"v") + b"\xff" + bytes(8)


def resp(value):
    if isinstance(value, list):
        return b"*%d\r\n" % len(value) + b"".join(map(resp, value))
    return b":%d\r\n" % value if isinstance(value, int) else b"+%s\r\n" % value.encode()


class ManagedRedis(socketserver.BaseRequestHandler):
    """Stands in for a server that has one index and no key, and permits no replicas."""
    INFO = ["index_name", "docs", "index_options", [], "index_definition",
            ["key_type", "JSON", "prefixes", ["doc:"], "default_score", "1", "indexes_all", "false"], "attributes",
            [["identifier", "$.u", "attribute", "u", "type", "TAG", "SEPARATOR", "", "SORTABLE", "UNF"],
             ["identifier", "$.v", "attribute", "v", "type", "VECTOR", "algorithm", "HNSW", "data_type", "FLOAT16", "dim", 2,
              "distance_metric", "IP", "M", 16, "ef_construction", 200]], "num_docs", 0, "gc_stats", ["a", ["b"]]]

    def handle(self):
        replies = {b"INFO": b"$%d\r\n%s\r\n" % (len(Redis88.INFO), Redis88.INFO), b"SCAN": resp(["0", []]), b"PING": resp("PONG"),
                   b"FT._LIST": resp(["docs"]), b"FT.INFO": resp(self.INFO)}
        with contextlib.suppress(ConnectionError), Connection(self.request) as client:
            while True:
                client.send(replies.get(client.reply()[0].upper(), b"-ERR unknown command\r\n"))


class IndexTools(GatewayCase):
    def setUp(self):
        super().setUp()
        self.assertEqual(self.redis("FLUSHALL"), "OK")

    def described(self, name):
        info = self.redis("FT.INFO", name)
        self.assertNotIsInstance(info, Error)
        return info[2:8]

    def create(self, name, words):
        self.assertEqual(self.redis("FT.CREATE", name, *words.split()), "OK")

    def take(self, data, *options, command="import"):
        return self.cluster.avocado(command, *options, "-", stdin=data)

    def test_a_snapshot_brings_definitions_and_aliases(self):
        self.create("notes", NOTES)
        self.redis("SET", "k", "v")
        wanted = self.described("notes")
        self.expect(self.take(rdb_file(23, definition(23, aliases=())), command="check"), OK)
        self.expect(self.take(rdb_file(23, definition(23)), command="check"), NOT_FOUND, "missing: 'latest', a search index")
        self.expect(self.take(rdb_file(23, definition(23, dimensions=3)), command="check"), NOT_FOUND, "different: 'notes'")
        for encoding in 23, 25, 27:
            self.expect(self.take(rdb_file(encoding, definition(encoding, dimensions=3, aliases=()))), OK)
            self.assertNotEqual(self.described("notes"), wanted)
            self.expect(self.take(rdb_file(encoding, definition(encoding))), OK, "1 search indexes")
            self.assertEqual(self.described("latest"), wanted)

    def test_no_definition_is_dropped_silently(self):
        filtered = rdb_file(25, definition(25, "some", expression=(1, "@year>1"), aliases=()), definition(25))
        too_long = rdb_file(25, definition(25, "long", dimensions=10**7, aliases=()))
        self.expect(self.take(filtered), USAGE, "'some'", "FILTER", "nothing was written")
        self.expect(self.take(rdb_file(99, definition(99))), USAGE, "'notes'", "unknown encoding", "nothing was written")
        self.expect(self.take(too_long), USAGE, "'long'", "--search-dimensions")
        self.assertEqual((self.redis("FT._LIST"), self.redis("GET", "k")), ([], None))
        self.expect(self.take(too_long, "--skip-unsupported"), OK, "unsupported: 'long'")
        self.expect(self.take(filtered, "--skip-unsupported"), OK, "unsupported: 'some'")
        self.assertEqual((self.redis("FT._LIST"), self.redis("GET", "k")), ([b"notes"], b"v"))

    def test_replicated_commands_are_repeated(self):
        lines = ["FT._CREATEIFNX old SCHEMA a TAG", "_FT._CREATEIFNX new PREFIX 1 n: SCHEMA a TAG", "SELECT 1", "MULTI", "SET a 1",
                 "FT._ALTERIFNX new SCHEMA ADD b NUMERIC", "SET b 2", "EXEC", "SELECT 0", "FT._ALIASADDIFNX now old",
                 "FT.ALIASUPDATE now new", "FT._ALIASADDIFNX gone new", "_FT._ALIASDELIFX gone", "HSET n:1 a x b 5",
                 "FT._DROPINDEXIFX old _FORCEKEEPDOCS"]
        log = b"".join(request(*line.split()) for line in lines)
        self.expect(self.take(log), OK)
        self.assertEqual(self.redis("FT._LIST"), [b"new"])
        self.assertEqual(self.redis("FT.SEARCH", "now", "@b:[5 5]", "NOCONTENT"), [1, b"n:1"])
        self.assertIsInstance(self.redis("FT.INFO", "gone"), Error)
        self.assertEqual(self.redis.pipeline("SELECT 1", "MGET a b", "FLUSHALL")[1], [b"1", b"2"])
        self.expect(self.take(log + request("FT.SYNUPDATE", "new", "g", "a", "b")), USAGE, "'new'", "synonyms")

    def test_a_scanned_server_is_asked_for_its_indexes(self):
        server = self.enterContext(socketserver.ThreadingTCPServer(("127.0.0.1", 0), ManagedRedis))
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        self.addCleanup(server.shutdown)
        self.expect(self.cluster.avocado("import", "--once", f"redis://127.0.0.1:{server.server_address[1]}"), OK, "aliases")
        self.create("twin", f"ON JSON PREFIX 1 doc: SCHEMA $.u AS u TAG SORTABLE UNF $.v AS v VECTOR HNSW 6 {VECTOR}")
        self.assertEqual(self.described("docs"), self.described("twin"))

    def test_exports_and_backups_keep_definitions(self):
        c, file = self.cluster, self.cluster.base / "indexes.backup"
        self.create("notes", NOTES)
        self.redis("FT.ALIASADD", "latest", "notes")
        wanted = self.described("notes")
        self.expect(c.avocado("export", "--rdb"), OK, "no definitions of search indexes")
        export = self.expect(c.avocado("export"), OK, "note:\\x00notes\t", "\tkind=index\n").stdout
        self.expect(c.avocado("backup", file), OK)
        for bring_back in (lambda: self.take(export)), (lambda: c.avocado("restore", file)):
            self.redis("FLUSHALL")
            self.assertEqual(self.redis("FT._LIST"), [])
            self.expect(bring_back(), OK)
            self.assertEqual(self.described("latest"), wanted)

    def test_status_metrics_and_top_show_sizes(self):
        def listed():
            rows = self.cluster.status()[1]["indexes"]
            return {row["index"]: (row.get("documents"), row["copies"], row.get("bytes", 0) > 0) for row in rows}

        name, shown = 'a"\x1b<b>', "a%22%1b<b>"
        self.create(name, "PREFIX 1 n: SCHEMA a TAG")
        self.create("idle", "PREFIX 1 i: SCHEMA a TAG")
        self.redis.pipeline("FT.ALIASADD other idle", "HSET n:1 a x", "HSET n:2 a y")
        self.redis("FT.SEARCH", name, "*")
        self.eventually("status has both", lambda: listed() == {shown: (2, 1, True), "idle": (None, 0, False)})
        self.expect(self.cluster.avocado("status"), OK, f"index {shown}: 2 documents", "index idle: ")
        self.expect(self.cluster.avocado("status", "--metrics"), OK, f'user="default",index="{shown}"}} 2\n')
        top = json.loads(self.expect(self.cluster.avocado("top", "--json", "--count", 1), OK).stdout)
        self.assertEqual([(row["index"], row["documents"]) for row in top["redis"]["indexes"]], [(shown, 2)])

    def test_the_example_of_an_agents_memory(self):
        def start(**login):
            return subprocess.run(["/usr/bin/python3", ROOT / "examples/redis/agent_memory.py"], capture_output=True, timeout=HANG_S,
                                  env={**os.environ, "GATEWAY": f"127.0.0.1:{g.port}", **login})

        output = "['Ada likes to drink green tea']\n['Ada works on the analytical engine']\n"
        self.assertIn(output, (ROOT / "docs/use/agents.md").read_text())
        hashed = run("avocado-gateway", "--hash-password", stdin=b"secret").stdout.decode().strip()
        with Gateway(self.cluster, users=[{"user": "default", "uid": "own"}, {"user": "acme", "password_hash": hashed}]) as g:
            for login in {}, {}, {"TENANT": "acme:", "GATEWAY_USER": "acme", "GATEWAY_PASSWORD": "secret"}:
                self.expect(start(**login), OK, output)
