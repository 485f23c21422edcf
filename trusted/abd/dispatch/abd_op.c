// SPDX-License-Identifier: Apache-2.0
#include "common/check.h"
#include "trusted/abd/dispatch/abd_dispatch.h"
#include "trusted/abd/rmw/abd_txn.h"

/* ---- what must be on the disks (DUR-20) ---- */

static bool flush_is_planted(const struct abd *a, const struct abd_op *op)
{
    const bool is_step = op->rmw != NULL && op->rmw->request.rmw == CLIENT_RMW_TXN;

    return (is_step && abd_has_plant(a, ABD_PLANT_STEP_UNFLUSHED)) ||
           (!is_step && op->needs_flush && abd_has_plant(a, ABD_PLANT_GET_UNFLUSHED)) ||
           (!is_step && !op->needs_flush && abd_has_plant(a, ABD_PLANT_RMW_UNFLUSHED)) ||
           (op->phase == ABD_PHASE_COMMIT && abd_has_plant(a, ABD_PLANT_COMMIT_UNFLUSHED)) ||
           (op->phase == ABD_PHASE_APPLY && abd_has_plant(a, ABD_PLANT_WRITE_BACK_UNFLUSHED));
}

/* Only plain reads and first attempts at plain writes may rest on what is not flushed. A get that
 * has met a time to live has `rmw`, and is a plain read until it proposes something. */
static bool needs_flush(const struct abd *a, const struct abd_op *op)
{
    return (op->needs_flush || op->repeat != NULL || op->phase >= ABD_PHASE_DIRECT ||
            (op->rmw != NULL && op->rmw->request.op != CLIENT_GET) || abd_is_carrier(op)) &&
           !flush_is_planted(a, op);
}

/* The coordinator is one of the majority. */
static void flush_own_vote(const struct abd *a, const struct abd_op *op)
{
    if (a->disk != NULL && needs_flush(a, op) && !abd_has_plant(a, ABD_PLANT_OWN_VOTE_UNFLUSHED)) {
        abd_need_flush(a, abd_key(op));
    }
}

/* ---- questions ---- */

static void put_question(const struct abd_op *op, uint8_t peer, struct peer_ask *ask)
{
    *ask = (struct peer_ask){.gc = op->gc, .key = abd_key(op)};
    if (op->phase >= ABD_PHASE_PREPARE) {
        *ask = abd_rmw_question(op, peer);
    } else if (op->phase == ABD_PHASE_QUERY) {
        ask->kind = PEER_QUERY;
    } else if (op->phase == ABD_PHASE_READ) {
        ask->kind = PEER_READ;
        ask->tag = abd_vote_asks_with(&op->vote);
    } else if (op->phase == ABD_PHASE_LEASE) {
        ask->kind = PEER_LEASE;
        ask->tag = op->kind == ABD_OP_TIMER ? op->vote.tag : abd_lease_of(op);
    } else if (op->phase == ABD_PHASE_CLOCK) {
        *ask = (struct peer_ask){.kind = PEER_CLOCK, .tag = op->vote.tag};
    } else if (op->phase >= ABD_PHASE_CLAIM) {
        *ask = abd_repeat_question(op);
    } else {
        ask->kind = op->phase == ABD_PHASE_OFFER && !op->is_sure ? PEER_OFFER : PEER_APPLY;
        ask->name = op->vote.origin;
        ask->tag = op->vote.tag;
        ask->tombstone = op->vote.tombstone;
        ask->headed = op->vote.headed;
        ask->value = op->vote.tombstone ? (struct bytes){0} : abd_value(op);
    }
}

void abd_pursue(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    uint8_t wanted = 0;

    CHECK(op->phase != ABD_PHASE_FREE && !abd_round_is_tail(&op->round));
    flush_own_vote(a, op);
    if (abd_is_last_round(op)) {
        wanted = a->all & (uint8_t)~(op->vote.holders | op->vote.refused);
    } else if (op->phase == ABD_PHASE_DIRECT) {
        abd_direct_pursue(a, op, out);
    } else if (op->phase != ABD_PHASE_WAIT) {
        wanted = abd_round_awaited(a, &op->round, a->quorum, op->vote.voted);
    }
    for (struct abd_call *c = abd_round_call(a, &op->round, wanted, out);
         c != out->calls + out->calls_n; c++) {
        put_question(op, c->peer, &c->ask);
        c->ask.needs_flush = needs_flush(a, op);
        if (op->phase == ABD_PHASE_ACCEPT) {
            abd_rmw_asked(op, abd_bit(c->peer));
        }
    }
}

/* ---- the end ---- */

/* EXP-4, EXP-7: the check of a lease has ended. */
static void end_check(struct abd *a, struct abd_op *op, enum err status, struct abd_out *out)
{
    struct client_response answer = {.status = status};

    if (status == ERR_NOT_FOUND) { /* TXN-9: a scan lists the tombstone that this check has made. */
        answer.tag = op->vote.tag;
    }
    abd_rmw_reply(a, op, &answer);
    abd_rmw_leave(a, op);
    if (op->rmw->expiry.asker == ABD_FOR_REAPER) {
        abd_reaper_checked(a, answer.status);
    } else {
        abd_batch_checked(a, op->user, op->rmw->expiry.item, &answer, out);
    }
}

static NOINLINE void finish_any(struct abd *a, struct abd_op *op, enum err status,
                                struct abd_out *out)
{
    bool lends = false;

    flush_own_vote(a, op);
    if (op->repeat != NULL && abd_repeat_step_ended(a, op, status, out)) {
        return;
    }
    if (op->kind == ABD_OP_CLOCK) {
        a->once.clock.op = ABD_NONE;
    } else if (op->kind == ABD_OP_TIMER) {
        abd_late_timer_ended(a, status);
    } else if (op->kind == ABD_OP_REPAIR) {
        abd_repair_ended(a, op, status);
    } else if (abd_is_carrier(op)) {
        abd_convoy_end(a, op, status, out);
    } else if (op->rmw != NULL && op->rmw->expiry.asker != ABD_FOR_CLIENT) {
        end_check(a, op, status, out);
    } else {
        status =
            op->kind == ABD_OP_RMW ? abd_rmw_outcome(op, abd_ride_end(op, status, out)) : status;
        if (is_named(&op->name)) {
            status = abd_attempt_end(a, &op->name, abd_key(op), status, op->vote.tag);
        }
        abd_op_reply(a, op, status, out);
        if (status == OK || status == ERR_NOT_FOUND) {
            out->reply.response.tag = op->vote.tag;
        } else if (status == ERR_UNAVAILABLE && op->kind == ABD_OP_GET &&
                   op->phase == ABD_PHASE_APPLY) { /* CLI-53 */
            out->reply.response.tag =
                (struct tag){.ts = op->vote.value_len, .rmwc = CLIENT_RMWC_WRITE_BACK};
        }
        if (status == OK && op->kind == ABD_OP_GET) {
            out->reply.response.value = abd_body(op);
            out->reply.response.kind = abd_kind(op);
        }
        if (op->kind == ABD_OP_GET && op->vote.headed && (status == OK || status == ERR_INTENT)) {
            abd_txn_reply(a, op, &out->reply.response);
        }
        if (op->kind == ABD_OP_RMW) {
            abd_rmw_reply(a, op, &out->reply.response);
            abd_rmw_leave(a, op);
        }
        lends = out->reply.response.value.n != 0 && out->reply.response.value.p == abd_body(op).p;
    }
    if (abd_is_last_round(op) && op->round.outstanding != 0) {
        abd_op_linger(a, op);
        return;
    }
    abd_round_cancel(&op->round, out);
    if (lends) {
        abd_lend(a, op->value, op->value_cap);
        op->value = NULL;
        op->value_cap = 0;
    }
    abd_op_give(a, op);
}

/* Answers the client; then the operation ends, or its last calls go on as a tail (ABD-14). */
void abd_finish(struct abd *a, struct abd_op *op, enum err status, struct abd_out *out)
{
    if (status != OK || op->kind != ABD_OP_WRITE || is_named(&op->name) || op->repeat != NULL ||
        op->round.outstanding != 0) {
        if (status != OK && store_has_holds(a->store)) {
            abd_rmw_note_failure(a, op, status);
        }
        finish_any(a, op, status, out);
        return;
    }
    abd_reply_now(a, op->user, OK, out);
    out->reply.response.tag = op->vote.tag;
    abd_op_give(a, op);
}

/* What a get answers once a majority holds the maximum (ABD-6, ABD-18). */
void abd_finish_read(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    CHECK(planted_in_abd(a->plants) || abd_vote_is_held(&op->vote, a->quorum));
    if (op->kind == ABD_OP_RMW) {
        abd_rmw_read_done(a, op, out);
        return;
    }
    if (op->vote.headed && op->kind == ABD_OP_GET && op->repeat == NULL) {
        if (abd_has_intent(op) && !abd_has_plant(a, ABD_PLANT_TXN_READS_PAST)) {
            abd_finish(a, op, ERR_INTENT, out); /* TXN-1 */
            return;
        }
        if (abd_has_lease(op) && (op->vote.due || op->wants_ttl)) {
            abd_expiry_take_get(a, op, out);
            return;
        }
    }
    abd_finish(a, op, abd_vote_status(&op->vote), out);
}

/* ---- APPLY: W2 and R2 ---- */

void abd_check_applied(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    if (abd_vote_is_held(&op->vote, a->quorum)) {
        if (op->kind == ABD_OP_WRITE) {
            abd_finish(a, op, OK, out);
        } else if (op->phase == ABD_PHASE_COMMIT) {
            abd_rmw_committed(a, op, out);
        } else {
            abd_finish_read(a, op, out);
        }
    }
}
