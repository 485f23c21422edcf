# SPDX-License-Identifier: Apache-2.0
"""Workers and producers of Celery, RQ and Sidekiq, with their default settings."""

import os
import shutil
import subprocess

from cluster import HANG_S, Case
from queues.run import end_group
from test_gateway_clients import APPS, DEBIAN_PYTHON, require

PYTHON_PRODUCER = [DEBIAN_PYTHON, "stock_jobs.py"]
LIBRARIES = {
    "celery": ([DEBIAN_PYTHON, "-m", "celery", "-A", "stock_jobs", "worker"], PYTHON_PRODUCER),
    "rq": ([DEBIAN_PYTHON, "-c", "import os, rq.cli; rq.cli.main(['worker', '--url', os.environ['REDIS_URL']])"], PYTHON_PRODUCER),
    "sidekiq": (["sidekiq", "-r", "./stock_jobs.rb"], ["ruby", "stock_jobs.rb"]),
}


class WorkersCase(Case):
    def spawn(self, name, words, env):
        folder = self.jobs_folder / name
        folder.mkdir(exist_ok=True)
        for app in APPS.glob("stock_jobs.*"):
            if not (folder / app.name).exists():
                shutil.copy(app, folder)
        with open(folder / "log", "a") as log:
            process = subprocess.Popen(words, cwd=folder, env=os.environ | env | {"LIBRARY": name},
                                       stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        self.addCleanup(end_group, process)
        return process

    def numbers(self, name, file):
        path = self.jobs_folder / name / file
        return set(path.read_text().split()) if path.exists() else set()

    def await_jobs(self, is_enough):
        def check():
            for name, process in self.running:
                self.assertIsNone(process.poll(), (self.jobs_folder / name / "log").read_text()[-3000:])
            return all(map(is_enough, LIBRARIES))

        self.eventually("the workers do their jobs", check, 2 * HANG_S)

    def await_more_jobs(self):
        before = {name: len(self.numbers(name, "done")) for name in LIBRARIES}
        self.await_jobs(lambda name: len(self.numbers(name, "done")) >= before[name] + 5)

    def start_workers(self, folder, url, **env):
        require("python3-celery and python3-rq", DEBIAN_PYTHON, "-c", "import celery, rq")
        require("ruby-sidekiq", "sidekiq", "--version")
        self.jobs_folder, env["REDIS_URL"] = folder, url
        self.workers, self.producers = ([(name, self.spawn(name, words[i], env)) for name, words in LIBRARIES.items()]
                                        for i in (0, 1))
        self.running = self.workers + self.producers
        self.await_more_jobs()

    def expect_all_jobs_done(self):
        for name, producer in self.producers:
            (self.jobs_folder / name / "enough").touch()
            self.assertEqual(producer.wait(HANG_S), 0)
        self.running = self.workers
        self.await_jobs(lambda name: self.numbers(name, "done") == self.numbers(name, "added"))
