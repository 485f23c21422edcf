// SPDX-License-Identifier: Apache-2.0
#include "common/check.h"
#include "trusted/abd/register/abd_register.h"

static NOINLINE bool is_near_own(struct abd *a, struct bytes key, struct tag tag)
{
    struct store_entry own;

    return abd_find_with(a, key, HOLDS_BYPASSED, &own) == OK &&
           (tag.ts <= own.tag.ts || tag.ts - own.tag.ts <= a->limits.ts_jump);
}

/*
 * ABD-17: a tag that is far above what is known here comes from a peer gone wrong; stored, it would
 * wear out the key. Almost every tag passes on its own, without a look at the store.
 */
bool abd_tag_plausible(struct abd *a, struct bytes key, struct tag tag)
{
    /* ts and writer are zero together: behind the zero tag there are only its successors. */
    bool ok = (tag.ts == 0) == (tag.writer == 0);

    if (ok && tag.ts > a->limits.ts_jump && tag.ts - a->limits.ts_jump > a->greatest_ts) {
        ok = is_near_own(a, key, tag);
    }
    if (!ok) {
        a->counters.refused_tags++;
    }
    return ok;
}

struct tag abd_seen_tag(const struct abd *a, struct tag held)
{
    uint64_t floor = abd_gc_floor(a);

    return held.ts < floor ? (struct tag){.ts = floor} : held;
}

bool abd_seen_plausible(struct abd *a, struct bytes key, struct tag tag)
{
    if (tag.ts != 0 && tag.writer == 0 && tag.rmwc == 0) {
        tag.writer = a->config.incarnation; /* a floor: held to the same bound */
    }
    if (!abd_tag_plausible(a, key, tag)) {
        return false;
    }
    abd_note_ts(a, tag.ts);
    return true;
}

NOINLINE enum err abd_keep_any(struct abd *a, struct store_write *w, struct abd_out *out)
{
    enum err err;

    if (a->gc.listed_n != 0 && abd_gc_is_dead(a, w->key, w->tag)) {
        w->applied = false;
        return OK;
    }
    abd_note_tag(a, w->tag);
    a->reg.has_news = true;
    if (w->form == VALUE_TOMBSTONE) {
        abd_collect_wake(a);
    }
    do {
        err = w->form == VALUE_HEADED ? abd_keep_headed(a, w) : store_write(a->store, w);
    } while ((err == ERR_ENCLAVE_MEMORY || err == ERR_HOST_MEMORY) && abd_relieve(a, out));
    if (a->expiry.evictor != NULL && err == OK && w->applied) {
        abd_note_write(a, w);
    }
    return err;
}

NOINLINE enum err abd_mend(struct abd *a, struct bytes key, enum hold_rule holds, struct tag tag,
                           struct bytes value)
{
    struct store_entry e;
    enum err err;

    TRY(abd_find_with(a, key, holds, &e));
    err = store_repair(a->store, key, tag, value);
    if (err == OK && e.damaged && e.headed) {
        abd_restart_stopwatch(a, key);
    }
    a->counters.repairs += err == OK;
    if (err == ERR_MISMATCH) {
        err = tag_compare(e.tag, tag) > 0 ? OK : ERR_MISMATCH;
    }
    return err;
}

static enum err tag_above(struct abd *a, struct tag own, struct tag *tag)
{
    uint64_t ts = abd_seen_tag(a, own).ts;

    ts = ts > tag->ts ? ts : tag->ts;
    if (abd_has_plant(a, ABD_PLANT_MISSING_FLOOR) && tag_is_zero(own)) {
        a->greatest_ts = 0;
    }
    ts = ts > a->greatest_ts ? ts : a->greatest_ts;
    if (ts > UINT64_MAX - TAG_JUMP_MAX) {
        return ERR_UNAVAILABLE;
    }
    *tag =
        (struct tag){.ts = ts + 1, .writer = a->config.incarnation, .rmwc = a->limits.first_rmwc};
    a->greatest_ts = tag->ts;
    if (abd_has_plant(a, ABD_PLANT_SHARED_TAGS)) {
        tag->writer = 1;
    }
    return OK;
}

static NOINLINE enum err tag_above_held(struct abd *a, struct bytes key, struct tag *tag)
{
    struct store_entry own;

    TRY(abd_find(a, key, &own));
    return tag_above(a, own.tag, tag);
}

FLATTEN enum err abd_next_tag(struct abd *a, struct bytes key, struct tag *tag)
{
    if (!store_is_below(a->store, a->greatest_ts) || store_has_holds(a->store) ||
        abd_has_plant(a, ABD_PLANT_MISSING_FLOOR)) {
        return tag_above_held(a, key, tag);
    }
    return tag_above(a, (struct tag){0}, tag);
}

enum err abd_mint(struct abd *a, struct bytes key, enum value_form form, struct bytes value,
                  struct tag *tag, struct abd_out *out)
{
    struct store_write w = {.key = key, .value = value, .form = form};

    TRY(abd_next_tag(a, key, tag));
    w.tag = *tag;
    TRY(abd_keep(a, &w, out));
    CHECK(w.applied || planted_in_abd(a->plants));
    return OK;
}

enum err abd_read_lent(struct abd *a, struct bytes key, enum hold_rule holds,
                       const struct store_entry *e, struct bytes *ret, struct abd_out *out)
{
    struct mbytes room = {.p = NULL, .n = e->value_len};
    struct store_entry read = *e;
    enum err err;

    if (e->damaged) {
        return ERR_INTEGRITY;
    }
    if (e->value_len != 0) {
        room.p = abd_alloc(a, e->value_len, out);
        if (room.p == NULL) {
            return ERR_ENCLAVE_MEMORY;
        }
        abd_lend(a, room.p, room.n);
    }
    err = store_read_with(a->store, key, holds, room, &read);
    CHECK(err == OK || err == ERR_INTEGRITY || err == ERR_LOST || err == ERR_HELD);
    *ret = (struct bytes){.p = room.p, .n = read.value_len};
    return err;
}

void abd_show(struct abd *a, struct store_burst *keys, uint32_t i, struct mbytes room,
              struct look_item *ret, uint32_t *ret_len)
{
    const struct bytes key = keys->keys[i];
    const bool values = keys->with_values;
    struct store_entry e = {0};
    enum err err = store_burst_read(a->store, keys, i, room, &e);

    a->counters.shown += values ? 1 : 0;
    a->counters.shown_tags += values ? 0 : 1;
    *ret_len = 0;
    if (err == ERR_NOT_FOUND) {
        *ret = (struct look_item){.state = LOOK_ABSENT};
    } else if (err != OK || e.damaged || txn_is_record_key(key)) {
        /* LOST (ABD-20), HELD, INTEGRITY (a coordinator repairs it, ABD-13), too long or secret. */
        *ret = (struct look_item){.state = LOOK_ASK};
    } else {
        *ret = (struct look_item){.state = e.tombstone ? LOOK_TOMBSTONE : LOOK_LIVE, .tag = e.tag};
        *ret_len = values ? e.value_len : 0;
        abd_note_use(a, key);
        if (e.headed) {
            *ret_len = abd_show_headed(a, keys, i, room, e, ret);
        }
    }
}

bool abd_show_cached(struct abd *a, struct store_burst *keys, uint32_t i, struct tag known,
                     struct look_item *ret)
{
    const struct bytes key = keys->keys[i];
    struct store_entry e;
    struct value_head h = {0};

    if (store_burst_find(a->store, keys, i, &e) != OK || tag_is_zero(known) || e.tombstone ||
        e.damaged || txn_is_record_key(key)) {
        return false;
    }
    if (e.headed &&
        (store_head(a->store, key, &e.tag, &h) != OK || h.is_intent || abd_time_left(a, &h) == 0)) {
        return false;
    }
    if (tag_compare(tag_before(e.tag, h.undone), known) != 0) {
        return false;
    }
    a->counters.shown += keys->with_values ? 1 : 0;
    a->counters.shown_tags += keys->with_values ? 0 : 1;
    abd_note_use(a, key);
    *ret = (struct look_item){.state = LOOK_LIVE,
                              .kind = h.kind,
                              .tag = known,
                              .left_ms = lesser(abd_time_left(a, &h), h.ttl_ms)};
    return true;
}

void abd_show_same(struct abd *a, struct bytes key, bool with_value)
{
    a->counters.shown += with_value ? 1 : 0;
    a->counters.shown_tags += with_value ? 0 : 1;
    abd_note_use(a, key);
}

struct look_item abd_show_version(struct abd *a, struct bytes key, uint64_t *ret_ttl_ms)
{
    struct store_entry e = {0};
    struct value_head h = {0};
    const enum err err = store_find(a->store, key, &e);

    *ret_ttl_ms = 0;
    if (err != OK || (e.headed && (store_head(a->store, key, &e.tag, &h) != OK || h.is_intent))) {
        return (struct look_item){.state = err == ERR_NOT_FOUND ? LOOK_ABSENT : LOOK_ASK};
    }
    if (h.ttl_ms != 0) {
        const uint64_t left_ms = abd_time_left(a, &h);

        *ret_ttl_ms = left_ms == 0 ? 1 : left_ms < h.ttl_ms ? left_ms : h.ttl_ms;
    }
    return (struct look_item){.state = e.tombstone ? LOOK_TOMBSTONE : LOOK_LIVE,
                              .kind = h.kind,
                              .tag = tag_before(e.tag, h.undone)};
}

static ALWAYS_INLINE enum err check_value(struct abd *a, struct bytes key, struct tag tag,
                                          enum value_form form, struct bytes value)
{
    if (tag_is_zero(tag) || !value_is_legal(form, value, a->config.value_max)) {
        return ERR_MALFORMED;
    }
    return abd_tag_plausible(a, key, tag) ? OK : ERR_POLICY;
}

enum err abd_check_value(struct abd *a, struct bytes key, struct tag tag, enum value_form form,
                         struct bytes value)
{
    return check_value(a, key, tag, form, value);
}

static NOINLINE enum err mend_if_damaged(struct abd *a, struct bytes key, enum hold_rule holds,
                                         struct tag tag, struct bytes value)
{
    struct store_entry e;

    TRY(abd_find_with(a, key, holds, &e));
    return e.damaged && tag_compare(e.tag, tag) == 0 ? abd_mend(a, key, holds, tag, value) : OK;
}

/* ABD-3: keep the greater, acknowledge in any case -- the asker wants to know that we hold this or
 * something newer. Equal tags are equal values: a chance to replace one that was damaged. */
enum err abd_take_in(struct abd *a, const struct peer_ask *ask, enum hold_rule holds,
                     bool *ret_applied, struct abd_out *out)
{
    TRY(check_value(a, ask->key, ask->tag, FORM_OF(ask), ask->value));
    struct store_write w = {.tag = ask->tag,
                            .key = ask->key,
                            .value = ask->value,
                            .form = FORM_OF(ask),
                            .holds = holds};

    TRY(abd_keep(a, &w, out));
    if (ret_applied != NULL) {
        *ret_applied = w.applied;
    }
    return w.applied || w.form == VALUE_TOMBSTONE
               ? OK
               : mend_if_damaged(a, w.key, holds, w.tag, w.value);
}

enum err abd_copy_in(struct abd *a, const struct abd_copied *m, bool *ret_applied)
{
    struct abd_note *note = NULL;
    enum err err;

    if (abd_gc_is_dead(a, m->key, m->tag)) {
        *ret_applied = false;
        return OK;
    }
    if (is_named(&m->name)) {
        TRY(abd_pass_begin(a, &m->name, m->key, m->tag, &note));
    }
    abd_note_tag(a, m->tag);
    err = m->headed ? abd_copy_in_headed(a, m, ret_applied)
                    : store_apply(a->store, m->key, m->tag, m->tombstone, m->value, ret_applied);
    if (err == OK && *ret_applied) {
        err = abd_pass_end(a, note, &m->name, m->tag, true, HOLDS_RESPECTED);
    }
    return abd_has_plant(a, ABD_PLANT_COPY_SKIPS) ? OK : err;
}
