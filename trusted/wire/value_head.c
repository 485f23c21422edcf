// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/value_head.h"

bool value_head_is_legal(struct bytes value)
{
    uint64_t ttl_ms;

    if (value.n < VALUE_HEAD_LEN || value.n > VALUE_MAX ||
        value.p[VALUE_STOPWATCH_LEN] != VALUE_PART_LEASE) {
        return false;
    }
    ttl_ms = value_head_decode(value.p).ttl_ms;
    return ttl_ms != 0 && ttl_ms <= TTL_MS_MAX;
}

struct value_head value_head_decode(const uint8_t from[static VALUE_HEAD_LEN])
{
    struct reader r = {.rest = {from, VALUE_HEAD_LEN}};
    struct value_head h;

    h.watch.ends_ms = get_u64(&r);
    h.watch.heard_ms = get_u64(&r);
    h.watch.copy = get_u16(&r);
    h.watch.witnesses = get_u8(&r);
    (void)get_u8(&r);
    h.since = get_u32(&r);
    h.ttl_ms = get_u64(&r);
    return h;
}

void value_head_encode(const struct value_head *h, uint8_t to[static VALUE_HEAD_LEN])
{
    struct writer w = {.to.n = VALUE_HEAD_LEN};

    w.to.p = to;
    put_u64(&w, h->watch.ends_ms);
    put_u64(&w, h->watch.heard_ms);
    put_u16(&w, h->watch.copy);
    put_u8(&w, h->watch.witnesses);
    put_u8(&w, VALUE_PART_LEASE);
    put_u32(&w, h->since);
    put_u64(&w, h->ttl_ms);
}
