// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_GREED_H
#define SIM_FAULTS_GREED_H

/*
 * Two more clients at level replica, on keys of their own. The greedy one fills the replicas'
 * tables of deduplication records. The modest one writes a few keys at a time, and none of its
 * writes may lose its request id (ONCE-15, ONCE-17, ONCE-18).
 */

#include "sim/world.h"

enum greed {
    GREED_NONE = 0,
    GREED_IDS,         /* Every write has a write id. */
    GREED_CONNECTIONS, /* It connects anew for every burst of writes. */
    GREED_BATCHES,     /* It does the same with multi-puts. */
    GREED_REPETITIONS, /* It claims that writes which nobody has seen are repetitions. */
};

enum { GREED_CLIENTS = 2 };

struct greed_state {
    uint64_t clock_ms, read_at_ns; /* the time of the group, as the greedy client read it */
    uint64_t lanes_n;
};

struct run;

/* All of these do nothing in a run without greed. */
void greed_open(struct run *r);
void greed_event(struct run *r, const struct event *e);
/* Takes the answers at an endpoint, if it is one of the two. */
void greed_serve(struct run *r, uint8_t end);

#endif
