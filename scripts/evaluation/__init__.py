# SPDX-License-Identifier: Apache-2.0
"""The parts of scripts/evaluate."""

from . import (attestation, bft_smart, clusters, commands, cores, documents, durable, enclave, experiments, gateway,
               gateway_batches, gateway_objects, gateway_trips, gateway_types, gateway_zones, hot, migration, model, overload, packets,
               paging, queues, scale, scale_redis, shared_keys, traffic, transactions, transfers, zones)

# In the order of the page.
ALL = [*commands.ALL, *gateway_zones.ALL, *gateway_trips.ALL, *shared_keys.ALL, *traffic.ALL, *zones.ALL,
       *transfers.ALL, *scale.ALL, *scale_redis.ALL, *cores.ALL, *experiments.ALL, *hot.ALL, *bft_smart.ALL, *gateway.ALL,
       *overload.ALL, *gateway_batches.ALL, *gateway_types.ALL, *documents.ALL, *gateway_objects.ALL, *queues.ALL,
       *transactions.ALL, *paging.ALL, *clusters.ALL, *packets.ALL, *enclave.ALL, *durable.ALL, *migration.ALL,
       *attestation.ALL, *model.ALL]
