// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_CAS_CAS_METRICS_H
#define DAEMONS_CAS_CAS_METRICS_H

#include "os/net/metrics.h"

/* What the HTTP server of the CAS has answered. */
struct cas_traffic {
    uint64_t refused, failed;
    struct latency requests;
};

void cas_traffic_add(struct cas_traffic *t, unsigned status, uint64_t took_ns);
/* Writes the metrics of a CAS. `health` is its answer to /v1/health, and is taken over. */
void cas_metrics(const struct metrics *m, const struct cas_traffic *t, json_t *health);

#endif
