// SPDX-License-Identifier: Apache-2.0
/*
 * GW-5: a batch reads its keys, runs its steps on the copies, and writes the result if no key has
 * changed. One key takes a conditional write, and several a transaction of the store.
 */
#include "gateway/engine/batch.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/evaluate.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/recent.h"
#include "gateway/engine/transaction.h"
#include "gateway/engine/versions.h"

enum { LONG_BYTES = 16 << 10, KEY_BYTES = 32, PROGRESS_MS_MAX = 60000, PROGRESS_ATTEMPTS = 8 };
/* A restarted transaction holds or fences its keys (TXN-14, TXN-25). That makes rivals wait, so a
 * batch first makes attempts without. */
enum { CONFLICTS_BEFORE_RESTART = 3 };
/* GW-18: a batch that others keep from committing gives its locks up after so many attempts. A
 * reader does so before its first fence, which would hold up the writer that took them. */
enum { TURN = 4, TURN_OF_READER = 2 };
enum { SHARED_BYTES_MAX = 32 << 20 };
/* GW-19: a batch is split after so many conflicts while it held its keys. */
enum { HELD_CONFLICTS_DIRECT = 2, HELD_CONFLICTS_ATOMIC = 10 };

static void read_keys(struct batch *b);
static void read_again(struct batch *b);

static bool has_plant(const struct batch *b, enum gateway_plant plant)
{
    return planted(b->engine->plants, plant);
}

/* Of the values that it reads, and of its replies. Several steps can be split, and stop sooner. */
static size_t bytes_max(const struct batch *b)
{
    return b->steps_n == 1 ? STEP_BYTES_MAX : SHARED_BYTES_MAX;
}

/* ---- asks ---- */

static void send_ask(struct batch *b, struct ask *a, enum ask_kind kind)
{
    a->call = NULL;
    a->txn = kind != ASK_REQUEST || b->is_transaction ? &b->txn : NULL;
    a->kind = kind;
    a->since_ms = b->since_ms; /* Waiting and all attempts share one deadline. */
    STAILQ_INSERT_TAIL(&b->user->asks, a, link);
    b->awaited++;
}

static void on_txn_answer(struct ask *a, const struct avo_result *result)
{
    evaluation_note_answer((struct batch *)a, result->status);
}

static void ask_txn(struct batch *b, enum ask_kind kind)
{
    b->ask.done = on_txn_answer;
    send_ask(b, &b->ask, kind);
}

static void ask_key(struct copy *k, void (*done)(struct ask *a, const struct avo_result *result))
{
    k->ask.request.key = k->lock->key.p;
    k->ask.request.key_len = k->lock->key.n;
    k->ask.done = done;
    send_ask(k->batch, &k->ask, ASK_REQUEST);
}

static void when_answered(struct batch *b, void (*next)(struct batch *b))
{
    if (b->awaited == 0) {
        next(b);
    } else {
        b->next = next;
    }
}

void commit_note_progress(struct batch *b)
{
    if (b->conflicts < PROGRESS_ATTEMPTS && b->engine->now_ms - b->began_ms < PROGRESS_MS_MAX) {
        b->since_ms = b->engine->now_ms;
    }
}

/* Long values and many keys take time. */
static void note_bytes(struct batch *b, size_t n)
{
    if (n + KEY_BYTES * b->copies_n > LONG_BYTES) {
        commit_note_progress(b);
    }
}

/* ---- the end ---- */

/* GW-19: any batch would meet these. All other failures may be due to one step. */
static bool is_failure_of_store(enum avo_status status)
{
    return status == AVO_UNAVAILABLE || status == AVO_BUSY || status == AVO_INDETERMINATE;
}

static void fail_step(const struct batch *b, struct call *c)
{
    enum avo_status status = b->failure;

    if (status == AVO_INDETERMINATE && (!c->writes || has_plant(b, GATEWAY_PLANT_DOUBT_DENIED))) {
        status = AVO_UNAVAILABLE; /* Its reply may rest on writes that never happened. */
    }
    if (b->refusal != NULL) {
        buffer_clear(&c->reply.buffer);
        reply_error(&c->reply, "%s", b->refusal);
    } else if (status == AVO_TOO_BIG && b->copies_n > 1) {
        call_fail_too_large(c);
    } else {
        call_fail(c, status);
    }
}

static void answer_steps(struct batch *b)
{
    struct call *c;

    while ((c = TAILQ_FIRST(&b->steps)) != NULL) {
        TAILQ_REMOVE(&b->steps, c, step_link);
        if (b->failure != AVO_OK) {
            fail_step(b, c);
        } else if (c->multi != NULL) {
            transaction_answer(c);
        }
        pipeline_end(c, b->bytes_read / b->steps_n);
        if (call_may_block(c)) {
            blocker_of(c)->attempt_ended(b, c);
        }
        call_settle(c);
    }
    if (b->failure == AVO_OK) {
        b->engine->commands->blocker->committed(b);
    }
}

static void leave(struct batch *b)
{
    batch_unlock(b, !is_failure_of_store(b->failure));
    if (b->txn.handle != NULL) {
        ask_txn(b, ASK_END);
    }
    when_answered(b, batch_free);
}

static bool may_try_again(const struct batch *b, bool can_split)
{
    unsigned held = b->has_atomic ? HELD_CONFLICTS_ATOMIC : HELD_CONFLICTS_DIRECT;

    if (b->engine->now_ms - b->since_ms > b->user->habits.timeout_ms) {
        return false;
    }
    if (b->is_optional || (!b->writes && !b->has_atomic)) {
        /* Holding costs more than these steps do by themselves. The first conflict of a reader may
         * be with writes that had left before it took its locks. */
        return !b->writes && b->conflicts == 1;
    }
    return !can_split || !b->writes || b->conflicts < CONFLICTS_BEFORE_RESTART + held;
}

static void try_again(struct batch *b)
{
    const bool yields =
        b->has_passed_lock || b->conflicts % TURN == (b->writes ? 0 : TURN_OF_READER);

    if (b->txn.handle != NULL) {
        ask_txn(b, b->conflicts >= CONFLICTS_BEFORE_RESTART ? ASK_RESTART : ASK_END);
    }
    b->failure = AVO_OK;
    b->shares_keys = false;
    batch_drop_scratch(b);
    when_answered(b, yields ? batch_yield : read_keys);
}

/* Whatever has gone wrong may be due to the guess, so it does not count. */
static void read_after_guess(struct batch *b)
{
    if (b->txn.handle != NULL) {
        ask_txn(b, ASK_END);
    }
    b->failure = AVO_OK;
    b->refusal = NULL;
    batch_drop_scratch(b);
    when_answered(b, read_keys);
}

static void note_commit(struct batch *b)
{
    struct engine_counters *counters = &b->engine->counters;

    for (const struct copy *k = b->copies; k != NULL; k = k->next) {
        if (k->cell.has_new_ttl && k->cell.keeps_date) {
            dates_keep(b->engine, k->lock->hash, k->cell.date_ms, b->asked_ms);
        }
        if (b->is_transaction && k->is_opened && k->cell.exists && k->cell.has_new_value) {
            recent_keep(k, NULL);
        }
    }
    counters->batches++;
    counters->batched_commands += b->steps_n;
    counters->keyspace_hits += b->hits;
    counters->keyspace_misses += b->misses;
}

static void conclude(struct batch *b)
{
    const bool can_split = b->steps_n > 1 || TAILQ_FIRST(&b->steps)->is_direct;

    stored_conclude(b);
    if (b->failure == AVO_OK) {
        b->engine->commands->observer.committed(b);
    }
    evaluation_conclude(b);
    if (b->has_guessed && b->failure != AVO_OK && !is_failure_of_store(b->failure)) {
        read_after_guess(b);
        return;
    }
    if (b->failure == AVO_CONFLICT) {
        note_bytes(b, b->bytes + b->bytes_read);
        b->engine->counters.updates_repeated++;
        b->conflicts++;
        if (may_try_again(b, can_split)) {
            try_again(b);
            return;
        }
    } else if (b->failure == AVO_BUSY && b->conflicts > 0) {
        b->failure = AVO_CONFLICT; /* Its attempts have used the time up. */
    }
    if (b->failure == AVO_OK) {
        note_commit(b);
    } else if (can_split &&
               (!is_failure_of_store(b->failure) || has_plant(b, GATEWAY_PLANT_DOUBT_SPLITS))) {
        b->engine->counters.batches_split++;
        pipeline_take_back(&b->steps);
        leave(b);
        return;
    }
    answer_steps(b);
    if (b->failure == AVO_OK && b->writes && b->copies_n > 1 && b->txn.handle != NULL) {
        /* A read that meets an intent takes several round trips more than one that waits here. */
        batch_admit_overwrites(b);
        b->since_ms = b->engine->now_ms;
        ask_txn(b, ASK_SETTLED);
    }
    when_answered(b, leave);
}

/* ---- writing ---- */

static void commit(struct batch *b)
{
    if (b->failure == AVO_OK && b->txn.handle != NULL && b->unchanged_n != b->copies_n &&
        (b->writes || !has_plant(b, GATEWAY_PLANT_READS_UNCHECKED))) {
        ask_txn(b, ASK_COMMIT);
    }
    when_answered(b, conclude);
}

static void on_written(struct ask *a, const struct avo_result *result)
{
    const struct copy *k = (struct copy *)a;
    struct batch *b = k->batch;
    bool has_changed = result->status == AVO_NOT_FOUND || result->status == AVO_MISMATCH;

    if (has_changed) {
        recent_distrust(k);
    } else if (result->status == AVO_OK && !b->is_transaction && a->request.op == AVO_PUT) {
        recent_keep(k, &result->version);
    } else {
        recent_forget(k);
    }
    if (!result_is_failure(result)) {
        note_bytes(b, a->request.value_len);
        ((struct copy *)a)->written = result->version;
    }
    evaluation_note_answer(b, has_changed ? AVO_CONFLICT : result->status);
}

static void write_keys(struct batch *b)
{
    const bool is_checked_later = b->is_transaction || has_plant(b, GATEWAY_PLANT_WRITES_BLIND);

    for (struct copy *k = b->copies; k != NULL && b->failure == AVO_OK; k = k->next) {
        if (is_checked_later || k->need == NEED_NOTHING
                ? cell_write_request(&k->cell, &k->ask.request)
                : cell_commit_request(&k->cell, &k->ask.request)) {
            ask_key(k, on_written);
        }
    }
    if (b->has_guessed && b->awaited == 0 && b->failure == AVO_OK) {
        b->failure = AVO_CONFLICT; /* No write confirms the guess. */
    }
    when_answered(b, commit);
}

/* ---- evaluating ---- */

static void note_keys_seen(const struct call *c)
{
    for (size_t i = 0; c->session->transaction.multi.watches_n > 0 && i < c->uses_n; i++) {
        if (c->uses[i].cell->exists) {
            transaction_saw_key(c->session, c->uses[i].key);
        }
    }
}

void commit_evaluate(struct batch *b)
{
    size_t reply_bytes = 0;

    b->asked_ms = b->engine->now_ms;
    b->hits = b->misses = 0;
    b->has_guessed_wrong = false;
    for (struct call *c = TAILQ_FIRST(&b->steps); c != NULL && b->failure == AVO_OK;
         c = TAILQ_NEXT(c, step_link)) {
        b->step = c;
        note_keys_seen(c);
        if (c->waiter == NULL || blocker_of(c)->may_evaluate(c)) {
            reply_bytes += c->multi != NULL ? transaction_evaluate(c, b) : call_evaluate(c, b);
        }
        note_keys_seen(c);
        if (reply_bytes > bytes_max(b) || c->session->memory.failed || b->memory.failed) {
            b->failure = AVO_NO_MEMORY;
        }
        blocker_of(c)->evaluated(b, c);
    }
    (void)evaluation_wait(b); /* for what was guessed, or prefetched and not used */
    if (b->has_guessed_wrong && b->failure == AVO_OK) {
        read_again(b);
        return;
    }
    if (b->failure == AVO_OK) {
        stored_flush(b);
    }
    (void)evaluation_wait(b);
    write_keys(b);
}

/* ---- reading ---- */

static void load(struct copy *k, const struct avo_result *result)
{
    const struct batch *b = k->batch;

    cell_fini(&k->cell);
    cell_init(&k->cell, &k->batch->memory, b->user->value_max, result);
    if (k->cell.ttl_ms != 0) {
        k->cell.date_ms = dates_find(b->engine, k->lock->hash, k->cell.ttl_ms, b->asked_ms);
    }
}

/* A time to live runs down, so a key that needs its own can only be guessed to be absent. */
void commit_guess_key(struct copy *k)
{
    struct avo_result guess = {.status = AVO_NOT_FOUND};

    if ((k->need & NEED_TTL) == 0) {
        (void)recent_find(k, &guess);
    }
    load(k, &guess);
    k->is_guessed = true;
    k->guessed_kind = guess.kind;
    k->guessed_value = (struct buffer){.memory = &k->batch->memory};
    buffer_append(&k->guessed_value, result_value(&guess));
}

static void judge_guess(struct copy *k, const struct avo_result *result)
{
    if (k->cell.existed ? result->status != AVO_OK || result->kind != k->guessed_kind ||
                              !bytes_equal(result_value(result), buffer_bytes(&k->guessed_value))
                        : result->status == AVO_OK) {
        k->batch->has_guessed_wrong = true;
        recent_forget(k);
    } else if (k->cell.existed) {
        k->cell.version = result->version;
    }
    k->is_guessed = false;
    buffer_clear(&k->guessed_value);
}

/* GW-32. A later attempt may hold its keys, and has to commit to let go of them. */
static bool may_skip_validation(const struct batch *b)
{
    return !b->writes && b->is_transaction && !b->opens && b->conflicts == 0;
}

static void on_read(struct ask *a, const struct avo_result *result)
{
    struct copy *k = (struct copy *)a;
    struct batch *b = k->batch;
    enum avo_status status = result_is_failure(result) ? result->status : AVO_OK;

    k->is_reading = false;
    if (k->is_guessed) {
        judge_guess(k, result);
    } else if (status == AVO_OK && b->failure == AVO_OK) {
        b->bytes_read += result->value_len;
        note_bytes(b, b->bytes_read);
        if (b->bytes_read <= bytes_max(b)) {
            load(k, result);
            b->unchanged_n += may_skip_validation(b) && versions_note(k, result);
        } else {
            status = AVO_NO_MEMORY;
            if (b->txn.handle != NULL) {
                ask_txn(b, ASK_ABORT);
            }
        }
    }
    evaluation_note_answer(b, status);
}

static void read_key(struct copy *k)
{
    const unsigned value_needs = NEED_VALUE | (k->batch->is_transaction ? NEED_VALUE_IN_TXN : 0U);

    if (k->need == NEED_NOTHING) {
        load(k, &(struct avo_result){.status = AVO_OK}); /* so that a delete is written */
        return;
    }
    k->ask.request =
        (struct avo_request){.op = AVO_GET,
                             .flags = ((k->need & NEED_TTL) != 0 ? AVO_RETURN_TTL : 0U) |
                                      ((k->need & value_needs) == 0 ? AVO_NO_VALUE : AVO_ANY_KIND)};
    k->is_reading = true;
    if (may_skip_validation(k->batch)) {
        versions_prefetch(k);
    }
    ask_key(k, on_read);
}

/* A WATCH notes what a step has seen, and a waiter what it has found, even if the batch fails. */
static bool may_guess(const struct batch *b)
{
    const struct call *c;

    if (!b->writes || b->is_transaction || b->opens || b->has_guessed || b->conflicts > 0 ||
        b->failure != AVO_OK || (b->copies->need & NEED_ALL) != NEED_VALUE) {
        return false;
    }
    TAILQ_FOREACH (c, &b->steps, step_link) {
        if (c->session->transaction.multi.watches_n > 0 || c->multi != NULL || c->waiter != NULL) {
            return false;
        }
    }
    return true;
}

static void read_keys(struct batch *b)
{
    struct avo_result guess;

    /* Only a transaction that has had an attempt can be restarted. */
    b->is_transaction =
        b->copies_n > 1 || b->needs_transaction || b->conflicts + 1 >= CONFLICTS_BEFORE_RESTART;
    b->bytes_read = 0;
    b->read_at = b->engine->wait_clock;
    b->read_number = ++b->engine->reads_begun;
    b->unchanged_n = 0;
    b->asked_ms = b->engine->now_ms;
    b->has_guessed = may_guess(b) && recent_find_version(b->copies, &guess);
    if (b->has_guessed) {
        load(b->copies, &guess);
        evaluation_begin(b);
        return;
    }
    for (struct copy *k = b->copies; k != NULL && b->failure == AVO_OK; k = k->next) {
        if (b->opens) { /* Any step may open it. */
            k->need |= b->is_transaction ? NEED_VALUE : NEED_ALL;
        }
        read_key(k);
    }
    when_answered(b, evaluation_begin);
}

/* LUA-7. The transaction answers from what it has read. */
static void read_again(struct batch *b)
{
    b->failure = AVO_CONFLICT;
    stored_conclude(b);
    evaluation_conclude(b);
    b->failure = AVO_OK;
    b->wrong_guesses++;
    b->bytes_read = 0;
    for (struct copy *k = b->copies; k != NULL; k = k->next) {
        read_key(k);
    }
    when_answered(b, evaluation_begin);
}

static void on_ttl(struct ask *a, const struct avo_result *result)
{
    struct copy *k = (struct copy *)a;
    struct batch *b = k->batch;
    enum avo_status status = result_is_failure(result) ? result->status : AVO_OK;

    if (status == AVO_OK && (result->status != AVO_OK || memcmp(&result->version, &k->cell.version,
                                                                sizeof(result->version)) != 0)) {
        status = AVO_CONFLICT;
    } else if (status == AVO_OK && result->ttl_ms != 0) {
        k->cell.ttl_ms = result->ttl_ms;
        k->cell.date_ms = dates_find(b->engine, k->lock->hash, k->cell.ttl_ms, b->asked_ms);
    }
    evaluation_note_answer(b, status);
}

void commit_add_ttl(struct copy *k)
{
    k->need |= NEED_TTL;
    k->ask.request = (struct avo_request){.op = AVO_GET, .flags = AVO_RETURN_TTL | AVO_NO_VALUE};
    ask_key(k, on_ttl);
}

static void on_version(struct ask *a, const struct avo_result *result)
{
    struct copy *k = (struct copy *)a;
    const bool is_same = result->status == AVO_OK
                             ? k->cell.existed && memcmp(&result->version, &k->cell.version,
                                                         sizeof(result->version)) == 0
                             : !k->cell.existed;

    evaluation_note_answer(k->batch, result_is_failure(result) ? result->status
                                     : is_same                 ? AVO_OK
                                                               : AVO_CONFLICT);
}

static void check_version(struct copy *k)
{
    k->ask.request = (struct avo_request){.op = AVO_GET, .flags = AVO_NO_VALUE};
    ask_key(k, on_version);
}

/* A transaction would answer from what it has read. A restarted one holds or fences its keys. */
void commit_check_versions(struct batch *b)
{
    const bool was_transaction = b->is_transaction;

    b->is_transaction = false;
    for (struct copy *k = b->copies; k != NULL && b->conflicts < CONFLICTS_BEFORE_RESTART;
         k = k->next) {
        if (k->need != NEED_NOTHING) {
            check_version(k);
        }
    }
    b->is_transaction = was_transaction;
}

/* A transaction validates only what was read through it, so the first key is read once more. */
void commit_add_key(struct copy *k)
{
    struct batch *b = k->batch;

    if (!b->is_transaction && k->next != NULL) {
        if (k->next->is_reading) {
            (void)evaluation_wait(b);
        }
        b->is_transaction = true;
        if (k->next->need != NEED_NOTHING) {
            check_version(k->next);
        }
    }
    b->has_atomic = true;
    read_key(k);
}

void commit_begin(struct batch *b)
{
    b->began_ms = b->conflicts == 0 ? b->engine->now_ms : b->began_ms;
    read_keys(b);
}
