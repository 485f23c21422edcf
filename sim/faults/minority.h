// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_MINORITY_H
#define SIM_FAULTS_MINORITY_H

/*
 * The last phase of a run. Clients delete their keys, and a minority of the hosts dies for good,
 * either during those writes or while their tombstones are collected. Every key must then take a
 * read-modify-write, a transaction or a MULTI again. The phase follows all others and has random
 * numbers of its own, so it changes nothing that happens before it.
 */

#include "common/prng.h"

#include <stdbool.h>
#include <stddef.h>

enum { MINORITY_CLIENT = 2000 };

/* What all clients do to all their keys, in this order. */
enum minority_step {
    MINORITY_FILL,
    MINORITY_DELETE,
    MINORITY_UPDATE, /* From here on the minority is dead. */
    MINORITY_READ,
    MINORITY_DONE,
};

/* What has become of the last request of one kind of client. */
enum minority_outcome { MINORITY_PENDING, MINORITY_SUCCEEDED, MINORITY_FAILED };

struct minority {
    struct prng prng;
    enum minority_step step;
    uint32_t task;      /* Each plain key is one, and then come transactions and Redis. */
    uint32_t tries;     /* Of that task; 0: it has not begun. */
    uint64_t resume_ns; /* When the next request is sent; 0: one is under way. */
    uint64_t loss_ns;   /* 0: it is not planned yet. */
    bool has_begun, awaits_list, is_lost;
};

struct run;

/* Called after each event that follows the liveness phase. Returns whether the run is over. */
bool minority_advance(struct run *r);

#endif
