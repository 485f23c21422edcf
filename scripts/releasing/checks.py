# SPDX-License-Identifier: Apache-2.0
"""What a tag and its files must satisfy before anything is signed. A published release cannot be corrected."""

import re
import tarfile
from dataclasses import dataclass
from pathlib import Path

from . import image
from .manifests import IMAGE_ANNOTATION
from .release import read_member, run, sha256

VERSION_FIELDS = [
    ("meson.build", r"^    version: '(.*)',$"),
    ("bindings/python/pyproject.toml", r'^version = "(.*)"$'),
    ("bindings/python/avocado_kv/__init__.py", r'^__version__ = "(.*)"$'),
    ("debian/changelog", r"\Aavocado \((.*?)\)"),
    ("packaging/helm/avocado/Chart.yaml", r"^version: (.*)$"),
    ("packaging/helm/avocado/Chart.yaml", r"^appVersion: (.*)$"),
]
ENDINGS = [".tar.gz", "-image.tar", "-chart.tgz", "-kubernetes.tar", "-measurements.json", "-enclaves.tar",
           "-enclaves.txt", "-sbom.cdx.json", "-cbom.cdx.json", "-guest-azure.vhd", "-guest-google.tar.gz",
           "-guest-secure-boot.der", "-guest-aws.raw", "-guest.txt", "-terraform.tar.gz", "-notices.txt", "-sources.tar"]
GUEST_REGISTERS = ["azure/pcr4", "google/rtmr1", "aws/pcr4"]
ENCLAVES = ["avocadod", "avocado-cas", "avocado-las", "avocado-gateway", "avocado-backup"]


class Refusal(Exception):
    """The release must not be published. The text says why, and what to do."""


@dataclass(frozen=True)
class Tag:
    name: str
    version: str
    commit: str
    notes: str

    def file(self, folder: Path, ending: str) -> Path:
        return folder / f"avocado-{self.version}{ending}"


def committed(commit: str, path: str) -> str:
    return run("git", "show", f"{commit}:{path}")


def read_tag(name: str) -> Tag:
    if not re.fullmatch(r"v\d+\.\d+\.\d+", name):
        raise Refusal(f"'{name}' is not the tag of a release; use the form v1.2.3")
    version, commit = name[1:], run("git", "rev-parse", "HEAD").strip()
    if name not in run("git", "tag", "--points-at", commit).split():
        raise Refusal(f"HEAD does not have the tag {name}; create the tag, or check it out")
    for path, pattern in VERSION_FIELDS:
        found = re.findall(pattern, committed(commit, path), re.M)
        if found != [version]:
            raise Refusal(f"the tag is {name}, but {path} has the version '{' '.join(found)}'; correct one of them")
    section = re.search(rf"^## {re.escape(version)}( [^\n]*|)\n(.*?)(?=^## |\Z)", committed(commit, "CHANGELOG.md"),
                        re.M | re.S)
    if section is None or not section[2].strip():
        raise Refusal(f"CHANGELOG.md lists no changes under '## {version}'; add them, and tag that commit")
    if "unreleased" in section[1].lower():
        raise Refusal(f"CHANGELOG.md calls {version} unreleased; put the date there, and tag that commit")
    return Tag(name, version, commit, section[2].strip())


def differences(first: dict[str, str], second: dict[str, str]) -> str:
    return ", ".join(sorted({name for name, _ in first.items() ^ second.items()}))


def verified_checksums(folder: Path) -> dict[str, str]:
    lines = (line.partition("  ") for line in (folder / "SHA256SUMS").read_text().splitlines())
    listed = {name: digest for digest, _, name in lines}
    if not listed:
        raise Refusal(f"{folder}/SHA256SUMS is empty; build the release again")
    actual = {f.name: sha256(f) for f in folder.iterdir() if f.name != "SHA256SUMS" and f.suffix != ".buildinfo"}
    if names := differences(listed, actual):
        raise Refusal(f"files in {folder} were changed, added or removed after the build: {names}; build it again")
    return listed


def compare(first: Path, second: Path) -> int:
    """Returns the number of files."""
    if first.samefile(second):
        raise Refusal(f"{first} and {second} are the same folder; build the release a second time")
    files = verified_checksums(first)
    if names := differences(files, verified_checksums(second)):
        raise Refusal(f"the two builds differ in {names}; see whether their .buildinfo files list the same packages")
    return len(files)


def check_complete(folder: Path, tag: Tag, registry: str) -> None:
    advice = f"build it with 'scripts/release --kernel DEB --openssl DSC --sources --registry {registry}' at {tag.name}"
    packages = re.findall(r"^Package: (.*)$", committed(tag.commit, "debian/control"), re.M)
    patterns = [f"{package}_{tag.version}_*.deb" for package in packages]
    patterns += [f"avocado_kv-{tag.version}-*.whl", *(tag.file(folder, ending).name for ending in ENDINGS)]
    if missing := [p for p in patterns if not any(f.stat().st_size > 0 for f in folder.glob(p))]:
        raise Refusal(f"the release lacks {', '.join(missing)}; {advice}")

    measured = re.findall(r"^[0-9a-f]{64}  (\S+)$", tag.file(folder, "-enclaves.txt").read_text(), re.M)
    if missing := [name for name in ENCLAVES if name not in measured]:
        raise Refusal(f"the release has no MRENCLAVE of {', '.join(missing)}, which 'avocado verify' needs; {advice}")

    measured = re.findall(r"^[0-9a-f]{64,96}  (\S+)$", tag.file(folder, "-guest.txt").read_text(), re.M)
    if missing := [name for name in GUEST_REGISTERS if name not in measured]:
        raise Refusal(f"the release has no measurement {', '.join(missing)} of its guest image; {advice}")

    with tarfile.open(tag.file(folder, ".tar.gz")) as source:
        built_from = (source.pax_headers or {}).get("comment")  # `git archive` records the commit here.
    if built_from != tag.commit:
        raise Refusal(f"the release was built from commit {built_from}, not {tag.commit}; {advice}")

    reference = f"{registry}/avocado:{tag.version}@{image.digest_of(tag.file(folder, '-image.tar'))}"
    if f"{IMAGE_ANNOTATION}: {reference}\n" not in read_member(tag.file(folder, "-chart.tgz"), "avocado/Chart.yaml"):
        raise Refusal(f"the release's chart does not name the image {reference}; {advice}")
