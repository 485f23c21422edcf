// SPDX-License-Identifier: Apache-2.0
/*
 * The end of a pause for a return from disks (DUR-10). Each shard applies the commits in its own
 * notes, and those may have keys in other shards. So a shard serves again only when every shard of
 * its group has said that it is done (STG-47).
 */
#include "trusted/abd/abd_return.h"
#include "trusted/replica/replica_internal.h"

enum { ASK_AGAIN_NS = 5000000 };

struct resume_task {
    struct shard_task task; /* first, so that it leads back */
    bool is_done;
};

struct resume_job {
    struct shard_job job; /* likewise */
    uint32_t n;
    struct resume_task tasks[];
};

static RESULT ask_shards(struct replica_group *g)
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

RESULT replica_resume(struct replica_group *g)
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

void replica_resume_run_task(struct replica *r, struct shard_task *t)
{
    const struct replica_group *g = r->groups[t->job->group];

    ((struct resume_task *)t)->is_done =
        r->members.epoch >= t->job->epoch && (g == NULL || !abd_return_has_commits(g->abd));
    shard_task_return(&r->jobs.shard, t);
}

void replica_resume_continue(struct replica *r, struct shard_job *job)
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
        (void)!replica_groups_open(r); /* It may have to copy now. */
    } else {
        r->lacking_at_ns = lesser(r->lacking_at_ns, r->now_ns + ASK_AGAIN_NS);
    }
}
