// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CONFIG_GATEWAY_HABITS_H
#define TRUSTED_CONFIG_GATEWAY_HABITS_H

/* How a gateway runs the commands of one user. docs/internals/protocol/gateway.md */

#include <stdbool.h>
#include <stdint.h>

enum {
    GATEWAY_TIMEOUT_MS = 35000,     /* The default outlasts a stall of 30 s and the reconnection. */
    GATEWAY_SHORT_TIMEOUT_MS = 900, /* It replaces the default while the cluster is failing. */
    GATEWAY_TIMEOUT_MS_MIN = 10,
    GATEWAY_TIMEOUT_MS_MAX = 60000,
};

/* Which commands of one connection may be under way together, GW-4. */
enum gateway_pipeline {
    PIPELINE_ORDERED = 0, /* reads of different keys */
    PIPELINE_SERIAL,      /* none */
    PIPELINE_PER_KEY,     /* any of different keys */
};

struct gateway_habits {
    enum gateway_pipeline pipeline;
    bool one_by_one;    /* MULTI, MSET, MGET, DEL and EXISTS run key by key, GW-5 */
    bool reads_in_zone; /* Reads of one key may be stale, GW-60 */
    uint32_t timeout_ms;
};

#endif
