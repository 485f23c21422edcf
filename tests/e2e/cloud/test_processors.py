# SPDX-License-Identifier: Apache-2.0
"""Only the owner's processors join (ROS-12). Each is a software platform with an id of its own."""

import datetime
import importlib.util
import json
import re
import shutil
import unittest

from cluster import HANG_S, OK, REFUSED, UNAVAILABLE, USAGE
from guest_roles import SiteCase

if HAS_CRYPTOGRAPHY := importlib.util.find_spec("cryptography"):
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec

STRANGER = 9
VALID = datetime.datetime(2020, 1, 1), datetime.datetime(2049, 1, 1)


def ppid(number):
    return f"a{number}" * 16


def make_platform(sw, number):
    """A copy of sw/platform whose PCK certificate has another ppid, from another intermediate under the same root."""
    def reissue(cert, public_key, issuer_key):
        builder = x509.CertificateBuilder(cert.issuer, cert.subject, public_key, x509.random_serial_number(),
                                          *VALID)
        for extension in cert.extensions:
            value = extension.value
            if isinstance(value, x509.UnrecognizedExtension):
                value = x509.UnrecognizedExtension(value.oid, value.value.replace(b"Avocado software", bytes.fromhex(ppid(number))))
            builder = builder.add_extension(value, extension.critical)
        return builder.sign(issuer_key, hashes.SHA256())

    folder = shutil.copytree(sw / "platform", sw / f"platform-{number}")
    leaf, ca, root = map(x509.load_pem_x509_certificate,
                         re.findall(rb"(?s)-----BEGIN.*?END CERTIFICATE-----", (folder / "pck_chain.pem").read_bytes()))
    root_key = serialization.load_pem_private_key((sw / "root_key.pem").read_bytes(), None)
    ca_key = ec.generate_private_key(ec.SECP256R1())
    chain = reissue(leaf, leaf.public_key(), ca_key), reissue(ca, ca_key.public_key(), root_key), root
    (folder / "pck_chain.pem").write_bytes(b"".join(cert.public_bytes(serialization.Encoding.PEM) for cert in chain))
    crl = x509.CertificateRevocationListBuilder(ca.subject, *VALID)
    (folder / "pck_crl.der").write_bytes(crl.sign(ca_key, hashes.SHA256()).public_bytes(serialization.Encoding.DER))
    return folder


@unittest.skipUnless(HAS_CRYPTOGRAPHY and shutil.which("busybox") and shutil.which("curl"),
                     "needs python3-cryptography, busybox and curl")
class Processors(SiteCase):
    def on(self, number):
        """What boots next runs on this processor."""
        sw = self.site.base / "sw"
        folder = sw / f"platform-{number}"
        self.site.evidence = ("--evidence", f"software:{folder if folder.exists() else make_platform(sw, number)}")
        return self.site

    def bootstrap(self, *options):
        """The members of the CAS are on the processors 1 to 3, the nodes on 4 to 6, and the gateway on 7."""
        s = self.site
        s.rules.write_text(s.rules.read_text() + f"snp: {{measurement: [{'1' * 96}], products: {{Genoa: {{}}}}}}\n")
        self.expect(s.init("--gateway", "127.0.0.1", command="owner"), OK)
        for i in range(3):
            self.on(1 + i).boot_cas(i)
            self.on(4 + i).boot_replicas(1 + i)
        self.on(7).boot_gateway()
        return self.expect(s.owner("owner", "bootstrap", "--timeout", 2 * HANG_S, *options), OK).stdout.decode()

    def pins(self, key="ppid"):
        text = self.expect(self.site.owner("policy", "show"), OK).stdout.decode()
        self.assertEqual(text, (self.site.laptop / "policy.yaml").read_text())
        return [sorted(json.loads(ids)) for ids in re.findall(rf"{key}: (\[.*?\])", text)]

    def replace_node(self, processor):
        self.site.stop("node3")
        self.on(processor).boot_replicas(3)

    def test_another_processor_joins_only_once_it_is_approved(self):
        s, ours, command = self.site, [ppid(n) for n in range(1, 8)], f"avocado policy approve {ppid(STRANGER)}"
        printed = self.bootstrap()
        self.assertEqual(self.pins(), [ours] * 3)
        self.assertEqual(sorted(re.findall(r"ppid (\w+) at 127", printed)), ours)
        self.assertEqual(self.pins("chip_id"), [["f" * 128]] * 3)  # The unused kind of evidence is closed.
        self.assertEqual(s.health()["unfit"], [])

        s.stop("cas2", "gateway")
        self.replace_node(STRANGER)
        s.boot_cas(2)
        s.boot_gateway()
        for name in "node3", "cas2", "gateway":
            self.says(name, command)
        self.eventually("status names the command", lambda: b"avocado policy approve ID" in s.owner("status").stdout)

        s.stop("cas2", "gateway")
        self.on(3).boot_cas(2)
        self.has_three_voters()
        self.expect(s.owner(*command.split()[1:]), OK)
        self.replace_node(STRANGER)
        self.says("node3", "ready: node 3", 2)
        self.is_healthy()

        # Neither new rules nor a second bootstrap change the pins.
        self.expect(s.owner("owner", "accept", s.rules), OK)
        self.on(1).boot_gateway()
        self.expect(s.owner("owner", "bootstrap", "--timeout", HANG_S), OK)
        self.assertEqual(self.pins(), [[*ours, ppid(STRANGER)]] * 3)

    def test_without_pins_any_processor_joins_with_no_secret(self):
        s = self.site
        self.assertNotIn("pinned", self.bootstrap("--any-processor"))
        self.expect(s.owner("owner", "bootstrap", "--timeout", HANG_S), OK)
        self.assertEqual(self.pins(), [])
        self.expect(s.owner("policy", "approve", ppid(STRANGER)), USAGE, "avocado policy pin")
        self.replace_node(STRANGER)
        self.says("node3", "ready: node 3", 2)
        self.is_healthy()

        self.expect(s.owner("policy", "pin"), OK, ppid(STRANGER))
        self.assertEqual(self.pins(), [[ppid(n) for n in (1, 2, 3, 4, 5, 7, STRANGER)]] * 3)
        for mistaken in ppid(1)[1:], "0" * 128, "x" * 32:
            self.expect(s.owner("policy", "approve", mistaken), USAGE, "names no processor")
        for chip in "AB" * 64, "ab" * 64:
            self.expect(s.owner("policy", "approve", chip), OK)
        self.assertEqual(self.pins("chip_id"), [["ab" * 64]] * 3)
        for n in range(1, 10):
            self.expect(s.owner("policy", "approve", f"b{n}" * 16), OK)
        self.expect(s.owner("policy", "approve", "c" * 32), USAGE, "at most 16")

    def test_the_cas_is_recovered_on_another_processor(self):
        s = self.site
        self.bootstrap()
        self.expect(s.owner("client", "add", "brief", "--all"), OK)
        self.expect(s.owner("client", "revoke", "brief"), OK)  # It waits until the nodes have the newest state.
        s.stop("cas0", "cas1", "cas2")
        self.on(STRANGER).boot_cas(0, 1, 2)
        done = self.eventually("it answers", lambda: (d := s.owner("recover", "--timeout", 5)).returncode != UNAVAILABLE and d, HANG_S)
        self.expect(done, REFUSED, f"avocado policy approve {ppid(STRANGER)} --offline")
        self.expect(s.owner("policy", "approve", ppid(STRANGER), "--offline"), OK)
        self.expect(s.owner("recover", "--timeout", HANG_S), OK)
        self.eventually("it is approved", lambda: s.owner("policy", "approve", ppid(STRANGER)).returncode == OK, HANG_S)
        self.has_three_voters()

    def test_nothing_is_pinned_before_all_have_joined(self):
        s = self.site
        self.expect(s.init(), OK)
        for i in range(3):
            self.on(1 + i).boot_cas(i)
        self.expect(s.owner("guests", "found", "--timeout", 50), OK, "avocado policy pin")
        self.expect(s.owner("policy", "pin"), UNAVAILABLE, "lock those out")
        s.boot_replicas(1, 2, 3)
        self.is_healthy()
        self.expect(s.owner("policy", "pin"), OK)
        self.assertEqual(self.pins(), [[ppid(n) for n in (1, 2, 3)]] * 2)
