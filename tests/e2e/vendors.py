# SPDX-License-Identifier: Apache-2.0
"""Mock vendors on loopback, which answer as PCS v4, a PCCS and the KDS do, and machines under their root."""

import datetime
import hashlib
import http.server
import json
import os
import struct
import threading
import time
import urllib.parse

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, utils
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

ADVISORY = "INTEL-SA-09999"
CPUID = {"Milan": (0x19, 1), "Genoa": (0x19, 0x11), "Turin": (0x1a, 2), "Venice": (0x1a, 0x50)}
BEGIN = int(time.time()) - 3600


def date(day):
    return datetime.datetime.fromtimestamp(BEGIN + day * 86400, datetime.timezone.utc)


def stamp(day):
    return date(day).strftime("%Y-%m-%dT%H:%M:%SZ")


def der(tag, content):
    n = len(content)
    return bytes([tag, *([n] if n < 128 else [0x81, n] if n < 256 else [0x82, n >> 8, n & 255])]) + content


class Holder:
    """A key with its certificate."""

    def __init__(self, name, issuer=None, ca=False, extensions=(), key=None):
        self.key = key or ec.generate_private_key(ec.SECP256R1())
        self.name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
        b = x509.CertificateBuilder((issuer or self).name, self.name, self.key.public_key(),
                                    x509.random_serial_number()).not_valid_before(date(-9)).not_valid_after(date(2500))
        b = b.add_extension(x509.BasicConstraints(ca, None), True)
        for oid, value in extensions:
            b = b.add_extension(x509.UnrecognizedExtension(x509.ObjectIdentifier(oid), value), False)
        self.cert = b.sign((issuer or self).key, hashes.SHA256())
        self.der = self.cert.public_bytes(Encoding.DER)
        self.chain = self.cert.public_bytes(Encoding.PEM) + (issuer.chain if issuer else b"")
        self.spki = self.key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
        self.private = self.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())

    def sign(self, data, digest=hashes.SHA256, size=32, order="big"):
        numbers = utils.decode_dss_signature(self.key.sign(data, ec.ECDSA(digest())))
        return b"".join(n.to_bytes(size, order) for n in numbers)

    def list(self, day, days, revoked):
        b = x509.CertificateRevocationListBuilder(self.name).last_update(date(day)).next_update(date(day + days))
        for holder in revoked:
            b = b.add_revoked_certificate(
                x509.RevokedCertificateBuilder(holder.cert.serial_number).revocation_date(date(day)).build())
        return b.sign(self.key, hashes.SHA256()).public_bytes(Encoding.DER)


class Vendors:
    """Intel and AMD, with one key for both roots."""

    def __init__(self):
        self.day, self.evaluation, self.svn, self.qe_version = 0, 17, 5, 2
        self.early_svn = 0
        self.is_pccs, self.revoked, self.chips = True, [], {}
        self.root = Holder("Intel SGX Root CA", ca=True)
        self.signer = Holder("Intel SGX TCB Signing", self.root)
        self.cas = {ca: Holder(f"Intel SGX PCK {ca.title()} CA", self.root, True) for ca in ("platform", "processor")}
        self.arks = {p: Holder(f"ARK-{p}", ca=True, key=self.root.key) for p in CPUID}
        self.asks = {(key, p): Holder(f"{name}-{p}", self.arks[p], True)
                     for p in CPUID for key, name in (("vcek", "SEV"), ("vlek", "SEV-VLEK"))}

    def statement(self, key, header, query, **fields):
        text = json.dumps({"issueDate": stamp(self.day), "nextUpdate": stamp(self.day + 30), **fields,
                           "tcbEvaluationDataNumber": self.evaluation + (query.get("update") == "early")})
        return (200, {header: urllib.parse.quote(self.signer.chain)},
                f'{{"{key}":{text},"signature":"{self.signer.sign(text.encode()).hex()}"}}'.encode())

    def intel(self, tee, what, query):
        def level(svn, status, *advisories):
            return {"tcb": {"sgxtcbcomponents": [{"svn": svn}] * 16, "tdxtcbcomponents": [{"svn": 0}] * 16,
                            "pcesvn": 1, "isvsvn": 0},
                    "tcbDate": "2024-03-13T00:00:00Z", "tcbStatus": status, "advisoryIDs": advisories}

        if what == "tcb":
            newest = max(self.svn, self.early_svn) if query.get("update") == "early" else self.svn
            return self.statement("tcbInfo", "TCB-Info-Issuer-Chain", query, id=tee.upper(), version=3, tcbType=0,
                                  fmspc=query["fmspc"].upper(), pceId="0000",
                                  tdxModule={"mrsigner": "00" * 48, "attributes": "00" * 8},
                                  tcbLevels=[level(newest, "UpToDate"), level(0, "OutOfDate", ADVISORY)])
        if what == "qe/identity":
            return self.statement("enclaveIdentity", "SGX-Enclave-Identity-Issuer-Chain", query,
                                  id="QE" if tee == "sgx" else "TD_QE", version=self.qe_version, miscselect="00" * 4,
                                  miscselectMask="FF" * 4, attributes="00" * 16, attributesMask="FF" * 16,
                                  mrsigner="00" * 32, isvprodid=0, tcbLevels=[level(0, "UpToDate")])
        if (tee, what) == ("sgx", "pckcrl"):
            ca = self.cas[query["ca"]]
            body = ca.list(self.day, 30, self.revoked)
            return (200, {"sgx-pck-crl-issuer-chain": urllib.parse.quote(ca.chain)},
                    body.hex().encode() if self.is_pccs else body)
        if (tee, what) == ("sgx", "rootcacrl") and self.is_pccs:
            return 200, {}, self.root.list(0, 365, self.revoked).hex().encode()
        return 404, {}, b""

    def amd(self, key, product, what, query):
        if what == "cert_chain":
            return 200, {}, self.asks[key, product].chain
        if what == "crl":
            return 200, {}, self.arks[product].list(self.day, 45, self.revoked)
        leaf = self.chips.get((product, what, frozenset(query.items())))
        return (200, {}, leaf.der) if leaf else (404, {}, b"")

    def answer(self, url):
        path, _, query = url.partition("?")
        parts, query = path.split("/", 4)[1:], dict(urllib.parse.parse_qsl(query))
        if parts[1:3] == ["certification", "v4"]:
            return self.intel(parts[0], parts[3], query)
        if parts[1:2] == ["v1"]:
            return self.amd(parts[0], parts[2], parts[3], query)
        return (200, {}, self.root.list(0, 365, self.revoked)) if path == "/root.der" else (404, {}, b"")


class Server(http.server.ThreadingHTTPServer):
    """Serves what `answer` says: status, headers and body."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.server.asked.append(self.path)
            status, headers, body = self.server.answer(self.path)
            self.send_response(status)
            for name, value in {"Content-Length": len(body), **headers}.items():
                self.send_header(name, value)
            try:
                self.end_headers()
                self.wfile.write(body)
            except ConnectionError:  # the client has had enough
                pass

        def log_message(self, *_):
            pass

    def __init__(self, answer, tls=None):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.socket = tls.wrap_socket(self.socket, server_side=True) if tls else self.socket
        self.answer, self.asked = answer, []
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()


class IntelMachine:
    registers = b""  # of a TD, from MRTD on

    def __init__(self, vendors, kind, fmspc, ca="platform"):
        self.kind, self.fmspc, self.issuer, self.sends = kind, fmspc, vendors.cas[ca], {}
        self.update(vendors.svn)

    def update(self, svn):
        def pair(tag, value, *suffix):
            return der(0x30, der(6, bytes.fromhex("2a864886f84d010d01") + bytes(suffix)) + der(tag, value))

        tcb = b"".join(pair(2, bytes([svn]), 2, i) for i in range(1, 18))
        sgx = der(0x30, pair(0x30, tcb, 2) + pair(4, bytes(2), 3) + pair(4, bytes.fromhex(self.fmspc), 4))
        self.leaf = Holder("Intel SGX PCK Certificate", self.issuer, extensions=[("1.2.840.113741.1.13.1", sgx)])

    def evidence(self, data=bytes(64)):
        """A quote of version 4 whose other measurements are zeros."""
        key, tdx = self.leaf.spki[-64:], self.kind == "tdx"
        signed = (struct.pack("<HHII", 4, 2, 0x81 * tdx, 0) + bytes.fromhex("939a7233f79c4ca9940a0db3957f0607")
                  + (bytes(156) + self.registers).ljust(540 if tdx else 340, b"\0") + data)
        qe = bytes(320) + hashlib.sha256(key).digest() + bytes(32)
        inner = qe + self.leaf.sign(qe) + struct.pack("<HHI", 0, 5, len(self.leaf.chain)) + self.leaf.chain
        outer = self.leaf.sign(signed) + key + struct.pack("<HI", 6, len(inner)) + inner
        return signed + struct.pack("<I", len(outer)) + outer


class AmdMachine:
    kind, is_debug, vmpl, has_alias_check = "snp", False, 0, True
    registers = b""  # from the measurement on

    def __init__(self, vendors, product, key="vcek", version=3):
        self.vendors, self.product, self.key, self.version, self.sends = vendors, product, key, version, {}
        self.chip = b"" if key == "vlek" else os.urandom(8 if product == "Turin" else 64)
        self.update(5)

    def update(self, svn, firmware=4):
        turin = self.product == "Turin"
        levels = [("bl", 1, 2), ("tee", 2, 3), ("snp", 3, firmware), ("ucode", 8, svn)] + [("fmc", 9, 1)] * turin
        self.tcb = bytes([1, 2, 3, firmware, 0, 0, 0, svn] if turin else [2, 3, 0, 0, 0, 0, firmware, svn])
        parts = [(f"3.{oid}", der(2, n.to_bytes(1 + n // 128, "big"))) for _, oid, n in levels]
        parts += [("2", der(0x16, b"Siena")), ("4", self.chip) if self.chip else ("5", der(0x16, b"cloud"))]
        self.leaf = Holder(f"SEV-{self.key.upper()}", self.vendors.asks[self.key, self.product],
                           extensions=[(f"1.3.6.1.4.1.3704.1.{oid}", value) for oid, value in parts],
                           key=ec.generate_private_key(ec.SECP384R1()))
        query = frozenset((f"{name}SPL", str(n)) for name, _, n in levels)
        self.vendors.chips[self.product, self.chip.hex(), query] = self.leaf
        if self.key == "vlek":
            self.sends = {"auxblob.bin": self.table()}

    def table(self):
        """The host's table with the leaf alone in a whole page, as AWS hands it out."""
        guid = "a8074bc2a25a483eaae639c045a0b8a1" if self.key == "vlek" else "63da758de6644564adc5f4b93be8accd"
        return (bytes.fromhex(guid) + struct.pack("<II24x", 48, len(self.leaf.der)) + self.leaf.der).ljust(4096, b"\0")

    def evidence(self, data=bytes(64)):
        report = bytearray(0x2a0)
        for at, value in {0: [self.version], 0xa: [3 + 8 * self.is_debug], 0x34: [1], 0x50: data,
                          0x30: [self.vmpl], 0x40: [0x20 * self.has_alias_check], 0x48: [4 * (self.key == "vlek")],
                          0x180: self.tcb, 0x188: CPUID[self.product] * (self.version > 2), 0x1a0: self.chip,
                          0x1f0: self.tcb, 0x90: self.registers}.items():
            report[at:at + len(value)] = value
        return bytes(report) + self.leaf.sign(bytes(report), hashes.SHA384, 72, "little") + bytes(368)
