# SPDX-License-Identifier: Apache-2.0
"""Real job queues through two gateways, while replicas and gateways are killed."""

import tempfile
from pathlib import Path

from cluster import BUILD, Case
from queues.run import LIBRARIES, WORKERS, is_installed, run
from queues.stores import Avocado


class Queues(Case):
    def check(self, name, jobs):
        library = LIBRARIES[name]
        if not is_installed(library):
            self.skipTest(f"{library.package} is not installed")
        with tempfile.TemporaryDirectory() as folder, Avocado(Path(folder, "store"), BUILD, gateways=2) as store:
            outcome = run(library, store, jobs // 2, [store.kill_replica], rate=500)
            self.assertEqual(outcome.lost, 0, outcome)
            outcome = run(library, store, jobs, store.faults(), rate=500)
            self.assertLessEqual(outcome.lost, 2 * WORKERS if library.loses_popped else 0, outcome)
            return outcome

    def test_sidekiq_does_its_jobs(self):
        self.check("Sidekiq", 2000)

    def campaign_four_queues_do_ten_thousand_jobs(self):
        for name in LIBRARIES:
            with self.subTest(name):
                print(name, self.check(name, 10_000)._replace(log=""))
