// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_EVICTION_ABD_EVICT_H
#define TRUSTED_ABD_EVICTION_ABD_EVICT_H

/* Background deletion of keys while memory is short (EVI-5). */

#include "trusted/abd/reclaim/abd_reclaim.h"

void abd_evict_step(struct abd *a, struct abd_out *out);
void abd_evict_ended(struct abd *a, const struct abd_batch *b);

#endif
