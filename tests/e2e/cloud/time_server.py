# SPDX-License-Identifier: Apache-2.0
"""Time servers for guests, with NTP (RFC 5905) or NTS, which tell this machine's time."""

import contextlib
import socketserver
import struct
import subprocess
import threading
import time

SECONDS_FROM_1900_TO_1970, VERSION_4_SERVER = 2208988800, 0x24


class Handler(socketserver.DatagramRequestHandler):
    def handle(self):
        request = self.rfile.read()
        now = int((time.time() + SECONDS_FROM_1900_TO_1970) * 2**32) % 2**64
        self.wfile.write(struct.pack("!3Bb8x4sQ8s2Q", VERSION_4_SERVER, 1, request[2], -10, b"TEST", now, request[40:48], now, now))


@contextlib.contextmanager
def time_server(address):
    with socketserver.UDPServer((address, 123), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield
        finally:
            server.shutdown()


def make_certificate(folder, name, address):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}",
                    "-addext", f"subjectAltName=IP:{address}", "-keyout", f"{name}.key", "-out", f"{name}.crt"],
                   cwd=folder, check=True, capture_output=True)


def nts_server_command(folder, address):
    """Writes the server's certificate to nts.crt. With -x, chronyd leaves this machine's clock alone."""
    make_certificate(folder, "nts", address)
    return ["/usr/local/lib/avocado-guest/chronyd", "-x", "-d", "-u", "root", "local stratum 1", "allow", f"bindaddress {address}",
            "cmdport 0", "bindcmdaddress /", f"pidfile {folder}/nts.pid", f"ntsservercert {folder}/nts.crt",
            f"ntsserverkey {folder}/nts.key"]
