// SPDX-License-Identifier: Apache-2.0
/* avo_txn_run: runs the body of a transaction again after each conflict. */
#include "client/status.h"
#include "client/txn/transaction.h"
#include "os/clock.h"

static const uint64_t MS = UINT64_C(1000000);
enum { LARGE_RUNS_MIN = 3 };

static enum avo_status run_once(struct avo_txn *t, avo_txn_fn *body, void *arg)
{
    enum avo_status said = body(t, arg), status;
    uint8_t lacks;

    if (said != AVO_OK) {
        if (t->has_ended || said == status_of(txn_failure(t->life, &lacks))) {
            return said; /* This keeps last_error. */
        }
        txn_forget_writes(t->life);
    }
    status = avo_txn_commit(t);
    return status == AVO_OK ? said : status;
}

AVO_API enum avo_status avo_txn_run(struct avo_client *c, uint32_t flags, avo_txn_fn *body,
                                    void *arg)
{
    enum avo_status status = c == NULL ? AVO_USAGE : client_admit(c, c->options.connect_ms);
    const uint64_t began_ns = clock_now_ns();
    struct avo_txn *t = NULL;
    unsigned runs = 0;

    if (status != AVO_OK) {
        return status;
    }
    if (body == NULL) {
        return client_refuse(c, AVO_USAGE, "the body of the transaction is NULL");
    }
    /* Stale reads do no harm here: they are validated even if the body fails. */
    for (status = avo_txn_begin(c, flags == 0 ? AVO_TXN_READ_NEAR : flags, &t); status == AVO_OK;
         status = avo_txn_restart(t)) {
        status = run_once(t, body, arg);
        if (status != AVO_CONFLICT) {
            break;
        }
        /* One run of a large transaction may take longer than the timeout. */
        if ((++runs >= LARGE_RUNS_MIN || !txn_is_large(t->life)) &&
            clock_now_ns() - began_ns >= c->options.timeout_ms * MS) {
            break;
        }
    }
    avo_txn_free(t);
    return status;
}
