// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_RECLAIM_ABD_RECLAIM_H
#define TRUSTED_ABD_RECLAIM_ABD_RECLAIM_H

/* Deletion that no client has asked for: of expired keys (EXP-7), and by eviction (EVI-5). */

#include "trusted/abd/batch/abd_batch.h"
#include "trusted/abd/expiry/abd_expiry.h"

/* A step that follows after this lets the requests that have arrived go first. */
enum { ABD_AT_ONCE_NS = 1000 };

/* So many batches of each kind may be under way. */
uint32_t abd_reclaim_batches_max(const struct abd *a);
/* An empty batch. NULL: there is no place or no memory for it now. */
struct abd_batch *abd_reclaim_open(struct abd *a, enum abd_batch_kind kind, struct abd_out *out);
bool abd_reclaim_has_room(const struct abd_batch *b);
/* A walk goes on where it was. */
enum err abd_reclaim_add(struct abd *a, struct abd_batch *b, struct bytes key,
                         const struct store_entry *e, struct abd_out *out);

#endif
