// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_STANDING_H
#define DAEMONS_REPLICA_STANDING_H

/* What a replica tells the CAS of itself (CAS-51, CAS-64, CAS-70). */

#include "daemons/replica/node.h"

struct standing {
    uint64_t epoch, sampled_ns;
    uint64_t intents_blocking; /* at the last round */
    uint32_t down;             /* places that were not up at the last sample, */
    uint32_t misses;           /* and not at the one before either */
    uint32_t clients, classical_sessions;
    struct acl_gateways gateways;
};

/* After a round of the shards' reports. `up`: members with a control connection. True: we are on
 * the way to what the CAS waits for, so the next round should follow soon. */
bool standing_tell(struct standing *s, const struct node *n, uint32_t up, bool leaves);

#endif
