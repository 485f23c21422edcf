# SPDX-License-Identifier: Apache-2.0
"""The owner notices a cluster that has returned to an older policy or access list. CAS-94"""

import json
import re
import shutil

from cluster import OK, REFUSED, USAGE, Case, Cluster, run


class Rollback(Case):
    def setUp(self):
        self.cluster = c = self.enterContext(Cluster("--durable", nodes=1))
        self.laptop = c.base / "laptop"
        self.laptop.mkdir()
        for name in "owner.key", "ca/ca.crt", "policy.yaml":
            shutil.copy(c.dir / name, self.laptop)

    def owner(self, *words, env=None):
        address = (self.cluster.dir / "cas/address").read_text().strip()
        return run("avocado", *words, "--cas", address, "--ca", self.laptop / "ca.crt", "--owner-key",
                   self.laptop / "owner.key", env=env)

    def set_policy(self, number):
        policy = self.laptop / "policy.yaml"
        policy.write_text(re.sub(r"(?m)^policy: \d+", f"policy: {number}", policy.read_text()))
        return self.owner("policy", "set", policy)

    def alarms(self):
        return [alarm["name"] for alarm in json.loads(self.owner("status", "--json").stdout)["alarms"]]

    def return_to(self, snapshot):
        c = self.cluster
        self.expect(c.down(), OK)
        shutil.rmtree(c.dir)
        shutil.copytree(snapshot, c.dir, symlinks=True)
        self.expect(c.up(), OK)

    def test_commands_refuse_an_older_policy_until_the_owner_has_acted(self):
        c, snapshot = self.cluster, self.cluster.base / "snapshot"
        self.expect(c.down(), OK)
        shutil.copytree(c.dir, snapshot, symlinks=True, ignore=shutil.ignore_patterns("*.sock"))
        self.expect(c.up(), OK)
        self.expect(self.set_policy(20), OK)
        self.assertNotIn("POLICY ROLLED BACK", self.alarms())

        self.return_to(snapshot)
        self.assertIn("POLICY ROLLED BACK", self.alarms())
        for words in (("policy", "show"), ("policy", "edit"), ("client", "add", "web", "--password"), ("client", "list"),
                      ("owner", "emergency", "--for", "1d", "--reason", "late"), ("eviction", "allkeys-lru"),
                      ("rotate", "ca"), ("member", "list"), ("invite", "--for=machines"), ("restart",)):
            with self.subTest(words):
                done = self.expect(self.owner(*words, env={"VISUAL": "true"}), REFUSED, "POLICY ROLLED BACK", "policy 20")
                self.assertEqual(done.stdout, b"")
        self.assertNotIn(b"web", self.expect(run("avocado", "client", "list", "--dir", c.dir), OK).stdout)
        self.expect(self.set_policy(19), REFUSED, "POLICY ROLLED BACK")
        self.expect(self.set_policy(20), OK)
        self.expect(self.owner("client", "list"), OK)
        self.assertNotIn("POLICY ROLLED BACK", self.alarms())

        # The owner can also accept the older policy, in the way that the message describes.
        self.return_to(snapshot)
        record = self.laptop / "policy-seen"
        self.expect(self.owner("client", "list"), REFUSED, str(record))
        record.write_text(record.read_text().replace(": 20", ": 1"), encoding="utf-16")
        self.expect(self.owner("client", "list"), OK)

    def test_a_lost_revocation_is_noticed(self):
        c, snapshot = self.cluster, self.cluster.base / "snapshot"
        self.expect(self.owner("client", "add", "web", "--all", "--password"), OK)
        self.expect(c.down(), OK)
        shutil.copytree(c.dir, snapshot, symlinks=True, ignore=shutil.ignore_patterns("*.sock"))
        self.expect(c.up(), OK)
        self.assertNotIn("ACCESS LIST ROLLED BACK", self.alarms())
        self.expect(self.owner("client", "revoke", "web"), OK)

        self.return_to(snapshot)
        self.assertIn("ACCESS LIST ROLLED BACK", self.alarms())
        for words in ("client", "list"), ("policy", "edit"), ("client", "add", "other", "--all", "--password"):
            self.expect(self.owner(*words, env={"VISUAL": "true"}), REFUSED, "ACCESS LIST ROLLED BACK")
        self.expect(self.set_policy(20), OK, "repeat your last revocations")
        self.expect(self.owner("client", "revoke", "web"), OK)
        self.assertEqual([name for name in self.alarms() if "ROLLED BACK" in name], [])

    def test_one_key_owns_several_clusters(self):
        (self.laptop / "policy-seen").write_text(json.dumps({32 * "a": 50}))
        self.expect(self.set_policy(7), OK)
        self.assertEqual(sorted(json.loads((self.laptop / "policy-seen").read_text()).values()), [7, 50])

    def test_commands_stop_if_the_record_cannot_be_used(self):
        self.expect(self.set_policy(7), OK)
        record = self.laptop / "policy-seen"
        good = record.read_text()
        cluster, = json.loads(good)
        for damaged in (good.replace(": 7", ": 7,"), good.replace(": 7", ': "7"'), good.replace(": 7", ": -7"), "", "[]",
                        good.replace(cluster, cluster[1:]), json.dumps({cluster: 7, f"{cluster}/access": {"policy": 7}})):
            with self.subTest(damaged):
                record.write_text(damaged)
                self.expect(self.owner("client", "list"), USAGE, f"{record} cannot be read")
                self.assertEqual(record.read_text(), damaged)
        self.assertIn("ROLLBACKS NOT CHECKED", self.alarms())

        # The name leaves no room for a temporary file's suffix, so even root cannot replace this file.
        stuck = self.laptop / (255 * "r")
        for text in "{}", good:
            stuck.write_text(text)
            self.expect(self.owner("client", "add", "web", "--all", env={"AVOCADO_POLICY_SEEN": str(stuck)}), USAGE,
                        "cannot be written")
        record.write_text(good)
        self.assertNotIn(b"web", self.expect(self.owner("client", "list"), OK).stdout)
        self.assertNotIn("ROLLBACKS NOT CHECKED", self.alarms())
