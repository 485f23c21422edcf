# SPDX-License-Identifier: Apache-2.0
"""The images of confidential VMs in a release, and the Debian packages in them."""

import shutil
from pathlib import Path

from . import openssl
from .release import STATIC_PACKAGES, Release, libraries_of, packages_of, run

IMAGE_ENDINGS = ["-guest-azure.vhd", "-guest-google.tar.gz", "-guest-aws.raw"]
UNPACKAGED_PROGRAMS = ["avocado-confine", "avocado-disk", "avocado-launcher", "avocado-lease"]
# packaging/guest/build takes programs or data from these.
TOOL_PACKAGES = ["busybox", "ca-certificates", "curl", "dmsetup", "e2fsprogs", "systemd-boot-efi", "util-linux"]
CHRONY_VERSION = Path("/usr/local/lib/avocado-guest/version")  # scripts/packages writes it.


def build(r: Release) -> None:
    """The image has the programs of the Debian packages, and those that only a guest needs."""
    assert r.kernel is not None
    programs, scripts = r.work / "guest-programs", r.source / "packaging/guest"
    shutil.copytree(r.installed / "usr/bin", programs)
    for name in UNPACKAGED_PROGRAMS:
        run("strip", "-o", programs / name, r.source / "build-debian" / name)
    with openssl.in_use(r):
        run(scripts / "build", programs / "avocadod", r.kernel, r.work / "guest")
    run(scripts / "publish", programs / "avocado", r.work / "guest", r.out)


def installed_packages(r: Release) -> list[str]:
    in_root = run("unsquashfs", "-lc", "-d", "", r.work / "guest/root.img").splitlines()
    in_initrd = libraries_of([Path("/sbin/dmsetup")])
    return [*packages_of({Path(name) for name in in_root if ".so" in name} | in_initrd), *TOOL_PACKAGES, *STATIC_PACKAGES]


def unpacked_packages(kernel: Path) -> dict[str, str]:
    """The version, architecture and source of each package that is not installed on this machine."""
    fields = run("dpkg-deb", "--show", "--showformat=${Package} ${Version} ${Architecture} ${source:Package}", kernel)
    name, description = fields.split(" ", 1)
    return {name: description, "chrony": f"{CHRONY_VERSION.read_text().strip()} amd64 chrony"}
