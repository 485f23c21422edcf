// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_RECLAIM_ABD_RECLAIM_H
#define TRUSTED_ABD_RECLAIM_ABD_RECLAIM_H

/* Deletion that no client has asked for: of expired keys (EXP-7), and by eviction (EVI-5). */

#include "trusted/abd/batch/abd_batch.h"
#include "trusted/abd/expiry/abd_expiry.h"

/* A step that follows after this lets the requests that have arrived go first. */
enum { ABD_AT_ONCE_NS = 1000 };

/* ---- abd_reclaim.c ---- */

void abd_reclaim_init(struct abd *a);
void abd_reclaim_fini(struct abd *a);
/* Its time is a->expiry.at_ns. It begins one batch at most. */
void abd_reclaim_step(struct abd *a, struct abd_out *out);
/* So many batches of each kind may be under way. */
uint32_t abd_reclaim_batches_max(const struct abd *a);
/* An empty batch. NULL: there is no place or no memory for it now. */
struct abd_batch *abd_reclaim_open(struct abd *a, enum abd_batch_kind kind, struct abd_out *out);
bool abd_reclaim_has_room(const struct abd_batch *b);
/* A walk goes on where it was. */
RESULT abd_reclaim_add(struct abd *a, struct abd_batch *b, struct bytes key,
                       const struct store_entry *e, struct abd_out *out);

/* ---- abd_reaper.c ---- */

void abd_reaper_step(struct abd *a, struct abd_out *out);
/* When the next step is due. */
uint64_t abd_reaper_deadline(const struct abd *a);
void abd_reaper_ended(struct abd *a, struct abd_batch *b, struct abd_out *out);
/* The store holds timers that were not added, so a pass has to find them. */
void abd_reaper_restart(struct abd *a);
/* The check of a single key has ended. */
void abd_reaper_checked(struct abd *a, enum err status);

/* ---- abd_evict.c ---- */

void abd_evict_step(struct abd *a, struct abd_out *out);
void abd_evict_ended(struct abd *a, const struct abd_batch *b);

#endif
