// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_CONTENTION_H
#define GATEWAY_ENGINE_CONTENTION_H

/*
 * What a gateway knows of the keys that others write too. It is a cache of hints, by keyed hashes:
 * it decides which steps are forwarded (FWD-1) and when a batch starts (GW-38),
 * never a result.
 */

#include "gateway/engine/call.h"

/* Why a step belongs at the executor, as bits. */
enum sharing {
    SHARES_NAMED_KEY = 1,
    SHARES_UNDECLARED_KEY = 2,
    SHARES_BUSY_KEY = 4, /* A chain writes its key, so reads are faster at the executor too. */
};

/* Marks the batch's keys as shared, and sets its pause. */
void contention_note_conflict(struct batch *b);
/* Marks a key at which transactions of others have held a request up. */
void contention_note_key(struct engine *e, struct user *u, struct bytes key);
/* Sets when the next batch at the keys may start. */
void contention_note_commit(const struct batch *b);
/* GW-72: keeps all connections on the main engine while some meet at a key, and share batches. */
void contention_note_crowd(const struct batch *b);
/* Another gateway begins to forward to this one. It may have been the rival. */
void contention_forget_rivals(struct engine *e);
/* A link has failed for another writer. */
void contention_note_refused_link(const struct batch *b);
/* Whether a link has written the batch's last key within a few round trips. */
bool contention_is_busy(const struct batch *b);
/* Whether writers that do not forward to this gateway have lately used one of the batch's keys. */
bool contention_has_rivals(const struct batch *b);
/* When a waiting batch may start, on the engine's clock. */
uint64_t contention_resume_us(const struct batch *b);

/* At the sender: marks the keys of a step as the executor has said. */
void contention_mark(const struct call *step, unsigned sharing);
bool contention_is_shared(const struct call *step);
/* Whether the step has a shared key, and can be forwarded now. */
bool step_goes_to_executor(struct call *c);
/* STG-19: whether commits of its key have lately lost to other writers. */
bool contention_prefers_requests(const struct call *step);
/* At the executor: a command is about to run on copies. This may add to its step's `sharing`. */
void contention_note_use(const struct call *c);

void contention_fini(struct engine *e);

#endif
