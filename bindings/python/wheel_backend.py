# SPDX-License-Identifier: Apache-2.0
"""Builds the wheel (PEP 517): the package, libavocado, and what that needs besides libc and OpenSSL.

$AVOCADO_LIBRARY names a libavocado.so to take instead of building one, or is `system` for a wheel without any.
$AVOCADO_STATIC_LICENSE names the licence file of other code that is linked into that library.
"""

import base64
import hashlib
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import tomllib
import zipfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
# Python loads the system's OpenSSL too, and its security updates must reach us.
FROM_THE_SYSTEM = re.compile(r"lib(c|m|dl|pthread|gcc_s|ssl|crypto|z|zstd)\.so")


class UnsupportedOperation(Exception):
    """PEP 517 gives it this name."""


def build_library(folder: Path) -> Path:
    # pip hides the system's modules from what it starts, and meson is one of them.
    env = {name: value for name, value in os.environ.items() if name not in ("PYTHONPATH", "PYTHONNOUSERSITE")}
    try:
        subprocess.run(["meson", "setup", str(folder), str(ROOT), "-Dserver=false", "-Dtests=disabled", "-Dlogin=true",
                        "-Ddebug=false"], env=env, check=True)
        subprocess.run(["meson", "compile", "-C", str(folder), "avocado:shared_library"], env=env, check=True)
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"libavocado cannot be built: {error}\nIt takes GCC 16, meson, ninja, pkg-config, libssl-dev, "
                 "libcyaml-dev, libyaml-dev and libjansson-dev. To use a libavocado that is installed, "
                 "set AVOCADO_LIBRARY=system.")
    return folder / "client/libavocado.so.0"


def licence_of(library: Path) -> bytes | None:
    """Known only on Debian and its kin, where releases are built."""
    if shutil.which("dpkg-query") is not None:
        owner = subprocess.run(["dpkg-query", "--search", f"*/{library.resolve().name}"], capture_output=True, text=True)
        file = Path("/usr/share/doc", owner.stdout.partition(":")[0], "copyright")
        if file.is_file():
            return file.read_bytes()
    return None


def libraries(libavocado: Path, info: str) -> dict[str, bytes]:
    listed = subprocess.run(["ldd", str(libavocado)], capture_output=True, text=True)
    if listed.returncode != 0 or "not found" in listed.stdout:
        sys.exit(f"{libavocado} is no shared library that this machine can load:\n{listed.stdout}{listed.stderr}")
    files = {"avocado_kv/lib/libavocado.so.0": libavocado.read_bytes()}
    if static_licence := os.environ.get("AVOCADO_STATIC_LICENSE"):
        files[f"{info}/licenses/libavocado-static"] = Path(static_licence).read_bytes()
    for name, path in re.findall(r"(?m)^\s*(\S+) => (.*) \(0x", listed.stdout):
        if not FROM_THE_SYSTEM.match(name):
            files[f"avocado_kv/lib/{name}"] = Path(path).read_bytes()
            if licence := licence_of(Path(path)):
                files[f"{info}/licenses/{name.partition('.so')[0]}"] = licence
    return files


def write_wheel(folder: str, files: dict[str, bytes], libavocado: Path | None) -> str:
    """The same files give the same bytes."""
    project = tomllib.loads((HERE / "pyproject.toml").read_text())["project"]
    name, platform = f"avocado_kv-{project['version']}", sysconfig.get_platform().replace("-", "_")
    info, tag = f"{name}.dist-info", f"py3-none-{platform if libavocado else 'any'}"
    files = files | (libraries(libavocado, info) if libavocado else {})
    files[f"{info}/licenses/LICENSE"] = (ROOT / "LICENSE").read_bytes()
    files[f"{info}/METADATA"] = (
        f"Metadata-Version: 2.1\nName: {project['name']}\nVersion: {project['version']}\n"
        f"Summary: {project['description']}\nLicense: {project['license']}\n"
        f"Requires-Python: {project['requires-python']}\n").encode()
    files[f"{info}/WHEEL"] = (f"Wheel-Version: 1.0\nGenerator: avocado\n"
                              f"Root-Is-Purelib: {'false' if libavocado else 'true'}\nTag: {tag}\n").encode()
    record = [f"{path},sha256={base64.urlsafe_b64encode(hashlib.sha256(data).digest()).decode().rstrip('=')},{len(data)}\n"
              for path, data in files.items()]
    files[f"{info}/RECORD"] = "".join([*record, f"{info}/RECORD,,\n"]).encode()
    with zipfile.ZipFile(Path(folder, f"{name}-{tag}.whl"), "w") as wheel:
        for path, data in files.items():
            entry = zipfile.ZipInfo(path)
            entry.external_attr = 0o100644 << 16
            wheel.writestr(entry, data, zipfile.ZIP_DEFLATED)
    return f"{name}-{tag}.whl"


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: str | None = None) -> str:
    files = {f"avocado_kv/{f.name}": f.read_bytes() for f in sorted((HERE / "avocado_kv").iterdir()) if f.is_file()}
    given = os.environ.get("AVOCADO_LIBRARY")
    with tempfile.TemporaryDirectory() as work:
        library = None if given == "system" else Path(given).absolute() if given else build_library(Path(work))
        return write_wheel(wheel_directory, files, library)


def build_editable(wheel_directory: str, config_settings: object = None, metadata_directory: str | None = None) -> str:
    """The package in this folder uses the system's libavocado."""
    return write_wheel(wheel_directory, {"avocado_kv.pth": os.fsencode(HERE) + b"\n"}, None)


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    raise UnsupportedOperation("the source of the wheel is all of Avocado; take its tarball, or build with --wheel")


if __name__ == "__main__":
    print(build_wheel(sys.argv[1]))
