// SPDX-License-Identifier: Apache-2.0
/* GW-5: runs the steps of a batch on its copies, and writes what has changed. One key takes a
 * conditional write, and several keys a transaction of the store. */
#include "gateway/engine/batch.h"
#include "gateway/engine/evaluate.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/recent.h"
#include "gateway/engine/transaction.h"

/* ---- writing ---- */

void commit_begin(struct batch *b)
{
    const bool is_unchanged = b->copies_n > 0 && b->unchanged_n == b->copies_n; /* GW-32 */

    if (b->failure == AVO_OK && b->txn.handle != NULL) {
        if (b->mode == ATTEMPT_VALIDATED && !batch_has_plant(b, GATEWAY_PLANT_SNAPSHOT_GROWS)) {
            b->failure = AVO_CONFLICT;
        } else if (!is_unchanged &&
                   (b->writes || !batch_has_plant(b, GATEWAY_PLANT_READS_UNCHECKED))) {
            batch_ask_txn(b, ASK_COMMIT);
        }
    }
    batch_await(b, BATCH_COMMITTING);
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
        batch_note_bytes(b, a->request.value_len);
        ((struct copy *)a)->written = result->version;
    }
    batch_note_answer(b, has_changed ? AVO_CONFLICT : result->status);
}

static void write_keys(struct batch *b)
{
    const bool is_checked_later =
        b->is_transaction || batch_has_plant(b, GATEWAY_PLANT_WRITES_BLIND);

    for (struct copy *k = b->copies; k != NULL && b->failure == AVO_OK; k = k->next) {
        if (is_checked_later || k->need == NEED_NOTHING
                ? cell_write_request(&k->cell, &k->ask.request)
                : cell_commit_request(&k->cell, &k->ask.request)) {
            batch_ask_key(k, on_written);
        }
    }
    if (b->has_guessed && b->awaited == 0 && b->failure == AVO_OK) {
        b->failure = AVO_CONFLICT; /* No write confirms the guess. */
    }
    batch_await(b, BATCH_WRITING);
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

/* Returns the length of the step's reply. */
static size_t evaluate_step(struct batch *b, struct call *c)
{
    if (c->waiter != NULL && !blocker_of(c)->may_evaluate(c)) {
        return 0;
    }
    if (c->multi != NULL) {
        return transaction_evaluate(c, b);
    }
    return step_is_still_allowed(c) ? call_evaluate(c, b) : 0;
}

void commit_evaluate(struct batch *b)
{
    size_t reply_bytes = 0;

    batch_enter(b, BATCH_EVALUATING);
    b->asked_ms = b->engine->now_ms;
    b->evaluation++;
    b->step = TAILQ_FIRST(&b->steps);
    b->turns_n = 0;
    b->slice_began_us = 0;
    b->hits = b->misses = 0;
    b->has_guessed_wrong = false;
    for (struct call *c = TAILQ_FIRST(&b->steps); c != NULL && b->failure == AVO_OK;
         c = TAILQ_NEXT(c, step_link)) {
        b->step = c;
        c->evaluation = b->evaluation;
        note_keys_seen(c);
        reply_bytes += evaluate_step(b, c);
        note_keys_seen(c);
        if (reply_bytes > batch_read_bytes_max(b) || c->session->memory.failed ||
            b->memory.failed) {
            b->failure = AVO_NO_MEMORY;
        }
        if (b->engine->wait_queues_n > 0) {
            parking_offer_turn(b, c);
        }
    }
    b->step = b->failure == AVO_OK ? NULL : b->step;
    (void)evaluation_wait(b); /* for what was guessed, or prefetched and not used */
    if (b->has_guessed_wrong && b->failure == AVO_OK) {
        attempt_evaluate_again(b);
        return;
    }
    if (b->failure == AVO_OK) {
        stored_flush(b);
    }
    (void)evaluation_wait(b);
    write_keys(b);
}
