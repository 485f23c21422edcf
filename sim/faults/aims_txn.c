// SPDX-License-Identifier: Apache-2.0
/* The aims whose load is that of txn_load.h. */
#include "sim/check/serial.h"
#include "sim/faults/aims_internal.h"
#include "sim/faults/greed.h"
#include "sim/gateway/transient.h"
#include "sim/pick.h"

#include <stdcountof.h>

static const uint64_t us = UINT64_C(1000), ms = UINT64_C(1000000);

/* Clients stage their commits where they can. In half of the runs one of them uses intents on the
 * same keys, as it would across groups. */
static void draw_intent_clients(struct swarm *s, struct prng *p)
{
    s->intent_clients = prng_chance(p, 1, 2) ? INTENTS_FIRST_CLIENT : INTENTS_NO_CLIENT;
}

/* Transactions take the place of nearly all of the ordinary load. */
void aims_mostly_txns(struct swarm *s, struct prng *p)
{
    txn_load_draw(s, p);
    draw_intent_clients(s, p);
    s->clients_n = s->keys_n = 1;
    s->ops_n = (s->ops_n + 9) / 10;
}

/* The stores have few spans, so they are full for some lengths of values and not for others. */
static void few_spans(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    s->tight = true;
    s->arena_bytes = (size_t)PICK(p, 5, 7, 9) << 16;
    s->lacks_spare_spans = true;
}

/* Plain appends form convoys, and run into intents. */
static void many_appends(struct txn_swarm *t)
{
    t->workers_n = 16;
    t->keys_n = 2;
    t->jobs_n *= 2;
    t->plain_chance = t->write_chance = 800;
    t->replace_chance = 0;
}

void aim_txns(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const worlds[] = {"votes",  "collection", "leaving", "full",   "upgrades",
                                         "expiry", "power",      "repeats", "direct", NULL};
    const char *world = worlds[prng_below(p, countof(worlds))];

    (world != NULL ? aim_find(world)->draw : few_spans)(s, p, level);
    aims_mostly_txns(s, p);
    if (prng_chance(p, 1, 4)) {
        many_appends(&s->txn);
    }
}

void aim_kinds(struct swarm *s, struct prng *p, enum level level)
{
    aim_txns(s, p, level);
    s->txn.has_kinds = true;
}

/* The aims that begin with this are about intents, unless they draw other clients afterwards. */
static void txns_without_faults(struct swarm *s, struct prng *p)
{
    aims_crowd(s, p);
    s->loss = s->slow = s->skew = s->partition = s->pause = s->reset = s->duplicate = 0;
    s->delay_min_ns = 100 * us;
    s->delay_max_ns = 2 * s->delay_min_ns;
    s->groups_n = (uint8_t)PICK(p, 0, 2);
    aims_mostly_txns(s, p);
    s->intent_clients = INTENTS_ALL_CLIENTS;
    s->txn.jobs_n *= 3;
    s->txn.clients_n = s->txn.workers_n = TXN_CLIENTS_MAX;
}

/* Clients take the keys of a commit one by one, and whole plain operations fit in between. */
void aim_races(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    txns_without_faults(s, p);
    s->collect_ns = PICK(p, 0, 1 * ms);
    s->txn.keys_n = (uint32_t)PICK(p, 2, 2, 3);
    s->txn.plain_chance = (uint32_t)PICK(p, 600, 850);
    s->txn.replace_chance = (uint32_t)PICK(p, 700, 1000);
    s->txn.inner_max = 1;
    s->ttl_ms_max = (uint32_t)PICK(p, 0, 0, 30);
    s->true_clocks_n = s->hosts_n;
    s->txn.stall_chance = 200;
    s->txn.stall_ns = 8 * ms;
    s->txn.think_ns = 1 * ms;
    s->txn.cut_chance = s->txn.vanish_chance = s->txn.sweep_chance = 0;
}

/* TXN-30. The network is punctual, so the log can tell when a key must have gone. Clients and
 * gateways stall or die between the steps of their commits, and keys are read seldom. */
void aim_lifetimes(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    txns_without_faults(s, p);
    s->ttl_ms_max = (uint32_t)PICK(p, 30, 150);
    s->txn.late_ms = 10;
    s->true_clocks_n = (uint8_t)(s->hosts_n / 2 + 1);
    s->jump = (uint32_t)PICK(p, 0, 1);
    s->fault_ns = 500 * ms;
    s->timeout_ms_min = s->timeout_ms_max = 300;
    s->txn.jobs_n /= 3;
    s->txn.keys_n = (uint32_t)PICK(p, 4, 8);
    s->txn.replace_chance = 800;
    s->txn.delete_chance = s->txn.cut_chance = s->txn.sweep_chance = 0;
    s->txn.gateway_chance = (uint32_t)PICK(p, 0, 500, 1000);
    s->txn.skew_us = PICK(p, 5, 5000, 10800000) * 1000;
    s->txn.pause_chance = (uint32_t)PICK(p, 0, 10);
    s->txn.vanish_chance = (uint32_t)PICK(p, 100, 400);
    s->txn.stall_chance = (uint32_t)PICK(p, 0, 50, 150);
    s->txn.stall_ns = PICK(p, 10, 200) * ms;
    s->txn.think_ns = PICK(p, 20, 200, 1000) * ms;
    if (prng_chance(p, 1, 4)) { /* Members are replaced while intents stand. */
        s->groups_n = 1;
        s->dynamic = true;
        s->restart = 1;
        s->jump = 0;
        s->true_clocks_n = s->hosts_n;
        s->txn.jobs_n /= 3;
        s->txn.think_ns = 3000 * ms;
        s->txn.late_ms = 200;
        s->ttl_ms_max = 3000;
        s->txn.vanish_chance = 800;
        s->txn.stall_chance = 150;
    }
}

void aim_updates(struct swarm *s, struct prng *p, enum level level)
{
    const bool races = prng_chance(p, 1, 2);

    if (races) {
        aim_races(s, p, level);
        s->txn.inner_max = (uint32_t)PICK(p, 1, 2, 64);
        s->delay_min_ns = 150 * us; /* No replica is nearby, so gets run beside HOLD. */
        s->delay_max_ns = PICK(p, 300 * us, 1 * ms);
    } else {
        (prng_chance(p, 3, 4) ? aim_txns : aim_records)(s, p, level);
    }
    s->intent_clients = INTENTS_ALL_CLIENTS;
    s->txn.update_chance = (uint32_t)PICK(p, 500, 1000);
    /* Write skew takes two transactions that each update a key which the other one reads. */
    if (races && prng_chance(p, 1, 2)) {
        s->txn.plain_chance = s->txn.snapshot_chance = s->txn.replace_chance = 0;
        s->txn.range_chance = s->txn.stall_chance = 0;
        s->txn.write_chance = s->txn.update_chance = 400;
        s->txn.inner_max = 64;
        s->txn.think_ns = 10 * ms;
        s->slow = 100;
    }
}

/* Commits stay unsettled while their records are wanted for the next attempt, or by a sweep. */
void aim_records(struct swarm *s, struct prng *p, enum level level)
{
    bool sweeps = prng_chance(p, 1, 2);

    (void)level;
    txns_without_faults(s, p);
    s->txn.keys_n = SERIAL_SEARCH_KEYS;
    s->txn.plain_chance = s->txn.snapshot_chance = s->txn.range_chance = s->txn.replace_chance = 0;
    s->txn.inner_max = sweeps ? 1 : 64;
    s->txn.cut_chance = sweeps ? 0 : 100;
    s->txn.sweep_chance = sweeps ? 1000 : 0;
    s->txn.stall_chance = sweeps ? 30 : 0;
}

void aim_absence(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    txns_without_faults(s, p);
    s->collect_ns = 1 * ms;
    s->txn.moves_token = true;
    s->txn.keys_n = 2;
    s->txn.range_chance = 500;
    s->txn.replace_chance = s->txn.stall_chance = 1000;
    s->txn.inner_max = 1;
    s->txn.think_ns = PICK(p, 4 * ms, 30 * ms);
    s->txn.stall_ns = 4 * s->txn.think_ns;
    s->txn.cut_chance = s->txn.vanish_chance = s->txn.sweep_chance = 0;
}

/* Rounds take far longer than the first pauses of rivals, and many writes are left half done. */
void aim_duels(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    s->all_named = s->scattered = true;
    s->nodes_n = s->hosts_n = (uint8_t)PICK(p, 5, 7);
    s->loss = s->slow = s->skew = s->partition = s->pause = s->reset = s->duplicate = 0;
    s->delay_max_ns = PICK(p, 20 * ms, 40 * ms);
    s->timeout_ms_min = s->timeout_ms_max = 8000;
    s->ops_n = (s->ops_n + 4) / 5;
    aims_mostly_txns(s, p);
    s->intent_clients = INTENTS_ALL_CLIENTS;
    many_appends(&s->txn);
}

void aim_snapshots(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const worlds[] = {"votes",    "collection", "leaving", "full",
                                         "upgrades", "expiry",     "repeats"};

    if (prng_chance(p, 3, 5)) {
        if (prng_chance(p, 2, 3)) { /* Else the faults are the ordinary ones, with clones. */
            aim_find(worlds[prng_below(p, countof(worlds))])->draw(s, p, level);
        }
        aims_mostly_txns(s, p);
    } else {
        txns_without_faults(s, p);
        s->collect_ns = 1 * ms;
        s->loss = (uint32_t)PICK(p, 0, 30, 100);
        s->txn.think_ns = 2 * ms;
    }
    s->txn.keys_n = (uint32_t)PICK(p, 4, 8);
    s->txn.snapshot_chance = s->txn.range_chance = 0;
    s->txn.write_chance = 850;
    s->txn.view_chance = (uint32_t)PICK(p, 100, 300);
    s->txn.snapshot_read_ns = PICK(p, 1 * ms, 10 * ms, 50 * ms);
}

/* Writers are few and far between, so that what they leave behind is met by readers first. */
static void rare_writers(struct swarm *s, struct prng *p, enum level level)
{
    aim_find("ends")->draw(s, p, level);
    s->hasty_chance = 0;
    s->groups_n = s->hosts_n == 3 ? (uint8_t)PICK(p, 0, 2) : 0;
    s->two_shards = true;
    aims_mostly_txns(s, p);
    s->txn.keys_n = SERIAL_SEARCH_KEYS;
    s->txn.jobs_n = (s->txn.jobs_n + 1) / 2;
    s->txn.think_ns = 4000 * ms;
    s->txn.plain_chance = s->txn.cut_chance = 0;
    s->txn.replace_chance = 800;
    s->txn.vanish_chance = 300;
    s->txn.sweep_chance = (uint32_t)PICK(p, 0, 500);
    s->txn.steps_end = true;
}

void aim_rights(struct swarm *s, struct prng *p, enum level level)
{
    (prng_chance(p, 1, 2) ? rare_writers : aim_txns)(s, p, level);
    s->txn.clients_n = s->txn.workers_n = TXN_CLIENTS_MAX;
    s->txn.has_rights = true;
    s->intent_clients = INTENTS_ALL_CLIENTS;
}

/* Either one host at a time is away and all writes of others must succeed, or the tables are so
 * small that repetitions, multi-puts and transactions queue for lanes among other faults. */
void aim_greed(struct swarm *s, struct prng *p, enum level level)
{
    s->greed = (uint8_t)(1 + prng_below(p, GREED_REPETITIONS));
    s->is_greed_alone = prng_chance(p, 1, 2);
    aim_find(s->is_greed_alone ? "ends" : "repeats")->draw(s, p, level);
    s->all_named = true;
    s->clients_n = s->clients_n < 6 ? s->clients_n : 6;
    s->groups_n = 0;
    if (s->is_greed_alone) {
        s->limits.notes_bytes = 24576;
        s->greed_ns = 120 * ms;
        s->ops_n = (s->ops_n + 1) / 2;
        s->think_ns = 1500 * ms;
        s->hasty_chance = 0;
        return;
    }
    s->limits.notes_bytes = (uint32_t)PICK(p, 4096, 8192);
    s->greed_ns = 20 * ms;
    s->batch_chance = 300;
    s->one_client = prng_chance(p, 1, 2);
    if (prng_chance(p, 1, 2)) {
        txn_load_draw(s, p);
    }
}

void aim_contention(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    txns_without_faults(s, p);
    s->txn = (struct txn_swarm){.clients_n = TXN_CLIENTS_MAX,
                                .workers_n = TXN_WORKERS_MAX,
                                .keys_n = 10,
                                .jobs_n = s->txn.jobs_n,
                                .inner_max = 64,
                                .think_ns = 10 * us,
                                .contends = true};
}

/* Several connections share each gateway, beside native clients of the same keys. */
void aim_gateways(struct swarm *s, struct prng *p, enum level level)
{
    if (prng_chance(p, 2, 3)) {
        aim_txns(s, p, level);
    } else {
        txns_without_faults(s, p);
        s->txn.think_ns = 1 * ms;
        s->txn.jobs_n /= 3;
        draw_intent_clients(s, p);
    }
    s->txn.clients_n = (uint32_t)PICK(p, 2, 2, 3);
    s->txn.workers_n = (uint32_t)PICK(p, 4, 6, 8);
    s->txn.keys_n = (uint32_t)PICK(p, 2, 4, 8);
    s->txn.jobs_n = (s->txn.jobs_n + 1) / 2;
    /* Pipelines write values of more lengths than few_spans has spans for. Then even a read can
     * lack the room to write one back (STORE-29), so only safety is judged. */
    s->rmws_may_fail |= s->tight && !s->ballast;
    s->txn.gateway_chance = (uint32_t)PICK(p, 600, 1000);
    s->txn.pause_chance = (uint32_t)PICK(p, 0, 0, 3);
}

/* In a cluster with many groups few commits can be staged, and few reads are atomic. */
void aim_intent_gateways(struct swarm *s, struct prng *p, enum level level)
{
    aim_gateways(s, p, level);
    s->intent_clients = INTENTS_ALL_CLIENTS;
    s->groups_n = s->nodes_n == 3 && !s->tight ? 2 : s->groups_n;
}

void aim_objects(struct swarm *s, struct prng *p, enum level level)
{
    aim_gateways(s, p, level);
    s->txn.page_bytes = (uint32_t)PICK(p, 64, 64, 160);
    s->txn.view_chance = 0; /* The judge of snapshots knows no lists. */
}

/* Leases are shorter than most pauses, so they expire under their writers. */
void aim_staging(struct swarm *s, struct prng *p, enum level level)
{
    if (prng_chance(p, 1, 3)) { /* all types, scripts and forwarding */
        aim_find("redis")->draw(s, p, level);
        s->redis.page_bytes = 64;
        s->redis.large_bytes = (uint32_t)PICK(p, 64, 128, 256);
        return;
    }
    (prng_chance(p, 1, 3) ? aim_pages : aim_objects)(s, p, level);
    s->txn.large_bytes = (uint32_t)PICK(p, 128, 256, 1024);
    s->txn.pause_chance = (uint32_t)PICK(p, 1, 5);
    s->txn.skips_scrub = false; /* A gateway may put pages after its lease, and then die. */
}

void aim_pages(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const worlds[] = {"tears", "tears", "flushes", "splits", "caches", "expiry"};
    const char *world = worlds[prng_below(p, countof(worlds))];
    const uint32_t ops_n = s->ops_n;

    aim_find(world)->draw(s, p, level);
    aims_mostly_txns(s, p);
    s->txn.jobs_n = (ops_n + 1) / 2;
    s->txn.clients_n = s->txn.workers_n = 2;
    s->txn.gateway_chance = 1000;
    s->txn.view_chance = 0;
    s->txn.page_bytes = 64;
    s->txn.has_transient_lists = true;
    s->txn.think_ns = PICK(p, 5 * ms, 60 * ms, 60 * ms);
    s->rmws_may_fail |= s->tight;
    /* Elsewhere all replicas with a marker may be lost, or have no memory for it. */
    s->txn.skips_scrub = strcmp(world, "tears") == 0;
    s->txn.blackout_chance = s->txn.skips_scrub ? 400 : 0;
    s->txn.covers_intents = false;
    s->collect_ns *= s->txn.skips_scrub ? 100 : 1; /* Each round flushes. */
    if (s->is_cache) {
        s->eviction = (struct eviction){
            (uint8_t)PICK(p, EVICTION_ALLKEYS_LRU, EVICTION_VOLATILE_TTL), 1, {TRANSIENT_PREFIX}};
    }
}

/* Its runs are short, for only a missed change that is the last one shows. */
void aim_watches(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const worlds[] = {"txns", "txns", "txns", "races", "absence", "splits"};

    aim_find(worlds[prng_below(p, countof(worlds))])->draw(s, p, level);
    if (s->txn.clients_n == 0) {
        txn_load_draw(s, p);
    }
    draw_intent_clients(s, p);
    s->txn.jobs_n = 1 + s->txn.jobs_n / (uint32_t)PICK(p, 2, 8, 16);
    s->txn.watch_chance = (uint32_t)PICK(p, 300, 1000);
    s->txn.cut_chance = (uint32_t)PICK(p, 0, 50, 200);
    s->txn.gateway_chance = 0;                             /* A gateway would take the events. */
    s->sync_ns = s->sync_ns != 0 ? s->sync_ns : 200000000; /* WCH-5 */
}

void aim_channels(struct swarm *s, struct prng *p, enum level level)
{
    aim_watches(s, p, level);
    s->txn.watch_chance = 0;
    s->txn.publishes = true;
}
