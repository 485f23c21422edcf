// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/note_wire.h"

#include "common/limits.h"
#include "trusted/wire/value_head.h"

enum { WAS_ABSENT = 1, HAS_DATA = 2, IS_COLLECTED = 4, FOLLOWS_PARENT = 8 };

void put_note_head(struct writer *w, const struct write_note *m)
{
    const struct write_plan *p = &m->plan;

    put_write_name(w, &m->name);
    put_u8(w, p->kind);
    put_u8(w, p->form);
    put_u8(w, p->status);
    put_u8(w,
           (uint8_t)((p->was_absent ? WAS_ABSENT : 0) | (p->has_data ? HAS_DATA : 0) |
                     (m->is_collected ? IS_COLLECTED : 0) |
                     (m->follows_parent ? FOLLOWS_PARENT : 0) | p->value_kind << VALUE_KIND_SHIFT));
    put_u32(w, p->claim);
    put_tag(w, p->tag);
    put_u32(w, p->length);
    put_u64(w, p->ttl_ms);
    put_tag(w, m->passed);
    put_u16(w, (uint16_t)m->key.n);
    put_bytes(w, m->key);
    put_u32(w, (uint32_t)m->data.n);
}

void put_note(struct writer *w, const struct write_note *m)
{
    put_note_head(w, m);
    put_bytes(w, m->data);
}

static bool note_is_legal(const struct write_note *m)
{
    const struct write_plan *p = &m->plan;

    if (p->kind == PLAN_PUT && (tag_is_zero(p->tag) || p->form > VALUE_HEADED)) {
        return false;
    }
    if (p->kind == PLAN_RIDE) {
        struct bytes answer;
        const struct write_name convoy = ride_convoy(m->data, &answer);

        if (!is_convoy(&convoy) || is_convoy(&m->name) || convoy.end_ms < m->name.end_ms) {
            return false;
        }
    }
    return p->kind <= PLAN_DONE && p->claim <= m->name.claim && p->status < ERR_N &&
           (p->status != OK) == (p->kind == PLAN_REFUSED) && p->ttl_ms <= TTL_MS_MAX &&
           m->key.n <= KEY_MAX && m->data.n <= VALUE_MAX && (p->has_data || m->data.n == 0);
}

void get_note(struct reader *r, struct write_note *ret)
{
    struct write_plan *p = &ret->plan;
    uint8_t flags;

    get_write_name(r, &ret->name);
    p->kind = get_u8(r);
    p->form = get_u8(r);
    p->status = get_u8(r);
    flags = get_u8(r);
    p->value_kind = flags >> VALUE_KIND_SHIFT;
    p->was_absent = (flags & WAS_ABSENT) != 0;
    p->has_data = (flags & HAS_DATA) != 0;
    ret->is_collected = (flags & IS_COLLECTED) != 0;
    ret->follows_parent = (flags & FOLLOWS_PARENT) != 0;
    p->claim = get_u32(r);
    p->tag = get_tag(r);
    p->length = get_u32(r);
    p->ttl_ms = get_u64(r);
    ret->passed = get_tag(r);
    ret->key = get_bytes(r, get_u16(r));
    ret->data = get_bytes(r, get_u32(r));
    r->failed |= p->value_kind > VALUE_KIND_MAX || !note_is_legal(ret);
}

enum err note_decode(struct bytes from, struct write_note *ret)
{
    struct reader r = {.rest = from};

    get_note(&r, ret);
    return reader_done(&r) ? OK : ERR_MALFORMED;
}

void put_clock_marks(struct writer *w, const struct clock_marks *m)
{
    put_u64(w, m->own);
    put_u64(w, m->agreed);
    put_u64(w, m->ready);
    put_u64(w, m->barred);
    put_u64(w, m->ended);
    put_u64(w, m->ts);
    put_u64(w, m->leftovers);
}

void get_clock_marks(struct reader *r, struct clock_marks *ret)
{
    ret->own = get_u64(r);
    ret->agreed = get_u64(r);
    ret->ready = get_u64(r);
    ret->barred = get_u64(r);
    ret->ended = get_u64(r);
    ret->ts = get_u64(r);
    ret->leftovers = get_u64(r);
    r->failed |= ret->ready > ret->agreed || ret->barred > ret->agreed || ret->ended > ret->agreed;
}
