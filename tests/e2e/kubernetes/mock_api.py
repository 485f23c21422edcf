# SPDX-License-Identifier: Apache-2.0
"""As much of the Kubernetes API as the chart's pods need to keep their Secrets, on loopback."""

import base64
import http.server
import json
import os
import ssl
import subprocess
import threading

from cluster import BUILD

ACCOUNT = "secrets/kubernetes.io/serviceaccount"
WORKLOAD = {"metadata": {"generation": 1, "annotations": {"avocado/values": "1", "deployment.kubernetes.io/revision": "1"}},
            "spec": {"replicas": 3, "template": {"spec": {"containers": [{"image": "avocado"}]}}},
            "status": {"observedGeneration": 1}}
CONTROLLER = {"metadata": {"name": "controller", "ownerReferences": [{"kind": "ReplicaSet", "name": "controller"}]}}


class MockApi(http.server.ThreadingHTTPServer):
    """Every Secret and ConfigMap exists, and is empty at first. The controller is the only pod."""

    def __init__(self, folder):
        super().__init__(("127.0.0.1", 0), Request)
        self.run, self.objects, self.lock = folder / "run", {}, threading.Lock()
        account = self.run / ACCOUNT
        account.mkdir(parents=True)
        subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out ca.crt "
                       "-subj /CN=mock -addext subjectAltName=IP:127.0.0.1".split(), cwd=account, capture_output=True, check=True)
        for name in "namespace", "token":
            (account / name).write_text("test")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(account / "ca.crt", account / "key")
        self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_):
        """Tests kill their pods in the middle of a request."""

    def start_pod(self, home, *words):
        """Runs `avocado kubernetes` with this API's service account, in a mount namespace of its own."""
        home.mkdir(exist_ok=True)
        with open(home / "pod.log", "a") as log:
            return subprocess.Popen(
                ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /var/run && exec "$@"', self.run, BUILD / "avocado",
                 "kubernetes", *words, "--name=avocado"], cwd=home, stdout=log, stderr=log,
                env={**os.environ, "KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(self.server_port),
                     "POD": "controller", "PATH": f"{BUILD}:{os.environ['PATH']}"})

    def data(self, name):
        with self.lock:
            return dict(self.objects.get(name, {}).get("data", {}))

    def secret(self, name, key):
        return base64.b64decode(self.data(name).get(key, "")).decode()

    def fill(self, name, data):
        with self.lock:
            self.answer("secrets", name, {"data": {k: base64.b64encode(v.encode()).decode() for k, v in data.items()}})

    def erase(self, name, key=None):
        with self.lock:
            found = self.objects[name]
            found["data"] = {k: v for k, v in found["data"].items() if key not in (None, k)}
            found["metadata"]["resourceVersion"] += "0"

    def answer(self, kind, name, patch):
        if kind == "pods":
            return 200, {"items": [CONTROLLER]}
        if kind not in ("secrets", "configmaps"):
            return 200, WORKLOAD | {"metadata": WORKLOAD["metadata"] | {"name": name}}
        found = self.objects.setdefault(name, {"metadata": {"name": name, "resourceVersion": "1"}, "data": {}})
        version = found["metadata"]["resourceVersion"]
        if patch.get("metadata", {}).get("resourceVersion", version) != version:
            return 409, {"message": "the object has been modified"}
        if patch:
            found["data"] |= patch["data"]
            found["metadata"]["resourceVersion"] = str(int(version) + 1)
        return 200, found


class Request(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def serve(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        kind, _, name = self.path.split("?")[0].split("/namespaces/test/")[1].partition("/")
        with self.server.lock:
            status, found = self.server.answer(kind, name, json.loads(body or "{}"))
            text = json.dumps(found).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_PATCH = serve
