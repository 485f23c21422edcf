// SPDX-License-Identifier: Apache-2.0
/* The lead of a span: what follows when all tasks of a step have come back. */
#include "trusted/abd/stage/abd_span.h"

#include "trusted/abd/stage/abd_chain.h"

static bool post(struct abd_span *s, enum span_step step)
{
    return abd_span_post(s, s->lead->config.shards.jobs, step);
}

/* The first failure among the branches. A held key counts last, because waiting may mend it. */
static enum err status_of(const struct abd_span *s)
{
    enum err status = OK;

    for (const struct abd_branch *b = s->branches; b < s->branches + s->branches_n; b++) {
        if (status == OK || (status == ERR_HELD && b->status != OK)) {
            status = b->status;
        }
    }
    return status;
}

static bool is_fenced(const struct abd_span *s)
{
    for (const struct abd_branch *b = s->branches; b < s->branches + s->branches_n; b++) {
        if (b->status == ERR_BUSY && b->is_fenced) {
            return true;
        }
    }
    return false;
}

/* Answers the question that has begun this step, if there is one. */
static void answer_peer(struct abd_span *s, struct peer_answer answer, struct abd_out *out)
{
    if (s->has_asker) {
        s->has_asker = false;
        out->have_answer = true;
        out->answer = answer;
        out->answer.err = abd_status_for_peer(answer.err);
    }
}

static void refuse_peer(struct abd_span *s, enum err why, struct abd_out *out)
{
    answer_peer(s, (struct peer_answer){.kind = PEER_REFUSED, .err = why}, out);
}

/* ---- the end ---- */

void abd_span_discard(struct shard_jobs *jobs, struct shard_job *job)
{
    struct abd_span *s = (struct abd_span *)job;

    CHECK(s->op == NULL);
    if (abd_span_post(s, jobs, SPAN_END)) {
        return;
    }
    if (s->lead != NULL) {
        abd_span_unlink(s);
    }
    shard_job_free(jobs, job);
}

/* STG-46: the lead's record ends only when the branches' journals have the results, and the
 * branches stay open until it has ended on the disk. This may free the span. */
static void wind_down(struct abd *a, struct abd_span *s)
{
    if (abd_span_is_running(s) || s->is_continuing || (s->op != NULL && !s->is_applied)) {
        return;
    }
    if (s->record != RECORD_NONE && s->is_applied && !s->is_flushed && post(s, SPAN_FLUSH)) {
        return;
    }
    if (s->record != RECORD_NONE) {
        abd_span_erase(a, s);
        CHECK(post(s, SPAN_ERASE));
    } else if (s->op == NULL) {
        abd_span_discard(a->config.shards.jobs, &s->job);
    }
}

static void forget_stage(struct abd_span *s)
{
    s->op->stage->span = NULL;
    s->op->value = NULL; /* It was borrowed from the span. */
    s->op = NULL;
}

void abd_span_detach(struct abd *a, struct abd_span *s)
{
    forget_stage(s);
    wind_down(a, s);
}

void abd_spans_close(struct abd *a)
{
    struct abd_stages *all = &a->once.stages;

    abd_branches_abandon(a);
    while (all->spans != NULL) {
        struct abd_span *s = all->spans;

        if (s->op != NULL) {
            forget_stage(s);
        }
        abd_span_unlink(s);
        if (!abd_span_is_running(s)) {
            abd_span_discard(a->config.shards.jobs, &s->job);
        }
    }
    heap_free(a->heap, all->tables, sizeof(*all->tables));
    all->tables = NULL;
}

/* ---- checking ---- */

static void begin_check(const struct abd *a, struct abd_span *s)
{
    const uint64_t left_ns = s->waits_until_ns - lesser(s->waits_until_ns, a->now_ns);

    s->wait_ms = (uint32_t)(left_ns / ABD_MS);
    CHECK(post(s, SPAN_CHECK));
}

enum err abd_span_stage(struct abd *a, struct abd_span *s, struct abd_op *op, uint32_t wait_ms,
                        struct abd_out *out)
{
    const struct stage_size nothing = {.has_several_tags = s->has_several_tags};
    enum err err = s->role == STAGE_HELPER ? OK : abd_stage_check_name(a, op, s->writes_n);

    if (err == OK && s->writes_n != 0) {
        err = abd_stage_check_space(a, STAGE_RECORDS_MAX * s->results.n, false);
    }
    if (err == OK) {
        err = abd_stage_open(a, op, &nothing, 0, out);
    }
    if (err != OK) {
        abd_span_discard(a->config.shards.jobs, &s->job);
        return err;
    }
    s->op = op;
    s->waits_until_ns = a->now_ns + (s->ancestors.n == 0 ? wait_ms * ABD_MS : 0); /* STG-61 */
    op->stage->span = s;
    op->stage->role = s->role;
    op->stage->request = s->request;
    op->value = s->results.p;
    op->value_cap = (uint32_t)s->job.bytes; /* The limit on tails counts this (ABD-14). */
    TRY(abd_stage_check_heap(a, op->stage));
    if (s->role != STAGE_HELPER) {
        TRY(abd_chain_join(a, op->stage, s->ancestors));
    }
    if (is_named(&op->name)) {
        abd_stage_link(a, op->stage);
    }
    s->chain = op->stage->chain;
    s->awaits_parent = op->stage->parent != NULL && op->stage->parent->state == STAGE_CHECKING;
    if (!s->awaits_parent) {
        begin_check(a, s);
    }
    return OK;
}

void abd_span_resume_check(struct abd *a, struct abd_span *s)
{
    if (s->awaits_parent) {
        s->awaits_parent = false;
        begin_check(a, s);
    }
}

static void end_check_of_stage(struct abd *a, struct abd_span *s, struct abd_out *out)
{
    struct abd_op *op = s->op;
    const enum err status = abd_chain_is_broken(op->stage) ? COMMIT_DECLINED : status_of(s);

    /* A stage ends with its configuration unless it has passed its check (abd_stage_restart). */
    CHECK(op->stage->state == STAGE_CHECKING && op->stage->epoch == a->config.epoch);
    if (status == ERR_HELD && s->wait_ms != 0) {
        for (const struct abd_branch *b = s->branches; b < s->branches + s->branches_n; b++) {
            if (b->status == ERR_HELD && b->blocker == 0) {
                s->wait_ms = 0; /* STG-6 forbids it to wait for that holder. */
            }
        }
    }
    if (status == ERR_HELD && s->wait_ms != 0) {
        CHECK(post(s, SPAN_WAIT));
        return;
    }
    if (status == OK) {
        abd_span_collect(a, s);
        op->vote.value_len = (uint32_t)s->results.n;
        abd_stage_enter(op->stage, s->writes_n == 0 ? STAGE_READ_ONLY : STAGE_UNDECIDED);
        abd_chain_note_checked(a, op->stage);
    }
    if (s->role == STAGE_HOME) {
        abd_stage_checked_at_home(a, op, status, out);
        if (out->have_reply && out->reply.response.status == ERR_BUSY && is_fenced(s)) {
            out->reply.response.tag = CLIENT_TAG_FENCED;
        }
    } else {
        s->has_asker = false;
        out->have_answer = true;
        if (s->role == STAGE_HELPER) {
            abd_stage_checked_at_helper(a, op, status, out);
        } else {
            abd_stage_checked_on_path(a, op, status, out);
        }
        out->answer.err = abd_status_for_peer(out->answer.err);
    }
}

/* ---- applying ---- */

static void begin_apply(const struct abd *a, struct abd_span *s)
{
    const bool waits = s->record != RECORD_NONE && !abd_has_plant(a, ABD_PLANT_SPAN_APPLIES_EARLY);

    CHECK(post(s, waits ? SPAN_RECORD : SPAN_APPLY));
}

void abd_span_apply(struct abd *a, struct abd_span *s)
{
    CHECK(s->op->stage->state == STAGE_APPLYING);
    if (abd_span_is_running(s) || s->is_applied) {
        return;
    }
    abd_span_set_tag(s, s->op->stage->tag);
    s->appliers = s->op->vote.holders;
    if (s->record == RECORD_NONE) {
        abd_span_record_unless_plain(a, s, RECORD_DECIDED);
    }
    begin_apply(a, s);
}

void abd_span_follow(struct abd *a, struct abd_span *s, struct tag tag, bool needs_record)
{
    s->tag = tag;
    a->once.stages.returning_n += s->is_of_return;
    CHECK(post(s, needs_record ? SPAN_CHECK : SPAN_FOLLOW));
}

/* The end of a span without a stage, or of its step APPLY. */
static void end_following(struct abd *a, struct abd_span *s, enum err status, struct abd_out *out)
{
    if (status == OK) {
        abd_stage_note_durable(a, &s->name);
        answer_peer(s, (struct peer_answer){.kind = PEER_APPLIED}, out);
    } else {
        refuse_peer(s, status, out);
    }
    if (s->is_of_return) {
        abd_span_end_return(a, s, status);
    }
}

static void end_check_of_follower(struct abd *a, struct abd_span *s, struct abd_out *out)
{
    enum err status = status_of(s);

    if (status == OK && s->job.epoch != a->config.epoch && !s->is_of_return) {
        status = ERR_EPOCH;
    }
    if (status == OK) {
        abd_span_collect(a, s);
        status = abd_stage_check_space(a, s->results.n, true);
    }
    if (status != OK) {
        end_following(a, s, status, out);
        return;
    }
    abd_span_record(a, s, RECORD_DECIDED);
    begin_apply(a, s);
}

/* STG-46: an accepted record is ignored once its name has ended, so it is no vote. */
static bool counts_as_applied(const struct abd *a, const struct abd_span *s)
{
    return s->is_applied && (s->record != RECORD_ACCEPTED || s->is_flushed ||
                             abd_has_plant(a, ABD_PLANT_SPAN_VOTES_UNFLUSHED));
}

static void tell_stage(struct abd *a, struct abd_span *s, struct abd_out *out)
{
    const bool is_vote = counts_as_applied(a, s);

    if (is_vote) {
        answer_peer(s, (struct peer_answer){.kind = PEER_APPLIED}, out);
    } else {
        refuse_peer(s, ERR_BUSY, out);
    }
    if (s->op->stage->state == STAGE_APPLYING && (is_vote || !s->is_applied)) {
        abd_stage_on_branches(a, s->op, is_vote, out); /* This may end the stage. */
    }
}

/* ---- entry points ---- */

struct abd *abd_span_lead(const struct shard_job *job)
{
    CHECK(job->kind == JOB_COMMIT);
    return ((const struct abd_span *)job)->lead;
}

/* For a span that has a stage. The stage may end here. */
static void continue_stage(struct abd *a, struct abd_span *s, struct abd_out *out)
{
    switch (s->step) {
    case SPAN_CHECK:
        end_check_of_stage(a, s, out);
        break;
    case SPAN_WAIT:
        if (status_of(s) != OK) { /* STG-42: a branch could not wait, so this check is the last. */
            s->waits_until_ns = 0;
        }
        begin_check(a, s);
        break;
    case SPAN_RECHECK:
        abd_stage_end_read_only(a, s->op, status_of(s), out);
        break;
    case SPAN_RECORD:
        CHECK(post(s, SPAN_APPLY));
        break;
    case SPAN_APPLY:
        if (s->is_applied) {
            abd_stage_note_duration(a, s->op->stage);
        }
        tell_stage(a, s, out);
        break;
    case SPAN_FLUSH:
        tell_stage(a, s, out);
        break;
    case SPAN_HAND_OVER:
        abd_stage_on_handed_over(a, s->op, status_of(s), out);
        break;
    case SPAN_ERASE:
        break;
    case SPAN_FOLLOW:
    case SPAN_END:
        CHECK(false);
    }
}

/* For a span of a member that has not staged the commit. */
static void continue_following(struct abd *a, struct abd_span *s, struct abd_out *out)
{
    if (s->step == SPAN_CHECK) {
        end_check_of_follower(a, s, out);
    } else if (s->step == SPAN_RECORD && s->record != RECORD_NONE) {
        CHECK(post(s, SPAN_APPLY));
    } else if (s->step == SPAN_RECORD) { /* A note has taken its place (STG-14). */
        end_following(a, s, ERR_EPOCH, out);
    } else if (s->step == SPAN_APPLY || s->step == SPAN_FOLLOW) {
        end_following(a, s, status_of(s), out);
    }
}

void abd_span_continue(struct shard_job *job, uint64_t now_ns, struct abd_out *out,
                       struct abd_question_id *ret_asker, struct write_name *ret_name)
{
    struct abd_span *s = (struct abd_span *)job;
    struct abd *a = s->lead;

    CHECK(!abd_span_is_running(s));
    abd_begin_step(a, now_ns, out);
    *ret_asker = s->asker;
    *ret_name = s->name;
    s->is_applied |= s->step == SPAN_APPLY && status_of(s) == OK;
    s->is_flushed |=
        s->step == SPAN_FLUSH || (s->is_applied && abd_has_plant(a, ABD_PLANT_SPAN_ERASES_EARLY));
    s->is_continuing = true;
    if (s->op != NULL) {
        continue_stage(a, s, out);
    } else if (s->role == STAGE_OTHER) {
        continue_following(a, s, out);
    } else {
        refuse_peer(s, ERR_EPOCH, out);
    }
    s->is_continuing = false;
    wind_down(a, s);
}
