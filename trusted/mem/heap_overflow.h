// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_MEM_HEAP_OVERFLOW_H
#define TRUSTED_MEM_HEAP_OVERFLOW_H

/* A heap with a small region, for owners of which most are idle. Large blocks, and small ones that
 * find the region full, come from another allocator. */

#include "trusted/mem/heap.h"

struct heap_overflow {
    void *(*take)(struct heap_overflow *o, size_t n); /* aligned to 64 bytes; NULL: no memory */
    void (*give)(struct heap_overflow *o, void *p);
    size_t limit; /* of the bytes that are taken */
};

/* As heap_init, for a region of at least 128 KiB. The heap must have no movable blocks. */
struct heap *heap_init_with_overflow(void *region, size_t region_bytes, struct heap_overflow *o);
/* heap_alloc for a block that stays long. It leaves a small region to those that come and go. */
void *heap_alloc_lasting(struct heap *h, size_t n);

#endif
