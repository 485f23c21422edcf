// SPDX-License-Identifier: Apache-2.0
/* How a batch gets the copies of its keys: by reading them, or by guesses that are confirmed. */
#include "gateway/engine/batch.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/evaluate.h"
#include "gateway/engine/recent.h"
#include "gateway/engine/versions.h"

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
void reads_guess_key(struct copy *k)
{
    struct avo_result guess = {.status = AVO_NOT_FOUND};

    if ((k->need & NEED_TTL) == 0) {
        (void)recent_find(k, &guess);
    }
    load(k, &guess);
    k->state = COPY_GUESSED;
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
    const bool was_guessed = k->state == COPY_GUESSED;

    k->state = COPY_LOADED;
    if (was_guessed) {
        judge_guess(k, result);
    } else if (status == AVO_OK && b->failure == AVO_OK) {
        b->bytes_read += result->value_len;
        batch_note_bytes(b, b->bytes_read);
        if (b->bytes_read <= batch_read_bytes_max(b)) {
            load(k, result);
            b->unchanged_n += may_skip_validation(b) && versions_note(k, result);
        } else {
            status = AVO_NO_MEMORY;
            if (b->txn.handle != NULL) {
                batch_ask_txn(b, ASK_ABORT);
            }
        }
    }
    batch_note_answer(b, status);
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
    k->state = COPY_READING;
    if (may_skip_validation(k->batch)) {
        versions_prefetch(k);
    }
    batch_ask_key(k, on_read);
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

void reads_begin(struct batch *b)
{
    struct avo_result guess;

    /* Only a transaction that has had an attempt can be restarted. */
    b->is_transaction = b->copies_n > 1 || b->needs_transaction || b->mode != ATTEMPT_OPTIMISTIC ||
                        b->conflicts + 1 >= CONFLICTS_BEFORE_RESTART;
    b->bytes_read = 0;
    b->read_at = b->engine->wait_clock;
    b->read_number = ++b->engine->reads_begun;
    b->unchanged_n = 0;
    b->asked_ms = b->engine->now_ms;
    b->has_guessed = may_guess(b) && recent_find_version(b->copies, &guess);
    if (b->has_guessed) {
        load(b->copies, &guess);
    }
    for (struct copy *k = b->copies; k != NULL && b->failure == AVO_OK && !b->has_guessed;
         k = k->next) {
        if (b->opens &&
            (k->origin == COPY_NAMED || !b->is_transaction)) { /* Any step may open it. */
            k->need |= b->is_transaction ? NEED_VALUE : NEED_ALL;
        }
        read_key(k);
    }
    batch_await(b, BATCH_READING);
}

void reads_repeat(struct batch *b)
{
    b->bytes_read = 0;
    for (struct copy *k = b->copies; k != NULL; k = k->next) {
        read_key(k);
    }
    batch_await(b, BATCH_READING);
}

static void on_ttl(struct ask *a, const struct avo_result *result)
{
    struct copy *k = (struct copy *)a;
    struct batch *b = k->batch;
    enum avo_status status = result_is_failure(result) ? result->status : AVO_OK;

    k->state = COPY_LOADED;
    if (status == AVO_OK && (result->status != AVO_OK || memcmp(&result->version, &k->cell.version,
                                                                sizeof(result->version)) != 0)) {
        status = AVO_CONFLICT;
    } else if (status == AVO_OK && result->ttl_ms != 0 && !k->cell.has_new_ttl) {
        k->cell.ttl_ms = result->ttl_ms;
        k->cell.date_ms = dates_find(b->engine, k->lock->hash, k->cell.ttl_ms, b->asked_ms);
    }
    batch_note_answer(b, status);
}

void reads_add_ttl(struct copy *k)
{
    k->need |= NEED_TTL;
    k->state = COPY_READING_TTL;
    k->ask.request = (struct avo_request){.op = AVO_GET, .flags = AVO_RETURN_TTL | AVO_NO_VALUE};
    batch_ask_key(k, on_ttl);
}

static void on_version(struct ask *a, const struct avo_result *result)
{
    struct copy *k = (struct copy *)a;
    const bool is_same = result->status == AVO_OK
                             ? k->cell.existed && memcmp(&result->version, &k->cell.version,
                                                         sizeof(result->version)) == 0
                             : !k->cell.existed;

    batch_note_answer(k->batch, result_is_failure(result) ? result->status
                                : is_same                 ? AVO_OK
                                                          : AVO_CONFLICT);
}

static void check_version(struct copy *k)
{
    k->ask.request = (struct avo_request){.op = AVO_GET, .flags = AVO_NO_VALUE};
    batch_ask_key(k, on_version);
}

/* A transaction would answer from what it has read, so these reads go beside it. They would abort
 * one that holds its keys. */
void reads_check_versions(struct batch *b)
{
    const bool was_transaction = b->is_transaction;

    if (b->mode != ATTEMPT_OPTIMISTIC || b->conflicts >= CONFLICTS_BEFORE_RESTART) {
        return;
    }
    b->is_transaction = false;
    for (struct copy *k = b->copies; k != NULL; k = k->next) {
        if (k->need != NEED_NOTHING) {
            check_version(k);
        }
    }
    b->is_transaction = was_transaction;
}

/* A transaction validates only what was read through it, so the first key is read once more. */
void reads_need_transaction(struct batch *b, const struct copy *added)
{
    struct copy *first = added == NULL ? b->copies : added->next;

    if (b->is_transaction) {
        return;
    }
    if (first != NULL && first->state != COPY_LOADED) {
        (void)evaluation_wait(b);
    }
    b->is_transaction = true;
    if (first != NULL && first->need != NEED_NOTHING) {
        check_version(first);
    }
}

void reads_add_key(struct copy *k)
{
    if (k->batch->copies_n > 1) {
        reads_need_transaction(k->batch, k);
    }
    k->batch->purpose = PURPOSE_ATOMIC;
    read_key(k);
}
