// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_SIEVE_H
#define TRUSTED_STORE_STORE_SIEVE_H

/* Lookups that are made together in an index with cold leaves, and what they have found. */

#include "trusted/store/store_cache.h"

enum { STORE_SIEVE_MAX = 64 };

/* Where a key that the cache does not know goes down. */
struct store_way {
    struct store_node *parent; /* of its leaf */
    uint16_t at;
    uint8_t key; /* its number */
};

struct store_sieve {
    uint64_t found, absent; /* A bit for each key. One that has neither lies in a lost leaf. */
    struct store_record records[STORE_SIEVE_MAX];
    struct store_probe probes[STORE_SIEVE_MAX];
};

static inline bool store_sieve_has(uint64_t set, uint32_t i)
{
    return (set >> i & 1) != 0;
}

#endif
