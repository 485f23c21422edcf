// SPDX-License-Identifier: Apache-2.0
/* The client's half of watch_wire.h, which replicas do not link. */
#include "trusted/wire/watch_wire_internal.h"

#include "trusted/wire/value_head.h"

void watch_ask_put_head(struct writer *w, const struct watch_ask *m)
{
    put_u32(w, m->generation);
    put_u8(w, m->is_first);
}

void watch_order_put(struct writer *w, const struct watch_order *m)
{
    put_u8(w, (uint8_t)m->kind);
    put_u64(w, m->id);
    put_key(w, m->key);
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

bool watch_refusal_get(struct reader *r, struct watch_refusal *ret)
{
    if (is_at_end(r)) {
        return false;
    }
    ret->id = get_u64(r);
    ret->err = (enum err)get_u8(r);
    return require(r, ret->err == ERR_POLICY || ret->err == ERR_ENCLAVE_MEMORY);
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
