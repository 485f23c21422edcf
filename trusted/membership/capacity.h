// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_MEMBERSHIP_CAPACITY_H
#define TRUSTED_MEMBERSHIP_CAPACITY_H

/*
 * Estimates how much memory and disk each node will use once a change of the register is complete
 * (MEM-40). The placement only counts groups, so this is what keeps a removal from overfilling the
 * nodes that stay. It is a function of two registers and the nodes' reports.
 *
 * Only *pinned* data must fit. That leaves out what the eviction policy covers, tombstones, and the
 * pages of deleted objects.
 */

#include "trusted/membership/register.h"

/* A store refuses writes from 31/32 of its memory on. */
enum { CAPACITY_FULL_PERCENT = 96 };

/* Bytes. */
struct capacity_use {
    uint64_t host, enclave, disk;
};

/* Data on one node. */
struct capacity_data {
    struct capacity_use used;
    uint64_t groups_sized; /* the groups for which the node knows the next member */
    uint64_t group_bytes[GROUPS_MAX];
};

/* What a node has reported. All zeros: it is not heard. */
struct capacity_report {
    struct capacity_data all, pinned; /* pinned.used.disk is ignored */
    struct capacity_use limit;        /* limit.disk is 0 if there is no disk, or it is not known */
    uint64_t disk_garbage;            /* the part of all.used.disk that collection would free */
};

struct capacity_node {
    uint32_t node;
    struct capacity_use used, limit; /* `used` is the estimate; it has no `enclave` */
    uint64_t pinned_host;            /* the part of used.host that must fit */
    uint64_t copied_bytes;           /* of the groups that it does not hold yet */
    bool lacks_memory, lacks_disk;   /* The change makes it too full. */
};

struct capacity_estimate {
    uint32_t nodes_n; /* those that are wanted after the change */
    struct capacity_node node[CLUSTER_MAX];
    uint64_t copied_bytes;
    /* Some node gets more slots than it was to have, so the result depends on their sizes. */
    bool adds_load;
    /* Groups with a voter that is not lost, but with none that has reported. They count as 0. */
    uint32_t groups_unknown;
};

/* `reports` has an entry for each place of register_latest(now). */
void capacity_estimate(const struct config_register *now, const struct config_register *next,
                       const struct capacity_report *reports, struct capacity_estimate *ret);

/* 0 if the limit is 0. */
uint32_t capacity_percent(uint64_t used, uint64_t limit);

#endif
