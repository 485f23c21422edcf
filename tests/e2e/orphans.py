# SPDX-License-Identifier: Apache-2.0
"""Intents whose record is gone, and a client that may only read."""

import contextlib
import os
import re
import signal

from cluster import OK, run, total

ROLES = """
client_roles:
  - client_role: reader
    may: ["read,scan:a/"]
  - client_role: archivist
    may: ["read,scan:"]
clients:
  - client: owner
  - client: reader
    client_role: reader
  - client: archivist
    client_role: archivist
"""
KEYS = [f"a/{i}" for i in range(6)]  # With two workers, some lie in another shard than the record.


def login_readers(case, cluster, programs):
    """Returns the client.yaml of a reader of a/, and of a reader of all keys."""
    def avocado(*words):
        return case.expect(run("avocado", *words, programs=programs), OK)

    def login(name):
        invite = re.search(rb"avocado1-[0-9a-f-]+", avocado("invite", "--client", name, "--dir", cluster.dir).stdout)
        folder = cluster.base / name
        folder.mkdir()
        (folder / "invite").write_bytes(invite[0])
        avocado("login", (cluster.dir / "cas/address").read_text().strip(), "--invite", folder / "invite",
                "--client", name, "--out", folder / "client.yaml")
        return folder / "client.yaml"

    policy = avocado("policy", "show", "--dir", cluster.dir).stdout.decode()
    (cluster.base / "policy").write_text(
        re.sub(r"(?m)^policy: (\d+)$", lambda m: f"policy: {int(m[1]) + 1}", policy) + ROLES)
    avocado("policy", "set", cluster.base / "policy", "--dir", cluster.dir)
    case.expect(cluster.avocado("mput", *(word for key in KEYS for word in (key, "old"))), OK)
    return login("reader"), login("archivist")


def leave_orphans(case, cluster):
    case.expect(run("tests/client/orphan_user", cluster.yaml, *KEYS), OK)
    case.eventually("no record", lambda: any(
        sum(shard["store"]["txn_records"] for shard in row["report"]["shards"]) == 0
        for row in cluster.status()[1]["nodes"]))


def abandon_transaction(case, cluster):
    case.expect(cluster.avocado("put", "held", "before", "--timeout", 30), OK)
    case.expect(run("tests/e2e/txn_user", cluster.yaml, "held"), OK)


def expect_resolved(case, cluster):
    """TXN-18: the reader cannot resolve the transaction itself, and no client removes its record."""
    def is_resolved():
        case.expect(run("tests/client/blocked_reader", reader, "held"), OK)
        return total(cluster.status()[1], "txn_records") == 0

    reader = cluster.base / "blocked/client.yaml"
    if not reader.exists():
        reader.parent.mkdir()
        case.expect(run("avocado", "client", "add", "blocked", "read:held", "--out", reader, "--dir", cluster.dir), OK)
    case.eventually("no record", is_resolved)
    case.assertEqual(cluster.avocado("get", "held").stdout, b"before")


@contextlib.contextmanager
def without_cas(cluster):
    pid = cluster.service_pid("cas")
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)
