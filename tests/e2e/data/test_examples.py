# SPDX-License-Identifier: Apache-2.0
"""The applications of examples/ stay right while replicas, and they themselves, are killed."""

import contextlib
import http.client
import itertools
import random
import subprocess
import time
from collections import Counter

from cluster import BUILD, HANG_S, OK, Case, Cluster
from kills import under_kills


class Application(Case):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(restart=True))

    def start(self, name, *args, stdout=subprocess.PIPE):
        process = self.enterContext(subprocess.Popen([BUILD / f"examples/{name}", self.cluster.yaml, *args],
                                                     text=True, bufsize=1, stdin=subprocess.PIPE, stdout=stdout))
        self.addCleanup(process.kill)
        return process

    def ask(self, process, line):
        process.stdin.write(line + "\n")
        return process.stdout.readline().split()

    def finish(self, process):
        said = process.communicate(timeout=HANG_S)[0]
        self.assertEqual(process.returncode, 0)
        return said


class Sessions(Application):
    def serve(self, seconds):
        self.server = self.start("sessions", "0", str(seconds))
        self.port = int(self.server.stdout.readline().split()[-1])

    def call(self, method, path, body=None, etag=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=HANG_S)) as connection:
            connection.request(method, path, body, {"If-Match": etag} if etag else {})
            answer = connection.getresponse()
            answer.body = answer.read()
            return answer

    def create(self):
        self.eventually("the store is reached", lambda: self.call("POST", "/").status == 200, 60)
        return self.call("POST", "/", b"0").headers["Location"]

    def test_no_update_is_lost(self):
        def count():
            seen = self.call("GET", path)
            self.assertIn(seen.status, (200, 503))
            if seen.status == 200:
                value = int(seen.body) + 1
                outcomes.append((self.call("PUT", path, str(value), seen.headers["ETag"]).status, value))

        self.serve(3600)
        path, outcomes = self.create(), []
        under_kills(self, self.cluster, [count] * 3)
        written = [value for status, value in outcomes if status == 200]
        unknown = [value for status, value in outcomes if status == 504]
        last = int(self.call("GET", path).body)
        self.assertEqual(len(written), len(set(written)))
        self.assertLessEqual(max(written), last)
        self.assertLessEqual(set(range(1, last + 1)), {*written, *unknown})
        self.assertEqual([self.call(method, path).status for method in ("DELETE", "PUT", "GET")], [200, 404, 404])
        self.assertEqual([self.call("PUT", path, b"x", etag).status for etag in ('"0-0-0"', '"', "x")], [412] * 3)
        self.server.terminate()
        self.finish(self.server)

    def test_it_starts_before_the_store_and_sessions_expire(self):
        self.cluster.down()
        self.serve(1)
        self.assertEqual(self.call("POST", "/").status, 503)
        self.expect(self.cluster.up(), OK)
        path = self.create()
        self.eventually("the session ends", lambda: self.call("GET", path).status == 404, 60)


class LocksAndLimits(Application):
    def test_one_holder_at_a_time_and_tokens_rise(self):
        def job(worker):
            name = f"job{next(numbers)}"
            worker.stdin.write(name + "\n")
            self.eventually(name, lambda: log.read_text().count(f" {name}\n") == 3, 90)

        log, numbers = self.cluster.base / "log", itertools.count()
        with open(log, "a") as shared:
            victim, *workers = [self.start("lock", "printer", stdout=shared) for _ in range(4)]
        victim.stdin.write("doomed\n" * 5000)
        self.eventually("the victim holds the lock", lambda: log.read_text().split()[-4:-3] == ["begin"], 60)
        victim.kill()
        under_kills(self, self.cluster, [lambda w=w: job(w) for w in workers])
        self.cluster.down()
        self.expect(self.cluster.up(), OK)
        for worker in workers:
            job(worker)
            self.finish(worker)

        events = [(what, (int(a), int(b))) for what, a, b, _ in map(str.split, log.read_text().splitlines())]
        kept = sorted(token for what, token in events if what == "released")
        begun = [token for what, token in events if what == "begin"]
        self.assertEqual([e for e in events if e[0] in ("begin", "end") and e[1] in kept],
                         [(what, token) for token in kept for what in ("begin", "end")])
        self.assertEqual(len(begun), len(set(begun)))
        self.assertGreater(len(kept), len(begun) / 2)
        self.assertGreater(kept[-1][0], kept[0][0])

    def test_the_limit_holds_and_its_window_ends(self):
        workers, numbers, answers = [self.start("limit", "5", "3600") for _ in range(3)], itertools.count(), []
        under_kills(self, self.cluster, [lambda w=w: answers.append(self.ask(w, f"u{next(numbers) // 10}")) for w in workers])
        self.assertEqual(max(Counter(user for verdict, user in answers if verdict == "allow").values()), 5)
        brief = self.start("limit", "1", "1")
        for verdict in ("deny", "allow"):
            self.eventually(verdict, lambda: self.ask(brief, "ada")[0] == verdict, 60)
        for worker in (*workers, brief):
            self.finish(worker)


class Inventory(Application):
    def test_stock_and_sales_add_up(self):
        def new_order():
            return " ".join([f"o{next(numbers)}", *random.choices(list(stock), k=random.randint(1, 3))])

        def order_at_two():
            line = new_order()
            workers[1].stdin.write(line + "\n")
            told.append(self.ask(workers[2], line))
            told.append(workers[1].stdout.readline().split())

        def die_at_work():
            victim = self.start("inventory", "order")
            told.append(self.ask(victim, "\n".join(new_order() for _ in range(50))))
            time.sleep(random.random() / 200)
            victim.kill()
            victim.communicate()
            time.sleep(0.1)

        stock, numbers, told = {"apple": 10**6, "pear": 10**6, "plum": 10**6, "fig": 20}, itertools.count(), []
        for article, pieces in stock.items():
            self.expect(self.cluster.avocado("put", f"stock:{article}", pieces), OK)
        workers = [self.start("inventory", "order") for _ in range(3)]
        under_kills(self, self.cluster, [lambda: told.append(self.ask(workers[0], new_order())), order_at_two, die_at_work])
        self.assertEqual(self.ask(workers[0], "greedy apple" + " fig" * 21)[1], "void")
        for worker in workers:
            self.finish(worker)

        orders = {tuple(line.split()) for line in self.finish(self.start("inventory", "repair")).splitlines()}
        sold = Counter(piece for _, state, *pieces in orders if state == "sold" for piece in pieces)
        self.assertLessEqual(set(map(tuple, told)), orders)
        self.assertTrue(all(state == "sold" or "fig" in pieces for _, state, *pieces in orders))
        for article, pieces in stock.items():
            self.assertEqual(int(self.cluster.avocado("get", f"stock:{article}").stdout), pieces - sold[article])
            self.assertLessEqual(sold[article], pieces)
