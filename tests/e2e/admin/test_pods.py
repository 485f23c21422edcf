# SPDX-License-Identifier: Apache-2.0
"""What Kubernetes does to pods, with the options of its manifests. ../kubernetes has real kubelets."""

import os
import pwd
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from cluster import (BUILD, HANG_S, OK, USAGE, Case, Cluster, free_ports, in_memory_unless_durable, kill_all,
                     public_programs, run)


class Pods(Case):
    def setUp(self):
        self.base = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="avocado-e2e-")))
        self.ports = free_ports(8)
        self.cas = [f"127.0.0.1:{port}" for port in self.ports[:3]]
        self.dir, self.invite, self.pods = self.base / "cas-0", self.base / "invite", {}

    def start(self, name, *words, programs=BUILD):
        with open(self.base / f"{name}.log", "a") as log:
            pod = subprocess.Popen([programs / "avocado", *words, "--dir", self.base / name, "--foreground"], stdout=log,
                                   stderr=log, env={**os.environ, "AVOCADO_LOG_TO": "stderr"})
        self.pods[name] = pod
        self.addCleanup(self.kill, name, pod)

    def kill(self, name, pod=None):
        pod = pod or self.pods[name]
        pod.kill()
        pod.wait()
        kill_all(self.base / name)

    def log(self, name):
        return (self.base / f"{name}.log").read_text()

    def eventually(self, what, check, seconds=2 * HANG_S):
        try:
            return super().eventually(what, check, seconds)
        except AssertionError:
            print(*(f"== {name}\n{self.log(name)[-1500:]}" for name in self.pods), sep="\n")
            raise

    def ready(self, *names):
        for name in names:
            self.eventually(f"{name} is ready", lambda: run("avocado", "ready", "--dir", self.base / name).returncode == OK)

    def owner(self, *words):
        return self.expect(run("avocado", *words, "--dir", self.dir, "--timeout", 50), OK)

    def start_first(self, *options):
        self.start("cas-0", "init", "--listen", self.cas[0], "--or-join", self.cas[1], "--invite", self.base / "cas-invite",
                   "--host-memory=16M", *in_memory_unless_durable(options))

    def start_node(self, ordinal, host=1, programs=BUILD):
        self.start(f"pod-{ordinal}", "join", self.cas[0], "--invite", self.invite, f"--pod=pod-{ordinal}",
                   f"--address=127.0.0.{host}", f"--port={self.ports[3 + ordinal]}", programs=programs)

    def found(self, ordinals, *options):
        self.start_first(*options)
        self.ready("cas-0")
        self.invite.write_bytes(self.owner("invite", "--for=machines", "--uses=100").stdout)
        for ordinal in ordinals:
            self.start_node(ordinal)
        self.ready(*(f"pod-{ordinal}" for ordinal in ordinals))
        self.expect(run("avocado", "login", "--dir", self.dir, "--out", self.base / "client.yaml"), OK)
        self.client("put", "greeting", "hello")

    def client(self, *words):
        return self.expect(run("avocado", "--cluster", self.base / "client.yaml", "--timeout", 50, *words), OK).stdout


class Nodes(Pods):
    def test_a_pod_returns_without_its_volume_and_after_scaling(self):
        self.found([2, 1, 0], "--durable")
        self.pods["pod-1"].terminate()
        self.assertEqual(self.pods["pod-1"].wait(2 * HANG_S), OK)
        shutil.rmtree(self.base / "pod-1")
        self.start_node(1, host=2)
        self.start_node(3)
        self.ready("pod-1", "pod-3")

        self.owner("member", "remove", "4")
        self.eventually("the pod rests", lambda: "scale the StatefulSet down" in self.log("pod-3"))
        self.assertIsNone(self.pods["pod-3"].poll())
        self.pods["pod-3"].terminate()
        self.assertEqual(self.pods["pod-3"].wait(HANG_S), OK)
        self.start_node(3, host=3)  # With the volume that Kubernetes has kept.
        self.ready("pod-3")
        listed = self.owner("member", "list").stdout.decode()
        self.assertRegex(listed, r"(?m)^ *2 .*127\.0\.0\.2")
        self.assertRegex(listed, r"(?m)^ *4 .*127\.0\.0\.3")
        self.assertNotIn("DATA LOST", listed)
        self.assertEqual(self.client("get", "greeting"), b"hello")

    def test_an_edited_manifest_starts_and_a_refused_image_is_named(self):
        self.found([0, 1, 2])
        image = self.base / "image"
        image.mkdir()
        for name in "avocado", "avocadod", "avocado-cas", "avocado-las", "avocado-gateway":
            with open(shutil.copy(BUILD / name, image), "ab") as program:
                program.write(b"another build")
        for name in "pod-2", "cas-0":
            self.pods[name].terminate()
            self.assertEqual(self.pods[name].wait(2 * HANG_S), OK)
        self.start_first("--workers=2", "--durable")
        self.ready("cas-0")
        self.assertRegex(self.log("cas-0"), "(?s)warning.*--workers.*warning.*--durable")

        self.start_node(2, programs=image)
        self.eventually("the probe names the cause",
                        lambda: b"does not admit" in run("avocado", "ready", "--dir", self.base / "pod-2").stderr)
        status = run("avocado", "status", "--dir", self.dir).stdout.decode()
        self.assertRegex(status, r"(?s)REFUSED.*node 3.*measurement.*--no-wait")
        self.assertNotIn("NO ANSWER", status)
        self.pods["pod-0"].terminate()
        self.eventually("the last majority stays", lambda: "86400 s at most" in self.log("pod-0"))
        self.owner("upgrade", "--to", image, "--no-wait")
        self.ready("pod-2")
        self.assertEqual(self.pods["pod-0"].wait(2 * HANG_S), OK)
        self.assertNotIn(b"REFUSED", run("avocado", "status", "--dir", self.dir).stdout)
        self.assertEqual(self.client("get", "greeting"), b"hello")

    def test_mistakes(self):
        join = ["avocado", "join", self.cas[0], "--dir", self.base / "pod"]
        self.expect(run(*join, "--pod=avocado-1"), USAGE, "--foreground")
        for name in "avocado", "avocado-", "avocado-1x", "avocado-99999999999", "$(POD)":
            self.expect(run(*join, "--foreground", f"--pod={name}"), USAGE, "ordinal")
        self.expect(run("avocado", "init", "--listen", self.cas[0], "--or-join", self.cas[1], "--dir", self.dir), USAGE, "--invite")
        self.assertEqual(os.listdir(self.base), [])


class FirstMachine(Pods):
    def test_backups_go_on_without_it_and_it_founds_no_second_cluster(self):
        self.found([0], "--rf=1")
        ca, backups = (self.dir / "ca/ca.crt").read_bytes(), self.base / "backups"
        (self.base / "cas-invite").write_bytes(self.owner("invite", "--for=cas", "--uses=100").stdout)
        for i in 1, 2:
            self.start(f"cas-{i}", "join", self.cas[0], "--cas", "--invite", self.base / "cas-invite", "--listen", self.cas[i])
        self.ready("cas-1", "cas-2")
        self.eventually("all three vote", lambda: self.owner("quorum").stdout.count(b"voter") == 2)
        for folder in self.base, self.base / "cas-1", self.base / "cas-2":
            for name in "owner.key", "recovery.pub", "recovery.key":
                shutil.copy(self.dir / name, folder)
        policy = (self.dir / "policy.yaml").read_text().replace("policy: 1\n", "policy: 2\n")
        (self.base / "next.yaml").write_text(f"{policy}backup: {{every: 1h, folder: {backups}}}\n")
        self.kill("cas-0")
        shutil.rmtree(self.dir)

        self.dir = self.base / "cas-1"
        self.eventually("the others have a leader", lambda: run("avocado", "invite", "--for=machines", "--dir", self.dir).returncode == OK)
        self.owner("policy", "set", self.base / "next.yaml")
        self.start_first("--rf=1")
        self.eventually("a backup is taken", lambda: list(backups.glob("*.backup")))
        self.expect(run("avocado", "backup", "--verify", *backups.glob("*.backup"), "--key", self.base / "recovery.key"), OK, "1 records")
        again = ["avocado", "backup", "--scheduled", self.base / "cas-2", "--if-due"]  # That folder's own may still be ending.
        self.eventually("no second one is due", lambda: b"no backup is due" in run(*again).stdout)
        self.ready("cas-0")
        self.assertEqual((self.base / "cas-0/ca/ca.crt").read_bytes(), ca)
        self.pods["cas-0"].terminate()
        self.assertEqual(self.pods["cas-0"].wait(HANG_S), OK)
        self.start_first("--rf=1")
        self.ready("cas-0")


@unittest.skipUnless(os.geteuid() == 0, "only root can make the files of a Secret")
class Secret(Case):
    def test_the_group_of_the_pod_may_read_a_key(self):
        with Cluster(nodes=1) as c:
            who, programs, secret = pwd.getpwnam("nobody"), public_programs(c.base / "bin"), c.base / "secret"
            secret.mkdir()
            self.expect(run("avocado", "client", "add", "web", "--all", "--out", secret / "..1/client.yaml", "--dir", c.dir), OK)
            (secret / "..data").symlink_to("..1")
            for file in (secret / "..1").iterdir():  # As the kubelet lays them out, with fsGroup.
                (secret / file.name).symlink_to(f"..data/{file.name}")
                os.chown(file, 0, who.pw_gid)
                file.chmod(0o440)
            for folder in c.base, secret, secret / "..1":
                folder.chmod(0o755)

            def put():
                return run("avocado", "--cluster", secret / "client.yaml", "--timeout", 50, "put", "k", "v", user="nobody",
                           programs=programs)

            self.expect(put(), OK)
            for owner, mode in (0, 0o444), (0, 0o460), (who.pw_uid, 0o440):
                os.chown(secret / "client.key", owner, who.pw_gid)
                (secret / "client.key").chmod(mode)
                self.assertIn(b"chmod 600", put().stderr)
