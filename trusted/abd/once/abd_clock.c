// SPDX-License-Identifier: Apache-2.0
/*
 * The time of a group, by which named writes end (ONCE-9 to ONCE-11). Every member asks the voters
 * for their marks in rounds. After each round it sweeps over its notes: it settles those that
 * nobody has finished, and forgets those that have ended.
 */
#include "trusted/abd/batch/abd_batch.h"
#include "trusted/abd/once/abd_once.h"

enum {
    CONFIRM_AHEAD_MS = 1500, /* Until then the next write of its lane usually replaces a note. */
    SWEEP_STEP = 256,
    SETTLEMENTS_MAX = 16,
    ABANDONED_AFTER_ROUNDS = 2 * CLIENT_TIMEOUT_MS_MAX / 1000, /* No attempt lasts longer. */
    REST_AFTER_ROUNDS = 8,
    REST = 4, /* how much longer the pause between rounds is at rest */
};

static const uint64_t PATIENCE_NS = UINT64_C(5000000000);
static const uint64_t SWEEP_PAUSE_NS = UINT64_C(100000);

/* SPC-11: a settlement takes several rounds, each with flushes at both ends. */
static uint64_t patience_ns(const struct abd *a)
{
    enum { FLUSHES = 12 };

    return greater(PATIENCE_NS, FLUSHES * abd_pace_disk_ns(a));
}

/* ---- time ---- */

/* Returns the greatest value of this mark that a majority has reached. */
static uint64_t of_majority(struct abd *a, enum abd_mark mark, uint64_t own)
{
    uint64_t *heard = a->once.clock.heard[mark], best = 0;

    heard[a->config.self] = own;
    for (uint8_t i = 0; i < a->config.members_n; i++) {
        uint8_t reached = 0;

        for (uint8_t k = 0; k < a->config.members_n; k++) {
            reached |= heard[k] >= heard[i] ? abd_bit(k) : 0;
        }
        raise_to(&best, abd_is_quorum(a->quorum, reached) ? heard[i] : 0);
    }
    return best;
}

/* ONCE-11 */
static void advance_end(struct abd *a)
{
    struct abd_clock *c = &a->once.clock;

    raise_to(&c->barred, lesser(c->ready, of_majority(a, ABD_MARK_READY, c->ready)));
    raise_to(&c->ended, of_majority(a, ABD_MARK_BARRED, lesser(c->ready, c->barred)));
}

/* ---- rounds ---- */

/* ONCE-9: rounds are rare while there are no notes and everybody answers. */
static void pace_rounds(struct abd *a, uint8_t answered)
{
    struct abd_clock *c = &a->once.clock;

    if (a->once.notes.n != 0 || (a->quorum.voters & ~answered) != 0) {
        c->calm_rounds = 0;
    } else if (++c->calm_rounds >= REST_AFTER_ROUNDS) {
        c->round_at_ns = c->asked_ns + REST * a->config.clock_ns;
        abd_clock_schedule(a);
    }
}

/* A member at rest keeps pace with one that is not, and members at rest wake together. */
static void follow_round(struct abd *a)
{
    struct abd_clock *c = &a->once.clock;

    if (a->now_ns >= c->asked_ns + a->config.clock_ns / 2 && c->calm_rounds >= REST_AFTER_ROUNDS) {
        c->round_at_ns = lesser(c->round_at_ns, c->asked_ns + a->config.clock_ns);
        raise_to(&c->round_at_ns, a->now_ns);
        abd_clock_schedule(a);
    }
}

void abd_on_clock(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct writer w = {.to = {a->states, sizeof(a->states)}};
    struct clock_marks marks;

    abd_clock_agree(a, in->ask->tag.ts);
    follow_round(a);
    marks = abd_clock_marks(a);
    marks.leftovers = abd_direct_report(a);
    put_clock_marks(&w, &marks);
    abd_path_put_trips(a, &w);
    out->answer = (struct peer_answer){.kind = PEER_MARKS, .value = {w.to.p, w.len}};
}

static void check_round(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_clock *c = &a->once.clock;

    if (!abd_is_quorum(a->quorum, op->vote.voted)) {
        return;
    }
    /* The answers are no older than the round, however long this replica has slept since. */
    abd_clock_agree(a, of_majority(a, ABD_MARK_OWN, abd_clock_own_ms(a)));
    c->offset = c->agreed - (c->runs ? c->asked_ns : a->now_ns) / ABD_MS;
    c->runs = true;
    advance_end(a);
    if (abd_set_n(op->vote.voted & a->quorum.voters) == a->quorum.need) {
        c->is_aging = true;
        abd_clock_sweep_within(a, 0);
    }
    if ((op->round.outstanding & a->up) == 0) {
        pace_rounds(a, op->vote.voted);
        abd_finish(a, op, OK, out);
    }
}

void abd_clock_on_marks(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                        struct abd_out *out)
{
    struct abd_clock *c = &a->once.clock;
    struct reader r = {.rest = m->value};
    struct clock_marks marks;
    int peer = __builtin_ctz(bit);

    get_clock_marks(&r, &marks);
    abd_path_get_trips(a, (uint8_t)peer, &r);
    if (!reader_done(&r)) {
        abd_no_vote(a, op, bit, out);
        return;
    }
    abd_pace_probed(a, (uint8_t)peer, a->now_ns - c->asked_ns);
    c->heard[ABD_MARK_OWN][peer] = marks.own;
    c->heard[ABD_MARK_READY][peer] = marks.ready;
    c->heard[ABD_MARK_BARRED][peer] = lesser(marks.ready, marks.barred);
    abd_direct_on_report(a, (uint8_t)peer, marks.leftovers);
    abd_clock_agree(a, marks.agreed);
    raise_to(&c->ended, marks.ended);
    if (marks.ts - a->greatest_ts <= a->limits.ts_jump) {
        abd_note_ts(a, marks.ts);
    }
    op->vote.voted |= bit;
    check_round(a, op, out);
}

static void begin_round(struct abd *a, struct abd_out *out)
{
    static const uint8_t no_key;
    struct abd_clock *c = &a->once.clock;
    struct abd_op *op = c->op == ABD_NONE ? NULL : &a->ops[c->op];

    c->round_at_ns = a->now_ns + a->config.clock_ns;
    if (op != NULL && !abd_is_quorum(a->quorum, op->vote.voted) && !op->stale &&
        c->was_up == a->up) {
        return; /* The links are slow, and the round before goes on. */
    }
    if (op != NULL) {
        a->pace.silent |= op->round.outstanding;
        abd_finish(a, op, OK, out);
    }
    if (!abd_is_quorum(a->quorum, a->up | a->self_bit)) {
        return;
    }
    if (abd_op_take(a, (struct bytes){&no_key, 1}, a->now_ns + patience_ns(a), out, &op) != OK) {
        c->round_at_ns = a->now_ns + ABD_RETRY_NS;
        return;
    }
    c->op = abd_place(a, op);
    c->asked_ns = a->now_ns;
    c->was_up = a->up;
    if (c->calm_rounds >= REST_AFTER_ROUNDS) {
        abd_sync_go_along(a, REST * a->config.clock_ns);
    }
    op->kind = ABD_OP_CLOCK;
    abd_op_enter(a, op, ABD_PHASE_CLOCK, out);
    op->round.began_ns = ABD_NEVER;
    op->vote.tag.ts = c->agreed;
    op->vote.voted = a->self_bit;
    abd_round_widen(a, &op->round);
    abd_pursue(a, op, out);
    check_round(a, op, out);
}

/* ---- the sweep ---- */

void abd_clock_settlement_ended(struct abd *a)
{
    a->once.clock.settlements_n--;
    if (a->once.clock.cursor != 0) {
        abd_clock_sweep_within(a, SWEEP_PAUSE_NS);
    }
}

static bool is_due(const struct abd *a, const struct abd_note *n)
{
    if (n->is_tended || abd_has_plant(a, ABD_PLANT_ENDS_UNSETTLED)) {
        return false;
    }
    if (abd_note_needs_claim(n) && n->name.end_ms > a->once.clock.ended) {
        return (a->quorum.voters & a->self_bit) != 0 &&
               (n->age >= (n->is_urgent ? 1 : ABANDONED_AFTER_ROUNDS) ||
                n->name.end_ms <= a->once.clock.agreed);
    }
    return n->is_unconfirmed && n->name.end_ms <= a->once.clock.agreed + CONFIRM_AHEAD_MS;
}

void abd_clock_settle(struct abd *a, struct abd_note *n, struct abd_out *out)
{
    struct abd_op *op;

    if (abd_op_take(a, note_key(n), a->now_ns + patience_ns(a), out, &op) != OK) {
        return;
    }
    op->name = n->name;
    op->kind = ABD_OP_GET;
    op->phase = ABD_PHASE_WAIT;
    if (abd_repeat_start(a, op, NULL, out) != OK) {
        abd_op_give(a, op);
        return;
    }
    n->is_tended = true;
    a->once.clock.settlements_n++;
}

static void sweep_note(struct abd *a, struct abd_note *n, struct abd_out *out)
{
    if (is_commit_note(&n->name, note_key(n))) {
        return; /* The end of the return drops it (STG-14). */
    }
    if (n->name.end_ms <= a->once.clock.ended && !n->is_tended &&
        (!n->is_unconfirmed || abd_has_plant(a, ABD_PLANT_ENDS_UNSETTLED))) {
        notes_drop(&a->once.notes, n);
    } else if (!abd_note_is_settled(n)) {
        abd_clock_hold(a, n->name.end_ms);
        abd_ride_review(a, n);
        if (is_due(a, n)) {
            abd_clock_settle(a, n, out);
        }
        if (a->once.clock.is_aging && n->age < ABANDONED_AFTER_ROUNDS) {
            n->age++;
        }
    }
}

static void sweep(struct abd *a, struct abd_out *out)
{
    struct abd_clock *c = &a->once.clock;
    uint64_t most = lesser(SETTLEMENTS_MAX, a->config.ops_max / 4 + 1);

    c->sweep_at_ns = ABD_NEVER;
    if (c->cursor == 0) {
        c->swept_ready = c->agreed;
    }
    for (int i = 0; i < SWEEP_STEP; i++) {
        struct abd_note *n;

        if (c->settlements_n >= most) {
            return; /* It goes on when one of them ends. */
        }
        n = notes_next_lane(&a->once.notes, &c->cursor);
        if (n == NULL) {
            c->cursor = 0;
            c->is_aging = false;
            for (const struct abd_stage_link *l = a->once.stages.oldest; l != NULL; l = l->next) {
                abd_clock_hold(a, l->end_ms); /* STG-8 */
            }
            abd_need_flush(a, commit_key()); /* STG-18 */
            c->ready = c->swept_ready;
            a->counters.notes = a->once.notes.n;
            abd_quota_review(a);
            advance_end(a);
            return;
        }
        for (struct abd_note *next; n != NULL; n = next) {
            next = notes_next_in_lane(n);
            sweep_note(a, n, out);
        }
    }
    c->sweep_at_ns = a->now_ns + SWEEP_PAUSE_NS;
}

void abd_clock_serve(struct abd *a, struct abd_out *out)
{
    if (a->once.clock.round_at_ns <= a->now_ns) {
        begin_round(a, out);
    } else {
        sweep(a, out);
    }
    abd_clock_schedule(a);
}
