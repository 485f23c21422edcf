# SPDX-License-Identifier: Apache-2.0
"""The Helm chart under real kubelets, with what managed platforms do to its pods."""

import json
import random

from kubelets import Lab

LOCKED = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}


class Managed(Lab):
    HOSTS, FAMILIES = 3, "6,4"

    def helm(self, verb, changes=None, *words):
        """Assigns ids as OpenShift does, and puts a sidecar first, as a service mesh does."""
        text = self.kubectl("create", "--dry-run=client", "-o", "json", "-f", "-", stdin=super().helm(verb, changes, *words))
        objects = json.loads("[" + text.replace("\n}\n{", "\n},{") + "]")
        for pod in (o["spec"]["template"]["spec"] for o in objects if o["kind"] in ("StatefulSet", "Deployment")):
            self.assertFalse({"runAsUser", "runAsGroup", "fsGroup"} & set(pod["securityContext"]))
            pod["securityContext"] |= {"runAsUser": self.user, "runAsGroup": 0, "fsGroup": self.user}
            for kind, script in ("initContainers", "exit 0"), ("containers", "trap exit TERM; sleep infinity & wait"):
                pod[kind] = [{"name": "agent-" + kind.lower(), "image": "localhost/web:1", "args": ["-c", script],
                              "securityContext": LOCKED}, *pod.get(kind, [])]
        return json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})

    def serving_nodes(self):
        return sum(c["name"] == "node" and c["ready"] for pod in self.pods().values()
                   for c in pod["status"].get("containerStatuses", []))

    def test_ipv6_a_random_user_and_a_sidecar(self):
        self.user = random.randrange(1000000000, 1001000000, 10000)
        self.start_writer()
        self.apply({"openShift": "true", "service.ipFamilyPolicy": "PreferDualStack", "networkPolicy.enabled": "true",
                    "podLabels.team": "shop", "nodePods.resources.requests.cpu": "100m"})
        self.settle()
        self.check("install")
        pods, url = self.pods(), self.secret("avocado-redis")
        self.assertEqual({m["address"] for m in self.cluster()["members"]},
                         {pods[f"avocado-{i}"]["status"]["podIP"] for i in range(3)})
        addresses = self.get("service", "avocado-redis")["spec"]["clusterIPs"]
        self.assertEqual(["6" if ":" in address else "4" for address in addresses], self.FAMILIES.split(","))
        for address in addresses:
            self.assertEqual("PONG", self.kubectl("exec", "writer", "--", "redis-cli", "--no-auth-warning", "--tls", "--cacert",
                                                  "/ca/crt", "-h", address, "-a", url["password"], "ping").strip())
        for pod, port in ("avocado-cas-0", 9470), ("avocado-0", 9472), ("avocado-0", 9473):
            self.assertIn("avocado_", self.kubectl("get", "--raw", f"/api/v1/namespaces/{self.namespace}/pods/{pod}:{port}/proxy/metrics"))

        # Karpenter deletes the pods of hosts whose time runs out, whatever the disruption budget says.
        ids, serving = self.pod_ids(), set()
        self.kubectl("delete", "pods", "-l", "app.kubernetes.io/name=avocado", "--wait=false")
        self.until("the nodes are replaced", lambda: serving.add(self.serving_nodes()) or len(self.pod_ids() - ids) == 3)
        self.assertEqual(min(serving), 2)
        self.await_pods()
        self.check("the deletion of all nodes")

        self.image("two")
        self.apply({"image.tag": "two"})
        self.settle()
        self.check("a new image")
        self.finish()
