# SPDX-License-Identifier: Apache-2.0
"""MinIO on loopback, with its STS and key management, behind a proxy that can fail on demand."""

import base64
import contextlib
import copy
import hashlib
import hmac
import http.client
import http.server
import json
import re
import subprocess
import tempfile
import threading
import time
import urllib.parse
from pathlib import Path
from typing import Any, Callable

import conda
from cluster import HANG_S, free_ports
from local.programs import wait_for

USER, SECRET, KMS_KEY, AUDIENCE = "test", "a/secret+key", "company", "avocado"


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


# MinIO derives the name of a provider's role from its client id.
ROLE = "arn:minio:iam:::role/" + base64url(hashlib.sha1(AUDIENCE.encode()).digest())


class Request(http.server.BaseHTTPRequestHandler):
    """Goes to MinIO unless the server's `rule` answers it, and returns something true."""

    protocol_version = "HTTP/1.1"
    server: "Minio"

    def log_message(self, *_: Any) -> None:
        pass

    def reply(self, status: int, body: bytes, headers: dict[str, str] | None = None) -> bool:
        self.send_response_only(status)
        for name, value in ({"Content-Length": str(len(body))} | (headers or {})).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else body)
        return True

    def refuse(self, status: int, code: str, message: str) -> bool:
        return self.reply(status, f"<Error><Code>{code}</Code><Message>{message}</Message></Error>".encode())

    def forward(self) -> tuple[int, bytes, dict[str, str]]:
        return self.server.send(self.command, self.path, self.body, {k: v for k, v in self.headers.items() if k != "Expect"})

    def serve(self) -> None:
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path.startswith("/openid/"):
            self.reply(200, json.dumps(self.server.provider()).encode())
            return
        self.server.requests.append(copy.copy(self))
        if not self.server.rule(self):
            self.reply(*self.forward())

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve


class Minio(http.server.ThreadingHTTPServer):
    """The proxy, which is also the identity provider that MinIO trusts."""

    def __init__(self) -> None:
        self.program = conda.programs("minio-server=2025") / "minio"
        super().__init__(("127.0.0.1", 0), Request)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.rule: Callable[[Request], Any] = lambda _: None
        self.requests: list[Request] = []

    def handle_error(self, *_: Any) -> None:
        """Some tests end the client in mid-request."""

    def __enter__(self) -> "Minio":
        self.temporary = tempfile.TemporaryDirectory()
        self.folder = Path(self.temporary.name)
        self.openssl("genrsa", "-out", "provider.key", "2048")
        threading.Thread(target=self.serve_forever, daemon=True).start()
        self.port = free_ports(1)[0]
        self.process = subprocess.Popen(
            [self.program, "server", "--address", f"127.0.0.1:{self.port}", "data"], cwd=self.folder,
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
            env={"HOME": str(self.folder), "MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_CALLHOME_ENABLE": "off", "MINIO_CI_CD": "on",
                 "MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_KMS_SECRET_KEY": f"{KMS_KEY}:{'A' * 43}=",
                 "MINIO_IDENTITY_OPENID_CONFIG_URL": f"{self.url}/openid/", "MINIO_IDENTITY_OPENID_CLIENT_ID": AUDIENCE,
                 "MINIO_IDENTITY_OPENID_ROLE_POLICY": "readwrite"})
        try:
            wait_for("MinIO serves", self.serves, HANG_S)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: Any) -> None:
        self.process.kill()
        self.process.wait()
        self.shutdown()
        self.server_close()
        self.temporary.cleanup()

    def serves(self) -> bool:
        assert self.process.poll() is None, "MinIO has ended"
        with contextlib.suppress(OSError):
            return self.call("GET", "")[0] == 200
        return False

    def openssl(self, *words: str, text: str = "") -> bytes:
        return subprocess.run(["openssl", *words], cwd=self.folder, input=text.encode(), capture_output=True, check=True).stdout

    def provider(self) -> dict[str, Any]:
        modulus = self.openssl("rsa", "-in", "provider.key", "-noout", "-modulus").decode().partition("=")[2]
        return {"issuer": self.url, "jwks_uri": f"{self.url}/openid/keys",
                "keys": [{"kty": "RSA", "alg": "RS256", "kid": "1", "e": "AQAB", "n": base64url(bytes.fromhex(modulus))}]}

    def identity_token(self, audience: str = AUDIENCE) -> str:
        parts = {"alg": "RS256", "kid": "1"}, {"iss": self.url, "sub": "pod", "aud": audience, "exp": int(time.time()) + 3600}
        text = ".".join(base64url(json.dumps(part).encode()) for part in parts)
        return f"{text}.{base64url(self.openssl('dgst', '-sha256', '-sign', 'provider.key', text=text))}"

    def send(self, method: str, path: str, body: bytes, headers: dict[str, str]) -> tuple[int, bytes, dict[str, str]]:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=HANG_S)) as connection:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response.status, response.read(), {k: v for k, v in response.getheaders() if k not in ("Transfer-Encoding", "Connection")}

    def call(self, method: str, path: str, body: bytes = b"", headers: dict[str, str] | None = None) -> tuple[int, bytes, dict[str, str]]:
        """A signed request that bypasses the proxy. Each name in a query needs its "="."""
        now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
        signed = dict(sorted(({"host": f"127.0.0.1:{self.port}", "x-amz-content-sha256": digest, "x-amz-date": now,
                               "content-md5": base64.b64encode(hashlib.md5(body).digest()).decode()} | (headers or {})).items()))
        url, scope = urllib.parse.urlsplit("/" + path), f"{now[:8]}/us-east-1/s3/aws4_request"
        request = "\n".join([method, url.path, url.query, *(f"{k}:{v}" for k, v in signed.items()), "", ";".join(signed), digest])
        key = f"AWS4{SECRET}".encode()
        for text in *scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}":
            key = hmac.digest(key, text.encode(), "sha256")
        return self.send(method, "/" + path, body, signed | {
            "Authorization": f"AWS4-HMAC-SHA256 Credential={USER}/{scope}, SignedHeaders={';'.join(signed)}, Signature={key.hex()}"})

    def create(self, bucket: str, is_locked: bool = False) -> None:
        assert self.call("PUT", bucket, headers={"x-amz-bucket-object-lock-enabled": str(is_locked).lower()})[0] == 200
        assert not is_locked or self.call("PUT", f"{bucket}?object-lock=", (
            b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
            b"<Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>"))[0] == 200

    def names(self, bucket: str, query: str = "list-type=2") -> list[str]:
        return re.findall(r"<Key>(.*?)</Key>", self.call("GET", f"{bucket}?{query}")[1].decode())

    def configure(self, folder: Path, **changes: Any) -> None:
        settings = {"AWS_ENDPOINT_URL": self.url, "AWS_ACCESS_KEY_ID": USER, "AWS_SECRET_ACCESS_KEY": SECRET} | changes
        (folder / "s3.new").write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        (folder / "s3.new").rename(folder / "s3.env")
