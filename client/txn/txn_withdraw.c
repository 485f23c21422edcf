// SPDX-License-Identifier: Apache-2.0
/*
 * CLI-51 for transactions. Before its decision, a withdrawn commit simply fails. A staged commit or
 * a single write that has left becomes an inquiry in the core. After DECIDE has left, the
 * transaction aborts its own record, and the answer tells which of the two came first (TXN-5).
 */
#include "client/txn/txn_internal.h"

enum err txn_submit_abort(struct txns *x, struct job *j)
{
    const struct txn *t = j->txn;
    uint8_t key[TXN_RECORD_KEY_LEN];
    struct core_request q = {.key = txn_record_key(t->notice.record, key),
                             .timeout_ms = core_ms_until(t->deadline_at_ns, x->now_ns)};

    return txn_job_submit_step(x, j, &q,
                               &(struct txn_step){.kind = TXN_ABORT, .notice = t->notice});
}

static void withdraw(struct txn *t)
{
    const bool is_deciding = t->state == TXN_STAGING || t->state == TXN_DECIDING;

    CHECK(t->state != TXN_RUNNING);
    t->is_withdrawn = true;
    core_withdraw_steps(t->txns->config.core, t->txns->now_ns, &t->rank);
    if (!is_deciding || t->jobs_n == 0) {
        txn_fail(t, ERR_UNAVAILABLE, 0);
        txn_advance(t);
    }
}

void txns_withdraw(struct txns *x, uint64_t now_ns, struct core_selection selection)
{
    x->now_ns = now_ns > x->now_ns ? now_ns : x->now_ns;
    for (struct txn *t = x->all, *next; t != NULL; t = next) {
        next = t->next;
        if (t->owes_end && !t->is_muted && !t->is_committed && !t->is_withdrawn &&
            selection.includes(selection.context, t->end.m.user)) {
            withdraw(t);
        }
    }
}
