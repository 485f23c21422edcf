# SPDX-License-Identifier: Apache-2.0
"""Mocks of a bucket with versions in Azure's Blob Storage and in Google's XML API. They refuse every request, parameter and
vendor's header that they do not know, and list one item on a page."""

import base64
import email.utils
import hashlib
import http.server
import re
import socketserver
import ssl
import threading
from dataclasses import dataclass
from urllib.parse import parse_qsl, unquote
from xml.etree import ElementTree

from clouds import ACCESS_TOKEN

VENDOR_HEADERS = {"azure": {"x-ms-version", "x-ms-blob-type"}, "google": {"x-goog-interop-list-objects-format"}}


class Refusal(Exception):
    """Has the status and the error's code."""


def require(condition, status, code):
    if not condition:
        raise Refusal(status, code)


def xml(**elements):
    return "".join(f"<{name.replace('_', '-')}>{text}</{name.replace('_', '-')}>" for name, text in elements.items() if text is not None)


@dataclass
class Version:
    key: str
    id: str
    data: bytes
    is_current: bool = True


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        path, _, query = self.path.partition("?")
        self.bucket, _, self.key = unquote(path[1:]).partition("/")
        self.query = dict(parse_qsl(query, keep_blank_values=True))
        try:
            with self.server.lock:
                status, body, headers = self.server.answer(self)
        except Refusal as refusal:
            status, body, headers = refusal.args[0], xml(Error=xml(Code=refusal.args[1])), {}
        self.send_response(status)
        for name, value in {"Content-Length": len(body), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body.encode() if isinstance(body, str) else body)

    do_PUT = do_POST = do_HEAD = do_DELETE = do_GET

    def log_message(self, *_):
        pass


class Bucket(socketserver.ThreadingTCPServer):
    """Serves the bucket or container `name` at `url`."""

    daemon_threads = True

    def __init__(self, cloud, host="127.0.0.1", name="backups", certificate=None):
        """With the files of a certificate and its key, it speaks TLS."""
        super().__init__((host, 0), Handler)
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*certificate)
            self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.cloud, self.name, self.token = cloud, name, ACCESS_TOKEN
        self.url = f"{'https' if certificate else 'http'}://{host}:{self.server_address[1]}"
        self.versions, self.parts, self.lock = [], {}, threading.Lock()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def objects(self):
        return {v.key: v.data for v in self.versions if v.is_current}

    def hide(self, key):
        for version in self.versions:
            version.is_current &= version.key != key

    def store(self, key, data):
        self.hide(key)
        number = len(self.versions) + 1
        self.versions.append(Version(key, f"2030-01-01T00:00:00.{number:07}Z" if self.cloud == "azure" else str(number), data))
        return {"ETag": f'"{number}"'}

    def find(self, key, version=None):
        found = [v for v in self.versions if v.key == key and (v.id == version if version else v.is_current)]
        require(found, 404, "BlobNotFound" if self.cloud == "azure" else "NoSuchKey")
        return found[0]

    def read(self, r, version):
        found = self.find(r.key, version)
        headers = {"ETag": f'"{found.id}"'}
        if "Range" not in r.headers:
            return 200, found.data, headers
        first, last = re.fullmatch(r"bytes=(\d+)-(\d*)", r.headers["Range"]).groups()
        data = found.data[int(first):int(last) + 1 if last else None]
        require(data, 416, "InvalidRange")
        return 206, data, headers | {"Content-Range": f"bytes {first}-{int(first) + len(data) - 1}/{len(found.data)}"}

    def page(self, r, marker_name, with_versions):
        """Returns the items, and the next page's marker or None."""
        found = [v for v in self.versions if v.key.startswith(r.query["prefix"]) and (with_versions or v.is_current)]
        at = int(r.query.get(marker_name, "0").removeprefix("+/="))
        return sorted(found, key=lambda v: v.key)[at:at + 1], f"+/={at + 1}" if at + 1 < len(found) else None

    def answer(self, r):
        require(r.headers["Authorization"] == f"Bearer {self.token}", 401, "AuthenticationRequired")
        require(email.utils.parsedate(r.headers["Date"]), 400, "MissingRequiredHeader")
        require({h.lower() for h in r.headers if h.lower().startswith("x-")} <= VENDOR_HEADERS[self.cloud], 400, "UnsupportedHeader")
        require(r.bucket == self.name, 404, "ContainerNotFound" if self.cloud == "azure" else "NoSuchBucket")
        require(r.command[0] != "P" or "Content-Length" in r.headers, 411, "MissingContentLength")
        require(r.command != "PUT" or r.headers["Content-MD5"] == base64.b64encode(hashlib.md5(r.body).digest()).decode(), 400, "BadDigest")
        return getattr(self, self.cloud)(r)

    def azure(self, r):
        require(r.headers.get("x-ms-version", "") >= "2019-12-12", 400, "InvalidHeaderValue")
        require((r.headers["x-ms-blob-type"] == "BlockBlob") == (r.command == "PUT" and not r.query), 400, "InvalidBlobType")
        match r.command, r.query.get("comp"), *sorted(r.query.keys() - {"comp", "marker", "include"}):
            case "PUT", None:
                return 201, "", self.store(r.key, r.body)
            case "PUT", "block", "blockid":
                self.parts[r.key, base64.b64decode(r.query["blockid"], validate=True)] = r.body
                return 201, "", {}
            case "PUT", "blocklist":
                ids = [base64.b64decode(e.text) for e in ElementTree.fromstring(r.body).findall("Latest")]
                require(len(set(map(len, ids))) == 1, 400, "InvalidBlockList")
                return 201, "", self.store(r.key, b"".join(self.parts[r.key, block] for block in ids))
            case ("GET" | "HEAD", None) | ("GET", None, "versionid"):
                return self.read(r, r.query.get("versionid"))
            case "DELETE", None:
                self.find(r.key).is_current = False
                return 202, "", {}
            case "GET", "list", "prefix", "restype" if r.query["restype"] == "container":
                items, marker = self.page(r, "marker", r.query.get("include") == "versions")
                blobs = "".join(xml(Blob=xml(Name=v.key, VersionId=v.id, IsCurrentVersion="true" if v.is_current else None,
                                             Properties=xml(Content_Length=len(v.data)))) for v in items)
                return 200, xml(EnumerationResults=xml(Blobs=blobs) + (xml(NextMarker=marker) or "<NextMarker />")), {}
        raise Refusal(400, "UnsupportedQueryParameter")

    def google(self, r):
        match r.command, *sorted(r.query.keys() - {"continuation-token", "key-marker", "version-id-marker"}):
            case ["PUT"]:
                return 200, "", self.store(r.key, r.body)
            case "POST", "uploads":
                return 200, xml(InitiateMultipartUploadResult=xml(UploadId=r.key)), {}
            case "PUT", "partNumber", "uploadId":
                etag = f'"{hashlib.md5(r.body).hexdigest()}"'
                self.parts[r.query["uploadId"], r.query["partNumber"], etag] = r.body
                return 200, "", {"ETag": etag}
            case "POST", "uploadId":
                parts = [self.parts[r.query["uploadId"], p.findtext("PartNumber"), p.findtext("ETag")] for p in ElementTree.fromstring(r.body)]
                return 200, xml(CompleteMultipartUploadResult=""), self.store(r.key, b"".join(parts))
            case ["GET" | "HEAD"] | ["GET", "generation"]:
                return self.read(r, r.query.get("generation"))
            case ["DELETE"]:
                self.find(r.key).is_current = False
                return 204, "", {}
            case "GET", "list-type", "prefix":
                items, marker = self.page(r, "continuation-token", False)
                listed = "".join(xml(Contents=xml(Key=v.key, Size=len(v.data))) for v in items)
                return 200, xml(ListBucketResult=xml(NextContinuationToken=marker, IsTruncated="true" if marker else "false") + listed), {}
            case "GET", "prefix", "versions" if r.headers["x-goog-interop-list-objects-format"] == "enabled":
                items, marker = self.page(r, "key-marker", True)
                listed = "".join(xml(Version=xml(Key=v.key, VersionId=v.id, IsLatest=str(v.is_current).lower(), Size=len(v.data))) for v in items)
                return 200, xml(ListVersionsResult=xml(NextKeyMarker=marker, IsTruncated="true" if marker else "false") + listed), {}
        raise Refusal(400, "InvalidArgument")
