// SPDX-License-Identifier: Apache-2.0
/*
 * Ends a round of collection without members that are dead or slow, because writes of the listed
 * keys wait for it (COL-13). A member that is not sealed goes back by itself. Either all members
 * finish a round or none does, so the sealed ones decide that by single-decree Paxos among the
 * voters (COL-14). The instance is named by the stamp of its LIST, and outlasts configurations.
 */
#include "common/check.h"
#include "trusted/abd/gc/abd_gc.h"
#include "trusted/abd/rmw/abd_rmw.h"

enum { PHASE_MS = 5000, RETRY_MS = 1, DOUBLINGS_MAX = 7 };

/* ---- the acceptor ---- */

enum err abd_resolve_step(struct abd *a, const struct collect_ask *m, struct abd_out *out)
{
    struct abd_gc_state *g = &a->gc;
    struct abd_outcome *o = &g->outcome;

    if (!abd_ballot_is_of(m->round, a->config.epoch)) {
        return ERR_EPOCH;
    }
    if (stamp_is_before(m->gc, g->gc)) {
        return COLLECT_FINISHED; /* COL-15: no later round lists while the sender is undecided. */
    }
    if (m->gc != g->gc) { /* Its LIST has not come, and must find nobody. */
        abd_gc_leave_round(a);
        return COLLECT_WENT_BACK;
    }
    if (!abd_gc_is_undecided(a)) {
        abd_gc_restore(a, out);
        return COLLECT_WENT_BACK;
    }
    if (m->round < o->promised) {
        return ERR_BUSY;
    }
    o->promised = m->round;
    if (m->step != COLLECT_PREPARE) {
        o->accepted = (struct collect_vote){m->round, m->step == COLLECT_ACCEPT_FINISH};
    }
    CHECK(o->accepted.ballot <= o->promised);
    return OK;
}

/* ---- the proposer ---- */

uint64_t abd_gc_gives_up_at(const struct abd *a)
{
    const struct abd_gc_state *g = &a->gc;

    if (g->listed_n == 0 || (g->sealed && !g->outcome.has_instance)) {
        return ABD_NEVER;
    }
    if (g->sealed) {
        const bool is_round_over = g->round == 0 || g->round != g->listed_round ||
                                   (abd_gc_leader(a) == a->self_bit && !g->collect.active);

        if (is_round_over || !abd_all_are_up(a)) {
            return a->now_ns;
        }
    }
    return g->is_awaited ? g->overdue_ns : ABD_NEVER;
}

/* Competing proposers wait for different times, which grow until one ballot has time to finish. */
static uint64_t retry_delay_ns(const struct abd *a)
{
    const uint64_t phase_ns = RETRY_MS * ABD_MS + a->pace.round_trip_ns + abd_pace_flush_ns(a);

    return (phase_ns + phase_ns * a->config.self / 2) << a->gc.outcome.attempts;
}

static void end_ballot(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    struct abd_collect *c = &a->gc.collect;

    c->active = c->is_resolving = false;
    c->at_ns = a->now_ns + (a->gc.listed_n != 0 ? retry_delay_ns(a) : a->config.collect_ns);
    abd_batch_drop(a, b, out);
}

/* Returns false if the ballot has ended instead. */
static bool begin_phase(struct abd *a, struct abd_batch *b, enum collect_step step,
                        struct abd_out *out)
{
    struct abd_collect *c = &a->gc.collect;
    const struct collect_ask m = {.step = step, .round = c->round, .gc = c->gc};

    CHECK(abd_gc_is_undecided(a) && c->gc == a->gc.gc);
    c->step = step;
    b->expires_at_ns = a->now_ns + PHASE_MS * ABD_MS;
    abd_batch_enter(a, b, BATCH_COLLECT_ROUND, out);
    if (abd_buffer_room(a, &b->body, COLLECT_ASK_HEAD, out) != OK ||
        abd_resolve_step(a, &m, out) != OK) {
        end_ballot(a, b, out);
        return false;
    }
    collect_ask_put_head(&(struct writer){.to = {b->body.p, COLLECT_ASK_HEAD}}, &m, 0);
    b->body.n = COLLECT_ASK_HEAD;
    b->answered = a->self_bit;
    abd_batch_pursue(a, b, out);
    return true;
}

/* If a majority has accepted nothing, no member has finished, but one may have gone back. */
static void advance(struct abd *a, struct abd_batch *b, struct abd_out *out)
{
    const struct abd_collect *c = &a->gc.collect;
    const bool finishes = a->gc.outcome.best.finishes;

    if (c->step == COLLECT_PREPARE && abd_is_quorum(b->quorum, b->answered) &&
        !begin_phase(a, b, finishes ? COLLECT_ACCEPT_FINISH : COLLECT_ACCEPT_BACK, out)) {
        return;
    }
    if (abd_is_quorum(b->quorum, b->answered)) {
        CHECK(c->step == (finishes ? COLLECT_ACCEPT_FINISH : COLLECT_ACCEPT_BACK));
        abd_gc_decide(a, finishes ? COLLECT_FINISHED : COLLECT_WENT_BACK, out);
        end_ballot(a, b, out);
    }
}

static uint64_t next_ballot(const struct abd *a)
{
    const uint64_t round = (a->gc.outcome.promised >> ABD_PLACE_BITS) + 1;

    return greater(abd_first_ballot(a), round << ABD_PLACE_BITS | a->config.self);
}

static void begin_ballot(struct abd *a, struct abd_out *out)
{
    struct abd_collect *c = &a->gc.collect;
    struct abd_batch *b;

    if (abd_batch_take(a, a->now_ns + PHASE_MS * ABD_MS, out, &b) != OK) {
        return;
    }
    c->active = c->is_resolving = true;
    c->round = next_ballot(a);
    c->gc = a->gc.gc;
    a->gc.outcome.best = a->gc.outcome.accepted;
    b->kind = BATCH_KIND_COLLECT;
    b->quorum = a->quorum;
    abd_flight_leave(a, b->gc); /* No barrier waits for it. */
    if (begin_phase(a, b, COLLECT_PREPARE, out)) {
        advance(a, b, out);
    }
}

static void end_own_round(struct abd *a, struct abd_out *out)
{
    for (uint32_t i = 0; i < BATCHES_MAX; i++) {
        struct abd_batch *b = a->batch.places[i];

        if (b != NULL && b->kind == BATCH_KIND_COLLECT && !abd_round_is_tail(&b->round)) {
            abd_batch_fail(a, b, ERR_UNAVAILABLE, out);
        }
    }
    CHECK(!a->gc.collect.active);
}

void abd_resolve_begin(struct abd *a, struct abd_out *out)
{
    struct abd_gc_state *g = &a->gc;

    if (g->collect.active) {
        end_own_round(a, out);
        return;
    }
    if (g->outcome.attempts < DOUBLINGS_MAX) {
        g->outcome.attempts++;
    }
    g->collect.at_ns = a->now_ns + RETRY_MS * ABD_MS;
    if (!g->sealed) {
        g->is_awaited = false;
        abd_gc_restore(a, out);
    } else if (abd_has_plant(a, ABD_PLANT_UNSEALS_ALONE)) {
        abd_gc_decide(a, COLLECT_WENT_BACK, out);
    } else {
        begin_ballot(a, out);
    }
}

bool abd_resolve_answer(struct abd *a, struct abd_batch *b, uint8_t bit, struct bytes body,
                        struct abd_out *out)
{
    const struct abd_collect *c = &a->gc.collect;
    struct abd_outcome *o = &a->gc.outcome;
    struct collect_answer m;

    CHECK((b->quorum.voters & bit) != 0);
    if (!abd_gc_is_undecided(a) || c->gc != a->gc.gc) {
        end_ballot(a, b, out); /* The outcome has come another way. */
        return true;
    }
    if (collect_answer_decode(body, c->step, &m) != OK) {
        return false;
    }
    if (m.status == COLLECT_FINISHED || m.status == COLLECT_WENT_BACK) {
        abd_gc_decide(a, m.status, out);
        end_ballot(a, b, out);
    } else if (m.status == ERR_BUSY && abd_ballot_is_of(m.vote.ballot, a->config.epoch)) {
        raise_to(&o->promised, m.vote.ballot);
        end_ballot(a, b, out);
    } else if (m.status == OK && m.vote.ballot <= c->round) {
        if (c->step == COLLECT_PREPARE && m.vote.ballot > o->best.ballot) {
            o->best = m.vote;
        }
        b->answered |= bit;
        advance(a, b, out);
    } else {
        return false;
    }
    return true;
}
