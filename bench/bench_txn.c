// SPDX-License-Identifier: Apache-2.0
/* The course of a transaction of the benchmark: its attempts, and their lines in the history. */
#include "bench/bench_worker.h"

#include "os/clock.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

enum { WAIT_MAX_MS = 100, FINAL_TIMEOUT_MS = 5000 };

struct bench_txn *bench_txn_new(struct bench *b, void *handle, uint32_t user, size_t keys_max)
{
    size_t name_max = b->workload.key_len + WORKLOAD_NAME_MAX;
    struct bench_txn *t = calloc(1, sizeof(*t) + keys_max * (sizeof(t->keys[0]) + name_max));

    if (t == NULL) {
        return NULL;
    }
    t->bench = b;
    t->handle = handle;
    t->user = user;
    t->keys_max = keys_max;
    for (size_t i = 0; i < keys_max; i++) {
        t->keys[i].name = (char *)(t->keys + keys_max) + i * name_max;
    }
    return t;
}

static void end(struct bench_txn *t)
{
    if (t->bench->target->txn->end != NULL) {
        t->bench->target->txn->end(t);
    }
}

void bench_txn_free(struct bench_txn *t)
{
    if (t == NULL) {
        return;
    }
    end(t);
    for (size_t i = 0; i < t->keys_max; i++) {
        free(t->keys[i].value);
    }
    json_decref(t->steps_done);
    free(t);
}

enum avo_status bench_txn_store(struct bench_txn_key *key, size_t at, struct bytes more)
{
    if (at + more.n >= key->value_room) {
        size_t room = at + more.n + 64;
        char *grown = realloc(key->value, room);

        if (grown == NULL) {
            return AVO_NO_MEMORY;
        }
        key->value = grown;
        key->value_room = room;
    }
    if (more.n > 0) {
        memcpy(key->value + at, more.p, more.n);
    }
    key->value_len = at + more.n;
    key->value[key->value_len] = '\0';
    return AVO_OK;
}

static void begin_attempt(struct bench_txn *t)
{
    t->invoke_ns = clock_now_ns();
    t->is_committing = false;
    t->status = t->bench->target->txn->read(t);
}

static void commit(struct bench_txn *t)
{
    const struct bench_txn_driver *driver = t->bench->target->txn;

    t->steps_done = t->bench->history != NULL ? json_array() : NULL;
    t->status = bench_txn_evaluate(t);
    t->is_committing = true;
    if (t->status == AVO_OK && (t->writes || !driver->reads_snapshots)) {
        t->status = driver->commit(t);
    }
}

/* An attempt whose reads failed has tried nothing, and gets no line. */
static void record_attempt(struct bench_txn *t)
{
    bool is_unknown = t->status == AVO_INDETERMINATE;
    const char *outcome = t->status == AVO_OK ? "ok" : is_unknown ? "unknown" : "fail";

    if (t->steps_done != NULL) {
        bench_history_write(
            t->bench->history,
            json_pack("{s:I s:o s:s s:I s:o}", "client", (json_int_t)t->client, "txn",
                      t->steps_done, "status", outcome, "invoke_ns", (json_int_t)t->invoke_ns,
                      "return_ns",
                      is_unknown ? json_null() : json_integer((json_int_t)clock_now_ns())));
        t->steps_done = NULL;
    }
}

static bool go_on(struct bench_txn *t)
{
    struct bench *b = t->bench;

    while (t->pending == 0) {
        if (t->status == AVO_OK && !t->is_committing) {
            commit(t);
            continue;
        }
        record_attempt(t);
        if (t->status != AVO_CONFLICT || clock_now_ns() > t->deadline_ns) {
            end(t);
            return true;
        }
        atomic_fetch_add(&b->books.conflicts, atomic_load(&b->measuring) ? 1 : 0);
        begin_attempt(t);
    }
    return false;
}

enum avo_status bench_txn_start(struct bench_txn *t)
{
    begin_attempt(t);
    t->deadline_ns = t->invoke_ns + t->bench->timeout_ms * 1000000;
    return go_on(t) ? t->status : AVO_OK;
}

bool bench_txn_advance(struct bench_txn *t, const struct avo_completion *got)
{
    enum avo_status status = t->bench->target->txn->take(t, got);

    t->pending--;
    t->status = t->status == AVO_OK ? status : t->status;
    return go_on(t);
}

void bench_txn_give_up(struct bench_txn *t)
{
    t->status = AVO_INDETERMINATE;
    record_attempt(t);
}

static enum avo_status run_to_end(struct bench_txn *t)
{
    const struct bench_target *target = t->bench->target;
    struct pollfd readable = {.fd = target->fd(t->handle), .events = POLLIN};

    if (bench_txn_start(t) != AVO_OK) {
        return t->status;
    }
    while (clock_now_ns() < t->deadline_ns + t->bench->timeout_ms * 1000000) {
        struct avo_completion got;

        if (target->poll(t->handle, &got, 1) == 0) {
            int ms = target->next_ms(t->handle);

            (void)poll(&readable, 1, ms < 0 || ms > WAIT_MAX_MS ? WAIT_MAX_MS : ms);
        } else if (bench_txn_advance(t, &got)) {
            return t->status;
        }
    }
    return AVO_UNAVAILABLE;
}

static enum avo_status read_everything(struct bench_txn *t)
{
    uint64_t n = bench_txn_records(t->bench);
    int64_t sum = 0;

    for (uint64_t first = 0; first < n; first += t->keys_max) {
        enum avo_status status;

        bench_txn_plan_reading(t, first, n - first < t->keys_max ? n - first : t->keys_max);
        status = run_to_end(t);
        if (status != AVO_OK) {
            return status;
        }
        sum += t->amount;
    }
    if (t->op == BENCH_AUDIT) {
        bench_txn_judge_sum(t->bench, sum);
    }
    return AVO_OK;
}

const char *bench_txn_why(const struct bench_txn *t)
{
    return t->status == AVO_NOT_NUMBER
               ? "an account is missing, or a key of this workload holds no numbers; "
                 "run without --no-load"
               : t->bench->target->last_error(t->handle);
}

static enum avo_status read_with_new_client(struct bench *b, char *why, size_t why_size)
{
    bool is_bank = workload_has(&b->workload, BENCH_TRANSFER);
    enum avo_status status;
    struct bench_txn *t;
    void *handle;

    status = b->target->open(b, 0, BENCH_TXN_KEYS_MAX, &handle, why, why_size);
    if (status != AVO_OK) {
        return status;
    }
    status = AVO_NO_MEMORY;
    t = bench_txn_new(b, handle, 0, is_bank ? BENCH_TXN_KEYS_MAX : BENCH_TXN_STEPS_MAX);
    if (t != NULL) {
        t->client = INT32_MAX; /* a number that no client of the run has */
        status = read_everything(t);
        (void)snprintf(why, why_size, "the final reading of all keys failed: %s", bench_txn_why(t));
    }
    bench_txn_free(t);
    b->target->close(handle);
    return status;
}

enum avo_status bench_txn_close_books(struct bench *b, char *why, size_t why_size)
{
    uint64_t timeout_ms = b->timeout_ms;
    enum avo_status status = AVO_OK;

    if (workload_has(&b->workload, BENCH_TRANSFER) ||
        (workload_has(&b->workload, BENCH_LISTS) && b->history != NULL)) {
        /* A short --timeout is meant to provoke failures in the run, not in the final reading. */
        b->timeout_ms = timeout_ms < FINAL_TIMEOUT_MS ? FINAL_TIMEOUT_MS : timeout_ms;
        status = read_with_new_client(b, why, why_size);
        b->timeout_ms = timeout_ms;
    }
    return status;
}
