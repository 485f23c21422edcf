// SPDX-License-Identifier: Apache-2.0
#ifndef BENCH_PEERS_PROTOBUF_H
#define BENCH_PEERS_PROTOBUF_H

/* Numbers and strings in the wire format of Protocol Buffers, which is all that etcd's KV needs. */

#include "bench/peers/peer.h"
#include "common/bytes.h"

/* False: no memory. */
bool protobuf_add_number(struct peer_buffer *to, unsigned field, uint64_t number);
bool protobuf_add_bytes(struct peer_buffer *to, unsigned field, const void *p, size_t n);
/* Makes everything from the offset `from` on an embedded message. */
bool protobuf_wrap(struct peer_buffer *to, unsigned field, size_t from);

struct protobuf_value {
    uint64_t number;
    struct bytes bytes;
};
/* Takes the message up to the next occurrence of the field. Without one the value is all zero. */
struct protobuf_value protobuf_next(struct bytes *message, unsigned field);

static inline struct protobuf_value protobuf_find(struct bytes message, unsigned field)
{
    return protobuf_next(&message, field);
}

#endif
