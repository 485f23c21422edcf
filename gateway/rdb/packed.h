// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RDB_PACKED_H
#define GATEWAY_RDB_PACKED_H

/* Walks the compact arrays that Redis stores as single strings. Pure. */

#include "common/codec.h"
#include "gateway/resp/word.h"

enum packing { PACKED_LISTPACK, PACKED_ZIPLIST, PACKED_INTSET, PACKED_ZIPMAP };

struct packed {
    enum packing packing;
    struct reader elements; /* `failed`: the array is malformed */
    uint64_t announced_n, read_n;
    size_t width; /* in an intset */
};

struct packed packed_open(enum packing packing, struct bytes array);
bool packed_has_more(const struct packed *p);
/* An integer is spelt in `room`. Reading past the end fails. */
struct bytes packed_next(struct packed *p, uint8_t room[static WORD_INTEGER_MAX]);
int64_t packed_next_integer(struct packed *p);
/* All of it was read, and was well-formed. */
bool packed_is_done(const struct packed *p);

#endif
