# SPDX-License-Identifier: Apache-2.0
"""The one way for free text into the audit log."""

import re
import time


def emergency_policy(cluster, reason):
    """The next policy of a new cluster. The reason stands between YAML's double quotes."""
    until = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 3600))
    text = re.sub(r"(?m)^policy: .*", "policy: 9", (cluster.dir / "policy.yaml").read_text())
    return (f'{text}emergency:\n  until: {until}\n  reason: "{reason}"\n  replica_evidence: |\n'
            "    version: 2\n    software: {tcb_statuses: [UpToDate, OutOfDate]}\n")
