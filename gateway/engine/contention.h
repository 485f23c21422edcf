// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_CONTENTION_H
#define GATEWAY_ENGINE_CONTENTION_H

/*
 * What a gateway knows of the keys that others write too. It is a cache of hints, by keyed hashes:
 * it decides which steps are forwarded (FWD-1) and when a batch starts (GW-38),
 * never a result.
 */

#include "gateway/engine/call.h"

struct copy;

/* Why a step belongs at the executor, beside the keys that it names, as bits. */
enum sharing {
    SHARES_UNDECLARED_KEY = 1,
    SHARES_BUSY_KEY = 2, /* A chain writes its key, so reads are faster at the executor too. */
};

/* Sets the batch's pause, and sends its steps to the executor if it keeps losing. */
void contention_note_conflict(struct batch *b);
/* CHK-11: a replica has said that this key of the batch is shared. */
void contention_note_flag(struct batch *b, struct bytes key);
/* This gateway has seen by itself that another one writes the key too. */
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

/* At the sender: takes what the executor has said of the step, in `sharing` and `shared_uses`. */
void contention_note_reply(const struct call *step);
bool contention_is_shared(const struct call *step);
/* Whether the step has a shared key, and can be forwarded now. */
bool step_goes_to_executor(struct call *c);
/* Whether the key with this hash is shared, or has lately had conflicts. */
bool contention_is_contended(const struct engine *e, uint64_t hash);
/* STG-19: whether commits of puts or increments have lately lost to other writers of its key. */
bool contention_prefers_requests(const struct call *step);
/* At the executor: a command is about to run on copies. This may add to its step's `sharing` and
 * `shared_uses`. */
void contention_note_use(const struct call *c);
/* Whether the commit of this copy tells the replicas that its key is shared. */
bool contention_announces(const struct copy *copy);

void contention_fini(struct engine *e);

#endif
