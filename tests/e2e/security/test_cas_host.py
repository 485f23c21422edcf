# SPDX-License-Identifier: Apache-2.0
"""avocado-cas against the machine that it runs on: a second one over its state, a disk that fails, eyes on its memory."""

import os

from cluster import OK, UNAVAILABLE, free_ports, run
from memory_scan import Scan
from rights import LOOKING, SECRET_MEMORY
from world import WorldCase


class Host(WorldCase):
    def test_a_second_cas_over_the_same_state(self):
        """It does not start, and the first serves on."""
        w = self.world
        self.founded()
        args = w.cas_args()
        args[1] = f"127.0.0.1:{free_ports(1)[0]}"
        second = run("avocado-cas", *(str(w.dir / a) if a in ("cas.db", "seal.key") else a for a in args[:6]))
        self.expect(second, UNAVAILABLE, "two of them must not serve one cluster")
        self.assertEqual(w.owner("/v1/revoke", {"name": "mallory"})["revoked"], "mallory")

    def test_an_answer_that_cannot_be_certain(self):
        """The change is on disk, the anchor is not: whoever asked hears that, and the CAS ends."""
        w = self.world
        self.founded()
        (w.dir / "cas.db.anchor.new").mkdir()
        error = w.owner("/v1/revoke", {"name": "mallory"})["error"]
        self.assertEqual(error["code"], "OUTCOME_UNKNOWN")
        self.assertIn("may have been done, or not", error["message"])
        self.assertEqual(w.running.pop("cas").wait(timeout=20), UNAVAILABLE)
        (w.dir / "cas.db.anchor.new").rmdir()
        w.start_cas()
        self.eventually("it serves again", lambda: w.log("cas").count("serving at") == 2)
        self.assertEqual(w.owner("/v1/members", None)["revoked"], ["mallory"])

    @LOOKING
    @SECRET_MEMORY
    def test_keys_are_hidden(self):
        """As those of replicas are: also after a start that reads them from disk."""
        w = self.world
        secret = b"a secret of the policy " + os.urandom(8).hex().encode()
        (w.dir / "policy.yaml").write_text((w.dir / "policy.yaml").read_text() + "secrets:\n  - secret: pepper\n"
                                           f"    recipients: replica\n    value: \"{secret.decode()}\"\n")
        self.founded()
        self.attested_las()
        for _ in range(2):
            for name in ("cas", "las"):
                found = Scan(w.running[name].pid, {"key": b"BEGIN PRIVATE KEY", "secret": secret,
                                                   "public": b"--evidence"}).found
                self.assertNotEqual(found["public"], [], "the scan finds nothing at all")
                self.assertEqual((found["key"], found["secret"]), ([], []), name)
            self.assertEqual(w.stop("cas"), OK)
            w.start_cas()
            self.eventually("it serves again", lambda: w.log("cas").count("serving at") == 2)
