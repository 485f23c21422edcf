// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_BURST_H
#define TRUSTED_STORE_STORE_BURST_H

/* Reads of many keys that wait for memory together (STORE-32). The store must not be changed
 * between the beginning of a burst and its last read. */

#include "trusted/store/store.h"
#include "trusted/store/store_finds.h"

struct store_burst {
    struct store_finds finds;
    bool is_far;       /* Looking ahead pays. */
    bool is_inside;    /* The lookups end in `finds`. Otherwise they are only announced, */
    bool is_announced; /* and a run of them has begun. */
    uint32_t end;      /* Keys before this one need no more looking ahead. */
    uint64_t reshapes; /* of the index, when the burst began */
};

static inline void store_burst_begin(const struct store *s, struct store_burst *b,
                                     const struct bytes *keys, uint32_t n, bool with_values)
{
    b->finds.keys = keys;
    b->finds.n = n;
    b->finds.with_values = with_values;
    b->is_far = n > 1 && store_waits(s);
    b->end = 0;
}

/* The two halves of the next function. */
RESULT store_burst_read_far(struct store *s, struct store_burst *b, uint32_t i, struct mbytes to,
                            struct store_entry *ret);
static inline RESULT store_burst_read_one(struct store *s, const struct store_burst *b, uint32_t i,
                                          struct mbytes to, struct store_entry *ret)
{
    const struct bytes key = b->finds.keys[i];

    return b->finds.with_values ? store_read(s, key, to, ret) : store_find(s, key, ret);
}

/* store_read of key i, or store_find in a burst without values. Keys are read in their order, and
 * some may be left out. */
static inline RESULT store_burst_read(struct store *s, struct store_burst *b, uint32_t i,
                                      struct mbytes to, struct store_entry *ret)
{
    return b->is_far ? store_burst_read_far(s, b, i, to, ret)
                     : store_burst_read_one(s, b, i, to, ret);
}

#endif
