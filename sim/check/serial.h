// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_CHECK_SERIAL_H
#define SIM_CHECK_SERIAL_H

/*
 * Is a history of transactions strictly serializable? Each key holds a list of numbers, empty at
 * first, and no number is written to a key twice. An operation outside of transactions counts as a
 * transaction of its own. Both checkers know only what clients saw (ADR 205).
 */

#include "sim/check/linear.h"

enum serial_kind {
    SERIAL_READ,
    SERIAL_APPEND,
    SERIAL_CLEAR, /* Only serial_search takes it. A put is a clear and an append. */
};

struct serial_step {
    enum serial_kind kind;
    uint32_t key;
    int64_t number; /* APPEND */
    uint64_t ttl;   /* APPEND, for serial_search: from so long after the call the key may expire. */
    const int64_t *list; /* READ */
    size_t list_n;
};

enum serial_status {
    SERIAL_UNKNOWN, /* It may take effect at any time after its call, or never. */
    SERIAL_OK,
    SERIAL_FAILED,
};

struct serial_txn {
    uint64_t name; /* Explanations call it T and this number. */
    enum serial_status status;
    uint64_t call, ret; /* Transactions that touch at one instant count as concurrent. */
    const struct serial_step *steps;
    size_t steps_n;
    size_t
        follows; /* Unless 0: it comes after the SERIAL_OK one at this place + 1 of the history. */
};

enum { SERIAL_WHY_MAX = 2048 };

/* ---- serial_lists.c: reads and appends only, in O(n log n) ---- */

struct serial_lists;

struct serial_lists *serial_lists_new(void);
void serial_lists_free(struct serial_lists *h);
/* Keys are numbered from 0 in the order of these calls. The name is for explanations. */
void serial_lists_add_key(struct serial_lists *h, const char *name);
/* Copies what it needs. Transactions may come in any order. */
void serial_lists_add(struct serial_lists *h, const struct serial_txn *txn);
/* Call it once. NO: ret_why names the anomaly, and has a line for each step of a cycle.
 * GAVE_UP: a number was appended to a key twice. */
enum linear_verdict serial_lists_check(struct serial_lists *h, char ret_why[SERIAL_WHY_MAX]);

/* ---- serial_search.c: also puts, deletes and expiry, for short histories of few keys ---- */

enum { SERIAL_SEARCH_KEYS = 16 };

/* Transactions that are called after `all_expired` must not see a
 * value that has a ttl. On NO, *ret_stuck is the name of one that no order gets past. */
enum linear_verdict serial_search(const struct serial_txn *txns, size_t n, uint64_t all_expired,
                                  uint64_t *ret_stuck);

#endif
