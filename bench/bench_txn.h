// SPDX-License-Identifier: Apache-2.0
#ifndef BENCH_BENCH_TXN_H
#define BENCH_BENCH_TXN_H

/*
 * Transactions of the benchmark. Each reads all its keys at once, computes new values, and commits;
 * after a conflict it runs again. The workloads are in bench_txn_work.c; each target has a driver.
 */

#include "bench/bench_workload.h"
#include "client/avocado.h"
#include "common/bytes.h"

#include <jansson.h>

enum {
    BENCH_TXN_STEPS_MAX = 4,
    BENCH_TXN_KEYS_MAX = 128, /* of an audit; etcd takes no more by default */
};
static const char BENCH_OPENING_BALANCE[] = "1000";

struct bench_txn_key {
    uint64_t record;
    char *name;
    char *value; /* as read, then as it is to be written; a zero byte follows it */
    size_t name_len, value_len, value_room;
    bool is_written;
    uint64_t revision; /* for the driver */
};

struct bench_txn {
    struct bench *bench;
    void *handle;  /* of the target */
    uint32_t user; /* the low half of the user word of all its completions */
    uint64_t client;
    enum bench_op op;
    enum avo_status status;
    bool is_committing, writes;
    uint64_t invoke_ns, deadline_ns;

    void *driver_state;
    size_t pending; /* completions that the driver still expects */

    int64_t amount; /* what a transfer moves, or the sum that an audit found */
    size_t steps_n;
    struct bench_txn_step {
        struct bench_txn_key *key;
        bool appends;
    } steps[BENCH_TXN_STEPS_MAX];
    json_t *steps_done; /* for the history */

    size_t keys_n, keys_max;
    struct bench_txn_key keys[];
};

/* `read` and `commit` add to `pending` the completions that `take` will get. */
struct bench_txn_driver {
    bool reads_snapshots; /* a transaction that only reads needs no commit */
    enum avo_status (*read)(struct bench_txn *t);
    enum avo_status (*commit)(struct bench_txn *t);
    enum avo_status (*take)(struct bench_txn *t, const struct avo_completion *got);
    void (*end)(struct bench_txn *t); /* optional */
};

/* NULL: out of memory. */
struct bench_txn *bench_txn_new(struct bench *b, void *handle, uint32_t user, size_t keys_max);
void bench_txn_free(struct bench_txn *t); /* NULL is allowed */
/* Keeps the first `at` bytes of the value and puts `more` behind them. */
enum avo_status bench_txn_store(struct bench_txn_key *key, size_t at, struct bytes more);

/* Starts the transaction that was planned. Anything but AVO_OK: it has ended. */
enum avo_status bench_txn_start(struct bench_txn *t);
/* True: it has ended, as t->status says. */
bool bench_txn_advance(struct bench_txn *t, const struct avo_completion *got);
const char *bench_txn_why(const struct bench_txn *t);
/* The run ends before the transaction does. */
void bench_txn_give_up(struct bench_txn *t);

/* After the run: reads all lists into the history, or adds up all accounts. */
enum avo_status bench_txn_close_books(struct bench *b, char *why, size_t why_size);

/* ---- bench_txn_work.c ---- */

size_t bench_txn_keys_max(const struct workload *w);
/* Names the keys of the run. Returns what is wrong with its options, or NULL. */
const char *bench_txn_settle(struct bench *b, bool has_history);
/* How many lists or accounts the run may have touched. */
uint64_t bench_txn_records(const struct bench *b);
void bench_txn_plan(struct bench_txn *t, struct workload_step step, struct prng *p);
/* Plans to read n consecutive lists or accounts. */
void bench_txn_plan_reading(struct bench_txn *t, uint64_t first, size_t n);
enum avo_status bench_txn_evaluate(struct bench_txn *t);
void bench_txn_judge_sum(struct bench *b, int64_t sum);

#endif
