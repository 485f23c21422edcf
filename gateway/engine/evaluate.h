// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_EVALUATE_H
#define GATEWAY_ENGINE_EVALUATE_H

/* GW-21: the steps of a batch run on a fiber, which is suspended while they wait for the store. */

#include "gateway/engine/internal.h"

/* One run of a batch's steps. It lies on the stack of its fiber. */
struct evaluation {
    struct fiber *fiber;
    struct call *step;             /* that is running, or NULL after the last one */
    struct read_ahead *read_ahead; /* or NULL */
    struct copy *opened;           /* to write, by the last step that may open keys */
    struct inquiry *inquiry;       /* about the leftovers among its steps, or NULL */
    uint64_t work;                 /* calls of evaluation_poll */
    uint64_t slice_began_us;       /* 0: the clock has not been read in this turn */
    uint64_t paused_us;            /* the sum of the slices that evaluation_poll has ended */
    size_t reply_bytes;            /* of the steps that have run */
    size_t session_bytes;          /* what the session of `step` held when that began */
    uint64_t heartbeat_ms;
    uint64_t began_ms;
    int64_t date_ms, cluster_date_ms; /* at that moment, for all its steps (dates.h) */
    unsigned turns_n;                 /* how often it was suspended or paused */
    bool has_guessed_wrong;
};

/* ---- for the engine and attempts.c ---- */

/* Queues a batch that has read its keys, for commit_evaluate. */
void evaluation_begin(struct batch *b);
/* Queues a suspended or paused batch, so that its fiber goes on. */
void evaluation_resume(struct batch *b);
/* Runs the deferred effects if the batch has committed, and drops them. */
void evaluation_conclude(struct batch *b, bool has_committed);
/* False: it has used up the time of this turn. */
bool evaluator_run(struct engine *e);
void evaluator_unpause(struct engine *e);
/* Whether batches wait for the next turn. */
bool evaluator_has_backlog(const struct engine *e);
void evaluator_fini(struct engine *e);

/* ---- on the batch's fiber ---- */

/* Counts a small piece of work, and pauses the batch if its time slice is over (GW-36). */
void evaluation_check_slice(struct batch *b);
static inline void evaluation_poll(struct batch *b)
{
    enum { WORK_PER_CHECK = 256 };

    if (++b->evaluation->work % WORK_PER_CHECK == 0) {
        evaluation_check_slice(b);
    }
}

/* ---- open_keys.c, on the fiber ---- */

/* call_open for a nested command, which may have to do with a guess (LUA-7). */
struct cell *evaluation_open_nested(struct call *c, struct bytes key);
/* call_prefetch for a key that the step may never use. */
void evaluation_read_ahead(struct call *c, struct bytes key);
/* Adds a stored key to the batch's transaction without reading it, for this evaluation alone. Its
 * cell exists and is empty, so that cell_set and cell_delete are written. NULL: it has failed. */
struct cell *evaluation_overwrite(struct batch *b, struct bytes key);
/* The same for a key that is read. Its cell is filled in after the next evaluation_wait. */
struct cell *evaluation_read_scratch(struct batch *b, struct bytes key, unsigned need);

/* ---- parking.c ---- */

/* On the fiber, after a step: lets a blocking command for which it has left something run next. */
void parking_offer_turn(struct batch *b, struct call *c);

/* ---- read_ahead.c (LUA-8) ---- */

/* After a nested command has replied. */
void read_ahead_note_reply(const struct call *c);
/* A nested command is about to wait for this key. Starts the reads of those that may follow. */
void read_ahead_note_miss(struct call *c, struct bytes key);
/* A key that was read ahead is being used. */
void read_ahead_note_use(struct batch *b);
void read_ahead_free(struct batch *b);

/* ---- dispatch.c ---- */

/* What a command needs of its keys. */
unsigned call_need(const struct call *c);

#endif
