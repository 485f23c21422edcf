// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_INDEX_SHARD_H
#define COMMON_INDEX_SHARD_H

/*
 * The connection indexes of a node name the shard of their session, so that all shards can share
 * one UDP port (RPC-34). The other end only repeats an index, so its release does not matter.
 *
 *     bits 0 to 12    the session's slot in its shard
 *     bits 13 to 18   the shard's position among all shards, in 64ths
 *     bit 19          set if all shards of the node share one port
 *     bit 20          with bit 19, and from level 8 on: that port takes parcels (RPC-36)
 *
 * A position is a fraction, so the shards that result from dividing one still map to its worker.
 */

#include "common/bytes.h"
#include "common/limits.h"

#include <stdbool.h>

enum {
    INDEX_OFFSET = 4, /* within a datagram */
    INDEX_SLOT_MASK = RPC_SESSIONS_MAX - 1,
    INDEX_POSITION_SHIFT = 13,
    INDEX_POSITIONS = 64,
    INDEX_SHARED_PORT = 1 << 19,
    INDEX_PARCELS = 1 << 20,
    INDEX_GENERATION_SHIFT = 21,
};

_Static_assert(RPC_SESSIONS_MAX == 1 << INDEX_POSITION_SHIFT, "the position follows the slot");
_Static_assert((int)SHARDS_MAX <= (int)INDEX_POSITIONS, "every shard has a position of its own");

/* Returns the bits that every index of this shard has. */
static inline uint32_t index_bits_of_shard(uint32_t shard, uint32_t shards_n, bool shares_port)
{
    const uint32_t position = (shard * INDEX_POSITIONS + shards_n - 1) / shards_n;

    return position << INDEX_POSITION_SHIFT | (shares_port ? INDEX_SHARED_PORT : 0);
}

static inline uint32_t index_position(uint32_t index)
{
    return (index >> INDEX_POSITION_SHIFT) % INDEX_POSITIONS;
}

/* Returns the shard of an index. With a divisor of the number of shards, it returns the worker that
 * runs that shard. */
static inline uint32_t index_shard(uint32_t index, uint32_t shards_n)
{
    return index_position(index) * shards_n / INDEX_POSITIONS;
}

/* Returns 0, which no session has, if the datagram is too short. */
static inline uint32_t index_of_datagram(struct bytes datagram)
{
    uint32_t index = 0;

    if (datagram.n >= INDEX_OFFSET + sizeof(index)) {
        memcpy(&index, datagram.p + INDEX_OFFSET, sizeof(index));
    }
    return index;
}

/* Nodes of release 0.8 count generations in bit 20, so the answer is valid only from level 8 on.
 * Clients of that release never set bit 19. */
static inline bool index_takes_parcels(uint32_t index)
{
    return (index & INDEX_SHARED_PORT) != 0 && (index & INDEX_PARCELS) != 0;
}

/* Tells apart the shards behind one port. Returns 0 if the address alone names the receiver. */
static inline uint8_t index_receiver(uint32_t index)
{
    return (index & INDEX_SHARED_PORT) == 0 ? 0 : (uint8_t)(1 + index_position(index));
}

#endif
