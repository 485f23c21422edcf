// SPDX-License-Identifier: Apache-2.0
/* How a batch reads its keys. A writer asks the nearest replica alone. What that shows counts only
 * once the commit or a quorum read has confirmed it (GW-5). */
#include "client/near.h"
#include "common/prefetch.h"
#include "common/reached.h"
#include "gateway/engine/admission.h"
#include "gateway/engine/contention.h"
#include "gateway/engine/evaluate.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/internal.h"
#include "gateway/engine/overwrites.h"
#include "gateway/engine/zone_reads.h"
#include "gateway/objects/key_cache.h"
#include "trusted/wire/value_head.h"

/* ---- reading ---- */

static bool has_version_of(const struct cell *cell, const struct avo_result *read)
{
    return read->status == AVO_OK
               ? cell->existed && memcmp(&read->version, &cell->version, sizeof(read->version)) == 0
               : !cell->existed;
}

static void note_ttl(struct copy *k, uint64_t ttl_ms)
{
    const struct batch *b = k->batch;

    k->cell.ttl_ms = ttl_ms;
    k->ttl_read_took_ms = b->engine->now_ms - b->attempt.asked_ms;
    k->ttl_ends_ms = b->engine->now_ms + ttl_ms;
}

uint64_t reads_time_left(const struct copy *k)
{
    const uint64_t now_ms = k->batch->engine->now_ms;

    return k->ttl_ends_ms > now_ms ? k->ttl_ends_ms - now_ms : 1;
}

static void load(struct copy *k, const struct avo_result *result)
{
    cell_fini(&k->cell);
    cell_init(&k->cell, &k->batch->memory, key_value_max(k->lock->key, k->batch->user->value_max),
              result, k->batch->loan.read != NULL && k->batch->state == BATCH_READING);
    k->is_near = client_result_is_near(result);
    k->ttl_ends_ms = 0;
    if (k->cell.ttl_ms != 0) {
        note_ttl(k, k->cell.ttl_ms);
    }
}

void reads_guess_key(struct copy *k)
{
    load(k, &(struct avo_result){.status = AVO_NOT_FOUND});
    k->state = COPY_GUESSED;
}

enum avo_status reads_accept(struct copy *k, const struct avo_result *result)
{
    struct batch *b = k->batch;
    enum avo_status status = result_is_failure(result) ? result->status : AVO_OK;
    const bool was_guessed = k->state == COPY_GUESSED;

    k->state = COPY_LOADED;
    if (was_guessed) {
        b->evaluation->has_guessed_wrong |= result->status == AVO_OK;
        k->is_near = client_result_is_near(result);
    } else if (status == AVO_OK && !batch_has_failed(b)) {
        b->attempt.bytes_read += result->value_len;
        if (b->plan.reads != READS_ATOMIC) { /* An atomic read does this once. */
            batch_note_bytes(b, b->attempt.bytes_read);
        }
        if (b->attempt.bytes_read <= batch_read_bytes_max(b) &&
            (b->attempt.bytes_read <= SMALL_BYTES || attempt_may_allocate(b, result->value_len))) {
            b->attempt.has_news |= b->history.conflicts > 0 && !has_version_of(&k->cell, result);
            load(k, result);
            if (client_result_is_shared(result) && b->writes && k->origin == COPY_NAMED) {
                contention_note_flag(b, k->lock->key);
            }
            REACHED_IF(k->is_near, "near read");
            b->engine->counters.zone_reads += b->plan.reads == READS_ZONE && k->is_near;
        } else {
            status = AVO_NO_MEMORY;
            if (b->txn.handle != NULL) {
                batch_ask_txn(b, ASK_ABORT);
            }
        }
    }
    return status;
}

static void on_read(struct ask *a, const struct avo_result *result)
{
    struct copy *k = (struct copy *)a;

    batch_note_answer(k->batch, reads_accept(k, result));
}

static void read_key(struct copy *k)
{
    if (k->need == NEED_NOTHING) {
        load(k, &(struct avo_result){.status = AVO_OK}); /* so that a delete is written */
        return;
    }
    k->ask.request =
        (struct avo_request){.op = AVO_GET,
                             .flags = ((k->need & NEED_TTL) != 0 ? AVO_RETURN_TTL : 0U) |
                                      ((k->need & NEED_VALUE) == 0 ? AVO_NO_VALUE : AVO_ANY_KIND)};
    if ((k->batch->plan.reads == READS_NEAR && !k->batch->plan.is_transaction) ||
        k->batch->plan.reads == READS_ZONE) {
        k->ask.request.flags |= CLIENT_READ_NEAR;
    }
    k->is_near = false;
    k->state = COPY_READING;
    batch_ask_key(k, k->role.is_unheld ? NULL : batch_txn(k->batch), on_read);
}

/* ---- destinations (OBJ-19) ---- */

void call_note_destination(struct call *c, struct cell *cell)
{
    struct copy_role *role = &copy_of(cell)->role;

    overwrites_note_destination(c, copy_of(cell)->lock->key);
    role->is_destination = true;
    /* A command may read the bytes of a string without opening an object. */
    role->ignores_change =
        c->batch->steps_n == 1 && !call_is_within_step(c) && cell->kind != AVO_STRING;
    copy_of(cell)->old_kind = (uint8_t)cell->kind;
}

/* A hold would stall the key's readers while the new value is computed and staged. The key is read
 * whole, because a second read beside the transaction might find another version. */
static void choose_hold(struct copy *k)
{
    k->role.ignores_change = false;
    k->role.is_unheld = k->batch->plan.holds == HOLDS_WITH_HEARTBEATS &&
                        !k->batch->plan.guards_verdict && k->batch->history.is_long &&
                        !k->role.is_source && k->need != NEED_NOTHING;
    if (k->role.is_unheld) {
        k->need |= NEED_ALL;
    }
}

static void on_destination_held(struct ask *a, const struct avo_result *result)
{
    struct copy *k = (struct copy *)a;
    const bool is_replaceable = k->role.ignores_change && !k->role.is_source &&
                                result->status == AVO_OK && result->kind == k->old_kind;
    enum avo_status status = result_is_failure(result) ? result->status : AVO_OK;

    if (status == AVO_OK && !has_version_of(&k->cell, result) && !is_replaceable &&
        !batch_has_plant(k->batch, GATEWAY_PLANT_DESTINATION_UNCHECKED)) {
        k->role.is_source = true; /* The next attempt holds it from the start. */
        status = AVO_CONFLICT;
    }
    batch_note_answer(k->batch, status);
}

void reads_hold_destinations(struct batch *b)
{
    for (struct copy *k = b->copies; k != NULL; k = k->next) {
        if (k->role.is_unheld) {
            k->ask.request = (struct avo_request){.op = AVO_GET, .flags = AVO_ANY_KIND};
            batch_ask_key(k, &b->txn, on_destination_held);
        }
    }
}

/* ---- attempts of waiters, BLK-9 ---- */

static bool holds_for_waiters(const struct batch *b, bool (*test)(const struct call *c))
{
    const struct call *c = TAILQ_FIRST(&b->steps);

    while (c != NULL && c->waiter != NULL && test(c)) {
        c = TAILQ_NEXT(c, step_link);
    }
    return c == NULL && b->copies_n == 1;
}

bool reads_may_rest_on_watch(const struct batch *b)
{
    return holds_for_waiters(b, b->engine->commands->blocker->may_be_confirmed);
}

bool reads_rest_on_watch(const struct batch *b)
{
    return b->plan.reads == READS_NEAR && !batch_has_failed(b) &&
           holds_for_waiters(b, b->engine->commands->blocker->is_confirmed);
}

/* ---- the reads of an attempt ---- */

void reads_begin(struct batch *b)
{
    zone_reads_plan(b);
    if (b->plan.reads == READS_ATOMIC) {
        reader_ask(b);
        batch_await(b, BATCH_READING);
        return;
    }
    for (struct copy *k = b->copies; k != NULL && !batch_has_failed(b); k = k->next) {
        if (b->opens &&
            (k->origin == COPY_NAMED || !b->plan.is_transaction)) { /* Any step may open it. */
            k->need |= b->plan.is_transaction ? NEED_VALUE : NEED_ALL;
        }
        if (b->plan.guards_verdict && k->origin == COPY_NAMED) {
            k->need |= NEED_VERSION;
        }
        if (k->role.is_destination) {
            choose_hold(k);
        }
        read_key(k);
    }
    batch_await(b, BATCH_READING);
}

static bool are_near_reads_in_vain(const struct batch *b)
{
    /* For a reader, a quorum read costs no more than to confirm a near one, and cannot conflict. */
    if (!b->writes && !b->plan.is_transaction && b->plan.reads == READS_NEAR) {
        return !reads_rest_on_watch(b);
    }
    return b->history.conflicts > 0 && !b->attempt.has_news && !attempt_may_excuse_conflict(b);
}

bool reads_are_stuck(const struct batch *b)
{
    const struct copy *k = are_near_reads_in_vain(b) ? b->copies : NULL;

    while (k != NULL && !k->is_near) {
        k = k->next;
    }
    return k != NULL && !batch_has_failed(b);
}

void reads_repeat(struct batch *b)
{
    b->attempt.has_news = true;
    b->attempt.bytes_read = 0;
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
    k->is_near |= client_result_is_near(result);
    if (status == AVO_OK && !has_version_of(&k->cell, result)) {
        status = AVO_CONFLICT;
    } else if (status == AVO_OK && result->ttl_ms != 0 && !k->cell.has_new_ttl) {
        note_ttl(k, result->ttl_ms);
    }
    batch_note_answer(b, status);
}

void reads_add_ttl(struct copy *k)
{
    k->need |= NEED_TTL;
    k->state = COPY_READING_TTL;
    k->ask.request = (struct avo_request){.op = AVO_GET, .flags = AVO_RETURN_TTL | AVO_NO_VALUE};
    batch_ask_key(k, batch_txn(k->batch), on_ttl);
}

static void on_version(struct ask *a, const struct avo_result *result)
{
    struct copy *k = (struct copy *)a;
    struct batch *b = k->batch;
    const bool is_same =
        has_version_of(&k->cell, result) &&
        ((a->request.flags & AVO_RETURN_TTL) == 0 ||
         time_left_agrees(reads_time_left(k), result->ttl_ms, b->user->round_trip_us * 1000));

    k->is_near = client_result_is_near(result);
    batch_note_answer(b, result_is_failure(result) ? result->status
                         : is_same                 ? AVO_OK
                                                   : AVO_CONFLICT);
}

static void check_version(struct copy *k, struct store_txn *txn, bool checks_time)
{
    k->ask.request = (struct avo_request){
        .op = AVO_GET,
        .flags = AVO_NO_VALUE |
                 (checks_time && k->is_near && k->ttl_ends_ms != 0 ? AVO_RETURN_TTL : 0U)};
    batch_ask_key(k, txn, on_version);
}

/* A transaction would answer from what it has read, so these reads go beside it. While the steps
 * run, one may yet use a time to live. */
static void check_versions(struct batch *b, bool checks_all)
{
    for (struct copy *k = b->copies; k != NULL; k = k->next) {
        if (k->need != NEED_NOTHING && (checks_all || k->is_near)) {
            check_version(k, NULL, checks_all || k->cell.is_time_used);
        }
    }
}

/* These reads would abort a transaction that holds its keys. */
void reads_check_versions(struct batch *b)
{
    if (plan_is_optimistic(&b->plan) && !b->attempt.is_validated) {
        check_versions(b, true);
    }
}

void reads_confirm(struct batch *b)
{
    if (b->plan.reads == READS_NEAR && !batch_has_plant(b, GATEWAY_PLANT_NEAR_UNCONFIRMED)) {
        check_versions(b, false);
    }
}

/* A transaction validates only what was read through it, so the first key is read once more. */
void reads_need_transaction(struct batch *b, const struct copy *added)
{
    struct copy *first = added == NULL ? b->copies : added->next;

    if (b->plan.is_transaction) {
        return;
    }
    if (first != NULL && first->state != COPY_LOADED) {
        (void)evaluation_wait(b);
    }
    b->plan.is_transaction = true;
    if (first != NULL && first->need != NEED_NOTHING) {
        check_version(first, &b->txn, true);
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
