// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_STATUS_STATUS_INDEXES_H
#define CLI_STATUS_STATUS_INDEXES_H

/* The search indexes in `avocado status`. Stored keys have the names, and gateways the sizes. */

#include "cli/status/gateway_reports.h"

/* The names of the first 100 indexes, as the members of an object. It is empty unless the cluster
 * serves, and the client may read and scan all keys. */
json_t *status_index_names(const struct source *from, const json_t *view);
/* Adds "indexes" to the view: the rows of gateway_view_indexes, or one without a copy. */
void status_add_indexes(json_t *names, const struct gateway_reports *reports, json_t *view);

#endif
