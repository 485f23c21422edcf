// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_CACHE_H
#define SIM_FAULTS_CACHE_H

/*
 * Expiry and eviction in stores that are full and paged. Long keys fill every store from the start:
 * half of them lie outside every policy, and the others, the fillers, may lie within. All of this
 * does nothing unless swarm.is_cache is set.
 */

#include "sim/run.h"

/* Draws the policy, and small memories. */
void cache_draw(struct swarm *s, struct prng *p);
void cache_sow(struct run *r);
/* Before a client's operation: fills some of the room that eviction has made. */
void cache_press(struct run *r);
/* After the network has healed: what is still to come, or NULL. Also judges what was evicted. */
const char *cache_wants(struct run *r);

#endif
