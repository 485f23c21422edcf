// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RESP_BLOCKS_H
#define GATEWAY_RESP_BLOCKS_H

/* A long byte queue as a list of buffers. It grows without copying what it holds, so the backlog of
 * one connection never stalls the others. Pure. All zero but `memory`: empty. */

#include "gateway/resp/buffer.h"

struct blocks {
    struct memory *memory;
    struct block *first, *last;
    size_t length;
};

void blocks_append(struct blocks *q, struct bytes more);
/* Appends all of `from`, which has the same memory, and empties it. */
void blocks_push(struct blocks *q, struct buffer *from);
/* Moves the first block of a queue that has one to the end of `to`. */
void blocks_pop(struct blocks *q, struct buffer *to);
void blocks_clear(struct blocks *q);

#endif
