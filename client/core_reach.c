// SPDX-License-Identifier: Apache-2.0
/* Which replicas the core reaches at the moment. */
#include "client/core_internal.h"

uint32_t core_sessions_up(const struct core *c)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < c->config.nodes_n * SHARDS_MAX; i++) {
        n += c->sessions[i].up ? 1 : 0;
    }
    return n;
}

uint32_t core_places_up(const struct core *c)
{
    uint32_t places = 0;

    for (uint32_t place = 0; place < c->config.nodes_n; place++) {
        uint32_t shard = 0;

        while (shard < c->config.shards_n && core_session(c, place, shard)->up) {
            shard++;
        }
        places |= (uint32_t)(shard == c->config.shards_n) << place;
    }
    return places;
}

bool core_is_majority(const struct core *c, uint32_t places)
{
    for (uint32_t group = 0; group < c->map.groups_n; group++) {
        uint32_t voters = c->map.at[group];

        if (2 * __builtin_popcount(voters & places) <= __builtin_popcount(voters)) {
            return false;
        }
    }
    return true;
}
