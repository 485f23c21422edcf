// SPDX-License-Identifier: Apache-2.0
/* The aims whose load is that of redis/load.h. */
#include "sim/faults/aims_internal.h"
#include "sim/faults/disks.h"
#include "sim/pick.h"
#include "sim/redis/request.h"

#include <stdcountof.h>

static const uint64_t us = UINT64_C(1000), ms = UINT64_C(1000000);

enum { CALM_TIMEOUT_MS = 10000, VALUE_LIMIT = 32 << 10 };

static void draw_calm_cluster(struct swarm *s, struct prng *p)
{
    aims_crowd(s, p);
    s->loss = s->slow = s->skew = s->partition = s->pause = s->reset = s->duplicate = 0;
    s->delay_min_ns = 100 * us;
    s->delay_max_ns = 2 * s->delay_min_ns;
    s->groups_n = (uint8_t)PICK(p, 0, 2);
    s->collect_ns = PICK(p, 0, 5 * ms);
    s->think_ns = 1 * ms;
}

void aims_redis_clients(struct swarm *s, struct prng *p)
{
    redis_load_draw(s, p);
    /* A few native transactions run beside them, and sweep the records of the gateways too. */
    txn_load_draw(s, p);
    s->txn.clients_n = s->txn.workers_n = 2;
    s->clients_n = s->keys_n = 1;
    s->txn.jobs_n = s->ops_n = (s->ops_n + 19) / 20;
    s->value_limit = VALUE_LIMIT;
    if (s->sync_ns == 0 && s->tampered_n == 0) { /* Watches need anti-entropy (WCH-5). */
        s->sync_ns = 200 * ms;
    }
    /* The values have more lengths than a full store has spans for (STORE-29). */
    s->rmws_may_fail |= s->tight;
    /* A squeeze pages the index out. A learner whose host then destroys it never gets to vote. */
    s->squeeze = s->tampered_n != 0 ? 0 : s->squeeze;
}

/* In a calm cluster, no request may fail after this. */
void aims_forbid_failures(struct swarm *s)
{
    s->redis.is_calm = true;
    s->redis.computing_us = 200; /* A request may have to wait for all other scripts. */
    s->redis.death_chance = s->redis.pause_chance = 0;
    s->txn.stall_chance = s->txn.cut_chance = s->txn.sweep_chance = 0;
    s->txn.inner_max = 64; /* With very few, waiters can keep a holder from committing. */
    s->timeout_ms_min = s->timeout_ms_max = CALM_TIMEOUT_MS;
}

/* Draws the faults of the cluster and of the gateways, and the Redis clients. */
static void draw_run(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const worlds[] = {"votes", "collection", "leaving", "full",
                                         "power", "repeats",    "direct"};
    const uint64_t lot = prng_below(p, 8);

    if (lot < 3) {
        draw_calm_cluster(s, p);
    } else if (lot < 7) { /* Otherwise the cluster has the faults of an ordinary seed. */
        aim_find(worlds[prng_below(p, countof(worlds))])->draw(s, p, level);
    }
    aims_redis_clients(s, p);
    if (lot == 0) {
        aims_forbid_failures(s);
    }
}

static void add_revocations(struct redis_swarm *d)
{
    d->rights_chance = 200;
    d->shares_database = true;
    d->probe_chance = 0;
}

void aim_redis(struct swarm *s, struct prng *p, enum level level)
{
    draw_run(s, p, level);
    if (prng_chance(p, 1, 5)) {
        add_revocations(&s->redis);
    }
}

void aim_scans(struct swarm *s, struct prng *p, enum level level)
{
    draw_run(s, p, level);
    s->redis.multi_chance = s->redis.script_chance = 350;
    s->redis.keys_n = MODEL_KEYS;
    s->redis.favored = FORM_SCANS;
}

/* GW-33: many connections watch and change two streams. */
void aim_watched_streams(struct swarm *s, struct prng *p, enum level level)
{
    draw_run(s, p, level);
    s->redis.multi_chance = 600;
    s->redis.keys_n = 2;
    s->redis.types[0] = TYPE_STREAM;
}

void aim_limits(struct swarm *s, struct prng *p, enum level level)
{
    draw_run(s, p, level);
    s->redis.multi_chance = s->redis.script_chance = 350;
    s->redis.favored = FORM_TOO_BIG;
}

/* OBJ-12, OBJ-13 */
void aim_large_values(struct swarm *s, struct prng *p, enum level level)
{
    draw_run(s, p, level);
    s->value_limit = REQUEST_LARGE_BYTES;
    s->value_max = s->value_max < REQUEST_LARGE_BYTES / 2 ? s->value_max : REQUEST_LARGE_BYTES / 2;
    s->redis.types[0] = prng_chance(p, 1, 3) ? TYPE_STRING : s->redis.types[0];
}

void aim_slow_scripts(struct swarm *s, struct prng *p, enum level level)
{
    draw_run(s, p, level);
    s->redis.script_chance = 400;
    s->redis.keys_n = 2;
    s->redis.second_database_chance = 0;
    s->redis.favored = FORM_SLOW;
}

void aim_near_reads(struct swarm *s, struct prng *p, enum level level)
{
    const uint64_t rtt_ns = PICK(p, 2 * ms, 4 * ms);

    draw_run(s, p, level);
    zones_init(&s->zones, 3, rtt_ns);
    for (unsigned i = 0; i < ZONES_CLIENTS_MAX; i++) {
        s->zones.of_client[i] = (uint8_t)prng_below(p, 3);
    }
    s->delay_min_ns = 10 * us;
    s->looks = true;
    s->scattered = false;
    s->timeout_ms_min += (uint32_t)(16 * rtt_ns / ms);
    s->timeout_ms_max += (uint32_t)(16 * rtt_ns / ms);
}

/* Roots stay short in a run, so any patch that saves a byte is sent. */
void aim_patches(struct swarm *s, struct prng *p, enum level level)
{
    aim_near_reads(s, p, level);
    s->limits.patch_gain = 1;
    s->redis.page_bytes = (uint32_t)PICK(p, 400, 0);
    s->redis.keys_n = (uint32_t)PICK(p, 2, 4);
}

void aim_revocations(struct swarm *s, struct prng *p, enum level level)
{
    draw_run(s, p, level);
    add_revocations(&s->redis);
    s->redis.types[0] = (enum model_type)PICK(p, TYPE_LIST, TYPE_ZSET, TYPE_STREAM);
    s->redis.keys_n = (uint32_t)PICK(p, 2, 4);
    s->redis.multi_chance = (uint32_t)PICK(p, 0, 300);
    s->redis.favored = FORM_BLOCKS;
}

/* GW-69 to GW-73. Tracking would keep all connections at the main engine for most of a run. */
void aim_engines(struct swarm *s, struct prng *p, enum level level)
{
    struct redis_swarm *d = &s->redis;

    draw_run(s, p, level);
    d->gateways_n = (uint32_t)PICK(p, 1, 1, 2);
    d->extras_n = (uint32_t)PICK(p, 1, d->gateways_n);
    d->move_chance = (uint32_t)PICK(p, 50, 200, 500);
    d->tracking_chance = (uint32_t)PICK(p, 0, 0, 0, 200);
    if (prng_chance(p, 1, 3)) {
        add_revocations(d);
    }
}

/* Makes several gateways write the same two keys. */
static void share_keys(struct redis_swarm *d, struct prng *p)
{
    d->gateways_n = (uint32_t)PICK(p, 2, 3, 3, REDIS_GATEWAYS_MAX);
    d->connections_n = REDIS_CONNECTIONS_MAX;
    d->writes_often = d->sends_together = true;
    d->pipelines_n += d->pipelines_n / 2;
    d->favored = (unsigned)PICK(p, 0, 0, FORM_BLOCKS);
    if (prng_chance(p, 7, 8)) { /* Few pipelines with these are forwarded. */
        d->avoided = FORM_SCANS | FORM_BY_KEY | FORM_SLOW | FORM_TOO_BIG;
        d->probe_chance = d->tracking_chance = d->second_database_chance = 0;
    }
    d->keys_n = 2;
    d->pause_chance /= 4;
    d->death_chance /= 4;
    d->has_old_gateway = d->gateways_n > 2 && prng_chance(p, 1, 5);
    if (d->gateways_n > 2 && prng_chance(p, 1, 5)) {
        d->has_other_user = d->shares_database = true;
        d->probe_chance = 0;
    }
    if (prng_chance(p, 1, 6)) {
        add_revocations(d);
        d->rights_chance = (uint32_t)PICK(p, 20, 100);
    }
}

/* In half of the runs only gateways or only relays fail, and then no request may (FWD-9). */
void aim_forwarding(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const worlds[] = {"votes",   "leaving", "full",     "power",
                                         "repeats", "splits",  "upgrades", "outages"};
    const uint64_t lot = prng_below(p, 8);
    struct redis_swarm *d = &s->redis;

    if (lot < 6) {
        draw_calm_cluster(s, p);
        s->groups_n = (uint8_t)PICK(p, 1, 2);
        s->loss = (uint32_t)PICK(p, 0, 0, 20);
        s->duplicate = (uint32_t)PICK(p, 0, 50);
        s->think_ns = PICK(p, 1 * ms, 5 * ms);
        s->dynamic = lot == 3 || lot == 4;
    } else {
        aim_find(worlds[prng_below(p, countof(worlds))])->draw(s, p, level);
    }
    aims_redis_clients(s, p);
    share_keys(d, p);
    d->failure_chance = (uint32_t)PICK(p, 30, 100, 200);
    d->failures = FAILURE_OF_EXECUTOR | FAILURE_OF_SENDER | FAILURE_OF_LINK;
    if (lot < 6) { /* The other worlds have as many losses of replicas as they can survive. */
        d->failures |= FAILURE_OF_RELAY;
    }
    if (lot < 4) {
        aims_forbid_failures(s);
        d->failures = lot == 3 ? FAILURE_OF_RELAY : FAILURE_OF_EXECUTOR | FAILURE_OF_SENDER;
        /* An executor whose rights change leaves its pool, and so counts as lost. */
        d->rights_chance = lot == 3 ? 0 : d->rights_chance;
    }
}

/* Three machines each have a replica and a gateway, as the manual advises. One at a time is lost,
 * and no request on another one may fail (FWD-9). */
void aim_machines(struct swarm *s, struct prng *p, enum level level)
{
    enum { MACHINES = 3 };
    struct redis_swarm *d = &s->redis;

    (void)level;
    draw_calm_cluster(s, p);
    s->nodes_n = s->hosts_n = MACHINES;
    s->groups_n = (uint8_t)PICK(p, 1, 2);
    s->loss = (uint32_t)PICK(p, 0, 0, 20);
    s->think_ns = PICK(p, 2 * ms, 20 * ms);
    s->dynamic = s->looks = true;
    s->scattered = false;
    zones_init(&s->zones, MACHINES, PICK(p, 0, 1 * ms));
    aims_redis_clients(s, p);
    share_keys(d, p);
    aims_forbid_failures(s);
    d->gateways_n = MACHINES;
    d->failure_chance = (uint32_t)PICK(p, 100, 300);
    d->failures = FAILURE_OF_MACHINE;
    d->skew_us = PICK(p, 5 * ms, 5000 * ms, 7200000 * ms) / us;
    for (size_t i = 0; i < ZONES_CLIENTS_MAX; i++) {
        s->day_offset_ns[i] = prng_below(p, d->skew_us * us);
    }
}

/* What the manual recommends: three or five replicas in zones, with workers and disks, and several
 * gateways that share keys. The faults stay as the seed drew them, but are mild enough for most
 * commands to succeed. */
void aim_deployed(struct swarm *s, struct prng *p, enum level)
{
    const uint64_t rtt_ns = PICK(p, 200 * us, 1 * ms, 1 * ms, 2 * ms);
    const bool is_tampered = s->tampered_n != 0;
    struct redis_swarm *d = &s->redis;

    s->nodes_n = (uint8_t)PICK(p, 3, 3, 5);
    s->hosts_n = (uint8_t)(s->nodes_n + (s->change != 0));
    swarm_add_workers(s, (uint8_t)PICK(p, 2, 2, 4));
    zones_init(&s->zones, 3, rtt_ns);
    for (unsigned i = 0; i < ZONES_CLIENTS_MAX; i++) {
        s->zones.of_client[i] = (uint8_t)prng_below(p, 3);
    }
    s->delay_min_ns = 10 * us;
    s->delay_max_ns = rtt_ns / PICK(p, 2, 8);
    s->think_ns = rtt_ns * PICK(p, 1, 4);
    s->hedge_ns = 2 * ms;
    s->timeout_ms_min = s->timeout_ms_max = (uint32_t)PICK(p, 200, 900, 900);
    s->value_max = 300;
    s->old_keys_n = 0;
    s->diverge = false;
    s->looks = s->durable = s->dynamic = true;
    s->flush_takes_ns = PICK(p, 0, rtt_ns / 2, 4 * rtt_ns);

    s->fault_ns = PICK(p, 30 * ms, 100 * ms);
    s->loss = (uint32_t)lesser(s->loss, 50);
    s->slow = (uint32_t)lesser(s->slow, 50);
    s->change = (uint32_t)lesser(s->change, 1);
    s->crash = s->crashes_max = 0;
    /* A host that destroys values is already the one loss that three replicas survive. */
    s->tampered_n = is_tampered;
    s->restart = is_tampered ? 0 : (uint32_t)PICK(p, 0, 1, 2);

    aims_redis_clients(s, p);
    share_keys(d, p);
    d->failure_chance = (uint32_t)PICK(p, 0, 30, 100);
    d->failures = FAILURE_OF_EXECUTOR | FAILURE_OF_SENDER | FAILURE_OF_LINK;
}

/* SRCH-4. The other Redis clients bring the faults of the gateways. */
void aim_searches(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const worlds[] = {"splits", "workers", "offers", "five-commits", "outages"};
    const uint32_t jobs_n = 2 * s->ops_n;
    struct redis_swarm *d = &s->redis;

    if (prng_chance(p, 1, 3)) {
        aim_find(worlds[prng_below(p, countof(worlds))])->draw(s, p, level);
        aims_redis_clients(s, p);
    } else {
        draw_run(s, p, level);
    }
    s->groups_n = s->groups_n == 0 && prng_chance(p, 3, 4) ? 1 : s->groups_n; /* staged commits */
    s->forgets_changes = prng_chance(p, 1, 2);
    d->searchers_jobs_n = jobs_n;
    d->pipelines_n /= 4;
    d->avoided |= FORM_SCANS | FORM_SLOW;
    d->favored = 0;
    d->probe_chance = 0;
    d->shares_database = false;
}

/* PUB-14 to PUB-16. The subscribers draw their own load, and the pauses of the gateways. */
void aim_subscribers(struct swarm *s, struct prng *p, enum level level)
{
    enum { TIMEOUT_MS = 900, HEAP_BYTES = 32 << 20 };

    (void)level;
    draw_calm_cluster(s, p);
    s->groups_n = 1;
    s->heap_bytes = s->client_heap_bytes = HEAP_BYTES;
    aims_redis_clients(s, p);
    aims_forbid_failures(s);
    s->timeout_ms_min = s->timeout_ms_max = TIMEOUT_MS;
    s->value_limit = 2 * VALUE_LIMIT;
    s->redis.gateways_n = (uint32_t)PICK(p, 1, 2, 2, 3);
    s->redis.pipelines_n = 0;
    s->redis.shares_database = false;
    s->redis.has_subscribers = true;
}

/* Three durable nodes, whose disks are the only fault. Clients have a gateway's default timeout. */
static void draw_disks(struct swarm *s, struct prng *p, enum disk_faults faults)
{
    enum { TIMEOUT_MS = 900 };
    const uint32_t ops_n = s->ops_n;
    struct redis_swarm *d = &s->redis;

    draw_calm_cluster(s, p);
    s->groups_n = 1;
    s->durable = s->dynamic = s->looks = s->all_named = true;
    s->bad_disks = (uint8_t)faults;
    s->hedge_ns = 1 * ms;
    s->collect_ns = PICK(p, 0, 1000 * ms);
    s->think_ns = 200 * ms;
    aims_redis_clients(s, p);
    aims_forbid_failures(s);
    s->timeout_ms_min = s->timeout_ms_max = TIMEOUT_MS;
    s->clients_n = s->keys_n = 2;
    s->ops_n = ops_n;
    s->rmw_chance = 500;
    d->think_ns = 4 * s->think_ns;
    d->keys_n = MODEL_KEYS;
    d->page_bytes = d->probe_chance = d->second_database_chance = 0;
    d->sweep_ms = 1000;
    d->favored = 0;
    d->avoided = FORM_SCANS | FORM_BY_KEY | FORM_SLOW | FORM_TOO_BIG;
    d->writes_often = true;
}

void aim_slow_disks(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    draw_disks(s, p, DISKS_ONE_SLOW);
}

void aim_full_disk(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    draw_disks(s, p, DISKS_ONE_FULL);
    s->hosts_n = 4;
    s->restart = (uint32_t)PICK(p, 0, 0, 1);
    s->fault_ns = 6000 * ms;
}

/* Clients increment one counter without a pause, through different coordinators. */
void aim_busy_disks(struct swarm *s, struct prng *p, enum level level)
{
    /* The pauses between rounds of Paxos are random, so no bound holds for every run. Each 100 ms
     * make a wait about ten times rarer, and about one increment in a million needs 900 ms. */
    enum { TIMEOUT_MS = 1500 };

    (void)level;
    draw_disks(s, p, DISKS_RENTED);
    s->timeout_ms_min = s->timeout_ms_max = TIMEOUT_MS;
    s->redis = (struct redis_swarm){0};
    s->clients_n = 8;
    s->keys_n = 1;
    s->flavours[0] = HISTORY_COUNTER;
    s->get_chance = 0;
    s->rmw_chance = 1000;
    s->scattered = true;
    s->think_ns = 1 * ms;
}
