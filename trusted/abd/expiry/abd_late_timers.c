// SPDX-License-Identifier: Apache-2.0
/*
 * EXP-14. A replica starts the whole time to live when it first stores a value, and cannot tell
 * whether that value has been on its way for a moment or for an hour. So it compares each of its
 * timers once with those of the other voters. A walk over the store finds the timers that have
 * started since its last complete pass, which takes no memory for each key.
 *
 * A comparison is an operation whose `vote.tag` is the lease. `vote.holders` are the voters that
 * have less time left than this replica, and `user` is the longest time that they have named.
 */
#include "trusted/abd/expiry/abd_late_timers.h"

enum {
    AGE_MS_MIN = 1000, /* Keys that end or are overwritten sooner are not worth a message. */
    TIMEOUT_MS = 2000,
    STEP_KEYS = 256,
    STEP_BYTES = 64 << 10,
    HEAD_BYTES_MAX = 16384, /* A head is opened with the first chunk of its value. */
    COMPARISONS_MAX = 64,
};

/* ---- one comparison ---- */

void abd_late_timer_ask(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    abd_op_enter(a, op, ABD_PHASE_LEASE, out);
    abd_round_choose(a, &op->round, a->quorum);
    abd_pursue(a, op, out);
}

/* Only a timer that a majority contradicts needs the answers of more than the first few voters. */
void abd_late_timer_answer(struct abd *a, struct abd_op *op, uint8_t bit,
                           const struct peer_answer *m, struct abd_out *out)
{
    const uint64_t own_ms = abd_lease_left(a, abd_key(op), op->vote.tag);

    if (own_ms > TTL_MS_MAX) { /* The key was replaced, or cannot be read at the moment. */
        abd_finish(a, op, own_ms == PEER_LEFT_REPLACED ? OK : ERR_BUSY, out);
        return;
    }
    op->vote.voted |= bit;
    if (m->left_ms < own_ms && !time_left_agrees(m->left_ms, own_ms, 0)) {
        op->vote.holders |= bit;
        op->user = greater(op->user, m->left_ms);
    }
    CHECK((op->vote.holders & a->self_bit) == 0);
    if (abd_is_quorum(a->quorum, op->vote.holders) ||
        (op->vote.holders != 0 && abd_has_plant(a, ABD_PLANT_LATE_TIMER_ONE_WITNESS))) {
        abd_take_time_left(a, abd_key(op), op->vote.tag, op->user);
        abd_finish(a, op, OK, out);
    } else if (!abd_is_quorum(a->quorum, op->vote.holders | (uint8_t)~op->vote.voted)) {
        abd_finish(a, op, OK, out);
    } else if (op->vote.holders != 0) {
        abd_round_widen(a, &op->round);
        abd_pursue(a, op, out);
    }
}

void abd_late_timer_ended(struct abd *a, enum err status)
{
    struct abd_late_timers *t = &a->expiry.late;

    CHECK(t->comparisons_n > 0);
    t->comparisons_n--;
    t->is_incomplete |= status != OK;
}

/* ---- the walk ---- */

/* Clients come first, so the comparisons take only a small part of the free operations. */
static bool has_room(const struct abd *a)
{
    const uint32_t free_n = a->config.ops_max - a->taken_n;

    return free_n > 0 && a->expiry.late.comparisons_n < lesser(COMPARISONS_MAX, free_n / 8 + 1);
}

/* A step may make only a few calls, so the operation sends its requests from an alarm. */
static void begin_comparison(struct abd *a, struct bytes key, struct tag lease, struct abd_out *out)
{
    struct abd_op *op;

    if (abd_op_take(a, key, a->now_ns + TIMEOUT_MS * ABD_MS, out, &op) != OK) {
        a->expiry.late.is_incomplete = true;
        return;
    }
    a->expiry.late.comparisons_n++;
    op->kind = ABD_OP_TIMER;
    op->user = 0;
    op->vote.tag = lease;
    op->vote.voted = a->self_bit;
    op->vote.holders = 0;
    abd_op_enter(a, op, ABD_PHASE_WAIT, out);
    abd_round_set_alarm(a, &op->round, ABD_ALARM_PAUSE, 0);
}

static void visit(struct abd *a, struct store_walk *w, struct abd_out *out)
{
    struct abd_late_timers *t = &a->expiry.late;
    struct value_head h;
    uint64_t started_ms;

    /* A value that does not open gets a new timer when it is repaired. */
    if (store_walk_head(a->store, w, &h) != OK) {
        return;
    }
    /* The timer that the commit of an intent leaves has started with that intent (TXN-30). */
    if (h.is_intent && abd_intent_age_ms(a, &h) + t->until_ms > abd_timer_now(a)) {
        t->is_incomplete = true;
    }
    if (h.ttl_ms == 0 || abd_time_left(a, &h) == 0) {
        return;
    }
    started_ms = h.watch.ends_ms - lesser(h.ttl_ms, h.watch.ends_ms);
    if (started_ms >= t->from_ms && started_ms < t->until_ms) {
        begin_comparison(a, w->key, value_lease(w->entry.tag, &h), out);
    }
}

static void walk(struct abd *a, struct abd_out *out)
{
    struct abd_late_timers *t = &a->expiry.late;
    struct store_walk w;
    size_t bytes = 0;

    store_walk_begin((struct bytes){t->low, t->low_n}, (struct bytes){0}, false, &w);
    for (uint32_t n = 0; n < STEP_KEYS && bytes < STEP_BYTES && has_room(a); n++) {
        const enum err err = store_walk_next(a->store, &w);

        if (err != OK) {
            t->is_incomplete |= err != ERR_NOT_FOUND;
            t->is_walking = false;
            return;
        }
        if (w.entry.headed) {
            visit(a, &w, out);
            bytes += lesser(w.entry.value_len, HEAD_BYTES_MAX);
        }
        memcpy(t->low, w.key.p, w.key.n);
        t->low[w.key.n] = 0; /* the first key above it */
        t->low_n = (uint16_t)(w.key.n + 1);
    }
}

/* Returns false if no timer needs a comparison yet. */
static bool begin_pass(struct abd *a)
{
    struct abd_late_timers *t = &a->expiry.late;
    const uint64_t now_ms = abd_timer_now(a);

    if (!t->is_incomplete) {
        t->from_ms = t->until_ms;
    }
    if (t->newest_ms < t->from_ms || now_ms <= t->from_ms + AGE_MS_MIN) {
        return false;
    }
    t->until_ms = now_ms - AGE_MS_MIN;
    t->is_walking = true;
    t->is_incomplete = false;
    t->low_n = 0;
    return true;
}

void abd_late_timers_step(struct abd *a, struct abd_out *out)
{
    struct abd_late_timers *t = &a->expiry.late;

    /* The time of the timers can go back (EXP-13). */
    t->from_ms = lesser(t->from_ms, abd_timer_now(a));
    t->until_ms = lesser(t->until_ms, abd_timer_now(a));
    if ((a->quorum.voters & a->self_bit) == 0 || !abd_is_quorum(a->quorum, a->up) ||
        t->comparisons_n != 0 || abd_has_plant(a, ABD_PLANT_LATE_TIMER_STAYS)) {
        return;
    }
    if (t->is_walking || begin_pass(a)) {
        walk(a, out);
    }
}
