# SPDX-License-Identifier: Apache-2.0
"""Loads in the lab: the load generator, a Redis connection, and a TCP flow that competes for a link."""

import json
import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from .hosts import Host, LabError


def bench(host: Host, target: object, workload: str, seconds: float, **options: object) -> dict[str, Any]:
    """One run of the load generator against a client.yaml or a URL, by default with one operation at a time. Options are
    those of avocado-bench with _ for -, and True for one without a value."""
    options = {"clients": 1, "threads": 1, "records": 100, "warmup": 0.3, "uniform": True, **options}
    words = [word for name, value in options.items() if value is not False
             for word in ("--" + name.replace("_", "-"), value) if word is not True]
    program = host.build / ("bench/peers/bench-peers" if "://" in str(target) else "avocado-bench")
    result: dict[str, Any] = json.loads(host.output(program, "--cluster", target, "--workload", workload, "--seconds",
                                                    f"{seconds:.3f}", "--quiet", "--json", "-", *words))
    return result


class Resp:
    """A connection from a host to Redis or a gateway; with `ca` over TLS."""

    def __init__(self, host: Host, address: str, port: int, ca: Path | None = None) -> None:
        self.socket = host.socket()
        try:
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.socket.connect((address, port))
            if ca is not None:
                self.socket = ssl.create_default_context(cafile=ca).wrap_socket(self.socket, server_hostname=address)
        except OSError:
            self.socket.close()
            raise
        self.replies = self.socket.makefile("rb")

    def __enter__(self) -> "Resp":
        return self

    def __exit__(self, *_: object) -> None:
        self.replies.close()
        self.socket.close()

    def reply(self) -> Any:
        line = self.replies.readline()
        kind, rest = line[:1], line[1:-2]
        if kind in (b"-", b""):
            raise LabError(rest.decode() or "the connection has closed")
        if kind == b"$":
            return None if int(rest) < 0 else self.replies.read(int(rest) + 2)[:-2]
        if kind == b"*":
            return None if int(rest) < 0 else [self.reply() for _ in range(int(rest))]
        return int(rest) if kind == b":" else rest

    @staticmethod
    def encode(*commands: tuple[object, ...]) -> bytes:
        pieces = []
        for words in commands:
            parts = [word if isinstance(word, bytes) else str(word).encode() for word in words]
            pieces += [b"*%d\r\n" % len(parts), *(b"$%d\r\n%s\r\n" % (len(p), p) for p in parts)]
        return b"".join(pieces)

    def ask(self, *words: object) -> Any:
        self.socket.sendall(self.encode(words))
        return self.reply()


@contextmanager
def tcp_flow(source: Host, sink: Host) -> Iterator[Callable[[], int]]:
    """One connection that sends all it can. Gives a function that says how many bytes have arrived."""
    arrived = 0

    def send() -> None:
        with suppress(OSError):
            while True:
                sender.sendall(bytes(1 << 16))

    def receive() -> None:
        nonlocal arrived
        with suppress(OSError):
            while n := len(receiver.recv(1 << 20)):
                arrived += n

    with sink.socket() as listener, source.socket() as sender:
        listener.bind((sink.ip, 0))
        listener.listen()
        sender.connect(listener.getsockname())
        with listener.accept()[0] as receiver:
            threads = [threading.Thread(target=work, daemon=True) for work in (send, receive)]
            for thread in threads:
                thread.start()
            try:
                yield lambda: arrived
            finally:
                for end, thread in zip((sender, receiver), threads):
                    with suppress(OSError):
                        end.shutdown(socket.SHUT_RDWR)
                    thread.join()
