# SPDX-License-Identifier: Apache-2.0
"""CLI-21: a login's files after other tools have handled them, and the warning when nothing renews them."""

import hashlib
import json
import os
import re
import subprocess
import sys
import unittest.mock

from cluster import BUILD, HANG_S, OK, ROOT, USAGE, preload, run
from gateway import Gateway
from world import BY_EVIDENCE, WorldCase

WARNING = "nothing will renew it"


def as_json(text):
    """What `yq -o json` makes of the file: no comment is left."""
    pairs = re.findall(r'(?m)^[ -]*(\w+): "?([^"\n]+)', text)
    members = [dict(pairs[i:i + 3]) for i in range(5, len(pairs), 3)]
    return json.dumps(dict(pairs[:5], members=members), indent="\t", sort_keys=True)


class ClientFiles(WorldCase):
    def setUp(self):
        super().setUp()
        self.serving(*BY_EVIDENCE)
        self.base, self.yaml = self.world.dir, self.world.dir / "app/client.yaml"
        made = self.world.owner("/v1/clients", {"order": "add", "name": "web", "may": [], "invite": True})
        self.invite = f"avocado1-{hashlib.sha256(made['ca'].encode()).hexdigest()[:40]}-{made['secret']}"
        (self.base / "step").write_bytes((13 * 3600).to_bytes(8, "little"))  # Certificates last a day.
        self.later = {**preload("clock_step.so"), "AVOCADO_CLOCK_STEP": str(self.base / "step")}

    def python(self, program, *args, env=()):
        env = {**os.environ, "PYTHONPATH": str(ROOT / "bindings/python"), **dict(env),
               "LD_LIBRARY_PATH": f"{BUILD}/client:{BUILD}/tests/e2e"}
        return subprocess.run([sys.executable, "-Bc", f"import sys, avocado_kv as kv; {program}", *args], env=env,
                              capture_output=True, timeout=HANG_S)

    def put(self, env=None):
        return self.expect(run("avocado", "--cluster", self.yaml, "--timeout", 30, "put", "k", "v", env=env), OK).stderr.decode()

    def renews_when_due(self):
        cert = self.yaml.with_name("client.crt")
        before = cert.read_bytes()
        self.eventually("it is renewed", lambda: self.assertEqual(self.put(self.later), "") or cert.read_bytes() != before, HANG_S)

    def test_it_renews_after_any_tool_or_warns(self):
        login = "print(kv.login(*sys.argv[1:], client='web', timeout=30))"
        self.assertIn(b"UsageError: invite", self.python(login, self.world.cas_address, "avocado1-0", self.yaml).stderr)
        self.expect(self.python(login, self.world.cas_address, self.invite + "\n", self.yaml), OK, str(self.yaml))
        self.yaml.write_text(as_json(self.yaml.read_text()), "utf-16")
        self.renews_when_due()

        self.yaml.with_name("client.crt.cas").unlink()  # Only the four files of release 0.1 were copied.
        self.assertEqual(self.put(), "")
        self.assertRegex(self.put(self.later), f"warning: .*{WARNING}.*avocado renew --auto")
        self.expect(self.python("kv.Client(sys.argv[1], wait=False)", self.yaml, env=self.later), OK, WARNING)
        with unittest.mock.patch.dict(os.environ, self.later), Gateway(self) as g:
            self.eventually("the gateway warns", lambda: WARNING in g.log.read_text())

        self.expect(run("avocado", "renew", "--auto", "--cluster", self.yaml), OK, "from now on")
        keys = json.loads(self.yaml.read_text())
        self.renews_when_due()
        self.yaml.write_text(json.dumps(keys | {"cas": "none"}))
        self.assertIn(WARNING, self.put(self.later))
        self.expect(run("avocado", "renew", "--auto", "--cluster", self.yaml), USAGE, "would have no effect")
