# SPDX-License-Identifier: Apache-2.0
"""The licences and the source code of the Debian packages in a release's images.

Linux, BusyBox, chrony and others are under the GPL, so whoever distributes an image must also offer their source.
"""

import re
from dataclasses import dataclass
from pathlib import Path

from . import guest, openssl, source_packages
from .release import YYJSON, Release, run

SOURCE_FIELDS = "--showformat=${source:Package} (= ${source:Version}), ${Built-Using}\n"
COMMON_LICENCES = Path("/usr/share/common-licenses")
OFFER = """\
Third-party software in Avocado {version}

The images of this release contain unmodified programs and libraries from Debian. Some of them are
under the GNU GPL or LGPL, which entitle you to their complete source code.

{where}

Debian also keeps every version at https://snapshot.debian.org/package/NAME/VERSION/. The scripts
that assemble the images are in avocado-{version}.tar.gz. If you pass an image on, pass on this file
and the source code with it.

The enclaves, if this release has them, also contain Gramine and its C library, which are under the
LGPL. Their source is at https://github.com/gramineproject/gramine.

The source packages are listed below, followed by the copyright notices and the licence texts.

"""
INCLUDED = """\
That source code is in {archive}, which is offered at no charge in the same
place as the images, for as long as they are."""
LEFT_OUT = """\
THIS BUILD DOES NOT INCLUDE THAT SOURCE CODE. Before you distribute its images, build them with
'scripts/release --sources'."""


@dataclass
class Package:
    sources: list[str]  # As NAME=VERSION.
    copyright: str


def sources_in(fields: str) -> list[str]:
    """A signed kernel, or a program that is linked statically, has its real source in Built-Using."""
    return [f"{name}={version}" for name, version in re.findall(r"([\w.+-]+) \(= (\S+)\)", fields)]


def installed(name: str) -> Package:
    return Package(sources_in(run("dpkg-query", "--show", SOURCE_FIELDS, name)),
                   Path("/usr/share/doc", name, "copyright").read_text())


def unpacked(r: Release, kernel: Path) -> dict[str, Package]:
    folder = r.work / "kernel"
    if not folder.exists():
        run("dpkg-deb", "--extract", kernel, folder)
    notice = next(folder.glob("usr/share/doc/*/copyright"))
    chrony = Package([f"chrony={guest.CHRONY_VERSION.read_text().strip()}"],
                     guest.CHRONY_VERSION.with_name("copyright").read_text())
    return {notice.parent.name: Package(sources_in(run("dpkg-deb", "--show", SOURCE_FIELDS, kernel)), notice.read_text()),
            "chrony": chrony}


def packages_in_images(r: Release) -> dict[str, Package]:
    names = {*r.image_packages(), *(guest.installed_packages(r) if r.kernel is not None else [])}
    if r.openssl is not None:
        names.discard(openssl.REPLACED_PACKAGE)
    packages = {name: installed(name) for name in names}
    if r.kernel is not None:
        packages |= unpacked(r, r.kernel)
    return packages


def source_names(packages: dict[str, Package]) -> list[str]:
    return sorted({source for package in packages.values() for source in package.sources})


def write_sources(r: Release) -> None:
    folder = r.work / "sources" / f"avocado-{r.version}-sources"
    folder.mkdir(parents=True)
    source_packages.collect(source_names(packages_in_images(r)), folder, r.local_sources, r.source / "scripts/debian-source")
    if r.openssl is not None:
        source_packages.copy(r.openssl, folder)
    r.pack(folder.parent, r.file("-sources.tar"))


def write_notices(r: Release) -> None:
    packages = packages_in_images(r)
    if r.openssl is not None:
        packages["openssl"] = Package([f"openssl={openssl.version(r)}"], (r.openssl_folder / "copyright").read_text())
    archive = r.file("-sources.tar")
    text = OFFER.format(version=r.version, where=INCLUDED.format(archive=archive.name) if archive.exists() else LEFT_OUT)
    text += "".join(f"    {source.replace('=', ' ')}\n" for source in source_names(packages))
    texts = {name: packages[name].copyright for name in sorted(packages)}
    texts[YYJSON] = f"The gateway contains {r.yyjson().url}\n\n{r.yyjson().licence.read_text()}"
    texts |= {str(file): file.read_text() for file in sorted(COMMON_LICENCES.iterdir())}
    text += "".join(f"\n======== {title} ========\n\n{body}" for title, body in texts.items())
    r.file("-notices.txt").write_text(text)
