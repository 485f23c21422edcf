// SPDX-License-Identifier: Apache-2.0
/* Answers to the questions of peers. A new question is a row of `questions` and its function. */
#include "trusted/abd/dispatch/abd_dispatch.h"

#include <stdcountof.h>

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
    if (!show_accepted(a, in->ask, &out->answer)) {
        abd_on_read(a, in, HOLDS_RESPECTED, out);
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
    [PEER_QUERY] = {abd_on_query, .has_key = true},
    [PEER_READ] = {on_read, .has_key = true},
    [PEER_APPLY] = {abd_on_apply, .has_key = true},
    [PEER_OFFER] = {abd_on_offer, .has_key = true},
    [PEER_PREPARE] = {on_instance, .has_key = true},
    [PEER_ACCEPT] = {on_instance, .has_key = true},
    [PEER_COMMIT] = {on_instance, .has_key = true},
    [PEER_DIRECT] = {abd_on_direct, .has_key = true},
    [PEER_DIRECT_PATCH] = {abd_on_patch, .has_key = true},
    [PEER_APPLY_PATCH] = {abd_on_patch, .has_key = true},
    [PEER_LEASE] = {on_lease, .has_key = true},
    [PEER_CLAIM] = {abd_on_claim, .has_key = true},
    [PEER_VERDICT] = {abd_on_verdict, .has_key = true},
    [PEER_CLOCK] = {abd_on_clock, .passes_barriers = true},
    [PEER_RANGE] = {abd_on_range, .has_key = false},
    [PEER_TAGS] = {abd_on_tags, .has_key = false},
    [PEER_LOOK] = {abd_on_look, .has_key = false},
    [PEER_PUSH] = {abd_on_push, .has_key = false},
    [PEER_REAP] = {abd_on_reap, .has_key = false},
    [PEER_STAGE] = {abd_on_stage, .has_key = false},
    [PEER_SPREAD] = {abd_on_spread, .has_key = false},
    [PEER_STAGE_SHARDS] = {abd_on_stage, .has_key = false},
    [PEER_SPREAD_SHARDS] = {abd_on_spread, .has_key = false},
    [PEER_STAGE_ON] = {abd_on_stage, .has_key = false},
    [PEER_FETCH] = {abd_on_fetch, .has_key = true},
    [PEER_COLLECT] = {abd_gc_on_ask, .passes_barriers = true},
};

static const struct question *question_of(enum peer_ask_kind kind)
{
    return &questions[(size_t)kind < countof(questions) ? kind : 0];
}

static ALWAYS_INLINE void answer(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    const struct question *q = question_of(in->ask->kind);

    if (q->answer == NULL || (q->has_key && in->ask->key.n - 1 >= KEY_MAX)) {
        abd_refuse(out, ERR_MALFORMED);
    } else {
        q->answer(a, in, out);
        out->answer.err = abd_status_for_peer(out->answer.err);
    }
}

static NOINLINE void answer_slowly(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    const struct peer_ask *ask = in->ask;

    if ((a->gc.worn & abd_bit(in->peer)) != 0 ||
        (!question_of(ask->kind)->passes_barriers && abd_gc_refuses(a, ask->gc))) {
        a->counters.gc_refused++;
        abd_refuse(out, ERR_EPOCH);
        return;
    }
    answer(a, in, out);
    if (ask->needs_flush) {
        abd_need_flush(a, ask->key);
    }
}

void abd_on_ask(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    out->have_answer = true;
    if (in->ask->gc != a->gc.gc || (a->gc.worn & abd_bit(in->peer)) != 0 || in->ask->needs_flush) {
        answer_slowly(a, in, out);
    } else {
        answer(a, in, out);
    }
}
