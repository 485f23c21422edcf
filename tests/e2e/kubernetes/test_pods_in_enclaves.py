# SPDX-License-Identifier: Apache-2.0
"""Follows docs/operate/kubernetes.md#in-enclaves under real kubelets and gramine-direct, and then looks at all that the
administrators of that Kubernetes can see.

Emulation cannot show three protections of SGX. The seal key of the CAS is the file seal.key, the key that signs
evidence is in the Secret `platform`, and the memory of an enclave is not encrypted, so it is not searched.
"""

import base64
import json
import os
import re
import shutil
import subprocess
import unittest
from pathlib import Path

from cluster import ROOT
from kubelets import CHART, HANG_S, PROGRAMS, WRITER, Lab

HOST_1 = "10.77.0.11"
ADDR_NO_RANDOMIZE = 0x40000
KEY, VALUE = "the-name-of-a-confidential-key", "the-value-that-no-administrator-may-see"
PRIVATE_KEY = re.compile(rb"-----BEGIN [A-Z ]*PRIVATE KEY-----")
# The manual says what the first two give. The last is the software platform's.
KEYS_OF_HOSTS = {"operator.key", "machine.key", "pck_key.pem"}


def encodings(secret):
    """The bytes as they are, in hex, and in base64 at each of its three alignments."""
    return [secret, secret.hex().encode(), *(base64.b64encode(b"\0" * shift + secret)[4:-4] for shift in range(3))]


def scalar_of(key_file):
    text = subprocess.run(["openssl", "pkey", "-in", key_file, "-text", "-noout"], capture_output=True, text=True, check=True).stdout
    return bytes.fromhex(re.sub(r"[\s:]", "", re.search(r"(?s)priv:(.*?)pub:", text)[1]))[-31:]


@unittest.skipUnless(shutil.which("gramine-direct"), "Gramine is not in PATH")
class InEnclaves(Lab):
    def setUp(self):
        super().setUp()
        self.home = self.work / "avocado-data"
        self.passwords = []

    def spawn(self, output, *words):
        with open(self.work / output, "w") as log:
            process = subprocess.Popen([ROOT / "scripts/kubernetes-lab", "run", self.folder, *words], stdout=log, stderr=log,
                                       cwd=self.work, env=self.env)
        self.addCleanup(process.wait)
        self.addCleanup(process.terminate)
        return process

    def follow(self, heading, page="kubernetes.md", **words):
        """With the page's changes for a rehearsal. The lab has no registry, and no collateral is ever requested."""
        return super().follow(heading, page, **words, **{
            "skopeo copy docker-archive:": f"load() {{ {ROOT}/scripts/kubernetes-lab load {self.folder} $1; }}; load ",
            "owner init": "owner init --software sw/root/root_ca.pem --host-memory 64M",
            "attestation.aesmd.image=REGISTRY/aesmd,attestation.aesmd.configMap=aesmd":
                "attestation.emulation.platformSecret=platform,attestation.emulation.seccompProfile=gramine.json,"
                "attestation.collateral.pcs=http://127.0.0.1:1,attestation.collateral.rootCrl=,service.type=NodePort,"
                # Emulated system calls are slow, and with its small default share the CAS starves on a busy machine.
                "casPods.resources.requests.cpu=900m",
            "--backup-every 1h": "--backup-every 30s", "REGISTRY": f"localhost/{self.namespace}", "NAMESPACE": self.namespace,
            "CHART": str(CHART)})

    def root_of(self, host):
        parent = (self.folder / f"host{host}.pid").read_text().strip()
        return Path("/proc", Path(f"/proc/{parent}/task/{parent}/children").read_text().split()[0], "root")

    def install_seccomp_profile(self):
        """The runtime's default, as a pod shows it, and the one call that the page names."""
        self.kubectl("run", "probe", "--image=localhost/web:1", "--override-type=strategic", "--overrides", json.dumps({"spec": {
            "nodeName": "host1", "terminationGracePeriodSeconds": 0,
            "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{"name": "probe", "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}}]}}),
            "--", "-c", "sleep 600")
        self.kubectl("wait", "--for=condition=Ready", "pod/probe", f"--timeout={HANG_S}s")
        container = self.get("pod", "probe")["status"]["containerStatuses"][0]["containerID"].split("//")[1]
        spec = self.root_of(1) / "run/containerd/io.containerd.runtime.v2.task/k8s.io" / container / "config.json"
        profile = json.loads(spec.read_text())["linux"]["seccomp"]
        profile["syscalls"].append({"names": ["personality"], "action": "SCMP_ACT_ALLOW",
                                    "args": [{"index": 0, "op": "SCMP_CMP_EQ", "value": ADDR_NO_RANDOMIZE}]})
        self.kubectl("delete", "pod", "probe")
        for host in range(1, Lab.HOSTS + 1):
            (self.folder / f"host{host}/lib/kubelet/seccomp").mkdir(exist_ok=True)
            (self.folder / f"host{host}/lib/kubelet/seccomp/gramine.json").write_text(json.dumps(profile))

    def with_image(self, tag):
        programs = self.programs(tag, (*PROGRAMS, "avocado-hostd", "avocadod-enclave", "avocado-backup"))
        return {"avocado-enclave image": f"avocado-enclave image --emulated --programs {programs}"}

    def address(self, service):
        return f"{HOST_1}:{self.get('service', service)['spec']['ports'][0]['nodePort']}"

    def owner(self, *words, **options):
        return self.lab("run", "avocado", *words, "--timeout=60", **options)

    def upgrade(self, values):
        self.lab("run", "helm", "upgrade", "avocado", CHART, "--reuse-values", f"--set={values}")

    # The client runs on the owner's machine, because a pod would show its password to Kubernetes.

    def redis(self, commands, url=None, pod=None):
        return self.lab("run", "redis-cli", "--no-auth-warning", "-u", url or self.url, "--cacert", self.home / "redis-ca.crt",
                        stdin=commands, check=False).strip()

    def writes(self, pod):
        return re.findall(r"(?m)^(\d+) (.*)\n", (self.work / "writer.log").read_text())

    def volume(self, claim):
        return Path(self.get("pv", claim["spec"]["volumeName"])["spec"]["local"]["path"])

    def test_from_the_owners_folder_to_a_client(self):
        capture = self.spawn("tcpdump.log", "tcpdump", "-i", "lan", "-U", "-Z", "root", "-w", "packets")
        self.install()
        self.upgrade_with_approval()
        self.open_a_backup()
        self.scale_and_grow()
        self.logs = self.read_logs()
        self.delete_all_pods()
        self.await_pods()
        self.check("the deletion of all pods")
        self.lose_all_pods()
        self.await_pods()
        self.check("the loss of all pods")
        self.assertEqual(self.redis(f"get {KEY}"), VALUE)
        self.assertIsNone(capture.poll())
        capture.terminate()
        capture.wait()
        self.search_everything()
        self.try_the_controllers_credentials()
        self.move_to_other_processors()
        self.reinstall()
        self.finish()

    def install(self):
        self.install_seccomp_profile()
        self.follow("Rehearsing without SGX")
        self.follow("Building the image", **self.with_image("1"))
        self.follow("Installing")
        self.await_status("waiting for the owner to run 'avocado owner bootstrap")
        said = self.follow("Bootstrapping", **{"HOST:PORT": self.address("avocado-cas")})
        self.assertIn("NOT PROTECTED", said)
        password, host = re.search(r"rediss://default:(\w+)@(.*):6379", said).groups()
        self.url = f"rediss://default:{password}@{self.address('avocado-redis')}"
        self.spawn("writer.log", "env", f"REDIS_URL={self.url}", f"TLS=--cacert {self.home}/redis-ca.crt", "bash", "-c",
                   "HOSTNAME=writer; " + WRITER)
        self.writers["writer"] = 0
        self.settle()
        self.check("install")
        self.assertEqual(self.redis(f"set {KEY} {VALUE}"), "OK")
        redis_ca, cluster_ca = ((self.home / name).read_text() for name in ("redis-ca.crt", "ca.crt"))
        self.assertEqual(self.secret("avocado-redis"), {"host": host, "port": "6379", "ca.crt": redis_ca,
                                                        "redis-ca.crt": redis_ca, "cluster-ca.crt": cluster_ca})
        self.assertEqual(re.findall(r"(?<!NOT )PROTECTED", self.owner("status", check=False)), [])
        self.assertFalse(json.loads(self.owner("status", "--json", check=False))["protected"])

        web = json.loads(self.owner("client", "add", "web", "--prefix=web:", "--password", "--json"))["password"]
        self.until("the new user works", lambda: self.redis("set web:a 1", self.url.replace(f"default:{password}", f"web:{web}")) == "OK")
        self.passwords = [password, web]

    def upgrade_with_approval(self):
        ids = self.pod_ids()
        self.follow("Kubernetes in enclaves", "upgrades.md", **self.with_image("2"))
        self.await_status("^stopped: this image waits for approval.*'avocado owner accept ")
        self.check("an image without approval")
        self.assertEqual(self.pod_ids(), ids)
        # The controller only waits. It is the CAS that keeps the image out.
        self.kubectl("delete", "pod", "avocado-2")
        self.until("the CAS refuses the new replica", lambda: "replica" in str(self.cluster_health().get("refusals")))
        self.check("a pod without approval")

        self.follow("Approving the image", "upgrades.md")
        self.until("the warning ends", lambda: self.status() == "ready: the cluster is healthy and agrees with the values")
        self.check("its approval")
        self.assertFalse(self.pod_ids() & ids)
        [replica] = re.findall(r"(\w{64})  avocadod\n", (self.work / "image-2/measurements.txt").read_text())
        self.assertEqual({m["program"] for m in self.cluster()["members"]}, {replica})

    def cluster_health(self):
        return json.loads(self.request("/v1/health")[1])

    def open_a_backup(self):
        since = self.cluster_health().get("backup_at", 0)
        self.until("a backup is taken", lambda: self.cluster_health().get("backup_at", 0) > since)
        newest = {pod: max(re.findall(r"\S+\.backup(?!\S)", self.kubectl("exec", pod, "--", "ls", "/data/backups", check=False)), default="")
                  for pod in self.pods() if "-cas" in pod}
        self.follow("Backups in enclaves", POD=max(newest, key=newest.get))
        self.backup = max((self.work / "backups").glob("*.backup"))
        self.assertEqual(self.redis(f"del {KEY}"), "1")
        self.owner("restore", self.backup, "--key", self.home / "recovery.key", "--ca", self.home / "ca.crt", "--existing=keep")
        self.assertEqual(self.redis(f"get {KEY}"), VALUE)

    def scale_and_grow(self):
        self.upgrade("enclaveMemory=1Gi")
        self.await_status("^stopped: the image is not usable.*avocado-enclave image --enclave-memory=1024M")
        self.upgrade("enclaveMemory=94Mi,nodes=4,groups=4")
        self.await_status("^stopped: .*the owner runs 'avocado grow")
        self.owner(*re.search(r"'avocado (grow .*)'", self.status())[1].split())
        self.await_pods(7)
        self.assertEqual([m["slots"] > 0 for m in self.cluster()["members"]], [True] * 4)
        self.check("four nodes")

        self.upgrade("nodes=3,memory=128Mi")
        self.await_status("^stopped: .*the owner sets `host_memory: 128MiB`")
        policy = re.sub(r"(?m)^policy: (\d+)", lambda m: f"policy: {int(m[1]) + 1}", self.owner("policy", "show"))
        (self.work / "next.yaml").write_text(re.sub(r"host_memory: \w+", "host_memory: 128MiB", policy))
        self.owner("policy", "set", "next.yaml")
        self.await_pods()
        self.assertEqual([m["host_memory"] for m in self.cluster()["members"]], [128 << 20] * 3)
        self.check("three larger nodes")

    def delete_all_pods(self, *words):
        self.kubectl("delete", "pods", "-l", "app.kubernetes.io/instance=avocado", f"--timeout={HANG_S}s", *words)

    def lose_all_pods(self):
        """With their grace period, two nodes would serve on until the third is back, which needs a CAS."""
        self.delete_all_pods("--now")

    def move_to_other_processors(self):
        """Another processor derives another seal key, so no member of the CAS can open its state."""
        seal_keys = [key for claim in self.get("pvc")["items"] for key in self.volume(claim).rglob("seal.key")]
        self.assertEqual(len(seal_keys), 3)
        for key in seal_keys:
            key.write_bytes(os.urandom(key.stat().st_size))
        self.lose_all_pods()
        self.await_status("the owner runs 'avocado recover'")
        self.owner("recover")
        self.await_pods()
        self.check("a recovery")

    def reinstall(self):
        (self.work / "values.yaml").write_text(self.lab("run", "helm", "get", "values", "avocado", "-o", "yaml"))
        former = self.secret("avocado-invite")["id"]
        self.lab("run", "helm", "uninstall", "avocado")
        self.until("all pods end", lambda: not self.get("pods")["items"])
        self.lab("run", "helm", "install", "avocado", CHART, "-f", "values.yaml", "--wait", f"--timeout={HANG_S}s")
        self.follow("Bootstrapping", **{"HOST:PORT": self.address("avocado-cas")})
        self.assertEqual(self.redis(f"get {KEY}", re.sub("@.*", "@" + self.address("avocado-redis"), self.url)), VALUE)
        self.assertNotIn(former, self.owner("invite", "list"))

    # What follows is done as an administrator of Kubernetes.

    def read_logs(self):
        return {f"the log of {name}": self.kubectl("logs", "--all-containers", name).encode()
                for name in self.kubectl("get", "pods", "-o", "name").split()}

    def visible_files(self):
        """The volumes, the logs, and all that the kubelets keep for pods, which includes their Secrets."""
        folders = [self.volume(claim) for claim in self.get("pvc")["items"]]
        for host in range(1, Lab.HOSTS + 1):
            folders += [self.root_of(host) / "var/lib/kubelet/pods", self.folder / f"host{host}/log"]
        listed = subprocess.run(["find", *folders, "-type", "f", "-print0"], capture_output=True).stdout
        return [Path(name.decode()) for name in listed.split(b"\0") if name]

    def shared_memory(self):
        """The values and rings that enclaves share with the lab's hosts. Their files are deleted once they are mapped."""
        mapped = {}
        for host in range(1, Lab.HOSTS + 1):
            folders = self.root_of(host).glob("proc/[0-9]*")
            listed = subprocess.run(["find", *(f / "map_files" for f in folders), "-lname", "/dev/shm/*", "-printf", "%l\t%p\n"],
                                    capture_output=True, text=True).stdout
            mapped |= dict(line.split("\t") for line in listed.splitlines())
        return {name: Path(link) for name, link in mapped.items()}

    def visible_things(self):
        yield from self.logs.items()
        yield "the objects", self.kubectl("get", "all,configmaps,events,secrets", "-o", "json").encode()
        yield "Helm's release", self.lab("run", "helm", "get", "all", "avocado").encode()
        yield "the packets", (self.work / "packets").read_bytes()
        for secret in self.get("secrets")["items"]:
            for key, value in secret.get("data", {}).items():
                yield f"secrets/{secret['metadata']['name']}/{key}", base64.b64decode(value)
        for name, file in ({str(file): file for file in self.visible_files()} | self.shared_memory()).items():
            try:
                yield name, file.read_bytes()
            except FileNotFoundError:  # The cluster still runs.
                pass

    def search_everything(self):
        private_files = [file for file in self.home.rglob("*") if file.is_file() and PRIVATE_KEY.search(file.read_bytes())]
        self.assertLessEqual({"owner.key", "recovery.key"}, {file.name for file in private_files})
        secrets = {**{text: text.encode() for text in (KEY, VALUE, *self.passwords)}, **{file.name: scalar_of(file) for file in private_files}}
        leaks, keys, seen = [], set(), {}
        for name, content in self.visible_things():
            leaks += [f"{what} in {name}" for what, secret in secrets.items() if any(form in content for form in encodings(secret))]
            if PRIVATE_KEY.search(content):
                keys.add(Path(name).name)
            seen[name] = len(content)
        self.assertEqual(leaks, [])
        self.assertEqual(keys, KEYS_OF_HOSTS)
        # The search has covered the places where a leak would be.
        self.assertIn(b"avocado-cas-members", (self.work / "packets").read_bytes())
        for place in "/disk/node-1/", "/cas/cas.db", "/seal.key", "avocado-arena", "avocado-rings", "/backups/", "/log/pods/":
            self.assertTrue(any(place in name and size > 0 for name, size in seen.items()), place)

    def request(self, path, body=None, key=None):
        """Returns the status and the response. The certificate of the CAS is not for the lab's address."""
        words = ["--cert", f"{key}.crt", "--key", key] if key else []
        words += ["--data", json.dumps(body)] if body is not None else []
        text = self.lab("run", "curl", "--silent", "--insecure", "--write-out", "%{http_code}", *words,
                        f"https://{self.address('avocado-cas')}{path}", check=False)
        return int(text[-3:]), text[:-3] or "{}"

    def try_the_controllers_credentials(self):
        key = self.work / "operator.key"
        key.touch(0o600)
        key.write_text(self.secret("avocado-operator")["operator.key"])
        self.lab("run", "openssl", "req", "-new", "-x509", "-key", key, "-subj", "/CN=operator", "-out", f"{key}.crt")
        public = "".join(self.lab("run", "openssl", "pkey", "-in", key, "-pubout").splitlines()[1:-1])
        status, members = self.request("/v1/members", key=key)
        self.assertEqual((status, [m["host_used"] > 0 for m in json.loads(members)["members"]]), (200, [True] * 3))
        status, invite = self.request("/v1/invite", {"machines": True, "uses": 1, "valid_s": 600}, key)
        self.assertEqual(status, 200)

        policy = self.owner("policy", "show")
        for path, body in (
                ("/v1/policy", {"policy": re.sub(r"(?m)^policy: \d+", "policy: 1000", policy)}), ("/v1/policy", None),
                ("/v1/clients", {"order": "add", "name": "intruder", "may": []}), ("/v1/clients", None),
                ("/v1/clients", {"order": "rotate", "name": "default", "invite": True}),
                ("/v1/client", {"name": "owner", "key": public}),
                ("/v1/client", {"name": "owner", "key": public, "invite": json.loads(invite)["secret"]}),
                ("/v1/invite", {"clients": True, "uses": 1, "valid_s": 600}),
                ("/v1/invite", {"machines": True, "cas": True, "uses": 1, "valid_s": 600}),
                ("/v1/owner", {"key": public}), ("/v1/holders", {"keys": (self.home / "owner.pub").read_text(), "need": 1}),
                ("/v1/ca", {"step": "add"}), ("/v1/journal", {"do": "key", "id": 1}), ("/v1/level", {"hold": True}),
                ("/v1/member", {"do": "accept-loss"}), ("/v1/epoch", {"accept_data_loss": True}), ("/v1/audit", None),
                ("/v1/config", None)):
            self.assertEqual(self.request(path, body, key)[0], 403, (path, body))
        self.assertEqual(self.owner("policy", "show"), policy)
        opened = json.loads(self.owner("backup", "--verify", self.backup, "--key", key, "--json", check=False))
        self.assertNotEqual(opened["status"], "OK")

        def may(*words):
            account = f"system:serviceaccount:{self.namespace}:avocado-controller"
            return self.kubectl("auth", "can-i", f"--as={account}", *words, check=False).strip() == "yes"

        self.assertTrue(may("delete", "pods/avocado-0"))
        for words in ("create pods", "create pods/avocado-0 --subresource=exec", "patch statefulsets/avocado", "list secrets",
                      "get secrets/platform", "create secrets", "patch secrets/avocado-operator", "delete pvc/data-avocado-0"):
            self.assertFalse(may(*words.split()), words)
