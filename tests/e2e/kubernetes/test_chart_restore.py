# SPDX-License-Identifier: Apache-2.0
"""Which backup the chart's controller restores. It runs against a mock of the Kubernetes API."""

import base64
import json
import os
import re
import unittest

from cluster import OK, ROOT, Case, Cluster, Machines
from mock_api import CONTROLLER, MockApi

READY = [{"metadata": {"name": f"avocado{workload}-{i}"}, "status": {"conditions": [{"type": "Ready", "status": "True"}]}}
         for workload in ("", "-cas", "-cas-members") for i in range(3)]


class Api(MockApi):
    def answer(self, kind, name, patch):
        return (200, {"items": [CONTROLLER, *READY]}) if kind == "pods" else super().answer(kind, name, patch)


@unittest.skipUnless(os.geteuid() == 0, "a mount namespace takes root")
class Restore(Case):
    def give(self, key, path):
        with self.api.lock:
            self.api.answer("secrets", "former", {"data": {key: base64.b64encode(path.read_bytes()).decode()}})

    def await_status(self, text):
        try:
            self.eventually(text, lambda: text in self.api.data("avocado-status").get("status", ""))
        finally:
            self.assertIn(text, self.api.data("avocado-status").get("status", ""))

    def start_restore(self, has_ca, named_cluster=1):
        """The folder has a backup of the former cluster, and a newer one of another. Returns their names."""
        m = self.enterContext(Machines("--workers", 1))
        self.api = self.enterContext(Api(m.base))
        self.addCleanup(self.api.shutdown)
        former, folder = self.enterContext(Cluster(nodes=1)), m.base / "backups"
        ours, forged = (f"avocado-{cluster}-0-2030010{day}T000000Z.backup" for cluster, day in ((0, 1), (named_cluster, 2)))
        folder.mkdir()
        self.expect(former.avocado("backup", folder / ours), OK)
        with Cluster(nodes=1) as other:
            self.expect(other.avocado("backup", folder / forged, "--to", former.dir / "recovery.pub"), OK)
        self.give("recovery.key", former.dir / "recovery.key")
        if has_ca:
            self.give("ca.crt", former.dir / "ca/ca.crt")

        manifest = (ROOT / "packaging/kubernetes/base/controller.yaml").read_text().replace("$(NAMESPACE)", "test")
        settings = json.JSONDecoder().raw_decode(re.search(r"(?s)--settings\s+- \|\s+(.*)", manifest)[1])[0]
        settings |= {"cas": m.address, "groups": 1, "restore": {"from": str(folder), "keySecret": "former"}}
        self.expect(m.start_cas(), OK)
        for words in ("keys", "--dir", m.cas), ("control", "--settings", json.dumps(settings)):
            self.addCleanup(self.enterContext(self.api.start_pod(m.base / words[0], *words)).kill)
        self.eventually("the restore is pending", lambda: self.api.secret("avocado-owner", "restore") == "pending")
        for path, name in (m.cas / "invite", "avocado-invite"), (m.base / "cas-invite", "avocado-cas-invite"):
            path.write_text(self.eventually(name, lambda: self.api.secret(name, "invite")))
        for node in range(1, 6):  # The last two are members of the CAS.
            self.expect(m.join(node), OK)
        return ours, forged

    def test_nothing_is_restored_without_the_ca(self):
        self.start_restore(has_ca=False)
        self.await_status("cannot take ca.crt from the Secret former")

    def test_a_forged_backup_is_passed_over(self):
        ours, forged = self.start_restore(has_ca=True)
        self.await_status(f"restored {ours}, whose origin is proven; passed over 1, first {forged}: was not signed")

    def test_clients_wait_if_the_newest_backup_may_need_another_ca(self):
        ours, forged = self.start_restore(has_ca=True, named_cluster=0)
        self.await_status(f"the newer backup {forged} cannot be used")
        self.await_status(ours)
