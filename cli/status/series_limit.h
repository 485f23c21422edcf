// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_STATUS_SERIES_LIMIT_H
#define CLI_STATUS_SERIES_LIMIT_H

/*
 * Limits the series that each client adds to the metrics with reports of gateways. A client chooses
 * the names in its reports, and Prometheus keeps a series long after its last sample. So a series
 * counts until it has been absent for SERIES_MEMORY_MS. Attested gateways and the client "owner"
 * have no limit.
 */

#include "cli/status/gateway_reports.h"

enum { SERIES_PER_CLIENT = 10000, SERIES_MEMORY_MS = 15 * 60 * 1000 };

struct series_limit {
    uint32_t per_client;
    json_t *clients; /* what each has reported lately; NULL at first */
};

/* Removes from the reports what exceeds the limit, and counts it in `series_dropped`. */
void series_limit_apply(struct series_limit *limit, struct gateway_reports *r, uint64_t now_ms);
void series_limit_clear(struct series_limit *limit);

#endif
