# SPDX-License-Identifier: Apache-2.0
"""Python's Client in processes that eventlet or gevent has patched, as the workers of gunicorn and Celery do."""

import os
import subprocess

from cluster import BUILD, HANG_S, ROOT, ClusterCase

DEBIAN_PYTHON = "/usr/bin/python3"
EVENTLET = "import eventlet; eventlet.monkey_patch(); pool = eventlet.GreenPool(8)"
GEVENT = "import gevent.monkey, gevent.pool; gevent.monkey.patch_all(); pool = gevent.pool.Pool(8)"

PROGRAM = """
import sys, time
import avocado_kv as kv

def request(n):
    key = f"{prefix}:{n}"
    store.put(key, str(n))
    store.transact(lambda txn: txn.put(key + ":copy", txn.get(key)))
    assert store.get_many([key, key + ":copy"]) == [b"%d" % n] * 2
    assert list(store.scan(key + ":")) == [(key.encode() + b":copy", b"%d" % n)]
    return store.incr(prefix, write_id=store.new_write_id(prefix, 600))

def wait_or_wake(n):
    key = f"{prefix}:bell"
    if n < 3:
        with store.watch(key, after=kv.If.ABSENT) as watch:
            waiting.append(n)
            return next(event.value for event in watch if event.value)
    while len(waiting) < 3:
        time.sleep(0.01)
    # A green thread that computes makes the waiting ones overdue, so that another takes over the descriptors.
    until = time.monotonic() + 1.2
    while time.monotonic() < until:
        pass
    with store.watch(key + ":never", after=kv.If.ABSENT) as watch:
        watch.next(timeout=0.1)
    store.put(key, "rung")
    return b"rung"

prefix, waiting = sys.argv[2], []
with kv.Client(sys.argv[1], timeout=60, connect_timeout=60) as store:
    assert sorted(pool.imap(request, range(40))) == list(range(1, 41))
    assert list(pool.imap(wait_or_wake, range(4))) == [b"rung"] * 4
"""


class GreenThreads(ClusterCase):
    def check(self, name, patch):
        if not os.path.exists(DEBIAN_PYTHON) or subprocess.run([DEBIAN_PYTHON, "-c", f"import {name}"], capture_output=True).returncode:
            self.skipTest(f"takes Debian's python3-{name}")
        paths = {"PYTHONPATH": str(ROOT / "bindings/python"), "LD_LIBRARY_PATH": str(BUILD / "client")}
        done = subprocess.run([DEBIAN_PYTHON, "-B", "-c", patch + PROGRAM, self.cluster.yaml, name], env=os.environ | paths,
                              capture_output=True, text=True, timeout=HANG_S)
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_eventlet(self):
        self.check("eventlet", EVENTLET)

    def test_gevent(self):
        self.check("gevent", GEVENT)
