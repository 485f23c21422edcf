// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RESP_BLOCKS_H
#define GATEWAY_RESP_BLOCKS_H

/* A long byte queue as a list of buffers. It grows without copying what it holds, so the backlog of
 * one connection never stalls the others. Several queues can share bytes, which then lie in a
 * reference-counted chunk. Pure. All zero but `memory`: empty. */

#include "gateway/resp/buffer.h"

struct blocks {
    struct memory *memory;
    struct block *first, *last;
    size_t length;
    size_t shared_n; /* blocks that refer to a chunk */
};

struct chunk_pool {
    struct memory memory;
    size_t slices_max; /* bytes that blocks_pop may copy out of chunks, for all queues together */
    size_t queues_n;   /* that refer to a chunk */
};

/* Bytes for several queues. The first queue that takes them copies them into a chunk, and no queue
 * may be read until the last has taken them. */
struct shared_bytes {
    struct bytes bytes;
    struct chunk_pool *pool;
    /* The open chunk of a series, such as the messages of a channel, or NULL. A queue needs only
     * one block for a whole run of a series. The pointer is cleared when its chunk is freed. */
    struct chunk **series;
    struct chunk *chunk; /* starts as NULL */
    size_t start;
};

/* Call it before the place of the pointer is freed. */
void chunk_end_series(struct chunk **series);

void blocks_append(struct blocks *q, struct bytes more);
/* Appends all of `from`, which has the same memory, and empties it. */
void blocks_push(struct blocks *q, struct buffer *from);
/* Appends all of `before`, which is emptied, and then a reference to the bytes. */
void blocks_share(struct blocks *q, struct buffer *before, struct shared_bytes *more);
/* Empties `from` into the queue that consists of `q` and, behind it, `tail`. */
void blocks_transfer(struct blocks *from, struct blocks *q, struct buffer *tail);
/* Moves the first block of a queue that has one to the end of `to`. Of shared bytes it copies a
 * slice, which is the shorter the more queues share bytes. */
void blocks_pop(struct blocks *q, struct buffer *to);
void blocks_clear(struct blocks *q);

#endif
