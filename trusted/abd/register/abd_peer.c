// SPDX-License-Identifier: Apache-2.0
/* Answers to the questions of other members' gets and puts. */
#include "trusted/abd/register/abd_register.h"

/* ABD-13: an asker who holds nothing that opens may be such a repair itself; two of them would keep
 * each other going for ever. */
static void repair_unless_asked_by_one(struct abd *a, const struct peer_ask *ask,
                                       struct abd_out *out)
{
    if (!tag_is_zero(ask->tag)) {
        abd_repair(a, ask->key, out);
    }
}

/* A newer tag goes with its value, so that one round is enough for an asker who is behind. */
static void answer_newer(struct abd *a, const struct peer_ask *ask, enum hold_rule holds,
                         const struct store_entry *e, struct abd_out *out)
{
    struct bytes value;
    enum err err;

    out->answer.holds = PEER_HOLDS_NEWER;
    out->answer.name = abd_origin(a, ask->key, e->tag);
    out->answer.tombstone = e->tombstone;
    if (e->tombstone) {
        return;
    }
    err = abd_read_lent(a, ask->key, holds, e, &value, out);
    if (err == OK) {
        out->answer.value = value;
        out->answer.headed = e->headed;
    } else if (err == ERR_INTEGRITY) {
        /* ABD-12: say that a newer value exists, never an older one. */
        out->answer.holds = PEER_HOLDS_DAMAGED;
        repair_unless_asked_by_one(a, ask, out);
    } else {
        abd_refuse(out, err);
    }
}

void abd_on_read(struct abd *a, const struct abd_in *in, enum hold_rule holds, struct abd_out *out)
{
    const struct peer_ask *ask = in->ask;
    struct store_entry e;
    enum err err = abd_find_with(a, ask->key, holds, &e);
    int c = tag_compare(e.tag, ask->tag);

    if (err != OK) {
        abd_refuse(out, err);
        return;
    }
    if (!tag_is_zero(e.tag)) {
        abd_note_use(a, ask->key);
    }
    out->answer = (struct peer_answer){.kind = PEER_HOLDS, .tag = e.tag};
    out->answer.due = e.headed && abd_is_due(a, ask->key, holds);
    if (c < 0) {
        out->answer.holds = PEER_HOLDS_OLDER;
    } else if (c > 0) {
        answer_newer(a, ask, holds, &e, out);
    } else if (e.damaged) {
        out->answer.holds = PEER_HOLDS_DAMAGED;
        repair_unless_asked_by_one(a, ask, out);
    } else {
        out->answer.holds = PEER_HOLDS_SAME;
    }
}

void abd_on_query(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    const struct peer_ask *ask = in->ask;
    struct store_entry e;
    enum err err = abd_find(a, ask->key, &e);

    if (err == OK) {
        out->answer = (struct peer_answer){.kind = PEER_TAG, .tag = abd_seen_tag(a, e.tag)};
    } else {
        abd_refuse(out, err);
    }
}

static NOINLINE enum err refuse_unless_held(struct abd *a, const struct peer_ask *ask, enum err why)
{
    struct store_entry e;

    TRY(abd_find(a, ask->key, &e));
    return tag_compare(e.tag, ask->tag) < 0 ? why : OK;
}

/* STORE-29: a coordinator that lacks keys admits more than the others have room for. So the first
 * attempt of a put must leave the reserve here too. Whatever completes a write may use it. */
static enum err admit_first_attempt(struct abd *a, const struct peer_ask *ask)
{
    if (ask->name.use == NAME_ORIGIN || ask->name.claim != 0 || ask->tombstone) {
        return OK;
    }
    enum err err = store_admit(a->store, ask->key, STORE_NEED_PEER, ask->value.n);

    return err == OK ? OK : refuse_unless_held(a, ask, err);
}

/* ABD-21: taken if it is above everything that stands or stood here, floor included; what is held
 * already was taken before. MISMATCH: it is denied, and *ret_held says why. */
static enum err take_offer(struct abd *a, const struct peer_ask *ask, struct store_entry *ret_held,
                           struct abd_out *out)
{
    struct abd_note *note = NULL;
    bool applied;

    if (ask->tag.ts <= abd_gc_floor(a) || ask->tag.ts <= a->reg.created_ts) {
        TRY(abd_find(a, ask->key, ret_held));
        /* RMW-19: a put would prevail over a created tag in any case, but versions are to rise. */
        if (ask->tag.ts <= abd_gc_floor(a) || tag_compare_fields(ask->tag, ret_held->tag) < 0) {
            return ERR_MISMATCH;
        }
    }
    if (is_named(&ask->name)) {
        TRY(admit_first_attempt(a, ask));
        TRY(abd_pass_begin(a, &ask->name, ask->key, ask->tag, &note));
    }
    TRY(abd_take_in(a, ask, HOLDS_RESPECTED, &applied, out));
    if (!applied) {
        TRY(abd_find(a, ask->key, ret_held));
        if (tag_compare(ret_held->tag, ask->tag) > 0) {
            return ERR_MISMATCH;
        }
    }
    return abd_pass_end(a, note, &ask->name, ask->tag, applied, HOLDS_RESPECTED);
}

static enum err accept_plan(struct abd *a, const struct peer_ask *ask)
{
    const struct write_plan p = {.kind = PLAN_PUT,
                                 .claim = ask->name.claim,
                                 .tag = ask->tag,
                                 .form = (uint8_t)FORM_OF(ask),
                                 .has_data = true};

    TRY(abd_check_value(a, ask->key, ask->tag, FORM_OF(ask), ask->value));
    return abd_plan_accept(a, &ask->name, ask->key, &p, ask->value);
}

/* ONCE-19: as take_offer, but the store is left alone. */
static NOINLINE enum err take_offered_plan(struct abd *a, const struct peer_ask *ask,
                                           struct store_entry *ret_held)
{
    TRY(abd_find(a, ask->key, ret_held));
    if (ask->tag.ts <= abd_seen_tag(a, ret_held->tag).ts &&
        !abd_has_plant(a, ABD_PLANT_PLAN_UNCHECKED)) {
        return ERR_MISMATCH;
    }
    TRY(admit_first_attempt(a, ask));
    return accept_plan(a, ask);
}

void abd_on_offer(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct store_entry e = {0};
    enum err err = in->ask->name.use == NAME_PLAN && is_named(&in->ask->name)
                       ? take_offered_plan(a, in->ask, &e)
                       : take_offer(a, in->ask, &e, out);

    if (err == OK || (err == ERR_MISMATCH && abd_has_plant(a, ABD_PLANT_OFFER_UNCHECKED))) {
        out->answer = (struct peer_answer){.kind = PEER_APPLIED};
    } else if (err == ERR_MISMATCH) {
        out->answer = (struct peer_answer){.kind = PEER_TAG, .tag = abd_seen_tag(a, e.tag)};
    } else {
        abd_refuse(out, err);
    }
}

static NOINLINE enum err apply_named(struct abd *a, const struct peer_ask *ask,
                                     enum hold_rule holds, struct abd_out *out)
{
    struct abd_note *n;
    bool applied;

    TRY(admit_first_attempt(a, ask));
    if (ask->name.use == NAME_PLAN) {
        return accept_plan(a, ask);
    }
    TRY(abd_pass_begin(a, &ask->name, ask->key, ask->tag, &n));
    TRY(abd_take_in(a, ask, holds, &applied, out));
    return abd_pass_end(a, n, &ask->name, ask->tag, applied, holds);
}

enum err abd_apply(struct abd *a, const struct peer_ask *ask, enum hold_rule holds,
                   struct abd_out *out)
{
    return is_named(&ask->name) ? apply_named(a, ask, holds, out)
                                : abd_take_in(a, ask, holds, NULL, out);
}

void abd_on_apply(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    enum err err = abd_apply(a, in->ask, HOLDS_RESPECTED, out);

    if (err == OK) {
        out->answer = (struct peer_answer){.kind = PEER_APPLIED};
    } else {
        abd_refuse(out, err);
    }
}
