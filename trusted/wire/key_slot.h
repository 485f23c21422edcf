// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_KEY_SLOT_H
#define TRUSTED_WIRE_KEY_SLOT_H

/* The slot of a stored key (CFG-6, GROW-14). common/slots.h divides the slots among groups and
 * shards. */

#include "common/siphash.h"
#include "common/slots.h"

struct slot_rule {
    uint8_t cluster_id[SIPHASH_KEY_LEN];
    bool uses_hash_tags;
};

/* The hash tag of the user's key, or that key if it has none. For a page or marker, the user's key
 * is that of its owner. */
struct bytes key_hash_tag(struct bytes stored);
uint32_t slot_of(const struct slot_rule *rule, struct bytes stored);

/* How a cluster divides its keys into parts. */
struct partitioning {
    struct slot_rule rule;
    uint32_t shards_n, groups_n;
};

static inline bool partitioning_is_divided(const struct partitioning *p)
{
    return p->shards_n > 1 || p->groups_n > 1;
}

static inline uint32_t partitioning_part_of(const struct partitioning *p, struct bytes stored)
{
    if (!partitioning_is_divided(p)) {
        return 0;
    }
    return slot_part(slot_of(&p->rule, stored), p->shards_n, p->groups_n);
}

struct key_place {
    uint32_t shard, group;
};

static inline struct key_place partitioning_place_of(const struct partitioning *p,
                                                     struct bytes stored)
{
    const uint32_t slot = slot_of(&p->rule, stored);

    return (struct key_place){slot_run(slot, p->shards_n), slot_run(slot, p->groups_n)};
}

/* A run of shards. */
struct shard_run {
    uint32_t first, n;
};

/* The shards that have a part of this group. */
static inline struct shard_run partitioning_shards_of(const struct partitioning *p, uint32_t group)
{
    const uint32_t first = slot_run(slot_first(group, p->groups_n), p->shards_n);
    const uint32_t last = slot_run(slot_first(group + 1, p->groups_n) - 1, p->shards_n);

    return (struct shard_run){first, last - first + 1};
}

struct slot_range {
    struct slot_rule rule;
    uint32_t first, end;
};

/* The slots that this shard and this group have in common. */
struct slot_range partitioning_slots(const struct partitioning *p, uint32_t shard, uint32_t group);

static inline bool slot_range_has(const struct slot_range *r, struct bytes stored)
{
    return slot_of(&r->rule, stored) - r->first < r->end - r->first;
}

#endif
