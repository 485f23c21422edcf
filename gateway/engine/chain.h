// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_CHAIN_H
#define GATEWAY_ENGINE_CHAIN_H

/*
 * GW-39: a batch need not wait for the commit of the batch that has its keys. It starts as a link
 * behind that one, reads its writes, and commits only if that one does (STG-60). A link takes its
 * locks beside those of its ancestors. It concludes after its parent, so replies, events and the
 * page cache see commits in their order.
 */

#include "gateway/engine/batch.h"

struct copy;
struct sequence;

/* For a batch that cannot take its locks: the batch that it may follow, or NULL. It may start at
 * *ret_us, on the engine's clock. */
struct batch *chain_find_parent(struct batch *b, uint64_t *ret_us);
/* Whether the session's next steps, which only read, should wait for their keys as if they
 * wrote. */
bool chain_takes_reads(const struct session *s, const struct sequence *q);
/* Before its attempt begins. */
void chain_join(struct batch *b, struct batch *parent);
/* Whether the attempt should be a transaction, because a link is likely to follow it. */
bool chain_needs_transaction(const struct batch *b);
/* Whether a link may follow this attempt, whose plan is chosen. */
bool chain_allows_child(const struct batch *b);
/* On the fiber, after the steps: gives a batch that has nothing to write a write that nobody
 * sees. */
void chain_ensure_write(struct batch *b);
/* Its commit has been sent. */
void chain_note_commit(struct batch *b);
/* For a batch that has committed: how long the next batch at a busy key waits, because it could not
 * follow as a link. */
uint64_t chain_gap_us(const struct batch *b);
/* Its commit has ended. Returns true if it now awaits its parent, as one more answer. */
bool chain_awaits_parent(struct batch *b);
/* A link may have failed for values that were never committed, so this turns its failure into an
 * interruption. */
void chain_excuse_failure(struct batch *b);
/* An interrupted link will make an ordinary attempt. */
void chain_note_repetition(struct batch *b);
/* It is about to conclude. Returns its child if that awaits it, or NULL. */
struct batch *chain_leave(struct batch *b);

bool chain_has_ancestor(const struct batch *b, const struct batch *other);
/* The newest copy of this stored key among the ancestors of the batch, or NULL. */
struct copy *chain_find_copy(const struct batch *b, struct bytes key);

#endif
