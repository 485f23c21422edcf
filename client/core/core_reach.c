// SPDX-License-Identifier: Apache-2.0
#include "client/core/core_reach.h"

#include "client/core/core_internal.h"

bool core_greet(struct core *c)
{
    bool has_greeted = false;

    for (uint32_t place = 0; place < c->config.nodes_n; place++) {
        for (uint32_t shard = 0; shard < c->config.shards_n; shard++) {
            const struct session *s = core_session(c, place, shard);

            if (s->open && !rpc_session_was_heard(c->rpc, s->index)) {
                rpc_session_greet(c->rpc, s->index);
                has_greeted = true;
            }
        }
    }
    return has_greeted;
}

bool core_session_info(const struct core *c, uint32_t place, uint32_t shard,
                       struct rpc_session_info *ret)
{
    uint32_t cursor = place * SHARDS_MAX + shard;

    return place < c->config.nodes_n && core_session(c, place, shard)->open &&
           rpc_session_info(c->rpc, &cursor, ret);
}
