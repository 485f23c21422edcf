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
    return c->config.shards_n + c->map.groups_n - 1;
}

bool core_part(const struct core *c, uint32_t part, uint32_t *ret_shard, uint32_t *ret_group)
{
    return slot_part_is(part, c->config.shards_n, c->map.groups_n, ret_shard, ret_group);
}

uint32_t core_part_of(const struct core *c, struct bytes key)
{
    return slot_part(slot_of(c->config.cluster, key), c->config.shards_n, c->map.groups_n);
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
