# SPDX-License-Identifier: Apache-2.0
"""Clients find nodes that have all moved: from the CAS (CLI-22), and without it from their cache (CLI-50)."""

import contextlib
import json
import os
import shutil
import ssl
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPSConnection

from cluster import BUILD, OK, ROOT, UNAVAILABLE, Case, Machines, free_ports, kill_all, run

IDLE = """import avocado_kv, sys
with avocado_kv.Client(sys.argv[1], timeout=40) as c:
    for _ in sys.stdin:
        print(c.get('k').decode(), flush=True)
"""


class Follow(Case):
    def get(self, folder, *words, **env):
        return run("avocado", "--cluster", folder / "client.yaml", "get", "k", *words, env=env)

    def test_all_nodes_move(self):
        m = self.enterContext(Machines("--durable", "--flush-interval", 0))
        app, cache_dir = m.base / "app", m.base / "cache"
        cache = app / "ca.crt.nodes"
        self.expect(m.start_cas(), OK)
        for done in m.joins.map(m.join, (1, 2, 3)):
            self.expect(done, OK)
        self.expect(m.owner("login", "--out", app / "client.yaml"), OK)
        self.expect(run("avocado", "--cluster", app / "client.yaml", "put", "k", "v", "--timeout", 50), OK)
        old_cache, stale = cache.read_bytes(), shutil.copytree(app, m.base / "stale")
        env = {**os.environ, "PYTHONPATH": str(ROOT / "bindings/python"), "LD_LIBRARY_PATH": str(BUILD / "client")}
        idle = self.enterContext(subprocess.Popen([sys.executable, "-B", "-c", IDLE, app / "client.yaml"], env=env,
                                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0))

        def idle_reads():
            idle.stdin.write(b"\n")
            self.assertEqual(idle.stdout.readline(), b"v\n")

        def edition():
            """An attested gateway fetches the addresses when this changes."""
            tls = ssl.create_default_context(cafile=app / "ca.crt")
            tls.check_hostname = False  # Python sends no server name for an IP address.
            with contextlib.closing(HTTPSConnection(m.address, context=tls)) as cas:
                cas.request("GET", "/v1/gateway")
                return json.load(cas.getresponse())["edition"]

        idle_reads()
        before = edition()
        for node in 1, 2, 3:
            kill_all(m.folder(node))
        m.ports[1:4] = [port for port in free_ports(9) if port not in m.ports][:3]
        for done in m.joins.map(m.join, (1, 2, 3)):
            self.expect(done, OK)
        idle_reads()
        self.assertNotEqual(edition(), before)

        cache_dir.mkdir()
        self.expect(self.get(stale, AVOCADO_CACHE_DIR=str(m.base / "missing")), OK)
        with ThreadPoolExecutor(4) as pool:
            for done in pool.map(lambda _: self.get(stale, AVOCADO_CACHE_DIR=str(cache_dir)), range(4)):
                self.expect(done, OK)
        self.assertEqual(len(list(cache_dir.iterdir())), 1)
        fresh = m.base / "fresh"
        self.expect(m.owner("login", "--out", fresh / "client.yaml"), OK)

        kill_all(m.cas)
        self.expect(self.get(app), OK)
        self.expect(self.get(stale, AVOCADO_CACHE_DIR=str(cache_dir)), OK)
        good = cache.read_bytes()
        (stale / cache.name).write_bytes(good.replace(b"epoch: ", b"epoch: 1"))
        self.expect(self.get(stale, "--timeout", 0.5), UNAVAILABLE)  # It has the right addresses, but no signature.
        for damaged in old_cache, b"", good[:200], b"f" * 70_000, b"\n\0":
            (fresh / cache.name).write_bytes(damaged)
            self.expect(self.get(fresh), OK)
            self.assertEqual((fresh / cache.name).read_bytes().partition(b"members:")[2], good.partition(b"members:")[2])
