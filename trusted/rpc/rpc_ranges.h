// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_RPC_RPC_RANGES_H
#define TRUSTED_RPC_RPC_RANGES_H

/* The bytes of a long message that have arrived, and the two frames that report them (RPC-22). */

#include "trusted/wire/rpc_wire.h"

/* All bytes below `upto`, and `n` ranges above it in rising order, with a gap before each. */
struct rpc_ranges {
    uint32_t upto, n;
    struct rpc_range at[RPC_RANGES_MAX];
};

/* The end of the highest range. */
static inline uint32_t rpc_ranges_top(const struct rpc_ranges *g)
{
    return g->n == 0 ? g->upto : g->at[g->n - 1].end;
}

/* False: it would take one range too many, and nothing has changed. */
bool rpc_ranges_add(struct rpc_ranges *g, struct rpc_range add);
/* How many bytes of [start, end) are not in the set. */
uint32_t rpc_ranges_missing(const struct rpc_ranges *g, uint32_t start, uint32_t end);
/* The first gap at or after `from`. The one above the highest range ends at UINT32_MAX. */
struct rpc_range rpc_ranges_gap(const struct rpc_ranges *g, uint32_t from);

/* Makes *ack a RANGE_ACK, whose body then borrows from `g`. */
void rpc_ranges_to_ack(const struct rpc_ranges *g, struct rpc_frame *ack);
void rpc_ranges_of_ack(const struct rpc_frame *ack, struct rpc_ranges *ret);

#endif
