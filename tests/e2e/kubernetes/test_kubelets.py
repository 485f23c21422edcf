# SPDX-License-Identifier: Apache-2.0
"""The Helm chart under real kubelets, while an application writes."""

import json
import re
import subprocess

import conda
from cluster import ROOT
from kubelets import CHART, HANG_S, Lab


class Kubelets(Lab):
    def install(self, values=None):
        self.start_writer()
        self.helm("install", values, "--wait", f"--timeout={HANG_S}s")
        self.assertRegex(self.status(), "^ready")
        self.check("install")

    def change(self, step, values):
        self.helm("upgrade", values)
        self.settle()
        self.check(step)

    def stop_and_roll_back(self, values, reason, pods_replaced=0):
        before, ids = dict(self.values), self.pod_ids()
        self.helm("upgrade", values)
        self.await_status(f"^stopped: .*{reason}")
        self.check(f"stopped by {values}")
        self.assertEqual(len(ids - self.pod_ids()), pods_replaced)
        self.lab("run", "helm", "rollback", "avocado")
        self.values = before
        self.settle()
        self.check("rollback")

    def test_images(self):
        self.image("two")
        self.image("bad-replica", broken="avocadod")
        self.image("bad-cas", broken="avocado-cas")
        self.install({"requireZones": "true"})
        self.assertGreater(len({m["zone"] for m in self.cluster()["members"]}), 2)
        host = self.secret("avocado-redis")["host"]
        self.kubectl("exec", "writer", "--", "openssl", "s_client", "-connect", f"{host}:6379", "-verify_hostname", host,
                     "-CAfile", "/ca/crt", "-verify_return_error")
        self.stop_and_roll_back({"image.tag": "missing", "image.pullPolicy": "Never"}, "does not start with image .*missing")
        self.stop_and_roll_back({"image.tag": "bad-cas"}, "avocado-cas-0", pods_replaced=1)
        self.stop_and_roll_back({"image.tag": "bad-replica"}, "the replica in pod avocado-2 has failed", pods_replaced=4)

        [former] = self.cluster()["software_admitted"]["replica"]
        self.change("a new image", {"image.tag": "two"})
        self.assertNotIn(former, self.cluster()["software_admitted"]["replica"])

        ids = self.pod_ids()
        self.helm("upgrade", {"image.tag": "one", "approval": "manual"})
        self.await_status("^stopped: pod avocado-2 cannot join: .*does not admit")
        self.check("an image without approval")
        self.assertEqual(len(ids & self.pod_ids()), 2)
        self.follow("Approving new code")
        self.settle()
        self.check("its approval")
        self.assertEqual({m["program"] for m in self.cluster()["members"]}, {former})
        self.finish()

    def test_sizes_and_failures(self):
        self.install()
        self.change("more memory", {"memory": "2Gi", "valueMax": "2Mi"})
        self.assertEqual([m["host_memory"] for m in self.cluster()["members"]], [2 << 30] * 3)
        self.assertIn("needs volumes of 12Gi", self.status())
        self.kubectl("patch", "storageclass", "disk", "-p", '{"allowVolumeExpansion": true}')
        self.addCleanup(self.kubectl, "patch", "storageclass", "disk", "-p", '{"allowVolumeExpansion": false}')
        self.until("claims grow", lambda: self.get("pvc", "data-avocado-2")["spec"]["resources"]["requests"]["storage"] == "12Gi")
        self.stop_and_roll_back({"memory": "1Gi"}, "set `memory` back to 2048Mi")

        self.change("five nodes", {"nodes": 5, "groups": 16, "hashTags": "true"})
        self.assertTrue(self.cluster()["hash_tags"])
        self.assertEqual([m["slots"] > 0 for m in self.cluster()["members"]], [True] * 5)
        self.change("three nodes", {"nodes": 3})
        self.assertEqual(sorted(m["node"] for m in self.cluster()["members"]), [1, 2, 3])

        ids = self.pod_ids()
        self.kubectl("rollout", "restart", "statefulset/avocado")
        self.until("the nodes are replaced", lambda: len(self.pod_ids() - ids) == 3)
        self.settle()
        self.check("rollout restart")

        host = self.busiest_host()
        self.kubectl("drain", host, "--delete-emptydir-data", f"--timeout={HANG_S}s")
        self.await_pods()
        self.kubectl("uncordon", host)
        self.check("a drain")

        host = self.busiest_host()
        self.lab("off", host[-1])
        self.kubectl("wait", "--for=condition=Ready=Unknown", f"node/{host}", f"--timeout={HANG_S}s")
        self.await_status(f"host {host} .* does not answer")
        self.check("a host's death")
        self.follow("A machine that does not come back", HOST=host)
        self.await_pods()
        self.check("its pods move")
        self.lab("node", host[-1])
        self.kubectl("taint", "node", host, "node.kubernetes.io/out-of-service-")

        self.kubectl("delete", "pods", "-l", "app.kubernetes.io/instance=avocado", f"--timeout={HANG_S}s")
        self.await_pods()
        self.check("the deletion of all pods")
        self.finish()

    def test_a_full_store_is_not_squeezed(self):
        self.install({"nodes": 5, "groups": 16, "nodePods.resources.limits.memory": "700Mi"})
        self.assertEqual(self.redis("".join(f"setrange big:{i} 99999 x\n" for i in range(680))).split(), ["100000"] * 680)
        self.helm("upgrade", {"nodes": 3})
        self.await_status("^stopped: .*does not fit on 3 nodes")
        self.check("too few nodes")
        self.change("five larger nodes", {"nodes": 5, "memory": "1Gi", "nodePods.resources.limits.memory": "2Gi"})
        self.change("four nodes", {"nodes": 4})
        self.assertEqual([m["host_memory"] for m in self.cluster()["members"]], [1 << 30] * 4)
        self.assertEqual(self.redis("exists " + " ".join(f"big:{i}" for i in range(680))), "680")
        # The deletion of the namespace must also end the pods that wait here.
        self.kubectl("scale", "statefulset/avocado", "--replicas=2")
        self.await_status("^stopped: 2 nodes cannot hold")
        self.check("two nodes")
        self.finish()

    def busiest_host(self):
        hosts = {name: pod["spec"]["nodeName"] for name, pod in self.pods().items()}
        return max({hosts[f"avocado-{i}"] for i in range(3)} - {"host1"}, key=list(hosts.values()).count)

    def test_gitops_on_one_host(self):
        self.start_writer()
        self.apply({"singleHost": "true", r"nodeSelector.kubernetes\.io/hostname": "host2"})
        self.settle()
        self.check("template and apply")
        secrets, ids = [s.get("data") for s in self.get("secrets")["items"]], self.pod_ids()
        self.apply()
        self.settle()
        self.assertEqual([s.get("data") for s in self.get("secrets")["items"]], secrets)
        self.change_users()
        self.assertEqual(self.pod_ids(), ids)

        self.follow("A gateway beside the application", **{"kubectl apply": ":"})
        self.start_sidecar_writer((ROOT / "packaging/kubernetes/application/web.yaml").read_text(), "one")
        keys, recovery = self.secret("avocado-owner"), self.secret("avocado-recovery")["recovery.key"]
        self.owner("rotate", "owner")
        self.owner("rotate", "recovery")
        self.until("the Secrets follow", lambda: all(self.secret("avocado-owner")[k] != keys[k] for k in ("owner.key", "recovery.pub")))
        self.assertEqual(self.secret("avocado-recovery")["former-1.key"], recovery)

        self.kubectl("delete", "pvc/data-avocado-cas-0", "pod/avocado-cas-0", "pvc/data-avocado-1", "pod/avocado-1")
        self.await_pods()
        self.until("the first CAS has the owner's key again", lambda: self.owner("policy", "show", check=False))
        self.check("rotated keys and lost volumes")
        self.finish()

    def change_users(self):
        self.kubectl("create", "secret", "generic", "mine", "--from-literal=password=p@ss w/ord")
        self.apply({"users.shop.prefixes": "{shop:}", "users.shop.deny": "{del}", "users.own.all": "true",
                    "users.own.passwordSecret": "mine", "eviction": "allkeys-lru cache:"})
        self.settle()
        self.assertEqual(self.cluster()["eviction"], "allkeys-lru cache:")
        shop, own = (self.secret(f"avocado-redis-{user}")["url"] for user in ("shop", "own"))
        self.until("the rights hold", lambda: re.match(r"OK\s+NOPERM.*\s+NOPERM", self.redis("set shop:a 1\nget a\ndel shop:a", shop)))
        self.until("the own password works", lambda: self.redis("get shop:a", own) == "1")
        self.apply({"users.shop.passwordVersion": 1, "users.own.all": None, "users.own.passwordSecret": None})
        self.settle()
        rotated = self.secret("avocado-redis-shop")["url"]
        self.assertNotEqual(rotated, shop)
        self.until("the new password works", lambda: self.redis("get shop:a", rotated) == "1")
        self.assertEqual(self.redis("get shop:a", shop), "1")
        self.until("the user is gone", lambda: "WRONGPASS" in self.redis("get shop:a", own))

    def start_storage(self):
        """SeaweedFS at the address of the control plane, with its certificate."""
        (self.work / "s3.json").write_text(json.dumps({"identities": [
            {"name": "test", "credentials": [{"accessKey": "test", "secretKey": "secret"}], "actions": ["Admin"]}]}))
        server = self.enterContext(subprocess.Popen(
            [ROOT / "scripts/kubernetes-lab", "run", self.folder, conda.programs("seaweedfs=4.18") / "weed", "-logdir=.", "server",
             "-ip=10.77.0.1", "-master.telemetry=false", "-master.peers=none", "-dir=.", "-master.volumeSizeLimitMB=64",
             "-volume.max=32", "-filer.localSocket=filer.sock", "-s3", "-s3.config=s3.json", "-s3.localSocket=s3.sock",
             f"-s3.cert.file={self.folder}/api.crt", f"-s3.key.file={self.folder}/api.key"],
            cwd=self.work, env=self.env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.addCleanup(server.kill)
        self.until("the bucket exists", lambda: self.lab(
            "run", "curl", "-sf", "-XPUT", "-dx", "http://10.77.0.1:8888/buckets/vault/probe", check=False))
        self.kubectl("create", "secret", "generic", "s3", "--from-literal=AWS_ACCESS_KEY_ID=test",
                     "--from-literal=AWS_SECRET_ACCESS_KEY=secret")
        self.kubectl("create", "secret", "generic", "s3-ca", f"--from-file=ca.crt={self.folder}/api.crt")
        return {"every": "1h", "s3": {"url": "s3://vault/avocado", "endpoint": "https://10.77.0.1:8333",
                                      "credentialsSecret": "s3", "caSecret": "s3-ca"}}

    def uninstall(self):
        self.kubectl("delete", "pod", "writer")
        self.lab("run", "helm", "uninstall", "avocado")
        self.until("all pods end", lambda: not self.get("pods")["items"])

    def test_backups_and_reinstalling(self):
        (self.work / "values.yaml").write_text(json.dumps({"image": {"tag": "one"}, "backup": self.start_storage()}))
        self.install()
        self.assertEqual(self.redis("incrby counter 41"), "41")
        former = self.secret("avocado-redis")["url"]
        self.uninstall()
        self.install()
        self.assertIn("WRONGPASS", self.redis("get counter", former))
        self.assertEqual(self.redis("get counter"), "41")

        self.kubectl("patch", "secret", "s3", "-p", '{"stringData": {"AWS_SECRET_ACCESS_KEY": "wrong"}}')
        self.helm("upgrade", {}, "-f", "values.yaml")
        self.await_status("^stopped: backups fail .*SignatureDoesNotMatch")
        ids = self.pod_ids()
        self.kubectl("patch", "secret", "s3", "-p", '{"stringData": {"AWS_SECRET_ACCESS_KEY": "secret"}}')
        self.settle()
        self.assertEqual(self.pod_ids(), ids)
        self.until("a backup is in the bucket", lambda: ".backup" in self.lab(
            "run", "curl", "-s", "http://10.77.0.1:8888/buckets/vault/avocado/"))
        self.check("scheduling backups")
        self.follow("Keys")
        self.assertEqual(self.redis("del counter"), "1")
        self.follow("Restoring into a running cluster", BUCKET="vault")
        self.assertEqual(self.redis("get counter"), "41")

        self.uninstall()
        self.kubectl("delete", "pvc", "--all")
        self.start_writer()
        self.follow("Restoring after a loss", BUCKET="vault", CHART=str(CHART))
        self.check("a restore into a new cluster")
        self.assertEqual(self.redis("incr counter"), "42")
        self.finish()
