# SPDX-License-Identifier: Apache-2.0
"""The Helm chart without a cluster: it renders, refuses wrong values, and is the source of the plain manifests."""

import importlib.util
import json
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from cluster import OK, ROOT, UNAVAILABLE, USAGE, Case, run
from kubelets import CHART, helm_program

EVERYTHING = ("singleHost=true,nodes=5,groups=16,memory=8Gi,users.default=null,users.web.prefixes={web:},users.web.deny={@admin},"
              "users.web.passwordSecret=mine,backup.every=1h,backup.s3.url=s3://b/p,backup.s3.endpoint=https://s3.example,"
              "backup.s3.credentialsSecret=s3,backup.s3.caSecret=ca,restore.from=s3://b/p/,restore.keySecret=key,"
              "monitoring.podMonitor=true,monitoring.prometheusRule=true,monitoring.labels.release=x,image.pullSecrets={pull},"
              "approval=manual,casService.type=NodePort,casService.annotations.c=d,podAnnotations.a=b,tolerations[0].operator=Exists,"
              "service.extraNames={redis.example},nodePods.resources.limits.memory=9Gi,storage.className=ssd,image.tag=20270101,"
              "storage.node=48Gi,storage.cas=40Gi")
OWNER = "attestation.owner=" + "0a" * 32
SGX = f"attestation.evidence=sgx,{OWNER},attestation.aesmd.image=aesmd:1"
EMULATED = f"attestation.evidence=emulated,{OWNER},attestation.emulation.platformSecret=platform,attestation.emulation.seccompProfile=p"
BACKUPS = "backup.every=1h,backup.s3.url=s3://b/p,backup.s3.endpoint=https://s3.example,backup.s3.credentialsSecret=s3"


def helm(*words):
    return subprocess.run([helm_program(), *words], capture_output=True, text=True)


class Chart(Case):
    def test_it_lints_and_renders_the_same_each_time(self):
        for values in [], ["--set", SGX], ["--set", EMULATED], ["--set", EVERYTHING]:
            linted = helm("lint", "--strict", CHART, *values)
            self.assertEqual(linted.returncode, OK, linted.stdout)
            first, second = (helm("template", "shop", CHART, *values).stdout for _ in range(2))
            self.assertEqual(first, second)
            self.assertNotIn("helm.sh/hook", first)
        settings = json.loads(re.search(r"(?s)--settings\s+- \|(.*?)workingDir", first)[1])
        self.assertEqual((repr(settings["host_memory"]), settings["approval"]), (str(8 << 30), "manual"))
        self.assertEqual({name: user["rights"] for name, user in settings["users"].items()},
                         {"web": ["--deny=@admin", "--prefix=web:"]})
        self.assertIn("- alert: ", first)
        self.assertIn('avocado:20270101"', first)

    def test_wrong_values_are_refused(self):
        for value, word in {"memroy=2Gi": "memroy", "memory=2GB": "memory", "nodes=2": "nodes", "eviction=lru": "eviction",
                            "users.web.prefixes={web:*}": "prefixes", "users.default.prefixes={web:}": "all: false",
                            "users.owner.all=true": "choose another", "backup.s3.url=s3://b,backup.every=": "backup.every",
                            "restore.from=s3://b/": "endpoint", f"{BACKUPS},backup.s3.credentialsSecret=": "web identity",
                            "image.tag=0.7.0": "0.8 or later", "monitoring.exporter.inviteSecret=monitor": "counted twice",
                            "nodePods.resources.limits.memory=1Gi": "at least 1630Mi"}.items():
            done = helm("template", "avocado", CHART, "--set", value)
            self.assertNotEqual(done.returncode, OK, value)
            self.assertIn(word, done.stderr)

    def test_small_volumes_get_a_warning(self):
        for values, word in {"memory=2Gi": "storage.node is too small .* 12Gi", "storage.node=6000Mi": "storage.node .* 6Gi",
                             "durable=false,memory=4Gi,backup.every=1h": "storage.cas .* 12Gi",
                             f"nodes=12,groups=16,hashTags=true,{BACKUPS}": "storage.cas .* 12Gi"}.items():
            self.assertRegex(helm("template", "avocado", CHART, "--set", values).stdout, "avocado/warning: .*" + word)
            for way in "--set=storage.expandable=true", "--set=storage.node=1Ti,storage.cas=12Gi":
                done = helm("template", "avocado", CHART, "--set", values, way)
                self.assertEqual((done.returncode, "WARNING" in done.stdout), (OK, False), way)
                self.assertEqual("--allow-small-disk" in done.stdout, "expandable" in way)

    def test_dividing_the_keys_without_hash_tags_gets_a_warning(self):
        self.assertRegex(helm("template", "avocado", CHART, "--set", "nodes=6,groups=16").stdout, "avocado/warning: .*hashTags")
        for values in "nodes=6,groups=16,hashTags=true", "workers=2":
            self.assertNotIn("WARNING", helm("template", "avocado", CHART, "--set", values).stdout)

    def test_the_pods_decide_on_the_workers_unless_the_values_do(self):
        for values, words in {"nodes=3": [], "enclaveMemory=1Gi": ["--enclave-memory=1G"],
                              "workers=4": ["--workers=4", "--enclave-memory=94M"],
                              "groups=16": ["--workers=1", "--enclave-memory=94M"]}.items():
            rendered = helm("template", "avocado", CHART, "--set", values).stdout
            self.assertEqual(re.findall(r"- (--(?:workers|enclave-memory)=\S+)", rendered), words)

    def test_the_plain_manifests_are_generated_from_it(self):
        self.expect(subprocess.run([ROOT / "scripts/manifests", "--check", "--helm", helm_program()], capture_output=True), OK)

    def test_it_has_the_version_of_the_programs(self):
        version = run("avocado", "--version").stdout.decode().split()[1]
        self.assertIn(f"\nversion: {version}\nappVersion: {version}\n", (CHART / "Chart.yaml").read_text())

    def test_its_commands_outside_a_pod(self):
        self.expect(run("avocado", "kubernetes", "control"), USAGE, "Helm chart")
        self.expect(run("avocado", "kubernetes", "status"), UNAVAILABLE, "no controller")

    def test_the_values_of_release_0_4_need_no_new_key(self):
        """`helm upgrade --reuse-values` takes the former chart's defaults, and not those of this one."""
        with tempfile.TemporaryDirectory() as folder:
            values = shutil.copytree(CHART, Path(folder, "chart")) / "values.yaml"
            text = re.sub(r"(?m)^(attestation|casService|networkPolicy|serviceAccount):.*\n(  .*\n)*", "", values.read_text())
            text = re.sub(r"(?m)^ *(expandable|ipFamil|\w+Labels|extra[VE]|openShift|podSecurity|termination).*\n", "", text)
            values.write_text(text + 'attestation: {evidence: "", accept: ""}\n')
            former, present = (helm("template", "avocado", chart) for chart in (values.parent, CHART))
        self.assertEqual(former.returncode, OK, former.stderr)
        self.assertEqual(*(re.sub(r"avocado/values.*", "", done.stdout) for done in (former, present)))


class Refusals(Case):
    def test_what_enclaves_cannot_do_is_refused_with_the_alternative(self):
        in_enclaves = {"users.web.all=true": "avocado client add", "users.default=null": "avocado client revoke",
                       "users.default.passwordSecret=mine": "would know the passwords",
                       f"{BACKUPS},restore.from=s3://b/p/,restore.keySecret=key": "avocado restore",
                       "nodePods.runtimeClassName=kata-qemu-snp": "measured guests", "holdLevel=true": "avocado upgrade --hold",
                       "service.extraNames={redis.example}": "--gateway", "gateway.memory=1Gi": "at most 512Mi",
                       "monitoring.prometheusRule=true": "inviteSecret",
                       "attestation.owner=": "avocado owner init", "attestation.owner=abc": "owner",
                       "attestation.accept=rules": "measured guests"}
        cases = {f"{base},{value}": word for base in (SGX, EMULATED) for value, word in in_enclaves.items()}
        cases |= {f"attestation.evidence={kind}{more}": "measured guests" for kind in ("snp", "tdx")
                  for more in ("", ",attestation.accept=rules,nodePods.runtimeClassName=kata")}
        cases |= {"attestation.accept=rules": "attestation.evidence=sgx", OWNER: "would not be protected",
                  "attestation.aesmd.image=aesmd:1": "would not be protected", "attestation.evidence=software": "evidence",
                  f"{SGX},attestation.aesmd.image=": "quoting service", f"{SGX},attestation.aesmd.hostPath=/run": "either",
                  f"{SGX},attestation.emulation.platformSecret=platform": "no effect",
                  f"{EMULATED},attestation.emulation.platformSecret=": "avocado attest found",
                  f"{EMULATED},attestation.emulation.seccompProfile=": "Unconfined"}
        for values, word in cases.items():
            done = helm("template", "avocado", CHART, "--set", values)
            self.assertNotEqual(done.returncode, OK, values)
            self.assertIn(word, done.stderr, values)


@unittest.skipUnless(importlib.util.find_spec("yaml"), "needs python3-yaml")
class Rendered(Case):
    def render(self, *values, files=()):
        import yaml
        done = helm("template", "avocado", CHART, *files, "--set", ",".join(values))
        self.assertEqual(done.returncode, OK, done.stderr)
        self.objects = {(o["kind"], o["metadata"]["name"]): o for o in yaml.safe_load_all(done.stdout) if o}
        return [self.objects["StatefulSet", name]["spec"]["template"]["spec"]
                for name in ("avocado-cas", "avocado-cas-members", "avocado")]


class Platforms(Rendered):
    def templates(self, *values):
        self.render(*values)
        return [o["spec"]["template"] for (kind, _), o in self.objects.items() if kind in ("StatefulSet", "Deployment")]

    def test_openshift_chooses_user_and_group(self):
        for values in "nodes=3", SGX:
            for pod in self.templates(values, "openShift=true"):
                self.assertNotRegex(str(pod), "runAsUser|runAsGroup|'fsGroup'|hostPath")
                self.assertEqual(pod["spec"]["securityContext"]["seccompProfile"], {"type": "RuntimeDefault"})
        for pod in self.templates("podSecurityContext.runAsUser=1000660000,podSecurityContext.fsGroup=7"):
            self.assertEqual([pod["spec"]["securityContext"][key] for key in ("runAsUser", "fsGroup", "runAsNonRoot")],
                             [1000660000, 7, True])

    def test_a_grace_period_is_far_below_that_of_a_host(self):
        for values, seconds in ("durable=true", 3600), ("nodePods.terminationGracePeriodSeconds=600", 600):
            self.assertEqual(self.render(values)[2]["terminationGracePeriodSeconds"], seconds)

    def test_the_usual_values_reach_every_pod(self):
        pods = self.templates(
            r"commonLabels.team=1a,podLabels.tier=db,podLabels.app\.kubernetes\.io/name=x,podAnnotations.a=b,monitoring.podMonitor=true",
            "extraVolumes[0].name=v,extraVolumeMounts[0].name=v,extraEnv[0].name=E,serviceAccount.annotations.role=r",
            "serviceAccount.names.cas=mine,networkPolicy.enabled=true")
        self.assertEqual({o["metadata"]["labels"]["team"] for o in self.objects.values()}, {"1a"})
        self.assertEqual({name: o["metadata"]["annotations"] for (kind, name), o in self.objects.items() if kind == "ServiceAccount"},
                         {"avocado-controller": {"role": "r"}, "avocado-node": {"role": "r"}})
        self.assertEqual({pod["spec"]["serviceAccountName"] for pod in pods},
                         {o["subjects"][0]["name"] for (kind, _), o in self.objects.items() if kind == "RoleBinding"})
        self.assertEqual({pod["metadata"]["labels"]["app.kubernetes.io/name"] for pod in pods},
                         set(self.objects["NetworkPolicy", "avocado"]["spec"]["podSelector"]["matchExpressions"][0]["values"]))
        for pod in pods:
            main, labels = pod["spec"]["containers"][0], pod["metadata"]["labels"]
            self.assertEqual((labels["team"], labels["tier"], pod["metadata"]["annotations"]["a"]), ("1a", "db", "b"))
            self.assertEqual([items[-1]["name"] for items in (pod["spec"]["volumes"], main["volumeMounts"], main["env"])], list("vvE"))

    def test_prometheus_may_select_by_any_label(self):
        self.render(r"monitoring.podMonitor=true,monitoring.labels.app\.kubernetes\.io/instance=prometheus")
        self.assertEqual(self.objects["PodMonitor", "avocado"]["metadata"]["labels"], {"app.kubernetes.io/instance": "prometheus"})

    def test_the_keys_of_s3_are_files_or_come_from_a_web_identity(self):
        for pod in self.templates(BACKUPS, "backup.s3.caSecret=ca"):
            main = pod["spec"]["containers"][0]
            folder = {e["name"]: e.get("value") for e in main["env"]}.get("AVOCADO_S3_CREDENTIALS_DIR")
            secrets = {v["name"]: v["secret"]["secretName"] for v in pod["spec"]["volumes"] if "secret" in v}
            self.assertEqual([secrets[m["name"]] for m in main["volumeMounts"] if m["mountPath"] == folder],
                             [] if main["name"] == "node" else ["s3"])
            self.assertNotIn("envFrom", main)
        cas = self.render(BACKUPS, "backup.s3.credentialsSecret=,serviceAccount.annotations.role=r")[0]
        self.assertIn("AWS_ENDPOINT_URL", str(cas))
        self.assertNotRegex(str(cas), "CREDENTIALS|credentials|envFrom")

    def test_the_network_policy_admits_clients_to_their_ports_only(self):
        self.render("networkPolicy.enabled=true,workers=2,networkPolicy.metrics[0].ipBlock.cidr=10.0.0.0/8")
        _, clients, metrics = self.objects["NetworkPolicy", "avocado"]["spec"]["ingress"]
        self.assertEqual((clients["from"], metrics["from"]), ([{"podSelector": {}}], [{"ipBlock": {"cidr": "10.0.0.0/8"}}]))
        self.assertEqual([f"{p['port']}{p.get('protocol', '')}" for p in clients["ports"]], ["6379", "7000", "7101", "7101UDP", "7102UDP"])


class InEnclaves(Rendered):
    def epc(self, *values):
        return [pod["containers"][0]["resources"]["limits"]["sgx.intel.com/epc"] for pod in self.render(SGX, *values)]

    def test_each_enclave_gets_the_device_and_the_quoting_service_without_privileges(self):
        for more in "nodes=3", "singleHost=true", "durable=false", "approval=manual", BACKUPS, "attestation.aesmd.configMap=pccs,attestation.collateral.caSecret=ca":
            for pod in self.render(SGX, more):
                main, [aesmd] = pod["containers"][0], pod["initContainers"]
                self.assertLessEqual({"--evidence=sgx", "--bundle=/usr/lib/avocado/bundle"}, set(main["args"]))
                self.assertEqual(main["resources"]["limits"]["sgx.intel.com/enclave"], 1)
                self.assertEqual([c["name"] for c in (aesmd, *pod["containers"]) if "provision" in str(c["resources"])], ["aesmd"])
                self.assertLessEqual({"/dev/shm", "/var/run/aesmd"}, {m["mountPath"] for m in main["volumeMounts"]})
                self.assertIn({"name": "shm", "emptyDir": {"medium": "Memory"}}, pod["volumes"])
                self.assertNotIn("hostPath", str(pod))
                for container in aesmd, *pod["containers"]:
                    self.assertEqual(container["securityContext"], {
                        "allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True, "capabilities": {"drop": ["ALL"]}})
                    self.assertLessEqual({m["name"] for m in container["volumeMounts"]}, {"data", *(v["name"] for v in pod["volumes"])})
        for pod in self.render(SGX, "attestation.aesmd.image=,attestation.aesmd.hostPath=/run/aesmd,attestation.deviceGroups={107}"):
            self.assertNotIn("initContainers", pod)
            self.assertIn({"name": "aesmd-socket", "hostPath": {"path": "/run/aesmd", "type": "Directory"}}, pod["volumes"])
            self.assertEqual(pod["securityContext"]["supplementalGroups"], [107])

    def test_the_exporter_is_scraped_and_holds_only_its_invite(self):
        self.render(SGX, "monitoring.exporter.inviteSecret=monitor,monitoring.podMonitor=true,monitoring.prometheusRule=true",
                    "networkPolicy.enabled=true")
        pod = self.objects["StatefulSet", "avocado-exporter"]["spec"]["template"]
        monitor, policy = (self.objects[kind, "avocado"]["spec"] for kind in ("PodMonitor", "NetworkPolicy"))
        for selector in monitor["selector"], policy["podSelector"], policy["ingress"][0]["from"][0]["podSelector"]:
            self.assertIn(pod["metadata"]["labels"]["app.kubernetes.io/name"], selector["matchExpressions"][0]["values"])
        port, = pod["spec"]["containers"][0]["ports"]
        self.assertEqual([endpoint["port"] for endpoint in monitor["podMetricsEndpoints"]], [port["name"], "avocado-node"])
        self.assertIn({"port": port["containerPort"]}, policy["ingress"][-1]["ports"])
        self.assertEqual([volume["secret"]["secretName"] for volume in pod["spec"]["volumes"]], ["monitor"])
        self.assertIs(pod["spec"]["automountServiceAccountToken"], False)
        self.assertIn(("PrometheusRule", "avocado"), self.objects)

    def test_the_owners_values_agree_with_the_policy(self):
        d = Path(self.enterContext(tempfile.TemporaryDirectory()))
        programs = "avocadod", "avocado-cas", "avocado-gateway"
        (d / "list").write_text("".join(f"{str(i) * 64}  {name}\n" for i, name in enumerate(programs)))
        said = self.expect(run("avocado", "owner", "init", "--dir", d / "home", "--accept", d / "list", "--kubernetes", "default/avocado",
                               "--nodes=5", "--workers=2", "--host-memory=3G", "--eviction=allkeys-lru cache:", "--json"), OK).stdout
        cas = self.render("attestation.aesmd.image=aesmd:1,storage.node=18Gi", files=["-f", d / "home/values.yaml"])[0]["containers"][0]["args"]
        settings = json.loads(self.objects["Deployment", "avocado-controller"]["spec"]["template"]["spec"]["containers"][0]["args"][-1])
        self.assertEqual(cas[1].replace("$(NAMESPACE)", "default"), json.loads(said)["cas"])
        self.assertIn("--owner=" + json.loads(said)["owner"], cas)
        self.assertEqual([settings[key] for key in ("shards", "host_memory", "value_max", "eviction", "durable")],
                         [2, 3 << 30, 1 << 20, "allkeys-lru cache:", True])

    def test_the_page_cache_follows_the_sizes_of_the_enclaves(self):
        self.assertEqual(self.epc(), ["1024Mi", "1024Mi", "2560Mi"])
        self.assertEqual(self.epc("backup.every=1h,enclaveMemory=600Mi,workers=12"), ["2048Mi", "2048Mi", "4096Mi"])
        self.assertEqual(self.epc(r"nodePods.resources.limits.sgx\.intel\.com/epc=64Mi")[2], "64Mi")

    def test_emulation_changes_only_the_platform(self):
        def without_platform(pod):
            main = pod["containers"][0]
            pod.pop("initContainers", None)
            main["securityContext"].pop("seccompProfile", None)
            main["resources"].pop("limits", None)
            main["args"] = [word for word in main["args"] if not word.startswith("--evidence=")]
            for owner, key in (pod, "volumes"), (main, "volumeMounts"):
                owner[key] = [item for item in owner[key] if item["name"] not in ("platform", "platform-secret", "aesmd-socket")]
            return pod

        self.assertEqual(*([without_platform(pod) for pod in self.render(values, BACKUPS)] for values in (SGX, EMULATED)))

    def test_kubernetes_holds_and_reaches_only_what_the_operator_needs(self):
        self.render(SGX, BACKUPS)
        self.assertEqual({name for kind, name in self.objects if kind == "Secret"}, {"avocado-invite", "avocado-operator", "avocado-redis"})
        rights = {role: {(name, verb) for rule in self.objects["Role", f"avocado-{role}"]["rules"] if rule["resources"] == ["secrets"]
                         for name in rule["resourceNames"] for verb in rule["verbs"]} for role in ("controller", "cas", "node")}
        self.assertEqual(rights, {
            "controller": {("avocado-operator", "get"), *((f"avocado-{s}", v) for s in ("invite", "redis") for v in ("get", "patch"))},
            "cas": {("avocado-operator", "get"), ("avocado-operator", "patch")}, "node": set()})
        self.assertNotIn("AWS_", str(self.objects["Deployment", "avocado-controller"]))
