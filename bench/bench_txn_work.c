// SPDX-License-Identifier: Apache-2.0
/* What the transactions of the benchmark read and write: lists, accounts, or plain records. */
#include "bench/bench_worker.h"

#include "common/decimal.h"
#include "os/clock.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    /* The lists in use are a window that moves on after so many appends, so lists stay short. */
    APPENDS_PER_LIST = 32,
    AMOUNT_MAX = 100,
    TRANSFERS_PER_AUDIT = 50,
};
static const int64_t BALANCE_MAX = INT64_C(1) << 32; /* so that no sum overflows */

static bool is_audited_under_load(const struct workload *w)
{
    return workload_has(w, BENCH_TRANSFER) && w->records <= BENCH_TXN_KEYS_MAX;
}

size_t bench_txn_keys_max(const struct workload *w)
{
    return is_audited_under_load(w) ? w->records : BENCH_TXN_STEPS_MAX;
}

const char *bench_txn_settle(struct bench *b, bool has_history)
{
    struct workload *w = &b->workload;

    if (b->target->txn == NULL) {
        return "--workload: this target has no transactions";
    }
    if (w->records < workload_records_min(w)) {
        return "--records: bank needs at least 2, and read4 at least 4";
    }
    if (workload_has(w, BENCH_LISTS)) {
        /* A history takes all lists for empty at first, so each run has its own. */
        (void)snprintf(w->prefix, sizeof(w->prefix), "list:%" PRIx64 ":", clock_wall_ns());
    } else if (has_history) {
        return "--history records transactions only with --workload txn";
    } else if (workload_has(w, BENCH_TRANSFER)) {
        (void)snprintf(w->prefix, sizeof(w->prefix), "bank:");
    }
    return NULL;
}

static uint64_t first_list(const struct bench *b)
{
    return atomic_load(&b->books.appends) / APPENDS_PER_LIST;
}

uint64_t bench_txn_records(const struct bench *b)
{
    return first_list(b) + b->workload.records;
}

/* Finds the key of a record, or adds it. */
static struct bench_txn_key *use(struct bench_txn *t, uint64_t record)
{
    struct bench_txn_key *key = t->keys;

    while (key < t->keys + t->keys_n && key->record != record) {
        key++;
    }
    if (key == t->keys + t->keys_n) {
        key->record = record;
        key->name_len = workload_key(&t->bench->workload, record, key->name);
        key->is_written = false;
        t->keys_n++;
    }
    return key;
}

static void plan_nothing(struct bench_txn *t, enum bench_op op)
{
    t->op = op;
    t->keys_n = t->steps_n = 0;
    t->writes = false;
}

void bench_txn_plan_reading(struct bench_txn *t, uint64_t first, size_t n)
{
    plan_nothing(t, workload_has(&t->bench->workload, BENCH_LISTS) ? BENCH_LISTS : BENCH_AUDIT);
    for (size_t i = 0; i < n; i++) {
        struct bench_txn_key *key = use(t, first + i);

        if (t->op == BENCH_LISTS) {
            t->steps[t->steps_n++] = (struct bench_txn_step){.key = key};
        }
    }
}

static void use_another(struct bench_txn *t, uint64_t record)
{
    for (size_t before = t->keys_n; t->keys_n == before; record++) {
        (void)use(t, record % t->bench->workload.records);
    }
}

void bench_txn_plan(struct bench_txn *t, struct workload_step step, struct prng *p)
{
    const struct workload *w = &t->bench->workload;

    plan_nothing(t, step.op);
    if (step.op == BENCH_LISTS) {
        t->steps_n = 1 + prng_below(p, BENCH_TXN_STEPS_MAX);
        for (size_t i = 0; i < t->steps_n; i++) {
            t->steps[i].key = use(t, first_list(t->bench) + workload_record(w, p));
            t->steps[i].appends = prng_below(p, 2) == 0;
        }
    } else if (is_audited_under_load(w) && prng_below(p, TRANSFERS_PER_AUDIT) == 0) {
        bench_txn_plan_reading(t, 0, w->records);
    } else {
        use_another(t, step.record);
        while (t->keys_n < workload_records_min(w)) {
            use_another(t, workload_record(w, p));
        }
        t->amount = 1 + (int64_t)prng_below(p, AMOUNT_MAX);
    }
}

/* Writes a number in place of the value, or at the end of a list. */
static enum avo_status write_number(struct bench_txn *t, struct bench_txn_key *key, size_t at,
                                    int64_t number)
{
    char text[24];
    int n = snprintf(text, sizeof(text), "%s%" PRId64, at > 0 ? " " : "", number);

    key->is_written = t->writes = true;
    return bench_txn_store(key, at, (struct bytes){(const uint8_t *)text, (size_t)n});
}

/* NULL: the value is no list of numbers. */
static json_t *read_list(const struct bench_txn_key *key)
{
    json_t *list = json_array();

    for (const char *at = key->value; at < key->value + key->value_len;) {
        uint64_t n = 0;

        at = decimal_prefix(at + strspn(at, " "), INT64_MAX, &n);
        if (at == NULL || json_array_append_new(list, json_integer((json_int_t)n)) != 0) {
            json_decref(list);
            return NULL;
        }
    }
    return list;
}

/* Every attempt appends numbers of its own, so that a checker sees what a failed one left. */
static enum avo_status evaluate_step(struct bench_txn *t, const struct bench_txn_step *step)
{
    struct bench_txn_key *key = step->key;
    int64_t number = step->appends ? (int64_t)atomic_fetch_add(&t->bench->books.appends, 1) + 1 : 0;

    if (t->steps_done != NULL) {
        json_t *done =
            json_pack("[s s% o]", step->appends ? "append" : "read", key->name, key->name_len,
                      step->appends ? json_integer(number) : read_list(key));

        if (json_array_append_new(t->steps_done, done) != 0) {
            return AVO_NOT_NUMBER;
        }
    }
    return step->appends ? write_number(t, key, key->value_len, number) : AVO_OK;
}

static enum avo_status evaluate_account(struct bench_txn *t, size_t i)
{
    struct bench_txn_key *key = &t->keys[i];
    int64_t balance = 0;

    if (!decimal_parse_signed((struct bytes){(const uint8_t *)key->value, key->value_len},
                              &balance) ||
        balance < -BALANCE_MAX || balance > BALANCE_MAX) {
        return AVO_NOT_NUMBER;
    }
    if (t->op == BENCH_TRANSFER) {
        return write_number(t, key, 0, i == 0 ? balance - t->amount : balance + t->amount);
    }
    t->amount = i == 0 ? balance : t->amount + balance;
    return AVO_OK;
}

enum avo_status bench_txn_evaluate(struct bench_txn *t)
{
    bool has_accounts = t->op == BENCH_TRANSFER || t->op == BENCH_AUDIT;
    enum avo_status status = AVO_OK;

    for (size_t i = 0; status == AVO_OK && i < t->steps_n; i++) {
        status = evaluate_step(t, &t->steps[i]);
    }
    for (size_t i = 0; status == AVO_OK && has_accounts && i < t->keys_n; i++) {
        status = evaluate_account(t, i);
    }
    return status;
}

void bench_txn_judge_sum(struct bench *b, int64_t sum)
{
    atomic_store(&b->books.sum, sum);
    atomic_fetch_add(&b->books.audits, 1);
    if (sum != (int64_t)b->workload.records * (int64_t)decimal_after(BENCH_OPENING_BALANCE, "")) {
        atomic_fetch_add(&b->books.wrong_sums, 1);
    }
}
