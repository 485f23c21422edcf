// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_SHORTAGE_H
#define SIM_FAULTS_SHORTAGE_H

/*
 * Two ways to run out of memory, beside allocations.h and paged.h. A squeeze takes all that is free
 * in one node's enclave heap for a while. Ballast fills the host memory of every node with keys
 * that no client touches.
 */

#include "sim/faults/allocations.h"
#include "sim/run.h"

void squeeze_begin(struct run *r, uint8_t node);
void squeeze_end(struct run *r, uint8_t node);
/* Ends the squeeze of this heap. Returns whether there was one. */
bool squeeze_release(struct run *r, const struct heap *heap);

/* For a store that holds nothing yet. */
void shortage_set_limit(const struct run *r, struct store *store);
/* A step of the compaction that shards do between polls; all of it once the faults have stopped. */
void shortage_compact(struct run *r);

/* Writes ballast until the stores would refuse a client. */
void ballast_sow(struct run *r);
/* The run fails unless every voter holds all ballast: each began with it, or has copied it. */
void ballast_check(struct run *r);

#endif
