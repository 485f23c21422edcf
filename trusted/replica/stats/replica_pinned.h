// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_STATS_REPLICA_PINNED_H
#define TRUSTED_REPLICA_STATS_REPLICA_PINNED_H

/*
 * Measures the pinned data of a shard: what can be neither evicted nor freed. Only that must fit
 * when the CAS moves groups (MEM-40).
 *
 * Without an eviction policy the store's counters tell. With one, a walk adds up the keys that the
 * policy spares, in a bounded step for each report, so that writes pay nothing for it.
 */

#include "trusted/replica/replica.h"

struct pinned_count {
    uint64_t keys, value_bytes;
};

/* The state of the walk. It starts as all zeros. */
struct pinned_walk {
    struct eviction policy; /* The counts are for this policy and this number of groups. */
    uint32_t groups_n;
    uint64_t next_step_ns;
    struct pinned_count counted[GROUPS_MAX]; /* by the last complete walk of each group */
    uint32_t group;                          /* the one that is being walked */
    struct pinned_count so_far;
    uint32_t cursor_len;
    uint8_t cursor[KEY_MAX];
};

/* Like replica_report, but it also continues the walk, and fills `pinned`. */
void replica_report_with_pinned(struct replica *r, uint64_t now_ns, struct pinned_walk *walk,
                                struct replica_report *report);

#endif
