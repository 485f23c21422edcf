# SPDX-License-Identifier: Apache-2.0
"""Runs the pods of the manifests as a kubelet would: each container is a chroot into the image, with a read-only root,
and each pod has a network namespace on one bridge. /etc/hosts stands for the Services."""

import itertools
import json
import os
import re
import signal
import subprocess
import types

from released import PATIENCE_S, attempt, child_of, end_namespace, must, released
from watching import running

NAMESPACE = "test"
MOUNT = """root=$0; mount --bind -o ro $root $root; mount -t proc proc $root/proc; mount --bind /dev/null $root/dev/null
    while [ $1 != -- ]; do mount --bind -o $1 $2 $root$3; shift 3; done; shift; exec "$@" """


class Pods:
    def __init__(self, case, objects):
        self.case, self.dir, self.objects = case, case.dir, objects
        self.log = case.enterContext(open(self.dir / "log", "a"))
        self.hosts, self.numbers, self.secrets = {}, itertools.count(2), {}
        self.unpack()
        self.network = self.new_network()
        self.ip(self.network, "link add bridge type bridge", "addr add 10.244.0.1/24 dev bridge", "link set bridge up")

    def unpack(self):
        oci = self.dir / "oci"
        oci.mkdir()
        must("tar", "-xf", released("*-image.tar"), cwd=oci)
        must("umoci", "unpack", "--image", f"{oci}:{must('umoci', 'list', '--layout', oci).strip()}", self.dir / "b")
        self.root = self.dir / "b/rootfs"
        self.config = json.loads((self.dir / "b/config.json").read_text())["process"]
        self.user = self.config["user"]["uid"]
        for folder in "proc", "dev", "etc/avocado":
            (self.root / folder).mkdir(exist_ok=True)
        (self.root / "dev/null").touch()

    def new_network(self):
        holder = self.case.enterContext(running("unshare", "--net", "sh", "-ec", "ip link set lo up; echo; exec cat",
                                                stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert holder.stdout.readline()
        return types.SimpleNamespace(pid=holder.pid, enter=["nsenter", f"--target={holder.pid}", "--net"])

    def ip(self, network, *lines):
        must(*network.enter, "ip", "-batch", "-", input="\n".join(lines))

    def resolve(self, name, address):
        self.hosts[name] = address
        with open(self.root / "etc/hosts.new", "w") as new:
            new.writelines(f"{at} {host} {host}.{NAMESPACE}.svc\n" for host, at in self.hosts.items())
        os.rename(new.name, self.root / "etc/hosts")

    def claim(self, pod):
        return self.dir / f"data-{pod}"

    def make_volume(self, folder, group):
        if not folder.exists():
            folder.mkdir()
            os.chown(folder, 0, group)
            folder.chmod(0o2775)
        return folder

    def make_secret(self, folder, source, group):
        files = self.secrets.get(source["secretName"], {}) if source.get("optional") else self.secrets[source["secretName"]]
        self.make_volume(self.make_volume(folder, group) / "..1", group)
        (folder / "..data").symlink_to("..1")
        for name, text in files.items():
            (folder / "..1" / name).write_text(text)
            (folder / "..1" / name).chmod(source.get("defaultMode", 0o644) | 0o440)
            (folder / name).symlink_to(f"..data/{name}")
        return folder

    def create(self, name, zone=""):
        """A new pod with a new address, whose containers are yet to start."""
        owner = self.objects.get(("StatefulSet", name.rpartition("-")[0])) or self.objects["Deployment", name]
        spec, number = owner["spec"]["template"]["spec"], next(self.numbers)
        pod = types.SimpleNamespace(spec=spec, address=f"10.244.0.{number}", network=self.new_network(), volumes={})
        self.ip(self.network, f"link add pod{number} type veth peer name eth0 netns {pod.network.pid}",
                f"link set pod{number} master bridge up")
        self.ip(pod.network, f"addr add {pod.address}/24 dev eth0", "link set eth0 up")
        group = spec["securityContext"]["fsGroup"]
        for volume in spec.get("volumes", []):
            folder = self.dir / f"{volume['name']}-{number}"
            pod.volumes[volume["name"]] = (self.make_secret(folder, volume["secret"], group) if "secret" in volume
                                           else self.make_volume(folder, group))
        for template in owner["spec"].get("volumeClaimTemplates", []):
            pod.volumes[template["metadata"]["name"]] = self.make_volume(self.claim(name), group)
        if service := owner["spec"].get("serviceName"):
            is_headless = self.objects["Service", service]["spec"].get("clusterIP") == "None"
            self.resolve(f"{name}.{service}" if is_headless else service, pod.address)
        pod.fields = {"metadata.name": name, "metadata.namespace": NAMESPACE, "status.podIP": pod.address,
                      "metadata.labels['topology.kubernetes.io/zone']": zone}
        return pod

    def run(self, pod, container):
        env = {e["name"]: e["value"] if "value" in e else pod.fields[e["valueFrom"]["fieldRef"]["fieldPath"]]
               for e in container.get("env", [])}
        words = [re.sub(r"\$\((\w+)\)", lambda m: env[m[1]], word)
                 for word in [*container.get("command", self.config["args"][:1]), *container["args"]]]
        mounts = [word for m in container["volumeMounts"]
                  for word in ("ro" if m.get("readOnly") else "rw", pod.volumes[m["name"]], m["mountPath"])]
        enter = ["env", "-i", *self.config["env"], *(f"{name}={value}" for name, value in env.items()),
                 "/usr/sbin/chroot", f"--userspec={self.user}:{self.user}", self.root]
        process = self.case.enterContext(running(
            *pod.network.enter, "unshare", "--mount", "--pid", "--fork", "sh", "-ec", MOUNT, self.root, *mounts, "--",
            *enter, *words, stdout=self.log, stderr=self.log))
        self.case.addCleanup(end_namespace, process)
        self.case.eventually("the container starts", lambda: process.poll() is not None or child_of(process.pid))
        pod.exec = ["nsenter", f"--target={child_of(process.pid)}", "--net", "--mount", "--pid", *enter]
        pod.process = process
        return process

    def start(self, name, zone=""):
        pod = self.create(name, zone)
        [container] = pod.spec["containers"]
        self.run(pod, container)
        pod.probe = lambda: attempt(*pod.exec, *container["readinessProbe"]["exec"]["command"])
        return pod

    def delete(self, pod):
        os.kill(child_of(pod.process.pid), signal.SIGTERM)
        assert pod.process.wait(PATIENCE_S) == 0

    def get(self, pod, port, path):
        """As the kubelet or a scraper would, from outside the pod. Empty unless the status is 200."""
        program = "import sys, urllib.request as r; print(r.build_opener(r.ProxyHandler({})).open(sys.argv[1]).read().decode())"
        return attempt(*self.network.enter, "/usr/bin/python3", "-c", program, f"http://{pod.address}:{port}{path}").stdout
