// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_GROW_REPORT_H
#define CLI_GROW_REPORT_H

/* What `avocado grow` knows of a cluster, and how it describes the result. */

#include "admin/upgrade/roll.h"
#include "admin/upgrade/split_forecast.h"

struct limits {
    uint64_t host_memory, enclave_memory, value_max, groups, workers;
};

struct growth {
    struct roll roll; /* first: is_due finds the rest by it */
    struct limits now, wanted;
    uint32_t shards; /* as the configuration has them at present */
    uint32_t nodes, factor;
    uint64_t least_enclave_memory; /* that a node runs with */
    int64_t level;
    struct split_forecast forecast;
    json_t *members; /* when the command began */
    bool has_due_nodes, has_hash_tags, wants_hash_tags, is_dry_run, is_forced;
};

/* Before the change: what further workers mean. */
void grow_print_workers(const struct growth *g);
/* After the change. Returns the exit code. */
int grow_report(const struct growth *g);

#endif
