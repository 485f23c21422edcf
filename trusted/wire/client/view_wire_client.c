// SPDX-License-Identifier: Apache-2.0
/* The client's half of view_wire.h, which replicas do not link. */
#include "trusted/wire/view_wire_internal.h"

#include "common/check.h"
#include "trusted/wire/count_wire.h"

static void put_short(struct writer *w, struct bytes b)
{
    put_u16(w, (uint16_t)b.n);
    put_bytes(w, b);
}

size_t view_request_encode(const struct view_request *m, uint8_t to[static VIEW_REQUEST_MAX])
{
    struct writer w = {.to.n = VIEW_REQUEST_MAX};

    w.to.p = to;
    put_u8(&w, m->step);
    put_u8(&w, m->flags);
    put_u64(&w, m->id);
    put_u64(&w, m->taken);
    put_u32(&w, m->page_bytes);
    put_u8(&w, m->after.stage);
    put_short(&w, m->after.key);
    put_short(&w, m->low);
    put_short(&w, m->high);
    CHECK(!w.failed);
    return w.len;
}

enum err view_item_decode(struct bytes *from, struct view_item *ret)
{
    struct reader r = {.rest = *from};
    const uint8_t first = get_u8(&r), form = first % (1 << VIEW_HELD_KIND_SHIFT);
    uint16_t key_len = get_u16(&r);
    uint32_t value_len, new_len = 0;

    *ret = (struct view_item){.held.life_ms = form == ITEM_PLAIN ? VIEW_FOREVER : 0};
    ret->held.kind = first >> VIEW_HELD_KIND_SHIFT & VIEW_KIND_MASK;
    ret->committed.kind = first >> VIEW_NEW_KIND_SHIFT;
    ret->tag = get_tag(&r);
    value_len = get_u32(&r);
    if (form == ITEM_EXTENDED) {
        ret->held.life_ms = get_u64(&r);
        ret->ticket = get_u64(&r);
        ret->committed.life_ms = get_u64(&r);
        new_len = get_u32(&r);
    }
    ret->key = get_bytes(&r, key_len);
    ret->held.value = get_bytes(&r, value_len);
    ret->committed.value = get_bytes(&r, new_len);
    *from = r.rest;
    return r.failed || form > ITEM_EXTENDED || key_len == 0 || key_len > KEY_MAX ? ERR_MALFORMED
                                                                                 : OK;
}

enum err view_batch_decode(struct bytes from, struct view_batch *ret)
{
    struct reader r = {.rest = from};
    uint8_t has_more;

    ret->page = get_u8(&r);
    has_more = get_u8(&r);
    ret->has_more = has_more != 0;
    ret->logged_n = get_u32(&r);
    ret->items = get_rest(&r);
    /* SNAP-5: a page comes only behind the whole undo log. */
    return reader_done(&r) && ret->page <= VIEW_LAST_PAGE && has_more <= (ret->page == VIEW_NO_PAGE)
               ? OK
               : ERR_MALFORMED;
}

enum err count_answer_decode(struct bytes from, struct count_answer *ret)
{
    struct reader r = {.rest = from};
    uint8_t is_complete;

    *ret = (struct count_answer){.walks = get_u32(&r)};
    is_complete = get_u8(&r);
    ret->is_complete = is_complete != 0;
    for (unsigned next = 0; !r.failed && r.rest.n > 0; next++) {
        const uint8_t database = get_u8(&r);

        if (database < next || database >= KEY_SPACE_DATABASES) {
            return ERR_MALFORMED;
        }
        next = database;
        for (unsigned i = 0; i < COUNT_FIELDS; i++) {
            ret->of[database][i] = get_u64(&r);
        }
    }
    return reader_done(&r) && is_complete <= 1 ? OK : ERR_MALFORMED;
}
