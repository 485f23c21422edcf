// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/value_head.h"

static uint8_t parts_of(const struct value_head *h)
{
    return (uint8_t)((h->ttl_ms != 0 ? VALUE_PART_LEASE : 0) |
                     (h->is_intent ? VALUE_PART_INTENT : 0) |
                     (h->was_absent ? VALUE_PART_WAS_ABSENT : 0) | h->kind << VALUE_KIND_SHIFT);
}

bool value_head_is_legal(struct bytes value)
{
    struct value_head h;

    if (value.n < VALUE_HEAD_LEN || value.n > VALUE_MAX) {
        return false;
    }
    h = value_head_decode(value.p);
    if (value.p[VALUE_STOPWATCH_LEN] != parts_of(&h) || h.ttl_ms > TTL_MS_MAX ||
        h.kind > (h.was_absent ? 0 : VALUE_KIND_MAX)) {
        return false;
    }
    if (h.is_intent) {
        return txn_intent_is_legal(value_body(true, value), h.was_absent ? 0 : VALUE_MAX,
                                   VALUE_MAX);
    }
    return !h.was_absent && (h.ttl_ms != 0 || h.undone != 0 || h.kind != 0);
}

struct value_head value_head_decode(const uint8_t from[static VALUE_HEAD_LEN])
{
    struct reader r = {.rest = {from, VALUE_HEAD_LEN}};
    struct value_head h;

    h.watch.ends_ms = get_u64(&r);
    h.watch.heard_ms = get_u64(&r);
    h.watch.copy = get_u16(&r);
    h.watch.witnesses = get_u8(&r);
    h.is_intent = value_is_intent(from);
    h.kind = value_kind(true, from);
    h.was_absent = (get_u8(&r) & VALUE_PART_WAS_ABSENT) != 0;
    h.since = get_u32(&r);
    h.ttl_ms = get_u64(&r);
    h.undone = get_u32(&r);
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
    put_u8(&w, parts_of(h));
    put_u32(&w, h->since);
    put_u64(&w, h->ttl_ms);
    put_u32(&w, h->undone);
}
