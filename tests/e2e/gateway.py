# SPDX-License-Identifier: Apache-2.0
"""Gateways for the end-to-end tests, and a Redis client that hides nothing.

The test binds each listening socket and hands it to its gateway, so nobody else can answer there.
"""

import contextlib
import json
import os
import signal
import socket
import ssl
import subprocess
import tempfile
import threading
import time
from pathlib import Path

from cluster import BUILD, HANG_S, ClusterCase, free_ports

# The default of 900 ms is too short for an overloaded machine.
PATIENT_MS = 30000
DEFAULT_TIMEOUT = None  # as `timeout_ms`: the file does not name it
# For example "--threads 6 --scaling shuffle". A test's own options take precedence.
COMMON_OPTIONS = os.environ.get("AVOCADO_TEST_GATEWAY_OPTIONS", "").split()


class Error(str):
    """An error reply. Other lines are str, bulk strings are bytes."""

    @property
    def code(self):
        return self.split()[0]


class Push(list):
    pass


def request(*words):
    words = [w if isinstance(w, bytes) else str(w).encode() for w in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words)


def requests(*lines):
    return b"".join(request(*line.split()) for line in lines)


class Connection:
    def __init__(self, sock):
        self.socket, self.file = sock, sock.makefile("rb")
        self.send = sock.sendall

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.file.close()
        self.socket.close()

    def __call__(self, *words):
        self.send(request(*words))
        return self.reply()

    def pipeline(self, *lines):
        self.send(requests(*lines))
        return [self.reply() for _ in lines]

    def reply(self):
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError(f"closed after {line!r}")
        kind, text = chr(line[0]), line[1:-2].decode(errors="replace")
        if kind in "+-:":
            return {"+": str, "-": Error, ":": int}[kind](text)
        if kind == "_" or text == "-1":
            return None
        if kind in "$=":
            value = self.file.read(int(text))
            if self.file.read(2) != b"\r\n":
                raise ConnectionError("closed within a value")
            return value
        if kind == "%":
            return {self.reply(): self.reply() for _ in range(int(text))}
        return {"*": list, "~": list, ">": Push}[kind](self.reply() for _ in range(int(text)))

    def rest(self):
        """The replies until the gateway closes the connection."""
        replies = []
        with contextlib.suppress(ConnectionError):
            while True:
                replies.append(self.reply())
        return replies

    def info(self, name):
        lines = self("INFO").decode().split()
        return int(dict(line.split(":", 1) for line in lines if ":" in line)[name])


def server_certificate(folder, name="server", host="IP:127.0.0.1"):
    """A certificate for `host` that signs itself, and its key."""
    cert, key = folder / f"{name}.crt", folder / f"{name}.key"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                    "-nodes", "-subj", f"/CN={name}", "-addext", f"subjectAltName={host}",
                    "-keyout", key, "-out", cert], check=True, capture_output=True)
    return cert, key


def client_files(yaml):
    """Certificate and key of a client.yaml."""
    said = dict(line.split(": ", 1) for line in yaml.read_text().splitlines() if "_file: " in line)
    return [yaml.parent / said[name].strip("\"'") for name in ("cert_file", "key_file")]


def tls_context(ca, yaml=None):
    context = ssl.create_default_context(cafile=ca)
    if yaml is not None:
        context.load_cert_chain(*client_files(yaml))
    return context


def chain_of(port):
    """The certificates that a server sends, in PEM."""
    shown = subprocess.run(["openssl", "s_client", "-showcerts", "-connect", f"127.0.0.1:{port}"],
                           stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=HANG_S).stdout
    return [ssl.PEM_HEADER + part.partition(ssl.PEM_FOOTER)[0] + ssl.PEM_FOOTER + "\n"
            for part in shown.split(ssl.PEM_HEADER)[1:]]


@contextlib.contextmanager
def impostor(login, extra):
    """A server with the key of a client, which answers as a gateway does. Yields its port."""
    def serve():
        while True:
            try:
                peer = listener.accept()[0]
            except OSError:
                return
            with peer, contextlib.suppress(OSError), tls.wrap_socket(peer, server_side=True) as secured:
                secured.recv(100)
                secured.sendall(b"-NOAUTH Authentication required.\r\n")

    (login / "chain.crt").write_text((login / "client.crt").read_text() + extra)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(login / "chain.crt", login / "client.key")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield listener.getsockname()[1]
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join()


def python_accepts(ca, port, host=None):
    tls = ssl.create_default_context(cafile=ca)
    tls.check_hostname = host is not None
    tls.verify_flags |= ssl.VERIFY_X509_STRICT
    try:
        with socket.create_connection(("127.0.0.1", port), HANG_S) as plain:
            tls.wrap_socket(plain, server_hostname=host).close()
    except ssl.SSLCertVerificationError:
        return False
    return True


class Gateway:
    """`users` are those of its file; by default the owner, for our uid, with these `habits`."""

    def __init__(self, cluster, *options, users=None, tls=False, attested=False, programs=BUILD, **habits):
        self.cluster, self.dir = cluster, Path(tempfile.mkdtemp(dir=cluster.base))
        self.log, self.users = self.dir / "gateway.log", self.dir / "users.yaml"
        self.words = [programs / "avocado-gateway", "--address-file", self.dir / "address", *options]
        if "--threads" not in options and "--scaling" not in options:
            self.words += COMMON_OPTIONS
        self.sockets = []
        if tls or attested:
            self.tls_port = self.listen("tls:")
        if tls:
            self.cert, key = server_certificate(self.dir)
            self.words += ["--tls-cert", self.cert, "--tls-key", key]
        if not attested:
            self.port = self.listen("")
            self.set_users(users or [{"user": "default", "uid": "own", **habits}])
            self.words += ["--users", self.users]

    def listen(self, scheme):
        self.sockets.append(socket.create_server(("127.0.0.1", 0)))
        self.words += ["--listen", f"{scheme}fd:{self.sockets[-1].fileno()}"]
        return self.sockets[-1].getsockname()[1]

    def set_users(self, users):
        usual = {"client": self.cluster.yaml, "timeout_ms": PATIENT_MS}
        users = [{key: value for key, value in (usual | u).items() if value is not None} for u in users]
        new = self.dir / "users.new"
        new.touch(0o600)
        new.write_text(json.dumps({"users": users}, default=str))
        new.rename(self.users)

    def start(self):
        (self.dir / "address").unlink(missing_ok=True)
        with open(self.log, "a") as log:
            self.process = subprocess.Popen([str(w) for w in self.words], stderr=log,
                                            pass_fds=[s.fileno() for s in self.sockets])
        until = time.monotonic() + HANG_S
        while not (self.dir / "address").exists():
            if self.process.poll() is not None or time.monotonic() > until:
                self.kill()
                raise AssertionError(f"exit {self.process.returncode}: {self.log.read_text()}")
            time.sleep(0.01)
        return self

    def pause(self):
        """Returns once all its threads have stopped, which they do one by one."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def stop(self):
        """Every test thereby checks that its gateway has not crashed, and leaks nothing."""
        self.process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(HANG_S)
        self.kill()
        assert self.process.returncode == 0, f"exit {self.process.returncode}: {self.log.read_text()}"

    __enter__ = start

    def __exit__(self, *_):
        self.stop()
        for s in self.sockets:
            s.close()

    def connect(self, tls=None):
        s = socket.create_connection(("127.0.0.1", self.tls_port if tls else self.port), HANG_S)
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return Connection(tls.wrap_socket(s, server_hostname="127.0.0.1") if tls else s)


class RingGateway(Gateway):
    """As in an enclave, avocado-hostd has the sockets. It cannot tell Unix users, so the plain port is open."""

    def __init__(self, *args, **more):
        super().__init__(*args, **more)
        shared = ["--arena-dir", self.dir]
        threads = [after for word, after in zip(self.words, self.words[1:]) if word == "--threads"]
        lanes = ["--shards", threads[-1]] if threads else []
        self.words = [BUILD / "avocado-hostd", "--gateway", *lanes, *shared, "--", *self.words, *shared]

    def listen(self, scheme):
        port = free_ports(1)[0]
        self.words += ["--listen", f"{scheme or 'open:'}127.0.0.1:{port}"]
        return port


class GatewayCase(ClusterCase):
    """One cluster for the class, and a gateway with a connection for each test."""

    def setUp(self):
        self.gateway = self.enterContext(Gateway(self.cluster))
        self.redis = self.connect()

    def connect(self, gateway=None, tls=None):
        return self.enterContext((gateway or self.gateway).connect(tls))
