# SPDX-License-Identifier: Apache-2.0
"""scripts/publish, and the commands with which docs/start/install.md verifies a release. The chart is real, and the
other files are small stand-ins. A test key signs, so nothing contacts Sigstore."""

import base64
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import conda
from cluster import ROOT, free_ports
from release_servers import HOST, TOKEN, GitHub, registry
from releasing import checks, image, manifests
from releasing.release import Release, checksums

VERSION = re.search(r"(?m)^    version: '(.*)',$", (ROOT / "meson.build").read_text())[1]
TAG, NAME = f"v{VERSION}", f"avocado-{VERSION}"
CHANGELOG = f"# Changelog\n\n## {VERSION} (2030-01-01)\n\n### New\n- A [feature](docs/README.md).\n\n## 0.0.1\n\n- Old.\n"
SIGNATURES = {"SHA256SUMS.sigstore.json", "provenance.sigstore.json"}


def write_image(r, label):
    layout = r.work / "oci"
    (layout / "blobs/sha256").mkdir(parents=True)

    def blob(kind, content):
        data = content if isinstance(content, bytes) else json.dumps(content).encode()
        digest = hashlib.sha256(data).hexdigest()
        (layout / "blobs/sha256" / digest).write_bytes(data)
        return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": f"sha256:{digest}", "size": len(data)}

    layer = blob("layer.v1.tar", bytes(1024))
    config = blob("config.v1+json", {"architecture": "amd64", "os": "linux", "author": label,
                                     "rootfs": {"type": "layers", "diff_ids": [layer["digest"]]}})
    manifest = blob("manifest.v1+json", {"schemaVersion": 2, "config": config, "layers": [layer]})
    (layout / "index.json").write_text(json.dumps({"schemaVersion": 2, "manifests": [manifest]}))
    (layout / "oci-layout").write_text('{"imageLayoutVersion": "1.0.0"}')
    r.pack(layout, r.file("-image.tar"))


class Publish(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        if not shutil.which("docker-registry") or not shutil.which("skopeo"):
            raise unittest.SkipTest("needs docker-registry and skopeo (scripts/packages ci)")
        cosign = re.search(r"cosign=\S+", (ROOT / ".github/workflows/release.yml").read_text())[0]
        tools = [str(conda.programs(package)) for package in (cosign, "gh=2", "kubernetes-helm=4")]
        cls.home = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="avocado-test-")))
        [port] = free_ports(1)
        cls.host = f"127.0.0.1:{port}"
        cls.env = {
            "PATH": ":".join([*tools, os.defpath]), "HOME": cls.home, "XDG_RUNTIME_DIR": cls.home, "COSIGN_PASSWORD": "",
            "SSL_CERT_FILE": cls.enterClassContext(registry(cls.home, port)), "SSL_CERT_DIR": cls.home / "none",
            "GH_HOST": HOST, "GH_TOKEN": TOKEN, "GH_NO_UPDATE_NOTIFIER": "1", "DO_NOT_TRACK": "1",
            "GITHUB_SERVER_URL": f"http://{HOST}", "GITHUB_REPOSITORY": "Acme/avocado", "GITHUB_RUN_ID": "7",
            "GITHUB_RUN_ATTEMPT": "1", "GITHUB_WORKFLOW_REF": f"Acme/avocado/.github/workflows/release.yml@refs/tags/{TAG}"}
        subprocess.run(["sh", "-ec", f"""
            cosign generate-key-pair
            cosign generate-key-pair --output-key-prefix other
            echo {TOKEN} | cosign login {cls.host} --username workflow --password-stdin
            git config --global user.name test
            git config --global user.email test@localhost"""], cwd=cls.home, env=cls.env, check=True, capture_output=True)

    def setUp(self):
        self.dir = self.new_folder()
        self.registry = f"{self.host}/{self._testMethodName}"
        self.env = self.env | {"GH_CONFIG_DIR": self.new_folder()}
        self.github = self.enterContext(GitHub(self.env["GH_CONFIG_DIR"]))
        self.must("cp", "--parents", "debian/control", *dict(checks.VERSION_FIELDS), self.dir, cwd=ROOT)
        self.must("git", "init")
        self.commit_and_tag("CHANGELOG.md", CHANGELOG)

    def new_folder(self):
        return Path(tempfile.mkdtemp(dir=self.home))

    def attempt(self, *words, cwd=None):
        return subprocess.run(words, cwd=cwd or self.dir, env=self.env, input="", capture_output=True, text=True, timeout=600)

    def succeeds(self, done):
        self.assertEqual(done.returncode, 0, f"{done.args}\n{done.stdout}{done.stderr}")
        return done.stdout

    def must(self, *words, cwd=None):
        return self.succeeds(self.attempt(*words, cwd=cwd))

    def fails(self, done, pattern):
        self.assertNotEqual(done.returncode, 0, done.args)
        self.assertRegex(done.stdout + done.stderr, pattern)
        self.assertNotIn("Traceback", done.stderr)

    def commit_and_tag(self, path, text):
        (self.dir / path).write_text(text)
        self.commit = self.must("sh", "-ec", f"git add .; git commit -qm change; git tag -f {TAG}; git rev-parse HEAD").split()[-1]

    def build(self, label="genuine", for_registry=None, change=lambda r: None):
        r = Release(VERSION, self.commit, 1, self.new_folder(), for_registry or self.registry)
        r.source.symlink_to(ROOT)
        r.out.mkdir()
        self.must("git", "archive", "-o", r.file(".tar.gz"), "HEAD")
        packages = re.findall(r"(?m)^Package: (.*)", (ROOT / "debian/control").read_text())
        for name in (*(f"{p}_{VERSION}_amd64.deb" for p in packages), f"avocado_kv-{VERSION}-py3-none-linux_x86_64.whl",
                     *(f"{NAME}-{e}" for e in ("measurements.json", "enclaves.tar", "sbom.cdx.json", "cbom.cdx.json", "guest-azure.vhd",
                                               "guest-google.tar.gz", "guest-secure-boot.der", "guest-aws.raw", "terraform.tar.gz",
                                               "notices.txt", "sources.tar"))):
            (r.out / name).write_text(name)
        (r.out / f"avocado_{VERSION}_amd64.buildinfo").write_text(str(r.work))
        r.file("-enclaves.txt").write_text("".join(f"{n:064}  {name}\n" for n, name in enumerate(checks.ENCLAVES)))
        r.file("-guest.txt").write_text("".join(f"{0:064}  {name}\n" for name in checks.GUEST_REGISTERS))
        write_image(r, label)
        manifests.build(r)
        change(r)
        checksums(r)
        return r.out

    def build_twice(self, **options):
        return self.build(**options), self.build(**options)

    def publish(self, *words):
        return self.attempt(sys.executable, ROOT / "scripts/publish", *words)

    def upload(self, builds):
        return self.publish("upload", TAG, *builds, "--registry", self.registry.upper(), "--key", self.home / "cosign.key")

    def registry_tags(self):
        """All tags of this test with their digests, including those of signatures."""
        folder = self.home / "storage/docker/registry/v2/repositories" / self.registry.partition("/")[2]
        return {link: link.read_text() for link in folder.glob("**/current/link")}

    def download(self):
        folder = self.new_folder()
        for name, content in self.github.assets.items():
            (folder / name).write_bytes(content)
        return folder

    def manual(self, folder, only="", key="cosign.pub"):
        """Runs those commands of the manual that contain a text, with a key in place of the workflow's identity."""
        section = (ROOT / "docs/start/install.md").read_text().partition("## Verifying a release")[2]
        settings, *blocks = re.findall(r"(?s)```sh\n(.*?)```", section.replace("\\\n", ""))
        commands = [line for line in "".join(blocks).splitlines() if only in line]
        self.assertTrue(commands)
        ours = f"VERSION={VERSION} REGISTRY={self.registry} SIGNER=(--key {self.home / key} --insecure-ignore-tlog)"
        return self.attempt("bash", "-euc", "\n".join([settings, ours, *commands]), cwd=folder)

    def images_of(self, chart, *options):
        return set(re.findall(r'(?m)^ +image: "(.*)"$', self.must("helm", "template", "avocado", chart, *options)))

    def test_users_can_verify_what_a_tag_publishes(self):
        builds = self.build_twice()
        self.succeeds(self.upload(builds))
        self.assertFalse(self.github.release["draft"])
        self.assertTrue(self.github.release["body"].endswith(f"(http://{HOST}/Acme/avocado/blob/{TAG}/docs/README.md)."))
        built = {file.name for file in builds[0].iterdir()}
        self.assertEqual(set(self.github.assets), built | SIGNATURES)

        folder = self.download()
        said = self.succeeds(self.manual(folder))
        self.assertIn(f"{NAME}-enclaves.txt: OK", said)
        self.assertIn(f"{NAME}-chart.tgz: OK", said)
        chart = folder / f"{NAME}.tgz"
        self.assertEqual(chart.read_bytes(), self.github.assets[f"{NAME}-chart.tgz"])
        digest = self.must("skopeo", "inspect", "--format={{.Digest}}", f"docker://{self.registry}/avocado:{VERSION}").strip()
        self.assertEqual(digest, image.digest_of(folder / f"{NAME}-image.tar"))
        self.assertEqual(self.images_of(chart), {f"{self.registry}/avocado:{VERSION}@{digest}"})
        self.assertEqual(self.images_of(chart, "--set=image.repository=mirror/avocado"), {f"mirror/avocado:{VERSION}"})
        self.assertEqual(self.images_of(chart, "--set=image.tag=7"), {f"{self.registry}/avocado:7"})
        self.assertIn(f"newName: {self.registry}/avocado".encode(), self.github.assets[f"{NAME}-kubernetes.tar"])

        envelope = json.loads(self.github.assets["provenance.sigstore.json"])["dsseEnvelope"]
        statement = json.loads(base64.b64decode(envelope["payload"]))
        self.assertEqual({s["name"]: s["digest"]["sha256"] for s in statement["subject"]},
                         {name: hashlib.sha256(self.github.assets[name]).hexdigest() for name in built})
        self.assertEqual(statement["predicate"]["buildDefinition"]["resolvedDependencies"][0]["digest"]["gitCommit"], self.commit)
        self.check_that_tampering_is_noticed(folder)

    def check_that_tampering_is_noticed(self, folder):
        for command in "verify-blob ", "verify-blob-attestation", "verify ", "verify-attestation":
            self.fails(self.manual(folder, command, key="other.pub"), "signature")
        (folder / f"{NAME}-enclaves.txt").write_text(f"{'f' * 64}  avocadod\n")
        self.fails(self.manual(folder, "sha256sum"), "enclaves.txt: FAILED")
        (folder / "SHA256SUMS").write_text(self.must("sha256sum", f"{NAME}-enclaves.txt", cwd=folder))
        self.fails(self.manual(folder, "verify-blob "), "signature")
        self.fails(self.manual(folder, "verify-blob-attestation"), "digest")
        forged = self.build(label="forged") / f"{NAME}-image.tar"
        for name in "avocado", "charts/avocado":
            self.must("skopeo", "copy", f"oci-archive:{forged}", f"docker://{self.registry}/{name}:{VERSION}")
            self.fails(self.manual(folder, f"$REGISTRY/{name}:"), "no signatures found")

    def test_a_repeated_run_completes_a_release_and_never_replaces_it(self):
        builds, others = self.build_twice(), self.build_twice(label="other")
        self.github.refused_upload = f"{NAME}-enclaves.txt"
        self.fails(self.upload(builds), "'gh release' failed")
        self.assertTrue(self.github.release["draft"])
        self.github.refused_upload = None
        tags = self.registry_tags()
        self.assertTrue(tags)

        self.fails(self.upload(others), "already exists with other contents")
        self.succeeds(self.upload(builds))
        self.assertFalse(self.github.release["draft"])
        self.assertIn("enclaves.txt: OK", self.succeeds(self.manual(self.download(), "SHA256SUMS")))
        assets = dict(self.github.assets)

        self.assertIn("nothing was changed", self.succeeds(self.upload(builds)))
        self.fails(self.upload(others), "already published with other files")
        self.assertEqual((self.registry_tags(), self.github.assets), (tags, assets))

        self.github.assets.clear()  # as when the tag and a public page were created together in a browser
        self.succeeds(self.upload(builds))
        self.assertEqual(set(self.github.assets), set(assets))
        self.assertEqual(list(self.github.assets)[-1], "SHA256SUMS")

    def test_faulty_builds_publish_nothing(self):
        good, changed = self.build_twice()
        self.fails(self.upload([good, good]), "same folder")
        self.fails(self.upload([good, self.build(label="other")]), "two builds differ in .*image.tar")
        (changed / f"{NAME}-enclaves.tar").write_text("changed")
        (changed / "extra").write_text("added")
        self.fails(self.upload([changed, good]), "after the build: .*enclaves.tar, extra")
        for pattern in "*enclaves.txt", "*.whl", "avocado-server*", "*.vhd":
            builds = self.build_twice(change=lambda r: next(r.out.glob(pattern)).unlink())
            self.fails(self.upload(builds), f"lacks .*{pattern.strip('*')}")
        emulated = self.build_twice(change=lambda r: r.file("-enclaves.txt").write_text(f"software:{0:064}  avocadod\n"))
        self.fails(self.upload(emulated), "no MRENCLAVE of avocadod")
        emulated = self.build_twice(change=lambda r: r.file("-guest.txt").write_text(f"software:{0:064}  azure/pcr4\n"))
        self.fails(self.upload(emulated), "no measurement azure/pcr4")
        self.fails(self.upload(self.build_twice(for_registry="localhost")), "chart does not name the image")
        builds = good, self.build()
        self.commit_and_tag("later", "")
        self.fails(self.upload(builds), "built from commit")
        self.assertEqual((self.registry_tags(), self.github.release), ({}, None))

    def test_the_tag_must_agree_with_the_version_and_the_changelog(self):
        self.succeeds(self.publish("check", TAG))
        self.fails(self.publish("check", f"{TAG}-rc1"), "use the form")
        self.fails(self.publish("check", "v99.0.0"), "HEAD does not have the tag")
        for path in dict(checks.VERSION_FIELDS):
            text = (self.dir / path).read_text()
            self.commit_and_tag(path, text.replace(VERSION, "99.0.0"))
            self.fails(self.publish("check", TAG), f"{path} has the version '99.0.0'")
            (self.dir / path).write_text(text)
        for text, error in ((CHANGELOG.replace("2030-01-01", "unreleased"), "unreleased"),
                            (CHANGELOG.replace(VERSION, f"{VERSION}1"), "lists no changes"),
                            (f"## {VERSION}\n\n## 0.0.1\n- Old.\n", "lists no changes")):
            self.commit_and_tag("CHANGELOG.md", text)
            self.fails(self.publish("check", TAG), error)

    def test_a_build_for_a_registry_does_not_start_without_gramine(self):
        self.env["PATH"] = self.new_folder()
        self.fails(self.attempt(sys.executable, ROOT / "scripts/release", "--registry", self.registry, "--out", self.dir),
                   "needs the measurements")
