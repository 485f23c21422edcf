// SPDX-License-Identifier: Apache-2.0
/* The aims for chains of commits (STG-60, GW-39). The zones are so far apart, and the connections
 * so busy, that most batches of a gateway start before the previous one has committed. */
#include "sim/faults/aims_internal.h"
#include "sim/pick.h"
#include "sim/redis/request.h"

static const uint64_t us = UINT64_C(1000), ms = UINT64_C(1000000);

/* The name of a commit can end during so long a phase of an ambush (STG-63). */
enum { LONG_MS = 20000 };

/* Nothing fails yet, but datagrams overtake each other. */
static void draw_cluster(struct swarm *s, struct prng *p, uint8_t nodes_n)
{
    const uint64_t rtt_ns = PICK(p, 1 * ms, 2 * ms, 4 * ms);

    aims_crowd(s, p);
    s->loss = s->slow = s->skew = s->partition = s->pause = s->reset = s->duplicate = 0;
    s->nodes_n = s->hosts_n = nodes_n;
    s->has_groups_of_five = nodes_n == 5;
    s->two_shards = s->scattered = false;
    zones_init(&s->zones, (uint8_t)PICK(p, 3, nodes_n), rtt_ns);
    for (unsigned i = 0; i < ZONES_CLIENTS_MAX; i++) {
        s->zones.of_client[i] = prng_chance(p, 1, 8) ? ZONE_OUTSIDE : (uint8_t)prng_below(p, 3);
    }
    s->delay_min_ns = 10 * us;
    s->delay_max_ns = rtt_ns / PICK(p, 3, 8, 40);
    s->think_ns = rtt_ns;
    s->hedge_ns = 2 * rtt_ns;
    s->flush_takes_ns = rtt_ns / PICK(p, 2, 8); /* Slower disks get no chains. */
    s->collect_ns = PICK(p, 0, 0, 20 * ms);
    s->sync_ns = 0;
    s->looks = s->all_named = true;
    s->timeout_ms_min = s->timeout_ms_max = (uint32_t)PICK(p, 200, 900, 900);
}

/* Most commands write, and none would end a chain by itself. */
static void draw_load(struct swarm *s, struct prng *p)
{
    struct redis_swarm *d = &s->redis;

    aims_redis_clients(s, p);
    s->txn.stall_chance = s->txn.cut_chance = s->txn.range_chance = s->txn.view_chance = 0;
    s->txn.inner_max = 64;
    s->txn.think_ns = 4 * s->think_ns;
    s->limits.patch_gain = (uint32_t)PICK(p, 1, s->limits.patch_gain);
    d->gateways_n = (uint32_t)PICK(p, 1, 1, 2, 2, 3);
    d->has_busy_gateway = prng_chance(p, 3, 4);
    d->has_old_gateway = d->has_busy_gateway && d->gateways_n > 1 && prng_chance(p, 2, 3);
    d->connections_n = REDIS_CONNECTIONS_MAX;
    d->pipelines_n += d->pipelines_n / 2;
    d->keys_n = (uint32_t)PICK(p, 2, 2, 4);
    d->types[1] = d->types[0];
    d->think_ns = s->think_ns / PICK(p, 1, 2);
    d->writes_often = true;
    d->favored = (unsigned)PICK(p, 0, FORM_TIMED, FORM_TIMED, FORM_BLOCKS);
    d->avoided = FORM_SCANS | FORM_BY_KEY | FORM_SLOW | FORM_TOO_BIG;
    d->avoided |= d->favored != FORM_BLOCKS ? FORM_BLOCKS : 0;
    d->multi_chance /= 2;
    d->script_chance /= 2;
    d->probe_chance = d->second_database_chance = 0;
    d->tracking_chance = (uint32_t)PICK(p, 0, 0, 0, 200);
    d->pause_chance = d->death_chance = d->hang_up_chance = 0;
}

/* These end chains, or fail in a link. */
static void add_rare_features(struct swarm *s, struct prng *p)
{
    struct redis_swarm *d = &s->redis;

    d->avoided = 0;
    d->second_database_chance = 100;
    d->large_bytes = (uint32_t)PICK(p, 0, 128);
    d->page_bytes = d->large_bytes != 0 ? 64 : d->page_bytes;
    if (prng_chance(p, 1, 3)) {
        d->rights_chance = 30;
        d->shares_database = true;
    }
    if (d->gateways_n < 3 && prng_chance(p, 1, 3)) {
        d->extras_n = 1;
        d->move_chance = 50;
    }
    if (d->large_bytes == 0 && prng_chance(p, 1, 3)) {
        s->value_limit = REQUEST_LARGE_BYTES;
    }
}

static void draw_run(struct swarm *s, struct prng *p)
{
    draw_cluster(s, p, (uint8_t)PICK(p, 3, 3, 5));
    draw_load(s, p);
    if (prng_chance(p, 1, 4)) {
        add_rare_features(s, p);
    }
}

static void lay_ambushes(struct swarm *s, struct prng *p, uint32_t longest_ms)
{
    s->ambush_holders_n = (uint32_t)PICK(p, 2, 2, 3);
    s->ambush_chance = (uint32_t)PICK(p, 200, 600);
    s->ambush_home_chance = s->ambush_chance / 5;
    s->ambush_ms = longest_ms;
}

static void fail_gateways(struct swarm *s, struct prng *p)
{
    s->redis.fails_in_chains = true;
    s->redis.failure_chance = (uint32_t)PICK(p, 20, 60);
    s->redis.failures = FAILURE_OF_EXECUTOR | FAILURE_OF_SENDER | FAILURE_OF_LINK;
}

void aim_chains(struct swarm *s, struct prng *p, enum level level)
{
    const uint64_t lot = prng_below(p, 4);

    (void)level;
    draw_run(s, p);
    if (lot == 0) {
        aims_forbid_failures(s);
        return;
    }
    s->loss = (uint32_t)PICK(p, 0, 10, 50);
    s->duplicate = (uint32_t)PICK(p, 0, 50);
    s->slow = (uint32_t)PICK(p, 0, 10, 50);
    s->redis.hang_up_chance = (uint32_t)PICK(p, 0, 50);
    s->fault_ns = 30 * ms;
    if (lot == 1) {
        s->reset = (uint32_t)PICK(p, 0, 1);
        s->pause = (uint32_t)PICK(p, 0, 1);
        s->partition = (uint32_t)PICK(p, 0, 1);
        s->txn.stall_chance = (uint32_t)PICK(p, 0, 20);
    } else {
        fail_gateways(s, p);
    }
    if (lot == 3) {
        s->dynamic = true;
        s->redis.failures |= FAILURE_OF_RELAY;
    }
}

void aim_chain_doubts(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    draw_run(s, p);
    lay_ambushes(s, p, (uint32_t)PICK(p, 20, 200, 200, 2000, LONG_MS));
    s->loss = (uint32_t)PICK(p, 0, 0, 30);
    s->dynamic = prng_chance(p, 1, 2);
    s->ambush_loss_chance = (uint32_t)PICK(p, 0, 200, 600);
    if (s->dynamic && prng_chance(p, 1, 3)) { /* Members move to further hosts. */
        s->hosts_n = (uint8_t)lesser(s->nodes_n + 2U, NODES_MAX);
        s->change = 4;
        s->fault_ns = 30 * ms;
    } else if (s->dynamic && prng_chance(p, 1, 4)) { /* during an ambush */
        s->groups_first = 1;
        s->groups_n = 2;
        s->ambush_loss_chance /= 4;
    }
    if (prng_chance(p, 1, 4)) {
        fail_gateways(s, p);
    }
}

void aim_chain_power(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    draw_run(s, p);
    lay_ambushes(s, p, (uint32_t)PICK(p, 5, 60, 200));
    s->ambush_loss_chance = (uint32_t)PICK(p, 200, 600);
    s->loss = (uint32_t)PICK(p, 0, 0, 30);
    s->durable = s->dynamic = true;
    s->late_ns = PICK(p, 0, 100 * ms);
    if (prng_chance(p, 1, 4)) {
        fail_gateways(s, p);
    }
}

/* The pipelines and lists of sim/gateway share their keys with native clients, whose plain
 * operations and transactions thus meet chains. */
void aim_chain_races(struct swarm *s, struct prng *p, enum level level)
{
    struct txn_swarm *t = &s->txn;

    (void)level;
    draw_cluster(s, p, (uint8_t)PICK(p, 3, 3, 5));
    aims_mostly_txns(s, p);
    s->intent_clients = prng_chance(p, 1, 4) ? INTENTS_FIRST_CLIENT : INTENTS_NO_CLIENT;
    s->loss = (uint32_t)PICK(p, 0, 0, 30);
    t->clients_n = 2;
    t->workers_n = 8;
    t->keys_n = (uint32_t)PICK(p, 2, 3);
    t->gateway_chance = (uint32_t)PICK(p, 850, 950);
    t->page_bytes = (uint32_t)PICK(p, 0, 0, 64, 160);
    t->think_ns = s->think_ns;
    t->stall_chance = t->cut_chance = t->range_chance = t->view_chance = t->vanish_chance = 0;
    t->inner_max = 64;
    t->covers_intents = false;
    t->write_chance = 800;
    if (t->page_bytes == 0 && prng_chance(p, 1, 3)) {
        s->ttl_ms_max = (uint32_t)PICK(p, 10, 30);
        s->true_clocks_n = s->hosts_n;
        t->replace_chance = 300;
    } else if (t->page_bytes == 0 && prng_chance(p, 1, 3)) {
        t->view_chance = 30;
        t->snapshot_read_ns = 1 * ms;
    }
    if (prng_chance(p, 2, 3)) {
        lay_ambushes(s, p, (uint32_t)PICK(p, 5, 60, 200));
        s->ambush_loss_chance = (uint32_t)PICK(p, 0, 200, 600);
        s->dynamic = true;
        s->durable = prng_chance(p, 1, 2);
        s->flush_ns = s->durable ? PICK(p, 0, 0, 30 * ms) : 0;
    }
}
