# SPDX-License-Identifier: Apache-2.0
"""The run of the workflow, and the release's page on GitHub, which stays a draft until it has all files."""

import json
import os
import re
import subprocess
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any

from .checks import Refusal, Tag
from .release import run


@dataclass(frozen=True)
class Workflow:
    """Each field is a variable of GitHub Actions, such as GITHUB_SERVER_URL."""
    server_url: str
    repository: str
    workflow_ref: str
    run_id: str
    run_attempt: str

    @classmethod
    def from_environment(cls) -> "Workflow":
        names = [f"GITHUB_{field.name.upper()}" for field in fields(cls)]
        if missing := [name for name in names if not os.environ.get(name)]:
            raise Refusal(f"the provenance needs {', '.join(missing)}; push the tag, so that the workflow runs this")
        return cls(*(os.environ[name] for name in names))

    @property
    def repository_url(self) -> str:
        return f"{self.server_url}/{self.repository}"

    @property
    def identity(self) -> str:
        """The name in the certificate that Sigstore issues to this run."""
        return f"{self.server_url}/{self.workflow_ref}"

    @property
    def path(self) -> str:
        return self.workflow_ref.removeprefix(f"{self.repository}/").partition("@")[0]


@dataclass(frozen=True)
class ReleasePage:
    workflow: Workflow
    tag: Tag

    def gh(self, action: str, *arguments: str | Path) -> str:
        return run("gh", "release", action, self.tag.name, "--repo", self.workflow.repository_url, *arguments)

    def state(self) -> dict[str, Any] | None:
        try:
            return json.loads(self.gh("view", "--json=isDraft,assets"))
        except subprocess.CalledProcessError as e:
            if "release not found" in e.stderr:
                return None
            raise

    def is_published(self, folder: Path) -> bool:
        """Refuses if the version is published with files other than those in the folder."""
        state = self.state()
        if state is None or state["isDraft"] or not any(asset["name"] == "SHA256SUMS" for asset in state["assets"]):
            return False
        if self.gh("download", "--pattern=SHA256SUMS", "--output=-") != (folder / "SHA256SUMS").read_text():
            raise Refusal(f"{self.tag.name} is already published with other files; release a new version")
        return True

    def notes(self) -> str:
        text = f"[Verify these files](docs/start/install.md#verifying-a-release) before you use them.\n\n{self.tag.notes}"
        return re.sub(r"\]\((?!\w+:|#)", f"]({self.workflow.repository_url}/blob/{self.tag.name}/", text)

    def publish(self, files: list[Path]) -> None:
        if self.state() is None:
            self.gh("create", "--draft", "--verify-tag", f"--title=Avocado {self.tag.version}", f"--notes={self.notes()}")
        # A page that was created together with the tag is already public. SHA256SUMS marks it as complete.
        self.gh("upload", "--clobber", *(file for file in files if file.name != "SHA256SUMS"))
        self.gh("upload", "--clobber", *(file for file in files if file.name == "SHA256SUMS"))
        self.gh("edit", "--draft=false")
