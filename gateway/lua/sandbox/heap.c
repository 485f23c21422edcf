// SPDX-License-Identifier: Apache-2.0
#include "gateway/lua/sandbox/heap.h"

enum { SLAB_LEN = 8 << 10 };

struct heap_block {
    LIST_ENTRY(heap_block) link;
    size_t size;
};

static size_t class_of(size_t n)
{
    return (n - 1) / HEAP_GRAIN;
}

static void *take_block(struct heap *h, size_t n)
{
    const size_t left = h->limit - h->used;
    struct heap_block *b =
        n < left && sizeof(*b) <= left - n ? memory_take(h->memory, sizeof(*b) + n) : NULL;

    if (b == NULL) {
        return NULL;
    }
    b->size = sizeof(*b) + n;
    h->used += b->size;
    LIST_INSERT_HEAD(&h->blocks, b, link);
    return b + 1;
}

static void give_block(struct heap *h, struct heap_block *b)
{
    LIST_REMOVE(b, link);
    h->used -= b->size;
    memory_give(h->memory, b, b->size);
}

void *heap_take(struct heap *h, size_t n)
{
    void *p;

    if (n > HEAP_SMALL_MAX) {
        return take_block(h, n);
    }
    p = h->free_lists[class_of(n)];
    if (p != NULL) {
        h->free_lists[class_of(n)] = *(void **)p;
        return p;
    }
    n = (class_of(n) + 1) * HEAP_GRAIN;
    if (h->slab.n < n) {
        p = take_block(h, SLAB_LEN);
        if (p == NULL) {
            return NULL;
        }
        h->slab = (struct mbytes){p, SLAB_LEN};
    }
    h->slab.n -= n;
    return h->slab.p + h->slab.n;
}

void heap_give(struct heap *h, void *p, size_t n)
{
    if (n > HEAP_SMALL_MAX) {
        give_block(h, (struct heap_block *)p - 1);
    } else {
        *(void **)p = h->free_lists[class_of(n)];
        h->free_lists[class_of(n)] = p;
    }
}

void *heap_resize(struct heap *h, void *p, size_t old, size_t n)
{
    void *to;

    if (old <= HEAP_SMALL_MAX && class_of(old) == class_of(n)) {
        return p;
    }
    to = heap_take(h, n);
    if (to != NULL) {
        memcpy(to, p, old < n ? old : n);
        heap_give(h, p, old);
    }
    return to;
}

void heap_clear(struct heap *h)
{
    for (struct heap_block *b = LIST_FIRST(&h->blocks), *next; b != NULL; b = next) {
        next = LIST_NEXT(b, link);
        memory_give(h->memory, b, b->size);
    }
    *h = (struct heap){.memory = h->memory, .limit = h->limit};
}
