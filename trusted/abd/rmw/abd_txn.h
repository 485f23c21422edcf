// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_RMW_ABD_TXN_H
#define TRUSTED_ABD_RMW_ABD_TXN_H

/* What replicas do for transactions: docs/internals/protocol/txn.md. */

#include "trusted/abd/rmw/abd_rmw.h"

/* The head of the value that stands in the operation; all zero if it has none. */
static inline struct value_head abd_head(const struct abd_op *op)
{
    return op->vote.headed ? value_head_decode(op->value) : (struct value_head){0};
}

static inline bool abd_has_intent(const struct abd_op *op)
{
    return op->vote.headed && value_is_intent(op->value);
}

/* Whether it can expire: under an intent nothing does. */
static inline bool abd_has_lease(const struct abd_op *op)
{
    return op->vote.headed &&
           (op->value[VALUE_STOPWATCH_LEN] & VALUE_BELOW_KIND) == VALUE_PART_LEASE;
}

/* TXN-7 */
static inline struct tag abd_version(const struct abd_op *op)
{
    struct tag version = op->vote.tag;

    version = tag_before(version, abd_head(op).undone);
    return version;
}

/* What SETTLE makes of an intent whose transaction has committed. */
struct abd_committed {
    struct tag tag;
    struct value_head head;
    struct bytes value; /* within the intent */
    bool is_deleted, keeps_lease;
    bool is_due;      /* The timer of its lease has run out here. */
    uint64_t left_ms; /* of a lease that the commit begins, by that timer */
};

/* TXN-28: returns whether `proof` commits this intent, which is given with its head and tag. */
bool abd_txn_find_committed(struct abd *a, struct bytes key, struct bytes value, struct tag tag,
                            uint64_t proof, struct abd_committed *ret);
/* As abd_evaluate, for a step of a transaction or for anything on an intent. *ret_head, which is
 * all zero, becomes the head of the result. */
enum err abd_txn_evaluate(struct abd *a, const struct abd_op *op, const struct abd_eval_in *in,
                          struct abd_eval *ret, struct value_head *ret_head);
/* For a step that has evaluated to MISMATCH: whether it is an ABORT of an attempt that its record
 * has decided. No later value of that record can make it write. */
bool abd_txn_is_late_abort(const struct abd_op *op);
/* Completes the reply of such an operation, or of a get of a value with a head. */
void abd_txn_reply(struct abd *a, const struct abd_op *op, struct client_response *ret);

#endif
