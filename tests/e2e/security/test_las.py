# SPDX-License-Identifier: Apache-2.0
"""A LAS and processes that it cannot see, or that see no Unix socket."""

import socket
import ssl
import subprocess
import tempfile
from pathlib import Path

from cluster import BUILD, REFUSED, USAGE, Case, Cluster
from rights import MOUNTS


@MOUNTS
class Las(Case):
    def las(self, c, log, where, *before, evidence="software:sw/platform", cas=None):
        """A LAS of its own, besides the cluster's."""
        words = [*before, BUILD / "avocado-las", "--socket", where, "--cas",
                 cas or (c.dir / "cas/address").read_text().strip(), "--cas-ca", c.dir / "ca/ca.crt",
                 "--evidence", evidence, "--name", "las.other"]
        with log.open("w") as f:
            p = subprocess.Popen(words, cwd=c.dir, stderr=f)
        self.addCleanup(p.wait)
        self.addCleanup(p.kill)
        return p

    def join(self, c, where, *before):
        words = c.daemon(1)
        words[words.index("--las") + 1] = str(where)
        return subprocess.run([*before, *words], cwd=c.dir, capture_output=True, timeout=60)

    def test_sibling_namespaces(self):
        """Two containers that share a socket: the kernel has no number for who asks."""
        apart = ("unshare", "--pid", "--fork", "--kill-child", "--mount-proc")
        with Cluster(nodes=1) as c, tempfile.TemporaryDirectory() as d:
            log = Path(d) / "log"
            self.las(c, log, f"{d}/las.sock", *apart)
            self.eventually("it is attested", lambda: "is attested" in log.read_text())
            done = self.join(c, f"{d}/las.sock", *apart)
            said = "it is in a PID namespace that this LAS cannot see into"
            self.expect(done, REFUSED, f"the LAS refuses us: {said}")
            self.assertIn(f"warning refused a process: {said}", log.read_text())

    def test_enclaves_have_tls(self):
        """In an imitation of Gramine's files: Unix sockets do not leave an enclave."""
        enclave = ("unshare", "-m", "sh", "-c", "mount -t tmpfs none /dev && mkdir /dev/attestation && "
                   "head -c 512 /proc/self/exe > /dev/attestation/my_target_info && exec \"$@\"", "sh")
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            port = free.getsockname()[1]
        with Cluster(nodes=1) as c, tempfile.TemporaryDirectory() as d:
            log = Path(d) / "log"
            las = self.las(c, log, f"{d}/las.sock", *enclave, evidence="sgx")
            self.assertNotEqual(las.wait(timeout=20), 0)
            self.assertIn("an SGX enclave has no Unix sockets to other processes", log.read_text())
            self.expect(self.join(c, "run/las.sock", *enclave, ), USAGE, "--arena-dir is needed")

            self.las(c, log, f"127.0.0.1:{port}", *enclave, evidence="sgx", cas="127.0.0.1:1")
            self.eventually("it serves", lambda: "evidence of sgx" in log.read_text())
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
            with tls.wrap_socket(socket.create_connection(("127.0.0.1", port), timeout=20)) as s:
                s.sendall(b"\x01\x03")  # TARGET
                self.assertIn(b"this LAS is not attested by the CAS yet", s.recv(1024))
            words = c.daemon(1, "--arena-dir", d)
            words[words.index("--las") + 1] = f"127.0.0.1:{port}"
            with (Path(d) / "joiner").open("w") as f:
                p = subprocess.Popen([*enclave, *words], cwd=c.dir, stderr=f)
            try:
                self.eventually("it is heard", lambda: "waiting to join: the LAS refuses us: this LAS is not "
                                "attested" in (Path(d) / "joiner").read_text())
            finally:
                p.kill()
                p.wait()
