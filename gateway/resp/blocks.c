// SPDX-License-Identifier: Apache-2.0
#include "gateway/resp/blocks.h"

enum { BLOCK_MIN = 4 << 10, BLOCK_MAX = 256 << 10 };

struct block {
    struct block *next;
    struct buffer buffer;
};

static void add_block(struct blocks *q, struct buffer *from)
{
    struct block *b = memory_take(q->memory, sizeof(*b));

    if (b == NULL) {
        buffer_clear(from);
        return;
    }
    *b = (struct block){.buffer.memory = q->memory};
    q->length += buffer_length(from);
    buffer_move(&b->buffer, from);
    *(q->last == NULL ? &q->first : &q->last->next) = b;
    q->last = b;
}

/* Blocks grow with the queue, so a short one wastes little. */
void blocks_append(struct blocks *q, struct bytes more)
{
    struct buffer fresh = {.memory = q->memory};
    size_t n = q->last == NULL ? 0 : q->last->buffer.size - q->last->buffer.end;

    n = n < more.n ? n : more.n;
    if (n > 0) {
        buffer_append(&q->last->buffer, (struct bytes){more.p, n});
        q->length += n;
    }
    if (n == more.n) {
        return;
    }
    more = (struct bytes){more.p + n, more.n - n};
    fresh.size = q->length < BLOCK_MIN ? BLOCK_MIN : q->length < BLOCK_MAX ? q->length : BLOCK_MAX;
    fresh.size = fresh.size < more.n ? more.n : fresh.size;
    fresh.p = memory_take(q->memory, fresh.size);
    if (fresh.p != NULL) {
        buffer_append(&fresh, more);
        add_block(q, &fresh);
    }
}

void blocks_push(struct blocks *q, struct buffer *from)
{
    if (buffer_length(from) >= BLOCK_MAX) {
        add_block(q, from);
    } else {
        blocks_append(q, buffer_bytes(from));
        buffer_clear(from);
    }
}

void blocks_pop(struct blocks *q, struct buffer *to)
{
    struct block *b = q->first;

    q->first = b->next;
    q->last = q->first == NULL ? NULL : q->last;
    q->length -= buffer_length(&b->buffer);
    buffer_move(to, &b->buffer);
    memory_give(q->memory, b, sizeof(*b));
}

void blocks_clear(struct blocks *q)
{
    while (q->first != NULL) {
        struct buffer dropped = {.memory = q->memory};

        blocks_pop(q, &dropped);
        buffer_clear(&dropped);
    }
}
