# SPDX-License-Identifier: Apache-2.0
"""Where the tests publish: a real registry on loopback, and a mock of GitHub's releases for the real `gh`."""

import contextlib
import json
import socket
import socketserver
import subprocess
import threading
from http.server import BaseHTTPRequestHandler
from urllib.parse import parse_qs, urlsplit

from local.programs import wait_for

TOKEN, TOKEN_BCRYPT = "token", "$2b$04$YYbKIHuSBFnYM0h6fvhfWeM1/.UsLAgXKgbuLJpHR8Wu5Ei4Hl8/q"
HOST = "github.localhost"
RELEASES = "/repos/Acme/avocado/releases"


@contextlib.contextmanager
def registry(folder, port):
    """It requires TLS and a login, like a public one. Yields its certificate."""
    def is_listening():
        with socket.socket() as s:
            return s.connect_ex(("127.0.0.1", port)) == 0

    subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=registry "
                   "-addext subjectAltName=IP:127.0.0.1 -keyout tls.key -out tls.crt".split(),
                   cwd=folder, check=True, capture_output=True)
    (folder / "htpasswd").write_text(f"workflow:{TOKEN_BCRYPT}\n")
    (folder / "registry.yml").write_text(json.dumps({
        "version": "0.1", "storage": {"filesystem": {"rootdirectory": str(folder / "storage")}},
        "auth": {"htpasswd": {"realm": "test", "path": "htpasswd"}},
        "http": {"addr": f"127.0.0.1:{port}", "tls": {"certificate": "tls.crt", "key": "tls.key"}}}))
    with open(folder / "registry.log", "w") as log, subprocess.Popen(
            ["docker-registry", "serve", "registry.yml"], cwd=folder, stdout=log, stderr=log) as process:
        try:
            wait_for("the registry listens", is_listening, 120)
            yield folder / "tls.crt"
        finally:
            process.kill()


class Handler(BaseHTTPRequestHandler):
    def serve(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with self.server.lock:
            status, answer = self.server.answer(self.command, urlsplit(self.path), body)
        data = answer if isinstance(answer, bytes) else json.dumps(answer).encode()
        self.send_response_only(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(data)))
        with contextlib.suppress(ConnectionError):  # gh sends two lookups, and cancels the slower one.
            self.end_headers()
            self.wfile.write(data)

    do_GET = do_POST = do_PATCH = do_DELETE = serve


class GitHub(socketserver.ThreadingUnixStreamServer):
    """One repository with at most one release. With GH_CONFIG_DIR=folder, gh sends all requests here."""

    request_queue_size = 64

    def __init__(self, folder):
        super().__init__(str(folder / "socket"), Handler)
        (folder / "config.yml").write_text(f'version: "1"\nhttp_unix_socket: {folder}/socket\n')
        self.lock = threading.Lock()
        self.release, self.assets, self.refused_upload = None, {}, None
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def server_close(self):
        self.shutdown()
        super().server_close()

    def describe(self):
        url = f"http://api.{HOST}{RELEASES}"
        return self.release | {"id": 1, "url": f"{url}/1", "upload_url": f"{url}/1/assets{{?name,label}}",
                               "assets": [{"name": name, "url": f"{url}/assets/{name}"} for name in self.assets]}

    def answer(self, method, url, body):
        match method, url.path.removeprefix(RELEASES).split("/")[1:]:
            case "POST", ["graphql"] if b"RepositoryFindRef" in body:
                return 200, {"data": {"repository": {"ref": {"id": "1"}}}}
            case "POST", ["graphql"]:
                found = self.release and {"databaseId": 1, "isDraft": self.release["draft"]}
                return 200, {"data": {"repository": {"release": found}}}
            case "POST", [] if self.release is None:
                self.release = json.loads(body)
                return 201, self.describe()
            case "GET", ["tags", _] if self.release and not self.release["draft"]:
                return 200, self.describe()
            case "GET" | "PATCH", ["1"]:
                self.release |= json.loads(body or "{}")
                return 200, self.describe()
            case "POST", ["1", "assets"]:
                [name] = parse_qs(url.query)["name"]
                if name in self.assets or name == self.refused_upload:
                    return 422, {"message": "Validation Failed"}
                self.assets[name] = body
                return 201, {"name": name}
            case "GET", ["assets", name]:
                return 200, self.assets[name]
            case "DELETE", ["assets", name]:
                del self.assets[name]
                return 204, b""
        return 404, {"message": "Not Found"}
