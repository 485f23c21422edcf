// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_EVICTIONS_H
#define SIM_FAULTS_EVICTIONS_H

/*
 * Members that the keeper stops hearing, and evicts by the rule of production (MEM-19). They run
 * on meanwhile and serve whom they can, which is harder to get right than their death.
 */

#include "sim/registrar.h"

struct evictions {
    uint64_t silent_until_ns[NODES_MAX]; /* By host. */
    bool is_absent[NODES_MAX];           /* It was evicted, and is to ask for its place again. */
};

/* True while nothing passes between this host and the keeper. */
bool evictions_is_silent(const struct run *r, uint8_t host);
/* In a turn of the keeper: hosts fall silent, are evicted, and come back. */
void evictions_turn(struct run *r);

void aim_evictions(struct swarm *s, struct prng *p, enum level level);

#endif
