// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_COLLECTION_FIELD_EXPIRY_H
#define GATEWAY_COMMANDS_COLLECTION_FIELD_EXPIRY_H

/* A hash field expires when a write removes it. docs/internals/protocol/field-expiry.md */

#include "gateway/commands/collection/support.h"
#include "gateway/engine/batch.h"

/* ---- field_expiry.c: in the commands of clients ---- */

/* For a hash with deadlines that a command has just opened. It may delete the key. */
void field_expiry_check(struct call *c, struct cell *cell, const struct collection *s);

/* For such a hash, after that and whenever a further command opens it. */
void field_expiry_hide(struct call *c, struct cell *cell, struct collection *s);
/* The date up to which that hides fields from this command. */
int64_t field_expiry_hidden_until(struct call *c, const struct cell *cell);

struct purge_result {
    bool has_succeeded;
    int64_t removed_n, next_ms; /* the earliest deadline that is left, or 0 */
};

typedef void purge_done(void *arg, const struct purge_result *result);
/* Removes the due fields of a stored key, by a command of its own. False: out of memory. */
bool field_expiry_purge(struct engine *e, struct user *u, struct bytes key, purge_done *done,
                        void *arg);

/* ---- field_sweep.c: in the background ---- */

/* The command has changed deadlines, so the sweep should run when the earliest one is due. */
void field_expiry_expect(const struct call *c, const struct collection *s);

#endif
