// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_SHARD_JOBS_H
#define TRUSTED_ABD_SHARD_JOBS_H

/*
 * Work that spans the shards of a node. Clauses JOB-n: docs/internals/protocol/jobs.md.
 *
 * The shard that begins a job is its lead. It runs the job in steps. For each step it posts one
 * task to every shard that takes part, and goes on when all of them have come back. The job and its
 * tasks lie in the lead's memory, so posting cannot fail.
 *
 * JOB-1: while a task is away, only the shard that runs it may write it, and the lead writes
 * nothing that a task reads.
 */

#include "common/check.h"
#include "common/limits.h"
#include "trusted/mem/heap.h"

enum shard_job_kind : uint8_t { JOB_COMMIT, JOB_LOOK, JOB_SCAN, JOB_RESUME };

struct shard_job {
    struct shard_job *next, **link; /* among all jobs of the lead */
    size_t bytes;                   /* of the block that begins with this struct */
    uint64_t epoch;                 /* of the lead, when it posted the present step */
    uint32_t away_n;                /* tasks that have not come back */
    enum shard_job_kind kind;
    uint8_t lead, group;
};

struct shard_task {
    struct shard_task *next;
    struct shard_job *job;
    uint64_t flush; /* While the task waits for a flush, this is its number. */
    uint8_t shard;
    bool has_run; /* It is on its way back to the lead. */
};

struct task_list {
    struct shard_task *first, *last;
};

static inline void task_list_append(struct task_list *l, struct task_list more)
{
    if (l->first == NULL) {
        l->first = more.first;
    } else {
        l->last->next = more.first;
    }
    l->last = more.last;
}

static inline void task_list_add(struct task_list *l, struct shard_task *t)
{
    t->next = NULL;
    task_list_append(l, (struct task_list){t, t});
}

/* The jobs that one shard leads, and the tasks that it has yet to hand to each shard. */
struct shard_jobs {
    struct heap *heap;
    struct shard_job *all;
    uint64_t epoch;      /* of the shard's configuration */
    uint64_t addressees; /* The bit of each shard whose list in `outbox` is not empty. */
    uint8_t shard;
    bool is_suspended; /* No job may begin, because some member shares threads (GROW-21). */
    struct task_list outbox[SHARDS_MAX];
};

_Static_assert(SHARDS_MAX <= 64, "a set of shards is one word");

/* `job` begins a block of `bytes` from jobs->heap, which shard_job_free returns. */
static inline void shard_job_init(struct shard_jobs *jobs, struct shard_job *job,
                                  enum shard_job_kind kind, uint8_t group, size_t bytes)
{
    *job = (struct shard_job){.next = jobs->all,
                              .link = &jobs->all,
                              .bytes = bytes,
                              .kind = kind,
                              .lead = jobs->shard,
                              .group = group};
    if (job->next != NULL) {
        job->next->link = &job->next;
    }
    jobs->all = job;
}

static inline void shard_job_free(struct shard_jobs *jobs, struct shard_job *job)
{
    *job->link = job->next;
    if (job->next != NULL) {
        job->next->link = job->link;
    }
    heap_free(jobs->heap, job, job->bytes);
}

static inline void shard_jobs_send(struct shard_jobs *jobs, uint8_t to, struct shard_task *t)
{
    task_list_add(&jobs->outbox[to], t);
    jobs->addressees |= UINT64_C(1) << to;
}

/* All tasks of one step must be posted before the outbox is next emptied (JOB-2). */
static inline void shard_task_post(struct shard_jobs *jobs, struct shard_task *t)
{
    CHECK(t->job->lead == jobs->shard);
    t->job->away_n++;
    t->has_run = false;
    shard_jobs_send(jobs, t->shard, t);
}

/* The shard that has run the task must not touch it afterwards. */
static inline void shard_task_return(struct shard_jobs *jobs, struct shard_task *t)
{
    CHECK(t->shard == jobs->shard && !t->has_run);
    t->has_run = true;
    shard_jobs_send(jobs, t->job->lead, t);
}

/* JOB-2: moves all tasks of an outbox to the inboxes of their shards. Returns the set of those. */
static inline uint64_t shard_jobs_deliver(struct shard_jobs *jobs, struct task_list *inboxes)
{
    const uint64_t addressees = jobs->addressees;

    for (uint64_t rest = addressees; rest != 0; rest &= rest - 1) {
        const int shard = __builtin_ctzll(rest);

        task_list_append(&inboxes[shard], jobs->outbox[shard]);
        jobs->outbox[shard].first = NULL;
    }
    jobs->addressees = 0;
    return addressees;
}

#endif
