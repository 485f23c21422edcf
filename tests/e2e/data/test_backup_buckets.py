# SPDX-License-Identifier: Apache-2.0
"""Backups in buckets as companies have them, against MinIO on loopback. BAK-10, BAK-13, BAK-14, BAK-15, BAK-16"""

import json
import os
import signal
import subprocess
import time

from cluster import BUILD, HANG_S, INTEGRITY, NOT_FOUND, OK, REFUSED, UNAVAILABLE, USAGE, Case, Cluster, run
from gateway import Gateway
from minio_server import KMS_KEY, ROLE, SECRET, USER, Minio
from test_backup import content, load
from test_backup_s3 import long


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

    def take_newer(self, code=OK):
        return self.expect(self.take(), code)

    def failures(self):
        return self.c.status()[1]["cas"]["health"]["backup_failures"]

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
            if not ended or ended[0] != r.headers["x-amz-security-token"]:
                return False
            token.write_text(self.s3.identity_token())  # The client reads the file as soon as it has the reply.
            return r.refuse(400, "ExpiredToken", "It has expired.")

        token.write_text(self.s3.identity_token())
        self.s3.rule = end_first_session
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


class Destinations(BucketCase):
    def setUp(self):
        super().setUp()
        self.folder = self.c.base / self.bucket

    def test_an_outage_of_the_bucket_stops_neither_folder_nor_command(self):
        sent = self.c.base / "sent"
        self.s3.rule = lambda r: r.refuse(403, "AccountProblem", "Pay the bill.")
        command = f"echo $AVOCADO_BACKUP >>{sent}"
        (self.c.dir / "backup-command").write_text(command)
        self.schedule(folder=str(self.folder), command=command)
        self.expect(self.take(), UNAVAILABLE, "Pay the bill.")
        self.take_newer(UNAVAILABLE)
        missed = sorted(os.listdir(self.folder))
        self.assertGreater(len(missed), 1)
        self.assertEqual(sorted(set(sent.read_text().split())), missed)
        self.assertEqual({name: "Pay the bill." in failure["error"] for name, failure in self.failures().items()}, {"s3": True})
        self.expect(run("avocado", "status", "--dir", self.c.dir), OK, "BACKUP FAILED", "Pay the bill.")
        self.s3.rule = lambda _: None
        self.expect(self.take(), OK)
        self.assertEqual((self.s3.names(self.bucket), self.failures()), (sorted(os.listdir(self.folder)), {}))
        self.assertLessEqual(set(missed), set(self.s3.names(self.bucket)))

    def test_a_broken_folder_does_not_stop_the_bucket(self):
        self.folder.touch()
        self.schedule(folder=str(self.folder))
        self.expect(self.take(), UNAVAILABLE, "Not a directory")
        self.expect(self.verify(), OK)
        self.assertEqual(list(self.failures()), ["folder"])
        self.folder.unlink()
        self.expect(self.take(), OK)
        self.expect(self.c.avocado("backup", "--verify", self.folder), OK, max(self.s3.names(self.bucket)))
        self.assertEqual(list(self.c.dir.glob("run/outbox/*.backup")), [])

    def test_retention_spares_the_last_verified_backup(self):
        self.schedule(folder=str(self.folder), keep=1)
        self.take_newer()
        self.take_newer()
        verified, = os.listdir(self.folder)
        self.expect(self.verify(), OK, "the schedule keeps this backup")
        self.take_newer()
        self.assertEqual((len(os.listdir(self.folder)), self.s3.names(self.bucket)[0]), (2, verified))
        self.expect(self.c.avocado("backup", "--verify", self.folder), OK)
        self.expect(self.take(), OK)
        self.assertNotIn(verified, os.listdir(self.folder) + self.s3.names(self.bucket))

    def test_retention_spares_the_backup_from_before_a_flush(self):
        self.schedule(folder=str(self.folder), keep=1)
        self.fill(1)
        self.take_newer()
        full = max(os.listdir(self.folder))
        self.expect(self.c.avocado("del", "--prefix", "", "--yes"), OK)
        self.take_newer()
        self.expect(self.c.avocado("restore", "--rehearse", self.folder), OK, f"HALF AS LARGE AS {full}")
        self.take_newer()
        self.take_newer()
        self.assertIn(full, set(os.listdir(self.folder)) & set(self.s3.names(self.bucket)))
        self.expect(self.c.avocado("status"), OK, "BACKUP SHRANK", full)
        self.expect(self.c.avocado("restore", self.url), USAGE, f"{self.url}/{full}", "nothing was written")
        self.expect(self.c.avocado("restore", f"{self.url}/{full}"), OK)
        self.take_newer()
        self.assertNotIn(b"SHRANK", self.c.avocado("status").stdout)

    def test_settings_are_read_as_people_save_them(self):
        self.schedule()
        self.expect(self.take(), OK)
        file = self.c.dir / "s3.env"
        pairs = [line.split("=", 1) for line in file.read_text().split()]
        for form, encoding in (("{0}={1}\r\n", "utf-8-sig"), ("{0}={1}\r\n", "utf-16"), ("{0} = {1} \t\n", "utf-8"),
                               ("{0}={1}  # new\n", "utf-8"), ("export  {0}='{1}' # it's new\n", "utf-8"),
                               ("{0}=old\n#{0}=older\n{0}={1}\n", "utf-8")):
            with self.subTest(form=form, encoding=encoding):
                file.write_bytes("".join(form.format(*pair) for pair in pairs).encode(encoding))
                self.expect(self.verify(), OK)
        file.write_text(file.read_text() + "AWS_REGION=\nAWS_DEFAULT_REGION=eu-north-1\n")
        self.verify()
        self.assertTrue(any("/eu-north-1/" in r.headers["Authorization"] for r in self.s3.requests))

    def test_an_upload_that_gets_lost_removes_no_older_backup(self):
        self.schedule(keep=1)
        self.expect(self.take(), OK)
        self.s3.rule = lambda r: r.command == "PUT" and r.reply(200, b"", {"ETag": '"lost"'})
        self.take_newer()
        self.expect(self.verify(), OK)

    def test_a_stopped_upload_leaves_no_parts(self):
        self.schedule()
        self.expect(self.take(), OK)
        self.fill(17)
        for number in signal.SIGTERM, signal.SIGKILL:
            job = None

            def stop(r):
                if "partNumber=2" in r.path and job is not None:
                    job.send_signal(number)
                    return job.wait(HANG_S)

            self.s3.rule = stop
            while job is None or job.wait(HANG_S) > 0:  # It is refused while the supervisor takes a backup.
                job = subprocess.Popen([BUILD / "avocado", "backup", "--scheduled", self.c.dir], stderr=subprocess.DEVNULL)
            self.assertEqual((job.returncode, bool(self.s3.names(self.bucket, "uploads="))), (-number, number == signal.SIGKILL))
        self.s3.rule = lambda _: None
        self.expect(self.take(), OK)
        self.assertEqual(self.s3.names(self.bucket, "uploads="), [])

    @long
    def test_the_supervisor_sends_the_same_backup_again(self):
        self.s3.rule = lambda r: r.refuse(503, "SlowDown", "Later.")
        self.schedule(folder=str(self.folder))
        self.take_newer(UNAVAILABLE)
        taken = sorted(os.listdir(self.folder))
        self.s3.rule = lambda _: None
        self.eventually("the bucket catches up", lambda: not self.failures(), 120)
        self.assertEqual((self.s3.names(self.bucket), sorted(os.listdir(self.folder))), (taken, taken))

    @long
    def test_a_bucket_that_does_not_answer_has_not_lost_the_backup(self):
        self.schedule()
        self.expect(self.take(), OK)
        self.s3.rule = lambda r: r.refuse(503, "SlowDown", "Later.")
        self.eventually("status says so", lambda: "check" in self.failures(), 120)
        self.assertNotIn(b"BACKUP MISSING", self.expect(run("avocado", "status", "--dir", self.c.dir), OK, "HTTP 503").stdout)
        self.s3.rule = lambda _: None
        self.eventually("it is found again", lambda: not self.failures(), 60)


class Restores(BucketCase):
    def put(self, day, backup, series="00000000-0", year=2030):
        name = f"avocado-{series}-{year}01{day:02}T000000Z.backup"
        self.assertEqual(self.s3.call("PUT", f"{self.bucket}/{name}", backup)[0], 200)
        return name

    def backup_of(self, value):
        self.expect(self.c.avocado("put", "k", value), OK)
        sealed = self.expect(self.c.avocado("backup", "-"), OK).stdout
        self.expect(self.c.avocado("del", "k"), OK)
        return sealed

    def test_it_takes_the_newest_backup_that_is_ours(self):
        self.s3.create(self.bucket)
        with Cluster(nodes=1) as other:
            load(other, {b"k": os.urandom(200_000)})
            drill = other.avocado("backup", "-").stdout
            forged = other.avocado("backup", "-", "--to", self.c.dir / "recovery.pub").stdout
        ca = ("--ca", self.c.dir / "ca/ca.crt")
        self.put(5, drill, "11111111-0")
        self.put(4, forged, "22222222-0")
        self.expect(self.c.avocado("restore", self.url, *ca), REFUSED, "none of the 2 backups", "not signed", "nothing was written")
        self.put(3, self.backup_of("damaged")[:-1])
        ours = self.put(2, self.backup_of("ours"))
        self.put(1, self.backup_of("older"))
        self.expect(self.verify(*ca, "--json"), INTEGRITY, ours)

        self.s3.rule = lambda r: "0103T" in r.path and r.refuse(403, "AccessDenied", "Not now.")
        self.expect(self.c.avocado("restore", self.url, *ca), REFUSED, "Not now.")
        self.s3.rule = lambda _: None
        self.s3.requests.clear()
        report = json.loads(self.expect(self.c.avocado("restore", self.url, *ca, "--json"), OK).stdout)
        self.assertEqual((report["backup"], report["origin_proven"], content(self.c)), (ours, True, {b"k": b"ours"}))
        self.assertRegex(" | ".join(p["reason"] for p in report["passed_over"]), r"^not sealed for this key \| was not signed.* \| damaged")
        self.assertEqual([r.headers["Range"] for r in self.s3.requests if "11111111" in r.path], ["bytes=0-32767"])
        self.expect(self.c.avocado("restore", self.url, *ca), OK, "passed over avocado-11111111-0-20300105T000000Z.backup: not sealed")
        self.s3.call("DELETE", f"{self.bucket}/{self.put(3, b'')}")
        self.expect(self.verify(*ca), OK, ours)
        self.put(3, drill)
        self.expect(self.verify(*ca), REFUSED, "this cluster's newer backup")

    def test_a_prefix_goes_back_to_the_last_backup_that_had_begun_by_then(self):
        self.s3.create(self.bucket)
        self.put(1, self.backup_of("older"), year=2020)
        self.put(2, self.backup_of("wanted"), year=2020)
        second = int(time.time())
        self.eventually("the next second", lambda: time.time() >= second + 1)
        self.put(3, self.backup_of("later than its name says"), year=2020)
        unread = self.put(1, b"")
        load(self.c, {b"k2": b"newer", b"other": b"stays"})
        self.addCleanup(self.c.avocado, "del", "other")
        self.s3.requests.clear()
        when = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))
        self.expect(self.c.avocado("restore", self.url, "--prefix", "k", "--to", when, "--yes"), OK, "20200102")
        self.assertEqual(content(self.c), {b"k": b"wanted", b"other": b"stays"})
        self.assertEqual([r.path for r in self.s3.requests if unread in r.path], [])

    def test_the_printed_time_selects_its_backup_although_the_name_has_another(self):
        self.s3.create(self.bucket)
        self.put(1, self.backup_of("older"), year=2020)
        load(self.c, {b"a": os.urandom(200_000)})  # The first record is longer than what is fetched for the time.
        self.addCleanup(self.c.avocado, "del", "a", "k")
        name = f"avocado-00000000-0-{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime(time.time() + 60))}.backup"
        self.s3.call("PUT", f"{self.bucket}/{name}", self.backup_of("wanted"))
        rewind = ("restore", self.url, "--prefix", "k", "--json", "--to")
        plan = json.loads(self.expect(self.c.avocado(*rewind, "now", "--dry-run"), OK).stdout)
        for when in plan["taken"], plan["taken"][:19] + "Z", name[19:35], plan["to"]:
            self.assertEqual(json.loads(self.expect(self.c.avocado(*rewind, when, "--yes"), OK).stdout)["backup"], name, when)

    def test_a_locked_bucket_gives_back_what_was_deleted_or_overwritten(self):
        self.s3.create(self.bucket, is_locked=True)
        deleted, overwritten = self.put(1, self.backup_of("deleted")), self.put(2, self.backup_of("overwritten"))
        self.s3.call("DELETE", f"{self.bucket}/{deleted}")
        self.put(2, b"")

        def in_pages(r):
            if "versions" in r.path:
                query = r.path.partition("?")[2].replace("prefix=", "max-keys=1&prefix=")
                return r.forward()[0] == 200 and r.reply(*self.s3.call("GET", f"{self.bucket}?{query}"))

        self.s3.rule = in_pages
        for url, value in (self.url, b"overwritten"), (f"{self.url}/{deleted}", b"deleted"):
            self.expect(self.c.avocado("restore", url, "--existing", "replace"), OK, "DELETED OR OVERWRITTEN")
            self.assertEqual(content(self.c), {b"k": value})
        self.expect(self.c.avocado("restore", f"{self.url}/{overwritten[1:]}"), NOT_FOUND)
        self.expect(self.c.avocado("backup", "--verify", f"{self.url}/{deleted}"), NOT_FOUND, "only as a former version")

    def rehearse(self):
        self.scratch = self.c.base / self.bucket[:8]
        self.scratch.mkdir(exist_ok=True)
        return self.enterContext(subprocess.Popen(
            [BUILD / "avocado", "restore", "--rehearse", self.url, "--key", self.c.dir / "recovery.key", "--json"], cwd=self.scratch, stdout=subprocess.PIPE,
            env=os.environ | dict(line.split("=", 1) for line in (self.c.dir / "s3.env").read_text().split()) | {"TMPDIR": str(self.scratch)}))

    def test_one_command_rehearses_it_without_a_cluster(self):
        self.s3.create(self.bucket)
        with Cluster("--value-max", "2M", nodes=1) as lost, Gateway(lost) as gateway, gateway.connect() as redis:
            load(lost, {b"long": os.urandom(1_500_000)})
            replies = [redis("HSET", "hash", *range(4000)), redis("HEXPIRE", "hash", 900, "FIELDS", 1, 0), redis("SET", "lease", 1, "EX", 900),
                       redis("SELECT", 3), redis("RPUSH", "list", *range(4000)), redis("SADD", "set", 1)]
            self.assertEqual(replies, [2000, [1], "OK", "OK", 4000, 1])
            name = self.put(1, lost.avocado("backup", "-", "--to", self.c.dir / "recovery.pub").stdout)
        self.s3.requests.clear()
        job = self.rehearse()
        report = json.loads(job.communicate(timeout=HANG_S)[0])
        self.assertEqual((job.returncode, report.get("backup")), (OK, name), report)
        self.assertEqual((report["rehearsal"]["objects"], report["rehearsal"]["age_s"] < 10 * HANG_S), (3, True))
        self.assertEqual(({r.command for r in self.s3.requests}, os.listdir(self.scratch)), ({"GET"}, []))

        job = self.rehearse()
        self.eventually("its cluster starts", lambda: os.listdir(self.scratch))
        job.terminate()
        self.assertEqual((job.wait(HANG_S), os.listdir(self.scratch)), (-signal.SIGTERM, []))
