# SPDX-License-Identifier: Apache-2.0
"""The container image, as an OCI archive. It needs no daemon, no registry and no base image."""

import hashlib
import json
import shutil
from pathlib import Path
from typing import Any

from . import openssl
from .release import IMAGE_TOOLS, Release, read_member, run

USER = 65532  # As in the Containerfile.
# iconv loads these for files with a byte-order mark, and for those of Excel in Western Europe.
ICONV_FILES = [Path("/usr/lib/x86_64-linux-gnu/gconv", name)
               for name in ("gconv-modules", "UTF-16.so", "UTF-32.so", "CP1252.so")]


def digest_of(archive: Path) -> str:
    """The digest of the image's manifest, by which a registry knows it."""
    return json.loads(read_member(archive, "index.json"))["manifests"][0]["digest"]


def fill(r: Release, root: Path) -> None:
    def place(path: str | Path) -> Path:
        file = root / Path(path).relative_to("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        return file

    shutil.copytree(r.installed / "usr/bin", root / "usr/bin", ignore=shutil.ignore_patterns("*-enclave"))
    shutil.copy(r.source / "LICENSE", place("/usr/share/doc/avocado/LICENSE"))
    shutil.copy(r.yyjson().licence, place("/usr/share/doc/avocado/copyright.yyjson"))
    shutil.copytree("/usr/share/common-licenses", root / "usr/share/common-licenses", symlinks=True)
    for tool in IMAGE_TOOLS:
        shutil.copy(tool, root / "usr/bin")
    for file in *r.image_libraries(), *ICONV_FILES, Path("/etc/os-release"):
        shutil.copy(file, place(file))
    for package in r.image_packages():
        licence = Path("/usr/share/doc", package, "copyright")
        shutil.copy(licence, place(licence))
        # Scanners for vulnerabilities look here in images that have no package manager.
        native = package if package == "ca-certificates" else f"{package}:amd64"
        place(f"/var/lib/dpkg/status.d/{package}").write_text(run("dpkg-query", "--status", native))
    if r.openssl is not None:
        for library in openssl.LIBRARIES:
            shutil.copy(r.openssl_folder / library, next(root.rglob(library)))
        shutil.copy(r.openssl_folder / "copyright", root / "usr/share/doc" / openssl.REPLACED_PACKAGE)
        place(f"/var/lib/dpkg/status.d/{openssl.REPLACED_PACKAGE}").write_text(openssl.package_status(r))
    # These are Debian's CAs, without those that the administrator of this machine has added.
    place("/etc/ssl/certs/ca-certificates.crt").write_bytes(
        b"\n".join(f.read_bytes() for f in sorted(Path("/usr/share/ca-certificates/mozilla").glob("*.crt"))))
    place("/etc/passwd").write_text(f"root:x:0:0::/:/nologin\navocado:x:{USER}:{USER}::/data:/nologin\n")
    place("/etc/group").write_text(f"root:x:0:\navocado:x:{USER}:\n")
    place("/etc/nsswitch.conf").write_text("hosts: files dns\n")
    (root / "tmp").mkdir()
    (root / "tmp").chmod(0o1777)


def add_health_check(layout: Path) -> None:
    """buildah drops HEALTHCHECK from an OCI image, although Docker reads it there. The values are the Containerfile's."""
    def take(descriptor: dict[str, Any]) -> Any:
        blob = layout / "blobs" / descriptor["digest"].replace(":", "/")
        content = json.loads(blob.read_bytes())
        blob.unlink()
        return content

    def put(descriptor: dict[str, Any], content: Any) -> None:
        data = json.dumps(content).encode()
        digest = hashlib.sha256(data).hexdigest()
        (layout / "blobs/sha256" / digest).write_bytes(data)
        descriptor.update(digest=f"sha256:{digest}", size=len(data))

    index = json.loads((layout / "index.json").read_bytes())
    manifest = take(index["manifests"][0])
    config = take(manifest["config"])
    config["config"]["Healthcheck"] = {"Test": ["CMD", "avocado", "ready"], "Interval": 5 * 10**9, "Timeout": 5 * 10**9,
                                       "StartPeriod": 60 * 10**9}
    put(manifest["config"], config)
    put(index["manifests"][0], manifest)
    (layout / "index.json").write_text(json.dumps(index))


def build(r: Release) -> None:
    work = r.work / "image"
    context = shutil.copytree(r.source / "packaging/container", work / "context")
    fill(r, work / "root")
    (work / "volume/data").mkdir(parents=True, mode=0o700)
    r.pack(work / "root", context / "rootfs.tar")
    r.pack(work / "volume", context / "rootfs.tar", USER)
    name = f"localhost/avocado:{r.version}"
    buildah = ["buildah", "--storage-driver=vfs", f"--root={work}/storage", f"--runroot={work}/run"]
    run(*buildah, "build", "--isolation=chroot", "--pull-never", f"--timestamp={r.time}",
        f"--build-arg=VERSION={r.version}", f"--label=org.opencontainers.image.revision={r.commit}",
        f"--tag={name}", context)
    run(*buildah, "push", name, f"oci:{work}/oci:{name}")
    run(*buildah, "rmi", name)  # Without root its files belong to other users, whom only buildah can act for.
    add_health_check(work / "oci")
    r.pack(work / "oci", r.file("-image.tar"))
