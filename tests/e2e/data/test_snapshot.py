# SPDX-License-Identifier: Apache-2.0
"""Backups, exports and scans of one instant, under load and faults, and with slow readers."""

import json

from cluster import NOT_FOUND, OK, ClusterCase


class SlowReaders(ClusterCase):
    options = ("--groups", 16)

    def test_a_key_that_expires_while_the_output_waits_stays_gone(self):
        c = self.cluster
        # The key lies in the first page of its group, behind enough bytes to fill a pipe.
        self.expect(c.avocado("import", "-", stdin=b"".join(b"a%04d\t%0700d\n" % (i, 0) for i in range(500))), OK)
        self.expect(c.avocado("put", "b-session", "alive", "--ttl", "2s"), OK)
        self.expect(c.avocado("put", "c-session", "alive", "--ttl", "900s"), OK)
        commands = (["backup", "-"], ["export"], ["export", "--snapshot"], ["scan", "--values", "--json"])
        readers = [c.start(*words) for words in commands]
        self.eventually("it expires", lambda: c.avocado("get", "b-session").returncode == NOT_FOUND)
        left = json.loads(c.avocado("scan", "c", "--values", "--json").stdout.splitlines()[0])["ttl_ms"]
        outputs = [reader.communicate()[0] for reader in readers]
        self.assertEqual([reader.returncode for reader in readers], [OK] * len(readers))
        for text in outputs[1:]:
            self.assertNotIn(b"b-session", text)
        self.assertLessEqual(json.loads(outputs[-1].splitlines()[-2])["ttl_ms"], left + 100)
        self.expect(c.avocado("restore", "-", stdin=outputs[0]), OK, "0 records written")
