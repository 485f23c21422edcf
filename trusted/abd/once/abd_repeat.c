// SPDX-License-Identifier: Apache-2.0
/*
 * A repetition finds out what became of a named write, and finishes or attempts it (ONCE-7). A
 * settlement does the same without a client, and so never begins a new attempt (ONCE-10).
 *
 *            +--some have reached its plan--> LEVEL (a get) ---------------------> CLAIM
 *   CLAIM ---+--nobody has------------------> FINISH (its put, or its instance) -> CLAIM
 *            +--all have, and it passed-----> VERDICT --> answered
 *            +--it is a rider---------------> FOLLOW (its convoy) --> VERDICT or ATTEMPT
 *            +--it has had no effect--------> ATTEMPT --> answered, or VERDICT if refused
 *
 * LEVEL, FINISH and ATTEMPT are ordinary gets, puts and read-modify-writes of the same operation.
 * Where those would answer, abd_finish hands their outcome to abd_repeat_step_ended.
 */
#include "common/check.h"
#include "trusted/abd/once/abd_once.h"
#include "trusted/wire/withdrawal.h"

enum step {
    STEP_CLAIM,
    STEP_LEVEL,
    STEP_FINISH,
    STEP_FOLLOW,
    STEP_ATTEMPT,
    STEP_VERDICT,
    STEP_CONFIRM, /* A settlement reads the key, so that what stands here alone is spread. */
};

/* After so many claims the client asks again, or the next sweep does. */
enum { CLAIMS_MAX = 8 };

/* ONCE-20: another coordinator needs up to four round trips from its claim to its verdict. */
enum { YIELD_TRIPS = 5 };

static const uint64_t FOLLOW_PAUSE_NS = UINT64_C(1000000);

static bool has_client(const struct abd_op *op)
{
    return op->repeat->request.op != 0;
}

static struct abd_note *own_note(const struct abd *a, const struct abd_op *op)
{
    return notes_find(&a->once.notes, &op->name, abd_key(op));
}

/* ---- between the steps ---- */

static void end(struct abd *a, struct abd_op *op, const struct client_response *answer,
                struct abd_out *out)
{
    struct abd_note *n = own_note(a, op);

    if (n != NULL) {
        n->is_tended = false;
    }
    if (has_client(op)) {
        out->starved = false; /* The answer is a verdict, whatever this step lacked. */
        abd_op_reply(a, op, answer->status, out);
        out->reply.response = *answer;
    } else {
        abd_clock_settlement_ended(a);
    }
    abd_round_cancel(&op->round, out);
    abd_op_give(a, op);
}

static void end_unknown(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    end(a, op, &(struct client_response){.status = ERR_INDETERMINATE}, out);
}

/* Two that claim one write wait for random times, so that they miss each other. Settlements begin
 * again for ever, so their pauses grow with the claims of all members until they outlast the rounds
 * of a slow network (ONCE-10). */
static uint64_t pause_before_claim(struct abd *a, const struct abd_op *op)
{
    uint32_t doublings = has_client(op) || abd_has_plant(a, ABD_PLANT_SHORT_PAUSES)
                             ? 0
                             : op->name.claim % CLAIM_LATE / 2;

    doublings = doublings < ABD_PAUSE_DOUBLINGS_MAX ? doublings : ABD_PAUSE_DOUBLINGS_MAX;
    doublings = doublings > op->repeat->claims_n ? doublings : op->repeat->claims_n;
    return doublings > 1 ? prng_below(&a->prng, abd_pace_pause_bound(a, ABD_PAUSE_NS, doublings))
                         : 0;
}

static void go_to(struct abd *a, struct abd_op *op, enum step step, struct abd_out *out)
{
    struct abd_repeat *r = op->repeat;

    abd_op_enter(a, op, ABD_PHASE_WAIT, out);
    abd_rmw_free(a, op);
    if (op->has_plan) {
        abd_attempt_hand_over(a, op);
    }
    op->vote = (struct abd_vote){0};
    op->kind = ABD_OP_GET;
    op->stale = op->doubt = false;
    op->witnesses = step == STEP_LEVEL ? r->promised : 0;
    r->step = (uint8_t)step;
    abd_round_set_alarm(a, &op->round, ABD_ALARM_PAUSE,
                        step == STEP_CLAIM ? pause_before_claim(a, op) : 0);
}

/* ---- VERDICT ---- */

static void give_verdict(struct abd *a, struct abd_op *op, struct write_plan verdict,
                         struct bytes data, struct abd_out *out)
{
    struct write_note m = {.name = op->name, .data = data};

    m.plan = verdict;
    m.plan.claim = op->name.claim;
    if (abd_repeat_set_best(a, op, &m, out) == OK) {
        go_to(a, op, STEP_VERDICT, out);
    } else {
        end_unknown(a, op, out);
    }
}

static void had_no_effect(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    const struct abd_note *n = own_note(a, op);
    /* ONCE-22: a late repetition must not carry out what has been withdrawn since. */
    const bool is_outdated =
        n != NULL && n->is_withdrawn && !client_request_is_withdrawal(&op->repeat->request);

    if (has_client(op) && is_outdated) {
        end_unknown(a, op, out);
    } else if (has_client(op)) {
        go_to(a, op, STEP_ATTEMPT, out);
    } else {
        give_verdict(a, op, (struct write_plan){.kind = PLAN_NOTHING}, (struct bytes){0}, out);
    }
}

/* STG-13: whether a commit that is done is not yet known to outlast a return. */
static bool is_unsafe(const struct abd *a, const struct abd_op *op,
                      const struct write_plan *verdict)
{
    const struct abd_note *n = own_note(a, op);

    return verdict->kind == PLAN_DONE && is_commit_key(abd_key(op)) &&
           (n == NULL || !n->is_durable) && !abd_has_plant(a, ABD_PLANT_STAGE_APPLIES_ALONE);
}

static void answer_verdict(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_repeat *r = op->repeat;
    const struct client_response answer = abd_repeat_first_answer(a, r);

    if (is_unsafe(a, op, &r->best.plan)) {
        end_unknown(a, op, out); /* The client asks again. */
        return;
    }
    abd_lend(a, r->encoded.p, r->encoded.n);
    r->encoded = (struct mbytes){0};
    end(a, op, &answer, out);
}

void abd_repeat_on_recorded(struct abd *a, struct abd_op *op, uint8_t bit, struct abd_out *out)
{
    const struct abd_repeat *r = op->repeat;
    struct abd_note *n = own_note(a, op);

    op->vote.voted |= bit;
    abd_note_verdict(a, n, &r->best.plan, op->vote.voted);
    if (!abd_is_quorum(a->quorum, op->vote.voted)) {
        return;
    }
    if (!has_client(op)) {
        if (n != NULL && op->name.claim > CLAIM_LATE) {
            n->is_final = true;
        }
        if (n != NULL && is_convoy(&n->name)) {
            n->fate = r->best.plan.kind == PLAN_DONE ? FATE_DONE : FATE_NOTHING;
        }
        go_to(a, op, STEP_CONFIRM, out);
        return;
    }
    answer_verdict(a, op, out);
}

static enum err record(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    const struct write_note *m = &op->repeat->best;

    abd_op_enter(a, op, ABD_PHASE_VERDICT, out);
    TRY(abd_plan_accept(a, &op->name, abd_key(op), &m->plan, m->data));
    abd_round_widen(a, &op->round);
    abd_pursue(a, op, out);
    abd_repeat_on_recorded(a, op, a->self_bit, out);
    return OK;
}

/* ---- CLAIM ---- */

/* A majority has promised, and the greatest plan among them is an attempt. */
static void judge_attempt(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_repeat *r = op->repeat;
    struct write_plan done = r->best.plan;
    uint8_t reached = 0, passed = 0;

    for (uint8_t i = 0; i < a->config.members_n; i++) {
        uint8_t bit = abd_bit(i) & r->promised;

        if (tag_compare(r->held[i], r->best.plan.tag) >= (done.kind == PLAN_RMW ? 1 : 0)) {
            reached |= bit;
        }
        if (bit != 0 && plan_leads_to(&r->best.plan, r->passed[i])) {
            passed |= bit;
            done.tag = r->passed[i];
        }
    }
    if (!abd_is_quorum(a->quorum, reached) && (passed & r->collected) == 0) {
        go_to(a, op, reached == 0 ? STEP_FINISH : STEP_LEVEL, out);
    } else if (passed == 0 && !abd_has_plant(a, ABD_PLANT_COVERED_IS_DONE)) {
        had_no_effect(a, op, out);
    } else {
        done.has_data = done.has_data && done.kind == PLAN_RMW;
        done.kind = PLAN_DONE;
        give_verdict(a, op, done, done.has_data ? r->best.data : (struct bytes){0}, out);
    }
}

static enum err take_promise(struct abd *a, struct abd_op *op, uint8_t bit,
                             const struct write_note *m, struct tag held, struct abd_out *out)
{
    struct abd_repeat *r = op->repeat;
    const struct write_plan *best = &r->best.plan;
    struct abd_note *n = own_note(a, op);

    if (n != NULL && is_commit_key(abd_key(op)) && !tag_is_zero(m->passed)) {
        n->is_durable = true;
    }
    if (plan_compare(&m->plan, best) >= (m->plan.has_data && !best->has_data ? 0 : 1)) {
        TRY(abd_repeat_set_best(a, op, m, out));
    }
    CHECK(op->vote.voted == r->promised || abd_has_plant(a, ABD_PLANT_CLAIM_KEEPS_PROMISES));
    r->held[__builtin_ctz(bit)] = held;
    r->passed[__builtin_ctz(bit)] = m->passed;
    r->collected |= m->is_collected ? bit : 0;
    r->without_plan |= m->plan.kind == PLAN_NONE ? bit : 0;
    r->promised = op->vote.voted |= bit;
    if (abd_is_quorum(a->quorum, r->without_plan)) {
        had_no_effect(a, op, out);
        return OK;
    }
    if (!abd_is_quorum(a->quorum, r->promised)) {
        abd_pursue(a, op, out);
    } else if (abd_withdrawal_awaits_promises(a, op, n, out)) {
        return OK;
    } else if (best->kind == PLAN_RIDE) {
        go_to(a, op, STEP_FOLLOW, out);
    } else if (plan_is_attempt(best)) {
        judge_attempt(a, op, out);
    } else if (best->kind >= PLAN_REFUSED) {
        give_verdict(a, op, *best, r->best.data, out);
    } else {
        had_no_effect(a, op, out);
    }
    return OK;
}

void abd_repeat_on_note(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                        struct abd_out *out)
{
    struct write_note note;

    if (m->kind == PEER_INSTANCE && m->ballot >= op->name.claim && m->ballot < UINT32_MAX) {
        op->repeat->outbid = (uint32_t)m->ballot;
        go_to(a, op, STEP_CLAIM, out);
    } else if (m->kind != PEER_NOTE || note_decode(m->value, &note) != OK ||
               note.name.claim != op->name.claim) {
        abd_no_vote(a, op, bit, out);
    } else if (take_promise(a, op, bit, &note, m->tag, out) != OK) {
        end_unknown(a, op, out);
    }
}

/* ONCE-20: a repetition waits for one of the same write that is under way here. It also gives
 * another claim, which is `promised`, the time to reach a verdict. */
static bool must_wait(struct abd *a, struct abd_op *op, const struct abd_note *n, uint32_t promised)
{
    uint16_t *place = &a->once.repeaters[(op->name.lane >> 1) % ABD_REPEATERS];
    const struct abd_op *first = &a->ops[*place];
    struct abd_repeat *r = op->repeat;

    if (first != op && first->repeat != NULL && has_client(first) && r->claims_n == 0 &&
        is_same_write(&first->name, &op->name) && bytes_equal(abd_key(first), abd_key(op))) {
        return true;
    }
    *place = abd_place(a, op);
    if (r->yields_until_ns == 0 &&
        (r->claims_n == 0 ? promised != 0 : promised > op->name.claim || r->outbid == promised)) {
        r->yields_until_ns =
            a->now_ns + YIELD_TRIPS * (a->pace.round_trip_ns + abd_pace_flush_ns(a) + ABD_PAUSE_NS);
    }
    return a->now_ns < r->yields_until_ns &&
           (n == NULL || n->plan.kind < PLAN_NOTHING || n->plan.claim < promised);
}

static enum err claim(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_repeat *r = op->repeat;
    const struct abd_note *n = own_note(a, op);
    uint32_t above = op->name.end_ms <= a->once.clock.agreed ? CLAIM_LATE : 0;
    struct write_note note;
    struct tag held;

    above = r->outbid > above ? r->outbid : above;
    above = n != NULL && n->name.claim > above ? n->name.claim : above;
    if (has_client(op) && n != NULL && n->fate == FATE_DECIDED && n->plan.kind >= PLAN_REFUSED &&
        !is_unsafe(a, op, &n->plan)) {
        note =
            (struct write_note){.name = n->name, .plan = n->plan, .data = {n->data, n->data_len}};
        TRY(abd_repeat_set_best(a, op, &note, out));
        answer_verdict(a, op, out);
        return OK;
    }
    if (r->claims_n == CLAIMS_MAX || (has_client(op) && above >= CLAIM_LATE - NODES_MAX)) {
        return ERR_TIMEOUT;
    }
    if (has_client(op) && must_wait(a, op, n, above)) {
        abd_round_set_alarm(a, &op->round, ABD_ALARM_PAUSE,
                            a->pace.round_trip_ns / 2 + ABD_PAUSE_NS);
        return OK;
    }
    /* Coordinators that begin together take different claims, so that one of them wins. */
    op->name.claim = above + 1 + (has_client(op) ? a->config.self : 0);
    r->claims_n++;
    r->yields_until_ns = 0;
    r->best.plan = (struct write_plan){0};
    r->promised = r->collected = r->without_plan = 0;
    /* A promise counts only for its own claim. A withdrawal that has waited still has some. */
    if (!abd_has_plant(a, ABD_PLANT_CLAIM_KEEPS_PROMISES)) {
        op->vote.voted = 0;
    }
    abd_op_enter(a, op, ABD_PHASE_CLAIM, out);
    TRY(abd_promise(a, &op->name, abd_key(op), &note, &held));
    abd_round_choose(a, &op->round, a->quorum);
    return take_promise(a, op, a->self_bit, &note, held, out);
}

struct peer_ask abd_repeat_question(const struct abd_op *op)
{
    struct peer_ask ask = {.kind = PEER_CLAIM, .gc = op->gc, .key = abd_key(op)};

    if (op->phase == ABD_PHASE_CLAIM) {
        ask.name = op->name;
    } else {
        ask.kind = PEER_VERDICT;
        ask.value = (struct bytes){op->repeat->encoded.p, op->repeat->encoded.n};
    }
    return ask;
}

/* ---- the other steps ---- */

static enum err finish(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    const struct write_note *m = &op->repeat->best;

    if (m->plan.kind == PLAN_RMW) {
        return abd_rmw_finish_instance(a, op, m->plan.tag, out);
    }
    if (!m->plan.has_data) {
        return ERR_UNAVAILABLE; /* It is hearsay, and another member has the value. */
    }
    TRY(abd_check_value(a, abd_key(op), m->plan.tag, (enum value_form)m->plan.form, m->data));
    TRY(abd_op_reserve(a, op, m->data.n, out));
    if (m->data.n != 0) {
        memcpy(op->value, m->data.p, m->data.n);
    }
    op->kind = ABD_OP_WRITE;
    op->vote.tag = m->plan.tag;
    op->vote.value_len = (uint32_t)m->data.n;
    op->vote.tombstone = m->plan.form == VALUE_TOMBSTONE;
    op->vote.headed = m->plan.form == VALUE_HEADED;
    abd_write_propose(a, op, out);
    return OK;
}

/* RMW-25. All riders of a convoy wait for one settlement, so that they do not outbid each other. */
static enum err follow(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct write_plan done = op->repeat->best.plan;
    struct bytes answer;
    const struct write_name convoy = ride_convoy(op->repeat->best.data, &answer);
    struct abd_note *n = NULL;
    enum err err;

    if (op->name.end_ms <= a->once.clock.ended) {
        return ERR_TIMEOUT;
    }
    err = abd_ride_fate(a, abd_key(op), op->repeat->best.data, &n);
    if (err != OK && err != ERR_INDETERMINATE) {
        return err;
    }
    if (err == OK || abd_has_plant(a, ABD_PLANT_RIDE_IS_DONE)) {
        done.kind = PLAN_DONE;
        done.has_data = convoy.use == NAME_NOTE_NEW;
        give_verdict(a, op, done, answer, out);
    } else if (n->fate == FATE_NOTHING) {
        had_no_effect(a, op, out);
    } else {
        n->fate = FATE_WANTED;
        if (!n->is_tended) {
            abd_clock_settle(a, n, out);
        }
        abd_round_set_alarm(a, &op->round, ABD_ALARM_PAUSE, FOLLOW_PAUSE_NS);
        return n->is_tended ? OK : ERR_BUSY;
    }
    return OK;
}

static enum err confirm(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    const struct abd_note *n = own_note(a, op);

    if (n == NULL || !n->is_unconfirmed) {
        return ERR_UNAVAILABLE;
    }
    op->repeat->best.passed = n->passed;
    return abd_start_read(a, op, ABD_OP_GET, out);
}

static enum err begin_step(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    switch ((enum step)op->repeat->step) {
    case STEP_CLAIM:
        return claim(a, op, out);
    case STEP_LEVEL:
        return abd_start_read(a, op, ABD_OP_GET, out);
    case STEP_FINISH:
        return finish(a, op, out);
    case STEP_FOLLOW:
        return follow(a, op, out);
    case STEP_ATTEMPT:
        return abd_start_request(a, op, &op->repeat->request, out);
    case STEP_VERDICT:
        return record(a, op, out);
    case STEP_CONFIRM:
        return confirm(a, op, out);
    }
    return ERR_USAGE;
}

void abd_repeat_go(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    enum err err;

    abd_round_clear_alarm(a, &op->round);
    err = begin_step(a, op, out);
    if (err != OK) {
        abd_finish(a, op, err, out);
    }
}

static bool is_refusal(enum err status)
{
    return status == ERR_MISMATCH || status == ERR_NOT_FOUND || status == ERR_NOT_NUMBER ||
           status == ERR_OVERFLOW || status == ERR_TOO_BIG || status == ERR_INTEGRITY ||
           status == ERR_ENCLAVE_MEMORY || status == ERR_HOST_MEMORY || status == ERR_WRONG_KIND;
}

/* A "no" is recorded before it is said, or a repetition that has slept could still say "yes". */
static void attempt_failed(struct abd *a, struct abd_op *op, enum err status, struct abd_out *out)
{
    struct client_response no = {.status = abd_rmw_outcome(op, status)};

    if (no.status == ERR_BUSY || (no.status == ERR_ENCLAVE_MEMORY && out->starved)) {
        end_unknown(a, op, out);
    } else if (no.status == ERR_INTENT && client_request_is_withdrawal(&op->repeat->request)) {
        /* ONCE-22: no outcome of the intent can meet its condition, and its value is not used. */
        give_verdict(a, op, (struct write_plan){.kind = PLAN_REFUSED, .status = ERR_NOT_FOUND},
                     (struct bytes){0}, out);
    } else if (no.status == ERR_INTENT) { /* No verdict: the client repeats it once more. */
        abd_rmw_reply(a, op, &no);
        end(a, op, &no, out);
    } else if (!is_refusal(no.status)) {
        go_to(a, op, STEP_CLAIM, out);
    } else {
        abd_rmw_reply(a, op, &no);
        give_verdict(a, op,
                     (struct write_plan){.kind = PLAN_REFUSED,
                                         .status = (uint8_t)no.status,
                                         .value_kind = no.kind,
                                         .tag = no.tag,
                                         .ttl_ms = no.ttl_ms,
                                         .has_data = true},
                     no.value, out);
    }
}

/* The lane has a later write somewhere, so the client had its answer from the first attempt. A
 * convoy has succeeded then (RMW-25). */
static void close_answered(struct abd *a, struct abd_note *n)
{
    uint8_t kind = PLAN_NOTHING;

    if (is_convoy(&n->name)) {
        kind = PLAN_DONE;
        n->fate = FATE_DONE;
    }
    n->is_final = true;
    if (is_commit_key(note_key(n))) {
        n->fate = FATE_DONE; /* STG-7 */
        return;
    }
    abd_plan_set(a, n, &(struct write_plan){.kind = kind, .claim = n->name.claim},
                 (struct mbytes){0}, 0);
}

bool abd_repeat_step_ended(struct abd *a, struct abd_op *op, enum err status, struct abd_out *out)
{
    struct abd_repeat *r = op->repeat;
    struct abd_note *n = own_note(a, op);

    if (r->step == STEP_ATTEMPT && status == OK) {
        return false;
    }
    /* A value that opens nowhere cannot take effect later. */
    if (n != NULL && r->step == STEP_CONFIRM &&
        (status == OK || status == ERR_NOT_FOUND || status == ERR_INTEGRITY)) {
        abd_note_confirm(a, n, r->best.passed);
    }
    if (n != NULL && r->step == STEP_CLAIM && status == ERR_REPLAY) {
        close_answered(a, n);
    }
    if (r->step == STEP_CONFIRM || (r->step == STEP_CLAIM && status != ERR_EPOCH) ||
        a->now_ns >= op->expires_at_ns) {
        end_unknown(a, op, out);
    } else if (r->step == STEP_ATTEMPT) {
        attempt_failed(a, op, status, out);
    } else if (r->step == STEP_FINISH && status == ERR_NOT_FOUND) {
        had_no_effect(a, op, out);
    } else {
        go_to(a, op, r->step == STEP_FINISH && status == ERR_MISMATCH ? STEP_LEVEL : STEP_CLAIM,
              out);
    }
    return true;
}

enum err abd_repeat_start(struct abd *a, struct abd_op *op, const struct client_request *r,
                          struct abd_out *out)
{
    size_t value_len = r == NULL ? 0 : r->value.n;
    struct abd_repeat *repeat = abd_alloc(a, sizeof(*repeat) + value_len, out);
    const struct abd_note *n = own_note(a, op);
    bool claims = r != NULL || ((abd_note_needs_claim(n) || n->fate == FATE_WANTED) &&
                                op->name.end_ms > a->once.clock.ended);

    if (repeat == NULL) {
        return ERR_BUSY;
    }
    op->repeat = memset(repeat, 0, sizeof(*repeat));
    if (r != NULL) {
        repeat->request = *r;
        repeat->request.key = abd_key(op);
        repeat->request.value.p = repeat->value;
    }
    if (value_len != 0) {
        memcpy(repeat->value, r->value.p, value_len);
    }
    a->counters.repetitions += r != NULL;
    a->counters.settlements += r == NULL && claims;
    go_to(a, op, claims ? STEP_CLAIM : STEP_CONFIRM, out);
    return OK;
}
