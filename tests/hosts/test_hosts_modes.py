# SPDX-License-Identifier: Apache-2.0
"""Machines with evidence of their own, as in TEEs, and with other kinds of I/O."""

import hashlib
import json
import sys
import unittest

from cluster import BUILD, OK, REFUSED, UNAVAILABLE, USAGE
from hosts import HOSTS, HostsCase

# Stands in for gramine-sgx: notes its words, and stays under a name that is not the daemon's.
LAUNCHER = """#!/bin/sh
echo "$@" >../words.new; mv ../words.new ../words
exec sleep 900
"""
# A LAS that never answers keeps a replica between binding its ports and taking an incarnation.
TAKE_PORT_MEANWHILE = """import socket, subprocess, sys
las = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
las.bind("mute.sock")
las.listen()
las.settimeout(90)
replica = subprocess.Popen(sys.argv[2:] + ["--las", "mute.sock"])
asked = las.accept()
for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
    try:
        socket.socket(type=kind).bind((sys.argv[1], 7102))
    except OSError:
        print("held", end=" ")
replica.kill()"""


@HOSTS
class Modes(HostsCase):
    def io(self):
        return [n["report"]["io"] for n in json.loads(self.client("status", "--json").stdout)["nodes"]]

    def test_own_evidence_and_split_mode(self):
        """CAS-61"""
        owner, a, b = self.machines(2)
        measured = hashlib.sha256((BUILD / "avocadod").read_bytes()).hexdigest()
        (owner.dir / "rules").write_text(f"version: 1\r\nsoftware:\r\n  mrenclave: [{measured}]", encoding="utf-16")
        self.expect(owner.avocado("init", "--listen", self.cas, "--accept", measured[1:]), USAGE, "64 hex digits")
        self.expect(self.init("--accept", "rules", "--rf", 1), OK, "--evidence KIND")
        self.expect(self.join(a), REFUSED, "--evidence")
        self.expect(self.join(a, "--evidence", f"snp:{a.dir}/none"), UNAVAILABLE)
        self.expect(self.join(a, "--io", "dpdk"), USAGE, "--dpdk-ports")
        self.assertEqual(self.members()["vacancies"], 1)
        own = ("--evidence", f"software:{owner.data}/sw/platform")
        self.expect(self.join(a, *own, "--io", "ring"), OK, "votes")
        self.expect(self.join(b, *own), OK, "stands by")
        self.fill()
        self.assertEqual(self.io(), ["ring", "udp"])
        self.assertEqual((b.programs(), list((b.data / "sw/platform").iterdir())), ({"avocado", "avocadod"}, []))

    def test_an_enclave_is_started_through_gramine(self):
        owner, a = self.machines(1)
        self.init("--accept", "ab" * 48, "--rf", 1)
        (a.dir / "gramine-sgx").write_text(LAUNCHER)
        a.sh("chmod +x gramine-sgx; touch e.manifest.sgx; mkdir -p /etc/avocado/trust; mount -t tmpfs none /dev/shm")
        self.expect(self.join(a, "--evidence", "sgx"), USAGE, "--enclave")

        def join():
            return a.run("sh", "-c", f"PATH={a.dir}:$PATH avocado join {self.cas} --invite {self.invite} --timeout 1"
                         f" --evidence sgx --enclave {a.dir}/e")

        self.expect(join(), REFUSED, "no replica with evidence of sgx")
        owner.sh("avocado down; mv avocado-data for-snp")
        self.init("--accept", "ab" * 32, "--rf", 1)
        self.expect(join(), UNAVAILABLE, "has not joined yet")
        self.eventually("it is started", (a.dir / "words").exists)
        self.assertRegex((a.dir / "words").read_text(),
                         f"^{a.dir}/e --node 1 .* /trust/ca.pem --evidence sgx --arena-dir /dev/shm/avocado")
        a.sh(f"cmp /etc/avocado/trust/ca.pem {owner.data}/ca/ca.crt")
        enclave = a.pid("node-1")
        a.sh(f"kill -KILL {a.pid('supervisor')}; avocado down --accept-data-loss")
        self.eventually("it is stopped", lambda: a.run("test", "-e", f"/proc/{enclave}").returncode != 0)

    @unittest.skipUnless((BUILD / "avocado-dpdk.so").exists(), "built without DPDK")
    def test_dpdk(self):
        owner, a = self.machines(1)
        self.init("--rf", 1)
        eal = "--no-huge -m 64 --no-pci --no-shconf --no-telemetry --vdev=net_null0,no-rx=1"
        ports = f"net_null0,ip={a.ip}/32,to=10.99.0.0/24 kernel"
        self.expect(self.join(a, "--io", "dpdk", "--dpdk-ports", ports, "--dpdk-eal", eal), OK)
        self.fill()
        self.assertEqual(self.io(), ["dpdk"])

    def test_ports_are_bound_before_an_incarnation_is_taken(self):
        """CAS-66"""
        owner, a = self.machines(1)
        self.found("--rf", 1)
        self.expect(owner.avocado("member", "add", 2, "--address", a.ip, "--port", 7102), OK)
        replica = ("avocadod", "--node", 2, "--cas", self.cas, "--cas-ca", "avocado-data/ca/ca.crt")
        self.expect(a.run(sys.executable, "-c", TAKE_PORT_MEANWHILE, a.ip, *replica), OK, "held held")
        self.expect(a.run("avocado-hostd", "--address", a.ip, "--data-port", 7101, "--control-port", 7102, "--",
                          *replica, "--las", "avocado-data/run/las.sock"), UNAVAILABLE, "7101")
        self.assertFalse(self.member(2)["joined"])
