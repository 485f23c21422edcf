// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_FINDS_H
#define TRUSTED_STORE_STORE_FINDS_H

/* Lookups that are under way together, and the records of those that have ended last. */

#include "common/bytes.h"
#include "trusted/store/store_record.h"

enum {
    STORE_FINDS_GROUP = 4, /* lookups that move together */
    STORE_FINDS_STEPS = 4, /* turns that a lookup takes */
    STORE_FINDS_MAX = 16,
};

struct store_node;

/* Key i has the place i % STORE_FINDS_MAX. */
struct store_finds {
    const struct bytes *keys; /* borrowed */
    uint32_t n;
    uint32_t turns;
    bool with_values;
    bool found[STORE_FINDS_MAX];
    uint16_t entries[STORE_FINDS_MAX];
    struct store_node *nodes[STORE_FINDS_MAX];
    struct store_record records[STORE_FINDS_MAX];
};

#endif
