// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_MEMBERSHIP_DEFAULT_WORKERS_H
#define TRUSTED_MEMBERSHIP_DEFAULT_WORKERS_H

/*
 * Chooses the workers of a new cluster whose owner has named no number (CAS-62). Many limits are
 * shares of one worker's memory. So each worker gets as much enclave memory as a single one has by
 * default, and whatever fits a default cluster on small machines also fits one on large machines.
 */

#include "trusted/config/cluster.h"

enum { DEFAULT_WORKERS_MAX = 8 };

/* What a machine can give to one replica. */
struct machine_size {
    uint32_t cores;
    uint64_t memory; /* 0: its enclave memory cannot grow, or nobody knows */
};

/* Whether the other settings leave the number open. The keys of a hash tag must fit one worker, so
 * a cluster with hash tags keeps one. */
bool default_workers_may_rise(const struct cluster *c);
/* Gives `c` the most workers, up to `most`, that suit this machine. The default enclave memory
 * grows with them, and any other is divided among them. */
void default_workers_apply(struct cluster *c, struct machine_size machine, uint32_t most);

#endif
