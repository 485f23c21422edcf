// SPDX-License-Identifier: Apache-2.0
/* The course of a staged commit at its home, its partner and the other members. */
#include "trusted/abd/stage/abd_stage.h"

enum {
    /* STG-7: a stage in doubt looks at its note after an eighth of its age, within these bounds. */
    POLL_NS_MIN = 500000,
    POLL_NS_MAX = 100000000,
};

/* ---- the end ---- */

static void answer_client(struct abd *a, struct abd_op *op, enum err status, struct abd_out *out)
{
    if (op->stage->client == STAGE_CLIENT_WAITING) {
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

/* Ends a stage without applying it. */
static void drop(struct abd *a, struct abd_op *op, enum err status, struct abd_out *out)
{
    /* STG-8, STG-10, STG-14: a voter never forgets a decided commit that it has not applied. */
    CHECK(!abd_stage_is_decided(op->stage) || op->stage->state == STAGE_APPLIED ||
          a->once.stages.are_paused || (a->quorum.voters & a->self_bit) == 0);
    if (abd_stage_is_logged_as_accepted(op->stage)) {
        abd_stage_log_applied(a, &op->name, (struct tag){0}, (struct bytes){0});
    }
    answer_client(a, op, status, out);
    abd_round_cancel(&op->round, out);
    abd_op_give(a, op);
}

/* STG-13: an inquiry may be told "done" from now on. */
static void note_durable(struct abd *a, const struct write_name *name)
{
    struct abd_note *n = notes_find(&a->once.notes, name, abd_commit_key(a));

    if (n != NULL) {
        n->is_durable = true;
    }
}

/* ---- spreading ---- */

/* Without memory for all keys the stage keeps its holds, and the next retry goes on. */
static void apply(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_stage *s = op->stage;
    struct bytes rest = abd_stage_unapplied(op);

    CHECK(s->state == STAGE_APPLYING);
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
    note_durable(a, &op->name);
    answer_client(a, op, OK, out);
}

static void ask_to_apply(struct abd *a, struct abd_op *op, uint8_t members, struct abd_out *out)
{
    const struct abd_stage *s = op->stage;

    /* The members store it without any check. */
    CHECK(abd_stage_is_decided(s));
    for (struct abd_call *c = abd_round_call(a, &op->round, members, out);
         c != out->calls + out->calls_n; c++) {
        c->ask = (struct peer_ask){.kind = PEER_SPREAD,
                                   .gc = op->gc,
                                   .decides = s->state == STAGE_APPLIED,
                                   .tag = s->tag,
                                   .value = abd_value(op)};
        if ((s->partner & abd_bit(c->peer)) != 0) {
            c->ask.value.n = COMMIT_NAME_LEN;
        } else if (s->role == STAGE_HOME && (s->needs_results & abd_bit(c->peer)) == 0) {
            c->ask.value = s->request;
        }
    }
}

/* STG-8: the stage stays open until a majority has applied the commit. */
static void spread(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_stage *s = op->stage;

    if (s->state == STAGE_DECIDED && abd_stage_is_durable(a, s)) {
        abd_stage_enter(s, STAGE_APPLYING);
    }
    if (s->state == STAGE_APPLYING && op->round.alarm != ABD_ALARM_RETRY) {
        apply(a, op, out);
    }
    if (!abd_vote_is_held(&op->vote, a->quorum)) {
        ask_to_apply(a, op, a->all & (uint8_t)~op->vote.holders, out);
        if (!abd_has_plant(a, ABD_PLANT_STAGE_ENDS_UNSPREAD)) {
            return;
        }
    }
    if (s->state == STAGE_APPLIED && op->round.outstanding == 0) {
        drop(a, op, OK, out);
    } else if (s->state == STAGE_APPLIED) {
        abd_stage_close(a, s);
        abd_op_linger(a, op);
    }
}

static void begin_spreading(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    abd_op_enter(a, op, ABD_PHASE_SPREAD, out);
    op->round.began_ns = ABD_NEVER; /* Nobody waits for these answers. */
    op->vote.holders = 0;
}

/* This replica has learnt that the commit has happened, under this tag. */
static void decide(struct abd *a, struct abd_op *op, struct tag tag, struct abd_out *out)
{
    op->stage->tag = tag;
    begin_spreading(a, op, out);
    abd_stage_enter(op->stage, STAGE_DECIDED);
}

static void on_spread_answer(struct abd *a, struct abd_op *op, uint8_t bit,
                             const struct peer_answer *m, struct abd_out *out)
{
    struct abd_stage *s = op->stage;

    if (m != NULL && m->kind == PEER_APPLIED) {
        op->vote.holders |= bit;
    } else if (m != NULL && m->kind == PEER_REFUSED && m->err == ERR_MISMATCH &&
               (s->needs_results & bit) == 0) {
        s->needs_results |= bit;
        ask_to_apply(a, op, bit, out);
    } else if (!abd_round_is_tail(&op->round)) {
        abd_round_no_vote(a, &op->round, bit);
    }
    if (!abd_round_is_tail(&op->round)) {
        spread(a, op, out);
    } else if (op->round.outstanding == 0) {
        abd_op_give(a, op);
    }
}

/* ---- the verdict (STG-7) ---- */

RESULT abd_stage_accept(struct abd *a, const struct write_name *name, struct tag tag)
{
    const struct write_plan done = {.kind = PLAN_DONE, .tag = tag};
    const enum err err = abd_plan_accept(a, name, abd_commit_key(a), &done, (struct bytes){0});

    return err == ERR_REPLAY && abd_has_plant(a, ABD_PLANT_STAGE_IGNORES_PROMISE) ? OK : err;
}

static void conclude(struct abd *a, struct abd_op *op, struct tag tag, struct abd_out *out)
{
    CHECK(op->stage->state == STAGE_UNDECIDED);
    if (tag_is_zero(tag)) {
        /* The client's inquiry gets the verdict too, and then does not use the lane again. */
        drop(a, op, ERR_INDETERMINATE, out);
        return;
    }
    op->stage->partner = 0;
    decide(a, op, tag, out);
    abd_stage_enter_log(op->stage, STAGE_LOG_NONE); /* It is recorded again, as decided (STG-14). */
    abd_stage_log_accepted(a, op->stage);
    spread(a, op, out);
}

/* STG-8: the verdict is forgotten, so the stage fetches one key after another from any peer. */
static void fetch_next(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct reader r = {.rest = abd_stage_unapplied(op)};
    struct commit_item m;

    if (!commit_item_next(&r, &m) || abd_has_plant(a, ABD_PLANT_STAGE_FORGETS)) {
        drop(a, op, ERR_INDETERMINATE, out);
        return;
    }
    answer_client(a, op, ERR_INDETERMINATE, out);
    abd_op_enter(a, op, ABD_PHASE_STAGED, out);
    op->round.began_ns = ABD_NEVER;
    abd_stage_enter(op->stage, STAGE_FETCHING);
    for (struct abd_call *c = abd_round_call(a, &op->round, a->quorum.voters, out);
         c != out->calls + out->calls_n; c++) {
        c->ask = (struct peer_ask){.kind = PEER_FETCH, .gc = op->gc, .key = m.key};
    }
    abd_round_set_alarm(a, &op->round, ABD_ALARM_PAUSE, POLL_NS_MAX + 2 * a->pace.round_trip_ns);
}

void abd_on_fetch(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    abd_on_read(a, in, HOLDS_BYPASSED, out);
}

static void on_fetched(struct abd *a, struct abd_op *op, const struct peer_answer *m,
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
        op->stage->applied_len = abd_stage_results(op).n - r.rest.n;
        abd_need_flush(a, item.key);
        fetch_next(a, op, out);
    }
}

/* A settlement (ONCE-10) finds the verdict and leaves it in the note. */
static void seek_verdict(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_stage *s = op->stage;
    const uint64_t pause_ns = lesser(POLL_NS_MIN + (a->now_ns - s->staged_ns) / 8, POLL_NS_MAX);
    struct abd_note *n = NULL;
    enum err err;

    CHECK(s->state == STAGE_UNDECIDED || s->state == STAGE_FETCHING);
    if (abd_has_plant(a, ABD_PLANT_STAGE_GIVES_UP)) {
        drop(a, op, ERR_INDETERMINATE, out);
        return;
    }
    if (s->state == STAGE_FETCHING || op->name.end_ms <= a->once.clock.ended) {
        fetch_next(a, op, out);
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
    if (a->now_ns >= op->expires_at_ns) {
        answer_client(a, op, ERR_INDETERMINATE, out);
    }
    abd_round_set_alarm(a, &op->round, ABD_ALARM_PAUSE, pause_ns);
}

/* ---- the home ---- */

static bool may_stage(const struct abd *a, bool writes)
{
    return abd_level_has_stages(a) && a->quorum.need == 2 &&
           (a->quorum.voters & a->self_bit) != 0 &&
           (!writes || a->now_ns >= a->once.stages.allowed_ns);
}

/* Evaluates the items into the operation, and holds their keys. The home holds those too that it
 * only reads, because they must not change before the partner has checked them. */
static RESULT stage(struct abd *a, struct abd_op *op, struct bytes items, enum stage_role role,
                    struct abd_out *out)
{
    struct writer results, request;
    struct stage_size size;
    struct abd_stage *s;

    TRY(abd_stage_measure(a, items, role, &size));
    if ((size.writes_n != 0) != is_named(&op->name) || abd_stage_find(a, &op->name) != NULL) {
        return ERR_USAGE;
    }
    if (!may_stage(a, size.writes_n != 0)) {
        return abd_stage_decline(&a->counters.declined_paused);
    }
    TRY(abd_stage_admit(a, op, &size));
    TRY(abd_stage_open(a, op, &size, role == STAGE_HOME ? COMMIT_NAME_LEN + items.n : 0, out));
    s = op->stage;
    s->role = role;
    results = (struct writer){.to = {op->value, op->value_cap}};
    request = (struct writer){.to = {(uint8_t *)(uintptr_t)s->request.p, s->request.n}};
    commit_name_put(&results, &op->name);
    commit_name_put(&request, &op->name);
    TRY(abd_stage_evaluate(a, items, role, &results, s->role == STAGE_HOME ? &request : NULL));
    op->vote.value_len = (uint32_t)results.len;
    if (size.writes_n == 0) {
        abd_stage_enter(s, STAGE_READ_ONLY);
        return OK;
    }
    TRY(abd_stage_check_space(a, STAGE_RECORDS_MAX * results.len, false));
    if (s->role == STAGE_HOME && !abd_has_plant(a, ABD_PLANT_STAGE_READS_UNHELD)) {
        return abd_stage_hold(a, s, (struct bytes){s->request.p + COMMIT_NAME_LEN, items.n});
    }
    return abd_stage_hold(a, s, abd_stage_results(op));
}

RESULT abd_stage_start(struct abd *a, struct abd_op *op, const struct client_request *r,
                       struct abd_out *out)
{
    struct abd_note *n = a->once.blank_note;
    struct tag above = {0};
    uint8_t partner = 0;
    enum err err;

    /* A repetition gets here if nothing was accepted, or an inquiry has come first. */
    if (is_named(&op->name) && n == NULL) {
        return COMMIT_ABORTED;
    }
    if (may_stage(a, false) && !abd_partner(a, &partner)) {
        return ERR_UNAVAILABLE;
    }
    err = stage(a, op, r->value, STAGE_HOME, out);
    err = err == OK ? abd_next_tag(a, abd_commit_key(a), &above) : err;
    if (err != OK) {
        return abd_stage_refusal(a, err);
    }
    /* STG-1: the home and its partner are a majority. */
    CHECK(a->quorum.need == 2 && partner != a->config.self);
    op->stage->client = STAGE_CLIENT_WAITING;
    op->stage->partner = abd_bit(partner);
    op->stage->other = partner;
    op->vote.tag = above;
    abd_round_ask_one(a, &op->round, partner, out)->ask = (struct peer_ask){
        .kind = PEER_STAGE, .gc = op->gc, .tag = above, .value = op->stage->request};
    abd_stage_await_other_replica(a, op);
    if (n != NULL) {
        n->is_tended = false;
        abd_op_remove_deadline(a, op);
    }
    return OK;
}

/* STG-11: a commit that only reads has held nothing, so the home checks its keys once more. */
static RESULT check_again(struct abd *a, const struct abd_op *op)
{
    const struct bytes request = op->stage->request;

    if (abd_has_plant(a, ABD_PLANT_STAGE_READS_UNHELD)) {
        return OK;
    }
    return abd_stage_evaluate(
        a, (struct bytes){request.p + COMMIT_NAME_LEN, request.n - COMMIT_NAME_LEN}, STAGE_PARTNER,
        &(struct writer){0}, NULL);
}

bool abd_stage_tag_is_valid(struct abd *a, const struct abd_op *op, struct tag tag)
{
    return tag.ts > op->vote.tag.ts && abd_tag_plausible(a, abd_commit_key(a), tag);
}

static void on_stage_answer(struct abd *a, struct abd_op *op, const struct peer_answer *m,
                            struct abd_out *out)
{
    const bool is_yes = m != NULL && m->kind == PEER_TAG && abd_stage_tag_is_valid(a, op, m->tag);

    CHECK(op->stage->role == STAGE_HOME);
    if (m != NULL && m->kind == PEER_REFUSED) {
        drop(a, op, abd_stage_refusal(a, m->err), out); /* The question was asked once (RPC-1). */
    } else if (!is_named(&op->name)) {
        const enum err err = is_yes ? check_again(a, op) : ERR_BUSY;

        drop(a, op, err == OK ? OK : abd_stage_refusal(a, err), out);
    } else if (is_yes && abd_stage_accept(a, &op->name, m->tag) == OK) {
        a->counters.commits_staged++;
        a->counters.txn_commits += op->stage->holds_n > 1;
        a->counters.commits_in_one_tag += op->stage->holds_n > 1 && !op->stage->has_several_tags;
        a->counters.commits_across_tags += op->stage->has_several_tags;
        decide(a, op, m->tag, out);
        abd_stage_enter(op->stage, STAGE_APPLYING);
        spread(a, op, out);
    } else {
        op->stage->tag = is_yes ? m->tag : op->stage->tag;
        seek_verdict(a, op, out);
    }
}

/* ---- the other members ---- */

static RESULT stage_as_partner(struct abd *a, struct abd_op *op, const struct peer_ask *ask,
                               struct tag *ret_tag, struct abd_out *out)
{
    struct reader r = {.rest = ask->value};

    op->kind = ABD_OP_GET;
    op->phase = ABD_PHASE_STAGED;
    op->name = commit_name_get(&r);
    if (r.failed || !abd_tag_plausible(a, abd_commit_key(a), ask->tag)) {
        return ERR_MALFORMED;
    }
    TRY(stage(a, op, r.rest, STAGE_PARTNER, out));
    *ret_tag = ask->tag;
    TRY(abd_next_tag(a, abd_commit_key(a), ret_tag));
    return is_named(&op->name) ? abd_stage_accept(a, &op->name, *ret_tag) : OK;
}

void abd_on_stage(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct abd_op *op = NULL;
    struct tag tag = {0};
    enum err err = abd_op_take(a, abd_commit_key(a), ABD_NEVER, out, &op);

    if (err != OK) {
        abd_refuse(out, err);
        return;
    }
    err = stage_as_partner(a, op, in->ask, &tag, out);
    out->answer = (struct peer_answer){.kind = err == OK ? PEER_TAG : PEER_REFUSED, .err = err};
    out->answer.tag = tag;
    if (err != OK || !is_named(&op->name)) {
        abd_op_give(a, op);
        return;
    }
    op->stage->tag = tag;
    abd_op_remove_deadline(a, op);
    abd_stage_log_accepted(a, op->stage);
    if (a->disk != NULL && !abd_stage_is_plain(a, abd_stage_results(op))) {
        a->disk->hint(a->disk_ctx, in->peer, tag, &op->name);
    }
    op->stage->other = in->peer;
    abd_stage_await_other_replica(a, op);
}

static RESULT apply_unstaged(struct abd *a, const struct write_name *name, struct tag tag,
                             struct bytes items, struct abd_out *out)
{
    struct stage_size size;
    struct writer w = {0};
    enum err err;

    TRY(abd_stage_measure(a, items, STAGE_OTHER, &size));
    TRY(abd_stage_check_space(a, size.result_bytes, size.deletes_n == size.writes_n));
    w.to = (struct mbytes){abd_alloc(a, size.result_bytes, out), size.result_bytes};
    err = w.to.p == NULL ? ERR_ENCLAVE_MEMORY : abd_stage_evaluate(a, items, STAGE_OTHER, &w, NULL);
    if (err == OK) {
        const size_t n = abd_stage_apply(a, (struct bytes){w.to.p, w.len}, tag, 0, out);

        abd_stage_log_applied(a, &(struct write_name){0}, tag, (struct bytes){w.to.p, n});
        err = n == w.len ? OK : ERR_HOST_MEMORY;
    }
    if (err == OK) {
        note_durable(a, name);
    }
    heap_free(a->heap, w.to.p, w.to.n);
    return err;
}

/* Another voter has the decided commit on disk, so this replica may apply its stage (STG-13). */
static RESULT apply_staged(struct abd *a, struct abd_stage *s, const struct abd_in *in,
                           struct abd_out *out)
{
    const bool is_confirmation = in->ask->decides && in->ask->value.n == COMMIT_NAME_LEN;
    bool is_vote = true;

    abd_stage_check(s);
    if (!abd_stage_is_decided(s)) {
        s->partner = 0;
        decide(a, s->op, in->ask->tag, out);
    }
    if (s->state == STAGE_DECIDED) {
        abd_stage_enter(s, STAGE_APPLYING);
    }
    s->op->vote.holders |= in->ask->decides ? abd_bit(in->peer) : 0;
    if (abd_stage_is_logged_as_accepted(s)) {
        abd_stage_enter_log(s, is_confirmation ? STAGE_LOG_CONFIRMED : STAGE_LOG_ACCEPTED);
        /* STG-18: without a flush this is no vote. The home asks again if it needs one. */
        is_vote = !is_confirmation || abd_stage_is_plain(a, abd_stage_results(s->op));
    }
    if (s->state == STAGE_APPLYING) {
        apply(a, s->op, out);
    }
    is_vote = is_vote && s->state == STAGE_APPLIED;
    spread(a, s->op, out); /* This may free the stage. */
    return is_vote ? OK : ERR_BUSY;
}

void abd_on_spread(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct reader r = {.rest = in->ask->value};
    const struct write_name name = commit_name_get(&r);
    struct abd_stage *s = abd_stage_find(a, &name);
    const bool is_plain = abd_stage_is_plain(a, s != NULL ? abd_stage_results(s->op) : r.rest);
    enum err err = OK;

    if (r.failed || tag_is_zero(in->ask->tag) ||
        !abd_tag_plausible(a, abd_commit_key(a), in->ask->tag)) {
        err = ERR_MALFORMED;
    } else if (s != NULL) {
        err = apply_staged(a, s, in, out);
    } else if (r.rest.n != 0) { /* A partner without its stage knows a majority to have applied. */
        err = apply_unstaged(a, &name, in->ask->tag, r.rest, out);
    }
    if (err == OK && !is_plain && !abd_has_plant(a, ABD_PLANT_STAGE_VOTES_UNFLUSHED)) {
        abd_need_flush(a, commit_key());
    }
    out->answer = (struct peer_answer){.kind = err == OK ? PEER_APPLIED : PEER_REFUSED, .err = err};
}

/* ---- events ---- */

void abd_stage_on_answer(struct abd *a, struct abd_op *op, uint8_t bit, const struct peer_answer *m,
                         struct abd_out *out)
{
    abd_stage_check(op->stage);
    if (abd_stage_is_decided(op->stage)) {
        on_spread_answer(a, op, bit, m, out);
    } else if (op->stage->state == STAGE_FETCHING) {
        on_fetched(a, op, m, out);
    } else {
        on_stage_answer(a, op, m, out);
    }
}

void abd_stage_pursue(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    abd_stage_check(op->stage);
    if (abd_stage_is_decided(op->stage)) {
        ask_to_apply(a, op, a->all & (uint8_t)~op->vote.holders, out);
    }
}

void abd_stage_nudge(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    abd_stage_check(op->stage);
    if (abd_stage_is_decided(op->stage)) {
        abd_round_on_alarm(a, &op->round, 0);
        spread(a, op, out);
        return;
    }
    if (op->round.alarm == ABD_ALARM_STUCK && abd_stage_is_late_for_disks(a, op)) {
        abd_stage_await_other_replica(a, op);
        return;
    }
    if (op->round.alarm == ABD_ALARM_STUCK) {
        op->stage->timed_out_ns = a->now_ns;
    }
    if (op->round.alarm == ABD_ALARM_STUCK && op->stage->role == STAGE_HOME) {
        abd_pace_late(a, &op->round, 0);
        abd_pace_note_stall(a, &op->round);
    }
    if (is_named(&op->name)) {
        seek_verdict(a, op, out);
    } else {
        drop(a, op, COMMIT_DECLINED, out);
    }
}

/* STG-10. A member without a vote counts for nothing until it has copied from a majority. */
void abd_stage_restart(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct abd_stage *s = op->stage;

    abd_stage_check(s);
    s->voters_n = s->voters_n == abd_set_n(a->quorum.voters) ? s->voters_n : 0;
    if (a->once.stages.are_paused && is_named(&op->name)) {
        abd_stage_keep_for_return(a, s);
        drop(a, op, ERR_INDETERMINATE, out);
    } else if (!is_named(&op->name) || (a->quorum.voters & a->self_bit) == 0) {
        drop(a, op, is_named(&op->name) ? ERR_INDETERMINATE : ERR_EPOCH, out);
    } else if (!abd_stage_is_decided(s)) {
        seek_verdict(a, op, out);
    } else {
        s->partner = s->needs_results = 0;
        begin_spreading(a, op, out);
        op->vote.holders = s->state == STAGE_APPLIED ? a->self_bit : 0;
        spread(a, op, out);
    }
}
