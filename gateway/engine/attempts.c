// SPDX-License-Identifier: Apache-2.0
/*
 * GW-5: a batch reads its keys, runs its steps on the copies, and writes the result if no key has
 * changed. This file moves it from state to state, and decides what follows a failed attempt.
 */
#include "gateway/engine/admission.h"
#include "gateway/engine/chain.h"
#include "gateway/engine/contention.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/evaluate.h"
#include "gateway/engine/group.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/internal.h"
#include "gateway/engine/leftovers.h"
#include "gateway/engine/ranges.h"
#include "gateway/engine/transaction.h"

enum { LONG_BYTES = 16 << 10, KEY_BYTES = 32, PROGRESS_MS_MAX = 60000, PROGRESS_ATTEMPTS = 8 };
/* Nobody waits longer than this for an intent whose owner sends no heartbeats (TXN-13). */
enum { SLOW_ATTEMPT_MS = 1000 };

/* ---- asks ---- */

void batch_send(struct batch *b, struct ask *a, enum ask_kind kind, struct store_txn *txn)
{
    a->call = NULL;
    a->batch = b;
    a->txn = txn;
    a->kind = kind;
    a->since_ms = b->since_ms; /* Waiting and all attempts share one deadline. */
    b->has_effects |=
        kind == ASK_MULTI_PUT && (TAILQ_FIRST(&b->steps)->command->flags & COMMAND_SCAN) != 0;
    STAILQ_INSERT_TAIL(&b->user->asks, a, link);
    batch_expect_answer(b);
}

static void on_txn_answer(struct ask *a, const struct avo_result *result)
{
    struct batch *b = (struct batch *)a;

    if (a->kind == ASK_COMMIT) {
        b->attempt.written = result->version;
    }
    batch_note_answer(b, result->status);
}

void batch_ask_txn(struct batch *b, enum ask_kind kind)
{
    b->ask.done = on_txn_answer;
    batch_send(b, &b->ask, kind, &b->txn);
}

void batch_ask_key(struct copy *k, struct store_txn *txn,
                   void (*done)(struct ask *a, const struct avo_result *result))
{
    k->ask.request.key = k->lock->key.p;
    k->ask.request.key_len = k->lock->key.n;
    k->ask.done = done;
    batch_send(k->batch, &k->ask, ASK_REQUEST, txn);
}

void batch_note_progress(struct batch *b)
{
    if (b->history.conflicts < PROGRESS_ATTEMPTS &&
        b->engine->now_ms - b->began_ms < PROGRESS_MS_MAX) {
        b->since_ms = b->engine->now_ms;
    }
}

void batch_restart_timeout(struct batch *b)
{
    b->began_ms = b->since_ms = b->engine->now_ms;
    b->has_restarted_timeout = true;
}

void batch_note_bytes(struct batch *b, size_t n)
{
    if (n + KEY_BYTES * b->copies_n > LONG_BYTES) {
        batch_note_progress(b);
    }
}

/* TXN-26: waiting for a transaction that is alive does not use up the timeout. */
static void note_heartbeats(struct batch *b)
{
    const uint64_t heard_ms = b->user->heartbeat_ms;

    if (heard_ms > b->since_ms && b->engine->now_ms - b->began_ms < PROGRESS_MS_MAX) {
        b->since_ms = heard_ms;
    }
}

/* ---- the end of a batch ---- */

static void fail_step(const struct batch *b, struct call *c)
{
    enum avo_status status = b->failure.status;

    if (status == AVO_INDETERMINATE &&
        (!c->writes || batch_has_plant(b, GATEWAY_PLANT_DOUBT_DENIED))) {
        status = AVO_UNAVAILABLE; /* Its reply may rest on writes that never happened. */
    }
    if (buffer_length(&b->failure.error.buffer) > 0) {
        buffer_clear(&c->reply.buffer);
        buffer_append(&c->reply.buffer, buffer_bytes(&b->failure.error.buffer));
    } else if (status == AVO_TOO_BIG && b->copies_n > 1) {
        call_fail_too_large(c);
    } else {
        call_fail(c, status);
    }
}

static void answer_steps(struct batch *b)
{
    const struct blocker *blocker = b->engine->commands->blocker;
    const struct attempt_result attempt = {b->failure.status, b->attempt.read_at};
    struct call *c;

    while ((c = TAILQ_FIRST(&b->steps)) != NULL) {
        TAILQ_REMOVE(&b->steps, c, step_link);
        if (batch_has_failed(b)) {
            fail_step(b, c);
        } else if (c->multi != NULL) {
            transaction_answer(c);
        }
        pipeline_end(c, b->attempt.bytes_read / b->steps_n);
        if (call_may_block(c) && blocker->attempt_ended(c, &attempt)) {
            admission_end_step(c->session);
            call_enter(c, CALL_PARKED);
            c->company = c->company == COMPANY_OWN_CONNECTION ? COMPANY_ANY : c->company;
        } else {
            call_finish(c);
        }
    }
    if (batch_has_failed(b) || b->engine->wait_queues_n == 0 || b->reader != NULL) {
        return;
    }
    for (struct copy *k = b->copies; k != NULL; k = k->next) {
        const struct key_use key = {k->lock->key, k->need, k->lock->node.hash, &k->cell};

        blocker->key_committed(b->engine, &key, &attempt);
    }
}

static void leave(struct batch *b)
{
    if (b->objects != NULL) {
        pager_of(b->engine)->release(b);
    }
    batch_unlock(b, b->failure.kind != FAILURE_STORE);
    batch_clear_failure(b);
    if (b->txn.handle != NULL) {
        batch_ask_txn(b, ASK_END);
    }
    batch_await(b, BATCH_ENDING);
}

static void postpone(struct batch *b)
{
    const struct call *c;

    TAILQ_FOREACH (c, &b->steps, step_link) {
        admission_postpone_step(c->session, b->attempt.lacked, b->attempt.bytes_wanted);
    }
    pipeline_split(&b->steps);
    leave(b);
}

/* ---- the end of an attempt ---- */

/* GW-19: steps that are single requests of the store cannot conflict by themselves, so their batch
 * is split. Its first conflict may be with writes that had left before it took its locks. A
 * merged batch is split at once, so that one busy key cannot hold up the others (GW-74). */
static bool may_try_again(const struct batch *b)
{
    return b->engine->now_ms - b->since_ms <= b->user->habits.timeout_ms &&
           (!b->has_restarted_timeout || b->history.conflicts < PROGRESS_ATTEMPTS) &&
           !b->is_merged && (b->purpose == PURPOSE_ATOMIC || b->history.conflicts == 1);
}

/* FWD-16: a commit with stored replies is declined while a competing write is under way, and cannot
 * fall back on a conditional write. Quorum reads and intents would make each further attempt take
 * several round trips, so the batch gets a few more attempts without them, as long as it finds its
 * keys unchanged. */
bool attempt_may_excuse_conflict(const struct batch *b)
{
    enum { EXCUSED_MAX = 3 };

    return b->history.excused_conflicts < EXCUSED_MAX && b->writes && batch_may_stage(b) &&
           !b->history.is_long && batch_count_remote_steps(b) > 0;
}

/* A commit that has waited for a lost replica also ends as a conflict, and that one counts. */
static void count_conflict(struct batch *b)
{
    const bool was_quick = b->engine->now_us - b->attempt.began_us <= 2 * b->user->round_trip_us;

    if (b->history.conflicts > 0 && was_quick && !b->attempt.has_news &&
        attempt_may_excuse_conflict(b)) {
        b->history.excused_conflicts++;
    } else {
        b->history.conflicts++;
    }
}

static bool has_changes(const struct batch *b)
{
    for (const struct copy *k = b->copies; k != NULL; k = k->next) {
        if (k->cell.has_new_value || k->cell.has_new_ttl) {
            return true;
        }
    }
    return false;
}

static enum footprint footprint_after_conflict(const struct batch *b)
{
    if (b->attempt.is_validated) {
        return FOOTPRINT_MORE;
    }
    if (b->plan.holds == HOLDS_WITH_HEARTBEATS) {
        return b->attempt.has_run_all && !has_changes(b) ? FOOTPRINT_READS : FOOTPRINT_MORE;
    }
    return batch_has_plant(b, GATEWAY_PLANT_SNAPSHOT_GROWS) ? FOOTPRINT_READS
                                                            : b->history.footprint;
}

struct plan attempt_plan(const struct batch *b)
{
    const bool has_remote_steps = batch_count_remote_steps(b) > 0;
    struct plan_input in = {.history = b->history,
                            .previous_holds = b->plan.holds,
                            .keys_n = b->copies_n,
                            .writes = b->writes,
                            .is_unlocked = b->reader != NULL,
                            .stages_commits = batch_may_stage(b),
                            .has_scanned = b->ranges != NULL,
                            .can_forward = b->user->may_forward && !has_remote_steps};
    const struct call *c;

    in.history.needs_transaction |= has_remote_steps && b->writes; /* FWD-16 */
    in.is_in_chain = chain_needs_transaction(b);
    in.has_watch = reads_may_rest_on_watch(b);
    in.stages_put = b->user->stages_puts && step_prefers_commit(TAILQ_FIRST(&b->steps));
    in.reads_first_key = b->opens || (b->copies != NULL && b->copies->need != NEED_NOTHING &&
                                      !batch_has_plant(b, GATEWAY_PLANT_WRITES_BLIND));
    for (c = TAILQ_FIRST(&b->steps); c != NULL && !in.is_unlocked; c = TAILQ_NEXT(c, step_link)) {
        in.watches_absent_key |= transaction_needs_quorum_reads(c);
        in.has_late_leftover |= c->session->leftover.is_late && leftover_may_hold(c);
    }
    return plan_choose(&in);
}

/* A transaction that will hold keys is aborted but keeps its priority. Its restart may fence keys,
 * so that waits until the batch has its locks. */
static void end_attempt(struct batch *b)
{
    if (b->txn.handle != NULL) {
        batch_ask_txn(b, attempt_plan(b).holds == HOLDS_NOTHING ? ASK_END : ASK_ABORT);
    }
    batch_clear_failure(b);
    batch_drop_temporary_copies(b);
}

static void try_again(struct batch *b)
{
    end_attempt(b);
    b->shares_keys = false;
    b->yielding_evaluation = 0;
    if (b->ranges != NULL) {
        ranges_add_listed_keys(b);
    }
    batch_await(b, BATCH_REQUEUING);
}

/* Whether the attempt may have failed only for keys that it has read ahead and not used (LUA-8). A
 * conflict on such keys still counts, so that the batch gets to hold. */
static bool may_be_due_to_speculation(const struct batch *b)
{
    if (b->failure.kind == FAILURE_REFUSAL && buffer_length(&b->failure.error.buffer) == 0) {
        for (const struct copy *k = b->copies; k != NULL; k = k->next) {
            if (k->origin == COPY_READ_AHEAD) {
                return true;
            }
        }
    }
    return false;
}

/* The attempt has failed for a reason that is gone now, so the batch keeps its locks. A reader that
 * has none yet queues for them. */
static void repeat_attempt(struct batch *b)
{
    end_attempt(b);
    batch_await(b, b->reader != NULL ? BATCH_REQUEUING : BATCH_RESTARTING);
}

static void note_commit(struct batch *b)
{
    struct engine_counters *counters = &b->engine->counters;
    const bool is_local = b->writes && batch_count_remote_steps(b) == 0;

    for (struct copy *k = b->copies; k != NULL; k = k->next) {
        if (is_local && (k->cell.has_new_value || k->cell.has_new_ttl)) {
            const struct key_use key = {k->lock->key, k->need, k->lock->node.hash, &k->cell};

            b->engine->commands->blocker->key_written(b->engine, b->user, &key);
        }
        if (k->cell.has_new_ttl && k->cell.keeps_date) {
            dates_keep(b->engine, k->lock->key, k->cell.date_ms, b->attempt.asked_ms);
        }
    }
    if (b->engine->contention != NULL || b->plan.is_transaction) {
        contention_note_commit(b);
    }
    if (b->engine->group != NULL && b->engine->index == 0) {
        contention_note_crowd(b);
    }
    if (b->plan.is_transaction && b->writes) {
        pipeline_note_transaction(b);
    }
    counters->batches++;
    counters->batched_commands += b->steps_n;
    counters->keyspace_hits += b->attempt.counts.hits;
    counters->keyspace_misses += b->attempt.counts.misses;
    counters->fields_expired += b->attempt.counts.fields_expired;
}

static void conclude_objects(struct batch *b, bool has_committed)
{
    if (b->objects != NULL) {
        pager_of(b->engine)->conclude(b, has_committed);
    }
}

/* SPC-3, STORE-29: a full store has no room for intents. But it may take the conditional write that
 * follows a declined commit of one key, if that has held nothing and has read by a quorum. */
static bool may_fit_without_intents(const struct batch *b)
{
    if (!status_is_full_store(b->failure.status) || b->history.lacks_room || b->has_effects) {
        return false;
    }
    return b->plan.guards_verdict ||
           (b->plan.is_transaction && b->copies_n == 1 && b->copies->cell.has_new_ttl &&
            !b->copies->cell.has_new_value);
}

/* FWD-16: the store may have refused the commit only for its stored replies, as a full one does.
 * The steps need none at their own gateways. */
static void return_remote_steps(struct batch *b)
{
    const struct call *c;

    TAILQ_FOREACH (c, &b->steps, step_link) {
        c->session->is_leaving |= c->session->is_remote;
    }
    batch_clear_failure(b);
    batch_interrupt(b);
}

static void conclude(struct batch *b)
{
    const bool is_too_large = ranges_give_up_transaction(b);
    const bool can_split = b->steps_n > 1 || TAILQ_FIRST(&b->steps)->is_direct || is_too_large;

    /* GW-58: nothing was written, so the other clients' steps run again. */
    if (b->attempt.is_withdrawn && b->failure.kind == FAILURE_STORE &&
        b->failure.status != AVO_INDETERMINATE) {
        batch_clear_failure(b);
        batch_interrupt(b);
    }
    if (b->failure.status == AVO_BUSY && !b->has_effects &&
        admission_count_repeat(TAILQ_FIRST(&b->steps))) {
        batch_clear_failure(b);
        attempt_postpone(b, RESOURCE_SLOT, 0);
    }
    conclude_objects(b, !batch_has_failed(b));
    if (!batch_has_failed(b)) {
        b->engine->commands->observer.committed(b);
    }
    if (b->user->forwarding != NULL) {
        b->engine->commands->forwarder->concluded(b->user->forwarding, b, b->attempt.ledgers,
                                                  &b->failure);
    }
    b->attempt.ledgers = NULL;
    evaluation_conclude(b, !batch_has_failed(b));
    if (b->attempt.is_postponed && b->failure.kind == FAILURE_INTERRUPTION) {
        postpone(b);
        return;
    }
    if (b->failure.kind == FAILURE_INTERRUPTION && b->chain.is_link) {
        chain_note_repetition(b);
        try_again(b);
        return;
    }
    if (b->failure.kind == FAILURE_INTERRUPTION && b->attempt.has_found_executor) {
        try_again(b); /* Its steps are forwarded as soon as the executor is known. */
        return;
    }
    if (b->failure.kind == FAILURE_INTERRUPTION || may_be_due_to_speculation(b)) {
        b->history.avoids_read_ahead |= b->failure.kind == FAILURE_REFUSAL;
        repeat_attempt(b);
        return;
    }
    if (b->failure.kind == FAILURE_CONFLICT && !is_too_large) {
        batch_note_bytes(b, b->bytes + b->attempt.bytes_read);
        b->engine->counters.updates_repeated++;
        count_conflict(b);
        b->history.is_long |= b->engine->now_us - b->attempt.began_us >
                              1000 * user_period_ms(b->user, SLOW_ATTEMPT_MS);
        b->history.footprint = footprint_after_conflict(b);
        contention_note_conflict(b);
        if (may_try_again(b)) {
            (batch_yields_to_main(b) ? postpone : try_again)(b);
            return;
        }
    }
    if (!batch_has_failed(b)) {
        note_commit(b);
    } else if (can_split && (b->failure.kind != FAILURE_STORE ||
                             batch_has_plant(b, GATEWAY_PLANT_DOUBT_SPLITS))) {
        b->engine->counters.batches_split++;
        if (b->steps_n == 1) {
            TAILQ_FIRST(&b->steps)->company = COMPANY_NONE;
        }
        pipeline_split(&b->steps);
        leave(b);
        return;
    }
    answer_steps(b);
    leave(b);
}

void attempt_evaluate_again(struct batch *b)
{
    conclude_objects(b, false);
    evaluation_conclude(b, false);
    reads_repeat(b);
}

/* ---- from state to state ---- */

static void begin_reading(struct batch *b)
{
    struct engine *e = b->engine;

    b->attempt = (struct attempt){.began_us = e->now_us,
                                  .asked_ms = e->now_ms,
                                  .read_at = ++e->read_clock,
                                  .locked_n = e->locks.table.n};
    b->plan = attempt_plan(b);
    b->txn.reads_near = b->plan.reads == READS_NEAR;
    b->txn.is_long = b->plan.holds == HOLDS_WITH_HEARTBEATS;
    b->txn.gives_way = b->plan.gives_way;
    b->txn.avoids_intents = b->is_merged;
    b->txn.is_plain = batch_is_plain(b);
    if (b->txn.handle != NULL) {
        batch_ask_txn(b, ASK_RESTART);
    }
    reads_begin(b);
}

static void end_reading(struct batch *b)
{
    if (!b->chain.is_link && reads_are_stuck(b)) {
        b->history.avoids_near_reads = true;
        repeat_attempt(b);
    } else if (b->plan.reads == READS_SNAPSHOT && !b->attempt.is_validated &&
               !batch_has_failed(b) && b->txn.handle != NULL) {
        batch_ask_txn(b, ASK_COMMIT);
        batch_enter(b, BATCH_VALIDATING);
    } else {
        evaluation_begin(b);
    }
}

/* A step that needs the store after this begins a new transaction, which commit_begin refuses. */
static void end_validation(struct batch *b)
{
    if (!batch_has_failed(b)) {
        b->attempt.is_validated = true;
        batch_ask_txn(b, ASK_END);
    }
    evaluation_begin(b);
}

static void end_commit(struct batch *b)
{
    struct batch *child;

    if (chain_awaits_parent(b)) {
        return;
    }
    chain_excuse_failure(b);
    if (b->attempt.ledgers != NULL && b->failure.kind == FAILURE_REFUSAL &&
        !batch_has_plant(b, GATEWAY_PLANT_KEEPS_UNSTORABLE)) {
        return_remote_steps(b);
    }
    if (may_fit_without_intents(b)) {
        b->history.lacks_room = true;
        batch_clear_failure(b);
        batch_interrupt(b);
    }
    child = chain_leave(b);
    if (!status_is_full_store(b->failure.status) || !pager_of(b->engine)->await_room(b)) {
        conclude(b);
    }
    if (child != NULL) {
        batch_note_answer(child, AVO_OK);
    }
}

/* Nothing is awaited any more. */
static void advance(struct batch *b)
{
    note_heartbeats(b);
    /* GW-54: a busy gateway must not use up the time that the batch has for conflicts. */
    if (b->history.conflicts == 0 && b->failure.kind != FAILURE_STORE &&
        b->engine->now_ms - b->since_ms > b->user->habits.timeout_ms / 4) {
        batch_note_progress(b);
    }
    switch (b->state) {
    case BATCH_READING:
        end_reading(b);
        break;
    case BATCH_VALIDATING:
        end_validation(b);
        break;
    case BATCH_SUSPENDED:
        evaluation_resume(b);
        break;
    case BATCH_WRITING:
        commit_begin(b);
        break;
    case BATCH_COMMITTING:
        end_commit(b);
        break;
    case BATCH_RESTARTING:
        begin_reading(b);
        break;
    case BATCH_REQUEUING:
        batch_requeue(b);
        break;
    case BATCH_ENDING:
        batch_free(b);
        break;
    case BATCH_WAITING: /* These four end without an answer from the store. */
    case BATCH_RUNNABLE:
    case BATCH_EVALUATING:
    case BATCH_PAUSED:
        break;
    }
}

void batch_await(struct batch *b, enum batch_state state)
{
    batch_enter(b, state);
    if (b->awaited == 0) {
        advance(b);
    }
}

void batch_note_answer(struct batch *b, enum avo_status status)
{
    batch_fail(b, status);
    if (--b->awaited == 0) {
        advance(b);
    }
}

void attempt_begin(struct batch *b)
{
    b->began_ms = b->history.conflicts == 0 ? b->engine->now_ms : b->began_ms;
    note_heartbeats(b);
    begin_reading(b);
}

void attempt_dissolve(struct batch *b)
{
    struct call *c;

    while ((c = TAILQ_LAST(&b->steps, steps)) != NULL) {
        TAILQ_REMOVE(&b->steps, c, step_link);
        pipeline_put_back(c);
    }
    leave(b);
}
