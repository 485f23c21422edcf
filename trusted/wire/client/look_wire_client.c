// SPDX-License-Identifier: Apache-2.0
/* The client's half of look_wire.h, which replicas do not link. */
#include "trusted/wire/look_wire.h"

#include "common/check.h"
#include "common/codec.h"
#include "trusted/wire/value_head.h"

void look_ask_encode_head(unsigned flags, uint32_t n, uint8_t to[static LOOK_ASK_HEAD_LEN])
{
    struct writer w = {.to.n = LOOK_ASK_HEAD_LEN};

    CHECK((n >= 1 || flags == LOOK_FLAGS_OWN_FENCE) &&
          (n & ~(uint32_t)LOOK_IS_CHECK) <= LOOK_KEYS_MAX);
    w.to.p = to;
    put_u8(&w, (uint8_t)flags);
    put_u16(&w, (uint16_t)n);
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

bool check_item_next(struct reader *from, bool values, struct check_item *ret)
{
    const unsigned first = get_u8(from), head = first == CHECK_SHARED ? get_u8(from) : first;
    const unsigned state = head & (CHECK_IS_RECENT - 1);

    ret->is_shared = first == CHECK_SHARED;
    ret->is_same = first == CHECK_SAME;
    ret->is_recent = (head & CHECK_IS_RECENT) != 0;
    if (ret->is_same) {
        return true;
    }
    ret->look.state = (enum look_state)((head & ~(unsigned)VALUE_BELOW_KIND) |
                                        (state == CHECK_EXPIRING ? LOOK_LIVE : state));
    ret->look.tag = get_tag(from);
    ret->look.value = values ? get_bytes(from, get_u32(from)) : (struct bytes){0};
    ret->ends_ms = state == CHECK_EXPIRING ? get_u64(from) : 0;
    return !from->failed && take_state(&ret->look) &&
           (state == CHECK_EXPIRING) == (ret->ends_ms != 0);
}
