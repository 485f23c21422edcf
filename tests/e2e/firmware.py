# SPDX-License-Identifier: Apache-2.0
"""Demotes a software platform of `avocado attest found`, as its vendor would, and declares emergencies."""

import datetime
import json
import re
import time

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, utils


def new_signer(software):
    """The first signing key was not kept. Returns another one, and its chain."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.datetime.now(datetime.timezone.utc)
    old = x509.load_pem_x509_certificate((software / "platform/tcb_signing_chain.pem").read_bytes())
    root_key = serialization.load_pem_private_key((software / "root_key.pem").read_bytes(), None)
    certificate = (x509.CertificateBuilder(old.issuer, old.subject, key.public_key(), x509.random_serial_number())
                   .not_valid_before(now - datetime.timedelta(1)).not_valid_after(now + datetime.timedelta(365))
                   .add_extension(x509.BasicConstraints(False, None), True).sign(root_key, hashes.SHA256()))
    return key, certificate.public_bytes(serialization.Encoding.PEM) + (software / "root/root_ca.pem").read_bytes()


def demote(software, early=False, advisories=()):
    """Publishes the next TCB evaluation, which rates the unchanged platform OutOfDate."""
    platform = software / "platform"
    key, chain = new_signer(software)
    files = {"tcb_signing_chain.pem": chain}
    for name, member in ("tcb_info.json", "tcbInfo"), ("qe_identity.json", "enclaveIdentity"):
        body = json.loads((platform / name).read_text())[member]
        body["tcbEvaluationDataNumber"] += 1
        if member == "tcbInfo":
            body["tcbLevels"][0]["tcb"]["sgxtcbcomponents"][0]["svn"] += 1
            if advisories:
                body["tcbLevels"][1]["advisoryIDs"] = list(advisories)
        text = json.dumps(body, separators=(",", ":"))
        r, s = utils.decode_dss_signature(key.sign(text.encode(), ec.ECDSA(hashes.SHA256())))
        files[name] = f'{{"{member}":{text},"signature":"{r:064x}{s:064x}"}}'.encode()
    folder = platform / "early" if early else platform
    folder.mkdir(exist_ok=True)
    for name, content in files.items():
        (folder / name).write_bytes(content)


def emergency_policy(cluster, reason):
    """The next policy of a new cluster. The reason stands between YAML's double quotes."""
    until = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 3600))
    text = re.sub(r"(?m)^policy: .*", "policy: 9", (cluster.dir / "policy.yaml").read_text())
    return (f'{text}emergency:\n  until: {until}\n  reason: "{reason}"\n  replica_evidence: |\n'
            "    version: 2\n    software: {tcb_statuses: [UpToDate, OutOfDate]}\n")
