# SPDX-License-Identifier: Apache-2.0
"""The rights of clients across releases. ACL-7, ACL-8, ACL-12, LOG-10"""

import json
import re

from cluster import OK, run
from gateway import Gateway
from releases import NEW, OLD, OldCluster, ReleaseCase


class AccessLog(ReleaseCase):
    def test_gateways_readers_and_cursors_of_both_releases_share_one_log(self):
        with OldCluster() as c:
            def audit(programs, *words):
                done = run("avocado", "--cluster", c.yaml, "audit", "--json", *words, programs=programs)
                return [json.loads(line) for line in self.expect(done, OK).stdout.splitlines()]

            def read_at_both(suffix):
                for name, gateway in ("old", old), ("new", new):
                    with gateway.connect() as redis:
                        self.assertIsNone(redis("GET", f"card:{name}{suffix}"))
                self.eventually("both are recorded", lambda: {f"card:old{suffix}", f"card:new{suffix}"} <= {
                    e.get("key") for e in audit(OLD)})

            shown = c.policy("show", programs=OLD).stdout.decode()
            policy = re.sub(r"(?m)^policy: (\d+)", lambda m: f"policy: {int(m[1]) + 1}", shown)
            (c.base / "next.yaml").write_text(policy + 'access_log: {size: 16MiB, prefixes: ["card:"]}\n')
            self.expect(c.policy("set", c.base / "next.yaml", programs=OLD), OK)
            password = json.loads(run("avocado", "client", "add", "web", "--prefix", "web:", "--password", "--json", "--dir", c.dir,
                                      programs=OLD).stdout)["password"]
            old, new = Gateway(c), Gateway(c)
            old.words[0] = OLD / "avocado-gateway"
            with old, new:
                for gateway in old, new:
                    self.eventually("it has the access list", lambda: "can log in here" in gateway.log.read_text())
                with new.connect() as redis:
                    redis.pipeline(f"AUTH web {password}", *["GET card:forbidden"] * 500)
                read_at_both(1)
                cursor = audit(OLD, "--prefix", "card:new1")[-1]["cursor"]
                self.expect(c.upgrade("--to", NEW), OK)
                read_at_both(2)
            self.assertEqual(sum(e.get("count", 1) for e in audit(NEW) if e.get("outcome") == "denied"), 500)
            self.assertEqual([e["cursor"] for e in audit(OLD)], [e["cursor"] for e in audit(NEW)])
            self.assertLessEqual({"card:old2", "card:new2"}, {e.get("key") for e in audit(NEW, "--after", cursor)})
            self.assertNotIn("damaged", [e.get("reason") for e in audit(OLD)])
