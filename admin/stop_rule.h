// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_STOP_RULE_H
#define ADMIN_STOP_RULE_H

/*
 * Decides whether a node may be stopped on purpose. A replica's memory ends with its process, so a
 * wrong answer loses data. Rolling restarts, the commands on one machine and the Kubernetes
 * controller all ask here (MEM-20).
 */

#include "trusted/config/explain.h"

#include <jansson.h>

/* In the order in which they are reported. */
enum stop_obstacle {
    STOP_ALLOWED = 0,
    STOP_LOST_KEYS = 1 << 0,    /* The node may have the last copy of what another has lost. */
    STOP_UNHEALTHY = 1 << 1,    /* Another replica is missing, or may be. This passes by itself. */
    STOP_FEW_REPLICAS = 1 << 2, /* Even a healthy cluster has no majority without the node. */
    STOP_CAS_DEGRADED = 1 << 3, /* A member of the CAS does not answer. */
    STOP_FIRMWARE = 1 << 4,     /* Some program could not attest again. */
    STOP_ALL_OBSTACLES = (1 << 5) - 1,
};

/* Asks about each node in turn, as for a rolling restart. Nobody watches each step of that, so it
 * also waits for standbys, for copying and for the CAS. */
enum { STOP_ANY_NODE = -1 };

/* Returns the first of the `considered` obstacles that applies, and describes it. `health` is an
 * answer of /v1/health or /v1/members from any release, or NULL if the CAS gave none. */
enum stop_obstacle stop_rule(const json_t *health, int64_t node, unsigned considered,
                             struct explain *why);

#endif
