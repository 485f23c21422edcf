// SPDX-License-Identifier: Apache-2.0
#include "common/check.h"
#include "trusted/abd/dispatch/abd_dispatch.h"

#include <stdcountof.h>

/* ---- answers ---- */

/* A voter refuses what this operation has sent of a named write, its own or another. */
static void on_overtaken(struct abd *a, struct abd_op *op, uint8_t bit, enum err why,
                         struct abd_out *out)
{
    if (op->phase >= ABD_PHASE_PREPARE) {
        abd_rmw_overtaken(a, op, bit, out);
    } else if (op->phase == ABD_PHASE_APPLY && op->kind != ABD_OP_WRITE) {
        abd_read_again(a, op, out);
    } else if (is_named(&op->name)) {
        abd_finish(a, op, op->phase == ABD_PHASE_CLAIM ? why : ERR_INDETERMINATE, out);
    } else {
        abd_no_vote(a, op, bit, out);
    }
}

/* Whether a newer value has come here since the read began, which peers then need not send. */
static bool has_caught_up(struct abd *a, const struct abd_op *op)
{
    struct store_entry e;

    return abd_find(a, abd_key(op), &e) == OK && tag_compare(e.tag, op->vote.own) > 0;
}

static void on_refusal(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                       struct abd_out *out)
{
    enum err why = m->err;

    if (abd_has_plant(a, ABD_PLANT_LEAVER_VOTES) && why == ERR_CLOSED &&
        op->phase == ABD_PHASE_READ) {
        abd_read_answer(a, op, bit,
                        &(struct peer_answer){.holds = PEER_HOLDS_SAME, .tag = op->vote.own}, out);
    } else if ((why == ERR_REPLAY || why == ERR_TIMEOUT) && (a->quorum.voters & bit) != 0) {
        on_overtaken(a, op, bit, why, out);
    } else if (why == ERR_BUSY && op->phase == ABD_PHASE_READ && has_caught_up(a, op)) {
        abd_read_again(a, op, out);
    } else if (op->phase == ABD_PHASE_COMMIT && (op->rmw->accepted & bit) != 0 &&
               why == ERR_MISMATCH) {
        op->rmw->accepted = (uint8_t)(op->rmw->accepted & ~bit); /* RMW-6: now with the value */
        abd_pursue(a, op, out);
    } else if (op->phase >= ABD_PHASE_PREPARE && why == ERR_MISMATCH && !abd_is_last_round(op)) {
        abd_rmw_lacks(a, op, bit, true, out);
    } else if (abd_is_last_round(op)) {
        (void)abd_on_refused(a, op, bit, why, out);
    } else if (op->phase == ABD_PHASE_OFFER) {
        abd_write_on_refused(a, op, bit, why, out);
    } else {
        abd_no_vote(a, op, bit, out);
    }
}

static void on_applied(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                       struct abd_out *out)
{
    (void)m;
    if (op->phase == ABD_PHASE_OFFER) {
        abd_write_on_taken(a, op, bit, out);
    } else if (abd_is_last_round(op)) {
        op->vote.holders |= bit;
        abd_check_applied(a, op, out);
    } else if (op->phase == ABD_PHASE_VERDICT) {
        abd_repeat_on_recorded(a, op, bit, out);
    } else {
        abd_rmw_lacks(a, op, bit, false, out);
    }
}

static void on_instance(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                        struct abd_out *out)
{
    (op->phase == ABD_PHASE_CLAIM ? abd_repeat_on_note : abd_rmw_answer)(a, op, bit, m, out);
}

static void on_time_left(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                         struct abd_out *out)
{
    (op->kind == ABD_OP_TIMER ? abd_late_timer_answer : abd_expiry_answer)(a, op, bit, m, out);
}

#define IN(phase) (1U << ABD_PHASE_##phase)

/* In which phases each answer can come, and what takes it. Any other is no vote (ABD-9). */
static const struct {
    unsigned phases;
    void (*take)(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                 struct abd_out *out);
} answers[] = {
    [PEER_TAG] = {IN(QUERY) | IN(OFFER), abd_write_on_tag},
    [PEER_HOLDS] = {IN(READ), abd_read_answer},
    [PEER_APPLIED] = {IN(OFFER) | IN(APPLY) | IN(PREPARE) | IN(ACCEPT) | IN(COMMIT) | IN(VERDICT),
                      on_applied},
    [PEER_REFUSED] = {~0U, on_refusal},
    [PEER_INSTANCE] = {IN(PREPARE) | IN(ACCEPT) | IN(CLAIM), on_instance},
    [PEER_DECIDED] = {IN(DIRECT), abd_direct_on_decided},
    [PEER_NOTE] = {IN(CLAIM), abd_repeat_on_note},
    [PEER_MARKS] = {IN(CLOCK), abd_clock_on_marks},
    [PEER_LEFT] = {IN(LEASE), on_time_left},
};

static bool is_answer(const struct abd_op *op, const struct abd_in *in)
{
    return in->kind == ABD_IN_ANSWER && (size_t)in->answer->kind < countof(answers) &&
           (answers[in->answer->kind].phases >> op->phase & 1) != 0;
}

/* ABD-8, broken on purpose: an answer that comes again counts for a member that has not voted. */
static void count_duplicate(struct abd *a, struct abd_op *op, const struct abd_in *in,
                            struct abd_out *out)
{
    unsigned silent =
        a->quorum.voters &
        ~(unsigned)(a->self_bit | (abd_is_last_round(op) ? op->vote.holders : op->vote.voted));

    if (op->round.cookie == in->cookie && op->stage == NULL && !abd_round_is_tail(&op->round) &&
        silent != 0 && is_answer(op, in)) {
        answers[in->answer->kind].take(a, op, (uint8_t)(silent & -silent), in->answer, out);
    }
}

static bool lacks_space(const struct abd_in *in)
{
    return in->kind == ABD_IN_ANSWER && in->answer->kind == PEER_REFUSED &&
           (in->answer->err == ERR_HOST_MEMORY || in->answer->err == ERR_ENCLAVE_MEMORY);
}

void abd_on_call_ended(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    uint32_t place = abd_cookie_op(in->cookie);
    struct abd_op *op;

    if (place >= OPS_MAX) {
        abd_batch_on_call_ended(a, in, out);
        return;
    }
    if (place >= a->used_n || a->ops[place].phase == ABD_PHASE_FREE) {
        return;
    }
    op = &a->ops[place];
    if (!abd_round_call_ended(a, &op->round, in, out)) {
        if (abd_has_plant(a, ABD_PLANT_COUNT_DUPLICATES)) {
            count_duplicate(a, op, in, out);
        }
    } else if (op->stage != NULL) {
        if (lacks_space(in)) {
            abd_pace_note_full(a, in->peer);
        }
        abd_stage_on_answer(a, op, abd_bit(in->peer), in->kind == ABD_IN_ANSWER ? in->answer : NULL,
                            out);
    } else if (abd_round_is_tail(&op->round)) {
        if (op->rmw != NULL && op->rmw->has_spread_patch && in->kind == ABD_IN_ANSWER &&
            in->answer->kind == PEER_REFUSED && in->answer->err == ERR_MISMATCH) {
            abd_direct_spread(a, op, abd_bit(in->peer), out); /* PCH-2 */
        }
        if (op->round.outstanding == 0) {
            abd_op_give(a, op);
        }
    } else if (is_answer(op, in)) {
        answers[in->answer->kind].take(a, op, abd_bit(in->peer), in->answer, out);
    } else {
        op->doubt = true; /* The peer may have done what it was asked. */
        abd_no_vote(a, op, abd_bit(in->peer), out);
    }
    if ((op->round.wide || (a->up | a->self_bit) != a->all) && !out->have_reply) {
        abd_attempt_leave_if_stuck(a, op, out);
    }
}

/* ---- time ---- */

/* ABD-10 */
void abd_expire(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    if (op->phase == ABD_PHASE_OFFER) {
        abd_write_give_up(a, op, ERR_UNAVAILABLE, out);
    } else if (op->kind == ABD_OP_WRITE && op->phase == ABD_PHASE_APPLY) {
        abd_finish(a, op, ERR_INDETERMINATE, out);
    } else {
        abd_finish(a, op, ERR_UNAVAILABLE, out);
    }
}

void abd_nudge(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    uint8_t alarm = op->round.alarm;

    if (op->stage != NULL) {
        abd_stage_nudge(a, op, out);
        return;
    }
    if (alarm == ABD_ALARM_STUCK) {
        abd_attempt_on_stuck_alarm(a, op, out);
        return;
    }
    if (op->kind == ABD_OP_TIMER && alarm == ABD_ALARM_PAUSE) {
        abd_late_timer_ask(a, op, out);
        return;
    }
    if ((op->phase == ABD_PHASE_LEASE && op->rmw != NULL && abd_expiry_nudge(a, op, out)) ||
        (op->phase == ABD_PHASE_PREPARE && abd_rmw_nudge(a, op, out))) {
        return;
    }
    if (alarm == ABD_ALARM_PAUSE && op->phase == ABD_PHASE_OFFER) {
        abd_round_widen(a, &op->round);
    } else if (alarm == ABD_ALARM_PAUSE) {
        (op->rmw != NULL ? abd_rmw_go : abd_repeat_go)(a, op, out);
        return;
    }
    abd_round_on_alarm(a, &op->round, op->vote.voted);
    if (alarm == ABD_ALARM_RETRY) {
        abd_write_retry(a, op, out);
    } else {
        abd_pursue(a, op, out);
    }
}

/* ---- another configuration ---- */

/*
 * MEM-8. QUERY and READ begin again, and so does OFFER (abd_write_restart). APPLY goes on with the
 * tag it has: another one would be a second write. Its value stands in the own store (or is on its
 * way there), so that is where it begins.
 */
void abd_restart(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    enum err err = OK;

    op->stale = false;
    if (op->stage != NULL) {
        abd_stage_restart(a, op, out);
        return;
    }
    if (op->repeat != NULL || op->kind == ABD_OP_CLOCK || op->kind == ABD_OP_TIMER ||
        op->has_plan) { /* ONCE-12 */
        abd_finish(a, op, op->has_plan ? ERR_INDETERMINATE : ERR_EPOCH, out);
        return;
    }
    if (op->kind == ABD_OP_RMW) {
        abd_rmw_restart(a, op, out);
        return;
    }
    if (op->phase == ABD_PHASE_QUERY || op->phase == ABD_PHASE_OFFER) {
        abd_write_restart(a, op, out);
        return;
    }
    if (op->phase == ABD_PHASE_READ || is_named(&op->vote.origin)) {
        abd_read_again(a, op, out);
        return;
    }
    abd_op_enter(a, op, ABD_PHASE_APPLY, out);
    op->vote.holders = 0;
    err = abd_hold_here(a, op, out);
    abd_pursue(a, op, out);
    if (err != OK && abd_on_refused(a, op, a->self_bit, err, out)) {
        return;
    }
    abd_check_applied(a, op, out);
}
