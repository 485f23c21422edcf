// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RDB_WORD_LIST_H
#define GATEWAY_RDB_WORD_LIST_H

/* A list of words, each behind its length, as in the stored definition of an index (SRCH-1). */

#include "common/codec.h"
#include "gateway/resp/buffer.h"

static inline void word_list_add(struct buffer *list, struct bytes word)
{
    uint8_t length[sizeof(uint32_t)];

    put_u32(&(struct writer){.to = {length, sizeof(length)}}, (uint32_t)word.n);
    buffer_append(list, (struct bytes){length, sizeof(length)});
    buffer_append(list, word);
}

/* At the end it fails the reader, and returns an empty word. */
static inline struct bytes word_list_next(struct reader *list)
{
    return get_bytes(list, get_u32(list));
}

#endif
