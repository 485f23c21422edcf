// SPDX-License-Identifier: Apache-2.0
/* One fiber evaluates batch after batch, and another takes over only when it is suspended. So most
 * turns of the loop switch stacks twice, however many batches they have. */
#include "gateway/engine/evaluate.h"

#include "gateway/engine/admission.h"
#include "gateway/engine/fiber/fiber.h"
#include "gateway/engine/hooks.h"

enum { FIBERS_MAX = 256, FIBERS_KEPT = 16 };
/* GW-36 */
enum { SLICE_US = 2000, PERIOD_US = 3000, LONG_MS = 50, LONG_TURNS = 8, HEARTBEAT_MS = 50 };
enum { WORK_PER_US = 5 }; /* for an engine without a clock */

TAILQ_HEAD(batch_queue, batch);

struct evaluator {
    struct batch_queue fresh, resumable, paused;
    struct batch_queue deferred; /* Their users hold their share of the fibers. */
    uint64_t period_began_us;    /* 0: nothing has run in this period */
    bool is_period_over, has_freed_fiber;
    struct fiber *running, *idle[FIBERS_MAX];
    size_t fibers_max, fibers_n, idle_n, paused_n;
    size_t held_n;    /* by batches */
    uint64_t turns_n; /* how often a batch has left its fiber to wait */
    bool needs_spares;
};

/* ---- scheduling ---- */

static struct batch *pop(struct batch_queue *q)
{
    struct batch *b = TAILQ_FIRST(q);

    if (b != NULL) {
        TAILQ_REMOVE(q, b, evaluation_link);
    }
    return b;
}

static void begin_period(struct evaluator *v)
{
    v->period_began_us = 0;
    v->is_period_over = false;
}

/* GW-36: the sockets and the replicas are served again after a few slices. */
static bool has_time(const struct engine *e)
{
    struct evaluator *v = e->evaluator;

    if (e->clock_us != NULL && !v->is_period_over) {
        const uint64_t now_us = e->clock_us();

        v->period_began_us = v->period_began_us == 0 ? now_us : v->period_began_us;
        v->is_period_over = now_us - v->period_began_us > PERIOD_US;
    }
    return !v->is_period_over;
}

/* GW-21: a user's share is a multiple of the fibers that nobody holds, so some are always left for
 * the next user. Scans and scripts get less, and so leave some for their own user too. */
static bool is_within_share(const struct evaluator *v, const struct batch *b)
{
    return b->user->fibers_n < (b->opens ? 1 : 4) * (v->fibers_max - v->held_n);
}

/* The oldest deferred batch that may run now, or else the next fresh one that may; or NULL. */
static struct batch *next_batch(struct engine *e)
{
    struct evaluator *v = e->evaluator;
    struct batch *b = v->has_freed_fiber ? TAILQ_FIRST(&v->deferred) : NULL;

    while (b != NULL && !is_within_share(v, b)) {
        b = TAILQ_NEXT(b, evaluation_link);
    }
    v->has_freed_fiber = b != NULL;
    if (b != NULL) {
        TAILQ_REMOVE(&v->deferred, b, evaluation_link);
        e->counters.waiting_for_fibers--;
        b->began_ms = b->since_ms = e->now_ms; /* This wait does not use up its timeout. */
        return b;
    }
    while ((b = pop(&v->fresh)) != NULL && !is_within_share(v, b)) {
        TAILQ_INSERT_TAIL(&v->deferred, b, evaluation_link);
        e->counters.waiting_for_fibers++;
    }
    return b;
}

static bool has_batches_to_begin(const struct evaluator *v)
{
    return !TAILQ_EMPTY(&v->fresh) || (v->has_freed_fiber && !TAILQ_EMPTY(&v->deferred));
}

static void evaluate(struct evaluator *v, struct batch *b)
{
    struct user *u = b->user;
    const uint64_t turns_n = v->turns_n;

    u->fibers_n++;
    v->held_n++;
    commit_evaluate(b, v->running);
    u->fibers_n--;
    v->held_n--;
    v->has_freed_fiber |= v->turns_n != turns_n;
}

static void work(void *arg)
{
    struct engine *e = arg;
    struct evaluator *v = e->evaluator;

    for (;;) {
        struct batch *b = next_batch(e);

        if (b != NULL) {
            evaluate(v, b);
        }
        if (!has_batches_to_begin(v) || !has_time(e)) {
            v->idle[v->idle_n++] = v->running;
            fiber_yield(v->running);
        }
    }
}

/* A batch that has failed runs no step, and so needs no fiber. */
static void fail_for_memory(struct batch *b)
{
    batch_fail(b, AVO_NO_MEMORY);
    commit_evaluate(b, NULL);
}

void evaluation_begin(struct batch *b)
{
    struct engine *e = b->engine;

    batch_enter(b, BATCH_RUNNABLE);
    if (e->evaluator == NULL) {
        e->evaluator = memory_take(&e->memory, sizeof(*e->evaluator));
        if (e->evaluator == NULL) {
            fail_for_memory(b);
            return;
        }
        memset(e->evaluator, 0, sizeof(*e->evaluator));
        e->evaluator->fibers_max =
            e->fibers_max != 0 && e->fibers_max < FIBERS_MAX ? e->fibers_max : FIBERS_MAX;
        TAILQ_INIT(&e->evaluator->fresh);
        TAILQ_INIT(&e->evaluator->resumable);
        TAILQ_INIT(&e->evaluator->paused);
        TAILQ_INIT(&e->evaluator->deferred);
    }
    TAILQ_INSERT_TAIL(&e->evaluator->fresh, b, evaluation_link);
    e->are_batches_due = true;
}

static struct fiber *take_fiber(struct engine *e)
{
    struct evaluator *v = e->evaluator;
    struct fiber *f;

    if (v->idle_n > 0) {
        return v->idle[--v->idle_n];
    }
    f = v->fibers_n < v->fibers_max ? fiber_new(work, e) : NULL;
    v->fibers_n += f != NULL;
    return f;
}

static void keep_idle_fibers(struct evaluator *v, size_t n)
{
    for (; v->idle_n > n; v->fibers_n--) {
        fiber_free(v->idle[--v->idle_n]);
    }
}

bool evaluator_run(struct engine *e)
{
    struct evaluator *v = e->evaluator;
    struct batch *b;
    bool has_overrun;

    if (v == NULL) {
        return true;
    }
    begin_period(v);
    while (!TAILQ_EMPTY(&v->resumable) && has_time(e)) {
        b = pop(&v->resumable);
        batch_enter(b, BATCH_EVALUATING);
        v->running = b->evaluation->fiber;
        fiber_resume(v->running);
    }
    has_overrun = v->is_period_over;
    begin_period(v); /* Long steps do not keep new ones waiting. */
    while (has_batches_to_begin(v) && has_time(e) && (v->running = take_fiber(e)) != NULL) {
        fiber_resume(v->running);
    }
    while (v->fibers_n == 0 && (b = pop(&v->fresh)) != NULL) {
        fail_for_memory(b);
    }
    v->needs_spares |= v->fibers_n - v->idle_n > FIBERS_KEPT;
    return !has_overrun && !v->is_period_over;
}

void evaluator_trim(struct engine *e)
{
    struct evaluator *v = e->evaluator;

    if (v != NULL) {
        keep_idle_fibers(v, v->needs_spares ? FIBERS_MAX : FIBERS_KEPT);
        v->needs_spares = false;
    }
}

void evaluator_unpause(struct engine *e)
{
    struct evaluator *v = e->evaluator;

    /* Paused batches take turns, so those that have got their answers need not wait for all. */
    if (v != NULL && !TAILQ_EMPTY(&v->paused)) {
        evaluation_resume(pop(&v->paused));
    }
}

bool evaluator_has_backlog(const struct engine *e)
{
    const struct evaluator *v = e->evaluator;

    return v != NULL && (!TAILQ_EMPTY(&v->paused) || !TAILQ_EMPTY(&v->resumable) ||
                         (v->is_period_over && has_batches_to_begin(v)));
}

void evaluator_fini(struct engine *e)
{
    if (e->evaluator != NULL) {
        keep_idle_fibers(e->evaluator, 0);
        CHECK(e->evaluator->fibers_n == 0);
        memory_give(&e->memory, e->evaluator, sizeof(*e->evaluator));
    }
}

/* ---- waiting ---- */

void evaluation_resume(struct batch *b)
{
    batch_enter(b, BATCH_RUNNABLE);
    TAILQ_INSERT_TAIL(&b->engine->evaluator->resumable, b, evaluation_link);
    b->engine->are_batches_due = true;
}

static enum avo_status on_heartbeat(struct side_ask *a, const struct avo_result *result)
{
    memory_give(&a->batch->memory, a, sizeof(*a));
    return result->status;
}

static void on_side_answer(struct ask *ask, const struct avo_result *result)
{
    struct side_ask *a = (struct side_ask *)ask;
    struct batch *b = a->batch;

    batch_note_answer(b, a->done(a, result));
}

static void send_heartbeat(struct batch *b)
{
    struct side_ask *a = memory_take(&b->memory, sizeof(*a));

    if (a != NULL) {
        *a = (struct side_ask){.ask.done = on_side_answer, .batch = b, .done = on_heartbeat};
        b->evaluation->heartbeat_ms = b->engine->now_ms;
        batch_send(b, &a->ask, ASK_HEARTBEAT, &b->txn);
    }
}

/* Leaves the fiber, and returns when the batch has been resumed. */
static void take_turn(struct batch *b, enum batch_state state)
{
    const struct engine *e = b->engine;

    batch_enter(b, state);
    e->evaluator->turns_n++;
    fiber_yield(b->evaluation->fiber);
    b->evaluation->slice_began_us = 0;
    b->history.is_long |=
        ++b->evaluation->turns_n >= LONG_TURNS && e->now_ms - b->attempt.asked_ms >= LONG_MS;
    if (batch_has_failed(b)) {
        return;
    }
    batch_note_progress(b);
    if (b->plan.holds == HOLDS_WITH_HEARTBEATS && !b->attempt.is_validated &&
        e->now_ms - b->evaluation->heartbeat_ms >= HEARTBEAT_MS) {
        send_heartbeat(b);
    }
}

bool evaluation_wait(struct batch *b)
{
    if (b->awaited > 0) {
        take_turn(b, BATCH_SUSPENDED);
    }
    return !batch_has_failed(b);
}

void evaluation_send(struct batch *b, struct side_ask *a)
{
    a->batch = b;
    a->ask.done = on_side_answer;
    batch_send(b, &a->ask, ASK_REQUEST, NULL);
    b->purpose = PURPOSE_ATOMIC;
}

struct store_txn *evaluation_need_transaction(struct batch *b)
{
    reads_need_transaction(b, NULL);
    b->txn.is_plain = b->txn.only_removes = false;
    /* At a shared key, a commit is mostly declined for a competing write that is under way. Intents
     * would make the replicas decline the commits of the others in turn. */
    b->txn.avoids_intents = b->history.conflicts < 2;
    return &b->txn;
}

void evaluation_send_in_transaction(struct batch *b, struct side_ask *a, enum ask_kind kind)
{
    CHECK(b->plan.is_transaction);
    b->attempt.has_writes |= kind == ASK_REQUEST;
    a->batch = b;
    a->ask.done = on_side_answer;
    batch_send(b, &a->ask, kind, &b->txn);
}

bool call_has_failed(const struct call *c)
{
    return batch_has_failed(c->batch) || c->batch->memory.failed || c->session->memory.failed;
}

/* False: too many batches are paused. */
static bool pause_batch(struct batch *b)
{
    struct evaluator *v = b->engine->evaluator;

    /* Paused batches may stay so for long, and must leave fibers to the others. */
    if (v->paused_n == v->fibers_max / 2) {
        return false;
    }
    TAILQ_INSERT_TAIL(&v->paused, b, evaluation_link);
    v->paused_n++;
    take_turn(b, BATCH_PAUSED);
    v->paused_n--;
    return true;
}

bool call_pause(struct call *c)
{
    return !call_has_failed(c) && pause_batch(c->batch) && !call_has_failed(c);
}

void evaluation_check_slice(struct batch *b)
{
    const struct engine *e = b->engine;
    const uint64_t now_us = e->clock_us != NULL ? e->clock_us() : b->evaluation->work / WORK_PER_US;

    (void)attempt_may_allocate(b, 0);
    if (b->evaluation->slice_began_us == 0) {
        b->evaluation->slice_began_us = now_us;
    } else if (now_us > b->evaluation->slice_began_us + SLICE_US) {
        b->evaluation->paused_us += now_us - b->evaluation->slice_began_us;
        b->evaluation->slice_began_us = now_us;
        (void)pause_batch(b);
    }
}

void call_poll(void *call)
{
    evaluation_poll(((struct call *)call)->batch);
}

bool call_poll_long(void *call)
{
    enum { LONG_PIECE_US = 50 };
    const struct call *c = call;

    c->batch->evaluation->work += (uint64_t)LONG_PIECE_US * WORK_PER_US;
    evaluation_check_slice(c->batch);
    return !call_has_failed(c);
}

uint64_t call_paused_us(const struct call *c)
{
    return c->batch->evaluation->paused_us;
}

bool call_validate(struct call *c)
{
    if (evaluation_wait(c->batch)) {
        reads_check_versions(c->batch);
    }
    return evaluation_wait(c->batch);
}

/* ---- steps that take long, or give up ---- */

bool call_may_allocate(struct call *c, size_t bytes)
{
    return attempt_may_allocate(c->batch, bytes);
}

size_t call_copies_n(const struct call *c)
{
    return c->batch->copies_n;
}

bool call_isolate(struct call *c)
{
    struct batch *b = c->batch;

    if (b->steps_n > 1) {
        b->evaluation->step->company = COMPANY_NONE;
        batch_fail(b, AVO_USAGE);
    }
    return b->steps_n == 1;
}

/* A step that others have overtaken keeps its locks, or it might never commit. */
void call_share_keys(struct call *c)
{
    struct batch *b = c->batch;

    if (c->session->is_remote) { /* FWD-11: only its own gateway could kill it. */
        c->session->is_leaving = true;
        batch_interrupt(b);
        return;
    }
    b->history.is_long = true;
    if (b->attempt.is_validated || b->history.conflicts == 0) {
        batch_share_keys(b);
    }
}

void call_abort(struct call *c, const char *error)
{
    if (call_isolate(c)) {
        batch_refuse(c->batch, error);
    }
}

void call_note_limit(struct call *c)
{
    const struct bytes reply = buffer_bytes(&c->reply.buffer);
    struct batch *b = c->batch;
    const char *suffix = "";

    /* Values that were never of one instant can send a correct script to a limit (LUA-5). */
    if (!c->is_on_copies || batch_has_plant(b, GATEWAY_PLANT_LIMIT_TEARS) || !call_isolate(c) ||
        (c->parent != NULL && b->copies_n > 1 && !call_validate(c))) {
        return;
    }
    if (reply.n < strlen("-\r\n")) {
        batch_fail(b, AVO_NO_MEMORY);
        return;
    }
    if (c != b->evaluation->step && b->evaluation->step->multi != NULL) {
        suffix = "; the whole transaction was discarded";
    } else if (c != b->evaluation->step) {
        suffix = "; the script has written nothing";
    }
    batch_fail_with_error(b, AVO_USAGE, (struct bytes){reply.p + 1, reply.n - strlen("-\r\n")},
                          suffix);
}

/* ---- effects ---- */

bool effects_next(struct bytes *rest, struct effect *ret, struct bytes *ret_data)
{
    if (rest->n == 0) {
        return false;
    }
    memcpy(ret, rest->p, sizeof(*ret));
    *ret_data = (struct bytes){rest->p + sizeof(*ret), ret->n};
    *rest = (struct bytes){ret_data->p + ret->n, rest->n - sizeof(*ret) - ret->n};
    return true;
}

/* Those of remote sessions run at their own gateways (FWD-10). */
static void run_effects(struct buffer *effects)
{
    struct bytes rest = buffer_bytes(effects), data;
    struct effect effect;

    while (effects_next(&rest, &effect, &data)) {
        if (!effect.step->session->is_remote) {
            effect.run(effect.step, data);
        }
    }
}

void call_defer(struct call *c, call_effect *effect, const struct bytes *parts, size_t parts_n)
{
    struct buffer at_once = {.memory = &c->session->memory};
    struct effect head = {effect, c->parent != NULL ? c->parent : c,
                          c->is_on_copies ? c->batch->evaluation->step : c, 0};
    uint8_t *to;

    for (size_t i = 0; i < parts_n; i++) {
        head.n += parts[i].n;
    }
    to = buffer_extend(c->is_on_copies ? &c->batch->effects : &at_once, sizeof(head) + head.n);
    if (to == NULL) {
        return;
    }
    memcpy(to, &head, sizeof(head));
    to += sizeof(head);
    for (size_t i = 0; i < parts_n; to += parts[i++].n) {
        bytes_copy(to, parts[i]);
    }
    run_effects(&at_once);
    buffer_clear(&at_once);
}

void evaluation_conclude(struct batch *b, bool has_committed)
{
    if (has_committed) {
        run_effects(&b->effects);
        b->engine->commands->observer.effects_ended(b);
    }
    buffer_clear(&b->effects);
}
