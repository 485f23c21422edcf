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
    /* GROW-25: tags choose only the group. A key then has a second slot, which chooses its shard,
     * and every group has a part in every shard. */
    bool shards_by_key;
};

/* The hash tag of the user's key, or that key if it has none. For a page or marker, the user's key
 * is that of its owner. */
struct bytes key_hash_tag(struct bytes stored);
uint32_t slot_of(const struct slot_rule *rule, struct bytes stored);
/* The second slot, which only a rule with shards_by_key has. */
uint32_t shard_slot_of(const struct slot_rule *rule, struct bytes stored);

struct key_place {
    uint32_t shard, group;
};

static inline struct key_place slot_place_of(const struct slot_rule *rule, struct bytes stored,
                                             uint32_t shards_n, uint32_t groups_n)
{
    const uint32_t slot = slot_of(rule, stored);
    const uint32_t shard_slot = rule->shards_by_key ? shard_slot_of(rule, stored) : slot;

    return (struct key_place){slot_run(shard_slot, shards_n), slot_run(slot, groups_n)};
}

/* How a cluster divides its keys into parts. */
struct partitioning {
    struct slot_rule rule;
    uint32_t shards_n, groups_n;
};

static inline bool partitioning_is_divided(const struct partitioning *p)
{
    return p->shards_n > 1 || p->groups_n > 1;
}

/* No part has more than one in so many keys. */
static inline uint32_t partitioning_least_parts(const struct partitioning *p)
{
    if (p->rule.shards_by_key) {
        return p->shards_n * p->groups_n;
    }
    return p->shards_n > p->groups_n ? p->shards_n : p->groups_n;
}

/* The number of a part is its shard plus its group times this stride. Without shards_by_key, the
 * parts are numbered in the order of their slots, and some numbers are left out. */
static inline uint32_t part_stride(bool shards_by_key, uint32_t shards_n)
{
    return shards_by_key ? shards_n : 1;
}

static inline struct key_place partitioning_place_of(const struct partitioning *p,
                                                     struct bytes stored)
{
    return slot_place_of(&p->rule, stored, p->shards_n, p->groups_n);
}

static inline uint32_t partitioning_part_of(const struct partitioning *p, struct bytes stored)
{
    struct key_place place;

    if (!partitioning_is_divided(p)) {
        return 0;
    }
    place = partitioning_place_of(p, stored);
    return place.shard + place.group * part_stride(p->rule.shards_by_key, p->shards_n);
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

    if (p->rule.shards_by_key) {
        return (struct shard_run){0, p->shards_n};
    }
    return (struct shard_run){first, last - first + 1};
}

struct slot_range {
    struct slot_rule rule;
    uint32_t first, end;
    uint32_t shard_first, shard_end; /* The second slots, if shard_end is not 0. */
};

/* The slots that this shard and this group have in common. */
struct slot_range partitioning_slots(const struct partitioning *p, uint32_t shard, uint32_t group);

static inline bool slot_range_has(const struct slot_range *r, struct bytes stored)
{
    return slot_of(&r->rule, stored) - r->first < r->end - r->first &&
           (r->shard_end == 0 ||
            shard_slot_of(&r->rule, stored) - r->shard_first < r->shard_end - r->shard_first);
}

static inline bool slot_range_is_all(const struct slot_range *r)
{
    return r->end - r->first == SLOTS_N && r->shard_end == 0;
}

#endif
