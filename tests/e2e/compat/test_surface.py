# SPDX-License-Identifier: Apache-2.0
"""Scripts that were written against release 0.1 keep working. This needs no history of the tree."""

import surface
from cluster import BUILD, Case


class Surface(Case):
    maxDiff = None

    def test_all_of_release_0_1_is_there(self):
        found = surface.of_everything(BUILD)
        self.assertEqual(surface.recorded().keys() - found.keys(), set())
        self.assertEqual(surface.broken(found), [])
