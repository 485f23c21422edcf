# SPDX-License-Identifier: Apache-2.0
"""The folder and the supervisor of `avocado up` follow a change of the CA (CAS-41)."""

import http.client
import json
import os
import signal
import ssl
import subprocess
import time
import unittest

from cluster import OK, Case, Cluster, run


def step(c, name):
    tls = ssl.create_default_context(cafile=c.dir / "ca/ca.crt")
    tls.check_hostname = False
    tls.load_cert_chain(c.base / "owner.crt", c.dir / "owner.key")
    cas = http.client.HTTPSConnection((c.dir / "cas/address").read_text().strip(), context=tls)
    cas.request("POST", "/v1/ca", json.dumps({"step": name, "clients_know": True}))
    status = cas.getresponse().status
    cas.close()
    return status == 200


@unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "it waits long: AVOCADO_LONG=1 runs it")
class Ca(Case):
    def test_commands_and_restarts_work_under_the_next_ca(self):
        with Cluster(restart=True) as c:
            self.expect(c.avocado("put", "k", "v"), OK)
            subprocess.run(["openssl", "req", "-x509", "-key", c.dir / "owner.key", "-subj", "/CN=owner", "-out",
                            c.base / "owner.crt"], check=True)
            for name in ("add", "switch", "retire"):
                before = (c.dir / "client.crt").read_text()
                self.eventually(name, lambda: step(c, name) or time.sleep(0.5), 60)
                os.kill(c.service_pid("las"), signal.SIGHUP)
                self.eventually("client.crt follows", lambda: (c.dir / "client.crt").read_text() != before, 60)
            self.expect(run("avocado", "policy", "show", "--dir", c.dir), OK)
            c.kill(2)
            self.eventually("it is back", c.whole, 60)
            self.expect(c.avocado("get", "k"), OK, "v")
