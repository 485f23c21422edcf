# SPDX-License-Identifier: Apache-2.0
"""The Helm chart and the plain manifests. They get the image's public name here, before the checksums are made."""

import gzip
import shutil

from . import image
from .release import LOCAL_REGISTRY, Release

# This annotation of Chart.yaml has the published image, with its digest. As a value the digest would survive
# `helm upgrade --reuse-values`, and the next release's chart would keep running this image.
IMAGE_ANNOTATION = "avocado/image"


def build(r: Release) -> None:
    folder = r.work / "manifests"
    shutil.copytree(r.source / "packaging/kubernetes", folder / "kubernetes")
    chart = shutil.copytree(r.source / "packaging/helm", r.work / "chart")
    repository = f"{r.registry}/avocado"
    for file in *folder.rglob("*.yaml"), chart / "avocado/values.yaml":
        text = file.read_text().replace("newTag: VERSION", f"newTag: {r.version}")
        file.write_text(text.replace(f"{LOCAL_REGISTRY}/avocado", repository))
    if r.registry != LOCAL_REGISTRY:
        digest = image.digest_of(r.file("-image.tar"))
        with open(chart / "avocado/Chart.yaml", "a") as f:
            f.write(f"annotations:\n  {IMAGE_ANNOTATION}: {repository}:{r.version}@{digest}\n")
    r.pack(folder, r.file("-kubernetes.tar"))
    r.pack(chart, r.work / "chart.tar")
    r.file("-chart.tgz").write_bytes(gzip.compress((r.work / "chart.tar").read_bytes(), mtime=0))
