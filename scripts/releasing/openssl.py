# SPDX-License-Identifier: Apache-2.0
"""OpenSSL 3.5 for the container image, the enclaves and the guest images, which gives them the post-quantum key exchange.

Releases are built on Debian 12, whose OpenSSL is 3.0. Debian 13's binaries need a newer C library, so its source is
compiled here. The programs are linked against 3.0, and run unchanged with either version.
"""

import contextlib
import os
import re
import shutil
from collections.abc import Iterator

from .release import Release, run

LIBRARIES = ["libcrypto.so.3", "libssl.so.3"]
REPLACED_PACKAGE = "libssl3"
# The paths are Debian's, so that its certificates and engines are found.
OPTIONS = ["--prefix=/usr", "--openssldir=/usr/lib/ssl", "--libdir=lib/x86_64-linux-gnu", "shared", "no-apps", "no-docs",
           "no-tests", "no-ssl3", "enable-ec_nistp_64_gcc_128", "-fstack-protector-strong", "-D_FORTIFY_SOURCE=2",
           "-Wl,-z,relro,-z,now"]


def version(r: Release) -> str:
    assert r.openssl is not None
    return re.findall(r"^Version: (\S+)$", r.openssl.read_text(), re.M)[0]


def build(r: Release) -> None:
    assert r.openssl is not None
    source = r.work / "openssl-source"
    run("dpkg-source", "--no-copy", "--extract", r.openssl.absolute(), source)
    run("perl", "Configure", "linux-x86_64", *OPTIONS, cwd=source)
    run("make", f"-j{os.cpu_count()}", "build_libs", cwd=source)
    r.openssl_folder.mkdir()
    for name in LIBRARIES:
        run("strip", "--strip-unneeded", "-o", r.openssl_folder / name, source / name)
    shutil.copy(source / "debian/copyright", r.openssl_folder)


@contextlib.contextmanager
def in_use(r: Release) -> Iterator[None]:
    """The steps that copy libraries ask the loader for them, so they take this OpenSSL while this is active."""
    if r.openssl is None:
        yield
        return
    os.environ["LD_LIBRARY_PATH"] = str(r.openssl_folder)
    try:
        yield
    finally:
        del os.environ["LD_LIBRARY_PATH"]


def package_status(r: Release) -> str:
    """What scanners for vulnerabilities read in place of the installed package's status."""
    return (f"Package: {REPLACED_PACKAGE}\nStatus: install ok installed\nArchitecture: amd64\nSource: openssl\n"
            f"Version: {version(r)}\nDescription: OpenSSL, compiled from the source package of Debian 13\n")
