# SPDX-License-Identifier: Apache-2.0
"""The life of a cluster whose CAS runs in guests, by the steps of docs/operate/guests.md. QRM-30 to QRM-35"""

import base64
import json
import os
import re
import shutil
import signal
import socket
import ssl
import unittest
import urllib.request

from cluster import BUILD, HANG_S, OK, REFUSED, UNAVAILABLE, USAGE, run
from gateway import Connection, tls_context
from guest_roles import SiteCase, found_in, measurements, open_capsule, openssl, scalar_of

CAS = ("cas0", "cas1", "cas2")
NODES = ("node1", "node2", "node3")


class Restarts(SiteCase):
    def test_every_member_restarts_with_nothing(self):
        s = self.site
        self.serve()
        self.expect(s.owner("member", "zone", f"{s.cas[1]}=b"), OK)
        for i in range(3):
            s.stop(CAS[i])
            s.boot_cas(i)
            self.says(CAS[i], "waiting at", 2 if i == 0 else 4)
            self.has_three_voters()
        self.assertEqual({m["address"]: m["zone"] for m in s.health()["cas_members"]}[s.cas[1]], "b")
        self.expect(s.owner("guests", "found"), OK)  # It finds the same CA, and founds nothing.
        self.expect(s.owner("recover"), REFUSED, "every member of the CAS that answers has a state")

        s.boot_replicas(4)
        self.says("node4", "node 4")
        s.stop("node4")
        self.expect(s.owner("member", "add", "4", "--address", "127.0.0.1", "--port", s.nodes[3], "--no-wait"), OK)
        s.boot_replicas(4)
        self.says("node4", "ready: node 4")
        self.has_the_data()
        self.expect(s.owner("status"), OK, "SOFTWARE, NOT PROTECTED")
        for words in (["down"], ["restart"], ["join", s.cas[0], "--invite", "avocado1-" + "0" * 40 + "-" + "0" * 32]):
            self.assertEqual(s.owner(*words).returncode, USAGE, words)


class Losses(SiteCase):
    def test_all_members_are_lost_and_then_a_majority(self):
        s = self.site
        self.serve()
        s.stop(*CAS)
        self.has_the_data()
        s.boot_cas(0, 1, 2)
        self.says("cas0", "or its owner", 2)
        self.expect(s.owner("guests", "found", "--timeout", "1"), UNAVAILABLE, "has no state")  # No second cluster.
        self.expect(s.owner("recover", s.cas[2]), OK, "The CAS is recovered")
        self.has_three_voters()

        # QRM-24: a recovery knows only the seats that have reached a node. A revocation waits for all nodes.
        self.expect(s.owner("client", "add", "brief", "--all", "--out", s.base / "brief/client.yaml"), OK)
        self.expect(s.owner("client", "revoke", "brief"), OK)
        s.stop("cas0", "cas2")
        # The command waits for guests that do not answer yet, and says so while it waits.
        self.assertIn(b"does not answer", self.expect(s.owner("recover", "--timeout", 5), UNAVAILABLE).stdout)
        s.boot_cas(0, 2)
        self.expect(s.owner("recover"), OK, "The CAS is recovered")
        self.says("cas0", "or its owner", 3)
        self.has_three_voters()
        self.expect(s.owner("client", "add", "later", "--all", "--out", s.base / "client.yaml"), OK)
        self.expect(run("avocado", "--cluster", s.base / "client.yaml", "get", "greeting"), OK, "a value")

    def test_two_holders_name_a_new_owner(self):
        s = self.site
        keys = [s.base / name for name in ("ann.key", "bo.key", "new.key")]
        for key in keys:
            key.write_bytes(openssl("genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", stdin=b""))
        holders = s.base / "holders.pub"
        holders.write_bytes(b"".join(openssl("pkey", "-pubout", stdin=key.read_bytes()) for key in keys[:2]))
        self.serve("--recovery-keys", holders, "--recovery-need", "2")
        s.stop(*CAS)
        shutil.copy(keys[2], s.laptop / "owner.key")
        s.boot_cas(0, 1, 2)
        self.says("cas0", "or its owner", 2)
        first = self.expect(s.owner("recover", "--key", keys[0], "--new-owner", s.fingerprint()), UNAVAILABLE, "1 of 2")
        line = re.search(r"avocado (recover .*)", first.stderr.decode())[1].replace("KEY", str(keys[1]))
        self.expect(run("avocado", *line.split(), "--policy", s.rules, "--software", s.base / "sw/root/root_ca.pem"),
                    OK, "The CAS is recovered")
        self.has_three_voters()
        self.expect(s.owner("policy", "show"), OK)


class Durable(SiteCase):
    def test_a_power_cut_and_what_the_hosts_have_seen(self):
        s = self.site
        self.serve("--flush-interval", "0", "--gateway", "127.0.0.1")
        password = s.base / "password"
        password.write_text("a password for nobody else\n")
        self.expect(s.owner("client", "add", "web", "--all", "--password-file", password, "--out",
                            s.base / "client.yaml"), OK)
        s.boot_gateway()
        self.says("gateway", "attested as")
        self.eventually("Redis clients are served", self.gateway_serves, HANG_S)
        self.eventually("the disks have heard of that client", lambda: all(
            "$y$" in str(open_capsule(s.disk(node), s.laptop / "recovery.key")[2]) for node in (1, 2, 3)), HANG_S)

        s.stop(*s.running)
        s.boot_cas(0, 1, 2)
        s.boot_replicas(1, 2, 3)
        s.boot_gateway()
        self.says("cas0", "or its owner", 2)
        self.expect(s.owner("recover"), OK, "The CAS is recovered")
        self.has_three_voters()
        for node in (1, 2, 3):  # Or else the CAS waits 30 s for the former processes.
            self.eventually("it is given up, or back", lambda: s.console(f"node{node}").count("ready: node") == 2
                            or s.owner("member", "lost", node, "--no-wait").returncode == OK, HANG_S)
        self.is_healthy(reboots=True)  # The last `member lost` can meet a node that has just returned.
        self.has_the_data()
        self.eventually("Redis clients are served again", self.gateway_serves, HANG_S)

        s.stop(*s.running)
        share, root, rows = open_capsule(s.disk(1), s.laptop / "recovery.key")
        ca_key = json.loads(rows["meta"]["ca"])["key"].encode()
        secrets = {"share": share, "root key": root, "CA's key": scalar_of(ca_key),
                   "a line of the CA's key": ca_key.splitlines()[2]}
        secrets |= {name: scalar_of((s.laptop / name).read_bytes())
                    for name in ("owner.key", "recovery.key", "client.key")}
        secrets |= {"value": b"a value for nobody else", "password": b"a password for nobody else",
                    "hash of a password": b"$y$j9T$", "any key in PEM": b"PRIVATE KEY"}
        # This includes each tmpfs, which no host sees, and which has no key either.
        self.assertEqual(found_in(s.hosts, secrets), set())
        (s.hosts / "leak").write_bytes(b"." + base64.b64encode(b"." + secrets["root key"]))
        self.assertEqual(found_in(s.hosts, secrets), {"root key in leak"})

    def gateway_serves(self):
        s = self.site
        context = tls_context(s.laptop / "ca.crt", s.base / "client.yaml")
        try:
            plain = socket.create_connection(("127.0.0.1", s.gateway_port), timeout=HANG_S)
            with Connection(context.wrap_socket(plain, server_hostname="127.0.0.1")) as redis:
                return (redis("AUTH", "web", "a password for nobody else") == "OK"
                        and redis("GET", "greeting") == b"a value for nobody else")
        except OSError:
            return False


class OldDisks(SiteCase):
    def test_old_disks_bring_no_old_policy_back(self):
        s = self.site
        self.serve("--durable")
        s.stop(*NODES)
        self.edit_policy("certificate_lifetime: 30d", "certificate_lifetime: 1d")  # No disk hears of this.
        s.stop(*CAS)
        s.boot_cas(0, 1, 2)
        s.boot_replicas(1, 2, 3)
        self.says("cas0", "or its owner", 2)
        self.eventually("the recovery refuses that state",
                        lambda: b"older policy" in s.owner("recover", "--timeout", "1").stderr, HANG_S)
        self.assertEqual(s.health(), {})
        policy = s.laptop / "policy.yaml"
        policy.write_text(policy.read_text().replace("policy: 2", "policy: 1"))
        self.expect(s.owner("recover"), OK, "The CAS is recovered")


class Upgrade(SiteCase):
    def test_a_new_image_and_new_keys(self):
        s = self.site
        self.serve()
        image = s.other_image()
        old, new = measurements(BUILD), measurements(image)
        s.stop("cas0")
        s.boot_cas(0, image=image)
        self.says("cas0", "refused by rule measurement")
        s.rules.write_text(f"{s.rules.read_text()}  mrenclave: [{new}]\n")
        self.expect(s.owner("guests", "accept", s.rules), OK, "Policy 2 is in force")
        self.expect(s.owner("upgrade", "--hold"), OK)
        self.has_three_voters()
        for i in (1, 2):
            self.assertEqual(s.stop(CAS[i], how=signal.SIGTERM), [OK])
            s.boot_cas(i, image=image)
            self.says(CAS[i], "waiting at", 4)
            self.has_three_voters()
        for node in (1, 2, 3):
            self.assertEqual(s.stop(f"node{node}", how=signal.SIGTERM), [OK])
            s.boot_replicas(node, image=image)
            self.says(f"node{node}", f"ready: node {node}", 2)
            self.is_healthy()
        self.edit_policy(f"{old}, ", "")
        self.expect(s.owner("upgrade", "--finish"), OK)
        self.expect(s.owner("rotate", "recovery"), OK, "root key are replaced")
        self.has_three_voters()
        self.has_the_data()

        s.stop(*CAS)
        # A member whose root key was replaced while it lagged has waited once more than the others.
        waits = {name: s.console(name).count("or its owner") for name in CAS}
        s.boot_cas(0, 1)
        self.says("cas1", "or its owner", waits["cas1"] + 1)
        self.expect(s.owner("recover", s.cas[1]), REFUSED, "refused by rule measurement")  # The old image gets no share.
        s.boot_cas(2, image=image)
        self.says("cas2", "or its owner", waits["cas2"] + 1)
        self.eventually("the new image is recovered", lambda: s.owner("recover").returncode == OK, HANG_S)
        self.says("cas0", "refused by rule measurement", 2)
        self.assertEqual(s.health()["cas_voters_live"], 1)


class NewFirmware(SiteCase):
    @unittest.skipUnless(os.environ.get("AVOCADO_LONG"), "takes long; set AVOCADO_LONG=1")
    def test_all_members_come_back_with_another_measurement(self):
        s = self.site
        self.serve()
        image = s.other_image()
        s.stop(*CAS)
        s.boot_cas(0, 1, 2, image=image)
        self.says("cas0", "or its owner", 2)
        s.rules.write_text(f"{s.rules.read_text()}  mrenclave: [{measurements(image)}]\n")
        self.expect(s.owner("guests", "accept", s.rules, "--timeout", 1), UNAVAILABLE, "--offline")
        self.expect(s.owner("guests", "accept", s.rules, "--offline"), OK)
        self.expect(s.owner("recover"), OK, "The CAS is recovered")
        self.expect(s.owner("guests", "accept", s.rules), OK, "in force")
        self.has_three_voters()
        self.has_the_data()


class Gateways(SiteCase):
    def test_only_a_certificate_of_a_known_ca_is_followed_by_another(self):
        """GW-31. A CA that was retired by hand is forgotten, and so stands in for another cluster's."""
        s = self.site
        self.found("--gateway", "127.0.0.1")
        s.boot_gateway()
        self.says("gateway", "attested as")
        self.step("add")
        self.says("gateway", "fetched again")
        s.running["gateway"].send_signal(signal.SIGSTOP)
        self.step("switch")
        self.step("retire")
        s.running["gateway"].send_signal(signal.SIGCONT)
        self.says("gateway", "has served under a CA that is not this cluster's")

    def step(self, name):
        s = self.site
        shown = s.base / "owner.crt"
        openssl("req", "-x509", "-new", "-key", s.laptop / "owner.key", "-subj", "/CN=owner", "-out", shown, stdin=b"")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.load_cert_chain(shown, s.laptop / "owner.key")
        body = json.dumps({"step": name, "clients_know": True}).encode()
        urllib.request.urlopen(f"https://{s.cas[0]}/v1/ca", body, context=context, timeout=HANG_S).close()


class Settings(SiteCase):
    def test_a_guest_takes_no_key_and_no_policy(self):
        s = self.site
        self.expect(s.init(), OK)
        words = s.cas_words(s.cas[0])
        words[words.index("cas.db")] = s.base / "cas.db"
        for more in (["--seal-key", "k"], ["--anchor", "a"], ["--found"], ["--policy", "p"], ["--owner-key", "k"],
                     ["--recovery-keys", "k"]):
            self.expect(run("avocado-cas", *words, *more), USAGE, "takes no key and no policy")
        self.expect(run("avocado-cas", *words[1:]), USAGE, "--seal-key")
        self.expect(run("avocado-cas", *words[:-2]), USAGE, "go together")
        self.expect(run("avocado-cas", *s.cas_words(s.cas[0], "12")), USAGE, "64 hex digits")
        self.expect(run("avocado-cas", *words, "--peers", "nowhere"), USAGE, "no address")
        (s.base / "cas.db").write_text("")
        self.expect(run("avocado-cas", *words), USAGE, "begins without a state")

    def test_the_owner_notices_a_guest_that_obeys_another(self):
        s = self.site
        other = s.base / "other"
        self.expect(s.init(), OK)
        self.expect(s.init("--cas", s.cas[0], folder=other), OK)
        s.boot_cas(0, owner=s.fingerprint(other))
        self.expect(s.owner("guests", "found"), REFUSED, "another owner's key")
        self.expect(s.owner("recover", s.cas[0]), REFUSED, "another owner's key")
        self.expect(s.owner("guests", "found", folder=other), OK)
        self.expect(s.owner("guests", "found"), REFUSED, "did not found from this folder")
        self.assertFalse((s.laptop / "ca.crt").exists())

        s.boot_cas(1)  # The other's policy does not name this address.
        self.says("cas1", "not among the addresses")

    def test_software_evidence_passes_for_no_hardware(self):
        s = self.site
        s.rules.write_text(f"version: 2\nsnp:\n  measurement: [{'ab' * 48}]\n")
        self.expect(s.init(), USAGE, "need each other")
        self.expect(s.owner("guests", "init", "--cas", s.cas[0], "--nodes", "127.0.0.1", "--accept", s.rules), OK)
        s.boot_cas(0)
        self.expect(s.owner("guests", "found"), REFUSED, "is refused by")
        self.expect(s.owner("recover"), REFUSED, "is refused by")
        self.assertNotIn("founds", s.console("cas0"))

    def test_init_refuses_mistakes_and_leaves_nothing(self):
        s = self.site
        for options, complaint in ((["--cas", "no-port"], "addresses"), (["--cas", "a:1,a:1"], "different"),
                                   (["--nodes", "a.example"], "IP"), (["--nodes", "192.0.2.1,"], "IP"),
                                   (["--rf", "5"], "--rf"), (["--accept", s.base / "none"], "No such file"),
                                   (["--gateway", "a b"], "host names"), (["--software", s.rules], "no certificate"),
                                   (["--recovery-need", "2"], "--recovery-keys")):
            self.expect(s.init(*options), USAGE, complaint)
            self.assertFalse(s.laptop.exists())
        self.expect(s.owner("guests", "found"), USAGE, "no folder")
        self.assertEqual(json.loads(self.expect(s.init("--json"), OK).stdout)["cas"], ",".join(s.cas))
        self.expect(s.init(), USAGE, "no key is overwritten")
