# SPDX-License-Identifier: Apache-2.0
"""A running cluster whose firmware is demoted, or whose release is shut out. ROS-1 to ROS-9"""

import json
import re
import shutil
import signal
import socket
import unittest

from cluster import BUILD, HANG_S, OK, REFUSED, USAGE, run
from firmware import demote
from gateway import Connection, tls_context
from guest_roles import SiteCase, measurements

ADMITS_MORE = 7
ANY_ADVISORY = "--allow-unknown-advisories"


@unittest.skipUnless(shutil.which("busybox") and shutil.which("curl"), "needs busybox and curl")
class Roster(SiteCase):
    def start(self, *options, first=BUILD):
        """The founder of the CAS, node 1 and the gateway run the image `first`."""
        s = self.site
        self.expect(s.init("--gateway", "127.0.0.1", *options, command="owner"), OK)
        s.boot_cas(0, image=first)
        s.boot_cas(1, 2)
        s.boot_replicas(1, image=first)
        s.boot_replicas(2, 3)
        s.boot_gateway(image=first)
        result = json.loads(self.expect(s.owner("owner", "bootstrap", "--json", "--timeout", 2 * HANG_S), OK).stdout)
        self.password, self.redis_ca = re.search(r":(\w+)@", result["url"])[1], result["redis_ca_file"]
        self.eventually("the gateway serves", self.writes, HANG_S)
        self.expect(s.client("put", "greeting", "a value for nobody else"), OK)

    def writes(self):
        try:
            plain = socket.create_connection(("127.0.0.1", self.site.gateway_port), timeout=HANG_S)
            with Connection(tls_context(self.redis_ca).wrap_socket(plain, server_hostname="127.0.0.1")) as redis:
                return redis("AUTH", "default", self.password) == "OK" and redis("SET", "k", "v") == "OK"
        except OSError:
            return False

    def verify(self, *options):
        return run("avocado", "verify", self.site.cas[1], "--accept", self.site.rules, "--timeout", HANG_S, *options)

    def alarm_names(self, name, *programs):
        def shown():
            alarms = json.loads(self.site.owner("status", "--json").stdout).get("alarms", [])
            return any(a["name"] == name and all(p in a["text"] for p in programs) for a in alarms)
        self.eventually(f"{name} names {programs}", shown, HANG_S)

    def test_a_demotion_is_announced_and_every_role_restarts_in_the_emergency(self):
        s = self.site
        self.start()
        everybody = [*s.cas, "node 1 at 127.0.0.1", "node 2", "node 3", "the gateway at 127.0.0.1"]
        self.assertEqual(json.loads(self.expect(self.verify("--json"), OK).stdout)["unchecked"], [])
        demote(s.base / "sw", early=True)
        self.alarm_names("FIRMWARE DEMOTION ANNOUNCED", "OutOfDate", *everybody)
        self.expect(self.verify(), OK, "ANNOUNCED")
        self.assertRegex(s.owner("status", "--metrics").stdout.decode(),
                         r'(?m)^avocado_cas_firmware_announced\{.*program="node 2 at 127.0.0.1".*\} 1$')

        demote(s.base / "sw", advisories=["INTEL-SA-01200"])
        self.alarm_names("FIRMWARE REFUSED", *everybody)
        self.alarm_names("KEYS NOT ROTATED", "the root key", "certificates", "once it has lost its access")
        self.expect(s.owner("client", "add", "web", "--prefix", "web:", "--password"), OK)
        self.expect(s.owner("owner", "accept", s.rules), OK, "FIRMWARE REFUSED")
        self.expect(self.verify("--allow-emergency"), REFUSED, "OutOfDate")
        self.expect(s.owner("rotate", "all"), REFUSED, "would have to attest again")
        self.expect(run("avocado", "restart", "--cas", s.cas[0], "--ca", s.laptop / "ca.crt", "--owner-key", s.laptop / "owner.key"),
                    REFUSED, "would have to attest again")
        s.stop("cas2")
        s.boot_cas(2)
        self.says("cas2", "OutOfDate")
        self.assertTrue(self.writes())

        self.expect(s.owner("owner", "emergency", "--for", "30d", "--reason", 'late: "Friday" #1'), OK, "UNDER EMERGENCY",
                    "software: statuses UpToDate, OutOfDate; advisories INTEL-SA-01200;")
        self.expect(s.owner("policy", "audit"), OK, "Friday")
        self.has_three_voters()
        s.stop("gateway")
        s.boot_gateway()
        s.stop("node3", how=signal.SIGTERM)
        s.boot_replicas(3)
        self.says("node3", "ready: node 3", times=2)
        self.eventually("the gateway serves", self.writes, HANG_S)
        self.alarm_names("EMERGENCY")
        self.expect(self.verify(), REFUSED, "has declared an emergency")
        self.expect(self.verify("--allow-emergency"), OK, "EMERGENCY: until", "KEYS NOT ROTATED")

        # The emergency admits no firmware with a further flaw.
        demote(s.base / "sw", advisories=["INTEL-SA-01200", "INTEL-SA-00161"])
        self.alarm_names("FIRMWARE REFUSED", "node 1")

        self.expect(s.owner("owner", "emergency", "--end"), OK, "FIRMWARE REFUSED")
        self.expect(s.owner("owner", "emergency", "--end"), REFUSED, "no emergency")
        self.has_the_data()

    def test_a_cas_is_recovered_on_demoted_firmware(self):
        s = self.site
        self.serve()
        emergency = ("owner", "emergency", "--for", "1d", "--reason", "late")
        self.expect(s.owner(*emergency), REFUSED, "nothing to relax")
        demote(s.base / "sw", advisories=["INTEL-SA-01200"])
        s.stop("cas0", "cas1", "cas2")
        s.boot_cas(0, 1, 2)
        self.says("cas0", "or its owner", times=2)
        recover = ("recover", "--timeout", HANG_S)
        self.expect(s.owner(*recover), REFUSED, "owner emergency --offline")
        self.expect(s.owner(*emergency, "--offline"), OK, "advisories INTEL-SA-01200;")
        self.expect(s.owner(*recover), OK)
        self.expect(s.owner(*emergency), OK)
        self.has_three_voters()
        self.has_the_data()

    def test_a_release_that_is_shut_out_loses_its_access_and_then_its_keys(self):
        s = self.site
        old, both = s.other_image(), s.base / "both.yaml"
        both.write_text(s.rules.read_text().replace("]", f", {measurements(old)}]"))
        self.start("--accept", both, first=old)
        self.is_healthy()
        s.running["node2"].send_signal(signal.SIGSTOP)
        self.expect(s.owner("owner", "accept", s.rules, "--timeout", 3), OK, f"the CAS at {s.cas[0]}", "the gateway at",
                    "Still has access: node 1")
        self.expect(self.verify(), ADMITS_MORE, "node 1 runs the program", "gateway at 127.0.0.1 is shut out, but still")
        self.assertEqual(run("avocado", "verify", s.cas[1], "--accept", both).returncode, ADMITS_MORE)
        self.alarm_names("PROGRAM NOT ACCEPTED", "node 1")
        self.has_the_data()

        s.running["node2"].send_signal(signal.SIGCONT)
        self.eventually("all are out", lambda: self.verify().returncode == OK, HANG_S)
        s.running.pop("node1").wait(HANG_S)
        self.says("cas0", "refused by rule measurement")
        self.assertFalse(self.writes())
        s.stop("cas0", "gateway")
        s.boot_cas(0)
        s.boot_replicas(1)
        s.boot_gateway()
        self.has_three_voters()
        self.is_healthy()
        self.eventually("the new gateway serves", self.writes, HANG_S)
        self.has_the_data()

        def rotated():
            report = json.loads(self.expect(self.verify("--json"), OK).stdout)
            return {each["role"]: each["rotated"] for each in report["admission"]["exposed_keys"]}

        self.expect(self.verify(), OK, "KEYS NOT ROTATED")
        self.alarm_names("KEYS NOT ROTATED", "'avocado rotate all'")
        self.assertEqual(rotated(), {"cas": False, "gateway": False, "replica": False})
        self.expect(s.owner("rotate", "ca", "--now"), OK)
        self.assertEqual(rotated(), {"cas": False, "gateway": True, "replica": True})  # The old root key opens the new CA's.
        self.expect(s.owner("rotate", "all"), OK)
        self.assertEqual(rotated(), {"cas": True, "gateway": True, "replica": True})

    def test_a_wrong_emergency_changes_nothing(self):
        s = self.site
        self.expect(s.init(), OK)
        before = (s.laptop / "policy.yaml").read_text()
        for words, reason in (((), "how long and why"), (("--for", "31d", "--reason", "x"), "30d"),
                              (("--for", "7", "--reason", "x"), "s, m, h or d"), (("--for", "1d", "--reason", "x" * 201), "200"),
                              (("--for", "1d", "--reason", "\udcff"), "UTF-8"), (("--end", "--for", "1d"), "takes no"),
                              (("--end", ANY_ADVISORY), "takes no")):
            self.expect(s.owner("owner", "emergency", "--offline", *words), USAGE, reason)
        # No machine runs, so nothing is known of their firmware.
        self.expect(s.owner("owner", "emergency", "--offline", "--for", "1d", "--reason", "x"), REFUSED, ANY_ADVISORY)
        self.assertEqual((s.laptop / "policy.yaml").read_text(), before)
        for words in (("--for", "1d", "--reason", "a\nb: c", ANY_ADVISORY), ("--for", "2d", "--reason", "später", ANY_ADVISORY),
                      ("--end",)):
            self.expect(s.owner("owner", "emergency", "--offline", *words), OK)
        self.assertEqual((s.laptop / "policy.yaml").read_text(), before)
