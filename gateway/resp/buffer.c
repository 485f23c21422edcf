// SPDX-License-Identifier: Apache-2.0
#include "gateway/resp/buffer.h"

#include "common/arithmetic.h"
#include "common/check.h"
#include "common/prefetch.h"

enum { SIZE_LEAST = 96, SIZE_SMALL = 4096 };

enum { CLASS_BYTES = 64, PREFETCHED_CLASSES = 12 };

/* The blocks of class i have (i + 1) * CLASS_BYTES bytes. ALLOCATOR_CLASSES or more: none. */
static size_t class_of(const struct allocator *a, size_t n)
{
    return a->cached_max == 0 ? ALLOCATOR_CLASSES : (n - 1) / CLASS_BYTES;
}

static inline void *pop_block(struct allocator *a, size_t i)
{
    void **block = a->free_lists[i];

    a->free_lists[i] = *block;
    if (*block != NULL && i < PREFETCHED_CLASSES) { /* A pipeline takes the next one soon. */
        prefetch(*block, (i + 1) * CLASS_BYTES);
    }
    a->cached -= (i + 1) * CLASS_BYTES;
    return block;
}

static void *take_block(struct allocator *a, size_t n)
{
    const size_t i = class_of(a, n);

    if (i >= ALLOCATOR_CLASSES) {
        return a->take(n);
    }
    return a->free_lists[i] != NULL ? pop_block(a, i) : a->take((i + 1) * CLASS_BYTES);
}

static void give_block(struct allocator *a, void *p, size_t n)
{
    const size_t i = class_of(a, n);

    if (i >= ALLOCATOR_CLASSES || a->cached >= a->cached_max) {
        a->give(p);
        return;
    }
    *(void **)p = a->free_lists[i];
    a->free_lists[i] = p;
    a->cached += (i + 1) * CLASS_BYTES;
}

void allocator_trim(struct allocator *a)
{
    for (size_t i = 0; i < ALLOCATOR_CLASSES; i++) {
        while (a->free_lists[i] != NULL) {
            a->give(pop_block(a, i));
        }
    }
}

void *memory_take(struct memory *m, size_t n)
{
    struct allocator *a = m->allocator;
    void *p = n <= m->limit - m->used && n <= a->limit - a->used ? take_block(a, n) : NULL;

    if (p == NULL) {
        m->failed = true;
        return NULL;
    }
    m->used += n;
    a->used += n;
    return p;
}

void memory_give(struct memory *m, void *p, size_t n)
{
    if (p != NULL) {
        m->used -= n;
        m->allocator->used -= n;
        give_block(m->allocator, p, n);
    }
}

bool buffer_resize(struct buffer *b, size_t size)
{
    const size_t length = buffer_length(b);
    uint8_t *p = memory_take(b->memory, size);

    if (p == NULL) {
        return false;
    }
    if (b->p != NULL) {
        memcpy(p, b->p + b->start, length);
        buffer_clear(b);
    }
    *b = (struct buffer){.memory = b->memory, .p = p, .end = length, .size = size};
    return true;
}

/* The room left over is proportional to the bytes moved, so appending takes amortized linear time.
 */
uint8_t *buffer_grow(struct buffer *b, size_t n)
{
    const size_t length = buffer_length(b);
    const size_t size = length + n + (length < SIZE_SMALL ? 3 * length : length / 2);

    if (b->p == NULL) { /* Every reply begins here. */
        b->p = memory_take(b->memory, greater(n, SIZE_LEAST));
        b->size = b->p == NULL ? 0 : greater(n, SIZE_LEAST);
        b->end = b->p == NULL ? 0 : n;
        return b->p;
    }
    if (!buffer_resize(b, greater(size, SIZE_LEAST))) {
        return NULL;
    }
    b->end += n;
    return b->p + length;
}

void buffer_append(struct buffer *b, struct bytes more)
{
    uint8_t *to = more.n == 0 ? NULL : buffer_extend(b, more.n);

    if (to != NULL) {
        memcpy(to, more.p, more.n);
    }
}

void buffer_move(struct buffer *to, struct buffer *from)
{
    CHECK(to->memory == from->memory);
    if (to->p == NULL) {
        *to = *from;
        *from = (struct buffer){.memory = to->memory};
    } else {
        buffer_append(to, buffer_bytes(from));
        buffer_clear(from);
    }
}

void buffer_drop(struct buffer *b, size_t n)
{
    CHECK(n <= buffer_length(b));
    b->start += n;
    if (b->start == b->end) {
        buffer_clear(b);
    }
}
