// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_ABD_SPANS_H
#define TRUSTED_ABD_ABD_SPANS_H

/* What the driver needs to know of staged commits whose keys lie in several shards (STG-40). */

#include "trusted/abd/abd.h"
#include "trusted/abd/shard_jobs.h"

/* What a task has to wait for before it goes back to its lead. */
enum task_wait_kind {
    TASK_WAITS_FOR_NOTHING,
    TASK_WAITS_FOR_ITEMS,  /* the required records of `items` and of collection (DUR-23) */
    TASK_WAITS_FOR_COMMIT, /* the required records of the commit `name` */
    TASK_WAITS_FOR_FLUSH,  /* a flush of all records so far, which is not urgent */
    TASK_WAITS_FOR_HOLDER, /* the stage `holder`, for at most `wait_ms` */
    TASK_WAITS_FOR_EPOCH,  /* It has done nothing, and must run again in the lead's epoch. */
};

struct task_wait {
    enum task_wait_kind kind;
    struct bytes items;
    struct write_name name;
    uint64_t holder;
    uint32_t wait_ms;
};

/* A step in which a shard is asked to take part in a commit for the first time. */
struct task_request {
    struct bytes items;
    uint32_t connection; /* of the client */
    bool is_of_client;
};

/* Returns false if the task continues what an earlier one has begun, or belongs to a return from
 * disks. The driver may refuse any other task, as it would refuse a request or a question. */
bool abd_span_task_request(const struct shard_task *t, struct task_request *ret);
/* The task has not run, and goes back to its lead with this reason. */
void abd_span_task_refuse(struct shard_task *t, enum err why, bool is_fenced);
/* Runs a task of a JOB_COMMIT as one step of the machine. */
struct task_wait abd_span_run_task(struct abd *a, uint64_t now_ns, struct shard_task *t,
                                   struct abd_out *out);

/* The machine that leads this job, or NULL if its group has been closed. */
struct abd *abd_span_lead(const struct shard_job *job);
/* All tasks of the job have come back. This is a step of its lead. If `out` then has an answer, it
 * is to the question that *ret_asker names, and rests on the records of the commit *ret_name. */
void abd_span_continue(struct shard_job *job, uint64_t now_ns, struct abd_out *out,
                       struct abd_question_id *ret_asker, struct write_name *ret_name);
/* The same without a lead: the job only releases what it holds, and is freed. */
void abd_span_discard(struct shard_jobs *jobs, struct shard_job *job);

/* The group ends. Its spans go on without it, and it releases all that those of other shards hold
 * here. Call this for all shards of a node before the first of them is freed. */
void abd_spans_close(struct abd *a);

#endif
