# SPDX-License-Identifier: Apache-2.0
"""Scripts that were written against release 0.8 or a later one keep working. This needs no history of the tree."""

import surface
from cluster import BUILD, Case


class Surface(Case):
    maxDiff = None

    def test_all_of_every_release_is_there(self):
        newest = surface.RELEASES[-1]
        commands = [word for word in surface.recorded(newest)["avocado --help"] if not word.startswith("--")]
        found = surface.of_everything(BUILD, newest, commands)
        for release in surface.RELEASES:
            with self.subTest(release=release):
                self.assertEqual(surface.recorded(release).keys() - found.keys(), set())
                self.assertEqual(surface.broken(found, release), [])
