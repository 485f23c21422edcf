# SPDX-License-Identifier: Apache-2.0
"""Backups in buckets as companies have them, against MinIO on loopback. BAK-10"""

import json
import os

from cluster import OK, REFUSED, USAGE, Case, Cluster, run
from minio_server import KMS_KEY, ROLE, SECRET, USER, Minio
from test_backup import load


class BucketCase(Case):
    """One cluster and one server for a class. Each test has a bucket of its own."""

    @classmethod
    def setUpClass(cls):
        os.environ["no_proxy"] = "127.0.0.1"
        cls.s3 = cls.enterClassContext(Minio())
        cls.c = cls.enterClassContext(Cluster(nodes=1))
        cls.policy, cls.version = (cls.c.dir / "policy.yaml").read_text(), 1

    def setUp(self):
        self.bucket = self._testMethodName.replace("_", "-")[:60].rstrip("-")
        self.url = f"s3://{self.bucket}"
        self.s3.rule = lambda _: None
        self.s3.configure(self.c.dir)

    def schedule(self, is_locked=False, **rules):
        self.s3.create(self.bucket, is_locked)
        type(self).version += 1
        (self.c.base / "next.yaml").write_text(self.policy.replace("policy: 1\n", f"policy: {self.version}\n")
                                               + f"backup: {json.dumps({'every': '1h', 's3': self.url} | rules)}\n")
        self.eventually("the policy is taken", lambda: run("avocado", "policy", "set", self.c.base / "next.yaml", "--dir", self.c.dir).returncode == OK)

    def take(self, *options):
        """Waits for its turn, because the supervisor may be taking a backup too."""
        def attempt():
            done = run("avocado", "backup", "--scheduled", self.c.dir, "--json", *options)
            return b"under way" not in done.stdout and done

        return self.eventually("its turn", attempt)

    def verify(self, *options):
        return self.c.avocado("backup", "--verify", self.url, *options)

    def fill(self, megabytes):
        load(self.c, {b"%d" % i: os.urandom(1_000_000) for i in range(megabytes)})
        self.addCleanup(self.c.avocado, "del", "--prefix", "", "--yes")


class Buckets(BucketCase):
    def test_a_bucket_that_demands_checksums_and_encryption(self):
        def as_amazon(r):
            """MinIO demands neither. Amazon refuses these headers in a part, and in a download."""
            creates = r.path.endswith("?uploads=") or (r.command == "PUT" and "?" not in r.path)
            if r.command == "PUT" and "Content-MD5" not in r.headers:
                return r.refuse(400, "InvalidRequest", "Content-MD5 is required")
            return creates != ("x-amz-server-side-encryption" in r.headers) and r.refuse(403, "AccessDenied", "explicit deny")

        self.s3.rule = as_amazon
        self.s3.configure(self.c.dir, AVOCADO_S3_SSE_KMS_KEY_ID=KMS_KEY)
        self.schedule(is_locked=True)
        for megabytes in 1, 17:  # in one piece, and in parts
            self.fill(megabytes)
            self.expect(self.take(), OK)
            self.expect(self.verify(), OK, f"{megabytes} records")
            headers = {k.lower(): v for k, v in self.s3.call("HEAD", f"{self.bucket}/{max(self.s3.names(self.bucket))}")[2].items()}
            self.assertEqual((headers["x-amz-object-lock-mode"], headers["x-amz-server-side-encryption"]), ("COMPLIANCE", "aws:kms"))

    def test_credentials_are_replaced_during_a_command(self):
        folder = self.c.base / "secret"
        folder.mkdir()
        (folder / "AWS_ACCESS_KEY_ID").write_text(USER + "\n")
        (folder / "AWS_SECRET_ACCESS_KEY").write_text("former")
        self.s3.configure(self.c.dir, AVOCADO_S3_CREDENTIALS_DIR=folder, AWS_ACCESS_KEY_ID="overridden")
        self.schedule()
        self.expect(self.verify(), REFUSED, "SignatureDoesNotMatch")

        def rotate(_):
            self.s3.rule = lambda _: None
            (folder / "AWS_SECRET_ACCESS_KEY").write_text(SECRET)

        self.s3.rule = rotate
        self.expect(self.take(), OK)
        (self.c.dir / "s3.env").unlink()
        environment = {"AWS_ENDPOINT_URL": self.s3.url, "AVOCADO_S3_CREDENTIALS_DIR": str(folder)}
        self.expect(run("avocado", "--cluster", self.c.yaml, "backup", "--verify", self.url, env=environment), OK)

    def test_a_web_identity(self):
        token = self.c.base / "token"
        self.s3.configure(self.c.dir, AWS_ACCESS_KEY_ID="", AWS_SECRET_ACCESS_KEY="", AWS_ROLE_ARN=ROLE, AWS_WEB_IDENTITY_TOKEN_FILE=token,
                          AWS_ENDPOINT_URL_STS=self.s3.url)
        self.schedule()
        self.expect(self.verify(), USAGE, "AWS_WEB_IDENTITY_TOKEN_FILE")
        token.write_text(self.s3.identity_token("another"))
        self.assertRegex(self.verify().stderr.decode(), "STS AssumeRoleWithWebIdentity: HTTP 400 .*claim")
        token.write_text(self.s3.identity_token())
        self.expect(self.take(), OK)
        ended = []

        def end_first_session(r):
            ended.extend(r.headers.get_all("x-amz-security-token", []) if not ended else [])
            return ended and ended[0] == r.headers["x-amz-security-token"] and r.refuse(400, "ExpiredToken", "It has expired.")

        token.write_text(self.s3.identity_token())
        self.s3.rule = lambda r: end_first_session(r) and token.write_text(self.s3.identity_token())
        self.expect(self.verify(), OK)
        self.assertTrue(ended)

    def test_errors_quote_the_server(self):
        self.expect(self.verify(), USAGE, 'NoSuchBucket "The specified bucket does not exist"')
        self.s3.rule = lambda r: r.refuse(400, "ExpiredToken", "It &lt;has&gt;\033[2J\nexpired." + "x" * 5000)
        self.expect(self.verify(), REFUSED, 'ExpiredToken "It <has> [2J expired.', "renew the token")
        self.s3.rule = lambda r: r.reply(403, b"<html><title>Blocked by the proxy</title></html>")
        self.expect(self.verify(), REFUSED, 'HTTP 403 "Blocked by the proxy"')

    def test_a_download_resumes(self):
        self.fill(3)
        self.schedule()
        self.expect(self.take(), OK)
        name, sent = max(self.s3.names(self.bucket)), []
        other = self.c.avocado("backup", "-").stdout

        def break_off(r):
            if r.command == "GET" and r.path.endswith(".backup"):
                status, body, headers = r.forward()
                sent.append(len(body[:300_000]))
                if len(sent) == replaced_at:
                    self.s3.call("PUT", f"{self.bucket}/{name}", other)
                r.close_connection = True
                return r.reply(status, body[:300_000], headers)

        self.s3.rule, replaced_at = break_off, None
        self.expect(self.verify(), OK, "3 records")
        self.assertEqual(sum(sent), len(self.s3.call("GET", f"{self.bucket}/{name}")[1]))
        replaced_at = len(sent) + 3
        self.expect(self.verify(), OK, "3 records")
