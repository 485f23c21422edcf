# SPDX-License-Identifier: Apache-2.0
"""Records which stages have passed on the present sources, so that `scripts/test --resume` can omit them."""

import hashlib
import os
import subprocess
from pathlib import Path

from .runner import Job, Size, Stage

# The stage tidy writes this file itself, and no result depends on it.
NOT_A_SOURCE = ":!scripts/tidy-baseline"


def fingerprint(root: Path) -> str | None:
    """Identifies the commit and all uncommitted changes. Returns None outside a git checkout."""
    def git(*words: str) -> bytes:
        return subprocess.run(["git", *words], cwd=root, capture_output=True, check=True).stdout

    if not (root / ".git").exists():
        return None
    try:
        digest = hashlib.sha256(git("rev-parse", "HEAD") + git("diff", "--binary", "--no-ext-diff", "HEAD", "--", NOT_A_SOURCE))
        for name in git("ls-files", "-z", "--others", "--exclude-standard").split(b"\0"):
            path = root / os.fsdecode(name)
            if path.is_file() and not is_own_output(path):
                digest.update(name + hashlib.sha256(path.read_bytes()).digest())
    except (OSError, subprocess.CalledProcessError):
        return None
    return digest.hexdigest()


def is_own_output(path: Path) -> bool:
    """A log of the run that is kept in the checkout grows, but changes no source."""
    return path.suffix == ".log" or path.name == "nohup.out"


class PassedStages:
    """Keeps one file for each stage that has passed. It holds the fingerprint and the size of that run."""

    def __init__(self, root: Path, folder: Path, size: Size, is_strict: bool) -> None:
        """`is_strict`: unexpected skips are failures. A strict run does not rely on the result of a lenient one."""
        self.root = root
        self.folder = folder
        self.size = size
        self.is_strict = is_strict
        self.sources = fingerprint(root)

    def record_of(self, size: Size, is_strict: bool) -> str:
        return f"{self.sources} {size.name} {'strict' if is_strict else 'lenient'}\n"

    def file_of(self, stage: Stage) -> Path:
        return self.folder / f"{stage.name}.passed"

    def __contains__(self, stage: Stage) -> bool:
        sufficient = [self.record_of(size, is_strict)
                      for size in Size if size >= self.size for is_strict in (self.is_strict, True)]
        return self.file_of(stage).exists() and self.file_of(stage).read_text(errors="replace") in sufficient

    def update(self, job: Job) -> None:
        """Takes the result of a stage that has ended. Sources that changed during the run were not tested as a whole."""
        if job.has_failed:
            self.file_of(job.stage).unlink(missing_ok=True)
        elif job.has_passed and job.stage not in self and self.sources is not None and fingerprint(self.root) == self.sources:
            self.file_of(job.stage).write_text(self.record_of(self.size, self.is_strict))
