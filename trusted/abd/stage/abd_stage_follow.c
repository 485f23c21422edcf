// SPDX-License-Identifier: Apache-2.0
/* What a member does with a decided commit that another one sends it in a SPREAD. */
#include "trusted/abd/stage/abd_span.h"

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
        abd_stage_note_durable(a, name);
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
        abd_stage_decide(a, s->op, in->ask->tag, out);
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
        abd_stage_apply_decided(a, s->op, out);
    }
    is_vote = is_vote && s->state == STAGE_APPLIED;
    abd_stage_spread(a, s->op, out); /* This may free the stage. */
    return is_vote ? OK : ERR_BUSY;
}

/* The same for a stage with a span. It answers once its branches have applied the commit. */
static RESULT apply_branches(struct abd *a, struct abd_stage *s, const struct abd_in *in,
                             struct abd_out *out)
{
    const bool is_confirmation = in->ask->decides && in->ask->value.n == COMMIT_NAME_LEN;
    struct abd_span *span = s->span;
    const bool is_vote = s->state == STAGE_APPLIED;

    abd_stage_check(s);
    if (s->state == STAGE_CHECKING || s->state == STAGE_FETCHING) {
        return ERR_BUSY;
    }
    if (!abd_stage_is_decided(s)) {
        s->partner = 0;
        abd_stage_decide(a, s->op, in->ask->tag, out);
    }
    if (s->state == STAGE_DECIDED) {
        abd_stage_enter(s, STAGE_APPLYING);
    }
    s->op->vote.holders |= in->ask->decides ? abd_bit(in->peer) : 0;
    if (!is_vote && !abd_span_is_running(span)) {
        abd_span_set_tag(span, s->tag);
        if (!is_confirmation) { /* STG-18: the home asks again if it needs this vote. */
            abd_span_record_unless_plain(a, span, RECORD_DECIDED);
        }
        abd_stage_apply_decided(a, s->op, out);
        span->asker = *in->asker;
        span->has_asker = true;
        out->have_answer = false;
    }
    abd_stage_spread(a, s->op, out); /* This may free the stage. */
    return is_vote ? OK : ERR_BUSY;
}

/* For a commit that this replica has not staged. A span gives the answer later. */
static RESULT follow(struct abd *a, const struct abd_in *in, const struct write_name *name,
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
    span->peer = in->peer;
    span->asker = *in->asker;
    span->has_asker = true;
    out->have_answer = false;
    abd_span_follow(a, span, in->ask->tag, a->disk != NULL && !is_plain);
    return OK;
}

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
    } else if (s != NULL) {
        err = (s->span != NULL ? apply_branches : apply_staged)(a, s, in, out);
    } else if (r.rest.n != 0) { /* A partner without its stage knows a majority to have applied. */
        err = follow(a, in, &name, r.rest, is_plain, out);
    }
    if (err == OK && out->have_answer && !is_plain &&
        !abd_has_plant(a, ABD_PLANT_STAGE_VOTES_UNFLUSHED)) {
        abd_need_flush(a, commit_key());
    }
    out->answer = (struct peer_answer){.kind = err == OK ? PEER_APPLIED : PEER_REFUSED, .err = err};
}
