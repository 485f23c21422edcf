# SPDX-License-Identifier: Apache-2.0
"""docs/operate/clouds/README.md in QEMU: a release's images, booted with the user data that its modules have planned."""

import base64
import http.client
import itertools
import json
import os
import re
import socket
import subprocess
import threading
import time
import unittest
from urllib.parse import urlsplit

import tofu
from buckets import Bucket
from clouds import ACCESS_TOKEN
from cluster import BUILD, OK, run
from data_disks import mounted
from gateway import Connection, server_certificate, tls_context
from guest_roles import found_in, open_capsule, scalar_of
from guests import METADATA, ROUTER, address_of, ip, tool
from lossy_disk import LossyDisk
from secure_boot import variables_with
from security.test_guest import BOOT_S, KERNEL, GuestCase
from time_server import time_server

VMS, BALANCER, BUCKET = (1, 2, 3), "10.78.0.100", "avocadotest"
KEY, VALUE = "a key for nobody else", "a value for nobody else"
WATCH_S = 60


def health_check(address, path="/ready"):
    """Returns the HTTP status, or None if there is no answer."""
    connection = http.client.HTTPConnection(address, 7080, timeout=5)
    try:
        connection.request("GET", path)
        return connection.getresponse().status
    except OSError:
        return None
    finally:
        connection.close()


def connect(url, ca_file):
    """Plays Google's balancer too: it routes its address to a VM that passes the health check."""
    parts = urlsplit(url)
    for number in VMS:
        if health_check(address_of(number)) == 200:
            ip(f"route replace {BALANCER} via {address_of(number)}")
            plain = socket.create_connection((parts.hostname, parts.port), 20)
            redis = Connection(tls_context(ca_file).wrap_socket(plain, server_hostname=parts.hostname))
            redis("AUTH", parts.username, parts.password)
            return redis
    raise ConnectionError("no VM is ready")


class Writer(threading.Thread):
    """Sets new keys through the balancer, and repeats none."""

    def __init__(self, url, ca_file):
        super().__init__()
        self.target, self.acknowledged, self.failed, self.stopping = (url, ca_file), [], 0, threading.Event()
        self.keys = (f"{KEY} {number}" for number in itertools.count())
        self.start()

    def write(self, redis):
        while not self.stopping.wait(1):
            key = next(self.keys)
            self.failed += 1
            if redis("SET", key, VALUE) != "OK":
                return
            self.failed -= 1
            self.acknowledged.append(key)

    def run(self):
        while not self.stopping.wait(2):
            try:
                with connect(*self.target) as redis:
                    self.write(redis)
            except (OSError, EOFError):
                pass

    def stop(self):
        self.stopping.set()
        self.join()


class CloudCase(GuestCase):
    @classmethod
    def setUpClass(cls):
        tofu.installation()
        super().setUpClass()

    def publish(self, image, name):
        """Returns the release's list of measurements."""
        self.expect(tool("publish", "--emulated", BUILD / "avocado", image, self.dir / name), OK)
        return next((self.dir / name).glob("*-guest.txt"))

    def plan(self, cloud, *options):
        self.list = self.publish(self.image, "release")
        self.bucket_ca, key = server_certificate(self.dir, "bucket", f"IP:{ROUTER}")
        self.bucket = self.enterContext(Bucket(cloud, ROUTER, BUCKET, (self.bucket_ca, key)))
        self.expect(self.owner("owner", "init", "--cloud", cloud, "--accept", self.list, *options, "--tofu-dir", self.dir / "tofu",
                               "--machines", ",".join(map(address_of, VMS)), "--balancer", BALANCER, "--bucket", BUCKET, "--own-route",
                               "--software", self.dir / "sw/root/root_ca.pem", "--host-memory", "32M", "--enclave-memory", "32M"), OK)
        platform = {file.name: base64.b64encode(file.read_bytes()).decode() for file in (self.dir / "sw/platform").iterdir()}
        bucket = {"bucket-endpoint": self.bucket.url, "bucket-ca.pem": base64.b64encode(self.bucket_ca.read_bytes()).decode()}
        self.planned = tofu.plan(self.dir / "tofu", cloud, platform | bucket)


class Azure(CloudCase):
    def test_the_vhd_boots_with_the_planned_user_data_and_the_listed_registers(self):
        self.plan("azure", "--region", "westeurope")
        self.enterContext(LossyDisk(self.dir / "data1", 256 << 20))
        guest = self.site.boot(1, next(self.list.parent.glob("*.vhd")), "data1", cloud="azure", user_data=self.planned.user_data[0])
        self.says(guest, "waiting at 10.78.0.11:7000")
        self.assertTrue(self.site.instances[address_of(1)].is_ready)
        listed = {int(number): value for value, number in re.findall(r"(\w+) +azure/pcr(\d+)", self.list.read_text())}
        self.assertLessEqual({4, 9}, listed.keys())
        self.assertLessEqual(listed.items(), guest.pcrs().items())
        self.says(guest, "Azure took the report")

        # With a policy that wants another value, the diagnosis must replay the log that real firmware has written.
        policy = self.dir / "owner/policy.yaml"
        policy.write_text(policy.read_text().replace(listed[4], "f" * 64))
        said = self.succeeds(self.owner, "owner", "diagnose", "--timeout", 20).decode()
        self.assertIn(f"pcr4 is {listed[4]}", said)
        self.assertIn("The event log reproduces this value", said)
        guest.press_power_button()
        self.says(guest, "the host stopped in order")


class Google(CloudCase):
    def boot(self, number):
        """With Secure Boot. The policy names the PCRs of the signed image."""
        archive, certificate = (next(self.list.parent.glob(name)) for name in ("*-google.tar.gz", "*.der"))
        if not archive.with_name("disk.raw").exists():
            subprocess.run(["tar", "-xf", archive], cwd=archive.parent, check=True)
        self.guests[number] = self.site.boot(number, archive.with_name("disk.raw"), self.disks[number].path, cloud="google",
                                             user_data=self.planned.user_data[number - 1],
                                             secure_boot=variables_with(certificate.read_bytes()))

    def new_disk(self, name):
        (self.dir / "hosts").mkdir(exist_ok=True)
        disk = self.enterContext(LossyDisk(self.dir / f"data{name}", 256 << 20))
        os.link(disk.medium, self.dir / "hosts" / disk.medium.name)
        return disk

    def cut_power(self, *numbers):
        for number in numbers:
            self.guests[number].lose_power()
        for number in numbers:
            self.disks[number].power_cycle()

    def keeps_writing(self):
        enough = len(self.writer.acknowledged) + 3
        self.eventually("the client writes", lambda: len(self.writer.acknowledged) >= enough)

    def is_whole(self):
        self.eventually("all gateways are ready", lambda: all(health_check(address_of(number)) == 200 for number in VMS))
        self.has_three_voters()
        self.eventually("all replicas vote", lambda: self.owner("status", "--timeout", 50).returncode == OK)
        self.keeps_writing()
        keys = list(self.writer.acknowledged)
        values = subprocess.run(["redis-cli", "-u", self.url, "--cacert", self.ca_file, "mget", *keys], capture_output=True, text=True)
        self.assertEqual(values.stdout.splitlines(), [VALUE] * len(keys))

    def metric(self, name):
        done = run("avocado", "status", "--metrics", "--cluster", self.dir / "monitor/client.yaml", timeout=BOOT_S)
        return [float(value) for value in re.findall(rf"^{name}(?:{{.*}})? (\S+)", done.stdout.decode(), re.M)]

    def verify(self, listed):
        return run("avocado", "verify", f"{address_of(2)}:7000", "--accept", listed, "--fingerprint", self.fingerprint,
                   "--software", self.dir / "sw/root/root_ca.pem", "--timeout", 50, timeout=BOOT_S)

    def create(self):
        self.plan("google", "--region", "us-central1", "--project", "project", "--backup-every", "5m")
        self.enterContext(time_server(METADATA))
        self.guests, self.disks = {}, {number: self.new_disk(number) for number in VMS}
        for number in VMS:
            self.boot(number)
        for guest in self.guests.values():
            self.says(guest, "waiting at")
            self.assertIn("guest: Secure Boot is on", guest.console())

    def bootstrap(self):
        result = json.loads(self.succeeds(self.owner, "owner", "bootstrap", "--json"))
        self.url, self.ca_file, self.fingerprint = result["url"], result["redis_ca_file"], result["fingerprint"]
        self.assertEqual(urlsplit(self.url).hostname, BALANCER)
        self.writer = Writer(self.url, self.ca_file)
        self.addCleanup(self.writer.stop)
        self.is_whole()
        self.assertEqual(health_check(BALANCER, "/metrics"), 404)
        self.succeeds(self.verify, self.list)
        self.succeeds(self.owner, "client", "add", "monitor", "status:", "--client-only", "--out", self.dir / "monitor/client.yaml",
                      "--timeout", 50)

    def reset_one(self):
        self.cut_power(1)
        self.keeps_writing()
        self.boot(1)
        self.says(self.guests[1], "ready: node 1")
        self.is_whole()

    def upgrade(self):
        """The second VM also loses its disk."""
        old, self.list = self.list, self.publish(self.build_other_image(), "next-release")
        request = self.dir / "request"
        command = self.site.start(BUILD / "avocado", "owner", "upgrade", self.list, "--dir", "owner", "--timeout", "10m", "--replace-with",
                                  "echo $AVOCADO_VM >next; mv next request; while [ -e request ]; do sleep 1; done")
        for _ in VMS:
            self.eventually("a VM is to be replaced", lambda: request.exists() or command.poll() is not None)
            number = int(request.read_text())
            self.guests[number].press_power_button()
            self.says(self.guests[number], "the host stopped in order")
            self.guests[number].qemu.wait(BOOT_S)
            if number == 2:
                self.disks[number] = self.new_disk("2-new")
            self.boot(number)
            request.unlink()
        self.assertEqual(command.wait(BOOT_S), OK)
        self.is_whole()
        self.succeeds(self.verify, self.list)
        self.assertIn(b"pcr4", self.verify(old).stderr)

    def grow(self):
        self.succeeds(self.owner, "grow", "--host-memory", "64M", "--enclave-memory", "48M", "--timeout", "10m")
        self.is_whole()
        for guest in self.guests.values():
            self.assertEqual(guest.console().count("ready: node"), 2)

    def restore_a_backup(self):
        self.eventually("monitoring sees backups", lambda: len(self.bucket.objects()) > 1 and any(self.metric("avocado_cas_backup_at")))
        (self.dir / "owner/s3.env").write_text(f"AWS_ENDPOINT_URL={self.bucket.url}\nAVOCADO_S3_API=google\nAVOCADO_S3_TOKEN={ACCESS_TOKEN}\n"
                                               f"AWS_CA_BUNDLE={self.bucket_ca}\n")
        self.succeeds(self.client, "del", self.writer.acknowledged[0])
        self.succeeds(self.owner, "restore", f"s3://{BUCKET}/avocado", "--existing", "keep", "--timeout", 50)
        self.is_whole()

    def lose_all(self):
        self.cut_power(*VMS)
        for number in VMS:
            self.boot(number)
        for guest in self.guests.values():
            self.says(guest, "waiting to join")
        self.eventually("status asks for a recovery", lambda: "avocado recover" in str(self.owner("status")))
        self.eventually("the alert has data", lambda: self.metric("avocado_recovery_needed") == [1])
        self.expect(self.owner("recover", "--timeout", "10m"), OK)
        self.is_whole()

    def watch(self):
        """No supervisor restarts anything after the recovery."""
        starts = {number: len(guest.console()) for number, guest in self.guests.items()}
        until = time.monotonic() + WATCH_S
        while time.monotonic() < until:
            self.keeps_writing()
        for number, guest in self.guests.items():
            self.assertNotRegex(guest.console()[starts[number]:], r"(node \d|the CAS|the gateway) (started|ended)")

    def search_what_the_cloud_has_seen(self):
        self.cut_power(*VMS)
        hosts, mount = self.dir / "hosts", self.dir / "mount"
        mount.mkdir()
        with mounted(BUILD / "avocado-disk", self.disks[1].medium, mount):
            share, root, rows = open_capsule(mount / "host/journals/node-1", self.dir / "owner/recovery.key")
        ca_key = json.loads(rows["meta"]["ca"])["key"].encode()
        secrets = {"share": share, "root key": root, "CA's key": scalar_of(ca_key), "key": KEY.encode(), "value": VALUE.encode(),
                   "a line of the CA's key": ca_key.splitlines()[2], "password": urlsplit(self.url).password.encode()}
        secrets |= {name: scalar_of((self.dir / "owner" / name).read_bytes()) for name in ("owner.key", "recovery.key", "client.key")}
        for file in (*self.dir.glob("guest*.log"), *self.dir.glob("guest*.vars"), self.dir / "tofu/main.tf"):
            os.link(file, hosts / file.name)
        (hosts / "state").write_text(self.planned.text)
        (hosts / "bucket").write_bytes(b"".join(version.data for version in self.bucket.versions))
        (hosts / "control").write_text(VALUE)
        self.assertEqual(found_in(hosts, secrets), {"value in control"})

    def test_the_first_year(self):
        self.create()
        for step in (self.bootstrap, self.reset_one, self.upgrade, self.grow, self.restore_a_backup, self.lose_all, self.watch):
            began = time.monotonic()
            step()
            print(f"{step.__name__}: {time.monotonic() - began:.0f} s; so far {len(self.writer.acknowledged)} writes were acknowledged, "
                  f"and {self.writer.failed} failed", flush=True)
        self.search_what_the_cloud_has_seen()


def load_tests(_loader, tests, _pattern):
    """One of the longer tests: it exists only where a kernel package is named."""
    return tests if KERNEL else unittest.TestSuite()
