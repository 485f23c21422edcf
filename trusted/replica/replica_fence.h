// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_REPLICA_REPLICA_FENCE_H
#define TRUSTED_REPLICA_REPLICA_FENCE_H

/* TXN-23: a read fence delays new writes to some keys, so that a reader can see all of them
 * unchanged twice. It decides who goes first and no result, for the reader still validates. */

#include "trusted/wire/client_wire.h"

enum { FENCE_BITS = 1 << 15 };

struct replica_group;

/* A shard has one fence, which all its readers share. */
struct replica_fence {
    uint64_t began_ns, ends_ns;
    uint64_t refused;
    uint8_t keys[FENCE_BITS / 8]; /* a bit for each hash */
};

/* Adds a key for `ms` from now, as far as the writers' share of the time allows. */
void replica_fence_add(struct replica_group *g, struct bytes key, uint32_t ms);
/* Whether the request has to wait. Call it only before ends_ns. */
bool replica_fence_stops(struct replica_group *g, const struct client_request *m);

#endif
