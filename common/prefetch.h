// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_PREFETCH_H
#define COMMON_PREFETCH_H

#include <stddef.h>
#include <stdint.h>

/* Asks for every cache line that these bytes lie in, wherever in a line they begin. gcc drops a
 * call that it has not inlined, because the function has no effect. */
static inline __attribute__((always_inline)) void prefetch(const void *p, size_t bytes)
{
    enum { LINE_BYTES = 64 };

    for (size_t i = 0; i < bytes; i += LINE_BYTES) {
        __builtin_prefetch((const uint8_t *)p + i);
    }
    __builtin_prefetch((const uint8_t *)p + bytes - 1);
}

/* Keeps gcc from dropping the calls of a function that does nothing but prefetch. */
#define PREFETCHES_COUNT() __asm__ volatile("")

#endif
