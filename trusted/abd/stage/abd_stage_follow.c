// SPDX-License-Identifier: Apache-2.0
/* What a member does with a decided commit that another one sends it in a SPREAD. */
#include "trusted/abd/stage/abd_span.h"

static enum err apply_unstaged(struct abd *a, const struct write_name *name, struct tag tag,
                               struct bytes items, struct abd_out *out)
{
    struct stage_size size;
    struct writer w = {0};
    enum err err;

    (void)commit_ancestors_take(&items);
    TRY(abd_stage_measure(a, items, STAGE_OTHER, &size));
    TRY(abd_stage_check_space(a, size.result_bytes, size.deletes_n == size.writes_n));
    w.to = (struct mbytes){abd_alloc(a, size.result_bytes, out), size.result_bytes};
    err = w.to.p == NULL ? ERR_ENCLAVE_MEMORY
                         : abd_stage_evaluate(a, items, STAGE_OTHER, 0, &w, NULL);
    if (err == OK) {
        const size_t n = abd_stage_apply(a, (struct bytes){w.to.p, w.len}, tag, 0, out);

        abd_stage_log_applied(a, &(struct write_name){0}, tag, (struct bytes){w.to.p, n});
        err = n == w.len ? OK : ERR_HOST_MEMORY;
    }
    if (err == OK) {
        abd_stage_note_durable(a, name);
    }
    heap_free(a->heap, w.to.p, w.to.n);
    return err;
}

/* The commit is on the disks of a majority, so the stage may apply it (STG-13). Returns whether the
 * message is the home's confirmation to its path. */
static bool allow_applying(struct abd *a, struct abd_stage *s, const struct abd_in *in,
                           struct abd_out *out)
{
    const bool is_confirmation = in->ask->decides && in->ask->value.n == COMMIT_NAME_LEN;

    if (!abd_stage_is_decided(s)) {
        abd_stage_decide(a, s->op, in->ask->tag, out);
    }
    if (s->state == STAGE_DECIDED) {
        abd_stage_enter(s, STAGE_APPLYING);
    }
    s->op->vote.holders |= in->ask->decides ? abd_bit(in->peer) : 0;
    s->is_passive |= is_confirmation;
    if (in->ask->is_spread ||
        (is_confirmation && abd_has_plant(a, ABD_PLANT_PATH_CLOSES_EARLY))) { /* STG-54 */
        s->op->vote.holders |= a->all & (uint8_t)~a->self_bit;
    }
    return is_confirmation;
}

static enum err apply_staged(struct abd *a, struct abd_stage *s, const struct abd_in *in,
                             struct abd_out *out)
{
    const bool is_confirmation = allow_applying(a, s, in, out);
    bool is_vote = true;

    if (abd_stage_is_logged_as_accepted(s)) {
        abd_stage_enter_log(s, is_confirmation ? STAGE_LOG_CONFIRMED : STAGE_LOG_ACCEPTED);
        /* STG-18: without a flush this is no vote. The home asks again if it needs one. */
        is_vote = !is_confirmation || abd_stage_is_plain(a, abd_stage_results(s->op));
    }
    if (s->state == STAGE_APPLYING) {
        abd_stage_apply_decided(a, s->op, out);
    }
    is_vote = is_vote && s->state == STAGE_APPLIED;
    abd_stage_spread(a, s->op, out); /* This may free the stage. */
    return is_vote ? OK : ERR_BUSY;
}

/* The same for a stage with a span. It answers once its branches have applied the commit. */
static enum err apply_branches(struct abd *a, struct abd_stage *s, const struct abd_in *in,
                               struct abd_out *out)
{
    struct abd_span *span = s->span;
    const bool is_vote = s->state == STAGE_APPLIED;
    const bool is_confirmation = allow_applying(a, s, in, out);

    if (!is_vote && !abd_span_is_running(span)) {
        abd_span_set_tag(span, s->tag);
        if (!is_confirmation) { /* STG-18: the home asks again if it needs this vote. */
            abd_span_record_unless_plain(a, span, RECORD_DECIDED);
        }
        abd_stage_apply_decided(a, s->op, out);
        abd_span_answer_later(span, in, out);
    }
    abd_stage_spread(a, s->op, out); /* This may free the stage. */
    return is_vote ? OK : ERR_BUSY;
}

/* For a commit that this replica has not staged. A span gives the answer later. */
static enum err follow(struct abd *a, const struct abd_in *in, const struct write_name *name,
                       struct bytes items, bool is_plain, struct abd_out *out)
{
    struct abd_span *span = NULL;

    if (in->ask->kind == PEER_SPREAD_SHARDS) {
        TRY(abd_may_span(a) ? OK : ERR_MALFORMED);
        TRY(abd_span_open(a, (struct span_commit){STAGE_OTHER, name, items, in->ask->key}, out,
                          &span));
    }
    if (span == NULL) {
        return apply_unstaged(a, name, in->ask->tag, items, out);
    }
    span->route.sender = in->peer;
    abd_span_answer_later(span, in, out);
    abd_span_follow(a, span, in->ask->tag, a->disk != NULL && !is_plain);
    return OK;
}

/* ---- commits that too few disks have so far (STG-55) ---- */

/* Otherwise the sender has applied the commit, or it is a majority with this replica. */
static bool needs_more_disks(const struct abd *a, const struct abd_in *in)
{
    return !in->ask->decides && a->disk != NULL && abd_has_long_paths(a) &&
           !abd_has_plant(a, ABD_PLANT_PATH_APPLIES_ON_TWO);
}

/* The sender has the decided commit on disk, and this replica will before it answers. */
static void record(struct abd *a, struct abd_op *op, uint8_t sender, struct tag tag,
                   struct abd_out *out)
{
    if (!abd_stage_is_decided(op->stage)) {
        abd_stage_record_decision(a, op, tag, out);
        op->stage->is_passive = true;
    }
    op->stage->recorders |= abd_bit(sender);
    out->answer = (struct peer_answer){.kind = PEER_DECIDED};
    abd_stage_spread(a, op, out);
}

void abd_stage_checked_at_helper(struct abd *a, struct abd_op *op, enum err status,
                                 struct abd_out *out)
{
    if (status == OK) {
        record(a, op, op->stage->other, op->vote.tag, out);
    } else {
        abd_refuse(out, status);
        abd_op_give(a, op);
    }
}

/* A helper's record has to stand for the whole commit, whatever this replica stores. */
static bool are_results(struct bytes items)
{
    struct reader r = {.rest = items};
    struct commit_item m;

    while (commit_item_next(&r, &m)) {
        if ((m.form & COMMIT_IS_RESULT) == 0 || !commit_item_has(&m, COMMIT_WRITES)) {
            return false;
        }
    }
    return true;
}

static enum err stage_as_helper(struct abd *a, struct abd_op *op, const struct abd_in *in,
                                struct bytes items, struct abd_out *out)
{
    struct abd_span *span = NULL;

    if (!is_named(&op->name)) {
        return ERR_MALFORMED;
    }
    if ((a->quorum.voters & a->self_bit) == 0) {
        return ERR_BUSY;
    }
    TRY(are_results(items) ? OK : ERR_MISMATCH);
    if (in->ask->kind == PEER_SPREAD_SHARDS) {
        TRY(abd_may_span(a) ? OK : ERR_MALFORMED);
        TRY(abd_span_open(a, (struct span_commit){STAGE_HELPER, &op->name, items, in->ask->key},
                          out, &span));
    }
    if (span == NULL) {
        TRY(abd_stage_here(a, op, items, STAGE_HELPER, out));
    } else {
        span->route.sender = in->peer;
        TRY(abd_span_stage(a, span, op, 0, out));
        abd_span_answer_later(span, in, out);
    }
    op->stage->other = in->peer;
    return OK;
}

/* A member outside the path gets a stage, which keeps the commit until it may be applied. */
static void help(struct abd *a, const struct abd_in *in, const struct write_name *name,
                 struct bytes items, struct abd_out *out)
{
    struct abd_op *op = NULL;
    enum err err = abd_op_take(a, abd_commit_key(a), ABD_NEVER, out, &op);

    if (err != OK) {
        abd_refuse(out, err);
        return;
    }
    abd_flight_inherit(a, in->ask->gc);
    op->kind = ABD_OP_GET;
    op->phase = ABD_PHASE_STAGED;
    op->name = *name;
    op->vote.tag = in->ask->tag;
    abd_op_remove_deadline(a, op);
    err = stage_as_helper(a, op, in, items, out);
    if (out->have_answer) {
        abd_stage_checked_at_helper(a, op, err, out);
    }
}

/* ---- the question ---- */

void abd_on_spread(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct reader r = {.rest = in->ask->value};
    const struct write_name name = commit_name_get(&r);
    struct abd_stage *s = abd_stage_find(a, &name);
    const bool has_results = s != NULL && s->state != STAGE_CHECKING;
    const bool is_plain = abd_stage_is_plain(a, has_results ? abd_stage_results(s->op) : r.rest);
    enum err err = OK;

    if (r.failed || tag_is_zero(in->ask->tag) ||
        !abd_tag_plausible(a, abd_commit_key(a), in->ask->tag)) {
        err = ERR_MALFORMED;
    } else if (s != NULL && s->span != NULL &&
               (s->state == STAGE_CHECKING || s->state == STAGE_FETCHING)) {
        err = ERR_BUSY;
    } else if (s != NULL && s->state <= STAGE_DECIDED && needs_more_disks(a, in)) {
        record(a, s->op, in->peer, in->ask->tag, out);
        return;
    } else if (s != NULL) {
        abd_stage_check(s);
        err = (s->span != NULL ? apply_branches : apply_staged)(a, s, in, out);
    } else if (r.rest.n != 0 && needs_more_disks(a, in)) {
        help(a, in, &name, r.rest, out);
        return;
    } else if (r.rest.n != 0) { /* A partner without its stage knows a majority to have applied. */
        err = follow(a, in, &name, r.rest, is_plain, out);
    }
    if (err == OK && out->have_answer && !is_plain && !in->ask->is_spread &&
        !abd_has_plant(a, ABD_PLANT_STAGE_VOTES_UNFLUSHED)) {
        abd_need_flush(a, commit_key());
    }
    out->answer = (struct peer_answer){.kind = err == OK ? PEER_APPLIED : PEER_REFUSED, .err = err};
}
