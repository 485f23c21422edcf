// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/aims.h"

#include "sim/faults/aims_internal.h"
#include "sim/faults/cache.h"
#include "sim/faults/evictions.h"
#include "sim/faults/releases.h"
#include "sim/faults/splits.h"
#include "sim/pick.h"
#include "sim/zones/outage.h"

#include <stdcountof.h>
#include <string.h>

static const uint64_t us = UINT64_C(1000), ms = UINT64_C(1000000);

/* ---- what aims are made of ---- */

static void members_move(struct swarm *s, struct prng *p)
{
    s->dynamic = true;
    s->restart = (uint32_t)PICK(p, 0, 1);
    s->change = (uint32_t)PICK(p, 4, 8);
    s->groups_n = (uint8_t)PICK(p, 0, 1, 2);
    s->hosts_n = (uint8_t)(s->nodes_n + 2);
}

/* ---- the aims ---- */

static void aim_votes(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    s->nodes_n = (uint8_t)PICK(p, 3, 3, 3, 5);
    members_move(s, p);
    s->get_chance = 100;
    s->rmw_chance = 950;
    s->skew = (uint32_t)PICK(p, 300, 600);
    s->scattered = true;
    if (prng_chance(p, 1, 4)) {
        aims_short_lives(s, p);
    }
}

static void aim_offers(struct swarm *s, struct prng *p, enum level level)
{
    aims_crowd(s, p);
    aims_only_registers(s);
    s->rmw_chance = (uint32_t)PICK(p, 0, 0, 200);
    s->get_chance = (uint32_t)PICK(p, 600, 750);
    s->clients_n = 8;
    s->partition = (uint32_t)PICK(p, 0, 8, 8);
    s->reset = (uint32_t)PICK(p, 0, 0, 0, 1);
    s->fault_ns = PICK(p, 10 * ms, 30 * ms);
    s->loss = s->duplicate = s->skew = s->pause = 0;
    s->slow = s->partition == 0 ? 300 : 0;
    s->delay_max_ns = 2 * s->delay_min_ns;
    s->rto_ns = 20 * ms;
    s->think_ns = PICK(p, 2 * ms, 10 * ms);
    s->hedge_ns = PICK(p, 20 * ms, UINT64_MAX, UINT64_MAX);
    s->hasty_chance = (uint32_t)PICK(p, 700, 1000);
    s->scattered = true;
    s->limits.offer_bytes = (uint32_t)PICK(p, 30, 40, 40);
    s->dynamic = level == LEVEL_REPLICA && prng_chance(p, 1, 4);
    s->restart = s->dynamic ? 1 : 0;
}

static void aim_ballots(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    s->nodes_n = s->hosts_n = (uint8_t)PICK(p, 3, 3, 5);
    s->keys_n = (uint32_t)PICK(p, 2, 3, 4);
    s->scattered = true;
    s->limits.floors = (uint32_t)PICK(p, 1, 2);
    s->limits.records_soft = (uint32_t)PICK(p, 0, 0, 1);
    s->limits.records_max = (uint32_t)PICK(p, 2, KEYS_MAX, KEYS_MAX, KEYS_MAX);
    if (prng_chance(p, 1, 4)) {
        s->limits.rounds_max = (uint32_t)PICK(p, 30, 100);
    }
    s->rmws_may_fail =
        s->limits.records_max < s->keys_n || s->limits.rounds_max != ABD_LIMITS.rounds_max;
}

static void aim_collection(struct swarm *s, struct prng *p, enum level level)
{
    aims_crowd(s, p);
    aims_short_lives(s, p);
    s->nodes_n = s->hosts_n = (uint8_t)PICK(p, 3, 3, 5);
    s->keys_n = (uint32_t)PICK(p, 1, 1, 3);
    s->clients_n = (uint32_t)PICK(p, 3, 4, 6);
    s->rmw_chance = (uint32_t)PICK(p, 400, 600);
    s->hasty_chance = (uint32_t)PICK(p, 0, 300, 600);
    s->skew = (uint32_t)PICK(p, 0, 0, 300);
    s->slow = (uint32_t)PICK(p, 0, 10, 50);
    s->delay_max_ns = 2 * s->delay_min_ns;
    s->think_ns = PICK(p, 4 * ms, 16 * ms);
    s->fault_ns = PICK(p, 20 * ms, 100 * ms);
    s->spares_first = prng_chance(p, 2, 3);
    s->squeeze = (uint32_t)PICK(p, 0, 0, 2);
    s->scattered = true;
    if (level == LEVEL_REPLICA && prng_chance(p, 1, 3)) {
        members_move(s, p);
    }
}

static void aim_paths(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    aims_only_registers(s);
    paths_draw(s, p);
    s->ops_n = (s->ops_n + 1) / 2;
    s->keys_n = 4;
    s->batch_chance = (uint32_t)PICK(p, 0, 200);
    s->value_max = (uint32_t)PICK(p, 1400, 20000);
    s->datagram_bytes = (uint32_t)PICK(p, DATAGRAM_DEFAULT, DATAGRAM_MAX);
    s->fault_ns = 50 * ms;
    if (prng_chance(p, 1, 2)) {
        members_move(s, p);
    }
}

static void aim_leaving(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    s->nodes_n = s->hosts_n = (uint8_t)PICK(p, 3, 3, 5);
    s->dynamic = true;
    s->leave = 4;
    s->keys_n = 2;
    s->rmw_chance = (uint32_t)PICK(p, 300, 700);
    s->batch_chance = (uint32_t)PICK(p, 0, 200);
    s->think_ns = PICK(p, 4 * ms, 16 * ms, 40 * ms);
    s->fault_ns = PICK(p, 20 * ms, 100 * ms);
    if (prng_chance(p, 1, 4)) {
        aims_short_lives(s, p);
    }
}

/* The load and the network stay as the seed drew them, and so do groups, sleepers and clones. */
static void aim_upgrades(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    s->upgrades = s->dynamic = true;
    s->limits.offer_level = RELEASES_NEXT_LEVEL;
    s->crash = s->crashes_max = s->tamper = s->tampered_n = 0; /* Restarts are the losses here. */
    s->tight = s->diverge = false;
    if (s->groups_n == 0) {
        s->nodes_n = (uint8_t)PICK(p, 3, 3, 3, 5);
        s->hosts_n = (uint8_t)(s->nodes_n + 1);
    }
    s->restart = (uint32_t)PICK(p, 2, 8);
    s->change = (uint32_t)PICK(p, 0, 0, 1);
    /* Not both: a wish can give a vote to a member that leaves, and a crash is a second loss. */
    s->leave = s->change != 0 ? 0 : (uint32_t)PICK(p, 0, 4);
    s->keeper = (uint32_t)PICK(p, 0, 0, 1);
    s->think_ns = PICK(p, 40 * ms, 160 * ms);
    s->fault_ns = PICK(p, 100 * ms, 300 * ms);
}

/* Messages are so punctual that it can be told when a key must have gone. */
static void calm(struct swarm *s)
{
    s->loss = s->slow = s->skew = s->partition = s->pause = s->reset = s->jump = 0;
    s->stop = s->dynamic ? 0 : 1;
    s->delay_max_ns = 2 * s->delay_min_ns;
    s->late_ms = 10;
}

static void aim_expiry(struct swarm *s, struct prng *p, enum level level)
{
    aims_crowd(s, p);
    s->nodes_n = s->hosts_n = (uint8_t)PICK(p, 3, 3, 3, 5);
    s->clients_n = (uint32_t)PICK(p, 2, 3, 5);
    s->keys_n = (uint32_t)PICK(p, 1, 2, 4);
    s->get_chance = (uint32_t)PICK(p, 500, 800);
    s->batch_chance = (uint32_t)PICK(p, 0, 200);
    s->think_ns = PICK(p, 2 * ms, 8 * ms, 30 * ms);
    s->ttl_ms_max = (uint32_t)PICK(p, 5, 30, 150);
    s->sync_ns = PICK(p, 0, 0, 50 * ms);
    s->collect_ns = PICK(p, 0, 0, 20 * ms);
    s->fault_ns = PICK(p, 20 * ms, 60 * ms);
    s->loss = (uint32_t)PICK(p, 0, 0, 20);
    s->jump = (uint32_t)PICK(p, 0, 2, 2);
    s->stop = (uint32_t)PICK(p, 0, 1);
    s->scattered = prng_chance(p, 1, 2);
    s->groups_n = level == LEVEL_REPLICA && s->nodes_n == 3 ? (uint8_t)PICK(p, 1, 2) : 0;
    s->dynamic = level == LEVEL_REPLICA && s->nodes_n == 3 && prng_chance(p, 1, 2);
    s->restart = s->dynamic ? 1 : 0;
    s->true_clocks_n = (uint8_t)(s->nodes_n / 2 + 1);
    if (prng_chance(p, 1, 3)) {
        calm(s);
    } else if (prng_chance(p, 1, 3)) {
        s->true_clocks_n = 0;
    } else if (!s->dynamic) {
        s->tamper = s->tampered_n = (uint32_t)PICK(p, 0, 1);
        s->squeeze = (uint32_t)PICK(p, 0, 0, 1);
    }
}

static void aim_caches(struct swarm *s, struct prng *p, enum level level)
{
    aim_expiry(s, p, level);
    cache_draw(s, p);
}

static void aim_power(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    s->nodes_n = s->hosts_n = (uint8_t)PICK(p, 3, 3, 5);
    if (prng_chance(p, 1, 2)) {
        members_move(s, p);
    }
    if (prng_chance(p, 1, 2)) {
        aims_short_lives(s, p);
    }
    s->durable = s->dynamic = s->scattered = true;
    s->restart = 6;
    s->keys_n = (uint32_t)PICK(p, 1, 2, 4);
    s->rmw_chance = (uint32_t)PICK(p, 200, 600, 950);
    s->think_ns = PICK(p, 4 * ms, 16 * ms);
    s->fault_ns = PICK(p, 30 * ms, 150 * ms);
}

static void aim_repeats(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    s->all_named = s->scattered = true;
    s->nodes_n = s->hosts_n = (uint8_t)PICK(p, 3, 3, 3, 5);
    s->keys_n = (uint32_t)PICK(p, 1, 1, 2);
    s->rmw_chance = (uint32_t)PICK(p, 0, 300, 900);
    s->get_chance = (uint32_t)PICK(p, 300, 600);
    s->batch_chance = (uint32_t)PICK(p, 0, 0, 200);
    s->sync_ns = PICK(p, 0, 0, 20 * ms);
    s->reset = (uint32_t)PICK(p, 0, 2);
    s->slow = (uint32_t)PICK(p, 0, 100, 300);
    s->timeout_ms_min = (uint32_t)PICK(p, 10, 40, 400);
    s->timeout_ms_max = 4 * s->timeout_ms_min;
    s->impatience = (uint32_t)PICK(p, 100, 400, 1000);
    if (s->rmw_chance == 0) {
        aims_only_registers(s);
    }
    if (prng_chance(p, 1, 4)) {
        aims_short_lives(s, p);
    }
    if (prng_chance(p, 1, 3)) {
        members_move(s, p);
    }
}

static void aim_convoys(struct swarm *s, struct prng *p, enum level level)
{
    uint64_t world = prng_below(p, 8);

    (world == 0 ? aim_power : world <= 2 ? aim_expiry : aim_repeats)(s, p, level);
    s->clients_n = 8;
    s->keys_n = 1;
    s->scattered = prng_chance(p, 1, 2);
    s->rmw_chance = (uint32_t)PICK(p, 750, 950);
    s->get_chance = 150;
    s->think_ns = 200 * us;
    s->impatience = (uint32_t)PICK(p, 0, 20, 100);
    s->hasty_chance = (uint32_t)PICK(p, 0, 0, 200);
    s->limits.convoy_bytes = (uint32_t)PICK(p, 160, ABD_LIMITS.convoy_bytes);
}

static void aim_direct(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    s->scattered = true;
    s->clients_n = (uint32_t)PICK(p, 3, 4);
    s->rmw_chance = (uint32_t)PICK(p, 800, 1000);
    s->think_ns = PICK(p, 4 * ms, 16 * ms);
    s->hedge_ns = PICK(p, 1 * ms, 20 * ms);
    s->hasty_chance = (uint32_t)PICK(p, 0, 500);
    s->slow = (uint32_t)PICK(p, 0, 100);
    if (prng_chance(p, 1, 4)) {
        aims_short_lives(s, p);
    }
    if (prng_chance(p, 1, 3)) {
        members_move(s, p);
    }
}

static void aim_ends(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    aims_only_registers(s);
    s->all_named = s->scattered = true;
    s->nodes_n = s->hosts_n = (uint8_t)PICK(p, 3, 3, 5);
    s->ops_n = (s->ops_n + 1) / 2;
    s->keys_n = 4;
    s->partition = s->pause = s->reset = s->slow = s->skew = 0;
    s->away = 1;
    s->fault_ns = 1000 * ms;
    s->think_ns = PICK(p, 1000 * ms, 6000 * ms);
    s->rmw_chance = (uint32_t)PICK(p, 0, 500);
    s->get_chance = 700;
    s->hasty_chance = (uint32_t)PICK(p, 0, 500, 1000);
    s->timeout_ms_min = s->timeout_ms_max = 5000;
}

/* Results stand at one replica when the power fails, and that replica is heard last afterwards. */
static void aim_blackouts(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    s->durable = s->dynamic = s->scattered = true;
    s->restart = s->partition = 6;
    s->loss = s->pause = s->reset = s->duplicate = s->delete_chance = 0;
    s->skew = 300;
    s->clients_n = s->keys_n = 8;
    s->get_chance = 500;
    s->rmw_chance = 1000;
    s->think_ns = 200 * us;
    s->fault_ns = 30 * ms;
    s->ops_n *= 3;
    /* Accepted proposals outlast a return only at level 1, where two can go on before the third. */
    s->holds_level_1 = true;
    s->late_ns = 100 * ms;
}

/* Writes stand on one disk when the power fails, and clients mostly read afterwards. */
static void aim_returns(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    s->nodes_n = s->hosts_n = (uint8_t)PICK(p, 3, 3, 5);
    if (prng_chance(p, 1, 4)) {
        members_move(s, p);
    }
    aims_only_registers(s);
    s->durable = s->dynamic = s->scattered = s->all_named = true;
    s->flush_ns = PICK(p, 0, 0, 0, 20 * ms);
    s->late_ns = 180000 * ms;
    s->restart = 6;
    s->partition = (uint32_t)PICK(p, 0, 0, 3);
    s->keeper = (uint32_t)PICK(p, 0, 1);
    s->clients_n = s->keys_n = 8;
    s->get_chance = 700;
    s->rmw_chance = (uint32_t)PICK(p, 300, 800);
    s->sync_ns = PICK(p, 0, 50 * ms);
    s->think_ns = PICK(p, 20 * ms, 40 * ms, 80 * ms, 80 * ms, 2000 * ms);
    s->fault_ns = (s->think_ns < 100 * ms ? 10 : 5) * s->think_ns;
    s->timeout_ms_min = s->timeout_ms_max = (uint32_t)PICK(p, 50, 300);
    s->ops_n *= 2;
}

static void aim_rekeys(struct swarm *s, struct prng *p, enum level level)
{
    if (prng_chance(p, 1, 2)) {
        aim_returns(s, p, level);
    } else {
        aim_tears(s, p, level);
    }
    s->rotates_keys = true;
}

/* Seeds draw among the first aims only, so that a new one leaves recorded seeds as they are. */
enum { AIMS_DRAWN = 14 };

const struct aim aims[] = {
    {"votes", "votes move under read-modify-writes of one key", true, aim_votes},
    {"offers", "offered writes end in doubt while others read the key", false, aim_offers},
    {"ballots", "ballots, records and promise floors meet small limits", false, aim_ballots},
    {"collection", "keys are collected beside operations in doubt; stamps wrap", false,
     aim_collection},
    {"answers", "one client asks for more long answers than it has room for", true, aim_answers},
    {"leaving", "replicas are told to end, and leave in order", true, aim_leaving},
    {"full", "memory is full everywhere while members change", false, aim_full},
    {"evictions", "members that still run are evicted for their silence", true, aim_evictions},
    {"upgrades", "members are upgraded and set back while the level rises", true, aim_upgrades},
    {"expiry", "keys expire under conditional writes while clocks jump and stop", false,
     aim_expiry},
    {"power", "durable members lose power at once and return from their disks", true, aim_power},
    {"repeats", "clients repeat writes whose first attempts are still under way", true,
     aim_repeats},
    {"ends", "one host at a time is away for minutes, with writes of unknown outcome", true,
     aim_ends},
    {"none", "ordinary draws alone", false, NULL},
    {"convoys", "read-modify-writes of one key share instances, and are repeated", true,
     aim_convoys},
    {"direct", "three coordinators propose for one key without PREPARE", true, aim_direct},
    {"blackouts", "the power fails while read-modify-writes are half committed", true,
     aim_blackouts},
    {"returns", "disks come back old, or minutes late, beside unfinished writes", true,
     aim_returns},
    {"disks", "disks fill and stall, and the power fails meanwhile", true, aim_disks},
    {"duels", "rivals outbid each other in a slow network", true, aim_duels},
    {"txns", "transactions meet the faults of the other aims, and their clients vanish", true,
     aim_txns},
    {"races", "transactions and plain operations on few keys overtake each other", true, aim_races},
    {"lifetimes", "commits set times to live, and their owners stall or die", true, aim_lifetimes},
    {"updates", "transactions lock what they read, and validate beside PLACE", true, aim_updates},
    {"records", "records are used again and swept while commits are unsettled", true, aim_records},
    {"absence", "keys come, go and are collected between the reads of a snapshot", true,
     aim_absence},
    {"snapshots", "slow readers take snapshots beside transactions and faults", true,
     aim_snapshots},
    {"contention", "32 transfers and audits at a time fight for 10 accounts", true, aim_contention},
    {"rights", "clients with few rights meet intents without a record, and one of them cheats",
     true, aim_rights},
    {"kinds", "values of several kinds in transactions and plain operations", true, aim_kinds},
    {"greed", "one client fills the tables of deduplication records", true, aim_greed},
    {"paged", "members change while stores are full and their indexes paged", true, aim_paged},
    {"allocations", "the allocations of one site fail, in the worlds of other aims", true,
     aim_allocations},
    {"flushes", "the power fails while conditional writes rest on unflushed puts", true,
     aim_flushes},
    {"tears", "the power fails while transactions over two shards meet unflushed puts", true,
     aim_tears},
    {"timers", "keys with a time to live return from disks while clocks jump and stop", true,
     aim_timers},
    {"restarts", "single members restart, and use their disks or old ones as caches", true,
     aim_restarts},
    {"rekeys", "the power fails while journals move to new keys", true, aim_rekeys},
    {"journals", "members copy intents on keys with a time to live, and return from disks", true,
     aim_journals},
    {"held-answers", "the power fails while answers wait for slow flushes", true, aim_held_answers},
    {"outages", "whole zones are lost while members change", true, aim_outages},
    {"paths", "long values cross bottlenecks, and paths whose MTU changes", true, aim_paths},
    {"splits", "groups are split beside the faults of other aims", true, aim_splits},
    {"workers", "the shards are split, and the nodes restart with more threads", true, aim_workers},
    {"caches", "keys expire and are evicted in stores that are full and paged", false, aim_caches},
    {"gateways", "pipelines of Redis commands meet each other, transactions and faults", true,
     aim_gateways},
    {"objects", "lists with tiny pages meet sweeps, faults and the death of gateways", true,
     aim_objects},
    {"pages", "paged lists meet eviction, expiry, splits and power cuts with a flush interval",
     true, aim_pages},
    {"staging", "gateways make staged writes, and pause or die", true, aim_staging},
    {"dead-pages", "slow readers and removed entries take memory, also of a full store", true,
     aim_dead_pages},
    {"overload", "bursts of commands meet a slow gateway with little memory", true, aim_overload},
    {"large", "transactions of two or three keys count as large", true, aim_large},
    {"watches", "clients watch keys and prefixes under the faults of other aims", true,
     aim_watches},
    {"channels", "clients publish and listen under the faults of other aims", true, aim_channels},
    {"redis", "Redis clients use every data type through gateways that pause and die", true,
     aim_redis},
    {"scans", "MULTI and scripts list, flush and swap databases beside writers", true, aim_scans},
    {"large-values", "strings and elements are longer than value_max", true, aim_large_values},
    {"limits", "MULTI and scripts pass limits that Redis does not have", true, aim_limits},
    {"watched-streams", "streams change between WATCH and EXEC", true, aim_watched_streams},
    {"near-reads", "gateways read from the replica of their zone, which lags", true,
     aim_near_reads},
    {"patches", "even short roots are cached, and travel as patches", true, aim_patches},
    {"revocations", "rights are withdrawn from queued and blocked commands", true, aim_revocations},
    {"slow-scripts", "scripts compute for long while others write their keys", true,
     aim_slow_scripts},
    {"forwarding", "gateways forward commands while executors and relays fail", true,
     aim_forwarding},
    {"machines", "machines with a replica and a gateway die or are cut off", true, aim_machines},
    {"subscribers", "bursts of messages meet slow gateways and slow subscribers", true,
     aim_subscribers},
    {"commits", "the other aims run in clusters that stage their commits", true, aim_commits},
    {"commit-races", "staged commits and plain operations meet on few keys", true,
     aim_commit_races},
    {"commit-doubts", "messages and members are lost while commits are staged", true,
     aim_commit_doubts},
    {"commit-power", "the power fails while commits are staged", true, aim_commit_power},
    {"commit-splits", "the group is split while commits are staged", true, aim_commit_splits},
    {"commit-parts",
     "commits are staged in several groups and workers, which move, are split and lose power", true,
     aim_commit_parts},
    {"commit-resplits", "a divided cluster is split again while commits are staged", true,
     aim_commit_resplits},
    {"hash-tags", "gateways write objects whose pages lie with their keys, also through a split",
     true, aim_hash_tags},
    {"commit-timers", "staged commits read and set times to live", true, aim_commit_timers},
    {"commit-snapshots", "snapshots begin while commits are staged", true, aim_commit_snapshots},
    {"worker-commits", "staged commits span the workers of a node, whose queues are late", true,
     aim_worker_commits},
    {"worker-races", "plain operations race with commits that span workers", true,
     aim_worker_races},
    {"worker-power", "the power fails while commits span the journals of several workers", true,
     aim_worker_power},
    {"worker-reads", "atomic reads span the workers of a node", true, aim_worker_reads},
    {"worker-scans", "scans span the workers of a node", true, aim_worker_scans},
    {"worker-tags", "a cluster with workers is split into groups by hash tags", true,
     aim_worker_tags},
    {"slow-disks", "one disk after another stalls, and no command may fail", true, aim_slow_disks},
    {"full-disk", "members are replaced while one disk stays full", true, aim_full_disk},
    {"busy-disks", "clients share a counter while each flush takes 10 ms", true, aim_busy_disks},
    {"access-log", "recording gateways stop and crash while the store fills", true, aim_access_log},
    {"engines", "connections keep moving between the engines of a gateway", true, aim_engines},
    {"five-commits", "commits are staged along three of five replicas", true, aim_five_commits},
    {"five-races", "plain operations race with commits among five replicas", true, aim_five_races},
    {"five-doubts", "replicas of a path of three are cut off or lost", true, aim_five_doubts},
    {"five-power", "the power fails during commits among five replicas", true, aim_five_power},
    {"five-reads", "atomic reads pass three of five replicas", true, aim_five_reads},
    {"chains", "chains of commits meet lost datagrams, rivals and failing gateways", true,
     aim_chains},
    {"chain-doubts", "replicas are cut off or lost while they hold a chain", true,
     aim_chain_doubts},
    {"chain-power", "the power fails while replicas hold a chain", true, aim_chain_power},
    {"chain-races", "native clients use the keys of a gateway's chains", true, aim_chain_races},
};

const size_t aims_n = countof(aims);

const struct aim *aim_find(const char *name)
{
    for (size_t i = 0; i < aims_n; i++) {
        if (strcmp(aims[i].name, name) == 0) {
            return &aims[i];
        }
    }
    return NULL;
}

static bool can_draw(const struct aim *aim, enum level level)
{
    return aim != NULL && aim->draw != NULL && (level == LEVEL_REPLICA || !aim->needs_replicas);
}

/* It has a source of its own, so that other runs stay as their seeds drew them. */
static bool has_redis_clients(const struct run_spec *spec)
{
    struct prng prng = {.state = spec->seed ^ 0x72657370};

    return prng_chance(&prng, 1, 20);
}

/* The other aims have faults that outlast the healing, or judges that forbid any failure. */
static bool ends_without_minority(const struct aim *aim)
{
    static const char *const names[] = {"collection", "txns", "commits", "redis"};

    for (size_t i = 0; i < countof(names); i++) {
        if (aim == aim_find(names[i])) {
            return true;
        }
    }
    return false;
}

bool aim_draw(struct swarm *s, const struct run_spec *spec)
{
    struct prng prng = {.state = spec->seed ^ 0x61696d6564};
    const struct aim *aim = spec->aim;

    if (aim == NULL && !spec->collects && spec->groups == 0 && prng_chance(&prng, 1, 10)) {
        while (!can_draw(aim, spec->level)) {
            aim = &aims[prng_below(&prng, AIMS_DRAWN)];
        }
    }
    if (aim == NULL && !spec->collects && spec->groups == 0 && has_redis_clients(spec)) {
        aim = aim_find("redis");
    }
    if (can_draw(aim, spec->level)) {
        aim->draw(s, &prng, spec->level);
        if (s->durable) { /* The lock on a folder keeps a second process away from its journal. */
            s->clone = s->sleep = 0;
            s->evicts = false;
        }
        s->loses_minority = ends_without_minority(aim) && !s->redis.is_calm && !s->txn.contends &&
                            s->bad_disks == 0;
        /* RMW-26: in some runs the first successors of each put carry. */
        if (aim->needs_replicas && !s->upgrades && s->ttl_ms_max == 0 && spec->seed % 2 == 0) {
            s->limits.first_rmwc = UINT32_MAX - (uint32_t)(spec->seed % 3);
        }
    }
    return can_draw(aim, spec->level);
}
