// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_PAGED_H
#define SIM_FAULTS_PAGED_H

/*
 * The stores of the aim `paged`. Before the clients begin, long keys page the index out, and values
 * of changing lengths fill host memory to its limit. Half of each arena is spare.
 */

#include "sim/run.h"

/* The run fails if a store refuses a value while less than 85 % of its limit is live. */
void paged_sow(struct run *r);
/* The run fails unless every voter holds all of those keys with their values, and no get or delete
 * was refused for memory. */
void paged_check(struct run *r);
/* Whether the store holds so much more than its limit that host memory may have run out. The CAS
 * refuses such a placement (MEM-40), but the simulator's keeper estimates nothing. */
bool paged_is_overfull(const struct run *r, struct store *store);

#endif
