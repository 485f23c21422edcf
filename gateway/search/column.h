// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_COLUMN_H
#define GATEWAY_SEARCH_COLUMN_H

/*
 * An array whose items never move. It grows by chunks, which double from one item until they are
 * full size. So a small column is small, and a large one grows without a long copy.
 */

#include "gateway/resp/buffer.h"

struct column {
    size_t width;         /* of an item; 0 for a column that is not used */
    unsigned shift;       /* A chunk of full size has 2^shift items. */
    struct buffer chunks; /* their addresses */
};

struct column column_new(struct memory *memory, size_t width);
/* Allocates or frees chunks, for n items. New items are not cleared. Returns false for lack of
 * memory. */
bool column_resize(struct column *c, size_t n);

/* The number of bits that i needs. */
static inline unsigned bit_width(size_t i)
{
    return 63 - (unsigned)__builtin_clzll(2 * i + 1);
}

static inline __attribute__((always_inline)) void *column_at(const struct column *c, size_t i)
{
    uint8_t *const *chunks = (void *)c->chunks.p;

    if (i >> c->shift == 0) {
        return chunks[bit_width(i)] + (i - ((size_t)1 << bit_width(i) >> 1)) * c->width;
    }
    return chunks[c->shift + (i >> c->shift)] + (i & (((size_t)1 << c->shift) - 1)) * c->width;
}

#endif
