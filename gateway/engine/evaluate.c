// SPDX-License-Identifier: Apache-2.0
/* One fiber evaluates batch after batch, and another takes over only when it is suspended. So most
 * turns of the loop switch stacks twice, however many batches they have. */
#include "gateway/engine/evaluate.h"

#include "gateway/engine/fiber/fiber.h"

enum { FIBERS_MAX = 256, FIBERS_KEPT = 16 };
/* GW-36 */
enum { SLICE_US = 2000, LONG_MS = 50, LONG_TURNS = 8, HEARTBEAT_MS = 50 };
enum { WORK_PER_US = 5 }; /* for an engine without a clock */

TAILQ_HEAD(batch_queue, batch);

struct evaluator {
    struct batch_queue fresh, resumable, paused;
    struct fiber *running, *idle[FIBERS_MAX];
    size_t fibers_max, fibers_n, idle_n, paused_n;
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

static void work(void *arg)
{
    struct evaluator *v = arg;

    for (;;) {
        struct batch *b;

        while ((b = pop(&v->fresh)) != NULL) {
            commit_evaluate(b, v->running);
        }
        v->idle[v->idle_n++] = v->running;
        fiber_yield(v->running);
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
    }
    TAILQ_INSERT_TAIL(&e->evaluator->fresh, b, evaluation_link);
    e->are_batches_due = true;
}

static struct fiber *take_fiber(struct evaluator *v)
{
    struct fiber *f;

    if (v->idle_n > 0) {
        return v->idle[--v->idle_n];
    }
    f = v->fibers_n < v->fibers_max ? fiber_new(work, v) : NULL;
    v->fibers_n += f != NULL;
    return f;
}

static void keep_idle_fibers(struct evaluator *v, size_t n)
{
    for (; v->idle_n > n; v->fibers_n--) {
        fiber_free(v->idle[--v->idle_n]);
    }
}

void evaluator_run(struct engine *e)
{
    struct evaluator *v = e->evaluator;
    struct batch *b;

    if (v == NULL) {
        return;
    }
    while ((b = pop(&v->resumable)) != NULL) {
        batch_enter(b, BATCH_EVALUATING);
        v->running = b->evaluation->fiber;
        fiber_resume(v->running);
    }
    while (!TAILQ_EMPTY(&v->fresh) && (v->running = take_fiber(v)) != NULL) {
        fiber_resume(v->running);
    }
    while (v->fibers_n == 0 && (b = pop(&v->fresh)) != NULL) {
        fail_for_memory(b);
    }
    v->needs_spares |= v->fibers_n - v->idle_n > FIBERS_KEPT;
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
    while (evaluator_has_paused(e)) {
        evaluation_resume(pop(&e->evaluator->paused));
    }
}

bool evaluator_has_paused(const struct engine *e)
{
    return e->evaluator != NULL && !TAILQ_EMPTY(&e->evaluator->paused);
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
    }
    buffer_clear(&b->effects);
}
