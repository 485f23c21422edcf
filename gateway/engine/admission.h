// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_ADMISSION_H
#define GATEWAY_ENGINE_ADMISSION_H

/*
 * GW-53: work that the gateway cannot take now waits in a queue, before it has had any effect.
 * Each user has one queue for each resource. A queue is served in order, and users take turns.
 */

#include "gateway/engine/call.h"

/* A request or a reply of up to this size never waits for memory. */
enum { SMALL_BYTES = 8 << 10 };

/* Whether so much memory is in use that each connection is limited to SMALL_BYTES (GW-8). */
static inline bool memory_is_short(const struct engine *e)
{
    return e->allocator.used + e->memory_elsewhere > e->memory_max / 2 &&
           engine_free_memory(e) < e->memory_max / 4;
}

/* ---- for the engine's driver and the server ---- */

/* Admits what fits now, and refuses what has waited for too long. */
void admission_serve(struct engine *e);
/* Whether somebody waits for memory that clients hold. */
bool admission_lacks_memory(const struct engine *e);

static inline bool admission_has_waiters(const struct engine *e)
{
    return e->counters.waiting_for_memory + e->counters.waiting_for_slots > 0;
}

/* ---- requests that are arriving ---- */

/* For a session whose input ends within a request. Makes room for the rest, or queues it. */
void admission_continue_request(struct session *s);
/* That request is complete, or has been dropped. */
void admission_end_request(struct session *s);

/* ---- steps ---- */

bool admission_queue_step(struct session *s);

/* Whether the session's next step may start. If not, pipeline_start is called again in its turn. */
static inline bool admission_may_start(struct session *s)
{
    const struct user *u = s->user;

    return (u->slots_free > 0 && TAILQ_EMPTY(&u->queues[RESOURCE_SLOT].waits) &&
            s->step_wait.wanted == 0) ||
           admission_queue_step(s);
}

/* Steps with so many keys and bytes of requests have started. */
static inline void admission_take_slots(struct user *u, size_t keys_n, size_t bytes)
{
    const size_t n = slots_for_keys(keys_n > 0 ? keys_n : 1) + bytes / SLOT_BYTES;

    u->slots_free -= n < u->slots_free ? n : u->slots_free;
}

/* Whether a step may hold so many bytes, of which `unallocated` are not in use yet. */
bool admission_permits(const struct call *c, size_t bytes, size_t unallocated);
/* Whether a step may begin to send its reply in parts, for which it needs so many bytes. */
bool admission_permits_stream(const struct call *c, size_t bytes);
/* It has done so. */
void admission_note_stream(struct session *s);
/* The session's next step has been put back, and starts again once it gets so much of this. */
void admission_postpone_step(struct session *s, enum resource resource, size_t wanted);
/* GW-54: whether a step may queue again, after it has failed with AVO_BUSY and without effect. Its
 * keys may also lack a majority while others are slow, so that happens only a few times. */
static inline bool admission_count_repeat(struct call *c)
{
    enum { REPEATS_MAX = 4 };
    const struct engine *e = c->session->engine;

    return c->repeats_n++ < REPEATS_MAX &&
           (e->now_us - c->began_us) / 1000 < e->options->queue_timeout_ms;
}

/* The session's next step has ended, or will not start. */
void admission_end_step(struct session *s);

/* GW-53: ends the attempt, so that its steps wait in their connections for so much of this. */
void attempt_postpone(struct batch *b, enum resource resource, size_t wanted);
/* Does that if the batch is large, and memory is short. False: the batch has failed. */
bool attempt_may_allocate(struct batch *b, size_t bytes);

#endif
