// SPDX-License-Identifier: Apache-2.0
/* Answers to the questions of peers. A new question is a row of `questions` and its function. */
#include "trusted/abd/batch/abd_batch.h"
#include "trusted/abd/once/abd_once.h"
#include "trusted/abd/rmw/abd_rmw.h"

void abd_refuse(struct abd_out *out, enum err err)
{
    out->answer = (struct peer_answer){.kind = PEER_REFUSED, .err = err};
}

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
static void answer_newer(struct abd *a, const struct peer_ask *ask, const struct store_entry *e,
                         struct abd_out *out)
{
    struct bytes value;
    enum err err;

    out->answer.holds = PEER_HOLDS_NEWER;
    out->answer.name = abd_origin(a, ask->key, e->tag);
    out->answer.tombstone = e->tombstone;
    if (e->tombstone) {
        return;
    }
    err = abd_read_lent(a, ask->key, e, &value, out);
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

/* RMW-9, broken on purpose. */
static bool show_accepted(struct abd *a, const struct peer_ask *ask, struct peer_answer *m)
{
    if (!abd_has_plant(a, ABD_PLANT_SHOW_ACCEPTED) ||
        !abd_accepted_value(a, ask->key, &m->tag, &m->tombstone, &m->value) ||
        tag_compare(m->tag, ask->tag) <= 0) {
        return false;
    }
    m->kind = PEER_HOLDS;
    m->holds = PEER_HOLDS_NEWER;
    return true;
}

static void on_read(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    const struct peer_ask *ask = in->ask;
    struct store_entry e;
    enum err err = abd_find(a, ask->key, &e);
    int c = tag_compare(e.tag, ask->tag);

    if (err != OK) {
        abd_refuse(out, err);
        return;
    }
    if (show_accepted(a, ask, &out->answer)) {
        return;
    }
    out->answer = (struct peer_answer){.kind = PEER_HOLDS, .tag = e.tag};
    out->answer.due = e.headed && abd_is_due(a, ask->key);
    if (c < 0) {
        out->answer.holds = PEER_HOLDS_OLDER;
    } else if (c > 0) {
        answer_newer(a, ask, &e, out);
    } else if (e.damaged) {
        out->answer.holds = PEER_HOLDS_DAMAGED;
        repair_unless_asked_by_one(a, ask, out);
    } else {
        out->answer.holds = PEER_HOLDS_SAME;
    }
}

static void on_query(struct abd *a, const struct abd_in *in, struct abd_out *out)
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

/* ABD-21: taken if it is above everything that stands or stood here, floor included; what is held
 * already was taken before. MISMATCH: it is denied, and *ret_held says why. */
static RESULT take_offer(struct abd *a, const struct peer_ask *ask, struct store_entry *ret_held,
                         struct abd_out *out)
{
    struct abd_note *note = NULL;
    bool applied;

    if (ask->tag.ts <= abd_gc_floor(a) || ask->tag.ts <= a->created_ts) {
        TRY(abd_find(a, ask->key, ret_held));
        /* RMW-19: a put would prevail over a created tag in any case, but versions are to rise. */
        if (ask->tag.ts <= abd_gc_floor(a) || tag_compare_fields(ask->tag, ret_held->tag) < 0) {
            return ERR_MISMATCH;
        }
    }
    if (is_named(&ask->name)) {
        TRY(abd_pass_begin(a, &ask->name, ask->key, ask->tag, &note));
    }
    TRY(abd_take_in(a, ask, &applied, out));
    if (!applied) {
        TRY(abd_find(a, ask->key, ret_held));
        if (tag_compare(ret_held->tag, ask->tag) > 0) {
            return ERR_MISMATCH;
        }
    }
    return abd_pass_end(a, note, &ask->name, ask->tag, applied);
}

static void on_offer(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct store_entry e = {0};
    enum err err = take_offer(a, in->ask, &e, out);

    if (err == OK || (err == ERR_MISMATCH && abd_has_plant(a, ABD_PLANT_OFFER_UNCHECKED))) {
        out->answer = (struct peer_answer){.kind = PEER_APPLIED};
    } else if (err == ERR_MISMATCH) {
        out->answer = (struct peer_answer){.kind = PEER_TAG, .tag = abd_seen_tag(a, e.tag)};
    } else {
        abd_refuse(out, err);
    }
}

static void on_apply(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    enum err err = abd_apply(a, in->ask, out);

    if (err == OK) {
        out->answer = (struct peer_answer){.kind = PEER_APPLIED};
    } else {
        abd_refuse(out, err);
    }
}

static void on_lease(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    out->answer = (struct peer_answer){.kind = PEER_LEFT,
                                       .left_ms = abd_lease_left(a, in->ask->key, in->ask->tag)};
}

static void on_instance(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    abd_on_instance(a, in->peer, in->ask, out, &out->answer);
}

/* The questions of a copy are not here: trusted/replica answers them itself. */
static const struct question {
    void (*answer)(struct abd *a, const struct abd_in *in, struct abd_out *out);
    bool has_key;
    bool passes_barriers; /* Its stamp is not judged (COL-2). */
} questions[] = {
    [PEER_QUERY] = {on_query, .has_key = true},
    [PEER_READ] = {on_read, .has_key = true},
    [PEER_APPLY] = {on_apply, .has_key = true},
    [PEER_OFFER] = {on_offer, .has_key = true},
    [PEER_PREPARE] = {on_instance, .has_key = true},
    [PEER_ACCEPT] = {on_instance, .has_key = true},
    [PEER_COMMIT] = {on_instance, .has_key = true},
    [PEER_DIRECT] = {abd_on_direct, .has_key = true},
    [PEER_LEASE] = {on_lease, .has_key = true},
    [PEER_CLAIM] = {abd_on_claim, .has_key = true},
    [PEER_VERDICT] = {abd_on_verdict, .has_key = true},
    [PEER_CLOCK] = {abd_on_clock, .passes_barriers = true},
    [PEER_RANGE] = {abd_on_range, .has_key = false},
    [PEER_TAGS] = {abd_on_tags, .has_key = false},
    [PEER_LOOK] = {abd_on_look, .has_key = false},
    [PEER_PUSH] = {abd_on_push, .has_key = false},
    [PEER_COLLECT] = {abd_gc_on_ask, .passes_barriers = true},
};

static const struct question *question_of(enum peer_ask_kind kind)
{
    return &questions[(size_t)kind < sizeof(questions) / sizeof(questions[0]) ? kind : 0];
}

static ALWAYS_INLINE void answer(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    const struct question *q = question_of(in->ask->kind);

    if (q->answer == NULL || (q->has_key && in->ask->key.n - 1 >= KEY_MAX)) {
        abd_refuse(out, ERR_MALFORMED);
    } else {
        q->answer(a, in, out);
    }
}

static NOINLINE void judge_stamp(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    const struct peer_ask *ask = in->ask;

    if ((a->gc.worn & abd_bit(in->peer)) != 0 ||
        (!question_of(ask->kind)->passes_barriers && abd_gc_refuses(a, ask->gc))) {
        a->counters.gc_refused++;
        abd_refuse(out, ERR_EPOCH);
    } else {
        answer(a, in, out);
    }
}

void abd_on_ask(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    out->have_answer = true;
    if (in->ask->gc != a->gc.gc || (a->gc.worn & abd_bit(in->peer)) != 0) {
        judge_stamp(a, in, out);
    } else {
        answer(a, in, out);
    }
}
