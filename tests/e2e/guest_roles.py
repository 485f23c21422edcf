# SPDX-License-Identifier: Apache-2.0
"""The roles of the guest image as ordinary processes with software evidence, and their owner.

A guest is a process with the command line of packaging/guest/root/start-ROLE. Each start gives it an empty folder for
its tmpfs; only a replica's disk outlasts it. An image is a folder of programs.
"""

import base64
import hashlib
import hmac
import json
import os
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from cluster import BUILD, HANG_S, OK, ROOT, Case, free_ports, in_memory_unless_durable, run

PROGRAMS = ("avocado-cas", "avocadod", "avocado-gateway")
FETCH_CA = ROOT / "packaging/guest/root/fetch-ca"


def measurements(image):
    return ", ".join(hashlib.sha256((image / name).read_bytes()).hexdigest() for name in PROGRAMS)


class Site:
    def __init__(self):
        self.base = Path(tempfile.mkdtemp(prefix="avocado-guests-"))
        self.laptop, self.hosts = self.base / "laptop", self.base / "hosts"
        self.hosts.mkdir()
        self.ports = free_ports(8)
        self.cas = [f"127.0.0.1:{port}" for port in self.ports[:3]]
        self.nodes, self.gateway_port = self.ports[3:7], self.ports[7]
        self.running, self.boots = {}, 0
        assert run("avocado", "attest", "found", self.base / "sw").returncode == OK
        self.evidence = ("--evidence", f"software:{self.base}/sw/platform")
        self.rules = self.base / "rules.yaml"
        self.rules.write_text(f"version: 2\nsoftware:\n  mrenclave: [{measurements(BUILD)}]\n")

    def owner(self, *words, folder=None):
        return run("avocado", *words, "--dir", folder or self.laptop)

    def client(self, *words):
        return run("avocado", "--cluster", self.laptop / "client.yaml", *words)

    def init(self, *options, folder=None, command="guests"):
        """`avocado guests init`; an option that is given again replaces the one here."""
        usual = {"--cas": ",".join(self.cas), "--nodes": ",".join(f"127.0.0.1:{port}" for port in self.nodes[:3]),
                 "--accept": self.rules, "--software": self.base / "sw/root/root_ca.pem", "--host-memory": "32M",
                 "--enclave-memory": "32M"}
        words = [word for pair in usual.items() if pair[0] not in options for word in pair]
        return self.owner(command, "init", *words, *in_memory_unless_durable(options), folder=folder)

    def fingerprint(self, folder=None):
        return json.loads(self.owner("guests", "settings", "--json", folder=folder).stdout)["owner"]

    def other_image(self):
        image = self.base / "image-2"
        image.mkdir()
        for name in PROGRAMS:
            with open(shutil.copy(BUILD / name, image), "ab") as program:
                program.write(b"\0")
        return image

    def boot(self, name, program, *words, owner=None):
        self.boots += 1
        tmpfs = self.hosts / f"tmpfs-{self.boots}-{name}"
        tmpfs.mkdir(mode=0o700)
        words = [str(word) for word in (program, *words)]
        if not name.startswith("cas"):
            (tmpfs / "ca.pem.cas").write_text(",".join(self.cas))
            if owner is None and (self.laptop / "ca.crt").exists():
                shutil.copy(self.laptop / "ca.crt", tmpfs / "ca.pem")
            else:
                words = ["sh", "-ec", 'busybox sh "$0" "$1" "$2" >ca.pem; shift 2; exec "$@"', str(FETCH_CA),
                         ",".join(self.cas), owner or self.fingerprint(), *words]
        (self.hosts / f"settings-{self.boots}-{name}").write_text("\n".join(words))
        with open(self.hosts / f"console-{name}", "ab") as console:
            self.running[name] = subprocess.Popen(words, cwd=tmpfs, stdout=console, stderr=console,
                                                  start_new_session=words[0] == "sh")

    def cas_words(self, address, owner=None):
        return ["--guest", "--state", "cas.db", "--listen", address, "--address", address,
                "--peers", ",".join(self.cas), "--owner", owner or self.fingerprint(), *self.evidence]

    def boot_cas(self, *members, image=BUILD, owner=None):
        for i in members:
            self.boot(f"cas{i}", image / "avocado-cas", *self.cas_words(self.cas[i], owner))

    def boot_replicas(self, *nodes, image=BUILD, owner=None):
        for node in nodes:
            self.boot(f"node{node}", image / "avocadod", "--cas", self.cas[0], "--cas-ca", "ca.pem", "--node", node,
                      "--listen", "127.0.0.1", "--disk", self.disk(node), *self.evidence, owner=owner)

    def boot_gateway(self, image=BUILD):
        self.boot("gateway", image / "avocado-gateway", "--cas", self.cas[0], "--cas-ca", "ca.pem", *self.evidence,
                  "--host", "127.0.0.1", "--listen", f"tls:127.0.0.1:{self.gateway_port}")

    def disk(self, node):
        return self.hosts / f"disk-{node}"

    def console(self, name):
        return (self.hosts / f"console-{name}").read_text()

    def stop(self, *names, how=signal.SIGKILL):
        processes = [self.running.pop(name) for name in names]
        for process in processes:
            if process.args[0] == "sh" and process.poll() is None:  # It may still wait in fetch-ca.
                os.killpg(process.pid, how)
            process.send_signal(how)
        return [process.wait(HANG_S) for process in processes]

    def health(self):
        done = self.owner("quorum", "--json", "--timeout", "2")
        return json.loads(done.stdout) if done.returncode == OK else {}

    def close(self):
        self.stop(*self.running)
        shutil.rmtree(self.base, ignore_errors=True)


def openssl(*words, stdin):
    return subprocess.run(["openssl", *map(str, words)], input=stdin, capture_output=True, check=True).stdout


def open_box(key, purpose, box):
    """As cas_box_open, but it does not check the tag: GCM encrypts with a counter from 2 on."""
    raw = base64.b64decode(box)
    boxes = hmac.digest(key, b"avocado cas box\x01", "sha256")
    own = hmac.digest(boxes, raw[:32] + purpose, "sha256")
    return json.loads(openssl("enc", "-d", "-aes-256-ctr", "-K", own.hex(), "-iv", f"{2:032x}", stdin=raw[32:-16]))


def open_capsule(disk, recovery_key):
    """What the holder of the recovery key gets from a durable node's disk: share, root key and rows."""
    contents = [path.read_bytes() for path in disk.glob("capsule.?")]
    records = [json.loads(c[32:]) for c in contents if hashlib.sha256(c[32:]).digest() == c[:32]]
    capsule = max(records, key=lambda record: record["count"])["capsule"]
    share = openssl("cms", "-decrypt", "-inform", "DER", "-binary", "-inkey", recovery_key,
                    stdin=base64.b64decode(capsule["pack"]["holders"][0]["share"]))
    root = base64.b64decode(open_box(hmac.digest(b"avocado recovery set\0", share, "sha256"), b"root",
                                     capsule["pack"]["sets"]["1"]))
    return share, root, open_box(root, b"capsule", capsule["box"])["rows"]


def scalar_of(pem):
    return openssl("ec", "-outform", "DER", stdin=pem)[7:39]


def found_in(folder, secrets):
    """As bytes, in hex, or in base64 at any alignment."""
    def forms(secret):
        shifted = [secret[i:i + (len(secret) - i) // 3 * 3] for i in range(3)]
        return [secret, secret.hex().encode(), *(base64.b64encode(part) for part in shifted if len(part) > 6)]
    files = [(path.name, path.read_bytes()) for path in folder.rglob("*") if path.is_file()]
    return {f"{what} in {name}" for name, content in files for what, secret in secrets.items()
            if any(form in content for form in forms(secret))}


class SiteCase(Case):
    def setUp(self):
        self.site = Site()
        self.addCleanup(self.site.close)

    def says(self, name, text, times=1):
        self.eventually(f"{name} says {text!r}", lambda: self.site.console(name).count(text) >= times, HANG_S)

    def found(self, *options):
        self.expect(self.site.init(*options), OK, "owner=")
        self.site.boot_cas(0, 1, 2)
        self.expect(self.site.owner("guests", "found", "--timeout", "50"), OK, "inside a guest", "SOFTWARE, NOT PROTECTED")

    def serve(self, *options):
        self.found(*options)
        self.site.boot_replicas(1, 2, 3)
        self.is_healthy()
        self.expect(self.site.client("put", "greeting", "a value for nobody else"), OK)

    def has_three_voters(self):
        def done():
            members = self.site.health().get("cas_members", [])
            return sorted((m["address"], m["live"], m["role"] in ("leader", "voter")) for m in members) == [
                (address, True, True) for address in sorted(self.site.cas)]
        try:
            self.eventually("the three guests vote, and no other seat is left", done, HANG_S)
        except self.failureException as failure:
            logs = (f"cas{i}:\n{self.site.console(f'cas{i}')[-2000:]}" for i in range(3))
            self.fail("\n".join([str(failure), str(self.site.health().get("cas_members")), *logs]))

    def is_healthy(self, reboots=False):
        """With `reboots`, a replica that was given up and has stopped starts again, as its guest would."""
        def is_whole():
            for node in (1, 2, 3) if reboots else ():
                has_stopped = self.site.running[f"node{node}"].poll() is not None
                if has_stopped and self.site.console(f"node{node}").endswith("replaced or removed, and stops\n"):
                    self.site.boot_replicas(node)
            return self.site.health().get("state") == "whole"
        try:
            self.eventually("all replicas serve", is_whole, 2 * HANG_S)
        except self.failureException as failure:
            logs = (f"{name}:\n{self.site.console(name)[-2000:]}" for name in self.site.running)
            self.fail("\n".join([str(failure), str(self.site.health()), *logs]))

    def has_the_data(self):
        self.expect(self.site.client("get", "greeting", "--timeout", "30"), OK, "a value for nobody else")

    def edit_policy(self, old, new):
        draft = self.site.base / "draft.yaml"
        lines = (self.site.laptop / "policy.yaml").read_text().replace(old, new).splitlines(keepends=True)
        draft.write_text("".join(f"policy: {int(line.split()[1]) + 1}\n" if line.startswith("policy:") else line
                                 for line in lines))
        self.expect(self.site.owner("policy", "set", draft), OK)
