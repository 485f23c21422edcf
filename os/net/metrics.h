// SPDX-License-Identifier: Apache-2.0
#ifndef OS_NET_METRICS_H
#define OS_NET_METRICS_H

/*
 * The counters of common/counters*.def as Prometheus or OpenMetrics text. Only numbers under the
 * names of those lists are written, so no key or value of a user can get there.
 */

#include "common/bytes.h"
#include "common/latency.h"

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

struct metrics {
    FILE *to;
    bool is_open_metrics;
};

struct metrics_node {
    const char *node;     /* its number */
    const json_t *report; /* NULL: it did not answer */
};

/* Writes the counters of a section, such as "cas", that `values` has. True counts as 1. */
void metrics_section(const struct metrics *m, const char *section, const json_t *values);
/* Writes a number that is in none of the lists. */
void metrics_gauge(const struct metrics *m, const char *name, uint64_t value, const char *help);
/* The most series that a section has for one set of labels. */
uint64_t metrics_count_series(const char *section);
/* Appends name="value". Returns false, and spoils `labels`, if it is too long, needs escaping, or
 * is not printable. */
enum { METRICS_LABELS_MAX = 768 };
bool metrics_add_label(char labels[static METRICS_LABELS_MAX], const char *name, const char *value);
/* Makes any bytes fit for a label and a terminal: it escapes as URLs do, and cuts. Returns `to`. */
enum { METRICS_NAME_MAX = 128 };
const char *metrics_plain_name(struct bytes name, char to[static METRICS_NAME_MAX]);
/* Each member of `reports` has the "counters", "commands", "users" and "indexes" of a gateway. Its
 * name is the list of that gateway's labels, which may be empty. */
void metrics_gateways(const struct metrics *m, json_t *reports);
/* Writes all counters and histograms of the reports of nodes. */
void metrics_nodes(const struct metrics *m, const struct metrics_node *nodes, size_t n);
/* Writes from the health of the CAS whether the cluster is protected, and each member's TEE. */
void metrics_protection(const struct metrics *m, const json_t *health);
/* Writes from the same what the loss of each zone would stop. */
void metrics_zones(const struct metrics *m, const json_t *health);

/* metrics_cas.c: writes all that follows from the health of the CAS, including the two above. */
void metrics_cas(const struct metrics *m, json_t *health);
/* How many gateways are running, as far as the CAS knows. */
uint64_t metrics_gateways_running(const json_t *health);

#endif
