// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_STATUS_CLUSTER_METRICS_H
#define CLI_STATUS_CLUSTER_METRICS_H

/* The metrics of a whole cluster, for `avocado exporter` and `avocado status --metrics`. Whoever
 * has not answered this survey has no figures in it. */

#include "cli/status/gateway_reports.h"
#include "os/net/metrics.h"

void cluster_metrics_write(const struct metrics *m, const struct survey *s,
                           const struct gateway_reports *gateways);
/* Why figures are missing although their source is running, or NULL. */
const char *cluster_metrics_problem(const struct survey *s, const struct gateway_reports *gateways);
/* Writes only avocado_exporter_ok. */
void cluster_metrics_write_ok(const struct metrics *m, bool is_ok);

#endif
