# SPDX-License-Identifier: Apache-2.0
"""Backups reach the buckets of Azure and Google with the credentials that a guest's script fetches, all against mocks on
loopback. BAK-10"""

import os
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from buckets import Bucket
from clouds import ACCESS_TOKEN, Instance, Metadata
from cluster import NOT_FOUND, OK, REFUSED, ROOT, USAGE, Case, Cluster, run
from gateway import server_certificate

URL = "s3://backups/avocado"


@unittest.skipUnless(shutil.which("busybox") and shutil.which("curl"), "needs busybox and curl")
class CloudBuckets(Case):
    def start_script(self, instance, endpoint):
        os.environ["no_proxy"] = "127.0.0.1"
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        metadata = Metadata(("127.0.0.1", 0), {"127.0.0.1": instance})
        self.addCleanup(metadata.close)
        with open(self.folder / "console", "w") as console:
            script = subprocess.Popen([ROOT / "packaging/guest/root/bucket-credentials", instance.cloud, self.folder, endpoint,
                                       f"127.0.0.1:{metadata.server_address[1]}", "0.5"], stderr=console, process_group=0)
        self.addCleanup(script.wait)
        self.addCleanup(os.killpg, script.pid, signal.SIGKILL)

    def await_file(self, name, text):
        self.eventually(f"{text} in {name}", lambda: (self.folder / name).exists() and text in (self.folder / name).read_text())

    def check_backups(self, cloud):
        ca, key = server_certificate(Path(self.enterContext(tempfile.TemporaryDirectory())))
        bucket, instance = self.enterContext(Bucket(cloud, certificate=(ca, key))), Instance(cloud)
        self.start_script(instance, bucket.url)
        (self.folder / "AWS_CA_BUNDLE").write_text(f"{ca}\n")  # as a guest does for the setting bucket-ca.pem
        self.await_file("console", "got credentials")
        c = self.enterContext(Cluster(nodes=1))
        (c.dir / "s3.env").write_text(f"AVOCADO_S3_CREDENTIALS_DIR={self.folder}\n")
        policy = (c.dir / "policy.yaml").read_text().replace("policy: 1\n", "policy: 2\n")
        (c.base / "next.yaml").write_text(policy + f'backup: {{every: 1h, keep: 2, s3: "{URL}"}}\n')
        self.eventually("the policy is taken", lambda: run("avocado", "policy", "set", c.base / "next.yaml", "--dir", c.dir).returncode == OK)
        first = min(self.eventually("the supervisor's backup", bucket.objects))

        def take():
            return run("avocado", "backup", "--scheduled", c.dir).returncode == OK

        bucket.token = instance.access_token = "renewed"
        self.await_file("AVOCADO_S3_TOKEN", "renewed")
        self.eventually("retention", lambda: take() and first not in bucket.objects())
        self.assertEqual(len(bucket.objects()), 2)
        value = os.urandom(500_000).hex().encode()
        for key in range(17):
            self.expect(c.avocado("put", key, "-", stdin=value), OK)
        self.eventually("a backup in parts", lambda: take() and len(bucket.parts) >= 2)

        def as_owner(*arguments, token="renewed"):
            return run("avocado", "--cluster", c.yaml, *arguments, env={"AVOCADO_S3_TOKEN": token})

        settings = f"AWS_ENDPOINT_URL={bucket.url}\nAVOCADO_S3_API={cloud}\nAWS_CA_BUNDLE={ca}\n"
        for line, error in ("AVOCADO_S3_API=blob", "s3, azure or google"), ("AVOCADO_S3_SSE=AES256", "only with S3"):
            (c.dir / "s3.env").write_text(settings + line)
            self.expect(as_owner("restore", "--rehearse", URL), USAGE, error)
        (c.dir / "s3.env").write_text(settings)
        self.expect(as_owner("restore", "--rehearse", URL, token=""), USAGE, "az account" if cloud == "azure" else "gcloud auth")
        self.expect(as_owner("restore", "--rehearse", URL, token=ACCESS_TOKEN), REFUSED, "renew AVOCADO_S3_TOKEN")
        self.expect(as_owner("restore", "--rehearse", "s3://other"), USAGE, "correct its name")
        self.expect(as_owner("restore", "--rehearse", URL), OK, "17 records")
        newest, data = max(bucket.objects().items())
        bucket.versions = [v for v in bucket.versions if v.key != newest]
        for content in bucket.versions[0].data, data:  # Of two versions, the later one counts.
            bucket.store(newest, content)
        for key in bucket.objects():
            bucket.hide(key)
        self.expect(c.avocado("del", "--prefix", "", "--yes"), OK)
        self.expect(as_owner("restore", URL), OK, "17 records")
        self.assertTrue(c.avocado("get", 16).stdout.strip() == value)

    def test_azure(self):
        self.check_backups("azure")

    def test_google(self):
        self.check_backups("google")

    def test_a_token_goes_neither_to_a_remote_http_endpoint_nor_through_a_proxy(self):
        bucket, c = self.enterContext(Bucket("google")), self.enterContext(Cluster(nodes=1))
        proxy = self.enterContext(Bucket("google", name="proxy"))

        def verify(endpoint):
            return run("avocado", "--cluster", c.yaml, "backup", "--verify", URL, env={
                "AWS_ENDPOINT_URL": endpoint, "AVOCADO_S3_API": "google", "AVOCADO_S3_TOKEN": ACCESS_TOKEN,
                "http_proxy": proxy.url, "no_proxy": "", "NO_PROXY": ""})

        self.expect(verify("http://bucket.invalid"), USAGE, "unencrypted", "https://")
        self.expect(verify(bucket.url), NOT_FOUND, "has no scheduled backup")

    def test_aws_gives_the_keys_of_the_role(self):
        self.start_script(Instance("aws"), "https://s3.invalid")
        self.await_file("console", "got credentials")
        self.assertEqual({file.name: file.read_text().strip() for file in self.folder.glob("A*")}, {
            "AVOCADO_S3_API": "s3", "AWS_ENDPOINT_URL": "https://s3.invalid", "AWS_REGION": "us-east-2",
            "AWS_ACCESS_KEY_ID": "MOCK", "AWS_SECRET_ACCESS_KEY": "se/cr+et", "AWS_SESSION_TOKEN": "session=="})
        self.assertEqual((self.folder / "AWS_SECRET_ACCESS_KEY").stat().st_mode & 0o777, 0o600)

    def test_bad_answers_leave_the_last_token(self):
        instance = Instance("google")
        instance.access_token = None
        self.start_script(instance, "https://bucket.invalid")
        self.await_file("console", "give this machine an identity")
        instance.access_token = ACCESS_TOKEN
        self.await_file("console", "got credentials")
        instance.access_token = None
        instance.first = [(200, answer) for answer in (b'{"access_token":"a"}\n{"access_token":"AWS_CA_BUNDLE=b"}',
                                                       b'{"access_token":"a b"}', b'{"access_token":"%s"}' % (b"a" * 9000), b"")]
        self.eventually("all are refused", lambda: (self.folder / "console").read_text().count("no valid") == 4)
        self.assertEqual((self.folder / "AVOCADO_S3_TOKEN").read_text().strip(), ACCESS_TOKEN)
        self.assertNotIn(ACCESS_TOKEN, (self.folder / "console").read_text())
