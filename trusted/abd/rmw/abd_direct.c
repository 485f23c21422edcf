// SPDX-License-Identifier: Apache-2.0
/*
 * A read-modify-write in one round trip (RMW-20 to RMW-22). Three voters sit in a ring, and each
 * has the next one as its partner.
 *
 *   accept here, DIRECT  ->  the partner applies it if the instance is untouched there
 *   apply here, answer   <-  DECIDED
 *   APPLY                ->  the others
 *
 * In any other case the operation is in doubt, and goes on with PREPARE (abd_rmw.c).
 */
#include "common/arithmetic.h"
#include "common/check.h"
#include "common/reached.h"
#include "trusted/abd/rmw/abd_record.h"
#include "trusted/abd/rmw/abd_txn.h"

/* ---- for which keys (RMW-22) ---- */

static uint8_t partner_of(const struct abd *a, uint8_t place)
{
    unsigned later = a->quorum.voters & ~((2U << place) - 1);

    return (uint8_t)__builtin_ctz(later != 0 ? later : a->quorum.voters);
}

static bool is_in_ring(const struct abd *a, uint8_t place)
{
    return abd_set_n(a->quorum.voters) == ABD_RING && (a->quorum.voters & abd_bit(place)) != 0;
}

static uint64_t direct_ballot(const struct abd *a, uint8_t place)
{
    return a->config.epoch << 32 | abd_set_n(a->quorum.voters & (uint8_t)((2U << place) - 1));
}

void abd_direct_reconfigure(struct abd *a)
{
    memset(a->rmw.direct.leftovers, 0xff, sizeof(a->rmw.direct.leftovers));
    a->rmw.direct.barred = UINT64_MAX;
    memset(a->rmw.direct.silences, 0, sizeof(a->rmw.direct.silences));
}

uint64_t abd_direct_report(struct abd *a)
{
    uint64_t *own = &a->rmw.direct.leftovers[a->config.self];
    uint64_t left =
        *own == 0 || abd_has_plant(a, ABD_PLANT_LEFTOVERS_UNTOLD) ? 0 : *own & abd_leftovers(a);

    if (left != *own) {
        abd_need_flush(a, (struct bytes){0}); /* The put that closed an instance must last. */
    }
    *own = left;
    return left;
}

void abd_direct_on_report(struct abd *a, uint8_t peer, uint64_t leftovers)
{
    if (!is_in_ring(a, a->config.self)) {
        return;
    }
    a->rmw.direct.leftovers[peer] &= leftovers;
    a->rmw.direct.barred = abd_direct_report(a);
    for (uint8_t i = 0; i < a->config.members_n; i++) {
        a->rmw.direct.barred |= is_in_ring(a, i) ? a->rmw.direct.leftovers[i] : 0;
    }
}

/* ---- silent partners (RMW-27) ---- */

enum { SILENCE_MS = 50, RECHECK_MS = 5 };

/* The round trips are those of the proposal and of the PREPARE after it, and one to spare. */
static uint64_t silence_limit_ns(const struct abd *a)
{
    return SILENCE_MS * ABD_MS + 3 * (a->pace.round_trip_ns + abd_pace_disk_ns(a));
}

/* The member has not answered the operation's round. Returns for how long it has been silent. A
 * silence that nobody has seen for a while may have ended unnoticed, so it does not count. */
static uint64_t note_silence(struct abd *a, const struct abd_op *op, uint8_t bit)
{
    struct abd_silence *s = &a->rmw.direct.silences[__builtin_ctz(bit)];

    if (s->seen_ns == 0 || op->round.began_ns > s->seen_ns + silence_limit_ns(a)) {
        s->since_ns = op->round.began_ns;
    }
    CHECK(s->since_ns <= a->now_ns);
    s->seen_ns = a->now_ns;
    return a->now_ns - s->since_ns;
}

void abd_direct_note_answer(struct abd *a, uint8_t bit)
{
    a->rmw.direct.silences[__builtin_ctz(bit)].seen_ns = 0;
}

/* ---- the coordinator ---- */

/* RMW-27: near its end a lease needs the promises, or the partner would often refuse. */
static bool may_expire_soon(struct abd *a, const struct abd_op *op)
{
    const struct abd_expiry *x = &op->rmw->expiry;

    return x->suspected ||
           time_left_agrees(tag_is_zero(x->judged) ? abd_show_time_left(a, abd_key(op))
                                                   : x->left_ms + 1,
                            1, a->pace.round_trip_ns);
}

/* A convoy needs the promises, for its plans travel with them (RMW-24). */
static bool is_allowed(struct abd *a, const struct abd_op *op)
{
    return (a->rmw.direct.barred == 0 ||
            (a->rmw.direct.barred & abd_key_class(abd_key(op))) == 0) &&
           !(abd_has_lease(op) && may_expire_soon(a, op)) && !abd_is_carrier(op) &&
           !abd_gc_is_listed(a, abd_key(op));
}

/* As with offers (ABD-21), a doubt is not risked where the members are about to change. */
static bool is_promising(struct abd *a, const struct abd_op *op, uint8_t partner)
{
    return op->rmw->ballot == 0 && op->repeat == NULL && a->quorum.voters == a->all &&
           (a->up | a->self_bit) == a->all && a->config.hedge_ns != 0 &&
           (abd_pace_preferred(a) & partner) != 0;
}

static struct peer_ask question(const struct abd_op *op, enum peer_ask_kind kind)
{
    const struct abd_proposal *p = &op->rmw->own;

    return (struct peer_ask){.kind = kind,
                             .gc = op->gc,
                             .tag = op->vote.tag,
                             .key = abd_key(op),
                             .tombstone = p->tombstone,
                             .headed = p->headed,
                             .value = {p->value, p->len}};
}

/* PCH-2. Without memory for a patch, the whole value is sent. */
static NOINLINE void make_patch(struct abd *a, struct abd_op *op, const struct peer_ask *ask)
{
    const size_t limit = lesser(a->limits.offer_bytes, PATCH_VALUE_MAX);
    const bool is_long = ask->value.n > limit;
    struct abd_rmw *rmw = op->rmw;
    struct mbytes to;

    if (op->vote.tombstone || rmw->patch != NULL || op->vote.value_len <= a->limits.patch_gain ||
        limit == 0) {
        return;
    }
    rmw->patch_cap = (uint32_t)lesser(ask->value.n - a->limits.patch_gain, limit);
    rmw->patch = heap_alloc_brief(a->heap, rmw->patch_cap);
    to = (struct mbytes){rmw->patch, rmw->patch_cap};
    if (to.p != NULL && is_long) {
        rmw->patch_len = (uint16_t)patch_make_long(abd_body(op), ask->value,
                                                   ask->headed ? VALUE_HEAD_LEN : 0, to);
    } else if (to.p != NULL) {
        rmw->patch_len = (uint16_t)patch_make(abd_body(op), ask->value, to);
    }
}

bool abd_direct_propose(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;
    uint8_t partner = abd_bit(partner_of(a, a->config.self));
    struct peer_ask ask = question(op, PEER_DIRECT);
    struct record *r;

    ask.ballot = direct_ballot(a, a->config.self);
    ask.op = rmw->own.op;
    ask.name = rmw->own.name;
    if (!is_allowed(a, op) || !is_promising(a, op, partner)) {
        return false;
    }
    rmw->patch_len = 0;
    if (ask.value.n > a->limits.patch_gain) {
        make_patch(a, op, &ask);
    }
    /* A long message would often be late, and leave the operation in doubt. */
    if ((rmw->patch_len == 0 && ask.value.n > a->limits.offer_bytes) ||
        record_open(a, ask.key, rmw->hash, rmw->base, &r) != OK || !record_is_untouched(a, r) ||
        record_accept(a, r, &ask, out) != OK) {
        rmw->patch_len = 0;
        return false;
    }
    if (rmw->patch_len != 0) {
        ask.kind = PEER_DIRECT_PATCH;
        ask.value = (struct bytes){rmw->patch, rmw->patch_len};
    }
    rmw->ballot = ask.ballot;
    rmw->in_doubt = true;
    rmw->deciders = partner;
    op->phase = ABD_PHASE_DIRECT;
    op->vote.refused = 0;
    abd_round_ask_one(a, &op->round, (uint8_t)__builtin_ctz(partner), out)->ask = ask;
    return true;
}

void abd_direct_pursue(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    if (op->round.wide || (op->round.outstanding & a->up) == 0) {
        if (op->round.outstanding != 0) {
            (void)note_silence(a, op, op->round.outstanding);
        }
        abd_rmw_pause(a, op, out);
    }
}

/* Stores the result and closes its note. False: it has been claimed, or there is no room. */
static bool complete(struct abd *a, struct abd_op *op, struct store_write *w, struct abd_out *out)
{
    struct abd_note *n = NULL;

    if (is_named(&op->name)) {
        n = notes_find(&a->once.notes, &op->name, abd_key(op));
        if (n == NULL || n->name.claim != 0 || n->is_unconfirmed) {
            return false;
        }
    }
    if (abd_keep(a, w, out) != OK) {
        return false;
    }
    if (n != NULL) {
        n->passed = op->vote.tag;
        n->is_tended = false;
        notes_set_open(&a->once.notes, n, false);
        op->name.lane = 0;
    }
    return true;
}

NOINLINE void abd_direct_spread(struct abd *a, struct abd_op *op, uint8_t members,
                                struct abd_out *out)
{
    struct peer_ask ask = question(op, PEER_APPLY);
    struct abd_rmw *rmw = op->rmw;

    rmw->has_spread_patch = rmw->patch_len != 0 && !rmw->has_spread_patch;
    if (rmw->has_spread_patch) {
        ask.kind = PEER_APPLY_PATCH;
        ask.tag = rmw->base;
        ask.op = rmw->own.op;
        ask.value = (struct bytes){rmw->patch, rmw->patch_len};
    }
    for (struct abd_call *c = abd_round_call(a, &op->round, members, out);
         c != out->calls + out->calls_n; c++) {
        c->ask = ask;
    }
}

void abd_direct_on_decided(struct abd *a, struct abd_op *op, uint8_t bit,
                           const struct peer_answer *m, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;
    struct store_write w = {.tag = abd_successor(rmw->base, rmw->own.op),
                            .key = abd_key(op),
                            .value = {rmw->own.value, rmw->own.len},
                            .form = FORM_OF(&rmw->own)};
    struct record *r;

    (void)m;
    a->counters.rmw_direct++;
    REACHED("direct proposal");
    abd_direct_note_answer(a, bit);
    if (a->disk != NULL) {
        abd_rmw_note_flushes(a, op);
    }
    op->vote.tag = w.tag;
    if (!complete(a, op, &w, out)) {
        rmw->ballot = abd_first_ballot(a); /* COMMIT takes no direct one. */
        rmw->applied = bit;
        abd_rmw_commit(a, op, out);
        return;
    }
    r = record_find(a, abd_key(op), rmw->hash);
    if (r != NULL && tag_compare(r->base, rmw->base) == 0) {
        record_drop(a, r);
    }
    if (rmw->patch_len != 0 || !abd_copy_lazily(a, op, &w, bit, out)) {
        abd_op_enter(a, op, ABD_PHASE_COMMIT, out);
        abd_direct_spread(a, op, a->all & (uint8_t)~bit, out);
    }
    abd_finish(a, op, OK, out);
}

/* ---- when the partner has not confirmed a lease (RMW-27) ---- */

static uint64_t expected_ms_of(bool headed, const uint8_t *value)
{
    return headed ? value_head_decode(value).watch.ends_ms : 0;
}

/* The proposer of a direct ballot has this seat, and its partner the next. */
static uint8_t decider_of(const struct abd *a, uint64_t ballot)
{
    uint8_t place = (uint8_t)__builtin_ctz(a->quorum.voters);

    for (uint32_t seat = 0; seat < (uint32_t)ballot; seat++) {
        place = partner_of(a, place);
    }
    return abd_bit(place);
}

/* The owner cannot take its proposal back. So it has the base decided again, under its version. */
static enum err propose_no_change(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_proposal *p = &op->rmw->other;
    struct value_head h = abd_head(op);
    uint8_t head[VALUE_HEAD_LEN];

    h.watch = (struct stopwatch){0};
    h.undone++;
    value_head_encode(&h, head);
    TRY(abd_rmw_set_value(a, p, (struct bytes[3]){{head, sizeof(head)}, abd_body(op)}, out));
    p->op = op->rmw->own.op;
    p->op.owner = RMW_ORPHAN;
    p->name = (struct write_name){0};
    p->tombstone = false;
    p->headed = true;
    return OK;
}

/* Returns false if there is no reason to wait any longer for the decider's promise. Its silence is
 * counted across rounds and operations. If each round began a new wait, two proposers would outbid
 * each other during their waits for as long as a lost partner counts as up. */
static bool await_decider(struct abd *a, struct abd_op *op, uint8_t decider, struct abd_out *out)
{
    const uint64_t silent_ns = note_silence(a, op, decider), limit_ns = silence_limit_ns(a);
    struct store_entry own;

    if (silent_ns >= limit_ns || (a->up & decider) == 0) {
        return false;
    }
    if (abd_find(a, abd_key(op), &own) == OK && tag_compare(own.tag, op->rmw->base) > 0) {
        return false; /* Another proposer has closed the instance meanwhile. */
    }
    abd_round_widen(a, &op->round);
    abd_pursue(a, op, out);
    abd_round_set_alarm(a, &op->round, ABD_ALARM_PAUSE,
                        lesser(limit_ns - silent_ns, RECHECK_MS * ABD_MS));
    return true;
}

bool abd_direct_review(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;
    uint8_t decider;

    if (!abd_ballot_is_direct(rmw->other_ballot) || rmw->other_ballot >> 32 != a->config.epoch ||
        !abd_has_lease(op) || abd_has_plant(a, ABD_PLANT_DIRECT_OUTLIVES) ||
        !(op->vote.due || rmw->expiry.suspected ||
          expected_ms_of(rmw->other.headed, rmw->other.value) != 0)) {
        return true;
    }
    decider = decider_of(a, rmw->other_ballot);
    if ((op->vote.voted & decider) == 0 && !abd_has_plant(a, ABD_PLANT_DIRECT_DROPPED)) {
        return !await_decider(a, op, decider, out);
    }
    if (!rmw->in_doubt) {
        rmw->other_ballot = 0;
    } else if (propose_no_change(a, op, out) != OK) {
        abd_rmw_pause(a, op, out);
        return false;
    }
    return true;
}

/* ---- the partner ---- */

/* RMW-27. An intent has a timer too, but nothing expires under it. */
static bool confirms_lease(struct abd *a, const struct peer_ask *ask)
{
    const uint64_t expected_ms = expected_ms_of(ask->headed, ask->value.p);
    struct value_head h;
    struct tag tag;

    if (abd_has_plant(a, ABD_PLANT_DIRECT_UNTIMED)) {
        return true;
    }
    return store_head(a->store, ask->key, &tag, &h) == OK &&
           (h.ttl_ms == 0 || h.is_intent || !abd_is_due(a, ask->key, HOLDS_RESPECTED)) &&
           (expected_ms == 0 ||
            time_left_agrees(expected_ms, abd_show_time_left(a, ask->key), a->pace.round_trip_ns));
}

static enum err decide(struct abd *a, uint8_t from, const struct peer_ask *ask, struct abd_out *out)
{
    struct store_write w = {.tag = abd_successor(ask->tag, ask->op),
                            .key = ask->key,
                            .value = ask->value,
                            .form = FORM_OF(ask)};
    struct abd_note *n = NULL;
    struct store_entry e;

    if (!is_in_ring(a, from) || partner_of(a, from) != a->config.self ||
        ask->ballot != direct_ballot(a, from) || ask->op.owner != from || ask->name.claim != 0 ||
        !abd_is_rmw_id(a, ask->op) || !abd_has_successors(ask->tag, 1U + ask->op.skipped) ||
        !value_is_legal(FORM_OF(ask), ask->value, a->config.value_max)) {
        return ERR_MALFORMED;
    }
    TRY(abd_acceptor_need(a));
    TRY(abd_find(a, ask->key, &e));
    if (tag_compare(e.tag, ask->tag) != 0 || abd_gc_is_listed(a, ask->key) ||
        (e.headed && !confirms_lease(a, ask)) ||
        !(abd_instance_is_untouched(a, ask->key, ask->tag) ||
          abd_has_plant(a, ABD_PLANT_DIRECT_UNCHECKED))) {
        return ERR_MISMATCH;
    }
    TRY(abd_memory_need(a, ask->op));
    if (is_named(&ask->name)) {
        TRY(abd_plan_accept_rmw(a, ask, &n));
    }
    TRY(abd_keep(a, &w, out));
    if (n != NULL) { /* ONCE-5 */
        n->is_hearsay = false;
        notes_set_passed(&a->once.notes, n, w.tag, true);
        notes_set_open(&a->once.notes, n, false);
    }
    abd_remember(a, ask->op, false, true);
    return OK;
}

void abd_on_direct(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    enum err err = decide(a, in->peer, in->ask, out);

    out->answer = (struct peer_answer){.kind = err == OK ? PEER_DECIDED : PEER_REFUSED, .err = err};
}
