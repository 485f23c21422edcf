# SPDX-License-Identifier: Apache-2.0
"""The parts of scripts/evaluate."""

from . import attestation, clusters, durable, experiments, gateway, hot, model

# In the order of the page.
ALL = [*experiments.ALL, *hot.ALL, *gateway.ALL, *clusters.ALL, *durable.ALL, *attestation.ALL, *model.ALL]
