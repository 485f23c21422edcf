# SPDX-License-Identifier: Apache-2.0
"""The compiler of a release. Each build installs the one that its commit pins, because measurements depend on it."""

import os
import shutil
import subprocess
import sys

from .release import Release

# scripts/release clears the environment, but micromamba needs the user's PATH and settings.
USER_ENVIRONMENT = dict(os.environ)


def install(r: Release) -> None:
    subprocess.run([r.source / "scripts/gcc", "install", r.compiler], env=USER_ENVIRONMENT, check=True,
                   capture_output=True, text=True)
    os.environ["PATH"] = f"{r.compiler}/bin:{os.environ['PATH']}"


def remove(r: Release) -> None:
    """Ends the build unless all that was compiled loads without the compiler's folder, and does not name it.

    The later steps make the wheel, the images and the enclaves from these files and from the libraries that they load.
    """
    shutil.rmtree(r.compiler)
    os.environ["PATH"] = os.environ["PATH"].removeprefix(f"{r.compiler}/bin:")
    for file in [*r.installed.rglob("*"), *r.openssl_folder.glob("*")]:
        if file.is_symlink() or not file.is_file():
            continue
        content = file.read_bytes()
        if bytes(r.compiler) in content:
            sys.exit(f"release: {file.name} names the compiler's folder, perhaps as its RPATH")
        if content.startswith(b"\x7fELF"):
            # Its own folder comes first, because our libssl needs our libcrypto.
            loaded = subprocess.run(["ldd", file], env=os.environ | {"LD_LIBRARY_PATH": str(file.parent)},
                                    stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
            if loaded.returncode != 0 or "not found" in loaded.stdout:
                sys.exit(f"{loaded.stdout}release: {file.name} cannot be loaded without the compiler's libraries")
