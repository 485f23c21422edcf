// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_EXPIRY_ABD_REAPER_H
#define TRUSTED_ABD_EXPIRY_ABD_REAPER_H

/* Background deletion of expired keys (EXP-7). */

#include "trusted/abd/reclaim/abd_reclaim.h"

void abd_reaper_step(struct abd *a, struct abd_out *out);
/* When the next step is due. */
uint64_t abd_reaper_deadline(const struct abd *a);
void abd_reaper_ended(struct abd *a, struct abd_batch *b, struct abd_out *out);
/* The store holds timers that were not added, so a pass has to find them. */
void abd_reaper_restart(struct abd *a);
/* The check of a single key has ended. */
void abd_reaper_checked(struct abd *a, enum err status);

#endif
