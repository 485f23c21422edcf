# SPDX-License-Identifier: Apache-2.0
"""The container image, run with the arguments and probes of the Kubernetes manifests. There is no Kubernetes here:
each pod is a chroot with a read-only root, in namespaces of its own, and all share a private loopback."""

import json
import os
import re
import signal
import subprocess
import unittest

from cluster import ROOT, UNAVAILABLE
from released import PATIENCE_S, ReleaseCase, attempt, child_of, end_namespace, must, need, need_namespaces, released
from watching import running

try:
    import yaml
    from kubernetes import client as models
except ImportError:
    raise unittest.SkipTest("python3-kubernetes is not installed (scripts/packages release-test)") from None

MANIFESTS = ROOT / "packaging/kubernetes"
OBJECTS = {(o["kind"], o["metadata"]["name"]): o for name in ("cas", "nodes")
           for o in yaml.safe_load_all((MANIFESTS / f"base/{name}.yaml").read_text())}
MOUNT = """root=$0 volume=$1; shift; mount --bind -o ro $root $root; mount -t proc proc $root/proc
    mount --bind /dev/null $root/dev/null; mount --bind $volume $root/data; exec "$@" """


def check(value, kind):
    """Raises unless `value` fits that type of Kubernetes' OpenAPI schema, from which its client is generated."""
    if inner := re.fullmatch(r"list\[(.*)\]|dict\(str, (.*)\)", kind):
        assert isinstance(value, list if inner[1] else dict), (value, kind)
        for item in value if inner[1] else value.values():
            check(item, inner[1] or inner[2])
    elif model := getattr(models, kind, None):
        names = {key: name for name, key in model.attribute_map.items()}
        for key, item in value.items():
            check(item, model.openapi_types[names[key]])
        model(**{names[key]: item for key, item in value.items()})  # It knows which fields are required.
    else:
        assert kind in ("object", type(value).__name__), (value, kind)


class Image(ReleaseCase):
    def test_manifests_fit_the_schema(self):
        for (kind, _), manifest in OBJECTS.items():
            check(manifest, f"V1{kind}")
        for manifest in yaml.safe_load_all((MANIFESTS / "zones/cas-members.yaml").read_text()):
            check(manifest, f"V1{manifest['kind']}")
        pod = OBJECTS["StatefulSet", "avocado"]["spec"]["template"]["spec"]
        for tee in "snp", "tdx":
            patch = yaml.safe_load((MANIFESTS / tee / "runtime.yaml").read_text())
            check(pod | patch["spec"]["template"]["spec"], "V1PodSpec")
        self.assertRaises(KeyError, check, pod | {"runtimeClass": "misspelt"}, "V1PodSpec")

    def unpack(self):
        oci = self.dir / "oci"
        oci.mkdir()
        must("tar", "-xf", released("*-image.tar"), cwd=oci)
        must("umoci", "unpack", "--image", f"{oci}:{must('umoci', 'list', '--layout', oci).strip()}", self.dir / "b")
        self.root = self.dir / "b/rootfs"
        config = json.loads((self.dir / "b/config.json").read_text())["process"]
        self.user, self.entrypoint = config["user"]["uid"], config["args"][0]
        self.enter = ["env", "-i", *config["env"], "/usr/sbin/chroot", f"--userspec={self.user}:{self.user}", self.root]
        for folder in "proc", "dev", "etc/avocado":
            (self.root / folder).mkdir(exist_ok=True)
        (self.root / "dev/null").touch()
        (self.root / "etc/hosts").write_text("127.0.0.1 avocado-cas avocado-cas.test.svc\n")

    def start(self, name, number, address=""):
        [container] = OBJECTS["StatefulSet", name]["spec"]["template"]["spec"]["containers"]
        volume = self.dir / f"{name}-{number}"
        if not volume.exists():
            must("cp", "-a", self.root / "data", volume)
        zone = "abc"[number % 3] if address else ""  # The pod of the CAS lacks the label.
        words = [word.replace("$(POD_IP)", address).replace("$(NAMESPACE)", "test").replace("$(ZONE)", zone)
                 for word in container["args"]]
        pod = self.enterContext(running(
            "nsenter", f"--target={self.network.pid}", "--net", "unshare", "--mount", "--pid", "--fork", "sh", "-ec",
            MOUNT, self.root, volume, *self.enter, self.entrypoint, *words, stdout=self.log, stderr=self.log))
        self.addCleanup(end_namespace, pod)
        self.eventually("the pod starts", lambda: child_of(pod.pid))
        pod.exec = ["nsenter", f"--target={child_of(pod.pid)}", "--net", "--mount", "--pid", *self.enter]
        pod.probe = lambda: attempt(*pod.exec, *container["readinessProbe"]["exec"]["command"])
        return pod

    def await_ready(self, pod):
        try:
            self.eventually("the pod is ready", lambda: pod.probe().returncode == 0)
        except AssertionError:
            self.fail(pod.probe().stderr + (self.dir / "log").read_text()[-4000:])

    def test_pods_form_a_cluster_and_are_upgraded_one_by_one(self):
        need_namespaces()
        need("umoci", "buildah", "ip")
        self.addCleanup(os.umask, os.umask(0o022))
        self.unpack()
        self.assertNotEqual(self.user, 0)
        self.assertEqual([p for p in self.root.glob("**/*bin/*") if not p.name.startswith("avocado")], [])
        self.log = self.enterContext(open(self.dir / "log", "a"))
        self.network = self.enterContext(running("unshare", "--net", "sh", "-ec", "ip link set lo up; echo; exec cat",
                                                 stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.assertTrue(self.network.stdout.readline())
        cas = self.start("avocado-cas", 0)
        self.await_ready(cas)
        invite = must(*cas.exec, "avocado", "invite", "--dir=/data/cas", "--uses=4")
        (self.root / "etc/avocado/invite").write_text(invite)

        nodes = [self.start("avocado", 0, "127.0.1.1")]
        self.eventually("a lone founder says why it is not ready", lambda: "have still to" in nodes[0].probe().stderr)
        self.assertEqual(nodes[0].probe().returncode, UNAVAILABLE)
        nodes += [self.start("avocado", i, f"127.0.1.{i + 1}") for i in (1, 2)]
        for node in nodes:
            self.await_ready(node)
        must(*cas.exec, "avocado", "login", "avocado-cas:7000", "--invite=/etc/avocado/invite", "--out=/data/client.yaml")
        client = [*cas.exec, "avocado", "--cluster=/data/client.yaml", "--timeout=60"]
        must(*client, "put", "greeting", "hello")

        # A new image, whose replica has another hash; the pods come back at other addresses.
        must("sh", "-ec", "cp avocadod new; echo newer >>new; mv new avocadod", cwd=self.root / "usr/bin")
        must(*cas.exec, "avocado", "upgrade", "--dir=/data/cas", "--to=/usr/bin", "--no-wait")
        for i, node in enumerate(nodes):
            os.kill(child_of(node.pid), signal.SIGTERM)
            self.assertEqual(node.wait(PATIENCE_S), 0)
            self.await_ready(self.start("avocado", i, f"127.0.2.{i + 1}"))
        must(*cas.exec, "avocado", "upgrade", "--dir=/data/cas", "--finish")
        self.assertEqual(must(*client, "get", "greeting"), "hello")
        log = (self.dir / "log").read_text()
        self.assertIn("ready: node", log, "the replicas log to the container's output")
        self.assertNotIn("avocado1-", log, "no invite is logged")
