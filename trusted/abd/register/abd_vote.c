// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/register/abd_register.h"
#include "trusted/store/store_holds.h"

#include "common/check.h"

enum err abd_vote_read_own(struct abd *a, struct abd_vote *v, struct bytes key, struct mbytes room)
{
    struct store_entry e = {0};
    enum err err = store_read(a->store, key, room, &e);

    v->value_len = e.value_len;
    if (err == ERR_TOO_BIG || err == ERR_LOST || err == ERR_HELD) {
        return err;
    }
    CHECK(err == OK || err == ERR_NOT_FOUND || err == ERR_INTEGRITY);
    if (err == OK && !e.tombstone) {
        abd_note_use(a, key);
    }
    v->own = v->tag = e.tag;
    v->origin = abd_origin(a, key, e.tag);
    v->tombstone = e.tombstone;
    v->headed = e.headed && err == OK;
    v->due = false;
    if (v->headed) {
        const struct value_head h = value_head_decode(room.p);

        v->due = abd_time_left(a, &h) == 0;
    }
    v->damaged = err == ERR_INTEGRITY;
    v->readable = !v->damaged;
    v->voted = a->self_bit;
    v->holders = v->readable ? a->self_bit : 0;
    v->refused = v->damaged_at = 0;
    if (v->damaged) {
        v->damaged_at = a->self_bit;
        v->damaged_tag = e.tag;
        v->tag = (struct tag){0};
        v->origin = (struct write_name){0};
        v->value_len = 0;
    }
    return OK;
}

bool abd_vote_makes_sense(struct abd *a, const struct abd_vote *v, struct bytes key,
                          const struct abd_held *m)
{
    int c = tag_compare(m->tag, abd_vote_asks_with(v));

    if (m->holds != PEER_HOLDS_NEWER && (m->tombstone || m->value.n != 0)) {
        return false;
    }
    switch (m->holds) {
    case PEER_HOLDS_SAME:
        return c == 0;
    case PEER_HOLDS_OLDER:
        return c < 0;
    case PEER_HOLDS_NEWER:
        return c > 0 && value_is_legal(FORM_OF(m), m->value, a->config.value_max) &&
               abd_tag_plausible(a, key, m->tag);
    case PEER_HOLDS_DAMAGED:
        return c >= 0 && !tag_is_zero(m->tag) && abd_tag_plausible(a, key, m->tag);
    }
    return false;
}

bool abd_vote_wants_value(const struct abd_vote *v, const struct abd_held *m)
{
    return m->holds == PEER_HOLDS_NEWER && tag_compare(m->tag, v->tag) > 0;
}

int abd_vote_take_tag(struct abd_vote *v, uint8_t bit, struct tag tag, bool opens)
{
    int c = tag_compare(tag, v->tag);

    v->voted |= bit;
    if (c > 0) {
        v->tag = tag;
        v->holders = 0;
    }
    if (c >= 0 && opens) {
        v->holders |= bit;
    }
    return c;
}

static NOINLINE void take_damaged(struct abd *a, struct abd_vote *v, uint8_t bit, struct tag tag)
{
    if (v->damaged_at == 0 || tag_compare(tag, v->damaged_tag) > 0) {
        v->damaged_tag = tag;
    }
    v->damaged_at |= bit;
    v->voted |= bit;
    abd_note_ts(a, tag.ts); /* The next put through this replica replaces the damaged value. */
}

void abd_vote_take(struct abd *a, struct abd_vote *v, uint8_t bit, const struct abd_held *m)
{
    v->due |= m->due;
    if (m->holds == PEER_HOLDS_DAMAGED) {
        take_damaged(a, v, bit, m->tag);
        return;
    }
    if (abd_vote_wants_value(v, m)) {
        v->tombstone = m->tombstone;
        v->headed = m->headed;
        v->origin = m->origin;
        v->origin.use = NAME_ORIGIN;
        v->value_len = (uint32_t)m->value.n;
    }
    (void)abd_vote_take_tag(v, bit, m->tag, true);
    /* The first holder of a tag is this replica, or a peer that has sent the value along. */
    v->readable = v->holders != 0;
}

enum abd_read_state abd_vote_read_state(const struct abd *a, const struct abd_vote *v,
                                        struct abd_quorum q, bool may_skip_damaged)
{
    if (!abd_is_quorum(q, v->voted)) {
        return ABD_READ_OPEN;
    }
    if (!abd_vote_has_newer_damage(v)) {
        CHECK(v->readable);
        return ABD_READ_KNOWN;
    }
    /* ABD-30: the read would have ended like this if the damaged replicas had been slow. */
    if (may_skip_damaged && (abd_is_quorum(q, v->voted & (uint8_t)~v->damaged_at) ||
                             (v->readable && abd_has_plant(a, ABD_PLANT_DAMAGED_VOTES)))) {
        CHECK(v->readable);
        return ABD_READ_KNOWN;
    }
    /* ABD-12: an older value would be wrong. */
    return (q.voters & ~(unsigned)v->voted) == 0 ? ABD_READ_DESTROYED : ABD_READ_UNREADABLE;
}

enum err abd_vote_hold_here(struct abd *a, struct abd_vote *v, struct bytes key, struct bytes value,
                            struct abd_out *out)
{
    struct store_write w = {.tag = v->tag,
                            .key = key,
                            .value = v->tombstone ? (struct bytes){0} : value,
                            .form = FORM_OF(v)};
    struct abd_note *note = NULL;
    struct store_entry stored;

    if (tag_is_zero(v->tag)) { /* ABD-30: it is absent at a quorum, and damaged here. */
        v->holders |= a->self_bit;
        return OK;
    }
    /* STG-4: this changes nothing at a held key that has that version already. A chain holds its
     * keys all the time, so a get would otherwise never end. */
    if (store_has_holds(a->store) && abd_find_with(a, key, HOLDS_BYPASSED, &stored) == OK &&
        tag_compare(stored.tag, v->tag) >= 0) {
        w.holds = HOLDS_BYPASSED;
    }
    if (is_named(&v->origin)) {
        v->origin.use = NAME_ORIGIN;
        TRY(abd_pass_begin(a, &v->origin, key, v->tag, &note));
    }
    if (v->damaged && tag_compare(v->tag, v->own) == 0) {
        TRY(abd_mend(a, key, w.holds, v->tag, value));
    } else {
        TRY(abd_keep(a, &w, out));
    }
    TRY(abd_pass_end(a, note, &v->origin, v->tag, w.applied, w.holds));
    v->holders |= a->self_bit;
    return OK;
}
