# SPDX-License-Identifier: Apache-2.0
"""Mocks of what a guest meets in a cloud: the metadata services of AWS, Azure and Google, Azure's WireServer, and DHCP.
Each refuses what its vendor's documentation says that the real one refuses."""

import base64
import http.server
import json
import secrets
import socket
import struct
import threading
from xml.etree import ElementTree

CONTAINER, INSTANCE = "7b324f53-0000-43bc-b919-1775d6077608", "fbb84507-0000-4f4e-bd78-a2edaa9d059b._node"
GOAL_STATE = f"""<?xml version="1.0" encoding="utf-8"?>\r
<GoalState>\r
  <Version>2012-11-30</Version>\r
  <Incarnation>3</Incarnation>\r
  <Container>\r
    <ContainerId>{CONTAINER}</ContainerId>\r
    <RoleInstanceList><RoleInstance>\r
        <InstanceId>{INSTANCE}</InstanceId>\r
    </RoleInstance></RoleInstanceList>\r
  </Container>\r
</GoalState>""".encode()
# What the identity of a machine gets, and cloud/buckets.py accepts.
ACCESS_TOKEN = "mock." + secrets.token_urlsafe(1200)


class Instance:
    """What a cloud knows of one machine. `first` are answers that come before the right ones."""

    def __init__(self, cloud, user_data=None, first=()):
        self.cloud, self.user_data, self.first = cloud, user_data, list(first)
        self.token, self.is_ready, self.asked = secrets.token_urlsafe(40) + "==", False, []
        self.access_token = ACCESS_TOKEN  # None: the machine has no identity.
        self.client_id = None  # If it is set, the machine has several identities, and a request must name this one.
        self.role_keys = {"AccessKeyId": "MOCK", "SecretAccessKey": "se/cr+et", "Token": "session=="}

    def answer(self, method, path, headers, body):
        self.asked.append(path)
        return self.first.pop(0) if self.first else getattr(self, self.cloud)((method, path), headers, body)

    def data(self):
        return (404, b"not found") if self.user_data is None else (200, self.user_data)

    def credentials(self):
        answer = {"access_token": self.access_token, "expires_in": 3599, "token_type": "Bearer"}
        return (404, b"") if self.access_token is None else (200, json.dumps(answer, separators=(",", ":")).encode())

    def aws(self, request, headers, _body):
        """With IMDSv2 required."""
        if request == ("PUT", "/latest/api/token"):
            is_good = 1 <= int(headers.get("X-aws-ec2-metadata-token-ttl-seconds", 0)) <= 21600
            return (200, self.token.encode()) if is_good else (400, b"")
        if headers["X-aws-ec2-metadata-token"] != self.token:
            return 401, b""
        role = {"/latest/meta-data/placement/region": "us-east-2", "/latest/meta-data/iam/security-credentials/": "avocado",
                "/latest/meta-data/iam/security-credentials/avocado": json.dumps(self.role_keys, indent=2, separators=(",", " : "))}
        if request[1] in role:
            return 200, role[request[1]].encode()
        return self.data() if request == ("GET", "/latest/user-data") else (404, b"")

    def google(self, request, headers, _body):
        if headers["Metadata-Flavor"] != "Google":
            return 403, b""
        if request == ("GET", "/computeMetadata/v1/instance/service-accounts/default/token"):
            return self.credentials()
        return self.data() if request == ("GET", "/computeMetadata/v1/instance/attributes/user-data") else (404, b"")

    def azure(self, request, headers, body):
        if request == ("GET", "/metadata/instance/compute/userData?api-version=2021-01-01&format=text"):
            return (200, base64.b64encode(self.user_data or b"")) if headers["Metadata"] == "true" else (400, b"")
        path, _, client_id = request[1].partition("&client_id=")
        if path == "/metadata/identity/oauth2/token?api-version=2018-02-01&resource=https%3A%2F%2Fstorage.azure.com%2F":
            return self.credentials() if headers["Metadata"] == "true" and self.client_id in (None, client_id) else (400, b"")
        if headers["x-ms-version"] != "2012-11-30":
            return 400, b""
        if request == ("GET", "/machine?comp=goalstate"):
            return 200, GOAL_STATE
        if request == ("POST", "/machine?comp=health") and headers["x-ms-agent-name"]:
            role = "Container/RoleInstanceList/Role"
            fields = ("GoalStateIncarnation", "Container/ContainerId", f"{role}/InstanceId", f"{role}/Health/State")
            self.is_ready = list(map(ElementTree.fromstring(body).findtext, fields)) == ["3", CONTAINER, INSTANCE, "Ready"]
            return (200 if self.is_ready else 400), b""
        return 404, b""


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, answer = self.server.instances[self.client_address[0]].answer(self.command, self.path, self.headers, body)
        self.send_response(status)
        self.send_header("Content-Length", str(len(answer)))
        if status == 302:
            self.send_header("Location", "/elsewhere")
        self.end_headers()
        try:
            self.wfile.write(answer)
        except ConnectionError:
            pass  # a guest stops reading what is too long

    do_PUT = do_POST = do_GET

    def log_message(self, *_):
        pass


class Metadata(http.server.ThreadingHTTPServer):
    """`instances` maps the address of each machine to its Instance."""

    def __init__(self, address, instances):
        super().__init__(address, Handler)
        self.instances = instances
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def server_bind(self):
        """Without the name lookup of the base class."""
        self.socket.bind(self.server_address)
        self.server_address = self.socket.getsockname()

    def close(self):
        self.shutdown()
        self.server_close()


class Dhcp:
    """`leases` maps a MAC to an address and the options that go with it."""

    def __init__(self, device, address, leases):
        self.address, self.leases, self.is_open = address, leases, True
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, device.encode())
        self.socket.bind(("", 67))
        self.socket.settimeout(0.2)
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.thread.start()

    def serve(self):
        while self.is_open:
            try:
                asked = self.socket.recv(2048)
            except TimeoutError:
                continue
            address, options = self.leases[asked[28:34].hex(":")]
            is_discover = asked[240:243] == b"\x35\x01\x01"
            options = {53: b"\2" if is_discover else b"\5", 54: socket.inet_aton(self.address),
                       51: struct.pack("!I", 86400), **options}
            packed = b"".join(bytes((code, len(value))) + value for code, value in options.items())
            self.socket.sendto(b"\2" + asked[1:16] + socket.inet_aton(address) + asked[20:240] + packed + b"\xff",
                               ("255.255.255.255", 68))

    def close(self):
        self.is_open = False
        self.thread.join()
        self.socket.close()
