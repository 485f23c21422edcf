// SPDX-License-Identifier: Apache-2.0
/* The client's half of prefix_wire.h, which replicas do not link. */
#include "trusted/wire/prefix_wire.h"

#include "common/check.h"

size_t prefix_request_encode(const struct prefix_request *m, uint8_t to[static PREFIX_REQUEST_MAX])
{
    struct writer w = {.to.n = PREFIX_REQUEST_MAX};

    w.to.p = to;
    put_u8(&w, m->step);
    put_u64(&w, m->since);
    put_u64(&w, m->until);
    put_u32(&w, m->skipped);
    put_u16(&w, (uint16_t)m->after.n);
    put_bytes(&w, m->after);
    put_bytes(&w, m->prefixes);
    CHECK(!w.failed);
    return w.len;
}

bool prefix_item_next(struct bytes *items, struct bytes *ret_key, struct look_item *ret)
{
    struct reader r = {.rest = *items};
    struct check_item item = {};

    *ret_key = get_bytes(&r, get_u16(&r));
    if (r.failed || ret_key->n == 0 || ret_key->n > KEY_MAX || !check_item_next(&r, false, &item) ||
        r.failed || item.is_same) {
        return false;
    }
    *ret = item.look;
    *items = r.rest;
    return true;
}

enum err prefix_page_decode(struct bytes from, struct look_witness *ret_witness,
                            struct prefix_page *ret)
{
    TRY(look_witness_decode(&from, ret_witness));
    struct reader r = {.rest = from};
    struct bytes rest, key;
    struct look_item item;

    ret->since = get_u64(&r);
    ret->until = get_u64(&r);
    ret->has_more = get_u8(&r) != 0;
    ret->items = rest = get_rest(&r);
    while (prefix_item_next(&rest, &key, &item)) {
    }
    /* A page without items would not advance. */
    return r.failed || rest.n != 0 || (ret->has_more && ret->items.n == 0) ? ERR_MALFORMED : OK;
}
