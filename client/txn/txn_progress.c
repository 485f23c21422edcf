// SPDX-License-Identifier: Apache-2.0
/* A long transaction that makes progress moves its deadline (TXN-21), and tells those who wait for
 * its keys by heartbeats (TXN-22). */
#include "client/txn/txn_internal.h"

static const uint64_t MS = UINT64_C(1000000);

/* Every attempt makes some progress, so without a bound a commit might never end. */
enum { EXTENDED_ATTEMPTS = 4 };

uint64_t txn_deadline_from(const struct txn *t, uint64_t now_ns)
{
    const struct core *core = t->txns->config.core;
    size_t bytes = t->written_bytes;

    if (t->is_large) { /* Only what is in flight has to arrive before the next progress. */
        size_t most =
            core_value_max(core) > TXN_WINDOW_BYTES ? core_value_max(core) : TXN_WINDOW_BYTES;

        bytes = bytes < most ? bytes : most;
    }
    return now_ns + t->timeout_ms * MS + core_allowance_ns(core, bytes, t->timeout_ms * MS);
}

/* 0: nothing more is to be asked. */
uint32_t txn_time_left(const struct txn *t)
{
    if (t->state == TXN_RUNNING) {
        return t->timeout_ms;
    }
    if (t->state == TXN_SETTLING || t->is_withdrawn) {
        return 0;
    }
    return core_ms_until(t->deadline_at_ns, t->txns->now_ns);
}

void txn_extend_deadline(struct txn *t)
{
    if (!txn_has_plant(t, CORE_PLANT_TXN_FIXED_DEADLINE)) {
        t->rank.deadline_at_ns = t->deadline_at_ns = txn_deadline_from(t, t->txns->now_ns);
    }
}

static enum err submit_heartbeat(struct txns *x, struct job *j)
{
    return txn_record_submit(x, j, j->txn->record, TXN_HEARTBEAT, txn_time_left(j->txn));
}

/* Any other failure is left for DECIDE to find. */
static void heartbeat_ended(struct txns *x, struct job *j, const struct core_completion *done)
{
    (void)x;
    if (get_u64(&(struct reader){.rest = done->value}) == j->txn->abort_proof) {
        txn_fail(j->txn, ERR_CONFLICT, 0);
    }
}

static void send_heartbeat(struct txn *t)
{
    static const struct job_kind heartbeat = {submit_heartbeat, heartbeat_ended};
    struct txns *x = t->txns;

    if (t->heartbeat != NULL && t->heartbeat->kind != NULL) {
        return;
    }
    t->heartbeat = t->heartbeat != NULL ? t->heartbeat : txn_alloc(t, sizeof(*t->heartbeat));
    if (t->heartbeat != NULL) {
        t->heartbeat_at_ns = x->now_ns;
        txn_job_start(x, t, t->heartbeat, &heartbeat);
    }
}

void txn_keep_alive(struct txn *t)
{
    txn_fence_renew(t);
    if (t->is_large && t->rank.ticket != 0 && t->state < TXN_DECIDING &&
        core_steps_end(t->txns->config.core) && !txn_has_plant(t, CORE_PLANT_TXN_NO_HEARTBEATS)) {
        send_heartbeat(t);
    }
}

void txn_note_progress(struct txn *t)
{
    const struct txns *x = t->txns;

    if (t->attempts_n < EXTENDED_ATTEMPTS || t->is_committed || t->failure != OK) {
        txn_extend_deadline(t);
    }
    if (x->now_ns - t->heartbeat_at_ns >= x->heartbeat_ns) {
        txn_keep_alive(t);
    }
}
