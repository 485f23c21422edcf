# SPDX-License-Identifier: Apache-2.0
"""A live import exits with 0 only if the copy has every write, keeps deadlines right, and never harms its source."""

import os
import signal
import struct
import subprocess
import unittest.mock
from concurrent.futures import ThreadPoolExecutor

from cluster import HANG_S, NOT_FOUND, OK, UNAVAILABLE, free_ports, preload
from migration import LONG, SERVER, Case, Redis, Relay, server_of
from rdb_samples import run_all


class Failovers(Case):
    def test_a_promoted_replica_is_noticed_although_the_old_primary_still_lists_it(self):
        old = Redis(self)
        link = Relay(self, old.port)
        new = self.replica_of(link)
        process = self.follow(old)
        link.is_open.clear()
        run_all(new, [["replicaof", "no", "one"], ["set", "order", 1]])
        self.expect(self.interrupted(process), NOT_FOUND, "failover", f"127.0.0.1:{new.port}")

    def test_sentinel_never_lists_the_import_and_its_failover_is_noticed(self):
        old = Redis(self)
        new, port = self.replica_of(old), free_ports(1)[0]
        process = self.follow(old)
        (config := old.dir / "sentinel.conf").write_text(f"bind 127.0.0.1\nport {port}\nsentinel monitor shop 127.0.0.1 {old.port} 1\n")
        self.addCleanup(self.enterContext(subprocess.Popen(["redis-server", config, "--sentinel"], executable=SERVER, cwd=old.dir,
                                                           stdout=subprocess.DEVNULL)).kill)

        def sentinel(*words):
            return subprocess.run(["redis-cli", "-p", str(port), "sentinel", *words], capture_output=True, text=True).stdout.split()

        self.eventually("Sentinel knows the replica", lambda: "ok" in sentinel("replicas", "shop"))
        self.assertEqual(sentinel("replicas", "shop").count("name"), 1)
        self.switch_quickly(process)
        self.empty()
        process = self.follow(old)
        self.eventually("the failover begins", lambda: sentinel("failover", "shop") == ["OK"])
        self.eventually("it is announced", lambda: str(new.port) in sentinel("get-master-addr-by-name", "shop"))
        self.assertEqual(self.enterContext(new.connect())("set", "order", 1), "OK")
        done = self.interrupted(process)
        self.assertIn(done.returncode, (NOT_FOUND, UNAVAILABLE))
        self.assertRegex(done.stderr, b"failover|primary")

    def test_failover_chooses_the_real_replica_and_the_import_goes_on(self):
        old = Redis(self)
        process = self.follow(old)
        link = Relay(self, old.port)
        new = self.replica_of(link)
        link.is_open.clear()
        old("set", "order", "old")
        self.catch_up(old)
        self.assertEqual((old("incr", "n"), old("wait", 1, 1200)), (1, 0))
        self.assertEqual(old("failover"), "OK")
        link.is_open.set()
        self.eventually("the replica takes writes", lambda: new("set", "order", "new") == "OK")
        self.switch_quickly(process)
        self.assert_same(self.redis, new)

    def test_failover_does_not_choose_the_import_of_a_server_without_writes(self):
        source = Redis(self)
        self.follow(source)
        self.assertEqual(source("failover", "timeout", 300), "OK")
        self.eventually("it is over", lambda: source.info()["master_failover_state"] != "waiting-for-sync")
        self.assertEqual(source.info()["role"], "master")

    def test_replicas_that_stop_or_leave_without_writes_are_no_failover(self):
        source = Redis(self)
        stopped, detached, locked = (self.replica_of(source) for _ in range(3))
        locked("config", "set", "requirepass", "unknown to the import")
        process = self.follow(source)
        stopped.process.kill()
        detached("replicaof", "no", "one")
        source("set", "order", 1)
        self.switch_quickly(process)
        self.assert_same(self.redis, source)

    def test_an_address_that_a_client_announces_does_not_get_the_password(self):
        source, stranger = Redis(self), Redis(self)
        source("config", "set", "requirepass", "secret")
        with unittest.mock.patch.dict(os.environ, {"REDISCLI_AUTH": "secret"}):
            process = self.follow(source)
        source("publish", "__sentinel__:hello", f"127.0.0.1,26379,id,0,shop,127.0.0.1,{stranger.port},0")
        self.switch_quickly(process)
        self.assertEqual(set(stranger.info("commandstats")), {"cmdstat_ping", "cmdstat_info"})

    def test_the_switch_waits_for_a_replica_that_lags(self):
        primary = Redis(self)
        link = Relay(self, primary.port)
        process = self.follow(self.replica_of(link))
        link.is_open.clear()
        primary("set", "order", 1)
        process.send_signal(signal.SIGINT)
        self.assertRaises(subprocess.TimeoutExpired, process.wait, 1.5)
        link.is_open.set()
        self.expect(self.ended(process), OK)
        self.assert_same(self.redis, primary)

    def test_a_source_that_has_left_its_primary_is_noticed(self):
        primary = Redis(self)
        replica = self.replica_of(primary)
        process = self.follow(replica)
        replica("replicaof", "no", "one")
        primary("set", "order", 1)
        self.expect(self.interrupted(process), NOT_FOUND, "failover")

    @LONG
    def test_long_a_replica_that_is_silent_or_cut_off_fails_the_switch(self):
        for cause in ("only its primary can tell", "lost its primary"):
            self.empty()
            primary = Redis(self)
            link = Relay(self, primary.port)
            replica = self.replica_of(link)
            process = self.follow(replica)
            if cause == "lost its primary":
                run_all(primary, [["config", "set", "requirepass", "new"], ["client", "kill", "type", "replica"]])
            else:
                link.is_open.clear()
            primary("set", "order", 1)
            self.expect(self.interrupted(process), UNAVAILABLE, cause, "may lack the last writes")


class Harm(Case):
    def test_the_import_does_not_stand_in_for_a_replica_in_min_replicas_to_write(self):
        source = Redis(self)
        replica = self.replica_of(source)
        source("config", "set", "min-replicas-to-write", 1)
        process = self.follow(source)
        self.catch_up(source)
        replica.process.kill()
        self.eventually("Redis refuses writes", lambda: str(source("incr", "n")).startswith("NOREPLICAS"))
        self.switch(process)
        self.assert_same(self.redis, source)

    def test_a_shutdown_does_not_wait_for_the_import(self):
        source = Redis(self, "--shutdown-timeout", 10 * HANG_S)
        self.follow(source)
        self.catch_up(source)
        source.process.terminate()
        self.assertEqual(source.process.wait(HANG_S), 0)


class RedisCluster(Case):
    def start(self, program, nodes_n):
        """The first two nodes share the slots. The key "b" is at the first."""
        buses = free_ports(nodes_n)
        nodes = [Redis(self, "--cluster-enabled", "yes", "--cluster-port", bus, program=program) for bus in buses]
        for i, node in enumerate(nodes[:2]):
            node("cluster", "addslotsrange", i * 8192, i * 8192 + 8191)
        for node, bus in zip(nodes[1:], buses[1:]):
            nodes[0]("cluster", "meet", "127.0.0.1", node.port, bus)
        self.eventually("it serves", lambda: all(b"cluster_state:ok" in node("cluster", "info") for node in nodes))
        self.assertEqual(nodes[0]("set", "b", "old"), "OK")
        return nodes

    def test_a_failover_is_followed(self):
        old, other, new = self.start(SERVER, 3)
        self.assertEqual(new("cluster", "replicate", old("cluster", "myid")), "OK")
        self.eventually("all know the replica", lambda: new.info()["master_link_status"] == "up" and
                        all(b"slave" in node("cluster", "nodes") for node in (old, other)))
        process = self.follow(other)
        self.assertEqual(new("cluster", "failover"), "OK")
        self.eventually("the replica takes writes", lambda: new("set", "b", "new") == "OK")
        self.switch_quickly(process)
        self.assertEqual(self.redis("get", "b"), b"new")

    def test_a_slot_that_moves_stops_the_import_and_not_the_resharding(self):
        for program in (SERVER, server_of("valkey-server=9")):
            self.empty()
            giver, taker = self.start(program, 2)
            process, slot = self.follow(giver), giver("cluster", "keyslot", "b")
            run_all(taker, [["cluster", "setslot", slot, "importing", giver("cluster", "myid")]])
            run_all(giver, [["cluster", "setslot", slot, "migrating", taker("cluster", "myid")],
                            ["migrate", "127.0.0.1", taker.port, "b", 0, 5000]])
            self.expect(self.ended(process), UNAVAILABLE, "resharding")


class LateRemovals(Case):
    def test_a_removal_before_its_deadline_is_a_late_write(self):
        for fill, remove in (("set {} 1", "del {}"), ("set {} 1 ex 25", "unlink {}"), ("hset h {} 1", "hdel h {}")):
            with self.subTest(remove), ThreadPoolExecutor() as pool:
                self.empty()
                source = Redis(self)
                run_all(source, [fill.format(i).split() for i in range(3000)])
                ending = pool.submit(self.interrupted, self.follow(source))
                for i in range(3000):
                    if not ending.done():
                        source(*remove.format(i).split())
                        source("blpop", "a pause", 0.02)
                self.expect(ending.result(), NOT_FOUND, "still being written to")

    def test_keys_and_fields_that_expire_during_the_switch_are_none(self):
        for package in ("redis-server=6.2", "redis-server=8", "valkey-server=9"):
            with self.subTest(package):
                self.empty()
                source = Redis(self, "--hz", 100, program=server_of(package))
                process = self.follow(source)
                run_all(source, [["psetex", i, 1 + 10 * i, 1] for i in range(300)])
                if "6.2" not in package:
                    run_all(source, [["hsetex", f"h{i // 2}", "px", 1 + 10 * i, "fields", 1, i, 1] for i in range(300)])
                self.switch_quickly(process)
                self.eventually("all have expired", lambda: self.redis("keys", "[0-9]*") == [], 20)


class Clocks(Case):
    def clock(self, name, seconds):
        """Returns the environment of a program whose clock, like its children's, is ahead by so much. Another call sets it."""
        fd = os.open(file := self.cluster.base / name, os.O_WRONLY | os.O_CREAT)
        os.write(fd, struct.pack("q", seconds) * 8)
        os.close(fd)
        return {**preload("clock_step.so"), "AVOCADO_CLOCK_STEP": str(file)}

    def assert_same_time_left(self, source, keys):
        for key in keys:
            words = ["hpttl", key, "fields", 1, "f"] if key.startswith("hash") else ["pttl", key]
            before, found, after = (reply[0] if isinstance(reply, list) else reply
                                    for reply in (source(*words), self.redis(*words), source(*words)))
            self.assertTrue(0 < after and after - 1000 <= found <= before + 3000, (key, before, found))

    def write(self, source, suffix):
        run_all(source, [["set", f"far{suffix}", 1, "ex", 300], ["set", f"near{suffix}", 1, "ex", 29],
                         ["hsetex", f"hash far{suffix}", "ex", 300, "fields", 1, "f", 1],
                         ["hsetex", f"hash near{suffix}", "ex", 29, "fields", 1, "f", 1]])
        run_all(source, [["restore", f"hash restored{suffix}", 0, source("dump", f"hash far{suffix}")]])
        return [name + suffix for name in ("far", "near", "hash far", "hash near", "hash restored")]

    def test_the_time_left_is_that_of_the_source_whichever_clock_is_wrong(self):
        for source_s, import_s in ((-600, 0), (600, 0), (0, 600)):
            with self.subTest(source_s=source_s, import_s=import_s):
                self.empty()
                source = Redis(self, program=server_of("valkey-server=9"), env=self.clock("source", source_s))
                keys = self.write(source, " copied")
                with unittest.mock.patch.dict(os.environ, self.clock("import", import_s)):
                    process = self.follow(source)
                keys += self.write(source, " replayed")
                self.switch_quickly(process)
                self.assert_same_time_left(source, keys)
                self.expect(self.cluster.avocado("check", source.url), OK)
                self.empty()
                self.expect(self.cluster.avocado("import", "--once", source.url), OK)
                self.assert_same_time_left(source, keys)

    def test_a_clock_that_is_set_during_the_import(self):
        source = Redis(self, program=server_of("valkey-server=9"), env=self.clock("source", 600))
        keys = self.write(source, " before")
        process = self.follow(source)
        self.clock("source", 0)
        keys += self.write(source, " after")
        self.switch_quickly(process)
        self.assert_same_time_left(source, keys)

    def test_a_duration_of_redis_6_starts_when_the_source_ran_it(self):
        source = Redis(self, program=server_of("redis-server=6.2"))
        source("set", "copied", 1)
        process = self.follow(source)
        with open(f"/proc/{process.pid}/task/{process.pid}/children") as children:
            gateway = int(children.read())
        os.kill(gateway, signal.SIGSTOP)
        run_all(source, [["incr", "ahead of them"]] * 3000)
        run_all(source, [["setex", "setex", 300, 1], ["expire", "copied", 300], ["restore", "restored", 300000, source("dump", "copied")]])
        self.eventually("the import lags by 6 s", lambda: source("ttl", "setex") <= 294)
        os.kill(gateway, signal.SIGCONT)
        self.switch_quickly(process)
        self.assert_same_time_left(source, ["setex", "copied", "restored"])

    def test_a_killed_import_leaves_nothing_that_lives_much_longer_than_it_should(self):
        source = Redis(self, program=server_of("valkey-server=9"))
        keys = self.write(source, " copied")
        process = self.follow(source)
        keys += self.write(source, " replayed")
        self.catch_up(source)
        process.kill()
        for key in keys:
            left_s = self.redis("httl", key, "fields", 1, "f")[0] if key.startswith("hash") else self.redis("ttl", key)
            self.assertTrue(0 < left_s <= (46 if "near" in key else 301), (key, left_s))

    @LONG
    def test_long_leases_are_renewed_until_the_source_decides(self):
        source = Redis(self, "--enable-debug-command", "yes", program=server_of("valkey-server=9"))
        source("debug", "set-active-expire", 0)
        process = self.follow(source)
        run_all(source, [["set", "key", 1, "ex", 2], ["hsetex", "hash", "ex", 2, "fields", 1, "f", 1], ["rename", "hash", "renamed"],
                         ["hsetex", "overwritten", "ex", 2, "fields", 1, "f", 1], ["set", "overwritten", 1], ["set", "timer", 1, "ex", 500]])
        self.eventually("the first lease is over", lambda: source("ttl", "timer") < 450, 120)
        self.assertEqual(self.redis.pipeline("get key", "hget renamed f", "ttl overwritten"), [b"1", b"1", -1])
        self.switch_quickly(process)
        self.assertEqual(self.redis.pipeline("get key", "hget renamed f", "ttl overwritten"), [None, None, -1])
