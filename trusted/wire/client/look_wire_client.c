// SPDX-License-Identifier: Apache-2.0
/* The client's half of look_wire.h and read_wire.h, which replicas do not link. */
#include "trusted/wire/look_wire.h"

#include "common/check.h"
#include "common/codec.h"
#include "trusted/wire/read_wire.h"
#include "trusted/wire/value_head.h"

void look_ask_encode_head(unsigned flags, uint32_t n, uint8_t to[static LOOK_ASK_HEAD_LEN])
{
    struct writer w = {.to.n = LOOK_ASK_HEAD_LEN};

    CHECK((n >= 1 || flags == LOOK_FLAGS_OWN_FENCE) && n <= LOOK_KEYS_MAX);
    w.to.p = to;
    put_u8(&w, (uint8_t)flags);
    put_u16(&w, (uint16_t)n);
}

struct bytes look_relayed_decode(struct bytes *from)
{
    struct reader r = {.rest = *from};
    struct bytes response = get_bytes(&r, get_u16(&r));

    *from = r.rest;
    return response;
}

enum err look_witness_decode(struct bytes *from, struct look_witness *ret)
{
    struct reader r = {.rest = *from};

    if (!reader_has(&r, 8 + 4 + 1 + 1 + 1)) {
        return ERR_MALFORMED;
    }
    *ret = (struct look_witness){.epoch = get_u64(&r)};
    ret->gc = get_u32(&r);
    ret->majority = get_u8(&r);
    ret->place = get_u8(&r);
    ret->members_n = get_u8(&r);
    if (ret->members_n > NODES_MAX || ret->place >= ret->members_n || ret->majority < 1 ||
        ret->majority > ret->members_n) {
        return ERR_MALFORMED;
    }
    get_array(&r, (uint8_t *)ret->bonds, ret->members_n * sizeof(ret->bonds[0]));
    if (r.failed) {
        return ERR_MALFORMED;
    }
    *from = r.rest;
    return OK;
}

bool look_witnesses_agree(const struct look_witness *a, const struct look_witness *b)
{
    return a->epoch == b->epoch && a->gc == b->gc && a->majority == b->majority &&
           a->members_n == b->members_n && a->place != b->place && a->bonds[b->place] != 0 &&
           a->bonds[b->place] == b->bonds[a->place];
}

/* Splits the kind off the state. Returns false unless the item has the one form of that state. */
static bool take_state(struct look_item *m)
{
    m->kind = (uint8_t)(m->state >> VALUE_KIND_SHIFT);
    m->state = (enum look_state)(m->state & VALUE_BELOW_KIND);
    if (m->kind > (m->state == LOOK_LIVE ? VALUE_KIND_MAX : 0)) {
        return false;
    }
    switch (m->state) {
    case LOOK_LIVE:
        return !tag_is_zero(m->tag);
    case LOOK_TOMBSTONE:
    case LOOK_INTENT:
        return !tag_is_zero(m->tag) && m->value.n == 0;
    case LOOK_ABSENT:
    case LOOK_ASK:
        return tag_is_zero(m->tag) && m->value.n == 0;
    case LOOK_STATES_N:
    default:
        return false;
    }
}

enum err look_items_decode(struct bytes from, bool values, uint32_t n,
                           struct look_item ret[static LOOK_KEYS_MAX])
{
    struct reader r = {.rest = from};

    CHECK(n >= 1 && n <= LOOK_KEYS_MAX);
    for (uint32_t i = 0; i < n; i++) {
        struct look_item *m = &ret[i];

        if (!reader_has(&r, LOOK_ITEM_LEN)) {
            return ERR_MALFORMED;
        }
        m->state = (enum look_state)get_u8(&r);
        m->kind = 0;
        m->tag = get_tag(&r);
        m->value = values ? get_bytes(&r, get_u32(&r)) : (struct bytes){0};
        /* The usual item is told apart without reading back the halves of its tag as one word. */
        if ((m->state != LOOK_LIVE || m->tag.ts == 0) && !take_state(m)) {
            return ERR_MALFORMED;
        }
    }
    return reader_done(&r) ? OK : ERR_MALFORMED;
}

bool read_result_next(struct reader *from, bool has_times, struct read_result *ret)
{
    struct reader r = *from;
    struct look_item m = {0};
    uint64_t ttl_ms;
    uint32_t len;

    if (!reader_has(&r, LOOK_VALUE_ITEM_LEN)) {
        return false;
    }
    m.state = (enum look_state)get_u8(&r);
    m.tag = get_tag(&r);
    len = get_u32(&r);
    m.value = get_bytes(&r, len == READ_VALUE_KNOWN ? 0 : len);
    ttl_ms = has_times ? get_u64(&r) : 0;
    *ret = (struct read_result){m, len == READ_VALUE_KNOWN, ttl_ms};
    *from = r;
    if (r.failed || ttl_ms > TTL_MS_MAX) {
        return false;
    }
    return (m.state == LOOK_LIVE && m.tag.ts != 0) ||
           (take_state(&ret->item) && ret->item.state < LOOK_ASK &&
            (!ret->is_known || ret->item.state == LOOK_LIVE));
}
