# SPDX-License-Identifier: Apache-2.0
"""Uploads the image and the chart to an OCI registry. Their digests follow from the release's files, so a repeated
upload changes nothing, and a tag that has other contents is never moved."""

import hashlib
import json
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .checks import Refusal, Tag
from .image import digest_of
from .release import run


def digest(data: bytes) -> str:
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


@dataclass(frozen=True)
class Artifact:
    source: str  # as skopeo names it
    repository: str
    version: str
    digest: str

    @property
    def by_digest(self) -> str:
        return f"{self.repository}@{self.digest}"

    @property
    def by_tag(self) -> str:
        return f"{self.repository}:{self.version}"

    def copy_to(self, reference: str) -> None:
        run("skopeo", "copy", "--preserve-digests", "--retry-times=3", self.source, f"docker://{reference}")

    def tagged_digest(self) -> str | None:
        try:
            return digest(run("skopeo", "inspect", "--raw", f"docker://{self.by_tag}").encode())
        except subprocess.CalledProcessError as e:
            if "manifest unknown" in e.stderr:
                return None
            raise

    def push(self) -> None:
        """Uploads it without a tag, and checks that the tag is free. The upload comes first because a registry may
        answer "denied" for a repository that does not exist yet."""
        self.copy_to(self.by_digest)
        if (found := self.tagged_digest()) not in (None, self.digest):
            raise Refusal(f"{self.by_tag} already exists with other contents ({found}); release a new version")

    def set_tag(self) -> None:
        if self.tagged_digest() != self.digest:  # A registry with immutable tags refuses a second write.
            self.copy_to(self.by_tag)


def image(folder: Path, tag: Tag, registry: str) -> Artifact:
    archive = tag.file(folder, "-image.tar")
    return Artifact(f"oci-archive:{archive}", f"{registry}/avocado", tag.version, digest_of(archive))


def chart(folder: Path, tag: Tag, registry: str, work: Path) -> Artifact:
    """`helm push` would write a time into the manifest, and cannot upload without setting the tag."""
    layout = work / "chart"
    layout.mkdir()

    def blob(kind: str, data: bytes) -> dict[str, Any]:
        (layout / digest(data).removeprefix("sha256:")).write_bytes(data)
        return {"mediaType": f"application/vnd.cncf.helm.{kind}", "digest": digest(data), "size": len(data)}

    config = {"apiVersion": "v2", "name": "avocado", "version": tag.version, "appVersion": tag.version}
    manifest = json.dumps({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": blob("config.v1+json", json.dumps(config).encode()),
        "layers": [blob("chart.content.v1.tar+gzip", tag.file(folder, "-chart.tgz").read_bytes())],
    }).encode()
    (layout / "manifest.json").write_bytes(manifest)
    return Artifact(f"dir:{layout}", f"{registry}/charts/avocado", tag.version, digest(manifest))
