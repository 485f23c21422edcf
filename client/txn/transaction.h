// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_TXN_TRANSACTION_H
#define CLIENT_TXN_TRANSACTION_H

/* Inside of struct avo_txn: the handle of an application on a transaction of txn.h. */

#include "client/calls.h"

struct avo_txn {
    struct avo_client *client; /* NULL: it was closed, and `life` has gone with it */
    struct client_tie tie;
    struct txn *life;
    struct scan_view *views;
    bool is_read_only, is_for_update;
    bool has_ended, is_committing;
};

/* AVO_OK if it may still read and write. Otherwise last_error says why not. */
enum avo_status transaction_admit(struct avo_txn *t);
/* Spoils it, and returns the status. */
enum avo_status transaction_spoil(struct avo_txn *t, enum err why);
/* Begins the commit at the first call, and waits for it. AVO_BUSY: `until_ns` came first. */
enum avo_status transaction_commit(struct avo_txn *t, uint64_t until_ns);

/* ---- transaction_result.c; the first two set last_error, and return the status ---- */

enum avo_status transaction_explain_limits(struct avo_client *c);
enum avo_status transaction_explain_failure(struct avo_client *c, enum err err, uint8_t lacks);
void transaction_result_of(struct avo_client *c, const struct txn_event *e, struct avo_result *ret);

#endif
