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

bool core_has_serving_voter(const struct core *c, uint32_t group, uint32_t places)
{
    return (c->map.at[group] & places & ~c->unserving[group]) != 0;
}

void core_probe_groups(struct core *c, uint64_t now_ns, uint64_t groups)
{
    const uint32_t parts_n = core_parts(c), first = (uint32_t)prng_below(&c->prng, parts_n);

    core_hear(c, now_ns);
    for (uint32_t i = 0, shard, group; i < parts_n; i++) {
        if (!core_part(c, (first + i) % parts_n, &shard, &group) || (groups >> group & 1) == 0) {
            continue;
        }
        for (uint32_t left = c->map.at[group] & core_places_up(c); left != 0; left &= left - 1) {
            (void)core_probe_wait_ns(c, (uint32_t)__builtin_ctz(left), shard, group);
        }
    }
}

bool core_has_seen_disks(const struct core *c)
{
    return c->is_durable || c->has_probed_disk;
}

/* A quorum read ends within milliseconds by itself, and one that is near needs no majority. */
void core_expire_groups(struct core *c, uint64_t now_ns, uint64_t groups)
{
    core_hear(c, now_ns);
    for (uint32_t i = 0; i < c->ops_n; i++) {
        struct op *o = core_op_at(c, i);

        if (op_is_under_way(o) && o->state != OP_GATHERED && o->state != OP_LOOKED &&
            (groups >> o->group & 1) != 0) {
            core_expire(c, o);
        }
    }
}
