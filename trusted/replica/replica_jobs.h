// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_JOBS_H
#define TRUSTED_REPLICA_REPLICA_JOBS_H

/*
 * A shard's part in the jobs of its node: docs/internals/protocol/jobs.md. The driver carries the
 * tasks from each shard's outbox to the other shards. It must do so for all of them in one step
 * (JOB-2), and let a shard run those that have arrived before it gives it a datagram (JOB-3).
 */

#include "trusted/abd/abd.h"
#include "trusted/abd/shard_jobs.h"
#include "trusted/rpc/rpc.h"
#include "trusted/wire/client_wire.h"

struct replica;
struct replica_group;

/* ---- for the driver ---- */

struct shard_jobs *replica_outbox(struct replica *r);
/* Runs a list of tasks that the shards have sent to this one, in its order. */
void replica_run_tasks(struct replica *r, uint64_t now_ns, struct shard_task *first);
/* Whether replica_transmit may have a datagram. */
bool replica_has_output(const struct replica *r);
/* A node calls this for all its shards, and then replica_fini for each. */
void replica_close_jobs(struct replica *r);

/* ---- within trusted/replica ---- */

struct replica_jobs {
    struct shard_jobs shard;
    struct task_list early;    /* They wait for a later configuration (STG-41). */
    struct task_list flushing; /* They wait for a flush (JOB-5). */
    uint64_t flush_due_ns;     /* From then on, that flush is wanted for their sake alone. */
    uint64_t flushes_seen;
    size_t read_bytes;                  /* of the reads and scans that this shard leads */
    const struct node_listing *listing; /* It was gathered for the request under way (SCAN-13). */
};

void replica_jobs_init(struct replica *r);
void replica_jobs_fini(struct replica *r);
/* Whether other shards of this node have keys of the group, and may be given tasks. */
bool replica_spans_shards(const struct replica_group *g);

static inline struct abd_question_id replica_asker_of(struct rpc_request request)
{
    return (struct abd_question_id){{request.session, request.seq, request.slot}};
}

static inline struct rpc_request replica_request_of(const struct abd_question_id *asker)
{
    return (struct rpc_request){asker->words[0], asker->words[1], (uint16_t)asker->words[2]};
}

/* Runs one task of this shard, which then returns to its lead or waits. */
void replica_run_task(struct replica *r, struct shard_task *t);
/* Returns the task once the records are flushed that the last replica_hold_for_... has named. */
void replica_return_when_flushed(struct replica *r, struct shard_task *t);
/* Returns the tasks whose flushes are complete, and asks for the flush that others wait for. */
void replica_jobs_follow_disk(struct replica *r);
/* Another configuration is in force. */
void replica_jobs_reconfigure(struct replica *r);

/* ---- the end of a return from disks (STG-47) ---- */

/* Ends the pause of the group if all its shards have applied their commits. Otherwise the result
 * says what is lacking, and it has to be called again. */
enum err replica_resume(struct replica_group *g);

/* ---- replica_look_span.c: quorum reads across shards (ABD-29) ---- */

/* Takes the request that r->look_ask shows. USAGE: it may not span shards. UNAVAILABLE: there is no
 * memory. The caller answers in these cases. */
enum err replica_span_look_begin(struct replica_group *g, const struct rpc_event *e,
                                 const struct client_request *m);
void replica_span_look_run_task(struct replica *r, struct shard_task *t);
void replica_span_look_continue(struct replica *r, struct shard_job *job);

/* ---- replica_scan_span.c: scans across shards (SCAN-13) ---- */

/* `body` is that of a SCAN or a RANGE, and lies within the event. Returns true if its listing is
 * being gathered. Otherwise the caller passes the request on to the machine. */
bool replica_span_scan_begin(struct replica_group *g, const struct rpc_event *e, struct bytes body,
                             uint32_t timeout_ms, bool needs_flush);
void replica_span_scan_run_task(struct replica *r, struct shard_task *t);
void replica_span_scan_continue(struct replica *r, struct shard_job *job);

#endif
