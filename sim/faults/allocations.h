// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_ALLOCATIONS_H
#define SIM_FAULTS_ALLOCATIONS_H

/*
 * Until the faults stop, half of the allocations of one site fail, at all nodes (STORE-37). The
 * aim `allocations` takes the n-th site that the run reaches; tests/sim/test_alloc_sites.c takes
 * each in turn.
 */

#include "sim/faults/alloc_sites.h"
#include "sim/run.h"

enum { ALLOC_SITES_MAX = 256 };

/* What the last run has met. */
struct allocations {
    const struct alloc_site *reached[ALLOC_SITES_MAX];
    uint32_t reached_n;
    const struct alloc_site *failing; /* NULL: none */
    uint64_t failed_n;
};

void allocations_begin(struct run *r);
/* While a process reads its disk, or a client connects: that would only refuse to start, and be a
 * crash like any other. */
void allocations_pause(bool is_paused);
/* From the next run on this site fails, whatever the seed draws; NULL: none does. */
void allocations_force(const struct alloc_site *site);
const struct allocations *allocations_met(void);

#endif
