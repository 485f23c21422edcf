# SPDX-License-Identifier: Apache-2.0
"""Certificates of clients: when they end, and how one gets the next one."""

import json
import os
import shutil
import signal
import unittest.mock

from cluster import OK, REFUSED, Case, Cluster, preload, run
from world import BY_EVIDENCE, WorldCase


class Renewal(WorldCase):
    def test_a_client_renews_with_what_it_has(self):
        w = self.world
        self.serving(*BY_EVIDENCE)
        yaml = w.new_client("web")
        first = [(w.dir / name).read_bytes() for name in ("web.crt", "web.key")]

        def reads():
            self.expect(run("avocado", "--cluster", yaml, "put", "k", "v"), OK)

        self.expect(run("avocado", "renew", "--cluster", yaml), OK, "web.crt is good until")
        second = [(w.dir / name).read_bytes() for name in ("web.crt", "web.key")]
        self.assertNotIn(first[0], second)
        self.assertNotIn(first[1], second)
        reads()

        # Ended between the two files; and before the answer came.
        shutil.copy(w.dir / "web.key", w.dir / "web.key.next")
        (w.dir / "web.key").write_bytes(first[1])
        self.expect(run("avocado", "renew", "--cluster", yaml), OK)
        self.assertEqual((w.dir / "web.key").read_bytes(), second[1])
        reads()
        w.new_key("web.key.next")
        waiting = (w.dir / "web.key.next").read_bytes()
        self.expect(run("avocado", "renew", "--cluster", yaml, "--cas", w.cas_address), OK)
        self.assertEqual((w.dir / "web.key").read_bytes(), waiting)
        reads()
        log = w.owner("/v1/audit", None)["log"]
        self.assertEqual([e["who"] for e in log if e["what"] == "renew"], ["client 'web'"] * 2)

        w.owner("/v1/revoke", {"name": "web"})
        self.expect(run("avocado", "renew", "--cluster", yaml, "--cas", w.cas_address), REFUSED, "revoked")
        self.eventually("the nodes refuse it", lambda: run("avocado", "--cluster", yaml, "get", "k").returncode == REFUSED)
        self.expect(run("avocado", "renew", "--cluster", yaml), REFUSED, "revoked")


class Owner(Case):
    def short_lives(self, c, lifetime):
        """Of certificates that are issued from now on; the policy's file."""
        policy = run("avocado", "policy", "--dir", c.dir, "show").stdout.decode()
        short = c.base / "policy"
        short.write_text("\n".join(
            "policy: 2" if line.startswith("policy: ") else
            f"certificate_lifetime: {lifetime}" if line.startswith("certificate_lifetime: ") else line
            for line in policy.splitlines()))
        self.expect(run("avocado", "policy", "--dir", c.dir, "set", short), OK)
        return short

    def test_status_warns_and_the_owner_renews_what_has_ended(self):
        with Cluster() as c:
            code, status = c.status()
            self.assertEqual((code, status["certificates_end_soon"]), (OK, False))
            short = self.short_lives(c, "10s")
            self.expect(run("avocado", "renew", "--dir", c.dir), OK)
            self.eventually("status warns", lambda: b"YOUR CERTIFICATE ENDS" in run(
                "avocado", "status", "--dir", c.dir).stdout)
            self.assertTrue(c.status()[1]["certificates_end_soon"])
            self.eventually("it has ended", lambda: c.avocado("get", "k").returncode == REFUSED)
            short.write_text(short.read_text().replace("policy: 2", "policy: 3").replace("10s", "24h"))
            self.expect(run("avocado", "policy", "--dir", c.dir, "set", short), OK)
            done = run("avocado", "renew", "--dir", c.dir, "--json")
            self.expect(done, OK)
            self.assertGreater(json.loads(done.stdout)["certificate_until"],
                               status["nodes"][0]["report"]["certificate_issued"])
            self.expect(c.avocado("put", "k", "v"), OK)
            self.assertFalse(c.status()[1]["certificates_end_soon"])

    def test_the_supervisor_renews_what_its_folder_has(self):
        """With certificates of a day nobody has to come back tomorrow."""
        with Cluster() as c:
            self.short_lives(c, "10s")
            c.kill_pid(c.supervisor_pid())
            self.expect(c.up(), OK)
            first = (c.dir / "client.crt").read_bytes()
            for _ in range(3):  # three certificates later than the first
                self.eventually("it is renewed", lambda: (c.dir / "client.crt").read_bytes() != first)
                first = (c.dir / "client.crt").read_bytes()
                self.expect(c.avocado("put", "k", "v"), OK)
            self.assertTrue(c.whole())


class Clock(WorldCase):
    """CAS-28, CTL-15: machines sleep, and people type the wrong year."""

    def step(self, seconds):
        with open(self.world.dir / "step", "r+b") as f:  # mapped by every process
            f.write(seconds.to_bytes(8, "little", signed=True))

    def voting(self, yaml):
        done = run("avocado", "--cluster", yaml, "--json", "status")
        return json.loads(done.stdout).get("voting")

    def test_a_clock_that_steps_ends_nothing(self):
        w = self.world
        (w.dir / "step").write_bytes(bytes(8))
        stepped = unittest.mock.patch.dict(os.environ, {
            **preload("clock_step.so"), "AVOCADO_CLOCK_STEP": str(w.dir / "step")})
        stepped.start()
        self.addCleanup(stepped.stop)
        self.serving(*BY_EVIDENCE)
        yaml = w.new_client("web")
        self.expect(run("avocado", "--cluster", yaml, "put", "k", "v"), OK)
        for node, seconds in ((1, 7200), (2, 20 * 365 * 86400), (3, 0)):
            self.assertEqual(w.stop(f"n{node}", signal.SIGKILL), -signal.SIGKILL)
            self.step(0)  # for this question alone: Python's clock does not step
            self.eventually("the CAS hears that it is lost", lambda: "epoch" in w.owner(
                "/v1/member", {"do": "lost", "incarnation": self.incarnation(node)}))
            self.step(seconds)
            w.start_replica(node, *BY_EVIDENCE)
            # Certificates live for a day: after the large step the client's has ended by its clock.
            self.expect(run("avocado", "renew", "--cluster", yaml, "--cas", w.cas_address), OK)
            self.eventually(f"{seconds} s ahead it votes", lambda: self.voting(yaml) == 3)
            done = run("avocado", "--cluster", yaml, "get", "k")
            self.expect(done, OK)
            self.assertEqual(done.stdout, b"v")

    def incarnation(self, node):
        members = self.world.owner("/v1/members", None)["members"]
        return next(m["incarnation"] for m in members if m["node"] == node)
