# SPDX-License-Identifier: Apache-2.0
"""What the manual of an earlier release tells its users to do works with this build.

Commands and values are read from that release's own pages. What the commands write goes to its library.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path

from cluster import HANG_S, OK, ROOT, Machines, free_ports
from gateway import python_accepts
from releases import NEW, OLD, OLD_SOURCE, RELEASE, ReleaseCase, install

sys.path.append(str(ROOT / "tests/e2e/kubernetes"))
from check_docs import anchors  # noqa: E402
from kubelets import CHART, helm_program  # noqa: E402

PYTHON_LOGIN = "import avocado_kv as kv, sys; kv.login(*sys.argv[1:])"
PYTHON_PUT = "import avocado_kv as kv, sys; kv.Client(sys.argv[1], timeout=30, connect_timeout=30).put('orders/1', 'x')"


def code_blocks(pattern="*.md"):
    """Yields the language and the text of each block on the release's pages for users."""
    for page in sorted((OLD_SOURCE / "docs").rglob(pattern)):
        if page.relative_to(OLD_SOURCE / "docs").parts[0] != "internals":
            yield from re.findall(r"(?ms)^```(\w*)\n(.*?)^```", page.read_text().replace("\\\n", " "))


def documented(pattern):
    """The arguments of each `avocado` command of the manual that matches, without prompts and comments."""
    lines = [line for _, text in code_blocks() for line in re.findall(r"(?m)^(?:\w*[$#] +)?avocado (.*)", text)]
    found = [shlex.split(line, comments=True) for line in dict.fromkeys(lines) if re.match(pattern, line)]
    assert found, f"the manual of release {RELEASE} has no command like '{pattern}'"
    return found


class Commands(ReleaseCase):
    """The release creates the cluster in ./avocado-data, and this build upgrades it."""

    @classmethod
    def setUpClass(cls):
        cls.m = m = cls.enterClassContext(Machines())
        m.cas, cls.ports = m.base / "avocado-data", free_ports(3)
        cls.succeed("init", "--listen", m.address, "--workers", 1, "--gateways", programs=OLD)
        for node, port in enumerate(cls.ports, 1):
            cls.succeed("join", m.address, "--invite", m.cas / "invite", "--dir", m.folder(node), "--port", m.ports[node],
                        "--gateway-port", port, programs=OLD)
        cls.printed = json.loads(cls.succeed("gateway", "--json", programs=OLD))
        cls.succeed("gateway", "--ca-out", "saved.pem", programs=OLD)
        cls.saved = {name: (m.base / name).read_text() for name in ("saved.pem", *cls.write_ca_files(OLD))}
        cls.succeed("upgrade", "--to", install(NEW, m.base / "new", "avocado-gateway", "avocado-resolver"))
        cls.succeed("login", "--invite", cls.invite("--client", "owner"), "--out", "owner/client.yaml")

    @classmethod
    def avocado(cls, *words, programs=NEW):
        env = dict(os.environ, AVOCADO_CLUSTER=cls.m.base / "owner/client.yaml")
        return subprocess.run([programs / "avocado", "--timeout", "50", *map(str, words)], cwd=cls.m.base, env=env,
                              capture_output=True, timeout=3 * HANG_S)

    @classmethod
    def succeed(cls, *words, programs=NEW):
        done = cls.avocado(*words, programs=programs)
        assert done.returncode == OK, f"{words}: exit code {done.returncode}: {done.stderr.decode()}"
        return done.stdout.decode()

    @classmethod
    def invite(cls, *options):
        """Without options it is for a new client, which an earlier release did not have to add."""
        if not options:
            return json.loads(cls.succeed("client", "add", f"app-{uuid.uuid4().hex}", "--all", "--json"))["invite"]
        return cls.succeed("invite", *options).strip()

    def python(self, source, programs, *words):
        env = dict(os.environ, PYTHONPATH=source / "bindings/python", LD_LIBRARY_PATH=programs / "client")
        self.expect(subprocess.run([sys.executable, "-B", "-c", *words], cwd=self.m.base, env=env, capture_output=True,
                                   timeout=2 * HANG_S), OK)

    def expect_old_library_works(self, client_yaml):
        self.python(OLD_SOURCE, OLD, PYTHON_PUT, client_yaml)

    def test_added_and_rotated_clients_suit_its_library(self):
        for words in documented(r"client add (?!monitor |siem ).* --out"):  # Those clients may write no key.
            name, out = words[2], words[words.index("--out") + 1]
            for step in (words, ["renew", "--cluster", out],
                         ["client", "rotate", name, "--out", out]):
                self.succeed(*step)
                self.expect_old_library_works(out)
            self.succeed("client", "rotate", name, "--out", f"next-{out}")
            self.expect_old_library_works(f"next-{out}")
        self.succeed("client", "revoke", "web")  # A client with denied commands has only a password.
        self.succeed("client", "add", "web", "--prefix", "web:", "--password")
        for words in documented(r"client (grant|rotate) web"):
            self.succeed(*words)

    def test_clients_for_monitoring_and_caches(self):
        for words in documented(r"client (add monitor .*--out|(add|grant) cache )"):
            self.succeed(*words)
        for programs in OLD, NEW:
            metrics = self.succeed("status", "--metrics", "--cluster", "monitor/client.yaml", programs=programs)
            self.assertIn("# TYPE avocado_", metrics)

    def test_a_client_for_the_access_log(self):
        for words in documented(r"client add siem "):
            self.succeed(*words)
        for programs in OLD, NEW:
            self.succeed("--cluster", "siem/client.yaml", "audit", "--since", "1h", "--outcome", "denied", programs=programs)
        for words in documented(r"--cluster siem/client.yaml audit .*--append"):
            self.succeed(*(word for word in words if word != "--follow"))

    def test_a_split_can_be_planned(self):
        for words in documented(r"grow .*--dry-run"):
            self.succeed(*words)

    def test_more_workers_can_be_planned(self):
        for words in documented(r"grow --workers"):
            self.succeed(*words, "--dry-run")

    def test_logins_suit_its_library(self):
        places = {"a.example:7000": self.m.address, "127.0.0.1:7000": self.m.address, "ca.pem": self.m.cas / "ca/ca.crt",
                  "owner.key": self.m.cas / "owner.key"}
        for words in documented(r"login .* --out|verify .* --owner-key .* --out"):
            out = Path(tempfile.mkdtemp(dir=self.m.base), "client.yaml")
            places |= {"avocado1-...": self.invite(), "client.yaml": out, "owner/client.yaml": out,
                       "$(avocado invite --client owner)": self.invite("--client", "owner")}
            self.succeed(*(places.get(word, word) for word in words))
            self.expect_old_library_works(out)
        for name, source in ("old-module", OLD_SOURCE), ("new-module", ROOT):
            self.python(source, NEW, PYTHON_LOGIN, self.m.address, self.invite(), f"{name}/client.yaml")
            self.python(OLD_SOURCE, OLD, PYTHON_PUT, f"{name}/client.yaml")

    @classmethod
    def write_ca_files(cls, programs=NEW):
        """Returns the names of the files that the manual's commands have made."""
        names = set()
        for words in documented(r"gateway .*--ca-out"):
            name = words[words.index("--ca-out") + 1]
            (cls.m.base / name).unlink(missing_ok=True)
            cls.succeed(*(cls.m.cas if word == "/var/lib/avocado-cas" else word for word in words), programs=programs)
            names.add(name)
        return names

    def test_redis_clients_get_the_ca_that_the_release_gave_them(self):
        has_cluster_ca = self.saved["saved.pem"] == (self.m.cas / "ca/ca.crt").read_text()
        self.succeed("gateway", "--ca-out", "saved.pem", *(["--ca-kind", "cluster"] if has_cluster_ca else []))
        for name in "saved.pem", *self.write_ca_files():
            self.assertEqual((self.m.base / name).read_text(), self.saved[name], name)
            self.assertTrue(python_accepts(self.m.base / name, self.ports[0], "127.0.0.1"))
        self.assertEqual(json.loads(self.succeed("gateway", "--json"))["ca_file"], self.printed["ca_file"])

    def test_backups_open_with_the_saved_ca(self):
        for folder in self.m.base, self.m.base / "owner":
            shutil.copy(self.m.cas / "recovery.key", folder)
        if "ca.crt" not in self.write_ca_files():
            shutil.copy(self.m.cas / "ca/ca.crt", self.m.base)
        self.succeed("put", "balance", 70)
        for words in documented(r"backup (--verify )?(monday|tuesday)"):
            self.succeed(*words)
        for programs in OLD, NEW:
            self.succeed("del", "balance", "orders/1")
            for words in documented(r"restore tuesday"):
                self.succeed(*words, programs=programs)
            self.assertEqual(self.succeed("get", "balance", programs=OLD).strip(), "70")


class Paths(ReleaseCase):
    def test_the_pages_that_it_names_still_exist(self):
        """Its README and its packaging name them, and its programs print them."""
        files = [OLD_SOURCE / "README.md", *(OLD_SOURCE / "packaging").rglob("*"), *OLD.glob("avocado*")]
        named = {found.decode() for file in files if file.is_file()
                 for found in re.findall(rb"docs/[\w/-]+\.md(?:#[\w-]+)?", file.read_bytes())}
        self.assertGreater(len(named), 40)
        moved_before_it = {link for link in named if link.endswith("/operate/buckets.md")}
        for link in sorted(named - moved_before_it):
            path, _, anchor = link.partition("#")
            with self.subTest(link):
                self.assertIn(anchor, {"", *anchors(ROOT / path)})


class ChartValues(ReleaseCase):
    # These add larger clusters, and the values that the manual describes only in prose.
    MORE = ("memory=2Gi", "memory=4Gi,storage.node=24Gi,backup.every=1h", "nodes=12,groups=16,backup.every=1h",
            "storage.node=1Gi,storage.cas=1Gi", "durable=false,memory=8Gi,workers=4,gateway.memory=2Gi",
            "singleHost=true,approval=manual,holdLevel=true,nodePods.runtimeClassName=kata,flushIntervalMs=100",
            "nodePods.resources.limits.memory=1630Mi,tolerations[0].operator=Exists,podAnnotations.a=b",
            "service.type=LoadBalancer,service.extraNames={redis.example},eviction=allkeys-lru cache:",
            "monitoring.podMonitor=true,monitoring.prometheusRule=true,monitoring.labels.release=x",
            "nodes=6,groups=16,hashTags=true", "users.cache.prefixes={cache:},users.cache.timeoutMs=200")

    def documented_values(self, folder):
        """Yields each example alone, and with the file before it, which it may need."""
        files = []
        for number, (language, text) in enumerate(code_blocks("kubernetes*.md")):
            if language == "yaml":
                (folder / f"{number}.yaml").write_text(text)
                files = [f"--values={folder}/{number}.yaml"]
                yield files
            elif options := [f"--set={value}" for value in re.findall(r"--set[ =](\S+)", text)]:
                yield options
                yield files + options

    def render(self, chart, options):
        return subprocess.run([helm_program(), "template", "avocado", chart, *options], capture_output=True, text=True)

    def test_what_its_chart_rendered_still_renders(self):
        folder, former = Path(self.enterContext(tempfile.TemporaryDirectory())), OLD_SOURCE / CHART.relative_to(ROOT)
        # `helm upgrade --reuse-values` takes the former chart's defaults in place of the new ones.
        reused = shutil.copytree(CHART, folder / "reused")
        shutil.copy(former / "values.yaml", reused)
        examples = [options for options in self.documented_values(folder) if self.render(former, options).returncode == OK]
        self.assertGreaterEqual(len(examples), 5)
        for options in (*examples, [f"--values={former}/values.yaml"], [f"--set=image.tag={RELEASE}.0"],
                        *([f"--set={values}"] for values in self.MORE)):
            for chart in CHART, reused:
                with self.subTest(options=options, chart=chart.name):
                    done = self.render(chart, options)
                    self.assertEqual(done.returncode, OK, done.stderr)
