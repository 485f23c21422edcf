// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_UPGRADE_SPLIT_FORECAST_H
#define ADMIN_UPGRADE_SPLIT_FORECAST_H

/* What a split will make faster or slower, from the commits that the nodes have counted. */

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

struct split_forecast {
    uint64_t nodes, nodes_serving, nodes_serving_after;
    uint64_t commits_in_one_tag, commits_across_tags; /* staged, and of several keys */
    bool is_divided;                                  /* before the split */
    bool has_workers;                                 /* more than one */
    bool uses_hash_tags;                              /* after it */
};

/* `cluster` is the answer of /v1/members. */
struct split_forecast split_forecast_make(const json_t *cluster, uint64_t groups,
                                          bool wants_hash_tags);
void split_forecast_print(const struct split_forecast *f);
json_t *split_forecast_json(const struct split_forecast *f);

#endif
