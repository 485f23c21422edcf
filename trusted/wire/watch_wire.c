// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/watch_wire.h"

#include "trusted/wire/value_head.h"

_Static_assert(WATCH_HEAD_LEN + WATCH_NOTICE_LEN + (int)KEY_MAX <= WATCH_BODY_MAX, "any key fits");

enum { FOLLOWS_WRITE = 0x80 };

static bool is_at_end(const struct reader *r)
{
    return r->failed || r->rest.n == 0;
}

static bool require(struct reader *r, bool is_legal)
{
    r->failed = r->failed || !is_legal;
    return !r->failed;
}

static void put_key(struct writer *w, struct bytes key)
{
    put_u16(w, (uint16_t)key.n);
    put_bytes(w, key);
}

static struct bytes get_key(struct reader *r)
{
    const uint16_t n = get_u16(r);

    (void)require(r, n <= KEY_MAX);
    return get_bytes(r, n);
}

void watch_ask_put_head(struct writer *w, const struct watch_ask *m)
{
    put_u32(w, m->generation);
    put_u8(w, m->is_first);
}

RESULT watch_ask_decode(struct bytes from, struct watch_ask *ret)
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

void watch_order_put(struct writer *w, const struct watch_order *m)
{
    put_u8(w, (uint8_t)m->kind);
    put_u64(w, m->id);
    put_key(w, m->key);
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

bool watch_head_get(struct reader *r, struct watch_head *ret)
{
    const uint8_t mark = get_u8(r);

    ret->group = get_u8(r);
    ret->generation = get_u32(r);
    ret->epoch = get_u64(r);
    ret->majority = get_u8(r);
    ret->event = (enum watch_feed_event)get_u8(r);
    return require(r, mark == WATCH_PUSH_MARK && ret->group < GROUPS_MAX && ret->generation != 0 &&
                          ret->majority >= 1 && ret->majority <= NODES_MAX &&
                          ret->event <= WATCH_FEED_ENDED);
}

void watch_refusal_put(struct writer *w, const struct watch_refusal *m)
{
    put_u64(w, m->id);
    put_u8(w, (uint8_t)m->err);
}

bool watch_refusal_get(struct reader *r, struct watch_refusal *ret)
{
    if (is_at_end(r)) {
        return false;
    }
    ret->id = get_u64(r);
    ret->err = (enum err)get_u8(r);
    return require(r, ret->err == ERR_POLICY || ret->err == ERR_ENCLAVE_MEMORY);
}

void watch_notice_put(struct writer *w, const struct watch_notice *m)
{
    put_u64(w, m->id);
    put_u8(w, (uint8_t)((unsigned)m->state | (m->follows_write ? FOLLOWS_WRITE : 0U)));
    put_tag(w, m->tag);
    put_u64(w, m->ttl_ms);
    put_key(w, m->key);
}

bool watch_notice_get(struct reader *r, struct watch_notice *ret)
{
    uint8_t state;

    if (is_at_end(r)) {
        return false;
    }
    ret->id = get_u64(r);
    state = get_u8(r);
    ret->state = (enum look_state)(state % FOLLOWS_WRITE);
    ret->follows_write = state >= FOLLOWS_WRITE;
    ret->tag = get_tag(r);
    ret->ttl_ms = get_u64(r);
    ret->key = get_key(r);
    return require(r, ret->state <= LOOK_ASK &&
                          tag_is_zero(ret->tag) ==
                              (ret->state == LOOK_ABSENT || ret->state == LOOK_ASK) &&
                          ret->ttl_ms <= (ret->state == LOOK_LIVE ? TTL_MS_MAX : 0));
}
