# SPDX-License-Identifier: Apache-2.0
"""The rights of clients across releases. ACL-7, ACL-8, ACL-12, LOG-10"""

import json
import re

from cluster import OK, REFUSED, run
from gateway import Gateway
from releases import NEW, OLD, OldCluster, ReleaseCase, measurement, only, since


@only("0.2")
class Access(ReleaseCase):
    def test_its_clients_are_kept_apart_and_a_bad_name_does_no_more_harm(self):
        with OldCluster() as c:
            def old(name, *words, programs=OLD):
                return run("avocado", "--cluster", c.base / name / "client.yaml", "--timeout", 30, *words, programs=programs)

            def new(name, *words):
                """The release refuses a certificate that was renewed after the upgrade."""
                return old(name, *words, programs=NEW)

            def order(*words):
                self.expect(run("avocado", "client", *words, "--dir", c.dir, "--timeout", 50), OK)

            def is_refused(name, key):
                self.eventually(f"{name} is refused", lambda: new(name, "put", key, "x").returncode == REFUSED, 60)

            cas = (c.dir / "cas/address").read_text().strip()
            invite = json.loads(run("avocado", "invite", "--dir", c.dir, "--uses", 3, "--json", programs=OLD).stdout)
            for name in ("web", "leaked", "gone"):
                self.expect(run("avocado", "login", cas, "--invite", invite["invite"], "--client", name, "--out",
                                c.base / name / "client.yaml", programs=OLD), OK)
            for name in ("gone", "laptop\x7f"):
                self.expect(c.policy("revoke", name, programs=OLD), OK)
            self.assertNotEqual(old("web", "renew").returncode, OK)

            self.expect(c.upgrade("--to", NEW), OK)
            self.expect(new("web", "renew"), OK)
            is_refused("gone", "k")
            order("rotate", "leaked")  # Only the audit log knows this name.
            is_refused("leaked", "k")
            order("grant", "web", "--prefix", "web:")
            is_refused("web", "k")
            self.expect(new("web", "renew"), OK)
            self.expect(new("web", "put", "web:1", "x"), OK)
            order("add", "gone", "--all")
            is_refused("gone", "k")


@since("0.7")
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


@only("0.4")
class Verify(ReleaseCase):
    def test_its_cas_can_be_verified_but_not_what_it_admits(self):
        with OldCluster(nodes=1) as c:
            def verify(*words):
                return run("avocado", "verify", (c.dir / "cas/address").read_text().strip(), "--ca-out", out, *words)

            out, cas = c.base / "redis-ca.crt", measurement(OLD / "avocado-cas").decode()
            (c.base / "release.txt").write_text(f"software:{cas}  avocado-cas\n")
            self.expect(verify("--accept", c.base / "release.txt"), REFUSED, "takes release 0.5")
            self.assertFalse(out.exists())
            self.expect(verify("--measurement", cas, "--software", c.dir / "sw/root/root_ca.pem"), OK, "no separate CA")
            self.assertEqual(out.read_text(), (c.dir / "ca/ca.crt").read_text())


@only("0.3")
class DeniedCommands(ReleaseCase):
    def test_neither_its_cas_nor_its_gateway_ignores_them(self):
        with OldCluster() as c:
            def client(*words):
                return run("avocado", "client", *words, "--dir", c.dir, "--json")

            def log_in(gateway):
                with gateway.connect() as redis:
                    return redis("AUTH", "web", password).split()[0]

            self.expect(client("add", "web", "--all", "--deny", "flushall"), REFUSED, "upgrade")
            password = json.loads(self.expect(client("add", "web", "--all", "--password"), OK).stdout)["password"]
            old, new = Gateway(c), Gateway(c)
            old.words[0] = OLD / "avocado-gateway"
            with old, new:
                self.assertEqual([log_in(old), log_in(new)], ["OK", "OK"])
                self.expect(c.upgrade("--to", NEW), OK)
                self.expect(client("grant", "web", "--deny", "flushall"), OK)
                self.eventually("the old gateway refuses the user", lambda: log_in(old) == "WRONGPASS")
                self.assertEqual(log_in(new), "OK")
