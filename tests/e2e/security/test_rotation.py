# SPDX-License-Identifier: Apache-2.0
"""avocado rotate: every key is replaced while applications work. CAS-43 to CAS-46, CTL-18, QRM-28"""

import json
import os
import shutil
import socket
import ssl
import threading
import unittest

from cluster import HANG_S, OK, REFUSED, UNAVAILABLE, USAGE, Case, Cluster, Machines, run
from gateway import Gateway

LONG_S = 240
WAIT = ("--timeout", LONG_S - 20)


class Counter:
    """An application that increments a key through a gateway, and keeps every reply."""

    def __init__(self, connection):
        self.connection, self.replies, self.stop = connection, [], threading.Event()
        self.thread = threading.Thread(target=self.count)

    def count(self):
        while not self.stop.wait(0.02):
            self.replies.append(self.connection("INCR", "n"))

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        self.thread.join()
        self.replies.append(self.connection("INCR", "n"))


def session_with(address, folder):
    """A TLS connection to a node as the client in this folder, whatever the node's certificate."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    tls.load_cert_chain(folder / "client.crt", folder / "client.key")
    return tls.wrap_socket(socket.create_connection(address, HANG_S))


class Local(Case):
    def test_all_keys_under_an_application(self):
        with Cluster(restart=True) as c:
            def owner(*words):
                return run("avocado", *words, "--dir", c.dir, timeout=LONG_S)

            def added(name):
                self.expect(owner("client", "add", name, "--all", "--out", c.base / name / "client.yaml"), OK)
                return c.base / name / "client.yaml"

            def verify(name, *words):
                return c.avocado("backup", "--verify", c.base / name, *words)

            cas, safe = (c.dir / "cas/address").read_text().strip(), c.base / "safe"
            web, away, frozen = added("web"), added("away"), added("frozen")
            invite = self.expect(owner("invite", "--client", "web"), OK).stdout.strip()
            safe.mkdir()
            for name in "owner.key", "recovery.key", "ca/ca.crt", "cas/cas.db":
                shutil.copy(c.dir / name, safe)
            self.expect(c.avocado("put", "k", "kept"), OK)
            self.expect(c.avocado("backup", c.base / "before"), OK)

            with Gateway(c, client=web) as gateway, gateway.connect() as redis, Counter(redis) as counter:
                self.expect(owner("rotate", "all", *WAIT), OK, "owner's key is replaced", "root key are replaced",
                            "CA is replaced")
            self.assertEqual(counter.replies, list(range(1, len(counter.replies) + 1)))

            # The former keys are refused.
            self.expect(run("avocado", "policy", "show", "--owner-key", safe / "owner.key", "--cas", cas,
                            "--ca", safe / "ca.crt"), REFUSED, "only the owner")
            with self.assertRaises((ssl.SSLError, ConnectionResetError)), session_with(c.address(1), frozen.parent) as s:
                s.recv(1)
            self.expect(run("avocado", "--cluster", web, "backup", c.base / "after"), OK)
            self.expect(verify("after", "--key", safe / "recovery.key"), REFUSED, "not sealed for this key")

            # What is from before still works.
            self.expect(run("avocado", "--cluster", away, "get", "k"), OK, "kept")
            self.expect(run("avocado", "login", cas, "--invite", invite, "--out", c.base / "new/client.yaml"), OK)
            self.expect(run("avocado", "login", cas, "--invite", invite, "--out", frozen, "--client", "frozen"), OK)
            self.expect(verify("after", "--ca", safe / "ca.crt"), OK)
            self.expect(verify("before", "--ca", c.dir / "ca/former.crt"), OK)
            self.expect(verify("before", "--ca", c.dir / "ca/ca.crt"), REFUSED, "former.crt")
            self.expect(c.avocado("backup", c.base / "since", "--since", c.base / "before"), OK)
            self.expect(verify("since"), OK, "adds to")
            self.expect(c.avocado("restore", c.base / "since", "--existing", "keep"), REFUSED, "former.crt")
            self.expect(c.avocado("restore", c.base / "since", "--existing", "keep", "--ca", c.dir / "ca/former.crt"), OK)

            # A copy of the CAS's state from before gives way to what the nodes hold.
            (safe / "cas.db").rename(c.dir / "cas/cas.db")
            c.kill_pid(c.service_pid("cas"))
            self.expect(owner("recover", *WAIT), OK, "fenced")
            self.assertEqual(json.loads(owner("quorum", "--json").stdout)["rotation"]["ca_step"], 3)
            c.kill(2)
            self.eventually("it is back", lambda: c.whole() and any(m["incarnation"] > 3 for m in c.members()["members"]), 90)
            self.expect(c.avocado("get", "k"), OK, "kept")


class Interrupted(Case):
    def test_commands_that_are_refused_or_run_again(self):
        with Cluster() as c:
            def rotate(*words):
                return run("avocado", "rotate", *words, "--dir", c.dir, timeout=LONG_S)

            before = {name: (c.dir / name).read_text() for name in ("owner.key", "recovery.key")}
            for words in [], ["web"], ["owner", "--now"], ["ca", "--keys", "x"], ["owner", "--out", c.base]:
                self.expect(rotate(*words), USAGE)
            self.expect(rotate("all", "--keys", c.dir / "recovery.key"), USAGE, "recovery.key")
            self.assertEqual(before, {name: (c.dir / name).read_text() for name in before})

            # The CAS has taken the new key, and the command has ended before it renamed the file.
            self.expect(run("avocado", "rotate", "owner", "--owner-key", c.dir / "owner.key", "--out", c.base), OK)
            self.assertEqual((c.dir / "owner.key").read_text(), before["owner.key"])
            new = (c.base / "owner.key").rename(c.dir / "owner.key.new").read_text()
            self.expect(rotate("owner"), OK, "is replaced")
            self.assertEqual((c.dir / "owner.key").read_text(), new)

            c.pause(3)
            self.expect(rotate("ca"), OK, "--now")
            self.expect(rotate("ca", "--now", "--timeout", 1), UNAVAILABLE, "step 1 of 3")
            self.eventually("status shows the step", lambda: b"waiting for node 3" in run(
                "avocado", "status", "--dir", c.dir).stdout, 60)
            c.resume(3)
            self.eventually("the CAS goes on by itself", lambda: b"step 2 of 3" in run(
                "avocado", "status", "--dir", c.dir).stdout or json.loads(run(
                    "avocado", "quorum", "--dir", c.dir, "--json").stdout)["rotation"]["ca_step"] == 3, 60)


@unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "it waits long: AVOCADO_LONG=1 runs it")
class Deployed(Case):
    def test_a_cas_of_three_with_a_member_away_and_a_power_cut(self):
        with Machines("--flush-interval", 0) as m:
            def rotate(*words):
                return run("avocado", "rotate", *words, *WAIT, "--dir", m.cas, timeout=LONG_S)

            def health():
                return json.loads(m.owner("quorum", "--json").stdout or "{}")

            self.expect(m.start_cas(), OK)
            for done in m.joins.map(m.join, (1, 2, 3)):
                self.expect(done, OK)
            (m.base / "cas-invite").write_bytes(self.expect(m.owner("invite", "--for", "cas", "--uses", 2), OK).stdout)
            for member in 4, 5:
                self.expect(m.join(member), OK)
            self.eventually("three members vote", lambda: health().get("cas_voters_live") == 3, 60)
            self.expect(m.owner("client", "add", "web", "--all", "--out", m.yaml), OK)
            self.expect(m.avocado("put", "k", "kept"), OK)

            self.expect(rotate("recovery"), OK, "root key are replaced")
            self.assertEqual(health()["cas_voters_live"], 3)

            self.expect(run("avocado", "down", "--dir", m.folder(5)), OK)
            self.eventually("it is missed", lambda: health().get("cas_voters_live") == 2, 60)
            self.expect(rotate("all"), OK, "CA is replaced")
            self.expect(m.join(5), OK)
            self.eventually("it has followed", lambda: health().get("cas_voters_live") == 3, 90)

            self.expect(rotate("ca"), OK)
            m.cut()
            m.start(4, 5, 1, 2, 3)
            m.start_cas()
            self.eventually("it serves", lambda: m.state() == "whole", 120)
            self.expect(rotate("ca", "--now"), OK, "CA is replaced")
            self.expect(m.avocado("get", "k"), OK, "kept")


if __name__ == "__main__":
    unittest.main()
