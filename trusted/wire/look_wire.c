// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/look_wire.h"

#include "common/arithmetic.h"
#include "common/check.h"
#include "common/codec.h"
#include "trusted/wire/value_head.h"

bool look_prefix_next(struct bytes *list, struct bytes *ret)
{
    struct reader r = {.rest = *list};

    *ret = get_bytes(&r, get_u16(&r));
    if (r.failed || ret->n > KEY_MAX) {
        return false;
    }
    *list = r.rest;
    return true;
}

static enum err decode_own_fence(struct reader *r, struct look_ask *ret)
{
    struct bytes prefix;
    uint8_t lifts;

    ret->values = false;
    ret->fence_id = get_u64(r);
    lifts = get_u8(r);
    ret->lifts_fence = lifts != 0;
    ret->prefixes = r->rest;
    while (look_prefix_next(&r->rest, &prefix)) {
    }
    return reader_done(r) && ret->fence_id != 0 && lifts <= 1 ? OK : ERR_MALFORMED;
}

static bool are_flags_legal(unsigned flags, uint32_t n, bool is_check)
{
    unsigned legal = LOOK_FLAG_VALUES | LOOK_FLAG_KNOWN | (n > 1 ? LOOK_FLAG_GROUPS : 0U);

    if (!is_check && (flags == LOOK_FLAGS_OWN_FENCE || flags == LOOK_FLAG_FENCE)) {
        return n >= 1 || flags == LOOK_FLAGS_OWN_FENCE;
    }
    if (!is_check) {
        legal |= LOOK_FLAG_TIMES | LOOK_FLAG_PROOFS | (n == 1 ? LOOK_FLAG_LONG : 0U);
    }
    return n >= 1 && (flags & ~legal) == 0;
}

enum err look_ask_decode(struct bytes from, struct look_ask *ret)
{
    struct reader r = {.rest = from};
    const uint8_t flags = get_u8(&r);
    const uint32_t count = get_u16(&r), n = count & ~(uint32_t)LOOK_IS_CHECK;
    const bool is_check = count != n;

    if (n > LOOK_KEYS_MAX || !are_flags_legal(flags, n, is_check)) {
        return ERR_MALFORMED;
    }
    for (uint32_t i = 0; i < n; i++) {
        ret->keys[i] = get_bytes(&r, get_u16(&r));
        if (ret->keys[i].n < 1 || ret->keys[i].n > KEY_MAX) {
            return ERR_MALFORMED;
        }
    }
    ret->proofs = get_bytes(&r, (flags & LOOK_FLAG_PROOFS) != 0 ? (size_t)n * LOOK_PROOF_LEN : 0);
    ret->known = get_bytes(&r, (flags & LOOK_FLAG_KNOWN) != 0 ? (size_t)n * TAG_WIRE_LEN : 0);
    ret->copies = get_bytes(&r, is_check ? (size_t)n * CHECK_COPY_LEN : 0);
    ret->runs = get_bytes(&r, is_check ? greater(r.rest.n / CHECK_RUN_LEN, 1) * CHECK_RUN_LEN : 0);
    ret->values = (flags & LOOK_FLAG_VALUES) != 0;
    ret->may_be_long = (flags & LOOK_FLAG_LONG) != 0;
    ret->is_fence = (flags & LOOK_FLAG_FENCE) != 0;
    ret->times = (flags & LOOK_FLAG_TIMES) != 0;
    ret->spans_groups = (flags & LOOK_FLAG_GROUPS) != 0;
    ret->n = n;
    ret->fence_id = 0;
    if (flags == LOOK_FLAGS_OWN_FENCE) {
        return decode_own_fence(&r, ret);
    }
    return reader_done(&r) ? OK : ERR_MALFORMED;
}

size_t look_witness_encode(const struct look_witness *m, uint8_t to[static LOOK_WITNESS_MAX])
{
    struct writer w = {.to.n = LOOK_WITNESS_MAX};

    CHECK(m->members_n <= NODES_MAX && m->place < m->members_n);
    w.to.p = to;
    put_u64(&w, m->epoch);
    put_u32(&w, m->gc);
    put_u8(&w, m->majority);
    put_u8(&w, m->place);
    put_u8(&w, m->members_n);
    put_bytes(&w, (struct bytes){(const uint8_t *)m->bonds, m->members_n * sizeof(m->bonds[0])});
    return w.len;
}

size_t look_item_encode_head(const struct look_item *m, bool values, uint32_t value_len,
                             uint8_t to[static LOOK_VALUE_ITEM_LEN])
{
    struct writer w = {.to.n = LOOK_VALUE_ITEM_LEN};

    w.to.p = to;
    put_u8(&w, (uint8_t)(m->state | (unsigned)m->kind << VALUE_KIND_SHIFT));
    put_tag(&w, m->tag);
    if (values) {
        put_u32(&w, value_len);
    }
    return w.len;
}
