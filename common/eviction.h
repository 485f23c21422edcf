// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_EVICTION_H
#define COMMON_EVICTION_H

/* The eviction policy of a cluster: which keys a full store may delete to make room. All zero means
 * none. docs/internals/protocol/eviction.md */

#include "common/bytes.h"

#include <stdbool.h>
#include <string.h>

enum eviction_mode {
    EVICTION_NONE = 0,
    EVICTION_ALLKEYS_LRU,
    EVICTION_VOLATILE_LRU, /* only keys with a time to live */
    EVICTION_VOLATILE_TTL, /* the same, those that end soonest first */
    EVICTION_MODES_N,
};

enum { EVICTION_PREFIXES_MAX = 8, EVICTION_PREFIX_MAX = 63 };

/* Unused bytes are zero. */
struct eviction {
    uint8_t mode;
    uint8_t prefixes_n; /* 0: all keys */
    char prefixes[EVICTION_PREFIXES_MAX][EVICTION_PREFIX_MAX + 1];
};

static inline bool eviction_equal(const struct eviction *a, const struct eviction *b)
{
    return memcmp(a, b, sizeof(*a)) == 0;
}

/* The names are those of Redis' maxmemory-policy. */
static inline const char *eviction_name(unsigned mode)
{
    static const char names[EVICTION_MODES_N][16] = {"noeviction", "allkeys-lru", "volatile-lru",
                                                     "volatile-ttl"};

    return names[mode < EVICTION_MODES_N ? mode : 0];
}

static inline struct bytes eviction_prefix(const struct eviction *e, unsigned i)
{
    size_t n = 0;

    while (n < EVICTION_PREFIX_MAX && e->prefixes[i][n] != 0) {
        n++;
    }
    return (struct bytes){(const uint8_t *)e->prefixes[i], n};
}

/* Whether the key begins with one of the prefixes, if there are any. */
static inline bool eviction_covers(const struct eviction *e, struct bytes key)
{
    for (unsigned i = 0; i < e->prefixes_n; i++) {
        const struct bytes prefix = eviction_prefix(e, i);

        if (key.n >= prefix.n && memcmp(key.p, prefix.p, prefix.n) == 0) {
            return true;
        }
    }
    return e->prefixes_n == 0;
}

#endif
