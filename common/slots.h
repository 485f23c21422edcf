// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_SLOTS_H
#define COMMON_SLOTS_H

/*
 * Where a key belongs (CFG-6). It hashes to one of SLOTS_N slots. A group is a run of slots that
 * one set of replicas holds; a shard is the run of slots that one worker of every node serves. Both
 * are numbers of a fixed division, so a group may lie in several shards, and a shard in several
 * groups; what lies in one of each is a part.
 *
 *   slots    0 .................................................................. 1023
 *   groups   |    0    |    1    |    2    |    3    |    4    |    5    |   6   |  7  |
 *   shards   |              0              |            1             |       2       |
 */

#include "common/bytes.h"
#include "common/check.h"
#include "common/limits.h"
#include "common/siphash.h"

/* Which of n equal runs the slot lies in: groups, shards. */
static inline uint32_t slot_run(uint32_t slot, uint32_t n)
{
    CHECK(n >= 1 && n <= SLOTS_N && slot < SLOTS_N);
    return slot * n / SLOTS_N;
}

/* The first slot of run i of n. With i == n: SLOTS_N. */
static inline uint32_t slot_first(uint32_t i, uint32_t n)
{
    return (i * SLOTS_N + n - 1) / n;
}

/* Parts are numbered in the order of slots, by the sum of their shard and group. From one to the
 * next either grows, or both do, and then a number is left out. Returns false for such a number. */
bool slot_part_is(uint32_t part, uint32_t shards, uint32_t groups, uint32_t *ret_shard,
                  uint32_t *ret_group);

#endif
