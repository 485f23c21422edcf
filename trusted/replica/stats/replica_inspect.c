// SPDX-License-Identifier: Apache-2.0
/* What only the simulator and tests call. No daemon links it. */
#include "trusted/replica/replica_disk_internal.h"

struct store *replica_group_store(struct replica *r, uint32_t group)
{
    CHECK(group < GROUPS_MAX);
    return r->groups[group] == NULL ? NULL : r->groups[group]->store;
}

bool replica_has_session(const struct replica *r, uint8_t member)
{
    return member < CLUSTER_MAX && r->shards.peers->member_session[member] != 0;
}

const struct rpc_counters *replica_rpc_counters(const struct replica *r)
{
    return rpc_counters(r->rpc);
}

uint64_t replica_kinds_asked(const struct replica *r)
{
    return r->kinds_asked;
}

uint64_t replica_disk_time_left(struct replica *r, uint64_t now_ns, uint32_t group,
                                struct bytes key, struct tag lease)
{
    r->now_ns = now_ns;
    abd_set_time(r->groups[group]->abd, now_ns);
    return abd_disk_time_left(r->groups[group]->abd, key, lease);
}

#ifdef AVOCADO_PLANTS
void replica_plant(struct replica *r, uint64_t plants)
{
    r->plants = plants;
    for (uint32_t i = 0; i < GROUPS_MAX; i++) {
        if (r->groups[i] != NULL) {
            replica_group_plant(r->groups[i]);
            if (plants != 0 && r->groups[i]->copies) {
                replica_copy_end(r->groups[i]);
                (void)replica_copy_begin(r->groups[i]);
            }
        }
    }
    rpc_plant(r->rpc,
              (planted(plants, REPLICA_PLANT_REPLAY_OFF) ? RPC_PLANT_REPLAY_OFF : 0U) |
                  (planted(plants, REPLICA_PLANT_MTU_STAYS) ? RPC_PLANT_MTU_STAYS : 0U) |
                  (planted(plants, REPLICA_PLANT_TRUST_ADDRESS) ? RPC_PLANT_TRUST_ADDRESS : 0U));
}
#endif
