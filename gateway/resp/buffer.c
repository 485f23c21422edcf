// SPDX-License-Identifier: Apache-2.0
#include "gateway/resp/buffer.h"

#include "common/check.h"

enum { SIZE_LEAST = 96, SIZE_SMALL = 4096 };

void *memory_take(struct memory *m, size_t n)
{
    struct allocator *a = m->allocator;
    void *p = n <= m->limit - m->used && n <= a->limit - a->used ? a->take(n) : NULL;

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
        m->allocator->give(p);
    }
}

/* The room left over is proportional to the bytes moved, so appending takes amortized linear time.
 */
static bool grow(struct buffer *b, size_t more)
{
    size_t length = buffer_length(b);
    size_t size = length + more + (length < SIZE_SMALL ? 3 * length : length / 2);
    uint8_t *p;

    size = size < SIZE_LEAST ? SIZE_LEAST : size;
    p = memory_take(b->memory, size);
    if (p == NULL) {
        return false;
    }
    if (b->p != NULL) {
        memcpy(p, b->p + b->start, length);
    }
    memory_give(b->memory, b->p, b->size);
    *b = (struct buffer){.memory = b->memory, .p = p, .end = length, .size = size};
    return true;
}

uint8_t *buffer_extend(struct buffer *b, size_t n)
{
    if (n > b->size - b->end && !grow(b, n)) {
        return NULL;
    }
    b->end += n;
    return b->p + b->end - n;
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

void buffer_clear(struct buffer *b)
{
    memory_give(b->memory, b->p, b->size);
    *b = (struct buffer){.memory = b->memory};
}
