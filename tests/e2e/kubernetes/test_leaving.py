# SPDX-License-Identifier: Apache-2.0
"""When the preStop hook of a node lets its pod stop. It runs against a mock of the Kubernetes API."""

import json
import os
import tempfile
import unittest
from pathlib import Path

from cluster import HANG_S, OK, Case, free_ports
from mock_api import MockApi


@unittest.skipUnless(os.geteuid() == 0, "a mount namespace takes root")
class Leaving(Case):
    def test_a_pod_stays_while_the_api_fails(self):
        home = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="avocado-e2e-")))
        (home / "machine.json").write_text(json.dumps({"command": "join", "enrolled": True, "node": 1,
                                                       "cas": f"127.0.0.1:{free_ports(1)[0]}"}))
        api = self.enterContext(MockApi(home))
        self.addCleanup(api.shutdown)
        # Only lasting refusals mean that the chart is uninstalled.
        statuses = [503, 408, 401, 403, 500, 429, 503, 504, 404, 404, 404]
        api.answer = lambda *_: (statuses.pop(0), {"message": "no"})
        hook = api.start_pod(home / "hook", "leave", "--dir", home)
        self.addCleanup(hook.kill)
        self.assertEqual((hook.wait(2 * HANG_S), statuses), (OK, []))
