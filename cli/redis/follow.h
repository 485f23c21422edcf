// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_REDIS_FOLLOW_H
#define CLI_REDIS_FOLLOW_H

/* Repeats the writes of a source at the gateway, in their order. */

#include "cli/redis/gateway_child.h"
#include "cli/redis/primary.h"
#include "gateway/resp/parser.h"

struct follow {
    struct primary *source;
    struct gateway_child *child;
    bool merges; /* The cluster has other keys, which no flush of the source may take. */

    uint64_t writes_n;
    bool has_reached_switch;
    bool has_held; /* hold.h */

    struct buffer input;
    struct resp_parser parser;
    int64_t offset; /* of `input` */
    bool is_in_multi;
};

/* Until redis_is_interrupted, and then up to what the source has done by that time; or until the
 * source is lost. */
void follow_run(struct follow *f, int64_t database);
/* The writes that have arrived since follow_run ended, deletions aside: a key may just expire. */
uint64_t follow_count_late_writes(struct follow *f);

#endif
