# SPDX-License-Identifier: Apache-2.0
"""An NTP server (RFC 5905) for guests, which tells this machine's time."""

import contextlib
import socketserver
import struct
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
