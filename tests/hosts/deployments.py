# SPDX-License-Identifier: Apache-2.0
"""The two ways to run a cluster on three machines, behind one interface, so that a test can run on both."""

import json
import os
import re
import shlex
import shutil

from cluster import BUILD, OK, ROOT, UNAVAILABLE
from hosts import HostsCase

STAND_IN = [] if shutil.which("gramine-direct") else [
    f"PATH={ROOT}/tests/e2e/stand_in:{BUILD}:{os.environ['PATH']}", f"AVOCADO_WITHOUT_CALLS={BUILD}/tests/e2e/without_calls"]
VALUE = "a-value-for-nobody-else"
SLOW_S = 300


class Deployment(HostsCase):
    """A subclass has deploy(*options), start(host) for a machine that has booted, and upgrade()."""

    def use_url(self, url, ca):
        self.url, self.ca = url, ca
        self.eventually("the URL takes a write", lambda: self.redis(self.hosts[1], "set", "kept", VALUE) == "OK")

    def redis(self, host, *words):
        url = re.sub(r"@[^:]+", f"@{host.ip}", self.url)
        return self.owner.run("redis-cli", "--no-auth-warning", "-u", url, "--cacert", self.ca, *words).stdout.decode().strip()

    def health(self):
        return json.loads(self.owner.avocado("quorum", "--json", "--timeout", 2).stdout)

    def serves(self):
        def is_whole():
            health = self.health()
            return health.get("state") == "whole" and health["cas_voters_live"] == self.cas_members and all(
                m["live"] and m["role"] in ("leader", "voter") for m in health["cas_members"])

        self.eventually("all nodes and members of the CAS vote", is_whole, SLOW_S)
        for host in self.hosts[1:]:
            self.eventually("each gateway has the value", lambda: self.redis(host, "get", "kept") == VALUE, SLOW_S)

    def next_release(self):
        """The same programs with other measurements."""
        programs = self.switch.dir / "next"
        programs.mkdir(0o755)
        for program in BUILD.glob("avocado*"):
            if program.is_file() and program.name not in ("avocado-sim", "avocado-bench"):
                with open(shutil.copy(program, programs), "ab") as file:
                    file.write(b"\n")
                (programs / program.name).chmod(0o755)
        return programs


class SoftwareCase(Deployment):
    """`avocado init` on the owner's machine, and `avocado join` on the others."""

    cas_members = 1

    def deploy(self, *options):
        self.init("--gateways", "--host-memory", "32M", "--enclave-memory", "32M", *options)
        for done in self.at_once(self.start, self.hosts[1:]):
            self.expect(done, OK)
        printed = json.loads(self.owner.output("avocado", "gateway", "--json"))
        self.use_url(printed["url"], printed["ca_file"])

    def start(self, host):
        return self.join(host, "--node", host.number, "--timeout", 120)

    def upgrade(self):
        programs = self.next_release()
        self.expect(self.owner.avocado("upgrade", "--to", programs, timeout=SLOW_S), OK)
        for host in self.hosts:
            host.program = programs / "avocado"


class ConfidentialCase(Deployment):
    """The procedure of docs/operate/confidential.md: under gramine-direct if that is in PATH, or else its stand-in."""

    cas_members = 3
    is_durable = True

    def tool(self, host, *words):
        return host.run("env", *STAND_IN, *words, timeout=SLOW_S)

    def make_bundle(self, name, *options):
        """The owner builds and measures it, and the machines share that copy."""
        self.expect(self.tool(self.owner, "avocado-enclave", "build", *options, name), OK)
        measured = self.expect(self.tool(self.owner, "avocado-enclave", "measure", "--emulated", name), OK)
        (self.owner.dir / f"{name}.txt").write_bytes(measured.stdout)

    def host_words(self, bundle="bundle"):
        return [*self.host_command, "--bundle", self.owner.dir / bundle, "--evidence", f"software:{self.owner.dir}/sw/platform"]

    def start(self, host, bundle="bundle", wait_s=120):
        return self.tool(host, *self.host_words(bundle), "--timeout", wait_s)

    def deploy(self, *options):
        page = (ROOT / "docs/operate/confidential.md").read_text().split("```")[1].replace("\\\n", "")
        for number, host in enumerate(self.hosts[1:], 1):
            page = page.replace(f"192.0.2.{number}", host.ip)
        (_, init), (who, host_line), (_, bootstrap) = re.findall(r"(?m)^(you|each)\$ +(.*)", page)
        self.assertEqual(who, "each")
        if not self.is_durable:
            init += " --in-memory"
        self.owner.output("avocado", "attest", "found", "sw")
        self.make_bundle("bundle")
        shutil.copy(self.owner.dir / "bundle.txt", self.owner.dir / "measurements.txt")
        printed = self.owner.output(*shlex.split(init), "--software", "sw/root/root_ca.pem", "--host-memory", "32M",
                                    "--enclave-memory", "32M", *options)
        cas, fingerprint = re.search(r"avocado host (\S+) --owner (\S+)", printed).groups()
        self.host_command = shlex.split(host_line.replace("CAS_LIST", cas).replace("FINGERPRINT", fingerprint))[:5]
        for done in self.at_once(self.start, self.hosts[1:]):
            self.expect(done, OK, "waits for its owner", "waits for 'avocado owner bootstrap'")
        self.expect(self.hosts[1].avocado("ready"), UNAVAILABLE)
        said = self.expect(self.tool(self.owner, *shlex.split(bootstrap)), OK, "NOT PROTECTED").stdout.decode()
        self.use_url(*re.search(r"URL: (rediss://default:\S+)\nCA:  (.*)", said).groups())
        return said

    def stage_next_bundle(self):
        self.make_bundle("new", "--programs", self.next_release())
        for host in self.hosts[1:4]:
            (host.data / "cas-member/cas/seal.key").unlink()  # In SGX another enclave has another key.

    def old_programs_in_policy(self):
        policy = self.owner.output("avocado", "policy", "show")
        return [old for old in re.findall(r"\w{64}", (self.owner.dir / "bundle.txt").read_text()) if old in policy]

    def upgrade(self):
        self.stage_next_bundle()
        self.expect(self.tool(self.owner, "avocado", "owner", "upgrade", "new.txt"), OK, "all machines run the new bundle")
        self.assertEqual(self.old_programs_in_policy(), [])
