// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_GROW_H
#define SIM_GROW_H

/* Arrays for the checkers, which end the program when memory runs out. */

#include "common/check.h"

#include <stdlib.h>

/* Makes room for element `n` in an array that has room for *cap elements. */
static inline void *grow(void *p, size_t n, size_t *cap, size_t size)
{
    void *q = p;

    if (n >= *cap) {
        *cap = 2 * n + 4;
        q = realloc(p, *cap * size);
    }
    CHECK(q != NULL);
    return q;
}

static inline void *zeroed(size_t n, size_t size)
{
    void *p = calloc(n + 1, size);

    CHECK(p != NULL);
    return p;
}

#endif
