// SPDX-License-Identifier: Apache-2.0
/* The beginning of a staged commit: the checks at its home and at its partner (STG-1 to STG-4). */
#include "trusted/abd/stage/abd_span.h"

enum { WAIT_MS_MAX = 1000 }; /* STG-5 */

bool abd_may_stage(const struct abd *a, bool writes)
{
    return abd_level_has_stages(a) && a->quorum.need == 2 &&
           (a->quorum.voters & a->self_bit) != 0 &&
           (!writes || a->now_ns >= a->once.stages.allowed_ns);
}

RESULT abd_stage_check_name(struct abd *a, const struct abd_op *op, uint32_t writes_n)
{
    if ((writes_n != 0) != is_named(&op->name) || abd_stage_find(a, &op->name) != NULL) {
        return ERR_USAGE;
    }
    /* STG-32: the client may have made the commit before it learnt of a split. */
    if (!abd_may_stage(a, writes_n != 0) || !bytes_equal(abd_key(op), abd_commit_key(a))) {
        return abd_stage_decline(&a->counters.declined_paused);
    }
    return OK;
}

RESULT abd_stage_accept(struct abd *a, const struct write_name *name, struct tag tag)
{
    const struct write_plan done = {.kind = PLAN_DONE, .tag = tag};
    const enum err err = abd_plan_accept(a, name, abd_commit_key(a), &done, (struct bytes){0});

    return err == ERR_REPLAY && abd_has_plant(a, ABD_PLANT_STAGE_IGNORES_PROMISE) ? OK : err;
}

bool abd_stage_tag_is_valid(struct abd *a, const struct abd_op *op, struct tag tag)
{
    return tag.ts > op->vote.tag.ts && abd_tag_plausible(a, abd_commit_key(a), tag);
}

/* Evaluates items of this shard into the operation, and holds their keys. The home holds those too
 * that it only reads, because they must not change before the partner has checked them. */
static RESULT stage_here(struct abd *a, struct abd_op *op, struct bytes items, enum stage_role role,
                         struct abd_out *out)
{
    struct writer results, request;
    struct stage_size size;
    struct abd_stage *s;

    TRY(abd_stage_measure(a, items, role, &size));
    TRY(abd_stage_check_name(a, op, size.writes_n));
    TRY(abd_stage_admit(a, &size));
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
    if (s->role == STAGE_HOME) {
        return abd_stage_hold(a, s, (struct bytes){s->request.p + COMMIT_NAME_LEN, items.n});
    }
    return abd_stage_hold(a, s, abd_stage_results(op));
}

/* ---- the home ---- */

/* `note` is that of the commit's name, or NULL if it only reads. */
static RESULT ask_partner(struct abd *a, struct abd_op *op, uint8_t partner, struct abd_note *note,
                          struct abd_out *out)
{
    struct abd_stage *s = op->stage;
    struct tag above = {0};
    struct peer_ask *ask;

    TRY(abd_next_tag(a, abd_commit_key(a), &above));
    /* STG-1: the home and its partner are a majority. */
    CHECK(a->quorum.need == 2 && partner != a->config.self);
    s->client = STAGE_CLIENT_WAITING;
    s->partner = abd_bit(partner);
    s->other = partner;
    op->vote.tag = above;
    ask = &abd_round_ask_one(a, &op->round, partner, out)->ask;
    *ask = (struct peer_ask){.kind = PEER_STAGE, .gc = op->gc, .tag = above, .value = s->request};
    if (s->span != NULL) {
        ask->kind = PEER_STAGE_SHARDS;
        ask->key = (struct bytes){s->span->stamps.p, s->span->stamps.n};
    }
    abd_stage_await_other_replica(a, op);
    if (note != NULL) {
        note->is_tended = false;
        abd_op_remove_deadline(a, op);
    }
    return OK;
}

RESULT abd_stage_start(struct abd *a, struct abd_op *op, const struct client_request *r,
                       struct abd_out *out)
{
    struct abd_note *n = a->once.blank_note;
    struct abd_span *span = NULL;
    uint8_t partner = 0;
    enum err err = OK;

    /* A repetition gets here if nothing was accepted, or an inquiry has come first. */
    if (is_named(&op->name) && n == NULL) {
        return COMMIT_ABORTED;
    }
    if (abd_may_stage(a, false) && !abd_partner(a, &partner)) {
        return ERR_UNAVAILABLE;
    }
    if (abd_may_span(a)) {
        err = abd_span_open(a, (struct span_commit){STAGE_HOME, &op->name, r->value, {0}}, out,
                            &span);
    }
    if (span != NULL) {
        span->connection = a->once.stages.connection;
        err = abd_span_stage(a, span, op, (uint32_t)lesser(r->timeout_ms / 2, WAIT_MS_MAX), out);
    } else if (err == OK) {
        err = stage_here(a, op, r->value, STAGE_HOME, out);
        err = err == OK ? ask_partner(a, op, partner, n, out) : err;
    }
    return err == OK ? OK : abd_stage_refusal(a, err);
}

/* An inquiry may have come while the branches were checked. */
void abd_stage_checked_at_home(struct abd *a, struct abd_op *op, enum err status,
                               struct abd_out *out)
{
    const bool is_write = is_named(&op->name);
    struct abd_note *n = is_write ? notes_find(&a->once.notes, &op->name, abd_key(op)) : NULL;
    uint8_t partner = 0;

    if (status != OK) {
        status = abd_stage_refusal(a, status);
    } else if (is_write && (n == NULL || n->name.claim != 0 || n->plan.kind != PLAN_NONE)) {
        status = ERR_INDETERMINATE;
    } else if (!abd_partner(a, &partner)) {
        status = ERR_UNAVAILABLE;
    } else {
        status = ask_partner(a, op, partner, n, out);
        status = status == OK ? OK : abd_stage_refusal(a, status);
    }
    if (status != OK) {
        abd_finish(a, op, status, out);
    }
}

/* ---- the partner ---- */

void abd_stage_checked_at_partner(struct abd *a, struct abd_op *op, uint8_t home, struct tag above,
                                  enum err status, struct abd_out *out)
{
    struct abd_stage *s = op->stage;
    struct tag tag = above;

    status = status == OK ? abd_next_tag(a, abd_commit_key(a), &tag) : status;
    if (status == OK && is_named(&op->name)) {
        status = abd_stage_accept(a, &op->name, tag);
    }
    out->answer = (struct peer_answer){
        .kind = status == OK ? PEER_TAG : PEER_REFUSED, .err = status, .tag = tag};
    if (status != OK || !is_named(&op->name)) {
        abd_op_give(a, op);
        return;
    }
    s->tag = tag;
    s->other = home;
    abd_op_remove_deadline(a, op);
    if (s->span != NULL) {
        abd_span_set_tag(s->span, tag);
        abd_span_record_unless_plain(a, s->span, RECORD_ACCEPTED);
    } else {
        abd_stage_log_accepted(a, s);
    }
    if (a->disk != NULL && !abd_stage_is_plain(a, abd_stage_results(op))) {
        a->disk->hint(a->disk_ctx, home, tag, &op->name);
    }
    abd_stage_await_other_replica(a, op);
}

/* If this leaves the operation with a span, the answer follows its check. */
static RESULT stage_as_partner(struct abd *a, struct abd_op *op, const struct abd_in *in,
                               struct abd_out *out)
{
    const struct peer_ask *ask = in->ask;
    struct reader r = {.rest = ask->value};
    struct abd_span *span = NULL;

    op->kind = ABD_OP_GET;
    op->phase = ABD_PHASE_STAGED;
    op->name = commit_name_get(&r);
    if (r.failed || !abd_tag_plausible(a, abd_commit_key(a), ask->tag)) {
        return ERR_MALFORMED;
    }
    if (ask->kind == PEER_STAGE_SHARDS) {
        TRY(abd_may_span(a) ? OK : ERR_MALFORMED);
        TRY(abd_span_open(a, (struct span_commit){STAGE_PARTNER, &op->name, r.rest, ask->key}, out,
                          &span));
    }
    if (span == NULL) {
        return stage_here(a, op, r.rest, STAGE_PARTNER, out);
    }
    op->vote.tag = ask->tag;
    span->peer = in->peer;
    TRY(abd_span_stage(a, span, op, WAIT_MS_MAX, out));
    abd_op_remove_deadline(a, op);
    span->asker = *in->asker;
    span->has_asker = true;
    out->have_answer = false;
    return OK;
}

void abd_on_stage(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct abd_op *op = NULL;
    enum err err = abd_op_take(a, abd_commit_key(a), ABD_NEVER, out, &op);

    if (err != OK) {
        abd_refuse(out, err);
        return;
    }
    err = stage_as_partner(a, op, in, out);
    if (out->have_answer) {
        abd_stage_checked_at_partner(a, op, in->peer, in->ask->tag, err, out);
    }
}

/* ---- a branch whose verdict is forgotten (STG-44) ---- */

RESULT abd_stage_open_for_fetch(struct abd *a, struct bytes results, uint32_t writes_n,
                                struct abd_out *out, struct abd_op **ret)
{
    /* No client can use an even lane, and no end of another name waits for this one. */
    static const struct write_name name = {.lane = 2, .end_ms = UINT64_MAX};
    const struct stage_size size = {.keys_n = writes_n,
                                    .result_bytes = COMMIT_NAME_LEN + results.n};
    struct abd_op *op = NULL;
    struct writer w;
    enum err err;

    TRY(abd_op_take(a, abd_commit_key(a), ABD_NEVER, out, &op));
    op->kind = ABD_OP_GET;
    op->phase = ABD_PHASE_STAGED;
    op->name = name;
    err = abd_stage_open(a, op, &size, 0, out);
    if (err != OK) {
        abd_op_give(a, op);
        return err;
    }
    w = (struct writer){.to = {op->value, op->value_cap}};
    commit_name_put(&w, &name);
    put_bytes(&w, results);
    op->vote.value_len = (uint32_t)w.len;
    op->stage->role = STAGE_PARTNER;
    abd_op_remove_deadline(a, op);
    *ret = op;
    return OK;
}
