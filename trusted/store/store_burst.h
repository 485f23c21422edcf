// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_STORE_STORE_BURST_H
#define TRUSTED_STORE_STORE_BURST_H

/* Reads of many keys that wait for memory together (STORE-32). The store must not be changed
 * between the beginning of a burst and its last read. */

#include "trusted/store/store.h"
#include "trusted/store/store_record.h"

struct store_burst {
    const struct bytes *keys; /* borrowed */
    uint32_t n;
    bool with_values;
    bool is_far;         /* Looking ahead pays. */
    uint32_t first, end; /* These keys have been looked up ahead, */
    uint32_t found;      /* and these of them have their record here (bits). */
    struct store_record records[STORE_PREFETCH_MAX];
};

static inline void store_burst_begin(const struct store *s, struct store_burst *b,
                                     const struct bytes *keys, uint32_t n, bool with_values)
{
    b->keys = keys;
    b->n = n;
    b->with_values = with_values;
    b->is_far = n > 1 && store_waits(s);
    b->end = 0;
}

/* The two halves of the next function. */
RESULT store_burst_read_far(struct store *s, struct store_burst *b, uint32_t i, struct mbytes to,
                            struct store_entry *ret);
static inline RESULT store_burst_read_one(struct store *s, const struct store_burst *b, uint32_t i,
                                          struct mbytes to, struct store_entry *ret)
{
    return b->with_values ? store_read(s, b->keys[i], to, ret) : store_find(s, b->keys[i], ret);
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
