# SPDX-License-Identifier: Apache-2.0
"""`avocado owner` and the hosts that it starts, with software evidence. tests/hosts has the procedure on machines."""

import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import unittest
import urllib.error
import urllib.request

from cluster import BUILD, HANG_S, INTEGRITY, OK, REFUSED, ROOT, UNAVAILABLE, USAGE, kill_all, run
from gateway import Connection, tls_context
from guest_roles import SiteCase, openssl
from vendors import Server

DAEMONS = ("avocadod", "avocado-cas", "avocado-gateway")


def listing(digits, prefix=""):
    return "".join(f"{prefix}{digit * 64}  {name}\n" for digit, name in zip(digits, DAEMONS))


class Offline(SiteCase):
    def init(self, text, *options):
        (self.site.base / "list").write_bytes(text if isinstance(text, bytes) else text.encode())
        return self.site.owner("owner", "init", "--accept", self.site.base / "list", *options)

    def admitted(self):
        policy = (self.site.laptop / "policy.yaml").read_text()
        return {role: "".join(value[0] for value in re.findall(r"\w{64}", values))
                for role, values in re.findall(r"(?s)- role: (\w+).*?mrenclave: \[(.*?)\]", policy)}

    def test_each_program_gets_its_own_role_and_a_new_list_keeps_pinned_platforms(self):
        s = self.site
        saved_on_windows = ("# release 1\n" + listing("abc")).replace("\n", "\r\n").encode("utf-16")
        self.expect(self.init(saved_on_windows, "--machines", "192.0.2.1,192.0.2.2,2001:db8::3,192.0.2.4"), OK,
                    "avocado host '192.0.2.1:7000,192.0.2.2:7000,[2001:db8::3]:7000' --owner " + s.fingerprint())
        self.assertEqual(self.admitted(), {"replica": "a", "cas": "b", "gateway": "c"})
        policy, pin = s.laptop / "policy.yaml", f"ppid: [{'1' * 32}]"
        policy.write_text(re.sub(r"(?m)^( +)mrenclave:", rf"\1{pin}\n\g<0>", policy.read_text()))
        (s.base / "new").write_text(listing("dec").replace("\n", "\n\ufeff", 1))  # two files, joined by cat
        self.expect(s.owner("owner", "accept", s.base / "list", s.base / "new"), OK)
        self.assertEqual(self.admitted(), {"replica": "ad", "cas": "be", "gateway": "c"})
        self.assertEqual(policy.read_text().count(pin), 3)

        for text, reason in ((listing("def", "software:"), "emulated"), (listing("de"), "no value for the role gateway")):
            (s.base / "bad").write_text(text)
            self.expect(s.owner("owner", "accept", s.base / "bad"), USAGE, reason)
        self.expect(s.owner("owner", "accept", s.base / "new", s.rules), USAGE, "only lists")
        self.assertEqual(self.admitted(), {"replica": "ad", "cas": "be", "gateway": "c"})

    def test_mistakes_are_refused_before_a_key_is_made(self):
        machines, good = ("--machines", "192.0.2.1,192.0.2.2,192.0.2.3"), listing("abc")
        for text, options, reason in (
                (good, (), "say where"), (good, (*machines, "--kubernetes", "a/b"), "say where"),
                (good, ("--machines", "192.0.2.1"), "three addresses"), (good, ("--machines", "a,b,c"), "neither an IP"),
                (good, ("--kubernetes", "shop"), "NAMESPACE/RELEASE"), (good, ("--kubernetes", "a/b", "--nodes", "x"), "number"),
                (good, ("--cas", "192.0.2.1:7000", "--nodes", "192.0.2.2"), "--gateway is missing"),
                (good, (*machines, "--gateway", 'a"]'), "cannot be a name"), (good, (*machines, "--zones", "a,,b"), "--zones"),
                (good, (*machines, "--backup-every", "1h"), "avocado-backup"),
                (good, (*machines, "--backup-s3", "s3://b/p"), "--backup-s3 need the enclave"),
                (good + "abc  avocadod\n", machines, "line 4"), (good + "d" * 64 + "  app\n", machines, "app is none"),
                (good + listing("d", "software:"), machines, "either of real or of emulated"),
                (listing("abc", "software:"), machines, "--software")):
            with self.subTest(reason):
                self.expect(self.init(text, *options), USAGE, reason)
                self.assertFalse(self.site.laptop.exists())

    def test_a_host_refuses_what_could_not_protect_or_start(self):
        host = ("avocado", "host", "127.0.0.1:1", "--dir", self.site.hosts / "machine")
        owner = ("--owner", "a" * 64)
        for words, reason in (((), "--owner is missing"), (("--owner", "a"), "64 hex digits"), (owner, "--bundle"),
                              ((*owner, "--evidence", "snp"), "guest image")):
            self.expect(run(*host, *words), USAGE, reason)
        self.expect(run("avocado", "host", "127.0.0.1:1,127.0.0.2:1", *owner), USAGE, "choose one with --address")
        self.expect(run("avocado", "join", "127.0.0.1:1", "--cas", "--address", "127.0.0.1:1", "--evidence", "sgx",
                        "--bundle", self.site.base, *owner, *host[3:]), USAGE, "--pcs")


@unittest.skipUnless(shutil.which("busybox") and shutil.which("curl"), "needs busybox and curl")
class Guests(SiteCase):
    def test_all_guests_start_before_the_bootstrap(self):
        s = self.site
        self.expect(s.init("--gateway", "127.0.0.1", command="owner"), OK, "owner=")
        s.boot_cas(0, 1, 2)
        s.boot_replicas(1, 2, 3)
        s.boot_gateway()
        self.says("node1", "waiting for 'avocado owner bootstrap'")
        result = json.loads(self.expect(s.owner("owner", "bootstrap", "--json", "--timeout", 2 * HANG_S), OK).stdout)
        self.assertIs(result["protected"], False)
        password = re.fullmatch(r"rediss://default:(\w+)@127.0.0.1:6379", result["url"])[1]

        def writes():
            plain = socket.create_connection(("127.0.0.1", s.gateway_port), timeout=HANG_S)
            with Connection(tls_context(result["redis_ca_file"]).wrap_socket(plain, server_hostname="127.0.0.1")) as redis:
                return redis("AUTH", "default", password) == "OK" and redis("SET", "greeting", "hello") == "OK"

        self.eventually("a Redis client writes", writes)
        self.expect(s.client("get", "greeting"), OK, "hello")

        s.boot_replicas(4, owner="0" * 64)
        self.says("node4", "has another owner")
        self.expect(run("avocado", "join", s.cas[0], "--owner", "0" * 64, *s.evidence, "--dir", s.hosts / "machine"),
                    REFUSED, "belongs to another owner")


class Members(SiteCase):
    def join_cas(self, *options, env=None):
        s = self.site
        folder = s.hosts / "member"
        self.addCleanup(run, "avocado", "down", "--dir", folder)
        self.expect(run("avocado", "join", s.cas[0], "--cas", "--address", s.cas[0], "--owner", s.fingerprint(), *s.evidence,
                        "--dir", folder, *options, env=env), OK, "waits for its owner")
        return folder

    def ask(self, key, path, body=None):
        s = self.site
        (s.base / "shown.crt").write_bytes(openssl("req", "-new", "-x509", "-subj", "/CN=x", "-key", key, stdin=b""))
        context = ssl.create_default_context(cafile=s.laptop / "ca.crt")
        context.check_hostname = False
        context.load_cert_chain(s.base / "shown.crt", key)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
        try:
            with opener.open(f"https://{s.cas[0]}{path}", None if body is None else json.dumps(body).encode(), HANG_S) as answer:
                return answer.status, json.load(answer)
        except urllib.error.HTTPError as error:
            return error.code, json.load(error)

    def test_a_host_refuses_a_disk_that_its_node_could_fill(self):
        s = self.site
        gib = shutil.disk_usage(s.base).free // 2**30 // 4 + 1
        self.expect(s.init("--cas", s.cas[0], "--nodes", "127.0.1.1,127.0.1.2,127.0.1.3", "--durable", "--host-memory", f"{gib}G",
                           "--enclave-memory", "2G"), OK)
        self.join_cas()
        self.expect(s.owner("guests", "found"), OK)
        host = "avocado", "host", s.cas[0], "--owner", s.fingerprint(), *s.evidence, "--address", "127.0.1.1", "--dir", s.hosts / "node"
        self.expect(run(*host), USAGE, f"needs {6 * 1024 * gib} MiB of disk", "--allow-small-disk")
        self.addCleanup(kill_all, s.hosts / "node")
        run(*host, "--allow-small-disk", "--timeout", 1)
        self.assertTrue(json.loads((s.hosts / "node/machine.json").read_text())["enrolled"])

    def test_the_operator_manages_nodes_and_nothing_else(self):
        """QRM-37"""
        s = self.site
        self.expect(s.init("--cas", s.cas[0]), OK)
        folder = self.join_cas()
        self.expect(s.owner("guests", "found"), OK)
        self.assertFalse((folder / "operator.key").exists())
        self.edit_policy("version: 1\npolicy:", "operator: yes\nversion: 1\npolicy:")
        self.eventually("the CAS writes the key", (folder / "operator.key").exists)
        key = shutil.copy(folder / "operator.key", s.base)

        invite = {"uses": 1, "valid_s": 600}
        of_owner = self.ask(s.laptop / "owner.key", "/v1/invite", invite | {"clients": True})[1]["id"]
        status, own = self.ask(key, "/v1/invite", invite | {"machines": True})
        self.assertEqual(status, 200)
        self.assertEqual([each["id"] for each in self.ask(key, "/v1/invite")[1]["invites"]], [own["id"]])
        self.assertEqual(self.ask(key, "/v1/invite", {"revoke": of_owner})[0], 400)
        self.assertEqual(self.ask(key, "/v1/invite", {"revoke": own["id"]})[0], 200)
        self.assertEqual(self.ask(key, "/v1/members")[0], 200)
        self.assertEqual(self.ask(key, "/v1/member", {"do": "zone", "zones": {"1": "a"}})[0], 200)
        self.expect(s.owner("policy", "audit"), OK, "operator")

        forbidden = [("/v1/invite", invite | {"machines": True} | more) for more in (
            {"clients": True}, {"cas": True}, {"client": "owner"}, {"platform": {}})]
        forbidden += [("/v1/member", {"do": what, "node": 1}) for what in ("add", "replace", "lost", "factor", "accept-loss")]
        forbidden += [(f"/v1/{route}", {}) for route in (
            "policy client clients revoke epoch ca owner root level holders unseat restart journal backup seat-files".split())]
        forbidden += [(f"/v1/{route}", None) for route in "policy clients audit keys config holders acl".split()]
        self.assertEqual([(path, body) for path, body in forbidden if self.ask(key, path, body)[0] != 403], [])

        self.edit_policy("operator: yes", "operator: no")
        self.assertEqual(self.ask(key, "/v1/members")[0], 403)
        self.eventually("the CAS removes the key", lambda: not (folder / "operator.key").exists())

    def test_the_first_host_cannot_go_back_to_when_it_ran_alone(self):
        """QRM-36"""
        s = self.site
        self.expect(s.init(), OK)
        folder = self.join_cas()
        self.eventually("it is founded", lambda: b"waits for 3" in s.owner("guests", "found", "--timeout", 1).stderr)
        self.assertEqual(s.health()["cas_voters_live"], 1)
        self.expect(run("avocado", "down", "--dir", folder), OK)
        self.expect(run("avocado-cas", "--listen", s.cas[0], "--state", folder / "cas/cas.db", "--seal-key",
                        folder / "cas/seal.key", *s.evidence, timeout=10), INTEGRITY)
        self.join_cas()
        self.expect(s.owner("quorum", "--timeout", 1), UNAVAILABLE, "has no state")

    def test_the_supervisor_fetches_collateral_for_an_enclave(self):
        s = self.site
        server = Server(lambda path: (404, {}, b""))
        self.addCleanup(server.close)
        env = {"PATH": f"{ROOT}/tests/e2e/stand_in:{os.environ['PATH']}", "no_proxy": "*",
               "AVOCADO_WITHOUT_CALLS": str(BUILD / "tests/e2e/without_calls")}
        self.expect(s.init("--cas", s.cas[0]), OK)
        folder = self.join_cas("--enclave", "--pcs", server.url, "--timeout", 120, env=env)
        self.assertNotIn("--pcs", subprocess.check_output(
            ["cat", f"/proc/{(folder / 'run/cas.pid').read_text().split()[0]}/cmdline"], text=True))
        (folder / "collateral/sgx/00606a000000-platform").mkdir(parents=True)  # This is how the CAS asks.
        self.eventually("the vendor is asked", lambda: any("00606a000000" in path.lower() for path in server.asked))

    def test_a_trusted_cas_of_attested_replicas_gets_more_members(self):
        s = self.site
        first, second = s.base / "first", s.base / "second"
        for folder in first, second:
            self.addCleanup(run, "avocado", "down", "--dir", folder)
        self.expect(run("avocado", "init", "--listen", s.cas[0], "--dir", first, "--workers", 1, "--accept", "a" * 96), OK)
        self.expect(run("avocado", "join", s.cas[0], "--cas", "--invite", first / "invite", "--listen", s.cas[1],
                        "--dir", second), OK)
        self.expect(run("avocado", "join", s.cas[0], "--invite", first / "invite", "--dir", s.base / "node"), REFUSED,
                    "no software evidence")
