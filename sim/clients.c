// SPDX-License-Identifier: Apache-2.0
/* The endpoints of clients at level replica: their numbers, their maps and their lives. */
#include "sim/check/once.h"
#include "sim/faults/allocations.h"
#include "sim/faults/splits.h"
#include "sim/replicas.h"

#include <stdio.h>

static const uint64_t ms = UINT64_C(1000000);

uint8_t replicas_own_first(const struct replicas *c)
{
    return (uint8_t)(FIRST_CLIENT + c->clients_n);
}

uint32_t replicas_gateway_ends(const struct swarm *s)
{
    return s->txn.gateway_chance != 0 ? s->txn.clients_n : s->redis.gateways_n + s->redis.extras_n;
}

uint8_t replicas_gateways_first(const struct run *r)
{
    return (uint8_t)(replicas_own_first(replicas_of(r)) - replicas_gateway_ends(&r->swarm));
}

struct access replicas_rights(const struct run *r, uint8_t end)
{
    struct access rights = {0};
    char own[ACCESS_RULE_TEXT];

    if (r->swarm.users_n == 0 || is_process(end)) {
        return txn_load_rights(r, end);
    }
    (void)snprintf(own, sizeof(own), "read,write,scan:user%u/",
                   (uint32_t)(end - FIRST_CLIENT) % r->swarm.users_n);
    CHECK(access_add(&rights, "read,write,scan:s") == OK && access_add(&rights, own) == OK);
    return rights;
}

/* ---- maps of clients ---- */

void replicas_take_map(struct run *r, uint8_t client, uint64_t epoch)
{
    struct end *e = &replicas_of(r)->ends[client];
    struct core_map map = {.groups_n = 0};
    const struct cluster *k;

    if (epoch <= e->epoch) {
        return;
    }
    k = registrar_config(r, epoch);
    map.groups_n = k->groups_n;
    map.uses_hash_tags = k->uses_hash_tags;
    map.shards_by_key = k->shards_by_key;
    map.shares_threads = cluster_sharing_members(k) != 0;
    if (e->epoch != 0 && !splits_are_known(k, e->core)) {
        splits_end_sessions(r, client);
    }
    if (k->shards != core_shards(e->core)) {
        core_set_shards(e->core, k->shards);
    }
    for (uint32_t g = 0; g < map.groups_n; g++) {
        for (uint32_t i = 0; i < k->members_n; i++) {
            map.at[g] |= (k->groups[g].voters >> i & 1) << registrar_host(k->members[i].node);
        }
    }
    e->epoch = epoch;
    core_set_map(e->core, r->world.now_ns, &map);
    replicas_pump(r, client);
}

void replicas_spread_map(struct run *r, uint64_t epoch)
{
    const struct replicas *c = replicas_of(r);

    for (uint8_t i = FIRST_CLIENT; i < c->ends_n; i++) {
        uint64_t within = (r->healed ? 5 : 200) * ms;

        if (c->ends[i].epoch < epoch && (r->healed || prng_chance(&r->faults, 1, 8))) {
            world_push(&r->world, r->world.now_ns + prng_below(&r->faults, within), EVENT_MAP, i,
                       (uint32_t)epoch, NULL);
        }
    }
}

/* ---- life ---- */

void replicas_open_client(struct run *r, struct replicas *c, uint8_t end)
{
    uint8_t own = replicas_own_first(c);
    uint32_t scattered = r->swarm.scattered ? end % (c->hosts_n + 1U) : 0;
    uint32_t prefer = end < own ? scattered : end - own + 1U;
    bool has_txns =
        (end >= FIRST_CLIENT + r->swarm.clients_n || r->swarm.txn.clients_n == 0) && end < own;
    bool do_clocks_agree = r->swarm.txn.clients_n == 0 && r->swarm.true_clocks_n != 0;
    /* A snapshot asks all voters of all parts at once. */
    uint32_t in_flight = r->swarm.txn.view_chance != 0 ? 64 : 16;
    struct end *e = &c->ends[end];
    struct core_config config = {
        .aead = c->aead,
        .nodes_n = c->hosts_n,
        .shards_n = run_first_shards(r),
        .datagram_bytes = r->swarm.datagram_bytes,
        .value_max = r->swarm.value_limit,
        .extends_timeouts = r->swarm.paths.extends_timeouts,
        .in_flight_max = r->swarm.in_flight_max != 0 ? r->swarm.in_flight_max : in_flight,
        .prefer = prefer,
        .looks = prefer == 0 && r->swarm.looks,
        .probes = prefer == 0 && r->swarm.looks,
        .patch_gain = r->swarm.limits.patch_gain,
        .avoids_stages = r->swarm.intent_clients == INTENTS_ALL_CLIENTS ||
                         (r->swarm.intent_clients == INTENTS_FIRST_CLIENT &&
                          end == FIRST_CLIENT + r->swarm.clients_n),
        .day_offset_ns = r->swarm.day_offset_ns[end - FIRST_CLIENT] +
                         (do_clocks_agree ? 0 : 1000 * ms * (end % 3U)),
        .inner_max = has_txns ? r->swarm.txn.inner_max : 0,
        .seed = r->seed + end + r->world.now_ns};

    memcpy(config.cluster, run_cluster_id, sizeof(config.cluster));
    replicas_open_heap(e,
                       r->swarm.client_heap_bytes != 0 ? r->swarm.client_heap_bytes : CLIENT_HEAP);
    c->host_of[end] = RUN_CLIENT;
    config.heap = e->heap;
    allocations_pause(true);
    CHECK(core_init(&config, &e->core) == OK);
    allocations_pause(false);
    core_plant(e->core, r->client_plants);
}

void replicas_replace_client(struct run *r, uint8_t end)
{
    struct replicas *c = replicas_of(r);
    struct end *e = &c->ends[end];
    uint64_t epoch = e->epoch;

    core_fini(e->core);
    replicas_close_heap(e);
    sessions_drop(r, end, false);
    *e = (struct end){0};
    replicas_open_client(r, c, end);
    world_push(&r->world, r->world.now_ns, EVENT_MAP, end, (uint32_t)epoch, NULL);
    for (uint8_t host = 0; host < c->hosts_n; host++) {
        if (c->runs[host] != NOBODY) {
            world_push(&r->world, r->world.now_ns + prng_below(&r->faults, 20 * ms), EVENT_OPEN,
                       c->runs[host], end, NULL);
        }
    }
}
