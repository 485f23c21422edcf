# SPDX-License-Identifier: Apache-2.0
"""The bills of materials of a release, in CycloneDX 1.6: its software, and its cryptography."""

import json
import platform
import time
import tomllib
import uuid
from typing import Any
from urllib.parse import quote

from . import guest, openssl
from .release import YYJSON, Release, libraries_of, packages_of, run, sha256


def write(r: Release, ending: str, components: list[dict[str, Any]], needs: dict[str, list[str]]) -> None:
    body = {
        "metadata": {
            "timestamp": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(r.time)),
            "component": {"type": "application", "bom-ref": "release", "name": "avocado", "version": r.version,
                          "licenses": [{"license": {"id": "Apache-2.0"}}],
                          "properties": [{"name": "commit", "value": r.commit}]},
        },
        "components": components,
        "dependencies": [{"ref": ref, "dependsOn": others} for ref, others in needs.items()],
    }
    head = {"bomFormat": "CycloneDX", "specVersion": "1.6", "version": 1,
            "serialNumber": uuid.uuid5(uuid.NAMESPACE_OID, json.dumps(body)).urn}
    r.file(ending).write_text(json.dumps({**head, **body}, indent=2) + "\n")


def debian_package(name: str, description: str | None = None) -> dict[str, Any]:
    """A package that is not installed needs a description: its version, architecture and source."""
    said = description or run("dpkg-query", "--show", "--showformat=${Version} ${Architecture} ${source:Package}\n", name)
    version, arch, source = said.split()[:3]
    system = platform.freedesktop_os_release()
    return {"type": "library", "bom-ref": name, "name": name, "version": version,
            "purl": f"pkg:deb/{system['ID']}/{quote(name)}@{quote(version, safe=':')}?arch={arch}"
                    f"&distro={system['ID']}-{system.get('VERSION_ID', 'sid')}&upstream={quote(source)}"}


def yyjson(r: Release) -> dict[str, Any]:
    wrap = r.yyjson()
    return {"type": "library", "bom-ref": YYJSON, "name": YYJSON, "version": wrap.version,
            "hashes": [{"alg": "SHA-256", "content": wrap.sha256}],
            "purl": f"pkg:generic/{YYJSON}@{quote(wrap.version)}?download_url={quote(wrap.url, safe='')}"}


def software(r: Release) -> None:
    """Every program and library of ours, the images, and the Debian packages that each of them loads or contains."""
    files = sorted(f for f in [*r.installed.glob("usr/bin/*"), *r.installed.rglob("*.so*")] if not f.is_symlink())
    needs = {f.name: packages_of(libraries_of([f])) + r.static_packages_of(f) for f in files}
    kinds = {f: "library" if ".so" in f.suffixes else "application" for f in files}
    if (image := r.file("-image.tar")).exists():
        kinds[image] = "container"
        needs[image.name] = r.image_packages()
    unpacked = {}
    if r.kernel is not None:
        unpacked = guest.unpacked_packages(r.kernel)
        packages = sorted({*guest.installed_packages(r), *unpacked})
        for disk in map(r.file, guest.IMAGE_ENDINGS):
            kinds[disk] = "operating-system"
            needs[disk.name] = packages
    if r.openssl is not None:
        unpacked["openssl"] = f"{openssl.version(r)} amd64 openssl"
        for file, kind in kinds.items():
            if kind in ("container", "operating-system"):
                needs[file.name] = ["openssl" if name == openssl.REPLACED_PACKAGE else name for name in needs[file.name]]
    ours = [{"type": kind, "bom-ref": f.name, "name": f.name, "version": r.version,
             "hashes": [{"alg": "SHA-256", "content": sha256(f)}]} for f, kind in kinds.items()]
    theirs = [yyjson(r) if name == YYJSON else debian_package(name, unpacked.get(name))
              for name in sorted({name for names in needs.values() for name in names})]
    write(r, "-sbom.cdx.json", [*ours, *theirs], {"release": list(needs), **needs})


def cryptography(r: Release) -> None:
    assets = tomllib.loads((r.source / "packaging/cryptography.toml").read_text())
    components = [{"type": "cryptographic-asset", "bom-ref": name, "name": name, "description": properties.pop("use"),
                   "cryptoProperties": {"assetType": kind, f"{kind}Properties": properties}}
                  for kind, named in assets.items() for name, properties in named.items()]
    write(r, "-cbom.cdx.json", components, {"release": [c["name"] for c in components]})
