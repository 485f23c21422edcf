# SPDX-License-Identifier: Apache-2.0
"""A release while it is made, and what its programs need from Debian."""

import configparser
import hashlib
import re
import subprocess
import tarfile
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

LOCAL_REGISTRY = "localhost"
# The programs load this only to fetch collateral, so the linker does not know of it.
LIBCURL = Path("/usr/lib/x86_64-linux-gnu/libcurl.so.4")
# `kubectl cp` needs tar, and the others are for keys and backups. With their Debian packages.
IMAGE_TOOLS = {Path("/bin/tar"): "tar", Path("/bin/ls"): "coreutils", Path("/bin/rm"): "coreutils"}
# The Debian packages whose code is copied into programs, and what the linker's map then has. xxhash is only a header.
# debian/rules installs their licences.
STATIC_PACKAGES = {"libipsec-mb-dev": "/libIPSec_MB.a(", "liblua5.1-0-dev": "/liblua5.1.a(",
                   "libstemmer-dev": "/libstemmer.a(", "libutf8proc-dev": "/libutf8proc.a(",
                   "libxxhash-dev": "/resp_digest.c.o"}
YYJSON = "yyjson"  # The gateway contains it too, but it is no installed package.


class MissingInput(Exception):
    """A step cannot run, but the later steps can do without its result. The text says what to do."""


def run(*words: str | Path, cwd: Path | None = None) -> str:
    return subprocess.run(words, cwd=cwd, check=True, capture_output=True, text=True).stdout


def sha256(file: Path) -> str:
    return hashlib.sha256(file.read_bytes()).hexdigest()


def read_member(archive: Path, name: str) -> str:
    with tarfile.open(archive) as tar:
        member = tar.extractfile(name)
        assert member is not None
        return member.read().decode()


def is_script(file: Path) -> bool:
    with open(file, "rb") as f:
        return f.read(2) == b"#!"


def libraries_of(files: Iterable[Path]) -> set[Path]:
    listings = "".join(run("ldd", file) for file in files if not is_script(file))
    return {Path(path) for path in re.findall(r"\s(/\S+) \(0x", listings)}


def packages_of(libraries: Iterable[Path]) -> list[str]:
    # dpkg may know a file under /lib or under /usr/lib.
    patterns = ["*" + str(file.resolve()).removeprefix("/usr") for file in libraries]
    if not patterns:
        return []
    return sorted(set(re.findall(r"^([\w.+-]+):amd64: ", run("dpkg-query", "--search", *patterns), re.M)))


@dataclass
class Wrap:
    """A library that Meson downloads, and builds with our code."""
    version: str
    url: str
    sha256: str
    licence: Path


@dataclass
class Release:
    version: str
    commit: str
    time: int
    work: Path
    registry: str
    kernel: Path | None = None  # The package for the guest images.
    openssl: Path | None = None  # The .dsc file of the OpenSSL for all images and enclaves.
    local_sources: Path | None = None  # A folder with source packages, which then need not be downloaded.

    @property
    def compiler(self) -> Path:
        return self.work / "gcc"

    @property
    def openssl_folder(self) -> Path:
        return self.work / "openssl"

    @property
    def source(self) -> Path:
        return self.work / f"avocado-{self.version}"

    @property
    def installed(self) -> Path:
        """The files of all packages."""
        return self.work / "installed"

    @property
    def out(self) -> Path:
        return self.work / "out"

    def file(self, ending: str) -> Path:
        return self.out / f"avocado-{self.version}{ending}"

    def image_libraries(self) -> set[Path]:
        return libraries_of([*self.installed.glob("usr/bin/*"), LIBCURL, *IMAGE_TOOLS]) | {LIBCURL}

    def image_packages(self) -> list[str]:
        return [*packages_of(self.image_libraries()), *sorted(set(IMAGE_TOOLS.values())), *STATIC_PACKAGES, "ca-certificates"]

    def static_packages_of(self, file: Path) -> list[str]:
        """The packages whose code an installed program or library contains, by the linker's map."""
        link_map = self.source / "build-debian" / f"{file.name.partition('.so')[0]}.map"
        text = link_map.read_text() if link_map.exists() else ""
        return [package for package, trace in (STATIC_PACKAGES | {YYJSON: "/libyyjson.a"}).items() if trace in text]

    def yyjson(self) -> Wrap:
        wrap = configparser.ConfigParser()
        wrap.read_string((self.source / "subprojects/yyjson.wrap").read_text())
        said = wrap["wrap-file"]
        return Wrap(said["source_filename"].removeprefix("yyjson_").partition(".orig")[0], said["source_url"],
                    said["source_hash"], self.source / "subprojects" / said["directory"] / "LICENSE")

    def pack(self, folder: Path, archive: Path, owner: int = 0) -> None:
        """Appends a folder's contents to a tar file, without a trace of when or by whom they were made."""
        run("tar", "--append", "--file", archive, "--format=gnu", "--sort=name", f"--mtime=@{self.time}",
            f"--owner={owner}", f"--group={owner}", "--numeric-owner", *sorted(p.name for p in folder.iterdir()),
            cwd=folder)


def checksums(r: Release) -> None:
    # The .buildinfo says when and with what this very build was made, so it differs by design.
    files = sorted(f for f in r.out.iterdir() if f.suffix != ".buildinfo")
    (r.out / "SHA256SUMS").write_text("".join(f"{sha256(f)}  {f.name}\n" for f in files))
