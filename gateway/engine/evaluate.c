// SPDX-License-Identifier: Apache-2.0
/* One fiber evaluates batch after batch, and another takes over only when it is suspended. So most
 * turns of the loop switch stacks twice, however many batches they have. */
#include "gateway/engine/evaluate.h"

#include "gateway/engine/fiber/fiber.h"
#include "gateway/engine/transaction.h"

/* Paused batches may stay so for long, and must leave fibers to the others. */
enum { FIBERS_MAX = 256, FIBERS_KEPT = 16, PAUSED_MAX = FIBERS_MAX / 2 };
enum { SHARED_ATTEMPTS = 2, WRONG_GUESSES_MAX = 4 };

TAILQ_HEAD(batch_queue, batch);

struct evaluator {
    struct batch_queue fresh, resumable, paused;
    struct fiber *running, *idle[FIBERS_MAX];
    size_t fibers_n, idle_n, paused_n;
};

struct effect {
    call_effect *run;
    struct call *step;
    size_t n; /* bytes that follow */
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
            b->fiber = v->running;
            commit_evaluate(b);
        }
        v->idle[v->idle_n++] = v->running;
        fiber_yield(v->running);
    }
}

/* A batch that has failed runs no step, and so needs no fiber. */
static void fail_for_memory(struct batch *b)
{
    b->failure = b->failure == AVO_OK ? AVO_NO_MEMORY : b->failure;
    commit_evaluate(b);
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
    f = v->fibers_n < FIBERS_MAX ? fiber_new(work, v) : NULL;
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
        v->running = b->fiber;
        fiber_resume(v->running);
    }
    while (!TAILQ_EMPTY(&v->fresh) && (v->running = take_fiber(v)) != NULL) {
        fiber_resume(v->running);
    }
    while (v->fibers_n == 0 && (b = pop(&v->fresh)) != NULL) {
        fail_for_memory(b);
    }
    if (v->idle_n == v->fibers_n) {
        keep_idle_fibers(v, FIBERS_KEPT);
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

bool evaluation_wait(struct batch *b)
{
    if (b->awaited > 0) {
        batch_enter(b, BATCH_SUSPENDED);
        fiber_yield(b->fiber);
        if (b->failure == AVO_OK) {
            batch_note_progress(b);
        }
    }
    return b->failure == AVO_OK;
}

static void on_side_answer(struct ask *ask, const struct avo_result *result)
{
    struct side_ask *a = (struct side_ask *)ask;
    struct batch *b = a->batch;

    batch_note_answer(b, a->done(a, result));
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
    return c->batch->failure != AVO_OK || c->batch->memory.failed || c->session->memory.failed;
}

bool call_pause(struct call *c)
{
    struct batch *b = c->batch;
    struct evaluator *v = b->engine->evaluator;

    if (call_has_failed(c) || v->paused_n == PAUSED_MAX) {
        return false;
    }
    batch_enter(b, BATCH_PAUSED);
    TAILQ_INSERT_TAIL(&v->paused, b, evaluation_link);
    v->paused_n++;
    fiber_yield(b->fiber);
    v->paused_n--;
    batch_note_progress(b);
    return !call_has_failed(c);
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
        b->step->company = COMPANY_NONE;
        b->failure = b->failure == AVO_OK ? AVO_USAGE : b->failure;
    }
    return b->steps_n == 1;
}

/* A step that others have overtaken keeps its locks, or it might never commit. */
void call_share_keys(struct call *c)
{
    if (c->batch->conflicts < SHARED_ATTEMPTS) {
        batch_share_keys(c->batch);
    }
}

void call_abort(struct call *c, const char *error)
{
    if (call_isolate(c) && c->batch->failure == AVO_OK) {
        c->batch->failure = AVO_USAGE;
        c->batch->refusal = error;
    }
}

/* ---- further keys ---- */

/* NULL: the batch has failed. */
static struct copy *open_copy(struct batch *b, struct bytes key, unsigned need)
{
    struct copy *k = b->failure == AVO_OK ? batch_find_copy(b, key) : NULL;

    if (k == NULL && b->failure == AVO_OK && (k = batch_add_copy(b, key)) != NULL) {
        k->need = need;
        k->is_scratch = need == NEED_NOTHING;
        k->is_opened = !k->is_scratch;
        reads_add_key(k);
    }
    return k;
}

struct cell *evaluation_overwrite(struct batch *b, struct bytes key)
{
    struct copy *k = open_copy(b, key, NEED_NOTHING);

    return k == NULL || (k->is_reading && !evaluation_wait(b)) ? NULL : &k->cell;
}

/* A key that is read with its time to live cannot share a quorum read with others. */
static unsigned usual_need(const struct batch *b)
{
    return b->is_transaction ? NEED_VALUE : NEED_ALL;
}

static struct cell *open_cell(struct call *c, unsigned space, struct bytes key, unsigned need,
                              bool may_guess)
{
    struct batch *b = c->batch;
    uint8_t room[KEY_MAX];
    struct copy *k = open_copy(b, key_space_join(space, key, room), need | usual_need(b));
    bool needs_read;

    CHECK(b->opens);
    if (k == NULL) {
        return NULL;
    }
    if (k->is_reading && !k->is_guessed && may_guess) {
        reads_guess_key(k);
    }
    /* A guess has no time to live, and a WATCH must not take one for something that it has seen. */
    needs_read = !k->is_guessed || ((need & NEED_TTL) != 0 && k->cell.existed) ||
                 c->session->transaction.multi.watches_n > 0;
    if (k->is_reading && needs_read && !evaluation_wait(b)) {
        return NULL;
    }
    if (b->has_guessed_wrong) { /* It will be evaluated again. */
        return &k->cell;
    }
    if ((need & ~k->need & NEED_TTL) != 0 && k->cell.existed && !k->cell.has_new_ttl) {
        reads_add_ttl(k);
        if (!evaluation_wait(b)) {
            return NULL;
        }
    }
    if (k->cell.exists) {
        transaction_saw_key(c->session, k->lock->key);
    }
    return &k->cell;
}

struct cell *call_open(struct call *c, unsigned space, struct bytes key, unsigned rights)
{
    return call_may_use(c, space, key, rights | ACCESS_READ)
               ? open_cell(c, space, key, NEED_ALL, false)
               : NULL;
}

/* Steps that wait for their keys one after the other would take a round trip for each. */
struct cell *evaluation_open_nested(struct call *c, struct bytes key)
{
    const struct batch *b = c->batch;
    const bool may_guess =
        b->is_transaction && b->steps_n > 1 && b->wrong_guesses < WRONG_GUESSES_MAX;

    return call_may_use(c, c->database, key, ACCESS_READ)
               ? open_cell(c, c->database, key, call_need(c) & NEED_TTL, may_guess)
               : NULL;
}

void call_prefetch(struct call *c, unsigned space, struct bytes key)
{
    uint8_t room[KEY_MAX];

    if (key.n > 0 && key.n <= KEY_MAX - key_space_head_len(space) &&
        (space != 0 || key_space_of(key) == 0) && session_may(c->session, ACCESS_READ, key)) {
        (void)open_copy(c->batch, key_space_join(space, key, room), usual_need(c->batch));
    }
}

/* ---- effects ---- */

static void run_effects(struct buffer *effects)
{
    const struct bytes all = buffer_bytes(effects);
    struct effect effect;

    for (size_t at = 0; at < all.n; at += sizeof(effect) + effect.n) {
        memcpy(&effect, all.p + at, sizeof(effect));
        effect.run(effect.step, (struct bytes){all.p + at + sizeof(effect), effect.n});
    }
}

void call_defer(struct call *c, call_effect *effect, const struct bytes *parts, size_t parts_n)
{
    struct buffer at_once = {.memory = &c->session->memory};
    struct effect head = {effect, c->parent != NULL ? c->parent : c, 0};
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
