// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/view_wire_internal.h"

#include "common/check.h"
#include "trusted/wire/count_wire.h"

int view_position_compare(struct view_position a, struct view_position b, bool is_down)
{
    if (a.stage != b.stage) {
        return a.stage < b.stage ? -1 : 1;
    }
    return is_down && a.key.n != 0 && b.key.n != 0 ? bytes_compare(b.key, a.key)
                                                   : bytes_compare(a.key, b.key);
}

static struct bytes get_key(struct reader *r)
{
    uint16_t n = get_u16(r);

    r->failed |= n > KEY_MAX;
    return get_bytes(r, n);
}

enum err view_request_decode(struct bytes from, struct view_request *ret)
{
    struct reader r = {.rest = from};

    ret->step = get_u8(&r);
    ret->flags = get_u8(&r);
    ret->id = get_u64(&r);
    ret->taken = get_u64(&r);
    ret->page_bytes = get_u32(&r);
    ret->after.stage = get_u8(&r);
    ret->after.key = get_key(&r);
    ret->low = get_key(&r);
    ret->high = get_key(&r);
    return reader_done(&r) && ret->step >= VIEW_OPEN && ret->step <= VIEW_BAR &&
                   (ret->step < VIEW_COUNT ||
                    (ret->flags == VIEW_PREFIX && ret->low.n <= COUNT_PREFIX_MAX)) &&
                   ret->flags <= (VIEW_PREFIX | VIEW_VALUES) &&
                   (ret->flags < VIEW_PREFIX ||
                    (ret->high.n == 0 && key_space_of(ret->low) == 0)) &&
                   ret->page_bytes <= BATCH_BYTES && ret->after.stage <= VIEW_END
               ? OK
               : ERR_MALFORMED;
}

static uint8_t *move(uint8_t *to, struct bytes from)
{
    if (from.n != 0) {
        memmove(to, from.p, from.n);
    }
    return to + from.n;
}

size_t view_item_encode(const struct view_item *m, uint8_t *to)
{
    struct writer w = {.to = {to, VIEW_EXTENDED_ITEM_LEN}};
    bool is_extended = m->ticket != 0 || (m->held.life_ms != 0 && m->held.life_ms != VIEW_FOREVER);
    const unsigned form = is_extended            ? ITEM_EXTENDED
                          : m->held.life_ms != 0 ? ITEM_PLAIN
                                                 : ITEM_ABSENT;
    uint8_t *end;

    put_u8(&w, (uint8_t)(form | (unsigned)m->held.kind << VIEW_HELD_KIND_SHIFT |
                         (unsigned)m->committed.kind << VIEW_NEW_KIND_SHIFT));
    put_u16(&w, (uint16_t)m->key.n);
    put_tag(&w, m->tag);
    put_u32(&w, (uint32_t)m->held.value.n);
    if (is_extended) {
        put_u64(&w, m->held.life_ms);
        put_u64(&w, m->ticket);
        put_u64(&w, m->committed.life_ms);
        put_u32(&w, (uint32_t)m->committed.value.n);
    }
    end = move(move(to + w.len, m->key), m->held.value);
    return (size_t)((is_extended ? move(end, m->committed.value) : end) - to);
}

void view_batch_encode_head(const struct view_batch *m, uint8_t to[static VIEW_BATCH_HEAD_LEN])
{
    struct writer w = {.to.n = VIEW_BATCH_HEAD_LEN};

    w.to.p = to;
    put_u8(&w, OK);
    put_u8(&w, m->page);
    put_u8(&w, m->has_more);
    put_u32(&w, m->logged_n);
}

void count_answer_encode(const struct count_answer *m, struct writer *w)
{
    static const uint64_t zero[COUNT_FIELDS];

    put_u32(w, m->walks);
    put_u8(w, m->is_complete);
    for (unsigned d = 0; d < KEY_SPACE_DATABASES; d++) {
        if (memcmp(m->of[d], zero, sizeof(zero)) != 0) {
            put_u8(w, (uint8_t)d);
            for (unsigned i = 0; i < COUNT_FIELDS; i++) {
                put_u64(w, m->of[d][i]);
            }
        }
    }
}
