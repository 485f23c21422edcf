# SPDX-License-Identifier: Apache-2.0
"""Collects source packages of Debian from a local folder and from the mirrors.

A mirror keeps only current versions, and may lack even those. A local copy gives the same bytes as a download.
"""

import re
import shutil
import subprocess
from pathlib import Path

from .release import MissingInput, run, sha256


def dsc_name(source: str) -> str:
    """`source` is NAME=VERSION. The names of files omit the version's epoch."""
    name, version = source.split("=")
    return f"{name}_{version.split(':')[-1]}.dsc"


def copy(dsc: Path, folder: Path) -> None:
    """Copies a .dsc file, and the files that it lists."""
    files = re.findall(r"^ ([0-9a-f]{64}) \d+ ([^/\s]+)$", dsc.read_text(errors="replace"), re.M)
    if not files:
        raise MissingInput(f"{dsc} lists no files; get it again")
    for digest, name in files:
        file = dsc.with_name(name)
        if not file.is_file() or sha256(file) != digest:
            raise MissingInput(f"{file} is missing, or is not the file that {dsc.name} lists; get it again")
        shutil.copyfile(file, folder / name)
    shutil.copyfile(dsc, folder / dsc.name)


def download(sources: list[str], folder: Path, downloader: Path) -> str | None:
    """Returns the reason if the download has failed."""
    try:
        run(downloader, *sources, cwd=folder)
        return None
    except subprocess.CalledProcessError as e:
        return e.stderr.strip()


def collect(sources: list[str], folder: Path, local: Path | None, downloader: Path) -> None:
    remaining = []
    for source in sources:
        if local is not None and (local / dsc_name(source)).is_file():
            copy(local / dsc_name(source), folder)
        else:
            remaining.append(source)
    if not remaining or download(remaining, folder, downloader) is None:
        return
    # apt stops at the first package that it does not know. Trying each one finds all that are missing.
    failures = {source: reason for source in remaining if (reason := download([source], folder, downloader)) is not None}
    if failures:
        first_reason = next(iter(failures.values()))
        raise MissingInput(f"these source packages cannot be downloaded: {' '.join(failures)}\n{first_reason}\n"
                           "Debian keeps every version at https://snapshot.debian.org/package/NAME/VERSION/. Put the files "
                           "of each into a folder, and name it with --local-sources.")
