// SPDX-License-Identifier: Apache-2.0
/* The outcomes of transactions, as statuses, results and texts of the library. */
#include "client/embed.h"
#include "client/status.h"
#include "client/txn/transaction.h"

#include <stdio.h>

_Static_assert(TXN_MEMORY_GIB == 2, "an error names it");

enum avo_status transaction_explain_limits(struct avo_client *c)
{
    (void)snprintf(c->last_error, sizeof(c->last_error),
                   "transaction: too large, nothing was done; it may name %d keys of up to %d "
                   "bytes, and write %zu bytes of values in all, each of up to %zu (value_max)%s",
                   TXN_KEYS_MAX, KEY_MAX, (size_t)TXN_BYTES_MAX, avo_value_max(c),
                   avo_value_max(c) < VALUE_MAX / 2
                       ? ""
                       : ", and the old and new value of a key must be below 16 MiB together");
    return AVO_TOO_BIG;
}

enum avo_status transaction_explain_failure(struct avo_client *c, enum err err, uint8_t lacks)
{
    enum avo_status status = status_of(err);
    const char *more = "";

    if (err == OK || err == ERR_NOT_FOUND) {
        return status;
    }
    if (lacks != 0) {
        client_refuse_lacking(c, "transaction", lacks);
        return status;
    }
    if (err == ERR_TOO_BIG) {
        return transaction_explain_limits(c);
    }
    if (err == ERR_INDETERMINATE) {
        more = "all of it or none; read a key that it wrote before you try again";
    } else if (err == ERR_FULL) {
        more = "a transaction keeps what it reads and writes, up to 2 GiB; nothing was done";
    } else if (err == ERR_UNAVAILABLE && core_sessions_up(c->core) == 0 &&
               client_wait_text(c) == NULL) {
        more = client_first_why(c);
    }
    (void)snprintf(c->last_error, sizeof(c->last_error), "%s%s%s%s",
                   err == ERR_CONFLICT ? "" : "transaction: ", client_status_text(c, status),
                   more[0] == '\0' ? "" : ": ", more);
    return status;
}

void transaction_result_of(struct avo_client *c, const struct txn_event *e, struct avo_result *ret)
{
    *ret = (struct avo_result){
        .user = e->user,
        .op = e->kind == TXN_GOT ? AVO_GET : AVO_COMMIT,
        .status = e->status == OK ? AVO_OK : transaction_explain_failure(c, e->status, e->lacks),
        .value = e->value.p,
        .value_len = e->value.n,
        .version = {e->version.ts, e->version.writer, e->version.rmwc},
        .ttl_ms = e->ttl_ms,
        .kind = (enum avo_kind)e->value_kind,
    };
    ret->reserved[CLIENT_NEAR_WORD] = e->is_near;
}

bool client_take_txn_result(struct avo_client *c, struct avo_result *ret)
{
    struct txn_event e;

    if (!txns_take(c->txns, &e)) {
        return false;
    }
    transaction_result_of(c, &e, ret);
    return true;
}
