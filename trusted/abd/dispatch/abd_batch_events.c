// SPDX-License-Identifier: Apache-2.0
/* Hands requests, answers and alarms to the batches that they are for. */
#include "trusted/abd/dispatch/abd_dispatch.h"

/* ---- answers ---- */

/* Which answers each phase takes, and what takes them. */
static const struct {
    enum peer_answer_kind answer, other_answer;
    bool (*take)(struct abd *a, struct abd_batch *b, uint8_t bit, const struct peer_answer *m,
                 struct abd_out *out);
} phases[] = {
    [BATCH_RANGE_ROUND] = {PEER_LISTED, PEER_SAME, abd_scan_answer},
    [BATCH_TAGS_ROUND] = {PEER_TAGGED, PEER_TAGGED, abd_many_answer},
    [BATCH_LOOK_ROUND] = {PEER_LOOKED, PEER_LOOKED, abd_many_answer},
    [BATCH_PUSH_ROUND] = {PEER_PUSHED, PEER_PUSHED, abd_many_answer},
    [BATCH_COLLECT_ROUND] = {PEER_COLLECTED, PEER_COLLECTED, abd_collect_answer},
    [BATCH_PREPARE_ROUND] = {PEER_REAPED, PEER_REAPED, abd_reap_answer},
    [BATCH_ACCEPT_ROUND] = {PEER_REAPED, PEER_REAPED, abd_reap_answer},
};

/* Returns false if the call has brought no vote. */
static bool take_answer(struct abd *a, struct abd_batch *b, const struct abd_in *in,
                        struct abd_out *out)
{
    const struct peer_answer *m = in->answer;

    return in->kind == ABD_IN_ANSWER &&
           (m->kind == phases[b->phase].answer || m->kind == phases[b->phase].other_answer) &&
           phases[b->phase].take(a, b, abd_bit(in->peer), m, out);
}

void abd_batch_on_call_ended(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct abd_batch *b = a->batch.places[abd_cookie_op(in->cookie) - OPS_MAX];

    if (b == NULL || !abd_round_call_ended(a, &b->round, in, out)) {
        return;
    }
    if (abd_round_is_tail(&b->round)) {
        if (b->round.outstanding == 0) {
            abd_batch_drop(a, b, out);
        }
        return;
    }
    if (take_answer(a, b, in, out)) {
        return;
    }
    if (b->kind == BATCH_KIND_SYNC) {
        abd_batch_fail(a, b, ERR_UNAVAILABLE, out); /* SYNC-6: there are other peers. */
    } else if (b->spans_shards && in->kind == ABD_IN_ANSWER) {
        abd_batch_fail(a, b, SCAN_BY_SHARD, out); /* The peer may lack the memory for a listing. */
    } else {
        abd_round_no_vote(a, &b->round, abd_bit(in->peer));
        abd_batch_pursue(a, b, out);
    }
}

/* ---- time ---- */

/* ABD-10, key by key: what was pushed may prevail; everything else had no effect. */
static void expire(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    bool pushed = b->phase == BATCH_PUSH_ROUND;
    bool is_scan = b->kind == BATCH_KIND_SCAN;

    if (abd_round_is_tail(&b->round)) {
        abd_batch_drop(a, b, out);
        return;
    }
    if (abd_is_reaping(b) && !b->stale && abd_is_quorum(b->quorum, b->answered | a->self_bit)) {
        abd_reap_go_on(a, b, out); /* It was only waiting for further timers. */
        return;
    }
    if (!pushed && b->phase != BATCH_CHECKING && !(is_scan && b->phase == BATCH_LOOK_ROUND)) {
        abd_batch_fail(a, b, ERR_UNAVAILABLE, out);
        return;
    }
    for (uint32_t i = 0; i < b->items_n; i++) {
        if (!b->items[i].closed) {
            b->items[i].closed = true;
            b->items[i].status = b->kind == BATCH_KIND_MPUT ? ERR_INDETERMINATE : ERR_UNAVAILABLE;
        }
    }
    abd_batch_finish(a, b, out);
}

bool abd_batch_serve(struct abd *a, struct abd_out *out)
{
    for (uint32_t i = 0; i < BATCHES_MAX; i++) {
        struct abd_batch *b = a->batch.places[i];

        if (b == NULL || abd_batch_due(b) > a->now_ns) {
            continue;
        }
        if (b->expires_at_ns <= a->now_ns) {
            expire(a, b, out);
            return true;
        }
        abd_round_on_alarm(a, &b->round, b->answered);
        if (abd_is_reaping(b)) {
            abd_round_widen(a, &b->round);
        }
        abd_batch_pursue(a, b, out);
        if (b->kind == BATCH_KIND_COLLECT) {
            abd_collect_poll(a, b, out);
        }
        return true;
    }
    return false;
}

/* A write that stands here goes on with its tags, unless it has a name (ONCE-12). For anything
 * else the client asks again, under the new configuration. */
static void restart(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    b->stale = false;
    b->quorum = a->quorum;
    if (b->phase == BATCH_PUSH_ROUND && is_named(&b->name)) {
        expire(a, b, out);
    } else if (b->phase == BATCH_PUSH_ROUND && b->kind == BATCH_KIND_MPUT) {
        abd_push_again(a, b, out);
    } else {
        abd_batch_fail(a, b, ERR_EPOCH, out);
    }
}

void abd_batch_sweep(struct abd *a, uint32_t place, struct abd_out *out)
{
    struct abd_batch *b = a->batch.places[place];

    if (b != NULL && b->stale) {
        restart(a, b, out);
    } else if (b != NULL && b->kind == BATCH_KIND_COLLECT && abd_collect_is_cut(a, b)) {
        abd_batch_fail(a, b, ERR_UNAVAILABLE, out);
    } else if (b != NULL && !abd_round_is_tail(&b->round) && b->phase != BATCH_CHECKING) {
        b->round.failed = (uint8_t)(b->round.failed & ~a->sweep_clear);
        abd_batch_pursue(a, b, out);
    }
}

/* ---- requests ---- */

void abd_batch_on_request(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    const struct client_request *r = in->request;
    struct abd_batch *b = NULL;
    enum err err = abd_batch_take(a, a->now_ns + r->timeout_ms * UINT64_C(1000000), out, &b);

    if (err != OK) {
        abd_reply_now(a, in->user, err, out);
        return;
    }
    b->user = in->user;
    b->owner_min = r->owner_min;
    b->needs_flush = r->needs_flush && !abd_has_plant(a, ABD_PLANT_SCAN_UNFLUSHED);
    if (r->op == CLIENT_SCAN) {
        err = abd_scan_start(a, b, in, out);
    } else if (r->op == CLIENT_MGET) {
        err = abd_mget_start(a, b, r->value, out);
    } else {
        b->name = r->name;
        err = abd_mput_start(a, b, r->value, out);
    }
    /* After a failure nothing was answered yet. */
    if (err != OK) {
        abd_batch_fail(a, b, err, out);
    }
}
