// SPDX-License-Identifier: Apache-2.0
/* The beginning of a staged commit: the checks along its path (STG-1 to STG-4, STG-50). */
#include "trusted/abd/stage/abd_chain.h"
#include "trusted/abd/stage/abd_span.h"

enum { WAIT_MS_MAX = 1000 }; /* STG-5 */

bool abd_may_stage(const struct abd *a, bool writes)
{
    return abd_level_has_stages(a) && abd_has_paths(a) && (a->quorum.voters & a->self_bit) != 0 &&
           (!writes || a->now_ns >= a->once.stages.allowed_ns);
}

enum err abd_stage_check_name(struct abd *a, const struct abd_op *op, uint32_t writes_n)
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

enum err abd_stage_accept(struct abd *a, const struct write_name *name, struct tag tag)
{
    const struct write_plan done = {.kind = PLAN_DONE, .tag = tag};
    const enum err err = abd_plan_accept(a, name, abd_commit_key(a), &done, (struct bytes){0});

    return err == ERR_REPLAY && abd_has_plant(a, ABD_PLANT_STAGE_IGNORES_PROMISE) ? OK : err;
}

bool abd_stage_tag_is_valid(struct abd *a, const struct abd_op *op, struct tag tag)
{
    return tag.ts > op->vote.tag.ts && abd_tag_plausible(a, abd_commit_key(a), tag);
}

/* All but the last replica also hold the keys that are only read, because those must not change
 * before the last one has checked them. */
enum err abd_stage_here(struct abd *a, struct abd_op *op, struct bytes items, enum stage_role role,
                        struct abd_out *out)
{
    const struct bytes ancestors = commit_ancestors_take(&items);
    const size_t head_len = COMMIT_NAME_LEN + ancestors.n;
    struct writer results, request;
    struct stage_size size;
    struct abd_stage *s;

    TRY(abd_stage_measure(a, items, role, &size));
    size.result_bytes += ancestors.n;
    TRY(abd_stage_check_size(a, &size));
    if (role != STAGE_HELPER) {
        TRY(abd_stage_check_name(a, op, size.writes_n));
        TRY(abd_stage_admit(a, &size));
    }
    TRY(abd_stage_open(a, op, &size, stage_role_asks(role) ? head_len + items.n : 0, out));
    s = op->stage;
    s->role = role;
    TRY(abd_stage_check_heap(a, s));
    if (role != STAGE_HELPER) {
        TRY(abd_chain_join(a, s, ancestors));
    }
    results = (struct writer){.to = {op->value, op->value_cap}};
    request = (struct writer){.to = {(uint8_t *)(uintptr_t)s->request.p, s->request.n}};
    commit_name_put(&results, &op->name);
    commit_name_put(&request, &op->name);
    put_bytes(&results, ancestors);
    put_bytes(&request, ancestors);
    TRY(abd_stage_evaluate(a, items, role, s->is_link ? s->chain : 0, &results,
                           stage_role_asks(role) ? &request : NULL));
    op->vote.value_len = (uint32_t)results.len;
    if (size.writes_n == 0) {
        abd_stage_enter(s, STAGE_READ_ONLY);
        return OK;
    }
    TRY(abd_stage_check_space(a, STAGE_RECORDS_MAX * results.len,
                              role == STAGE_HELPER && size.deletes_n == size.writes_n));
    if (stage_role_asks(role)) {
        return abd_stage_hold(a, s, (struct bytes){s->request.p + head_len, items.n});
    }
    return abd_stage_hold(a, s, abd_stage_results(op));
}

/* Sends the commit to the next replica of its path. Its tag is to be above op->vote.tag, and above
 * all that this replica has seen. */
static enum err ask_next(struct abd *a, struct abd_op *op, uint8_t next, struct abd_out *out)
{
    struct abd_stage *s = op->stage;
    struct tag above = op->vote.tag;
    struct peer_ask *ask;

    TRY(abd_next_tag(a, abd_commit_key(a), &above));
    /* STG-60: only the path of its parent can stage a link. */
    if (s->parent != NULL && s->parent->epoch == a->config.epoch) {
        next = s->parent->other;
        TRY((s->route.path & abd_bit(next)) == 0 ? OK : ERR_MISMATCH);
    }
    /* STG-50: the path ends when it is a majority, and passes no replica twice. */
    CHECK(stage_role_asks(s->role) && s->route.hops_left != 0 &&
          abd_set_n(s->route.path) + 1 + s->route.hops_left == a->quorum.need);
    CHECK(((s->route.path | a->self_bit) & abd_bit(next)) == 0);
    s->client = STAGE_CLIENT_WAITING;
    s->other = next;
    op->vote.tag = above;
    ask = &abd_round_ask_one(a, &op->round, next, out)->ask;
    if (s->route.hops_left > 1) {
        op->round.first = 0; /* The time until the answer says little about that one peer. */
    }
    *ask = (struct peer_ask){.kind = PEER_STAGE, .gc = op->gc, .tag = above, .value = s->request};
    if (s->span != NULL) {
        ask->kind = PEER_STAGE_SHARDS;
        ask->key = (struct bytes){s->span->stamps.p, s->span->stamps.n};
    }
    if (s->role == STAGE_MIDDLE) {
        ask->kind = PEER_STAGE_ON;
        ask->home = s->route.home;
        ask->path = s->route.path | a->self_bit;
    }
    abd_stage_await_other_replica(a, op);
    return OK;
}

/* ---- the home ---- */

static struct stage_route route_from_home(const struct abd *a)
{
    return (struct stage_route){.home = a->config.self, .hops_left = abd_hops_left(a, 0)};
}

/* `note` is that of the commit's name, or NULL if it only reads. */
static enum err ask_partner(struct abd *a, struct abd_op *op, uint8_t partner,
                            struct abd_note *note, struct abd_out *out)
{
    op->stage->route = route_from_home(a);
    TRY(ask_next(a, op, partner, out));
    if (note != NULL) {
        note->is_tended = false;
        abd_op_remove_deadline(a, op);
    }
    return OK;
}

enum err abd_stage_start(struct abd *a, struct abd_op *op, const struct client_request *r,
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
    if (abd_may_stage(a, false) && !abd_next_hop(a, 0, &partner)) {
        return ERR_UNAVAILABLE;
    }
    if (abd_may_span(a)) {
        err = abd_span_open(a, (struct span_commit){STAGE_HOME, &op->name, r->value, {0}}, out,
                            &span);
    }
    if (span != NULL) {
        span->route = route_from_home(a);
        span->connection = a->once.stages.connection;
        err = abd_span_stage(a, span, op, (uint32_t)lesser(r->timeout_ms / 2, WAIT_MS_MAX), out);
    } else if (err == OK) {
        err = abd_stage_here(a, op, r->value, STAGE_HOME, out);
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
    } else if (!abd_next_hop(a, 0, &partner)) {
        status = ERR_UNAVAILABLE;
    } else {
        status = ask_partner(a, op, partner, n, out);
        status = status == OK ? OK : abd_stage_refusal(a, status);
    }
    if (status != OK) {
        abd_finish(a, op, status, out);
    }
}

/* ---- the middle and the partner ---- */

void abd_stage_record_acceptance(struct abd *a, struct abd_stage *s, struct tag tag)
{
    CHECK(s->role == STAGE_MIDDLE || s->role == STAGE_PARTNER);
    CHECK(s->state == STAGE_UNDECIDED && tag_is_zero(s->tag));
    s->tag = tag;
    if (s->role == STAGE_MIDDLE && abd_has_plant(a, ABD_PLANT_PATH_MIDDLE_UNLOGGED)) {
        return;
    }
    if (s->span != NULL) {
        abd_span_set_tag(s->span, tag);
        abd_span_record_unless_plain(a, s->span, RECORD_ACCEPTED);
    } else {
        abd_stage_log_accepted(a, s);
    }
    if (a->disk != NULL && !abd_stage_is_plain(a, abd_stage_results(s->op))) {
        a->disk->hint(a->disk_ctx, s->route.sender, tag, &s->op->name);
    }
}

/* The whole path has checked the commit. */
static enum err accept_as_partner(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    struct tag tag = op->vote.tag;

    TRY(abd_next_tag(a, abd_commit_key(a), &tag));
    TRY(is_named(&op->name) ? abd_stage_accept(a, &op->name, tag) : OK);
    out->answer = (struct peer_answer){.kind = PEER_TAG, .tag = tag};
    if (!is_named(&op->name)) {
        abd_op_give(a, op);
        return OK;
    }
    op->stage->other = op->stage->route.sender;
    abd_stage_record_acceptance(a, op->stage, tag);
    abd_stage_await_other_replica(a, op);
    return OK;
}

/* STG-52: a replica that could not accept the commit any more may be ready for the end of its name,
 * and must not let it be accepted elsewhere. */
static enum err pass_on(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    const struct write_plan done = {.kind = PLAN_DONE};
    struct abd_note *n = NULL;
    uint8_t next = 0;

    if (is_named(&op->name) && !abd_has_plant(a, ABD_PLANT_PATH_PASSES_LATE)) {
        TRY(abd_plan_check(a, &op->name, abd_commit_key(a), &done, &n));
    }
    if (!abd_next_hop(a, op->stage->route.path, &next)) {
        return abd_stage_decline(&a->counters.declined_other);
    }
    TRY(ask_next(a, op, next, out));
    out->have_answer = false;
    return OK;
}

void abd_stage_checked_on_path(struct abd *a, struct abd_op *op, enum err status,
                               struct abd_out *out)
{
    if (status == OK && op->stage->role == STAGE_MIDDLE) {
        status = pass_on(a, op, out);
    } else if (status == OK) {
        status = accept_as_partner(a, op, out);
    }
    if (status != OK) {
        abd_refuse(out, status);
        abd_op_give(a, op);
    }
}

struct stage_route abd_stage_route_of(const struct abd *a, uint8_t peer, const struct peer_ask *ask)
{
    struct stage_route route = {.home = peer, .sender = peer, .path = abd_bit(peer)};

    if (ask->kind == PEER_STAGE_ON) {
        route.home = ask->home;
        route.path = ask->path;
    }
    route.hops_left = abd_hops_left(a, route.path);
    return route;
}

/* If this leaves the operation with a span, the answer follows its check. */
static enum err stage_on_path(struct abd *a, struct abd_op *op, const struct abd_in *in,
                              struct abd_out *out)
{
    const struct peer_ask *ask = in->ask;
    const struct stage_route route = abd_stage_route_of(a, in->peer, ask);
    const enum stage_role role = route.hops_left != 0 ? STAGE_MIDDLE : STAGE_PARTNER;
    struct reader r = {.rest = ask->value};
    struct abd_span *span = NULL;

    op->kind = ABD_OP_GET;
    op->phase = ABD_PHASE_STAGED;
    op->name = commit_name_get(&r);
    op->vote.tag = ask->tag;
    abd_op_remove_deadline(a, op);
    if (r.failed || !abd_tag_plausible(a, abd_commit_key(a), ask->tag) ||
        !abd_path_is_valid(a, route.path, in->peer)) {
        return ERR_MALFORMED;
    }
    if (ask->key.n != 0) {
        TRY(abd_may_span(a) ? OK : ERR_MALFORMED);
        TRY(abd_span_open(a, (struct span_commit){role, &op->name, r.rest, ask->key}, out, &span));
    }
    if (span == NULL) {
        TRY(abd_stage_here(a, op, r.rest, role, out));
    } else {
        span->route = route;
        TRY(abd_span_stage(a, span, op, WAIT_MS_MAX, out));
        abd_span_answer_later(span, in, out);
    }
    op->stage->route = route;
    if (role == STAGE_MIDDLE) {
        op->stage->asker = *in->asker;
    }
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
    err = stage_on_path(a, op, in, out);
    if (out->have_answer) {
        abd_stage_checked_on_path(a, op, err, out);
    }
}

/* ---- a branch whose verdict is forgotten (STG-44) ---- */

enum err abd_stage_open_for_fetch(struct abd *a, struct bytes results, uint32_t writes_n,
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
