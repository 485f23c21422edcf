// SPDX-License-Identifier: Apache-2.0
/* How the keys are divided, as far as the client knows. */
#include "client/core/core_internal.h"
#include "common/slots.h"

uint32_t core_groups(const struct core *c)
{
    return c->map.groups_n;
}

uint32_t core_parts(const struct core *c)
{
    return core_part_at(c, c->config.shards_n - 1, c->map.groups_n - 1) + 1;
}

bool core_part(const struct core *c, uint32_t part, uint32_t *ret_shard, uint32_t *ret_group)
{
    if (c->map.shards_by_key) {
        *ret_shard = part % c->config.shards_n;
        *ret_group = part / c->config.shards_n;
        return *ret_group < c->map.groups_n;
    }
    return slot_part_is(part, c->config.shards_n, c->map.groups_n, ret_shard, ret_group);
}

struct partitioning core_partitioning(const struct core *c)
{
    struct partitioning p = {.rule.uses_hash_tags = c->map.uses_hash_tags,
                             .rule.shards_by_key = c->map.shards_by_key,
                             .shards_n = c->config.shards_n,
                             .groups_n = c->map.groups_n};

    memcpy(p.rule.cluster_id, c->config.cluster, sizeof(p.rule.cluster_id));
    return p;
}

uint32_t core_part_of(const struct core *c, struct bytes key)
{
    const struct partitioning p = core_partitioning(c);

    return partitioning_part_of(&p, key);
}

bool core_staging_part(const struct core *c, struct bytes key, struct slot_range *ret)
{
    const struct partitioning p = core_partitioning(c);
    const struct key_place place =
        partitioning_is_divided(&p) ? partitioning_place_of(&p, key) : (struct key_place){0};

    *ret = partitioning_slots(&p, place.shard, place.group);
    return core_stages_commits(c) && core_majority(c, place.group) >= 2;
}

bool core_spans_shards(const struct core *c)
{
    return c->config.shards_n > 1 && !c->map.shares_threads;
}

struct partitioning core_commit_partitioning(const struct core *c)
{
    struct partitioning p = core_partitioning(c);

    if (core_spans_shards(c)) {
        p.shards_n = 1;
    }
    return p;
}

/* CLI-52. A run of requests shares datagrams, and a client with few requests stays where the
 * replicas' caches are warm. A commit with many keys fills datagrams by itself, and so counts as
 * several. */
uint32_t core_lead_turn(struct core *c, uint32_t commit_keys_n)
{
    enum { RUN = 32, BUSY_OPS = 8, KEYS_PER_OP = 4 };
    const uint32_t extra_n = commit_keys_n / KEYS_PER_OP;

    if (c->in_flight + c->inner_n + extra_n >= BUSY_OPS) {
        c->lead_run_n += 1 + extra_n;
    }
    if (c->lead_run_n >= RUN) {
        c->lead_run_n = 0;
        c->lead_turn++;
    }
    return c->lead_turn;
}

uint32_t core_lead_shard(const struct core *c, uint32_t group, uint32_t turn)
{
    const struct partitioning p = core_partitioning(c);
    const struct shard_run shards = partitioning_shards_of(&p, group);

    return shards.first + turn % shards.n;
}

uint32_t core_shards(const struct core *c)
{
    return c->config.shards_n;
}

void core_raise_value_max(struct core *c, uint32_t value_max)
{
    if (value_max > c->config.value_max) {
        c->config.value_max = value_max;
        rpc_raise_message_max(c->rpc, message_max_for(value_max + value_intent_extra(value_max)),
                              message_max_for(value_max));
    }
}

uint32_t core_value_max(const struct core *c)
{
    return c->config.value_max;
}
