# SPDX-License-Identifier: Apache-2.0
"""Scheduled backups in S3-compatible storage, against SeaweedFS on loopback. BAK-10, BAK-11, ACL-14"""

import contextlib
import json
import os
import socket
import subprocess
import tempfile
import unittest
import urllib.request
from pathlib import Path

import conda
from cluster import HANG_S, NOT_FOUND, OK, REFUSED, USAGE, Case, Cluster, run
from gateway import Gateway, server_certificate
from test_backup import amend_policy

SECRET = "a/secret+key"
long = unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "it waits long: AVOCADO_LONG=1 runs it")


class Storage:
    """The tests look into the bucket through SeaweedFS' own file interface, which needs no signature."""

    def __enter__(self):
        weed = conda.programs("seaweedfs=4.18") / "weed"
        self.temporary = tempfile.TemporaryDirectory()
        folder = Path(self.temporary.name)
        self.cert, key = server_certificate(folder)
        (folder / "s3.json").write_text(json.dumps({"identities": [
            {"name": "test", "credentials": [{"accessKey": "test", "secretKey": SECRET}], "actions": ["Admin", "Read", "Write", "List"]}]}))
        with contextlib.ExitStack() as held:
            self.ports = {f"{part}.port{kind}": held.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
                          for part in ("master", "volume", "filer", "s3") for kind in ("", ".grpc")}
        self.process = subprocess.Popen(
            [weed, f"-logdir={folder}", "server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none", "-dir=.",
             "-master.volumeSizeLimitMB=64", "-volume.max=32", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock",
             "-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock", f"-s3.cert.file={self.cert}", f"-s3.key.file={key}",
             *(f"-{name}={port}" for name, port in self.ports.items())],
            cwd=folder, env={"HOME": str(folder)}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.temporary.cleanup()

    def call(self, method, path, data=None):
        request = urllib.request.Request(f"http://127.0.0.1:{self.ports['filer.port']}/buckets/vault/{path}", data,
                                         {"Accept": "application/json"}, method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=HANG_S) as response:
            return response.read()

    def serves(self):
        assert self.process.poll() is None, "SeaweedFS has ended"
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.ports["s3.port"])):
            return self.call("PUT", "probe", b"x")

    def names(self, prefix):
        return sorted(Path(entry["FullPath"]).name for entry in json.loads(self.call("GET", f"{prefix}/?limit=5000"))["Entries"])

    def configure(self, cluster, **changes):
        settings = {"ENDPOINT_URL": f"https://127.0.0.1:{self.ports['s3.port']}", "ACCESS_KEY_ID": "test",
                    "SECRET_ACCESS_KEY": f'"{SECRET}"', "CA_BUNDLE": self.cert} | changes
        (cluster.dir / "s3.env").write_text("".join(f"AWS_{name}={value}\n" for name, value in settings.items()))


class S3(Case):
    @classmethod
    def setUpClass(cls):
        os.environ["no_proxy"] = "127.0.0.1"
        cls.storage = cls.enterClassContext(Storage())

    def start(self):
        c = self.enterContext(Cluster(nodes=1, restart=True))
        self.eventually("SeaweedFS serves", self.storage.serves)
        self.storage.configure(c)
        return c

    def schedule(self, c, prefix):
        self.eventually("the policy is taken", lambda: amend_policy(c, f"backup:\n  every: 1h\n  keep: 2\n  s3: s3://vault/{prefix}").returncode == OK)

    def take(self, c, *options):
        return run("avocado", "backup", "--scheduled", c.dir, *options)

    def test_a_restore_from_the_bucket_ends_before_applications_write(self):
        c = self.start()
        redis = self.enterContext(self.enterContext(Gateway(c)).connect())
        values = [os.urandom(900_000) for _ in range(20)]  # more than one part of an upload
        self.assertEqual({redis("SET", i, value) for i, value in enumerate(values)} | {redis("SET", "counter", 3045)}, {"OK"})
        self.schedule(c, "env=a")
        self.eventually("a backup", lambda: self.take(c).returncode == OK)

        self.expect(run("avocado", "client", "pause", "--dir", c.dir), OK)
        c.down()
        self.expect(c.up(), OK)
        self.assertEqual(redis("INCR", "counter").code, "LOADING")
        self.expect(self.take(c, "--find-last"), OK)
        self.expect(c.avocado("restore", "s3://vault/env=a/"), OK, "21 records written")
        self.expect(run("avocado", "client", "resume", "--dir", c.dir), OK)
        self.eventually("the gateway serves", lambda: redis("GET", "counter") == b"3045")
        self.assertTrue(redis("MGET", *range(20)) == values)

    def test_only_the_oldest_backups_of_the_series_are_removed(self):
        c = self.start()
        self.schedule(c, "kept")
        self.eventually("a backup", lambda: self.take(c).returncode == OK)
        series = self.storage.names("kept")[0].rpartition("-")[0]
        foreign = [f"avocado-0-0-20200101T{i:06}Z.backup" for i in range(1005)] + [f"{series}-notes.txt"]  # two pages of a listing
        old = [f"{series}-2020010{day}T000000Z.backup" for day in (1, 2, 3)]
        for name in foreign + old:
            self.storage.call("PUT", f"kept/{name}", b"")
        self.expect(self.take(c), OK)
        names = set(self.storage.names("kept"))
        self.assertEqual((len(names - set(foreign)), set(foreign) - names, names & set(old[:2])), (2, set(), set()))
        newest = max(names - set(foreign))
        self.expect(c.avocado("backup", "--verify", "s3://vault/kept"), OK, newest, "of another cluster")
        self.expect(c.avocado("backup", "--verify", f"s3://vault/kept/{newest}"), OK)
        self.storage.call("DELETE", f"kept/{newest}")
        self.expect(self.take(c, "--find-last"), NOT_FOUND, "take a new backup")

    def test_errors_name_the_setting(self):
        c = self.start()
        for location in ("s3://vault/nothing", "s3://vault/nothing.backup"):
            self.expect(c.avocado("restore", location), NOT_FOUND, "nothing was written")
        for location in ("s3://", "s3://vault/../a", "s3://vault/a?b"):
            self.expect(c.avocado("restore", location), USAGE, "s3://BUCKET/PREFIX")
            self.expect(amend_policy(c, f"backup:\n  every: 1h\n  s3: '{location}'"), REFUSED, "s3://BUCKET/PREFIX")
        for change, code, text in (({"SECRET_ACCESS_KEY": "wrong"}, REFUSED, "SignatureDoesNotMatch"), ({"CA_BUNDLE": ""}, REFUSED, "AWS_CA_BUNDLE"),
                                   ({"ACCESS_KEY_ID": ""}, USAGE, "AWS_ACCESS_KEY_ID")):
            self.storage.configure(c, **change)
            self.expect(c.avocado("restore", "s3://vault"), code, text)

    @long
    def test_status_counts_a_backup_only_while_it_exists(self):
        c = self.start()
        self.schedule(c, "lost")

        def await_status(text):
            self.eventually(text, lambda: text in str(run("avocado", "status", "--dir", c.dir).stdout), 120)

        await_status("the last good backup is")
        self.eventually("it is uploaded", lambda: self.take(c, "--find-last").returncode == OK)
        path = "lost/" + self.storage.names("lost")[0]
        backup = self.storage.call("GET", path)
        self.storage.call("DELETE", path)
        await_status("BACKUP MISSING")
        self.assertNotIn("backup_at", c.status()[1]["cas"]["health"])
        self.storage.call("PUT", path, backup)
        await_status("the last good backup is")
