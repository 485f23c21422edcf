// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RESP_BUFFER_H
#define GATEWAY_RESP_BUFFER_H

/* Counted memory, and byte queues that grow in it. Pure: the caller supplies the allocator. */

#include "common/bytes.h"

enum { ALLOCATOR_CLASSES = 64 };

struct allocator {
    void *(*take)(size_t n); /* NULL: out of memory */
    void (*give)(void *p);
    size_t used, limit;
    /* Free lists of small blocks by size. A turn of the gateway frees thousands of them at once,
     * which is far more than malloc's own lists hold. */
    size_t cached, cached_max; /* bytes; 0 turns the lists off, and does not change while in use */
    void *free_lists[ALLOCATOR_CLASSES];
};

/* Frees the cached blocks. */
void allocator_trim(struct allocator *a);

/* One owner's share of an allocator. `failed` stays set after an allocation has failed, so code
 * that builds a reply need not check each step: the owner checks before it sends anything. */
struct memory {
    struct allocator *allocator;
    size_t used, limit;
    bool failed;
};

void *memory_take(struct memory *m, size_t n);
void memory_give(struct memory *m, void *p, size_t n); /* NULL is allowed */

/* Holds the bytes [start, end) of p. An empty buffer holds no memory, and one that has borrowed
 * its bytes has the size 0. */
struct buffer {
    struct memory *memory;
    uint8_t *p;
    size_t start, end, size;
};

static inline size_t buffer_length(const struct buffer *b)
{
    return b->end - b->start;
}

/* Valid until the buffer changes. */
static inline struct bytes buffer_bytes(const struct buffer *b)
{
    return b->p == NULL ? (struct bytes){0} : (struct bytes){b->p + b->start, buffer_length(b)};
}

/* Moves the bytes into a block of this size, which holds them. False: out of memory. */
bool buffer_resize(struct buffer *b, size_t size);
/* The slow half of buffer_extend. */
uint8_t *buffer_grow(struct buffer *b, size_t n);

/* Appends n > 0 bytes for the caller to fill. NULL: out of memory. */
static inline uint8_t *buffer_extend(struct buffer *b, size_t n)
{
    if (b->size <= b->end || n > b->size - b->end) {
        return buffer_grow(b, n);
    }
    b->end += n;
    return b->p + b->end - n;
}

/* Lets an empty buffer refer to bytes that outlast it, and that nobody changes through it. */
static inline void buffer_borrow(struct buffer *b, struct bytes value)
{
    b->p = value.n == 0 ? NULL : (uint8_t *)(uintptr_t)value.p;
    b->end = value.n;
}

void buffer_append(struct buffer *b, struct bytes more);
/* Appends all of `from`, which has the same memory, and empties it. */
void buffer_move(struct buffer *to, struct buffer *from);
/* Removes the first n bytes. */
void buffer_drop(struct buffer *b, size_t n);

static inline void buffer_clear(struct buffer *b)
{
    if (b->p == NULL) {
        return;
    }
    if (b->size != 0) {
        memory_give(b->memory, b->p, b->size);
    }
    *b = (struct buffer){.memory = b->memory};
}

#endif
