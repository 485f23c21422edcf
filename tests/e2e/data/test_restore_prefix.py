# SPDX-License-Identifier: Apache-2.0
"""avocado restore --to brings the keys of one prefix back to an earlier time (BAK-18)."""

import json
import os
import pty
import subprocess
import tempfile
import time
from datetime import datetime, timedelta, timezone
from pathlib import Path

from cluster import BUILD, HANG_S, NOT_FOUND, OK, UNAVAILABLE, USAGE, Case, Cluster
from gateway import Gateway, GatewayCase
from rdb_samples import contents, run_all

LARGE = [b"%0500d" % i for i in range(400)]


def words(*lines):
    return [line.split() for line in lines]


class Prefix(GatewayCase):
    def setUp(self):
        super().setUp()
        self.folder = Path(tempfile.mkdtemp(dir=self.cluster.base))
        self.redis("flushall")

    def back_up(self, name, *options):
        """Returns a time that selects this backup, and no later one."""
        self.expect(self.cluster.avocado("backup", self.folder / name, *options), OK)
        second = int(time.time())
        self.eventually("the next second", lambda: time.time() >= second + 1)
        return datetime.fromtimestamp(second, timezone(timedelta(hours=2))).isoformat()

    def restore(self, code, when, *options, place=None):
        return self.expect(self.cluster.avocado("restore", place or self.folder, "--prefix", "app:", "--to", when, *options), code)

    def values(self):
        return {key: (kind, value, ttl is None) for key, (kind, value, ttl) in contents(self.redis).items()}

    def test_every_database_and_type_goes_back_and_other_keys_stay(self):
        for database in (0, 7):
            run_all(self.redis, [["select", database], ["rpush", "app:large", *LARGE], ["rpush", "app:same large", *LARGE],
                                 *words("mset app:changed 1 app:deleted 1 app:same 1 app:ttl 1 app 1 b 1", "sadd app:type 1")])
        before = self.values()
        when = self.back_up("z.backup")
        for database in (0, 7, 15):
            run_all(self.redis, [["select", database], ["rpush", "app:new large", *LARGE], ["set", "app:" + "k" * 2000, 1],
                                 *(["set", f"app:new:{i}", 1] for i in range(100)),
                                 *words("mset app:changed 2 app:type 2 app 2 app; 2 b 2", "del app:deleted", "expire app:ttl 5000",
                                        "rpush app:large more")])
        self.back_up("a.backup", "--since", self.folder / "z.backup")
        after = self.values()

        plan = json.loads(self.restore(OK, when, "--dry-run", "--json").stdout)["plan"]
        self.assertEqual([plan[change] for change in ("create", "revert", "remove", "unchanged")], [2, 8, 3 * 102 + 3, 4])
        self.assertIn({"change": "create", "key": "app:deleted", "db": 7}, plan["examples"])
        self.expect(self.restore(USAGE, when), USAGE, "z.backup", "remove: 309 keys", "--yes")
        self.assertEqual(self.values(), after)

        wanted = ({key: value for key, value in after.items() if not key[1].startswith(b"app:")} |
                  {key: value for key, value in before.items() if key[1].startswith(b"app:")})
        for _ in range(2):
            self.restore(OK, when, "--yes")
            self.assertEqual(self.values(), wanted)
        self.expect(self.cluster.avocado("check"), OK)
        self.restore(OK, "now", "--yes")
        self.assertEqual(self.values(), after)

    def test_an_interrupted_restore_is_completed_by_the_time_that_it_has_printed(self):
        run_all(self.redis, [["set", f"app:{i}", "old"] for i in range(3000)])
        before = self.values()
        self.back_up("first.backup")
        run_all(self.redis, [["set", f"app:{i}", "new"] for i in range(9000)])
        with self.cluster.start("restore", self.folder, "--prefix", "app:", "--to", "0s", "--yes") as process:
            advice = next(line for line in process.stdout if b"--to " in line)
            process.kill()
        self.back_up("second.backup")
        self.restore(OK, advice.split(b"--to ")[1].split()[0].decode(), "--yes")
        self.assertEqual(self.values(), before)

    def test_whatever_a_plan_prints_selects_its_backup_again(self):
        plans, second = [], datetime.now(timezone.utc) - timedelta(seconds=10)
        stamp = second.strftime("%Y%m%dT%H%M%SZ")
        for value, name in enumerate((f"avocado-0-0-{stamp}.backup", "by hand.backup", "third.backup")):  # within about a second
            self.redis("set", "app:a", value)
            self.expect(self.cluster.avocado("backup", self.folder / name), OK)
            plans.append(json.loads(self.restore(OK, "now", "--dry-run", "--json").stdout))
        for when, value in [(plan[key], value) for value, plan in enumerate(plans) for key in ("to", "taken")] + [(stamp, 0)]:
            self.restore(OK, when, "--yes")
            self.assertEqual(self.redis("get", "app:a"), b"%d" % value, when)
        stamp = datetime.fromisoformat(plans[2]["taken"]).strftime("%Y%m%dT%H%M%SZ")
        (self.folder / plans[0]["backup"]).rename(self.folder / f"avocado-0-0-{stamp}.backup")
        self.expect(self.restore(OK, stamp, "--dry-run"), OK, f"the backup is avocado-0-0-{stamp}")
        (self.folder / "third.backup").unlink()
        self.expect(self.restore(USAGE, plans[2]["to"], "--yes"), USAGE, "third.backup", "nothing was written")

    def test_a_backup_that_cannot_tell_the_state_is_not_used(self):
        run_all(self.redis, words("mset app:a 1 app:b 1"))
        self.back_up("part.backup", "--prefix", "app:a")
        self.expect(self.restore(NOT_FOUND, "1h", "--yes"), NOT_FOUND, "no backup from", "part.backup")
        for place in (self.folder, self.folder / "part.backup"):
            self.expect(self.restore(USAGE, "now", "--yes", place=place), USAGE, "only the keys that begin with")
        self.back_up("all.backup")
        self.expect(self.restore(USAGE, "1h", "--yes", place=self.folder / "all.backup"), USAGE, "after the time")
        for when in ("10", "2027-01-04", "2999-01-01T00:00:00Z"):
            self.restore(USAGE, when, "--yes")
        for options in (["--to", "now", "--yes"], ["--prefix", "app:", "--dry-run"], ["--prefix", "app:", "--to", "now", "--existing", "keep"]):
            self.expect(self.cluster.avocado("restore", self.folder, *options), USAGE)
        self.assertEqual(self.redis("dbsize"), 2)

    def test_a_prefix_that_matches_nothing_fails(self):
        run_all(self.redis, words("mset app:a 1 star* 1"))
        file = self.folder / "all.backup"
        self.expect(self.cluster.avocado("backup", file), OK)
        for options in (["--to", "now", "--yes"], ["--to", "now", "--dry-run"], ["--existing", "keep"]):
            self.expect(self.cluster.avocado("restore", file, "--prefix", "app:*", *options), NOT_FOUND, "'app:*'", "no pattern")
            self.expect(self.cluster.avocado("restore", file, "--prefix", "apq:", *options), NOT_FOUND, "check --prefix")
            self.expect(self.cluster.avocado("restore", file, "--prefix", "star*", *options), OK)

    def test_a_terminal_is_asked(self):
        self.back_up("empty.backup")
        self.redis("set", "app:new", 1)
        for answer, code, exists in ((b"\n", USAGE, 1), (b"y\n", OK, 0)):
            ours, theirs = pty.openpty()
            os.write(ours, answer)
            self.expect(subprocess.run([BUILD / "avocado", "--cluster", self.cluster.yaml, "restore", self.folder, "--prefix", "app:", "--to", "now"],
                                       stdin=theirs, capture_output=True, timeout=HANG_S), code, "[y/N]")
            os.close(ours), os.close(theirs)
            self.assertEqual(self.redis("exists", "app:new"), exists)


class FullStore(Case):
    """BAK-23"""

    def fill(self, redis, command):
        """Fills the store with `command(i)`, in steps of 50 KB."""
        for i in range(1000):
            if "OOM" in str(redis(*command(i))):
                return
        self.fail("the store does not get full")

    def test_a_rewind_succeeds_if_its_result_fits_and_is_refused_otherwise(self):
        with Cluster("--host-memory", "8M", nodes=1) as c:
            file, page = c.base / "good.backup", [b"x" * 1000] * 50
            rewind = ("restore", file, "--prefix", "app:", "--to", "now", "--yes")
            with Gateway(c) as gateway, gateway.connect() as redis:
                run_all(redis, [["rpush", "app:same", *LARGE]] * 15 + [["rpush", "app:queue", *LARGE]] * 5 + words("mset app:a 1 other 1"))
                self.expect(c.avocado("backup", file), OK)
                before = contents(redis)
                redis("set", "app:a", 2)
                self.fill(redis, lambda _: ("rpush", "app:queue", *page))
            self.expect(c.avocado(*rewind), OK)  # No gateway frees pages meanwhile.
            with Gateway(c) as gateway, gateway.connect() as redis:
                self.assertTrue(contents(redis) == before)
                self.expect(c.avocado("restore", file, "--existing", "keep"), OK)  # It would not fit twice.
                run_all(redis, words("del app:queue", "set app:new 1"))
                self.fill(redis, lambda _: ("rpush", "other:queue", *page))
                for command in rewind, ("restore", file, "--existing", "keep"):
                    self.expect(c.avocado(*command), UNAVAILABLE, "avocado grow", "nothing was written")
                self.assertEqual(redis("exists", "app:new", "app:same"), 2)

    def test_a_cache_evicts_nothing_for_a_rewind(self):
        with Cluster("--host-memory", "8M", "--eviction", "allkeys-lru other", nodes=1) as c, Gateway(c) as gateway, gateway.connect() as redis:
            run_all(redis, [["set", "other", 1]] + [["rpush", "app:queue", *LARGE]] * 22)
            self.expect(c.avocado("backup", c.base / "good.backup"), OK)
            before = contents(redis)
            redis("rpush", "app:queue", "bad")
            self.expect(c.avocado("restore", c.base / "good.backup", "--prefix", "app:", "--to", "now", "--yes"), OK)
            self.assertTrue(contents(redis) == before and len(before) == 2)
