// SPDX-License-Identifier: Apache-2.0
#include "sim/shards.h"

#include "common/check.h"
#include "sim/faults/allocations.h"
#include "sim/faults/plants.h"
#include "sim/faults/shortage.h"
#include "sim/faults/splits.h"
#include "sim/replicas.h"

struct replica *shards_at(const struct end *e, uint32_t shard)
{
    return shard == 0 ? e->replica : shard == 1 ? e->second : NULL;
}

struct replica *shards_of_group(const struct run *r, const struct end *e, uint32_t group)
{
    return shards_at(e, group * e->threads / run_groups(r));
}

uint32_t shards_local_group(const struct run *r, const struct end *e, uint32_t group)
{
    const uint32_t groups_n = registrar_config(r, e->epoch)->groups_n;

    return splits_group(
        r, group, e->threads == e->shards_n ? groups_n : (uint32_t)greater(groups_n, e->shards_n));
}

void shards_init(const struct run *r, struct end *e, const struct replica_config *config)
{
    struct replica_config c = *config;

    c.shards_n = e->threads;
    c.arena_bytes /= c.shards_n;
    for (c.shard = 0; c.shard < c.shards_n; c.shard++) {
        if (c.shard != 0) {
            e->second_region = heap_pages_take(e->region_bytes);
            CHECK(heap_init(e->second_region, e->region_bytes, &e->second_heap) == OK);
            c.heap = e->second_heap;
        }
        c.arena = e->arena.now + c.shard * c.arena_bytes;
        c.seed = config->seed + ((uint64_t)c.shard << 32);
        while (replica_init(&c, c.shard == 0 ? &e->replica : &e->second) != OK) {
            CHECK(allocations_met()->failed_n != 0);
        }
        shortage_set_limit(r, replica_store(shards_at(e, c.shard)));
        replica_plant(shards_at(e, c.shard), r->plants);
    }
}

void shards_fini(struct end *e)
{
    if (e->second != NULL) {
        replica_fini(e->second);
        CHECK(heap_used(e->second_heap) == e->heap_used);
        heap_fini(e->second_heap);
        heap_pages_give(e->second_region, e->region_bytes);
    }
    replica_fini(e->replica);
    e->replica = e->second = NULL;
}

/* The network knows no ports, so all shards try the datagram. Only one has its key. */
void shards_receive(struct end *e, uint64_t now_ns, struct bytes datagram, struct abi_addr from)
{
    for (uint32_t s = 0; shards_at(e, s) != NULL; s++) {
        replica_receive(shards_at(e, s), now_ns, datagram, from);
    }
}

bool shards_transmit(struct run *r, struct end *e, uint64_t now_ns, struct mbytes to,
                     struct abi_addr *ret_addr, size_t *ret_len)
{
    if (r->swarm.durable && replica_disk_transmit_hint(e->replica, to, ret_addr, ret_len)) {
        return true;
    }
    for (uint32_t s = 0; shards_at(e, s) != NULL; s++) {
        if (replica_transmit(shards_at(e, s), now_ns, to, ret_addr, ret_len)) {
            return true;
        }
    }
    return false;
}

void shards_tick(struct end *e, uint64_t now_ns)
{
    for (uint32_t s = 0; shards_at(e, s) != NULL; s++) {
        replica_tick(shards_at(e, s), now_ns);
    }
}

uint64_t shards_deadline(const struct end *e)
{
    uint64_t first = replica_deadline(e->replica);
    uint64_t second = e->second == NULL ? UINT64_MAX : replica_deadline(e->second);

    return first < second ? first : second;
}

uint64_t shards_opened(const struct end *e)
{
    return replica_rpc_counters(e->replica)->opened +
           (e->second == NULL ? 0 : replica_rpc_counters(e->second)->opened);
}

void shards_report(const struct end *e, struct replica_report *ret)
{
    struct replica_report second;

    replica_report(e->replica, ret);
    if (e->second != NULL) {
        replica_report(e->second, &second);
        ret->groups_voting |= second.groups_voting;
        ret->groups_copied |= second.groups_copied;
        ret->groups_copying |= second.groups_copying;
        ret->groups_copied &= ~ret->groups_copying;
    }
}
