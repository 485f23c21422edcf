# SPDX-License-Identifier: Apache-2.0
"""Signatures and SLSA provenance, made by cosign 3. Each is verified at once, as a user would verify it."""

import json
import subprocess
from pathlib import Path
from typing import Any

from .checks import Tag
from .github import Workflow
from .release import run, sha256

ISSUER = "https://token.actions.githubusercontent.com"
PROVENANCE_TYPE = "https://slsa.dev/provenance/v1"


def provenance(workflow: Workflow, tag: Tag) -> dict[str, Any]:
    url, ref = workflow.repository_url, f"refs/tags/{tag.name}"
    return {
        "buildDefinition": {
            "buildType": "https://actions.github.io/buildtypes/workflow/v1",
            "externalParameters": {"workflow": {"repository": url, "ref": ref, "path": workflow.path}},
            "resolvedDependencies": [{"uri": f"git+{url}@{ref}", "digest": {"gitCommit": tag.commit}}],
        },
        "runDetails": {
            "builder": {"id": workflow.identity},
            "metadata": {"invocationId": f"{url}/actions/runs/{workflow.run_id}/attempts/{workflow.run_attempt}"},
        },
    }


class Signer:
    def __init__(self, workflow: Workflow, predicate: dict[str, Any], key: str | None, work: Path) -> None:
        self.predicate, self.work = predicate, work
        if key is None:
            self.signing = ["--yes"]
            self.verifying = [f"--certificate-identity={workflow.identity}", f"--certificate-oidc-issuer={ISSUER}"]
        else:
            public_key = work / "cosign.pub"
            public_key.write_text(run("cosign", "public-key", f"--key={key}"))
            self.signing = ["--yes", f"--key={key}", "--use-signing-config=false", "--tlog-upload=false"]
            self.verifying = [f"--key={public_key}", "--insecure-ignore-tlog"]

    def sign_files(self, folder: Path) -> list[Path]:
        """Returns the signature of the checksums, and the provenance of all files."""
        checksums, signature = folder / "SHA256SUMS", self.work / "SHA256SUMS.sigstore.json"
        run("cosign", "sign-blob", *self.signing, "--bundle", signature, checksums)
        run("cosign", "verify-blob", *self.verifying, "--bundle", signature, checksums)

        statement, attestation = self.work / "statement.json", self.work / "provenance.sigstore.json"
        statement.write_text(json.dumps({
            "_type": "https://in-toto.io/Statement/v1",
            "subject": [{"name": file.name, "digest": {"sha256": sha256(file)}} for file in sorted(folder.iterdir())],
            "predicateType": PROVENANCE_TYPE,
            "predicate": self.predicate,
        }))
        options = [f"--type={PROVENANCE_TYPE}", f"--bundle={attestation}"]
        run("cosign", "attest-blob", *self.signing, *options, "--statement", statement)
        run("cosign", "verify-blob-attestation", *self.verifying, *options, checksums)
        return [signature, attestation]

    def sign_artifact(self, reference: str) -> None:
        """Stores a signature and then the provenance in the registry, unless an earlier run has done so."""
        verify = ["cosign", "verify-attestation", *self.verifying, f"--type={PROVENANCE_TYPE}", reference]
        if subprocess.run(verify, capture_output=True).returncode == 0:
            return
        run("cosign", "sign", *self.signing, reference)
        run("cosign", "verify", *self.verifying, reference)
        predicate = self.work / "predicate.json"
        predicate.write_text(json.dumps(self.predicate))
        run("cosign", "attest", *self.signing, f"--type={PROVENANCE_TYPE}", "--predicate", predicate, reference)
        run(*verify)
