# SPDX-License-Identifier: Apache-2.0
"""What a cloud gives a confidential VM, on this machine: swtpm, a mock of Azure's paravisor and metadata service on
loopback, and a mock of configfs-tsm. The hardware is that of vendors.py."""

import base64
import hashlib
import http.server
import json
import os
import socket
import struct
import subprocess
import threading
import time

ATTESTS = "fixedtpm|fixedparent|sensitivedataorigin|userwithauth|restricted|sign"
TDX_QUOTE_S = 1


def pcrs_of(image):
    """What Tpm.boot leaves in the PCRs."""
    return {f"pcr{i}": hashlib.sha256(bytes(32) + hashlib.sha256(event).digest()).hexdigest()
            for i, event in ((2, b"drivers"), (4, image), (9, b"command line"))}


def base64url(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def unpack(envelope):
    """The hardware's part, the key, the quote and the signature."""
    parts, at = [], 72
    for _ in range(4):
        n, = struct.unpack_from("<I", envelope, at)
        parts.append(envelope[at + 4:at + 4 + n])
        at += 4 + n
    return parts


def with_hardware(envelope, hardware):
    return envelope[:76] + hardware + envelope[76 + len(hardware):]


class Tpm:
    def __init__(self, folder):
        folder.mkdir()
        self.dir, self.path, self.process = folder, folder / "tpm", None

    def start(self):
        self.close()
        self.process = subprocess.Popen(
            ["swtpm", "socket", "--tpm2", "--tpmstate", f"dir={self.dir}", "--flags", "not-need-init,startup-clear",
             "--server", f"type=unixio,path={self.path}", "--ctrl", f"type=unixio,path={self.path}.ctrl"],
            stderr=subprocess.DEVNULL)
        while not self.listens():
            assert self.process.poll() is None, "swtpm has ended"
            time.sleep(0.01)

    def boot(self, image):
        self.start()
        self.tool("pcrextend", *(f"{i}:sha256={hashlib.sha256(event).hexdigest()}"
                                 for i, event in ((2, b"drivers"), (4, image), (9, b"command line"))))

    def listens(self):
        with socket.socket(socket.AF_UNIX) as s:
            return s.connect_ex(str(self.path)) == 0

    def tool(self, name, *words):
        done = subprocess.run([f"tpm2_{name}", "-T", f"swtpm:path={self.path}", *map(str, words)], cwd=self.dir,
                              capture_output=True, timeout=60)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def store(self, index, content):
        (self.dir / "nv").write_bytes(content)
        if f"0x{index:X}".encode() not in self.tool("getcap", "handles-nv-index"):
            self.tool("nvdefine", hex(index), "-C", "o", "-s", len(content), "-a", "ownerread|ownerwrite")
        self.tool("nvwrite", hex(index), "-C", "o", "-i", "nv")

    def create_key(self, handle):
        """A persistent attestation key; its SubjectPublicKeyInfo. The file `template` gives the same key again."""
        self.tool("createprimary", "-C", "e", "-G", "rsa2048:rsassa-sha256:null", "-a", ATTESTS, "-c", "key.ctx",
                  "--template-data", "template")
        self.tool("evictcontrol", "-c", "key.ctx", hex(handle))
        self.tool("flushcontext", "-t")
        self.tool("readpublic", "-c", hex(handle), "-f", "der", "-o", "key.der")
        return (self.dir / "key.der").read_bytes()

    def close(self):
        if self.process is not None and self.process.poll() is None:
            self.tool("shutdown", "-c")  # or else the TPM counts an attack, and soon locks its keys
            self.process.terminate()
            self.process.wait()


class Metadata(http.server.ThreadingHTTPServer):
    """`quote` turns a TD report into a quote. `failures` are answered first, each a status and a body."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def answer(self, path, make):
            good = self.path == path and self.headers["Metadata"] == "true"
            status, body = (self.server.failures.pop(0) if self.server.failures
                            else (200, json.dumps(make()).encode()) if good else (400, b""))
            self.send_response(status)
            self.end_headers()
            self.wfile.write(body)

        def do_GET(self):
            self.answer("/metadata/THIM/amd/certification", lambda: self.server.certificates)

        def do_POST(self):
            report = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["report"]
            assert not set(report) & set("+/=")
            self.answer("/acc/tdquote",
                        lambda: {"quote": base64url(self.server.quote(base64.urlsafe_b64decode(report + "==")))})

        def log_message(self, *_):
            pass

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.failures, self.certificates, self.quote = [], {}, None
        self.address = f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()


def quote_slowly(machine, data):
    """Linux asks for one TDX quote at a time, and looks for the answer only once a second."""
    with machine.__dict__.setdefault("quoting", threading.Lock()):
        time.sleep(TDX_QUOTE_S if machine.kind == "tdx" else 0)
        return machine.evidence(data)


def run_paravisor(tpm, metadata, machine, key):
    """Stores the HCL report of `machine` for this key, and gives the metadata service what belongs to it."""
    claims = json.dumps({"keys": [{"kid": "HCLAkPub", "kty": "RSA", "e": "AQAB", "n": base64url(key[-261:-5])}]})
    data, is_snp = hashlib.sha256(claims.encode()).digest() + bytes(32), machine.kind == "snp"
    report = machine.evidence(data) if is_snp else (bytes(128) + data).ljust(1184, b"\xfb")
    runtime = struct.pack("<5I", 20 + len(claims), 1, 2 if is_snp else 4, 1, len(claims)) + claims.encode()
    tpm.store(0x01400001, (b"HCLA" + bytes(28) + report + runtime).ljust(2048, b"\0"))
    if is_snp:
        end = "-----END CERTIFICATE-----\n"
        leaf, _, chain = machine.leaf.chain.decode().partition(end)
        metadata.certificates = {"vcekCert": leaf + end, "certificateChain": chain}
    else:
        metadata.quote = lambda td_report: quote_slowly(machine, td_report[128:192]) if len(td_report) == 1024 else b""


def serve_tsm(folder, machine):
    """An entry of configfs-tsm, until the folder is removed."""
    def serve():
        for generation in range(1, 1000):
            try:
                data = (folder / "inblob").read_bytes()
            except FileNotFoundError:
                return
            (folder / "generation").write_text(f"{generation}\n")
            (folder / "outblob").write_bytes(quote_slowly(machine, data))

    folder.mkdir()
    (folder / "provider").write_text("sev_guest\n" if machine.kind == "snp" else "tdx_guest\n")
    (folder / "generation").write_text("0\n")
    os.mkfifo(folder / "inblob")
    os.mkfifo(folder / "outblob")
    threading.Thread(target=serve, daemon=True).start()
