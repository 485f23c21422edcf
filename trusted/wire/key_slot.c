// SPDX-License-Identifier: Apache-2.0
#include "trusted/wire/key_slot.h"

#include "common/arithmetic.h"
#include "trusted/wire/commit_wire.h"
#include "trusted/wire/page_keys.h"

/* Returns the length of the text if the byte is not found. */
static size_t find_byte(struct bytes text, size_t from, uint8_t byte)
{
    const uint8_t *at = from < text.n ? memchr(text.p + from, byte, text.n - from) : NULL;

    return at == NULL ? text.n : (size_t)(at - text.p);
}

struct bytes key_hash_tag(struct bytes stored)
{
    struct bytes key = key_space_user_key(stored);
    size_t begin, end;

    /* The key of a page has only this much of its owner's key. */
    key.n = lesser(key.n, PAGE_OWNER_MAX);
    begin = find_byte(key, 0, '{') + 1;
    end = find_byte(key, begin, '}');
    if (end >= key.n || end == begin) {
        return key;
    }
    return (struct bytes){key.p + begin, end - begin};
}

uint32_t slot_of(const struct slot_rule *rule, struct bytes stored)
{
    uint64_t hash;

    if (is_commit_key(stored) && commit_key_slot(stored) != COMMIT_SLOT_ALL) {
        return commit_slot_for_group(commit_key_slot(stored));
    }
    hash = siphash(rule->cluster_id, rule->uses_hash_tags ? key_hash_tag(stored) : stored);
    if (rule->shards_by_key) {
        hash >>= 32; /* A key without a tag would otherwise have the same slot twice. */
    }
    return (uint32_t)(hash % SLOTS_N);
}

uint32_t shard_slot_of(const struct slot_rule *rule, struct bytes stored)
{
    if (is_commit_key(stored) && commit_key_slot(stored) != COMMIT_SLOT_ALL) {
        return commit_slot_for_shard(commit_key_slot(stored));
    }
    return (uint32_t)(siphash(rule->cluster_id, stored) % SLOTS_N);
}

static struct slot_range common_slots(const struct partitioning *p, uint32_t shard, uint32_t group)
{
    const uint64_t first = greater(slot_first(shard, p->shards_n), slot_first(group, p->groups_n));
    const uint64_t end =
        lesser(slot_first(shard + 1, p->shards_n), slot_first(group + 1, p->groups_n));

    CHECK(first < end);
    return (struct slot_range){.rule = p->rule, .first = (uint32_t)first, .end = (uint32_t)end};
}

struct slot_range partitioning_slots(const struct partitioning *p, uint32_t shard, uint32_t group)
{
    if (!p->rule.shards_by_key) {
        return common_slots(p, shard, group);
    }
    return (struct slot_range){p->rule, slot_first(group, p->groups_n),
                               slot_first(group + 1, p->groups_n), slot_first(shard, p->shards_n),
                               slot_first(shard + 1, p->shards_n)};
}
