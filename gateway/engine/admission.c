// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/admission.h"

#include "gateway/engine/evaluate.h"
#include "gateway/engine/internal.h"

enum {
    /* While half of the memory is free, a request of up to this size grows as it arrives. */
    UPLOAD_MIN = 256 << 10,
    /* An overdraft may exceed memory_max by an eighth and by this. The allocator permits more. */
    OVERDRAFT_BYTES = 48 << 20,
    /* Each streamed reply occupies a fiber, and some pages, until its client has read it. */
    STREAMS_MIN = 4,
    STREAMS_MAX = 64,
    MEMORY_PER_STREAM = 16 << 20,
};

/* ---- queues ---- */

static uint64_t *gauge_of(struct engine *e, enum resource resource)
{
    return resource == RESOURCE_SLOT ? &e->counters.waiting_for_slots
                                     : &e->counters.waiting_for_memory;
}

static struct admission_queue *queue_of(const struct admission_wait *w)
{
    return &w->session->user->queues[w->resource];
}

static void enqueue(struct session *s, struct admission_wait *w, enum resource resource)
{
    w->session = s;
    w->resource = resource;
    w->since_ms = s->engine->now_ms;
    w->is_queued = true;
    TAILQ_INSERT_TAIL(&queue_of(w)->waits, w, link);
    ++*gauge_of(s->engine, resource);
}

static void dequeue(struct admission_wait *w)
{
    if (w->is_queued) {
        struct engine *e = w->session->engine;

        w->is_queued = false;
        TAILQ_REMOVE(&queue_of(w)->waits, w, link);
        --*gauge_of(e, w->resource);
        e->counters.queue_time_ms += e->now_ms - w->since_ms;
    }
}

/* Leaves the queue, and returns what was granted. */
static void release(struct session *s, struct admission_wait *w)
{
    dequeue(w);
    if (w->is_overdraft) {
        queue_of(w)->has_overdraft = false;
    }
    s->engine->memory_reserved -= w->reserved;
    *w = (struct admission_wait){0};
}

/* ---- memory ---- */

static size_t memory_committed(const struct engine *e)
{
    return engine_used_memory(e) + e->memory_reserved;
}

/* Requests get less than steps, so that there is room to run those that have arrived. */
static bool fits_memory(const struct engine *e, enum resource resource, size_t bytes)
{
    const size_t quarter = e->memory_max / 4;

    return memory_committed(e) + bytes <= (resource == RESOURCE_UPLOAD ? 2 : 3) * quarter;
}

/* What the user's other connections hold, and will free without any help from this queue. */
static size_t memory_draining(const struct admission_wait *w)
{
    const struct session *s;
    size_t bytes = 0;

    LIST_FOREACH (s, &w->session->engine->sessions, link) {
        if (s->user == w->session->user && s != w->session) {
            const size_t n =
                session_unsent(s) + (w->resource == RESOURCE_UPLOAD ? s->calls_bytes : 0);

            bytes += n < s->memory.used ? n : s->memory.used; /* Subscribers share their bytes. */
        }
    }
    return bytes;
}

/* One request and one step of each user may exceed those shares. So connections that hold memory
 * and need more cannot deadlock, and no user can keep another one waiting. */
static bool may_overdraw(const struct admission_wait *w)
{
    const struct engine *e = w->session->engine;
    const size_t committed = memory_committed(e);

    return !queue_of(w)->has_overdraft &&
           (committed + w->wanted <= e->memory_max + e->memory_max / 8 + OVERDRAFT_BYTES ||
            committed <= e->memory_max / 2 + w->session->memory.used) &&
           memory_draining(w) <= e->memory_max / 4;
}

static bool take_memory(struct admission_wait *w)
{
    if (fits_memory(w->session->engine, w->resource, w->wanted) ||
        planted(w->session->engine->plants, GATEWAY_PLANT_ADMITS_ALL)) {
        return true;
    }
    if (!may_overdraw(w)) {
        return false;
    }
    w->is_overdraft = queue_of(w)->has_overdraft = true;
    return true;
}

bool admission_lacks_memory(const struct engine *e)
{
    return e->counters.waiting_for_memory > 0;
}

/* ---- requests that are arriving ---- */

/* The rest of the request is dropped as it arrives, like that of one that is too long. */
static void refuse_request(struct session *s)
{
    admission_end_request(s);
    s->parser.oversized = s->is_request_refused = true;
    session_wake(s);
}

static void enlarge_input(struct session *s)
{
    struct admission_wait *w = &s->request_wait;

    w->since_ms = s->engine->now_ms;
    w->is_granted = buffer_resize(&s->input, w->wanted);
    if (!w->is_granted) {
        s->memory.failed = false; /* The buffer is unchanged. */
        refuse_request(s);
    }
}

void admission_continue_request(struct session *s)
{
    enum { HEAD_MAX = 16 }; /* of the next argument */
    const struct engine *e = s->engine;
    struct admission_wait *w = &s->request_wait;
    const size_t arrived = buffer_length(&s->input);
    const size_t announced = s->parser.at + s->parser.payload_left + HEAD_MAX;

    if (w->is_queued || announced <= s->input.size - s->input.start) {
        return;
    }
    if (!w->is_granted && announced <= UPLOAD_MIN && fits_memory(e, RESOURCE_UPLOAD, announced)) {
        return;
    }
    /* A request of many arguments does not announce its length. */
    w->wanted =
        (announced > arrived + arrived / 2 ? announced : arrived + arrived / 2) + SMALL_BYTES;
    if (w->is_overdraft || (TAILQ_EMPTY(&s->user->queues[RESOURCE_UPLOAD].waits) &&
                            fits_memory(e, RESOURCE_UPLOAD, w->wanted))) {
        enlarge_input(s);
    } else {
        enqueue(s, w, RESOURCE_UPLOAD);
    }
}

void admission_end_request(struct session *s)
{
    release(s, &s->request_wait);
}

/* ---- steps ---- */

static bool has_free_stream(const struct engine *e, const struct user *u)
{
    size_t most = e->memory_max / MEMORY_PER_STREAM;

    most = most < STREAMS_MIN ? STREAMS_MIN : most;
    return u->streams_n == 0 || (e->streams_n < most && e->streams_n < STREAMS_MAX);
}

/* Steps of other gateways have waited there, and the gateway's own are few. */
static bool is_exempt(const struct session *s)
{
    return s->is_remote || s->is_internal;
}

bool admission_queue_step(struct session *s)
{
    struct admission_wait *w = &s->step_wait;

    /* Blocking commands keep the order in which their wait queue resumes them. */
    if (is_exempt(s) || s->has_turn || w->is_granted ||
        (w->wanted == 0 && TAILQ_FIRST(&s->ready)->waiter != NULL)) {
        return true;
    }
    if (!w->is_queued) {
        enqueue(s, w, w->wanted == 0 ? RESOURCE_SLOT : w->resource);
        s->engine->are_batches_due |= w->wanted != 0;
    }
    return false;
}

bool admission_permits(const struct call *c, size_t bytes, size_t unallocated)
{
    const struct session *s = c->session;

    return fits_memory(s->engine, RESOURCE_STEP, unallocated) || s->is_internal ||
           s->step_wait.is_overdraft || bytes <= s->step_wait.reserved ||
           planted(s->engine->plants, GATEWAY_PLANT_ADMITS_ALL);
}

bool admission_permits_stream(const struct call *c, size_t bytes)
{
    const struct session *s = c->session;

    return has_free_stream(s->engine, s->user) &&
           (s->step_wait.is_granted || (TAILQ_EMPTY(&s->user->queues[RESOURCE_STREAM].waits) &&
                                        admission_permits(c, bytes, bytes)));
}

void admission_note_stream(struct session *s)
{
    if (s->step_wait.resource == RESOURCE_STREAM) {
        release(s, &s->step_wait);
    }
}

void admission_postpone_step(struct session *s, enum resource resource, size_t wanted)
{
    if (!is_exempt(s)) {
        release(s, &s->step_wait);
        s->step_wait.resource = resource;
        s->step_wait.wanted = wanted;
    }
}

void admission_end_step(struct session *s)
{
    release(s, &s->step_wait);
}

static void start_step(struct session *s)
{
    struct admission_wait *w = &s->step_wait;

    if (w->resource != RESOURCE_SLOT) {
        w->is_granted = true;
        w->reserved = w->wanted;
        w->wanted = 0;
        s->engine->memory_reserved += w->reserved;
    }
    s->has_turn = true;
    (void)pipeline_start(s);
    s->has_turn = false;
}

/* ---- attempts of batches, GW-53 ---- */

void attempt_postpone(struct batch *b, enum resource resource, size_t wanted)
{
    if (!batch_has_failed(b)) {
        b->attempt.is_postponed = true;
        b->attempt.lacked = resource;
        b->attempt.bytes_wanted = wanted;
        batch_interrupt(b);
    }
}

static size_t bytes_held(const struct batch *b)
{
    const struct evaluation *v = b->evaluation;
    const size_t of_session = v != NULL && v->step != NULL ? v->step->session->memory.used : 0;
    size_t bytes = b->memory.used + b->attempt.bytes_pinned;

    if (v != NULL) {
        bytes +=
            v->reply_bytes + (of_session > v->session_bytes ? of_session - v->session_bytes : 0);
    }
    return bytes;
}

/* The window of requests limits how many small steps are under way. A step that is postponed asks
 * for twice what it has needed so far, so it is repeated only a few times. */
bool attempt_may_allocate(struct batch *b, size_t bytes)
{
    enum { SMALL_STEP_BYTES = 1 << 10 };
    const size_t needed = bytes_held(b) + bytes;

    if (needed > SMALL_BYTES + SMALL_STEP_BYTES * (b->steps_n + b->copies_n) && !b->is_admitted &&
        !b->has_effects && !admission_permits(TAILQ_FIRST(&b->steps), needed, bytes)) {
        attempt_postpone(b, RESOURCE_STEP, 2 * needed / b->steps_n);
    }
    return !batch_has_failed(b);
}

/* ---- serving the queues ---- */

static bool take_resource(struct admission_wait *w)
{
    const struct session *s = w->session;

    switch (w->resource) {
    case RESOURCE_SLOT:
        return s->user->slots_free > 0;
    case RESOURCE_STREAM:
        /* One step at a time is on its way to a stream, which counts only once it has begun. */
        if (queue_of(w)->has_overdraft || !has_free_stream(s->engine, s->user) || !take_memory(w)) {
            return false;
        }
        w->is_overdraft = queue_of(w)->has_overdraft = true;
        return true;
    case RESOURCE_STEP:
        return s->user->slots_free > 0 && take_memory(w);
    case RESOURCE_UPLOAD:
    case RESOURCES_N:
        break;
    }
    return take_memory(w);
}

/* GW-57 */
static bool has_given_up_on_store(const struct user *u, uint64_t waited_ms)
{
    return u->quorum == QUORUM_LOST || ((u->is_store_silent || u->quorum == QUORUM_AWAITED) &&
                                        waited_ms > u->habits.timeout_ms);
}

/* Admits or refuses the first of a queue. False: it goes on waiting. */
static bool serve_first(struct admission_wait *w)
{
    struct session *s = w->session;
    const uint64_t waited_ms = s->engine->now_ms - w->since_ms;

    if (take_resource(w)) {
        dequeue(w);
        if (w->resource == RESOURCE_UPLOAD) {
            enlarge_input(s);
        } else {
            start_step(s);
        }
    } else if (w->resource == RESOURCE_UPLOAD) {
        if (waited_ms <= s->engine->options->queue_timeout_ms) {
            return false;
        }
        refuse_request(s);
    } else if (has_given_up_on_store(s->user, waited_ms)) {
        pipeline_refuse(s, AVO_UNAVAILABLE);
    } else if (waited_ms > s->engine->options->queue_timeout_ms) {
        pipeline_refuse(s, AVO_BUSY);
    } else {
        return false;
    }
    session_wake(s);
    return true;
}

/* Each round serves one connection of each user, beginning after the user that was served last. */
static void serve_resource(struct engine *e, enum resource resource)
{
    uint64_t *last = &e->last_admitted[resource];
    bool has_served = true;

    for (uint64_t below = *last; has_served; below = UINT64_MAX) {
        struct user *u;

        has_served = below != UINT64_MAX;
        LIST_FOREACH (u, &e->users, link) { /* The ids descend. */
            struct admission_wait *w = TAILQ_FIRST(&u->queues[resource].waits);

            if (w != NULL && u->id < below && serve_first(w)) {
                has_served = true;
                *last = u->id;
            }
        }
    }
}

void admission_serve(struct engine *e)
{
    for (enum resource r = 0; r < RESOURCES_N && admission_has_waiters(e); r++) {
        serve_resource(e, r);
    }
}
