# SPDX-License-Identifier: Apache-2.0
"""A Kubernetes from scripts/kubernetes-lab, and what tests do in it.

The tests run with AVOCADO_KUBERNETES=1. If that names a folder instead, they boot the lab below it unless it runs, and
leave it running, with the namespace of a test that has failed.
"""

import base64
import json
import os
import re
import shutil
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

import conda
from cluster import BUILD, ROOT, Case

CHART = ROOT / "packaging/helm/avocado"
PROGRAMS = ("avocado", "avocadod", "avocado-cas", "avocado-las", "avocado-gateway", "avocado-resolver")
HANG_S = 480
# Each write has a key of its own, so that any acknowledged one can be looked for.
WRITER = """trap exit TERM; for ((i = 0; ; i++)); do
    echo "$i $(timeout 5 redis-cli --no-auth-warning -u $REDIS_URL $TLS set web:$HOSTNAME:$i $i 2>&1)"; sleep 0.3; done"""


def helm_program():
    return conda.programs("kubernetes-helm=4") / "helm"


class Lab(Case):
    HOSTS, FAMILIES = 5, "4"

    @classmethod
    def setUpClass(cls):
        wanted = os.environ.get("AVOCADO_KUBERNETES")
        if not wanted:
            raise unittest.SkipTest("runs in scripts/test --only kubernetes")
        if os.geteuid() != 0 or not Path("/sys/fs/cgroup/memory").exists() or not shutil.which("containerd"):
            raise unittest.SkipTest("needs root, control groups of version 1, and scripts/packages kubernetes")
        tools = conda.programs("kubernetes-server=1.34", "kubernetes-node=1.34", "kubernetes-client=1.34", "etcd")
        cls.work = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="avocado-lab-")))
        cls.folder = cls.work / "lab" if wanted == "1" else Path(wanted, "ipv" + cls.FAMILIES.replace(",", "-"))
        cls.env = {**os.environ, "PATH": f"{tools}:{helm_program().parent}:{BUILD}:{os.environ['PATH']}", "HOME": str(cls.work)}
        if wanted == "1":
            cls.addClassCleanup(cls.lab, "down")
        if not (cls.folder / "lab.pid").exists():
            cls.lab("up", cls.FAMILIES)
            cls.lab("image", "localhost/web:1", "bash", *map(shutil.which, ("bash", "timeout", "sleep", "redis-cli", "openssl")))
        for host in range(1, cls.HOSTS + 1):
            if not (cls.folder / f"host{host}.pid").exists():
                cls.lab("node", host)
        cls.image("one")

    @classmethod
    def lab(cls, verb, *words, stdin="", check=True):
        done = subprocess.run([ROOT / "scripts/kubernetes-lab", verb, cls.folder, *map(str, words)], input=stdin, text=True,
                              capture_output=True, env=cls.env, cwd=cls.work, timeout=HANG_S + 60)
        assert not check or done.returncode == 0, f"{words}: {done.stdout[-2000:]}{done.stderr[-2000:]}"
        return done.stdout

    @classmethod
    def programs(cls, tag, names=PROGRAMS, source=BUILD):
        """A folder of programs that have other hashes for each tag."""
        folder = Path(tempfile.mkdtemp(dir=cls.work))
        for name in names:
            subprocess.run(["strip", "-o", folder / name, source / name], check=True)
            with open(folder / name, "ab") as program:
                program.write(tag.encode())
        return folder

    @classmethod
    def image(cls, tag, programs=BUILD, broken=None):
        """The `broken` program tells its version and levels, and otherwise fails."""
        folder = cls.programs(tag, PROGRAMS, programs)
        if broken:
            (folder / broken).rename(folder / "real")
            (folder / broken).write_text('#!/usr/bin/bash\n[ $# = 1 ] && exec real "$@"\nexit 1\n')
            (folder / broken).chmod(0o755)
            shutil.copy(shutil.which("bash"), folder)
        cls.lab("image", f"localhost/avocado:{tag}", "avocado", *folder.iterdir(), *map(shutil.which, ("tar", "ls", "rm")),
                next(Path("/usr/lib").glob("*/libcurl.so.4")))

    def setUp(self):
        self.namespace, self.writers, self.began = f"test-{int(time.time())}", {}, time.monotonic()
        self.values = {"image.tag": "one", "memory": "64Mi"}
        self.kubectl("create", "namespace", self.namespace)
        self.kubectl("label", "namespace", self.namespace, "pod-security.kubernetes.io/enforce=restricted")
        self.kubectl("config", "set-context", "--current", "--namespace", self.namespace)

    def tearDown(self):
        if os.environ["AVOCADO_KUBERNETES"] == "1" or not self.writers:
            self.kubectl("delete", "namespace", self.namespace, "--wait=false")
            self.until("all pods end", lambda: not self.get("pods")["items"])

    def kubectl(self, *words, **options):
        return self.lab("run", "kubectl", *words, **options)

    def get(self, *words):
        return json.loads(self.kubectl("get", *words, "-o", "json"))

    def secret(self, name):
        return {key: base64.b64decode(value).decode() for key, value in self.get("secret", name).get("data", {}).items()}

    def pods(self):
        """The pods of nodes and CAS, by name."""
        return {p["metadata"]["name"]: p for p in self.get("pods", "-l", "controller-revision-hash")["items"]}

    def pod_ids(self):
        return {p["metadata"]["uid"] for p in self.pods().values()}

    def helm(self, verb, changes=None, *words):
        self.values |= changes or {}
        return self.lab("run", "helm", verb, "avocado", CHART, "--namespace", self.namespace, *words,
                        *(f"--set={key}={value}" for key, value in self.values.items() if value is not None))

    def apply(self, changes=None):
        self.kubectl("apply", "-f", "-", stdin=self.helm("template", changes))

    def owner(self, *words, **options):
        return self.kubectl("exec", "avocado-cas-0", "-c", "cas", "--", "avocado", *words, "--dir=/data/cas", **options)

    def cluster(self):
        return json.loads(self.owner("member", "list", "--json"))

    def until(self, what, check):
        deadline = time.monotonic() + HANG_S
        while not check():
            if time.monotonic() > deadline:
                self.fail(f"never happened: {what}\n{self.status()}\n{self.kubectl('get', 'pods', '-o', 'wide')}")
            time.sleep(2)

    def status(self):
        return self.kubectl("get", "configmap", "avocado-status", "-o", "jsonpath={.data.status}", check=False)

    def await_status(self, pattern):
        self.until(pattern, lambda: re.search(pattern, self.status()))

    def settle(self):
        self.until("the rollout ends", lambda: "successfully" in self.kubectl(
            "rollout", "status", "deployment/avocado-controller", "--timeout=20s", check=False))
        self.await_status("^ready")

    def await_pods(self, n=6):
        self.until("all pods are ready", lambda: n == sum(
            c["type"] == "Ready" and c["status"] == "True" and "deletionTimestamp" not in pod["metadata"]
            for pod in self.pods().values() for c in pod["status"].get("conditions", [])))
        self.settle()

    def follow(self, heading, page="kubernetes.md", **words):
        """Runs the first commands under a heading of the manual."""
        script = re.search(rf"(?s)# {heading}\n.*?```sh\n(.*?)```", (ROOT / "docs/operate" / page).read_text())[1]
        for word, value in words.items():
            script = script.replace(word, value)
        return self.lab("run", "bash", "-eo", "pipefail", "-c", script)

    # The applications run on host 1, which the tests neither drain nor switch off.

    def start_writer(self):
        self.kubectl("create", "-f", "-", stdin=json.dumps({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "writer"}, "spec": {
                "nodeName": "host1", "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
                "volumes": [{"name": "ca", "secret": {"secretName": "avocado-redis", "items": [{"key": "ca.crt", "path": "crt"}]}}],
                "containers": [{
                    "name": "web", "image": "localhost/web:1", "args": ["-c", WRITER],
                    "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
                    "volumeMounts": [{"name": "ca", "mountPath": "/ca"}],
                    "env": [{"name": "TLS", "value": "--cacert /ca/crt"},
                            {"name": "REDIS_URL", "valueFrom": {"secretKeyRef": {"name": "avocado-redis", "key": "url"}}}]}]}}))
        self.writers["writer"] = 0

    def start_sidecar_writer(self, manifest, tag):
        """From the example of an application with a gateway of its own."""
        self.kubectl("create", "-f", "-", stdin=manifest.replace("image: avocado", f"image: localhost/avocado:{tag}").replace(
            "replicas: 2", "replicas: 1").replace("      initContainers:", "      nodeName: host1\n      initContainers:").replace(
            "image: localhost/web ", f"image: localhost/web:1\n          args: {json.dumps(['-c', WRITER])} "))
        self.kubectl("rollout", "status", "deployment/web", f"--timeout={HANG_S}s")
        self.writers[self.get("pods", "-l", "app.kubernetes.io/name=web")["items"][0]["metadata"]["name"]] = 0

    def redis(self, commands, url="$REDIS_URL", pod="writer"):
        return self.kubectl("exec", "-i", pod, "-c", "web", "--", "bash", "-c",
                            f"timeout 60 redis-cli --no-auth-warning -u {url} $TLS 2>&1", stdin=commands, check=False).strip()

    def writes(self, pod):
        return re.findall(r"(?m)^(\d+) (.*)\n", self.kubectl("logs", pod, "-c", "web", check=False))

    def check(self, step):
        """Writes succeed after this step, and every one that was ever acknowledged is there."""
        for pod, reported in self.writers.items():
            before = len(self.writes(pod))
            self.until("writes succeed", lambda: [reply for _, reply in self.writes(pod)[before:]][-8:] == ["OK"] * 8)
            writes = self.writes(pod)
            acknowledged = [i for i, reply in writes if reply == "OK"]
            reads = "".join(f"mget {' '.join(f'web:{pod}:{i}' for i in acknowledged[at:at + 100])}\n"
                            for at in range(0, len(acknowledged), 100))
            self.assertEqual(self.redis(reads, pod=pod).split("\n"), acknowledged, step)
            failed = [reply[-60:] or "timeout" for _, reply in writes[reported:] if reply != "OK"]
            print(f"\n  {step}: {time.monotonic() - self.began:.0f} s, {len(failed)} of {len(writes) - reported} writes of "
                  f"{pod} failed", *set(failed), end="", sep="; ", flush=True)
            self.writers[pod] = len(writes)
        self.began = time.monotonic()

    def finish(self):
        restarted = [name for name, pod in self.pods().items() for c in pod["status"]["containerStatuses"] if c["restartCount"]]
        self.assertEqual(restarted, [])
        self.writers.clear()
