# SPDX-License-Identifier: Apache-2.0
"""The five commands of docs/operate/deploy.md, on three machines."""

import re
import shlex

from cluster import OK, ROOT
from hosts import HOSTS, HostsCase


@HOSTS
class Gateways(HostsCase):
    def test_five_commands_end_with_a_url(self):
        app, a, b, c = self.machines(3)
        self.names(a=a.ip)
        page = (ROOT / "docs/operate/deploy.md").read_text().split("```")[1].replace(".example", ".test")
        lines = re.findall(r"(?m)^([abc])\$  avocado ([^#\n]*)", page)
        self.assertEqual(len(lines), 5)
        for name, line in lines:
            host, words = {"a": a, "b": b, "c": c}[name], shlex.split(line)
            if "invite" in words:
                host.output("tee", "invite", stdin=a.sh("cat cas-data/invite").encode())
            said = self.expect(host.avocado(*words), OK).stdout.decode()
        url, ca = re.search(r"URL: (\S+)\nCA:  (.*)", said).groups()
        for n, h in enumerate((a, b, c), 1):
            app.sh(f"test $(redis-cli -u {url.replace(a.ip, h.ip)} --cacert {shlex.quote(ca)} incr n) = {n}")
        self.expect(b.avocado("status"), OK, "gateways: 3 of 3 serve")
