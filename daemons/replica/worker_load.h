// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_WORKER_LOAD_H
#define DAEMONS_REPLICA_WORKER_LOAD_H

/*
 * How busy a node's workers have been during the last minute, and how many processors its machine
 * could give to further ones. `avocado status` suggests more workers from these two figures.
 */

#include <stdbool.h>
#include <stdint.h>

enum { LOAD_PERIODS = 6 };
static const uint64_t LOAD_PERIOD_NS = UINT64_C(10000000000);

struct load_sample {
    uint64_t at_ns;
    uint64_t busy_ns; /* since the start, as the mean of all workers */
    uint64_t epoch;
    uint32_t running; /* The machine's load average. */
};

/* It starts as all zeros, except for the two numbers of processors. */
struct worker_load {
    uint32_t cores, machine_cores; /* that this process may use, and that the machine has */
    struct load_sample last;
    uint8_t busy_percent[LOAD_PERIODS]; /* The latest period comes first. */
};

bool worker_load_is_due(const struct worker_load *l, uint64_t now_ns);
void worker_load_add(struct worker_load *l, const struct load_sample *now);
/* Returns the share of the least busy period, so that a burst does not count. */
uint32_t worker_load_busy_percent(const struct worker_load *l);
uint32_t worker_load_spare_cores(const struct worker_load *l, uint32_t workers);

#endif
