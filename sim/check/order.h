// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_CHECK_ORDER_H
#define SIM_CHECK_ORDER_H

/*
 * Searches for an order of atomic operations that respects real time, and in which a model explains
 * every result. The model's state is a string of bytes, so any model can use the search (ADR 205).
 */

#include "common/bytes.h"
#include "sim/check/linear.h"

enum order_presence {
    ORDER_EXCLUDED, /* It had no effect. */
    ORDER_REQUIRED,
    ORDER_OPTIONAL, /* It may take effect at any time after its call, or never. */
};

struct order_op {
    enum order_presence presence;
    bool writes;
    uint64_t call, ret; /* Operations that touch at one instant count as concurrent. */
    /* These two only guide the search. An optional operation has probably taken effect by the time
     * `likely_by`, if at all. */
    uint64_t likely_by;
    uint32_t keys; /* A bit for each key that it uses. */
    /* It comes after the required operations in this range of indexes. */
    size_t follows, follows_n;
};

struct order_problem {
    const struct order_op *ops;
    size_t n;
    struct bytes initial;
    size_t state_max; /* No state has more bytes. */
    /* Writes the state after the operation to `to`, and its length to to->n. Returns false if the
     * operation's results do not fit. Equal states should have equal bytes. It may also refuse a
     * state from which no order can go on; order_has tells which operations are `taken`. */
    bool (*apply)(const void *model, size_t op, const uint64_t *taken, struct bytes state,
                  struct mbytes *to);
    const void *model;
};

static inline bool order_has(const uint64_t *set, size_t i)
{
    return (set[i / 64] >> i % 64 & 1) != 0;
}

/* On LINEAR_NO, *ret_stuck is the index of an operation that no order gets past. */
enum linear_verdict order_search(const struct order_problem *problem, size_t *ret_stuck);

#endif
