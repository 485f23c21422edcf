# SPDX-License-Identifier: Apache-2.0
"""Zones on one machine. tests/hosts/test_hosts_zones.py loses real ones."""

from cluster import OK, USAGE, Case, Cluster


class Zones(Case):
    def test_a_cluster_is_given_zones_and_loses_one(self):
        with Cluster("--groups", "8", "--rf", "3", "--restart", "no", nodes=4) as c:
            keys = [f"k{i}" for i in range(64)]
            self.expect(c.avocado("mput", *[word for key in keys for word in (key, "v")]), OK)
            self.expect(c.member("zone", "1=a", "5=b"), USAGE, "'5' is no member")
            self.expect(c.member("add", "--zone", "a/b"), USAGE, "not valid")
            self.expect(c.member("zone", "1=a", "2=a", "3=b", "4=c"), OK, "zone a: nodes 1, 2;", "without a zone: CAS")
            self.eventually("no zone is needed", lambda: [z["slots_at_risk"] for z in c.status()[1]["zones"]] == [0] * 3)
            c.kill(1)
            c.kill(2)
            self.assertEqual(len(self.expect(c.avocado("mget", *keys), OK).stdout.splitlines()), len(keys))
