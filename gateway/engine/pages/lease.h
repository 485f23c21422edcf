// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_PAGES_LEASE_H
#define GATEWAY_ENGINE_PAGES_LEASE_H

/*
 * A lease is a key with a time to live that keeps the pages of one object id from being freed. A
 * staged write has one until it commits (OBJ-9), and a streamed reply until it ends (OBJ-15). The
 * engine renews it in the background, whatever its batch is waiting for.
 */

#include "gateway/engine/evaluate.h"

enum lease_purpose { LEASE_FOR_STAGING, LEASE_FOR_READING };

struct lease;

/* On the batch's fiber: writes the lease, and for staging also the garbage marker. A failure is not
 * the batch's; lease_status reports it. NULL: out of memory. */
struct lease *lease_acquire(struct batch *b, struct user *user, enum lease_purpose purpose,
                            struct bytes owner, uint64_t id);
/* AVO_OK, AVO_NOT_FOUND if it is known to have expired, or why it could not be written. */
enum avo_status lease_status(const struct lease *l);
/* Stops the renewals. The batch awaits one that is in flight. */
void lease_freeze(struct lease *l, struct batch *b);
/* OBJ-17: the reader will not read its root again, so it needs no page that is written later. */
void lease_note_root(struct lease *l);
/* Frees the lease. A listed reader leaves its list; otherwise the key stays as it is. NULL is
 * allowed. */
void lease_release(struct lease *l);
/* Deletes its key, so that the sweep frees the staged pages, and then frees the lease. Unless
 * `waiter` is NULL, that batch awaits an answer, which comes when the pages are gone. */
void lease_abandon(struct lease *l, struct batch *waiter);

#endif
