// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/watch_wire_internal.h"

#include "trusted/wire/value_head.h"

_Static_assert(WATCH_HEAD_LEN + WATCH_NOTICE_LEN + (int)KEY_MAX <= WATCH_BODY_MAX, "any key fits");

enum err watch_ask_decode(struct bytes from, struct watch_ask *ret)
{
    struct reader r = {.rest = from};
    const uint32_t generation = get_u32(&r);
    const uint8_t is_first = get_u8(&r);
    const struct bytes orders = r.rest;
    struct watch_order order;

    (void)require(&r, from.n <= WATCH_BODY_MAX && generation != 0 && is_first <= 1);
    while (watch_order_get(&r, &order)) {
    }
    if (r.failed) {
        return ERR_MALFORMED;
    }
    *ret = (struct watch_ask){generation, is_first != 0, orders};
    return OK;
}

bool watch_order_get(struct reader *r, struct watch_order *ret)
{
    if (is_at_end(r)) {
        return false;
    }
    ret->kind = (enum watch_order_kind)get_u8(r);
    ret->id = get_u64(r);
    ret->key = get_key(r);
    return require(r, ret->kind == WATCH_ADD_PREFIX ||
                          ret->kind == (ret->key.n == 0 ? WATCH_DROP : WATCH_ADD_KEY));
}

void watch_head_put(struct writer *w, const struct watch_head *m)
{
    put_u8(w, WATCH_PUSH_MARK);
    put_u8(w, m->group);
    put_u32(w, m->generation);
    put_u64(w, m->epoch);
    put_u8(w, m->majority);
    put_u8(w, (uint8_t)m->event);
}

void watch_refusal_put(struct writer *w, const struct watch_refusal *m)
{
    put_u64(w, m->id);
    put_u8(w, (uint8_t)m->err);
}

void watch_notice_put(struct writer *w, const struct watch_notice *m)
{
    put_u64(w, m->id);
    put_u8(w, (uint8_t)((unsigned)m->state | (m->follows_write ? FOLLOWS_WRITE : 0U)));
    put_tag(w, m->tag);
    put_u64(w, m->ttl_ms);
    put_key(w, m->key);
}
