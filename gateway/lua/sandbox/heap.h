// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_LUA_SANDBOX_HEAP_H
#define GATEWAY_LUA_SANDBOX_HEAP_H

/* The memory of one interpreter. It can be freed as a whole, whatever state Lua is in. */

#include "gateway/resp/buffer.h"

#include <sys/queue.h>

enum { HEAP_GRAIN = 16, HEAP_SMALL_MAX = 256 };

struct heap {
    struct memory *memory;
    size_t used, limit;
    LIST_HEAD(, heap_block) blocks;
    /* Small pieces are cut from slabs, and return to a free list for their size. */
    struct mbytes slab;
    void *free_lists[HEAP_SMALL_MAX / HEAP_GRAIN];
};

/* For n > 0. NULL: past the limit, or out of memory. */
void *heap_take(struct heap *h, size_t n);
void heap_give(struct heap *h, void *p, size_t n);
/* Like realloc, for sizes above zero. */
void *heap_resize(struct heap *h, void *p, size_t old, size_t n);
void heap_clear(struct heap *h);

#endif
