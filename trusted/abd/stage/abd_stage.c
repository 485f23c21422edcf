// SPDX-License-Identifier: Apache-2.0
/* The course of a staged commit after its checks: the verdict, applying it, and spreading it. */
#include "trusted/abd/stage/abd_chain.h"
#include "trusted/abd/stage/abd_span.h"

enum {
    /* STG-7: a stage in doubt looks at its note after an eighth of its age, within these bounds. */
    POLL_NS_MIN = 500000,
    POLL_NS_MAX = 100000000,
};

/* ---- the end ---- */

/* STG-52: the middle answers the replica before it. With OK, it names the tag and those that have
 * accepted it. INDETERMINATE leaves the outcome open, and any other status is a refusal. */
static void answer_sender(struct abd_op *op, enum err status, struct abd_out *out)
{
    struct abd_stage *s = op->stage;

    CHECK(s->role == STAGE_MIDDLE && !out->have_late_answer);
    s->client = STAGE_CLIENT_ANSWERED;
    out->have_late_answer = true;
    out->late = (struct abd_late_answer){.asker = s->asker, .name = op->name};
    if (status == OK) {
        out->late.answer =
            (struct peer_answer){.kind = PEER_STAGED, .path = s->checkers, .tag = s->tag};
    } else {
        out->late.answer =
            (struct peer_answer){.kind = PEER_REFUSED, .err = abd_status_for_peer(status)};
    }
}

void abd_stage_answer_client(struct abd *a, struct abd_op *op, enum err status, struct abd_out *out)
{
    if (op->stage->client == STAGE_CLIENT_WAITING && op->stage->role == STAGE_MIDDLE) {
        answer_sender(op, status, out);
    } else if (op->stage->client == STAGE_CLIENT_WAITING) {
        /* STG-13: a write is acknowledged only when it will outlast a return from disks. */
        CHECK(status != OK || op->stage->state == STAGE_READ_ONLY ||
              op->stage->state >= STAGE_APPLYING);
        /* STG-1: any other certain answer promises that nothing was done. */
        CHECK(status == OK || status == ERR_INDETERMINATE || op->stage->state <= STAGE_UNDECIDED);
        op->stage->client = STAGE_CLIENT_ANSWERED;
        abd_op_reply(a, op, status, out);
        out->reply.response.tag = status == OK ? op->stage->tag : (struct tag){0};
    }
}

void abd_stage_drop(struct abd *a, struct abd_op *op, enum err status, struct abd_out *out)
{
    /* STG-8, STG-10, STG-14: a voter never forgets a decided commit that it has not applied. */
    CHECK(!abd_stage_is_decided(op->stage) || op->stage->state == STAGE_APPLIED ||
          a->once.stages.are_paused || (a->quorum.voters & a->self_bit) == 0);
    if (abd_stage_has_note(op->stage)) {
        abd_stage_log_applied(a, &op->name, (struct tag){0}, (struct bytes){0});
    }
    abd_stage_answer_client(a, op, status, out);
    abd_round_cancel(&op->round, out);
    abd_op_give(a, op);
}

void abd_stage_note_durable(struct abd *a, const struct write_name *name)
{
    struct abd_note *n = notes_find(&a->once.notes, name, abd_commit_key(a));

    if (n != NULL) {
        n->is_durable = true;
    }
}

/* ---- spreading ---- */

/* Without memory for all keys the stage keeps its holds, and the next retry goes on. */
static void apply_here(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_stage *s = op->stage;
    struct bytes rest = abd_stage_unapplied(op);

    rest.n = abd_stage_apply(a, rest, s->tag, abd_timer_since(a, s->staged_ns, s->skipped_ms), out);
    s->applied_len += rest.n;
    if (abd_stage_unapplied(op).n == 0) {
        abd_stage_log_finished(a, s, rest);
        abd_stage_release(a, s);
        abd_stage_note_duration(a, s);
        abd_stage_enter(s, STAGE_APPLIED);
        op->vote.holders |= a->self_bit;
    } else {
        abd_stage_log_accepted(a, s);
        abd_stage_log_applied(a, &(struct write_name){0}, s->tag, rest);
        abd_round_set_alarm(a, &op->round, ABD_ALARM_RETRY, ABD_RETRY_NS);
    }
}

/* The client need not wait for the branches, whose holds stop every read until they have stored. */
void abd_stage_apply_decided(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    CHECK(op->stage->state == STAGE_APPLYING);
    if (op->stage->span != NULL) {
        abd_span_apply(a, op->stage->span);
    } else {
        apply_here(a, op, out);
    }
    abd_stage_note_durable(a, &op->name);
    abd_chain_note_outcome(a, op->stage, ANCESTRY_COMMITTED);
    abd_stage_answer_client(a, op, OK, out);
}

static void ask_to_apply(struct abd *a, struct abd_op *op, uint8_t members, struct abd_out *out)
{
    struct abd_stage *s = op->stage;

    /* The members store it without any check. */
    CHECK(abd_stage_is_decided(s));
    for (struct abd_call *c = abd_round_call(a, &op->round, members, out);
         c != out->calls + out->calls_n; c++) {
        if (s->is_unflushed && !abd_has_plant(a, ABD_PLANT_PATH_SPREADS_UNFLUSHED)) {
            /* STG-18: the receiver counts this replica, and so the message waits for a record. */
            abd_stage_log_end(a, &op->name, false);
            s->is_unflushed = false;
        }
        c->ask = (struct peer_ask){.kind = PEER_SPREAD,
                                   .gc = op->gc,
                                   .decides = s->state == STAGE_APPLIED,
                                   .tag = s->tag,
                                   .value = abd_value(op)};
        if ((s->partners & abd_bit(c->peer)) != 0) {
            c->ask.value.n = COMMIT_NAME_LEN;
            continue;
        }
        if (s->role == STAGE_HOME && (s->needs_results & abd_bit(c->peer)) == 0) {
            c->ask.value = s->request;
        }
        if (s->span != NULL) {
            c->ask.kind = PEER_SPREAD_SHARDS;
            c->ask.key = (struct bytes){s->span->stamps.p, s->span->stamps.n};
        }
    }
}

/* STG-54: tells the rest of a long path that a majority has applied the commit. A member whose
 * answer is still outstanding is told when that has come. */
static void release_path(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_stage *s = op->stage;

    if (s->route.hops_left < 2) {
        return;
    }
    op->round.failed = 0;
    for (struct abd_call *c = abd_round_call(a, &op->round, s->partners, out);
         c != out->calls + out->calls_n; c++) {
        c->ask = (struct peer_ask){.kind = PEER_SPREAD,
                                   .gc = op->gc,
                                   .decides = true,
                                   .is_spread = true,
                                   .tag = s->tag,
                                   .value = {op->value, COMMIT_NAME_LEN}};
        s->partners &= (uint8_t)~abd_bit(c->peer);
    }
}

/* STG-8: the stage stays open until a majority has applied the commit. */
void abd_stage_spread(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_stage *s = op->stage;

    if (s->state == STAGE_DECIDED && abd_stage_is_durable(a, s)) {
        abd_stage_enter(s, STAGE_APPLYING);
    }
    if (s->state == STAGE_APPLYING && op->round.alarm != ABD_ALARM_RETRY) {
        abd_stage_apply_decided(a, op, out);
    }
    if (s->state == STAGE_APPLYING && s->span != NULL && abd_span_is_running(s->span)) {
        return; /* abd_stage_on_branches goes on. */
    }
    if (!abd_vote_is_held(&op->vote, a->quorum)) {
        if (!s->is_passive) {
            ask_to_apply(a, op, a->all & (uint8_t)~op->vote.holders, out);
        } else if (op->round.alarm == ABD_ALARM_NONE) {
            abd_stage_await_other_replica(a, op);
        }
        if (!abd_has_plant(a, ABD_PLANT_STAGE_ENDS_UNSPREAD)) {
            return;
        }
    }
    if (s->state == STAGE_APPLIED) {
        release_path(a, op, out);
    }
    if (s->state == STAGE_APPLIED && op->round.outstanding == 0) {
        abd_stage_drop(a, op, OK, out);
    } else if (s->state == STAGE_APPLIED) {
        abd_stage_close(a, s);
        abd_op_linger(a, op);
    }
}

void abd_stage_on_branches(struct abd *a, struct abd_op *op, bool are_applied, struct abd_out *out)
{
    if (are_applied) {
        abd_stage_enter(op->stage, STAGE_APPLIED);
        op->vote.holders |= a->self_bit;
    } else {
        abd_round_set_alarm(a, &op->round, ABD_ALARM_RETRY, ABD_RETRY_NS);
    }
    abd_stage_spread(a, op, out);
}

static void begin_spreading(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    abd_op_enter(a, op, ABD_PHASE_SPREAD, out);
    op->round.began_ns = ABD_NEVER; /* Nobody waits for these answers. */
    op->vote.holders = 0;
}

void abd_stage_decide(struct abd *a, struct abd_op *op, struct tag tag, struct abd_out *out)
{
    struct abd_stage *s = op->stage;

    /* STG-53: after OK the client uses its lane again, and the middle may not know the tag. */
    if (s->role == STAGE_MIDDLE || abd_chain_keeps_lane(a, s) ||
        (s->route.hops_left > 1 && tag_is_zero(s->tag) &&
         !abd_has_plant(a, ABD_PLANT_PATH_FREES_LANE))) {
        abd_stage_answer_client(a, op, ERR_INDETERMINATE, out);
    }
    s->tag = tag;
    s->awaits_parent = false;
    begin_spreading(a, op, out);
    abd_stage_enter(s, STAGE_DECIDED);
}

void abd_stage_record_decision(struct abd *a, struct abd_op *op, struct tag tag,
                               struct abd_out *out)
{
    abd_stage_decide(a, op, tag, out);
    /* It is recorded again, as decided (STG-14). */
    if (op->stage->span != NULL) {
        abd_span_set_tag(op->stage->span, tag);
        abd_span_record(a, op->stage->span, RECORD_DECIDED);
    } else {
        abd_stage_enter_log(op->stage, STAGE_LOG_NONE);
        abd_stage_log_accepted(a, op->stage);
    }
}

static void on_spread_answer(struct abd *a, struct abd_op *op, uint8_t bit,
                             const struct peer_answer *m, struct abd_out *out)
{
    struct abd_stage *s = op->stage;

    if (m != NULL && m->kind == PEER_APPLIED) {
        op->vote.holders |= bit;
    } else if (m != NULL && m->kind == PEER_DECIDED && !abd_round_is_tail(&op->round)) {
        s->recorders |= bit; /* It is asked again until it has applied the commit. */
        abd_round_no_vote(a, &op->round, bit);
    } else if (m != NULL && m->kind == PEER_REFUSED && m->err == ERR_MISMATCH &&
               (s->needs_results & bit) == 0) {
        s->needs_results |= bit;
        ask_to_apply(a, op, bit, out);
    } else if (!abd_round_is_tail(&op->round)) {
        abd_round_no_vote(a, &op->round, bit);
    }
    if (!abd_round_is_tail(&op->round)) {
        abd_stage_spread(a, op, out);
        return;
    }
    release_path(a, op, out);
    if (op->round.outstanding == 0) {
        abd_op_give(a, op);
    }
}

/* ---- the verdict (STG-7) ---- */

static void look_again_later(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    const struct abd_stage *s = op->stage;

    if (a->now_ns >= op->expires_at_ns || s->role == STAGE_MIDDLE) {
        abd_stage_answer_client(a, op, ERR_INDETERMINATE, out);
    }
    abd_round_set_alarm(a, &op->round, ABD_ALARM_PAUSE,
                        lesser(POLL_NS_MIN + (a->now_ns - s->staged_ns) / 8, POLL_NS_MAX));
}

/* The client's inquiry gets the verdict too, and then does not use the lane again. */
static void end_aborted(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    abd_chain_note_outcome(a, op->stage, ANCESTRY_ABORTED);
    abd_stage_drop(a, op, ERR_INDETERMINATE, out);
}

static void conclude(struct abd *a, struct abd_op *op, struct tag tag, struct abd_out *out)
{
    CHECK(op->stage->state == STAGE_UNDECIDED);
    if (tag_is_zero(tag)) {
        end_aborted(a, op, out);
    } else if (op->stage->ancestry != ANCESTRY_COMMITTED &&
               !abd_has_plant(a, ABD_PLANT_CHAIN_OWN_VERDICT)) { /* STG-62 */
        look_again_later(a, op, out);
    } else {
        abd_stage_record_decision(a, op, tag, out);
        abd_stage_spread(a, op, out);
    }
}

/* STG-8: the verdict is forgotten, so the stage fetches one key after another, each from enough
 * peers to make a majority with this replica. */
static void fetch_next(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct reader r = {.rest = abd_stage_unapplied(op)};
    struct commit_item m;

    abd_chain_note_outcome(a, op->stage, ANCESTRY_FORGOTTEN);
    if (!commit_item_next(&r, &m) || abd_has_plant(a, ABD_PLANT_STAGE_FORGETS)) {
        abd_stage_drop(a, op, ERR_INDETERMINATE, out);
        return;
    }
    abd_stage_answer_client(a, op, ERR_INDETERMINATE, out);
    abd_op_enter(a, op, ABD_PHASE_STAGED, out);
    op->round.began_ns = ABD_NEVER;
    op->vote.voted = a->self_bit;
    abd_stage_enter(op->stage, STAGE_FETCHING);
    if (op->stage->span != NULL) { /* STG-44 */
        if (!abd_span_is_running(op->stage->span)) {
            CHECK(abd_span_post(op->stage->span, a->config.shards.jobs, SPAN_HAND_OVER));
        }
        return;
    }
    for (struct abd_call *c = abd_round_call(a, &op->round, a->quorum.voters, out);
         c != out->calls + out->calls_n; c++) {
        c->ask = (struct peer_ask){.kind = PEER_FETCH, .gc = op->gc, .key = m.key};
    }
    abd_round_set_alarm(a, &op->round, ABD_ALARM_PAUSE, POLL_NS_MAX + 2 * a->pace.round_trip_ns);
}

void abd_stage_on_handed_over(struct abd *a, struct abd_op *op, enum err status,
                              struct abd_out *out)
{
    CHECK(op->stage->state == STAGE_FETCHING);
    if (status == OK) {
        abd_stage_drop(a, op, ERR_INDETERMINATE, out);
    } else {
        abd_round_set_alarm(a, &op->round, ABD_ALARM_PAUSE, POLL_NS_MAX);
    }
}

void abd_stage_begin_fetch(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    CHECK(abd_stage_hold(a, op->stage, abd_stage_results(op)) == OK);
    fetch_next(a, op, out);
}

void abd_on_fetch(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    abd_on_read(a, in, HOLDS_BYPASSED, out);
}

static void on_fetched(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                       struct abd_out *out)
{
    struct reader r = {.rest = abd_stage_unapplied(op)};
    struct commit_item item;
    enum err err = OK;

    if (m == NULL || m->kind != PEER_HOLDS || m->holds == PEER_HOLDS_DAMAGED ||
        !commit_item_next(&r, &item)) {
        return;
    }
    if (m->holds == PEER_HOLDS_NEWER) {
        const struct peer_ask write = {.kind = PEER_APPLY,
                                       .tag = m->tag,
                                       .key = item.key,
                                       .value = m->value,
                                       .tombstone = m->tombstone,
                                       .headed = m->headed,
                                       .name = m->name};

        err = abd_apply(a, &write, HOLDS_BYPASSED, out);
    }
    if (err == OK || err == ERR_REPLAY) { /* ONCE-6: this replica has something newer. */
        op->vote.voted |= abd_has_plant(a, ABD_PLANT_PATH_FETCHES_ONE) ? a->all : bit;
    }
    if (abd_is_quorum(a->quorum, op->vote.voted)) {
        op->stage->applied_len = abd_stage_results(op).n - r.rest.n;
        abd_need_flush(a, item.key);
        fetch_next(a, op, out);
    }
}

/* A settlement (ONCE-10) finds the verdict and leaves it in the note. */
void abd_stage_seek_verdict(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_stage *s = op->stage;
    struct abd_note *n = NULL;
    enum err err;

    CHECK(s->state == STAGE_UNDECIDED || s->state == STAGE_FETCHING);
    if (abd_has_plant(a, ABD_PLANT_STAGE_GIVES_UP)) {
        abd_stage_drop(a, op, ERR_INDETERMINATE, out);
        return;
    }
    s->awaits_parent = false;
    if (s->state == STAGE_FETCHING || op->name.end_ms <= a->once.clock.ended ||
        s->ancestry == ANCESTRY_FORGOTTEN) {
        fetch_next(a, op, out);
        return;
    }
    if (s->ancestry == ANCESTRY_ABORTED && !abd_has_plant(a, ABD_PLANT_CHAIN_OWN_VERDICT)) {
        end_aborted(a, op, out);
        return;
    }
    /* ONCE-22: a partner that returns after a partition must not stage the commit only then. */
    if ((op->round.outstanding & ~a->up) != 0 && !abd_has_plant(a, ABD_PLANT_PURSUES_WITHDRAWN)) {
        abd_round_cancel(&op->round, out);
    }
    err = notes_need(&a->once.notes, &op->name, abd_commit_key(a), (uint32_t)a->config.epoch, false,
                     &n);
    if (err == ERR_REPLAY || (err == OK && n->fate == FATE_DONE)) {
        conclude(a, op, s->tag, out); /* Its lane has a later write, so the home has said OK. */
        return;
    }
    if (err == OK && n->fate == FATE_DECIDED && n->plan.kind != PLAN_DONE &&
        n->plan.claim >= CLAIM_LATE) {
        fetch_next(a, op, out); /* ONCE-11: a majority says that of any name that it has barred. */
        return;
    }
    if (err == OK && n->fate == FATE_DECIDED) {
        conclude(a, op, n->plan.kind == PLAN_DONE ? n->plan.tag : (struct tag){0}, out);
        return;
    }
    if (err == OK && !n->is_tended) {
        a->counters.commits_doubted += n->fate != FATE_WANTED;
        n->fate = FATE_WANTED;
        abd_clock_settle(a, n, out);
    }
    look_again_later(a, op, out);
}

/* ---- events ---- */

void abd_stage_on_answer(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                         struct abd_out *out)
{
    abd_stage_check(op->stage);
    if (abd_stage_is_decided(op->stage)) {
        on_spread_answer(a, op, bit, m, out);
    } else if (op->stage->state == STAGE_FETCHING) {
        on_fetched(a, op, bit, m, out);
    } else {
        abd_stage_on_path_answer(a, op, m, out);
    }
}

void abd_stage_pursue(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    abd_stage_check(op->stage);
    if (abd_stage_is_decided(op->stage) && !op->stage->is_passive) {
        ask_to_apply(a, op, a->all & (uint8_t)~op->vote.holders, out);
    }
}

void abd_stage_nudge(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    abd_stage_check(op->stage);
    if (abd_stage_is_decided(op->stage)) {
        op->stage->is_passive &= op->round.alarm != ABD_ALARM_STUCK;
        abd_round_on_alarm(a, &op->round, 0);
        abd_stage_spread(a, op, out);
        return;
    }
    if (op->stage->awaits_parent) {
        abd_stage_on_path_accepted(a, op, out);
        return;
    }
    if (op->round.alarm == ABD_ALARM_STUCK && abd_stage_is_late_for_disks(a, op)) {
        abd_stage_await_other_replica(a, op);
        return;
    }
    if (op->round.alarm == ABD_ALARM_STUCK) {
        op->stage->timed_out_ns = a->now_ns;
    }
    if (op->round.alarm == ABD_ALARM_STUCK && stage_role_asks(op->stage->role)) {
        op->round.first = op->round.asked;
        a->pace.silent |= op->round.outstanding;
        abd_pace_late(a, &op->round, 0);
        abd_pace_note_stall(a, &op->round);
    }
    if (is_named(&op->name)) {
        abd_stage_seek_verdict(a, op, out);
    } else {
        abd_stage_drop(a, op, COMMIT_DECLINED, out);
    }
}

/* STG-10. A member without a vote counts for nothing until it has copied from a majority. */
void abd_stage_restart(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_stage *s = op->stage;

    abd_stage_check(s);
    s->voters_n = s->voters_n == abd_set_n(a->quorum.voters) ? s->voters_n : 0;
    if (s->state == STAGE_CHECKING && s->role == STAGE_HOME) {
        abd_finish(a, op, ERR_BUSY, out);
    } else if (s->state == STAGE_CHECKING) {
        abd_op_give(a, op);
    } else if (a->once.stages.are_paused && is_named(&op->name)) {
        abd_stage_keep_for_return(a, s);
        abd_stage_drop(a, op, ERR_INDETERMINATE, out);
    } else if (!is_named(&op->name) || (a->quorum.voters & a->self_bit) == 0) {
        abd_stage_drop(a, op, is_named(&op->name) ? ERR_INDETERMINATE : ERR_EPOCH, out);
    } else if (!abd_stage_is_decided(s)) {
        abd_stage_seek_verdict(a, op, out);
    } else {
        s->partners = s->needs_results = s->recorders = 0;
        s->is_passive = s->is_unflushed = false; /* STG-18: a new configuration is flushed. */
        begin_spreading(a, op, out);
        op->vote.holders = s->state == STAGE_APPLIED ? a->self_bit : 0;
        abd_stage_spread(a, op, out);
    }
}
