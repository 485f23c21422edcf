// SPDX-License-Identifier: Apache-2.0
#include "bench/peers/protobuf.h"

enum { TYPE_VARINT = 0, TYPE_LENGTH = 2, TYPE_BITS = 3, HEAD_MAX = 20 };

static size_t put_varint(uint8_t *to, uint64_t number)
{
    size_t n = 0;

    for (; number >= 0x80; number >>= 7) {
        to[n++] = (uint8_t)(number | 0x80);
    }
    to[n] = (uint8_t)number;
    return n + 1;
}

static size_t put_head(uint8_t to[static HEAD_MAX], unsigned field, unsigned type, uint64_t number)
{
    size_t n = put_varint(to, field << TYPE_BITS | type);

    return n + put_varint(to + n, number);
}

bool protobuf_add_number(struct peer_buffer *to, unsigned field, uint64_t number)
{
    uint8_t head[HEAD_MAX];

    return peer_buffer_add(to, head, put_head(head, field, TYPE_VARINT, number));
}

bool protobuf_add_bytes(struct peer_buffer *to, unsigned field, const void *p, size_t n)
{
    uint8_t head[HEAD_MAX];

    return peer_buffer_add(to, head, put_head(head, field, TYPE_LENGTH, n)) &&
           peer_buffer_add(to, p, n);
}

bool protobuf_wrap(struct peer_buffer *to, unsigned field, size_t from)
{
    uint8_t head[HEAD_MAX];
    size_t body_n = to->n - from, head_n = put_head(head, field, TYPE_LENGTH, body_n);

    if (!peer_buffer_add(to, head, head_n)) {
        return false;
    }
    memmove(to->p + from + head_n, to->p + from, body_n);
    memcpy(to->p + from, head, head_n);
    return true;
}

static bool take_varint(struct bytes *from, uint64_t *ret)
{
    *ret = 0;
    for (size_t i = 0; i < from->n && 7 * i < 64; i++) {
        *ret |= (uint64_t)(from->p[i] & 0x7f) << (7 * i);
        if (from->p[i] < 0x80) {
            return bytes_slice(*from, i + 1, from->n - i - 1, from);
        }
    }
    return false;
}

struct protobuf_value protobuf_next(struct bytes *message, unsigned field)
{
    uint64_t key, number;

    while (take_varint(message, &key) && take_varint(message, &number)) {
        struct bytes body = {message->p, key % (1 << TYPE_BITS) == TYPE_LENGTH ? number : 0};

        if (!bytes_slice(*message, body.n, message->n - body.n, message)) {
            break;
        }
        if (key >> TYPE_BITS == field) {
            return (struct protobuf_value){number, body};
        }
    }
    return (struct protobuf_value){0};
}
