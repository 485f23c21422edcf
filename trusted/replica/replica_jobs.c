// SPDX-License-Identifier: Apache-2.0
/* Runs the tasks that other shards have sent, and continues the jobs whose tasks are back. */
#include "trusted/abd/abd_return.h"
#include "trusted/abd/abd_spans.h"
#include "trusted/replica/replica_disk_internal.h"

/* STG-46: a flush that no client waits for is put off, or the next write would queue behind it. */
enum { LAZY_FLUSH_NS_MIN = 5000000, LAZY_FLUSH_NS_MAX = 200000000, LAZY_FLUSHES = 8 };

struct shard_jobs *replica_outbox(struct replica *r)
{
    return &r->jobs.shard;
}

bool replica_has_output(const struct replica *r)
{
    return r->staged != 0 || rpc_has_output(r->rpc) || (r->disk != NULL && r->disk->hints_n != 0);
}

bool replica_spans_shards(const struct replica_group *g)
{
    const struct replica *r = g->replica;
    const struct partitioning parts = replica_partitioning(r);

    return !r->members.shares_threads && partitioning_shards_of(&parts, g->number).n > 1;
}

/* ---- waiting for the disk (JOB-5) ---- */

static void return_after_flush(struct replica *r, struct shard_task *t, uint64_t flush)
{
    t->flush = flush;
    task_list_add(&r->jobs.flushing, t);
}

void replica_return_when_flushed(struct replica *r, struct shard_task *t)
{
    const uint32_t ticket = r->disk == NULL ? 0 : rpc_hold_ticket(r->rpc);

    replica_hold_for_all(r);
    if (ticket == 0 || planted(r->plants, REPLICA_PLANT_TASK_UNFLUSHED)) {
        shard_task_return(&r->jobs.shard, t);
    } else if (ticket == r->disk->flush.next_ticket) {
        CHECK(r->disk->flush.next->has_required);
        flush_batch_require(r->disk->flush.next);
        return_after_flush(r, t, r->disk->journal.begun.flushes + 1);
    } else {
        return_after_flush(r, t, r->disk->flush.running_number);
    }
}

static void return_after_lazy_flush(struct replica *r, struct shard_task *t)
{
    const struct replica_flush *f = &r->disk->flush;
    const uint64_t pause_ns = LAZY_FLUSHES * lesser(f->took_ns[0], f->took_ns[1]);

    return_after_flush(r, t, r->disk->journal.begun.flushes + 1);
    r->jobs.flush_due_ns =
        lesser(r->jobs.flush_due_ns,
               r->now_ns + lesser(greater(pause_ns, LAZY_FLUSH_NS_MIN), LAZY_FLUSH_NS_MAX));
}

void replica_jobs_follow_disk(struct replica *r)
{
    struct replica_jobs *j = &r->jobs;
    const struct journal *journal = &r->disk->journal;
    const uint64_t completed = journal_completed(journal).flushes;

    if (completed != j->flushes_seen) {
        struct shard_task *t = j->flushing.first;

        j->flushes_seen = completed;
        j->flushing.first = NULL;
        for (struct shard_task *next; t != NULL; t = next) {
            next = t->next;
            if (t->flush <= completed) {
                shard_task_return(&j->shard, t);
            } else {
                task_list_add(&j->flushing, t);
            }
        }
    }
    if (j->flush_due_ns <= r->now_ns) {
        j->flush_due_ns = UINT64_MAX;
        for (const struct shard_task *t = j->flushing.first; t != NULL; t = t->next) {
            r->disk->flush.next->is_wanted |= t->flush > journal->begun.flushes;
        }
    }
}

/* ---- the tasks of commits ---- */

/* What this shard would say to the commit if it came as a request or as a question. */
static enum err admit_branch(struct replica_group *g, const struct task_request *request,
                             bool *ret_is_fenced)
{
    struct replica *r = g->replica;

    if (replica_holds_back(g) || (request->is_of_client && r->views.is_paused)) {
        return ERR_BUSY;
    }
    if (request->is_of_client && r->now_ns < r->fence.until_ns &&
        replica_fence_stops_commit(g, request->connection, request->items, ret_is_fenced)) {
        return ERR_BUSY;
    }
    return OK;
}

static void finish_commit_task(struct replica_group *g, struct shard_task *t,
                               const struct task_wait *wait)
{
    struct replica *r = g->replica;

    if (wait->kind == TASK_WAITS_FOR_EPOCH) {
        task_list_add(&r->jobs.early, t);
    } else if (wait->kind == TASK_WAITS_FOR_HOLDER) {
        if (!replica_task_waits_for(g, t, wait->holder, wait->wait_ms)) {
            abd_span_task_refuse(t, ERR_HELD, false);
            shard_task_return(&r->jobs.shard, t);
        }
    } else if (wait->kind == TASK_WAITS_FOR_NOTHING || r->disk == NULL) {
        shard_task_return(&r->jobs.shard, t);
    } else if (wait->kind == TASK_WAITS_FOR_FLUSH) {
        return_after_lazy_flush(r, t);
    } else {
        replica_hold_for_commit(r, &wait->name, wait->items);
        replica_return_when_flushed(r, t);
    }
}

static void run_commit_task(struct replica *r, struct shard_task *t)
{
    struct replica_group *g = r->groups[t->job->group];
    struct task_request request;
    struct task_wait wait;
    bool is_fenced = false;
    enum err err = g == NULL ? ERR_EPOCH : OK;

    if (g != NULL && abd_span_task_request(t, &request)) {
        err = admit_branch(g, &request, &is_fenced);
    }
    if (err != OK) {
        abd_span_task_refuse(t, err, is_fenced);
        shard_task_return(&r->jobs.shard, t);
        return;
    }
    wait = abd_span_run_task(g->abd, r->now_ns, t, &r->out);
    replica_carry_out(g);
    finish_commit_task(g, t, &wait);
}

static void continue_commit(struct replica *r, struct shard_job *job)
{
    struct replica_group *g = r->groups[job->group];
    struct replica_asker to = {0};
    struct abd_question_id asker;
    struct write_name name;

    if (abd_span_lead(job) == NULL) {
        abd_span_discard(&r->jobs.shard, job);
        return;
    }
    CHECK(g != NULL && g->abd == abd_span_lead(job));
    abd_span_continue(job, r->now_ns, &r->out, &asker, &name);
    if (r->out.have_answer) {
        to.request = replica_request_of(&asker);
        if (r->disk != NULL && r->out.answer.kind != PEER_REFUSED) {
            replica_hold_for_commit(r, &name, (struct bytes){0});
        }
        replica_answer(r, &to, &r->out.answer);
        replica_hold_for_all(r);
    }
    replica_carry_out(g);
}

/* ---- the end of a pause for a return from disks (DUR-10) ----
 *
 * Each shard applies the commits in its own notes, and those may have keys in other shards. So a
 * shard serves again only when every shard of its group has said that it is done (STG-47). */

enum { ASK_AGAIN_NS = 5000000 };

struct resume_task {
    struct shard_task task; /* first, so that it leads back */
    bool is_done;
};

struct resume_job {
    struct shard_job job; /* likewise */
    uint32_t n;
    struct resume_task tasks[] __attribute__((counted_by(n)));
};

static enum err ask_shards(struct replica_group *g)
{
    struct replica *r = g->replica;
    const struct partitioning parts = replica_partitioning(r);
    const struct shard_run shards = partitioning_shards_of(&parts, g->number);
    const size_t bytes = sizeof(struct resume_job) + shards.n * sizeof(struct resume_task);
    struct resume_job *j = heap_alloc_brief(r->heap, bytes);

    if (j == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    shard_job_init(&r->jobs.shard, &j->job, JOB_RESUME, g->number, bytes);
    j->job.epoch = r->members.epoch;
    j->n = shards.n;
    for (uint32_t i = 0; i < shards.n; i++) {
        j->tasks[i] =
            (struct resume_task){.task = {.job = &j->job, .shard = (uint8_t)(shards.first + i)}};
        shard_task_post(&r->jobs.shard, &j->tasks[i].task);
    }
    return OK;
}

enum err replica_resume(struct replica_group *g)
{
    struct replica *r = g->replica;

    CHECK(g->is_resuming && g->is_paused);
    abd_set_time(g->abd, r->now_ns);
    TRY(abd_return_finish_commits(g->abd, &r->out));
    /* Named writes end only now, because their notes decide on the commits (STG-14). */
    if (g->ends_writes) {
        abd_return_end_writes(g->abd);
    }
    g->ends_writes = false;
    if (replica_spans_shards(g) && !planted(r->plants, REPLICA_PLANT_RESUMES_ALONE)) {
        TRY(ask_shards(g));
        return ERR_BUSY;
    }
    g->is_resuming = g->is_paused = false;
    replica_announce_peers(g);
    return OK;
}

static void run_resume_task(struct replica *r, struct shard_task *t)
{
    const struct replica_group *g = r->groups[t->job->group];

    ((struct resume_task *)t)->is_done =
        r->members.epoch >= t->job->epoch && (g == NULL || !abd_return_has_commits(g->abd));
    shard_task_return(&r->jobs.shard, t);
}

static void continue_resume(struct replica *r, struct shard_job *job)
{
    const struct resume_job *j = (const struct resume_job *)job;
    struct replica_group *g = r->groups[job->group];
    bool are_done = job->epoch == r->members.epoch;

    for (uint32_t i = 0; i < j->n; i++) {
        are_done = are_done && j->tasks[i].is_done;
    }
    shard_job_free(&r->jobs.shard, job);
    if (g == NULL || !g->is_resuming) {
        return;
    }
    if (are_done) {
        g->is_resuming = g->is_paused = false;
        replica_announce_peers(g);
        (void)replica_groups_open(r); /* It may have to copy now. */
    } else {
        r->lacking_at_ns = lesser(r->lacking_at_ns, r->now_ns + ASK_AGAIN_NS);
    }
}

/* ---- dispatching ---- */

void replica_run_task(struct replica *r, struct shard_task *t)
{
    switch (t->job->kind) {
    case JOB_COMMIT:
        run_commit_task(r, t);
        break;
    case JOB_LOOK:
        replica_span_look_run_task(r, t);
        break;
    case JOB_SCAN:
        replica_span_scan_run_task(r, t);
        break;
    case JOB_RESUME:
        run_resume_task(r, t);
        break;
    }
}

static void take_back(struct replica *r, struct shard_job *job)
{
    CHECK(job->lead == r->shard && job->away_n != 0);
    if (--job->away_n != 0) {
        return;
    }
    switch (job->kind) {
    case JOB_COMMIT:
        continue_commit(r, job);
        break;
    case JOB_LOOK:
        replica_span_look_continue(r, job);
        break;
    case JOB_SCAN:
        replica_span_scan_continue(r, job);
        break;
    case JOB_RESUME:
        continue_resume(r, job);
        break;
    }
}

void replica_run_tasks(struct replica *r, uint64_t now_ns, struct shard_task *first)
{
    CHECK(now_ns >= r->now_ns);
    r->now_ns = now_ns;
    for (struct shard_task *t = first, *next; t != NULL; t = next) {
        next = t->next;
        __builtin_prefetch(next);
        if (t->has_run) {
            take_back(r, t->job);
        } else {
            replica_run_task(r, t);
        }
        if (r->waiters.oldest != NULL) {
            replica_waiters_run(r);
        }
    }
}

void replica_jobs_reconfigure(struct replica *r)
{
    struct shard_task *first = r->jobs.early.first;

    r->jobs.early.first = NULL;
    replica_run_tasks(r, r->now_ns, first);
}

/* ---- life ---- */

void replica_jobs_init(struct replica *r)
{
    r->jobs = (struct replica_jobs){.shard = {.heap = r->heap,
                                              .epoch = r->members.epoch,
                                              .shard = (uint8_t)r->shard,
                                              .is_suspended = r->members.shares_threads},
                                    .flush_due_ns = UINT64_MAX};
}

void replica_close_jobs(struct replica *r)
{
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        if (r->groups[i] != NULL) {
            abd_spans_close(r->groups[i]->abd);
        }
    }
    /* The lists of other shards' tasks are never followed again. */
    memset(r->jobs.shard.outbox, 0, sizeof(r->jobs.shard.outbox));
}

void replica_jobs_fini(struct replica *r)
{
    while (r->jobs.shard.all != NULL) {
        shard_job_free(&r->jobs.shard, r->jobs.shard.all);
    }
}
