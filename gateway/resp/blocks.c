// SPDX-License-Identifier: Apache-2.0
#include "gateway/resp/blocks.h"

enum { BLOCK_MIN = 4 << 10, BLOCK_MAX = 256 << 10, CHUNK_MAX = 64 << 10, SLICE_MIN = 1 << 10 };

struct chunk {
    struct chunk_pool *pool;
    struct chunk **series; /* NULL: nothing more is added */
    size_t references, length, size;
    uint8_t bytes[] __attribute__((counted_by(size)));
};

struct block {
    struct block *next;
    struct chunk *chunk; /* If there is one, `buffer` has only a start and an end in it. */
    struct buffer buffer;
};

static void link_block(struct blocks *q, struct block *b)
{
    b->next = NULL;
    *(q->last == NULL ? &q->first : &q->last->next) = b;
    q->last = b;
    q->length += buffer_length(&b->buffer);
    if (b->chunk != NULL && q->shared_n++ == 0) {
        b->chunk->pool->queues_n++;
    }
}

static struct block *unlink_first(struct blocks *q)
{
    struct block *b = q->first;

    q->first = b->next;
    q->last = q->first == NULL ? NULL : q->last;
    q->length -= buffer_length(&b->buffer);
    if (b->chunk != NULL && --q->shared_n == 0) {
        b->chunk->pool->queues_n--;
    }
    return b;
}

static void free_block(struct blocks *q, struct block *b)
{
    struct chunk *c = b->chunk;

    if (c == NULL) {
        buffer_clear(&b->buffer);
    } else if (--c->references == 0) {
        if (c->series != NULL) {
            chunk_end_series(c->series);
        }
        memory_give(&c->pool->memory, c, sizeof(*c) + c->size);
    }
    memory_give(q->memory, b, sizeof(*b));
}

static void add_block(struct blocks *q, struct buffer *from)
{
    struct block *b = buffer_length(from) == 0 ? NULL : memory_take(q->memory, sizeof(*b));

    if (b == NULL) {
        buffer_clear(from);
        return;
    }
    *b = (struct block){.buffer.memory = q->memory};
    buffer_move(&b->buffer, from);
    link_block(q, b);
}

/* Blocks grow with the queue, so a short one wastes little. */
void blocks_append(struct blocks *q, struct bytes more)
{
    struct buffer fresh = {.memory = q->memory};
    const struct block *last = q->last;
    size_t n = last == NULL || last->chunk != NULL ? 0 : last->buffer.size - last->buffer.end;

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

/* ---- shared bytes ---- */

void chunk_end_series(struct chunk **series)
{
    if (*series != NULL) {
        (*series)->series = NULL;
        *series = NULL;
    }
}

static bool ends_at(const struct blocks *q, const struct chunk *c, size_t end)
{
    return q->last != NULL && q->last->chunk == c && q->last->buffer.end == end;
}

/* The chunks of a series double in size while they are in use, so a short series wastes little. */
static struct chunk *new_chunk(const struct shared_bytes *s, const struct chunk *before)
{
    size_t size = before == NULL ? 0 : 2 * before->size;
    struct chunk *c;

    size = size < CHUNK_MAX ? size : CHUNK_MAX;
    size = size < s->bytes.n ? s->bytes.n : size;
    c = memory_take(&s->pool->memory, sizeof(*c) + size);
    if (c != NULL) {
        *c = (struct chunk){.pool = s->pool, .series = s->series, .size = size};
    }
    if (c != NULL && s->series != NULL) {
        chunk_end_series(s->series);
        *s->series = c;
    }
    return c;
}

/* Bytes that another queue has just added to the series are not stored again. False: out of
 * memory. */
static bool store(struct shared_bytes *s, const struct blocks *q)
{
    struct chunk *c = s->series == NULL ? NULL : *s->series;
    const size_t n = s->bytes.n;

    if (c == NULL || c->length < n || ends_at(q, c, c->length) ||
        memcmp(c->bytes + c->length - n, s->bytes.p, n) != 0) {
        if ((c == NULL || c->size - c->length < n) && (c = new_chunk(s, c)) == NULL) {
            return false;
        }
        bytes_copy(c->bytes + c->length, s->bytes);
        c->length += n;
    }
    s->chunk = c;
    s->start = c->length - n;
    return true;
}

void blocks_share(struct blocks *q, struct buffer *before, struct shared_bytes *more)
{
    struct block *b = NULL;

    if (buffer_length(before) > 0) {
        add_block(q, before);
    }
    if (more->chunk == NULL) { /* A new chunk must not be left without a reference. */
        b = memory_take(q->memory, sizeof(*b));
        if (b == NULL || !store(more, q)) {
            memory_give(q->memory, b, sizeof(*b));
            q->memory->failed = true;
            return;
        }
    }
    if (ends_at(q, more->chunk, more->start)) {
        q->last->buffer.end += more->bytes.n;
        q->length += more->bytes.n;
        memory_give(q->memory, b, sizeof(*b));
    } else if (b != NULL || (b = memory_take(q->memory, sizeof(*b))) != NULL) {
        *b = (struct block){.chunk = more->chunk,
                            .buffer = {.start = more->start, .end = more->start + more->bytes.n}};
        b->chunk->references++;
        link_block(q, b);
    }
}

void blocks_transfer(struct blocks *from, struct blocks *q, struct buffer *tail)
{
    while (from->first != NULL) {
        if (from->first->chunk == NULL) {
            blocks_pop(from, tail);
        } else {
            add_block(q, tail);
            link_block(q, unlink_first(from));
        }
    }
}

static size_t slice_length(const struct blocks *q)
{
    const struct chunk_pool *pool = q->first->chunk->pool;
    size_t most = pool->slices_max / pool->queues_n, n = 0;

    most = most < BLOCK_MAX ? most : BLOCK_MAX;
    most = most < SLICE_MIN ? SLICE_MIN : most;
    for (const struct block *b = q->first; b != NULL && b->chunk != NULL && n < most; b = b->next) {
        n += buffer_length(&b->buffer);
    }
    return n < most ? n : most;
}

static void pop_slice(struct blocks *q, struct buffer *to)
{
    size_t left = slice_length(q);
    uint8_t *next = buffer_extend(to, left);

    while (next != NULL && left > 0 && q->first->chunk != NULL) {
        struct block *b = q->first;
        const size_t n = buffer_length(&b->buffer) < left ? buffer_length(&b->buffer) : left;

        memcpy(next, b->chunk->bytes + b->buffer.start, n);
        next += n;
        left -= n;
        b->buffer.start += n;
        q->length -= n;
        if (buffer_length(&b->buffer) == 0) {
            free_block(q, unlink_first(q));
        }
    }
}

/* ---- the front ---- */

void blocks_pop(struct blocks *q, struct buffer *to)
{
    if (q->first->chunk != NULL) {
        pop_slice(q, to);
    } else {
        struct block *b = unlink_first(q);

        buffer_move(to, &b->buffer);
        free_block(q, b);
    }
}

void blocks_clear(struct blocks *q)
{
    while (q->first != NULL) {
        free_block(q, unlink_first(q));
    }
}
