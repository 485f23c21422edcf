// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_MEMBERSHIP_PLACEMENT_H
#define TRUSTED_MEMBERSHIP_PLACEMENT_H

/*
 * Which nodes hold which groups of slots. A function of what holds them now and of what is wanted:
 * no zone gets more replicas of a group than placement_zone_limit, the nodes' loads are as even as
 * that permits, and few groups change hands. No I/O, no clock, no chance: the same arguments give
 * the same answer.
 */

#include "common/limits.h"

#include <stdint.h>

/* For each node the other nodes of its zone (bit = node). All zeros: no two share a zone. */
struct placement_zones {
    uint32_t others[CLUSTER_MAX];
};

/* From the names of the zones of `n` nodes; "" is shared with nobody. */
struct placement_zones placement_zones_of(const char *const *names, uint32_t n);

struct placement {
    uint32_t nodes_n;        /* 1..CLUSTER_MAX */
    uint32_t factor;         /* nodes that each group wants; as many as there are if that is less */
    uint32_t groups_n;       /* 1..GROUPS_MAX */
    uint32_t shards_n;       /* If above 1, the groups lie in different shards (common/slots.h). */
    uint32_t at[GROUPS_MAX]; /* in: who holds the group (bit = node); out: who is to hold it */
    struct placement_zones zones;
};

void placement_plan(struct placement *p);

/* MEM-21: how many of a group's `factor` replicas one zone may hold: a minority, or else the fewest
 * with which `nodes` can hold them all. */
uint32_t placement_zone_limit(const struct placement_zones *z, uint32_t nodes, uint32_t factor);
/* The nodes whose zone has `n` or more nodes in `set`. They need not be in it themselves. */
uint32_t placement_zones_with(const struct placement_zones *z, uint32_t set, uint32_t n);

#endif
