// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/rmw/abd_rmw.h"
#include "common/check.h"
#include "common/reached.h"
#include "trusted/abd/rmw/abd_txn.h"

/* The coordinator's half of read-modify-write; the picture stands above enum abd_phase. */

/* After so many tries a named write leaves it to a claim to find out its fate. */
enum { DOUBTS_MAX = 6 };

/* ---- rounds ---- */

struct peer_ask abd_rmw_question(const struct abd_op *op, uint8_t peer)
{
    const struct abd_rmw *rmw = op->rmw;
    const struct abd_proposal *p = rmw->helping ? &rmw->other : &rmw->own;
    struct peer_ask ask = {.kind = PEER_PREPARE,
                           .gc = op->gc,
                           .tag = rmw->base,
                           .ballot = rmw->ballot,
                           .key = abd_key(op)};

    if (op->phase != ABD_PHASE_COMMIT && (rmw->lacking & abd_bit(peer)) != 0) {
        ask.kind = PEER_APPLY;
        ask.name = op->vote.origin;
        ask.tombstone = op->vote.tombstone;
        ask.headed = op->vote.headed;
        ask.value = op->vote.tombstone ? (struct bytes){0} : abd_value(op);
        return ask;
    }
    if (op->phase == ABD_PHASE_PREPARE) {
        ask.op = rmw->own.op;
        ask.name = op->name;
        ask.value = abd_convoy_plans(op);
        return ask;
    }
    ask.op = p->op;
    ask.name = p->name;
    ask.kind = op->phase == ABD_PHASE_ACCEPT ? PEER_ACCEPT : PEER_COMMIT;
    ask.decides = op->phase == ABD_PHASE_ACCEPT && rmw->decides;
    if (op->phase == ABD_PHASE_COMMIT && (rmw->accepted & abd_bit(peer)) != 0) {
        return ask; /* RMW-6: it has the value */
    }
    ask.value_given = op->phase == ABD_PHASE_COMMIT;
    ask.tombstone = p->tombstone;
    ask.headed = p->headed;
    ask.value = (struct bytes){.p = p->value, .n = p->len};
    return ask;
}

void abd_rmw_asked(struct abd_op *op, uint8_t bit)
{
    if (op->rmw->decides && !op->rmw->helping) {
        op->rmw->deciders |= bit;
    }
}

/* This replica's own answer to the round that has just begun. */
static void ask_self(struct abd *a, struct abd_op *op, struct abd_out *out, struct peer_answer *ret)
{
    struct peer_ask ask = abd_rmw_question(op, a->config.self);

    abd_on_instance(a, a->config.self, &ask, out, ret);
}

static void begin_votes(struct abd_op *op)
{
    op->vote.voted = op->vote.holders = 0;
}

void abd_rmw_overtaken(struct abd *a, struct abd_op *op, uint8_t bit, struct abd_out *out)
{
    const struct abd_rmw *rmw = op->rmw;
    bool was_base = op->phase != ABD_PHASE_COMMIT && (rmw->lacking & bit) != 0;

    if (!rmw->finishes && (rmw->helping || was_base)) {
        abd_rmw_pause(a, op, out); /* ONCE-8 */
    } else {
        abd_finish(a, op, ERR_INDETERMINATE, out);
    }
}

/* ---- COMMIT ---- */

void abd_rmw_commit(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;
    struct peer_answer self;
    struct abd_proposal *p = rmw->helping ? &rmw->other : &rmw->own;
    uint8_t accepted = rmw->accepted;

    abd_op_enter(a, op, ABD_PHASE_COMMIT, out);
    rmw->decided = !rmw->helping;
    op->vote.tag = abd_successor(rmw->base, p->op);
    begin_votes(op);
    rmw->accepted = (uint8_t)(accepted & ~a->self_bit);
    op->vote.holders = rmw->applied;
    ask_self(a, op, out, &self);
    if (self.kind == PEER_APPLIED) {
        op->vote.holders |= a->self_bit;
    } else if (self.err == ERR_REPLAY) {
        abd_rmw_overtaken(a, op, a->self_bit, out);
        return;
    } else if (abd_on_refused(a, op, a->self_bit, self.err, out)) {
        return;
    }
    if (abd_vote_is_held(&op->vote, a->quorum)) {
        p->name.lane = 0; /* ONCE-5: the others need no note. */
    }
    abd_pursue(a, op, out);
    abd_check_applied(a, op, out);
}

void abd_rmw_committed(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;

    if (!rmw->helping) {
        a->counters.expired += rmw->expiry.reaping;
        abd_finish(a, op, rmw->expiry.reaping ? ERR_NOT_FOUND : OK, out);
        return;
    }
    a->counters.rmw_helped++; /* RMW-10: now our own, on the new base */
    abd_op_enter(a, op, ABD_PHASE_WAIT, out);
    rmw->helping = false;
    rmw->tries = 0;
    abd_rmw_go(a, op, out);
}

/* ---- ACCEPT ---- */

static void check_accepted(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    if (abd_is_quorum(a->quorum, op->vote.voted)) {
        REACHED("Paxos round");
        op->rmw->in_doubt = op->rmw->in_doubt && !op->rmw->helping; /* RMW-13: dead, or decided */
        abd_rmw_commit(a, op, out);
    }
}

static void propose(struct abd *a, struct abd_op *op, bool helping, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;
    uint8_t promised = op->vote.voted;
    bool was_in_doubt = rmw->in_doubt;
    struct peer_answer self;

    if (abd_gc_is_listed(a, abd_key(op)) || abd_convoy_is_spoiled(op)) {
        abd_rmw_pause(a, op, out); /* COL-5, RMW-23 */
        return;
    }
    abd_op_enter(a, op, ABD_PHASE_ACCEPT, out);
    rmw->helping = helping;
    rmw->in_doubt = rmw->in_doubt || !helping;
    rmw->accepted = rmw->applied = 0;
    rmw->decides = false;
    if (helping && abd_has_plant(a, ABD_PLANT_LOSE_ID)) {
        rmw->other.op = rmw->own.op;
    }
    if (helping && is_named(&op->name) && is_same_write(&rmw->other.name, &op->name)) {
        rmw->finishes = true; /* It is another attempt at this very write. */
        rmw->other.name.claim = op->name.claim;
    }
    begin_votes(op);
    abd_round_narrow(a, &op->round, promised & (uint8_t)~a->self_bit);
    ask_self(a, op, out, &self);
    if (self.kind == PEER_REFUSED && self.err == ERR_REPLAY) {
        abd_rmw_overtaken(a, op, a->self_bit, out);
        return;
    }
    if (self.kind != PEER_INSTANCE) {
        op->round.failed |= a->self_bit; /* no memory for a vote of our own */
        abd_round_widen(a, &op->round);
    } else if (self.instance == PEER_ACCEPTED) {
        op->vote.voted |= a->self_bit;
        rmw->decides = a->quorum.need == 2 && (a->quorum.voters & a->self_bit) != 0; /* RMW-18 */
    } else {
        rmw->in_doubt = was_in_doubt; /* nobody has seen this proposal */
        abd_rmw_pause(a, op,
                      out); /* meanwhile this replica promised to somebody else, or moved on */
        return;
    }
    abd_pursue(a, op, out);
    check_accepted(a, op, out);
}

/* ---- PREPARE ---- */

static void conclude_prepare(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;

    if (!abd_direct_review(a, op, out)) {
        return;
    }
    if (rmw->finishes && (rmw->other_ballot == 0 || !is_same_write(&rmw->other.name, &op->name))) {
        abd_finish(a, op, ERR_NOT_FOUND, out);
    } else {
        const bool is_own = rmw->in_doubt && rmw_id_equal(rmw->other.op, rmw->own.op);

        propose(a, op, rmw->other_ballot != 0 && !is_own, out); /* RMW-8 */
    }
}

static void check_prepared(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    if (abd_is_quorum(a->quorum, op->vote.voted)) {
        conclude_prepare(a, op, out);
    } else if ((op->rmw->in_doubt || op->rmw->is_late) && op->round.outstanding == 0) {
        abd_rmw_pause(a, op, out);
    }
}

bool abd_rmw_nudge(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    if (abd_is_quorum(a->quorum, op->vote.voted)) {
        conclude_prepare(a, op, out);
    } else if (abd_gc_is_listed(a, abd_key(op)) &&
               !abd_has_plant(a, ABD_PLANT_PREPARE_BLOCKS_BARRIER)) {
        abd_rmw_pause(a, op, out); /* COL-3: with its old stamp it would hold up the barrier. */
    } else {
        return false;
    }
    return true;
}

static void prepare(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;
    const bool is_retry = rmw->ballot != 0;
    struct peer_answer self;

    if (abd_gc_is_listed(a, abd_key(op))) {
        abd_gc_note_waiter(a);
        abd_rmw_pause(a, op, out); /* COL-5 */
        return;
    }
    if (!rmw->in_doubt && abd_expiry_is_unchecked(op)) {
        abd_expiry_ask(a, op, false, out);
        return;
    }
    abd_op_enter(a, op, ABD_PHASE_PREPARE, out);
    rmw->ballot = abd_next_ballot(a, abd_key(op), rmw->base, rmw->outbid);
    rmw->other_ballot = 0;
    rmw->clean = rmw->accepted = rmw->applied = rmw->lacking = rmw->valueless = 0;
    rmw->helping = false;
    abd_rmw_drop_value(a, &rmw->other);
    begin_votes(op);
    if (rmw->ballot == 0 || abd_rmw_is_above_base(op)) {
        abd_finish(a, op, ERR_UNAVAILABLE, out);
        return;
    }
    abd_round_choose(a, &op->round, a->quorum);
    if (rmw->in_doubt || is_retry) { /* RMW-30: its rival may be any of them. */
        abd_round_widen(a, &op->round);
    }
    ask_self(a, op, out, &self);
    rmw->is_late = self.kind == PEER_INSTANCE && self.instance == PEER_CLOSED && !rmw->in_doubt &&
                   !rmw->finishes;
    if (rmw->is_late) { /* RMW-30: it has lost, but its rival learns that only by being asked. */
        op->round.failed |= a->self_bit;
        abd_round_widen(a, &op->round);
        abd_pursue(a, op, out);
        check_prepared(a, op, out);
    } else if (self.kind == PEER_INSTANCE) {
        abd_rmw_answer(a, op, a->self_bit, &self, out);
    } else {
        /* No memory for a record, or no room for the base that the others hold (RMW-32). */
        abd_finish(a, op, self.err == ERR_MISMATCH ? ERR_UNAVAILABLE : self.err, out);
    }
}

/* RMW-13: a proposal in doubt is dead, and may be made anew on a newer base, when a majority has
 * closed the instance without a helper's proposal and nobody is left who could decide it alone. */
static bool let_go(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;
    bool is_dead = abd_is_quorum(a->quorum, rmw->clean) && rmw->deciders == 0;

    if (!rmw->in_doubt ||
        (!is_dead && (rmw->clean == 0 || !abd_has_plant(a, ABD_PLANT_NO_DOUBT)))) {
        return false;
    }
    rmw->in_doubt = false;
    rmw->behind = true;
    rmw->tries = 0; /* The next instance begins without a pause. */
    abd_rmw_pause(a, op, out);
    return true;
}

/* PREPARE, RMW-8: keeps what was accepted with the greatest ballot. */
static void on_promised(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                        struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;
    const struct bytes parts[3] = {m->value};

    rmw->expiry.suspected |= m->due;
    if (m->due && !rmw->in_doubt && !rmw->finishes && abd_expiry_is_open(op)) {
        abd_rmw_pause(a, op, out); /* EXP-4 */
        return;
    }
    if (m->value_given && abd_ballot_outranks(a, m->ballot, rmw->other_ballot)) {
        if (abd_rmw_set_value(a, &rmw->other, parts, out) != OK) {
            abd_no_vote(a, op, bit, out);
            return;
        }
        rmw->other.op = m->op;
        rmw->other.name = m->name;
        rmw->other.tombstone = m->tombstone;
        rmw->other.headed = m->headed;
        rmw->other_ballot = m->ballot;
    }
    op->vote.voted |= bit;
    rmw->deciders = (uint8_t)(rmw->deciders & ~bit); /* RMW-18: it refuses the former ballot now */
    if (let_go(a, op, out)) {
        return;
    }
    abd_pursue(a, op, out);
    check_prepared(a, op, out);
}

void abd_rmw_lacks(struct abd *a, struct abd_op *op, uint8_t bit, bool lacks, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;

    if (((rmw->lacking & bit) != 0) == lacks) {
        abd_no_vote(a, op, bit, out); /* it said so before: let some time pass */
        return;
    }
    rmw->lacking = (uint8_t)(lacks ? rmw->lacking | bit : rmw->lacking & ~bit);
    abd_pursue(a, op, out);
}

/* RMW-13: the instance is closed at this replica, and our proposal's fate is not known. */
static void on_closed_in_doubt(struct abd *a, struct abd_op *op, uint8_t bit,
                               const struct peer_answer *m, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;

    if (m->committed) {
        rmw->helping = false;
        rmw->accepted = rmw->applied = 0;
        abd_rmw_commit(a, op, out);
        return;
    }
    a->counters.rmw_doubts++;
    if (is_named(&rmw->own.name) && (op->name.claim != 0 || rmw->tries > DOUBTS_MAX)) {
        abd_finish(a, op, ERR_INDETERMINATE, out);
        return;
    }
    op->round.failed |= bit;
    rmw->clean |= m->helped ? 0 : bit;
    rmw->deciders &= (uint8_t)~bit; /* RMW-18: had it decided, it would have said so. */
    if (let_go(a, op, out)) {
        return;
    }
    abd_round_widen(a, &op->round);
    abd_pursue(a, op, out);
    if (op->round.outstanding == 0) {
        abd_rmw_pause(a, op, out); /* nobody is left to ask: a helper may be about to commit it */
    }
}

/* RMW-7: something newer than the base stands there. */
static void on_closed(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                      struct abd_out *out)
{
    enum err err;

    if (!m->value_given) {
        abd_rmw_closed_without_value(a, op, bit, out);
        return;
    }
    abd_op_enter(a, op, ABD_PHASE_WAIT, out);
    err = abd_op_reserve(a, op, m->value.n, out);
    if (err == OK) {
        op->vote.tag = m->tag;
        op->vote.origin = m->name;
        op->vote.tombstone = m->tombstone;
        op->vote.headed = m->headed;
        op->vote.value_len = (uint32_t)m->value.n;
        op->vote.damaged = false;
        if (m->value.n != 0) {
            memcpy(op->value, m->value.p, m->value.n);
        }
        err = abd_hold_here(a, op, out);
    }
    if (err != OK && err != ERR_REPLAY) {
        abd_finish(a, op, err == ERR_HOST_MEMORY ? ERR_UNAVAILABLE : err, out); /* RMW-32 */
        return;
    }
    abd_rmw_go(a, op, out);
}

static bool makes_sense(struct abd *a, const struct abd_op *op, const struct peer_answer *m)
{
    switch (m->instance) {
    case PEER_PROMISED:
        return op->phase == ABD_PHASE_PREPARE &&
               value_is_legal(FORM_OF(m), m->value, a->config.value_max) &&
               (!m->value_given ||
                (m->ballot != 0 && m->ballot <= op->rmw->ballot && abd_is_rmw_id(a, m->op)));
    case PEER_ACCEPTED:
        return op->phase == ABD_PHASE_ACCEPT;
    case PEER_OUTBID:
        return m->ballot > op->rmw->ballot && abd_ballot_is_of(m->ballot, a->config.epoch);
    case PEER_CLOSED:
        return tag_compare(m->tag, op->rmw->base) > 0 &&
               value_is_legal(FORM_OF(m), m->value, a->config.value_max) &&
               abd_tag_plausible(a, abd_key(op), m->tag);
    }
    return false;
}

void abd_rmw_answer(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                    struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;

    if (!makes_sense(a, op, m)) {
        abd_no_vote(a, op, bit, out);
        return;
    }
    abd_direct_note_answer(a, bit);
    if (a->disk != NULL && op->phase == ABD_PHASE_ACCEPT) {
        abd_rmw_note_flushes(a, op);
    }
    switch (m->instance) {
    case PEER_PROMISED:
        on_promised(a, op, bit, m, out);
        return;
    case PEER_ACCEPTED:
        rmw->accepted |= bit;
        rmw->applied |= m->committed ? bit : 0;
        op->vote.voted |= bit;
        check_accepted(a, op, out);
        return;
    case PEER_OUTBID:
        a->counters.rmw_outbid++;
        rmw->outbid = m->ballot > rmw->outbid ? m->ballot : rmw->outbid;
        abd_rmw_pause(a, op, out);
        return;
    case PEER_CLOSED:
        if (op->phase == ABD_PHASE_ACCEPT && (rmw->helping || !m->committed)) {
            abd_rmw_pause(a, op, out); /* ask all what became of it */
        } else if (rmw->in_doubt) {
            on_closed_in_doubt(a, op, bit, m, out);
        } else {
            on_closed(a, op, bit, m, out);
        }
        return;
    }
}

/* ---- from the start ---- */

static enum err evaluate(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    return abd_is_carrier(op) ? abd_convoy_evaluate(a, op, out) : abd_rmw_evaluate(a, op, out);
}

/* RMW-11: a majority holds op->vote.tag. If there is nothing to write now, that was a read. */
void abd_rmw_read_done(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    enum err err;

    if (abd_expiry_is_open(op)) {
        abd_expiry_ask(a, op, true, out);
        return;
    }
    err = evaluate(a, op, out);
    if (err == OK) {
        prepare(a, op, out);
        return;
    }
    op->rmw->was_read = !abd_wants_room(err);
    abd_finish(a, op, err, out);
}

/* Evaluates on what stands here. What would write nothing asks a majority whether that is the
 * newest value, as a get does, and promises nothing to anybody. */
static enum err begin(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;
    enum err err;

    if (rmw->finishes) {
        TRY(abd_read_own(a, op, out));
        if (rmw->behind || rmw->in_doubt || op->vote.damaged ||
            tag_compare(op->vote.tag, rmw->base) != 0) {
            return ERR_MISMATCH;
        }
    }
    if (rmw->in_doubt || rmw->finishes) {
        prepare(a, op, out);
        return OK;
    }
    /* RMW-12: what was proposed under the former name is dead. */
    rmw->own.op = abd_new_rmw_id(a, op);
    rmw->deciders = 0;
    if (!rmw->behind) {
        TRY(abd_read_own(a, op, out));
        if (abd_expiry_is_open(op)) {
            if (!tag_is_zero(rmw->expiry.judged)) { /* Leases come fast: settle on one by a read. */
                return abd_start_read(a, op, ABD_OP_RMW, out);
            }
            abd_expiry_ask(a, op, false, out);
            return OK;
        }
        err = op->vote.damaged ? ERR_INTEGRITY : evaluate(a, op, out);
        if (err == OK) {
            if (!abd_direct_propose(a, op, out)) {
                prepare(a, op, out);
            }
            return OK;
        }
        /* INTENT only makes the client ask again, so it does not hold up the line with a get. */
        if (abd_wants_room(err) || (err == ERR_INTENT && rmw->request.op != CLIENT_GET)) {
            return err;
        }
        if (err != ERR_INTEGRITY && abd_has_plant(a, ABD_PLANT_LOCAL_COMPARE)) {
            rmw->was_read = true;
            return err;
        }
        if ((err == ERR_MISMATCH && abd_txn_is_late_abort(op)) ||
            (abd_has_intent(op) && rmw->request.op == CLIENT_GET && !abd_is_carrier(op))) {
            abd_rmw_leave(a, op); /* RMW-14 */
        }
    }
    rmw->behind = false;
    return abd_start_read(a, op, ABD_OP_RMW, out);
}

void abd_rmw_go(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    enum err err;

    abd_round_clear_alarm(a, &op->round);
    if (abd_rmw_is_outdated(a, op)) {
        abd_rmw_leave(a, op);
    } else if (abd_rmw_yields(a, op) || abd_convoy_takes(a, op, out)) {
        return;
    }
    if (!op->rmw->in_doubt && !op->rmw->decided && op->round.outstanding == 0) {
        abd_flight_renew(a, &op->gc); /* COL-3: what it sent before is void */
    }
    err = begin(a, op, out);
    if (err != OK) {
        abd_finish(a, op, err, out);
    }
}

enum err abd_rmw_start(struct abd *a, struct abd_op *op, const struct client_request *r,
                       struct abd_out *out)
{
    TRY(abd_rmw_open(a, op, r, out));
    if (abd_rmw_is_first(a, op)) {
        abd_rmw_go(a, op, out);
    }
    return OK;
}

enum err abd_rmw_finish_instance(struct abd *a, struct abd_op *op, struct tag base,
                                 struct abd_out *out)
{
    TRY(abd_rmw_open(a, op, &(struct client_request){.op = CLIENT_GET}, out));
    op->rmw->finishes = true;
    op->rmw->base = base;
    op->rmw->own.op = abd_new_rmw_id(a, op);
    abd_rmw_go(a, op, out); /* The others in its line may be waiting for this very instance. */
    return OK;
}

/* RMW-17. What was decided is committed; what is in doubt stays so; the rest begins again. */
void abd_rmw_restart(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_rmw *rmw = op->rmw;

    rmw->own.op.owner = a->config.self;
    rmw->accepted = rmw->applied = 0;
    if (rmw->decided && !is_named(&op->name)) {
        rmw->ballot = abd_first_ballot(a); /* acceptors take none of a former configuration */
        abd_rmw_commit(a, op, out);
    } else if (rmw->in_doubt) {
        abd_finish(a, op, ERR_UNAVAILABLE, out); /* INDETERMINATE, that is */
    } else if (rmw->ride.state == ABD_RIDE_ARRIVED || abd_rmw_is_first(a, op)) {
        rmw->helping = false;
        rmw->tries = 0;
        abd_rmw_pause(a, op, out);
    }
}
