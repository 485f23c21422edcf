# SPDX-License-Identifier: Apache-2.0
"""What the checks of the tree share: the list of files, and which room a path lies in."""

import subprocess
import sys
import tomllib
from pathlib import Path

SKIP = ("build", ".git", ".cache", "subprojects")
LEFT_OUT = 77  # what meson takes for "cannot be checked here"


def files(root, *suffixes):
    """Paths below root with one of the suffixes, sorted, without build folders and downloaded code."""
    found = []
    for top in sorted(Path(root).iterdir()):
        if top.name.startswith(SKIP):
            continue
        if top.is_file() and top.suffix in suffixes:
            found.append(top)
        elif top.is_dir():
            found.extend(p for p in top.rglob("*") if p.suffix in suffixes and p.is_file())
    return sorted(found)


def policy(root):
    return tomllib.loads((Path(root) / "scripts/layers.toml").read_text())


def git(root: str | Path, *args: str) -> str:
    """What git says about a tree; nothing where it is no checkout, or git is not here."""
    try:
        return subprocess.run(["git", "-C", str(root), *args], capture_output=True, text=True).stdout.strip()
    except FileNotFoundError:
        return ""


def need_tool(name: str, version: str) -> None:
    """Ends the check where a tool is missing or is not of the version whose findings we know: that of Debian 12."""
    try:
        said = subprocess.run([name, "--version"], capture_output=True, text=True).stdout
    except FileNotFoundError:
        print(f"left out: {name} is not installed (scripts/packages ci)")
        sys.exit(LEFT_OUT)
    if not any(word.startswith(version + ".") for word in said.split()):
        print(f"left out: this is another {name} than {version}, whose findings we know: {said.strip().splitlines()[0]}")
        sys.exit(LEFT_OUT)


def longest(path, names):
    """The longest of `names` that is `path` or a folder above it; None if there is none."""
    fits = [n for n in names if path == n or path.startswith(n + "/")]
    return max(fits, key=len, default=None)


def finish(what, errors):
    """Prints the findings, or that there are none; the exit code of a check."""
    print("\n".join(errors) if errors else f"{what}: ok")
    return 1 if errors else 0
