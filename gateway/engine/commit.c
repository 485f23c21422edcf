// SPDX-License-Identifier: Apache-2.0
/* GW-5: runs the steps of a batch on its copies, and writes what has changed. That takes a
 * transaction of the store, unless the batch only overwrites one key. */
#include "client/near.h"
#include "common/level.h"
#include "common/reached.h"
#include "gateway/engine/admission.h"
#include "gateway/engine/chain.h"
#include "gateway/engine/contention.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/evaluate.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/internal.h"
#include "gateway/engine/overwrites.h"
#include "gateway/engine/transaction.h"

/* ---- writing ---- */

static void on_written(struct ask *a, const struct avo_result *result)
{
    struct batch *b = a->batch;

    if (!result_is_failure(result)) {
        batch_note_bytes(b, a->request.value_len);
        b->attempt.written = result->version;
    }
    batch_note_answer(b, result->status);
}

void commit_begin(struct batch *b)
{
    if (b->txn.handle != NULL && b->attempt.is_validated &&
        !batch_has_plant(b, GATEWAY_PLANT_SNAPSHOT_GROWS)) {
        batch_fail(b, AVO_CONFLICT);
    }
    if (!batch_has_failed(b) && b->txn.handle != NULL && !b->attempt.rests_on_watch &&
        (b->writes || !batch_has_plant(b, GATEWAY_PLANT_READS_UNCHECKED))) {
        b->txn.expects_child = chain_allows_child(b);
        batch_ask_txn(b, ASK_COMMIT);
        chain_note_commit(b);
    }
    batch_await(b, BATCH_COMMITTING);
}

/* FWD-16: whether it would matter if the steps ran again. */
static bool has_changed_keys(const struct batch *b)
{
    struct avo_request unused;

    for (const struct copy *k = b->copies; k != NULL; k = k->next) {
        if (cell_write_request(&k->cell, &unused) &&
            !(cell_has_come_and_gone(&k->cell) &&
              batch_has_plant(b, GATEWAY_PLANT_HANDOFF_UNSTORED))) {
            return true;
        }
    }
    return false;
}

static void write_keys(struct batch *b)
{
    for (struct copy *k = b->copies; k != NULL && !batch_has_failed(b); k = k->next) {
        if (!cell_write_request(&k->cell, &k->ask.request)) {
            continue;
        }
        CHECK(b->plan.is_transaction || k->need == NEED_NOTHING ||
              batch_has_plant(b, GATEWAY_PLANT_WRITES_BLIND));
        if (k->cell.keeps_date) {
            dates_mark_write(b->engine, b->user, &k->ask.request);
        }
        if (b->user->forwarding != nullptr && contention_announces(k)) {
            k->ask.request.flags |= CLIENT_WRITES_SHARED_KEY;
        }
        batch_ask_key(k, batch_txn(b), on_written);
        b->attempt.has_writes = true;
    }
    if (b->awaited == 0 && !b->chain.is_link && reads_rest_on_watch(b)) {
        b->attempt.rests_on_watch = true;
    } else if (!b->plan.is_transaction && b->awaited == 0 && !batch_has_failed(b)) {
        reads_confirm(b); /* There is no write whose condition would. */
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
    const bool is_waiting_over = c->waiter != NULL && !blocker_of(c)->may_evaluate(c);

    c->failure = AVO_OK;
    c->is_skipped = c->session->is_remote && (is_waiting_over || !forwarder_of(c)->may_evaluate(c));
    if (is_waiting_over || c->is_skipped) {
        return 0;
    }
    if (c->multi != NULL) {
        return transaction_evaluate(c, b);
    }
    return step_is_still_allowed(c) ? call_evaluate(c, b) : 0;
}

/* Stale values can make correct steps fail. So the error stands only if a majority has them. A
 * batch of several steps is split instead, and answers nothing. */
static void confirm_failure(struct batch *b)
{
    struct failure aside = {.error.buffer.memory = &b->memory};

    if (b->failure.kind != FAILURE_REFUSAL || b->evaluation->fiber == NULL || b->steps_n > 1) {
        return;
    }
    batch_swap_failure(b, &aside);
    reads_confirm(b);
    if (evaluation_wait(b)) {
        batch_swap_failure(b, &aside);
    }
    buffer_clear(&aside.error.buffer);
}

/* FWD-2: the user's rights may have changed while a step of another gateway was suspended. That
 * step has then run with rights that its sender does not have, and must be returned. */
static void check_remote_steps(struct batch *b)
{
    struct call *c = b->user->forwarding == NULL ? NULL : TAILQ_FIRST(&b->steps);

    for (; c != NULL && !batch_has_failed(b); c = TAILQ_NEXT(c, step_link)) {
        if (c->session->is_remote && !c->is_skipped &&
            !batch_has_plant(b, GATEWAY_PLANT_RIGHTS_OF_EXECUTOR) &&
            !forwarder_of(c)->may_evaluate(c)) {
            batch_interrupt(b);
        }
    }
}

static void evaluate_steps(struct batch *b)
{
    struct evaluation *v = b->evaluation;

    for (struct call *c = TAILQ_FIRST(&b->steps); c != NULL && !batch_has_failed(b);
         c = TAILQ_NEXT(c, step_link)) {
        v->step = c;
        if (c->opens) {
            v->opened = nullptr;
            b->opened_lists_n++;
        }
        v->session_bytes = c->session->memory.used;
        c->evaluation = b->evaluations_n;
        note_keys_seen(c);
        const size_t reply_bytes = evaluate_step(b, c);

        v->reply_bytes += reply_bytes;
        v->session_bytes = SIZE_MAX;
        note_keys_seen(c);
        if (v->reply_bytes + b->memory.used > SMALL_BYTES + b->copies_n * sizeof(struct copy)) {
            (void)attempt_may_allocate(b, 0);
        }
        if ((v->reply_bytes > batch_read_bytes_max(b) && b->stream == NULL) ||
            c->session->memory.failed || b->memory.failed) {
            batch_fail(b, AVO_NO_MEMORY);
        }
        if (b->engine->wait_queues_n > 0) {
            parking_offer_turn(b, c);
        }
    }
    b->attempt.has_run_all = !batch_has_failed(b);
    b->evaluation->step = NULL;
    if (b->evaluation->read_ahead != NULL) {
        read_ahead_free(b);
    }
    (void)evaluation_wait(b); /* for what was guessed, or prefetched and not used */
}

/* Does all that may have to wait for the store before the writes can leave. */
static void prepare_writes(struct batch *b)
{
    check_remote_steps(b);
    dates_delete_ended_keys(b);
    if (b->objects != NULL && !batch_has_failed(b)) {
        pager_of(b->engine)->flush(b);
    }
    if (b->plan.holds == HOLDS_WITH_HEARTBEATS && evaluation_wait(b)) {
        reads_hold_destinations(b);
    }
    if (!evaluation_wait(b)) {
        confirm_failure(b);
        return;
    }
    overwrites_judge(b);
    if (batch_has_failed(b)) {
        return;
    }
    dates_prepare_writes(b);
}

void commit_evaluate(struct batch *b, struct fiber *fiber)
{
    struct evaluation evaluation = {.fiber = fiber,
                                    .began_ms = b->engine->now_ms,
                                    .date_ms = dates_now_ms(b->engine),
                                    .cluster_date_ms = dates_cluster_ms(b->engine, b->user)};

    batch_enter(b, BATCH_EVALUATING);
    b->evaluation = &evaluation;
    b->evaluations_n++;
    b->attempt.asked_ms = b->engine->now_ms;
    b->attempt.counts = (struct keyspace_counts){0};
    evaluate_steps(b);
    if (evaluation.has_guessed_wrong && !batch_has_failed(b)) {
        overwrites_end_evaluation(b);
        b->evaluation = NULL;
        attempt_evaluate_again(b);
        return;
    }
    if (b->reader != NULL) { /* It has nothing to write or to confirm. */
        b->evaluation = NULL;
        batch_await(b, BATCH_WRITING);
        return;
    }
    prepare_writes(b);
    overwrites_end_evaluation(b);
    if (b->user->forwarding != NULL && !batch_has_failed(b) && has_changed_keys(b)) {
        b->attempt.ledgers = b->engine->commands->forwarder->prepare(b->user->forwarding, b);
    }
    chain_ensure_write(b);
    b->evaluation = NULL;
    b->txn.is_plain &= b->objects == NULL; /* A root must not outlast its pages. */
    write_keys(b);
}
