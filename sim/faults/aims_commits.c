// SPDX-License-Identifier: Apache-2.0
/* The aims for staged commits (docs/internals/protocol/stage.md). They are other aims in clusters
 * that can stage. */
#include "sim/faults/aims_internal.h"
#include "sim/pick.h"

#include <stdcountof.h>

static const uint64_t us = UINT64_C(1000), ms = UINT64_C(1000000);

/* The name of a commit can end during so long a phase of an ambush (STG-8). */
enum { LONG_MS = 20000 };

/* Draws one of the aims, whose names end with NULL, until the cluster has three voters. */
static void draw_one_of(struct swarm *s, struct prng *p, enum level level, const char *const *names)
{
    const struct swarm ordinary = *s;
    size_t n = 0;

    while (names[n] != NULL) {
        n++;
    }
    do {
        *s = ordinary;
        aim_find(names[prng_below(p, n)])->draw(s, p, level);
    } while (s->groups_n == 0 && s->nodes_n != 3);
    if (s->groups_first != 0) {
        s->groups_first = 1;
    } else if (s->groups_n > 1) {
        s->groups_n = 1;
    }
    s->two_shards = false;
    if (s->txn.clients_n == 0) {
        aims_mostly_txns(s, p);
    }
    /* In a third of the runs, the first client for transactions uses intents on the same keys. */
    s->intent_clients = prng_chance(p, 1, 3) ? INTENTS_FIRST_CLIENT : INTENTS_NO_CLIENT;
}

/* A transaction that has scanned a range commits with intents. */
static void avoid_ranges(struct swarm *s, struct prng *p)
{
    s->txn.range_chance = (uint32_t)PICK(p, 0, 0, 200);
}

static void lay_ambushes(struct swarm *s, struct prng *p, uint32_t longest_ms)
{
    if (s->late_ms != 0 || s->txn.late_ms != 0 || s->txn.steps_end || s->away != 0) {
        return; /* These judges count on a majority that always answers. */
    }
    s->ambush_chance = (uint32_t)PICK(p, 200, 1000);
    s->ambush_home_chance = s->ambush_chance / 5;
    s->ambush_loss_chance = (uint32_t)PICK(p, 0, 200, 600);
    s->ambush_ms = longest_ms;
}

/* Ambushes are the only faults. Clients are quick to ask another replica, and so go on working on
 * the keys of a commit while that is in doubt. */
static void only_ambushes(struct swarm *s, struct prng *p, enum level level, uint32_t longest_ms)
{
    static const char *const names[] = {"races", NULL};

    draw_one_of(s, p, level, names);
    lay_ambushes(s, p, longest_ms);
    s->scattered = true;
    s->ttl_ms_max = 0;
    s->collect_ns = PICK(p, 0, 0, 20 * ms);
    s->hedge_ns = 1 * ms;
    s->looks = prng_chance(p, 1, 2);
    s->impatience = (uint32_t)PICK(p, 0, 0, 300);
    s->txn.keys_n = (uint32_t)PICK(p, 2, 4, 8);
    s->txn.plain_chance = (uint32_t)PICK(p, 300, 600);
    s->txn.write_chance = 500;
    s->txn.range_chance = (uint32_t)PICK(p, 0, 300, 700);
    s->txn.replace_chance = (uint32_t)PICK(p, 0, 300, 800);
    s->txn.stall_chance = 0;
    s->txn.inner_max = 64;
    s->txn.think_ns = PICK(p, 1, 4, 16) * ms;
}

/* The partner is asked late, while plain puts and gets of the commit's keys pass it by. */
static void late_questions(struct swarm *s, struct prng *p, enum level level)
{
    only_ambushes(s, p, level, 5);
    s->ambush_chance = 1;
    s->ambush_home_chance = 1000;
    s->looks = true;
    s->impatience = 0;
    s->collect_ns = 0;
    s->txn.workers_n = 8;
    s->txn.keys_n = (uint32_t)PICK(p, 3, 4);
    s->txn.jobs_n *= 2;
    s->txn.plain_chance = 800;
    s->txn.range_chance = s->txn.snapshot_chance = s->txn.delete_chance = 0;
    s->txn.replace_chance = 1000;
    s->txn.think_ns = 2 * ms;
}

void aim_commits(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {
        "txns",        "kinds",   "gateways",   "redis",   "objects",  "rights",     "watches",
        "allocations", "patches", "forwarding", "absence", "machines", "near-reads", NULL};

    draw_one_of(s, p, level, names);
    if (s->redis.gateways_n == 0 && prng_chance(p, 1, 2)) {
        lay_ambushes(s, p, 200);
    }
}

void aim_commit_races(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"races", NULL};

    if (prng_chance(p, 1, 2)) {
        late_questions(s, p, level);
        return;
    }
    draw_one_of(s, p, level, names);
    s->txn.plain_chance = (uint32_t)PICK(p, 0, 300, 600);
    s->txn.replace_chance = (uint32_t)PICK(p, 0, 300, 800);
    s->txn.stall_chance = 0;
    s->txn.inner_max = 64;
    s->loss = (uint32_t)PICK(p, 0, 50);
    s->scattered = true;
    s->looks = prng_chance(p, 1, 2);
}

void aim_commit_doubts(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"votes", "votes", "leaving", "repeats", "ends", NULL};

    if (prng_chance(p, 2, 3)) {
        only_ambushes(s, p, level, (uint32_t)PICK(p, 20, 200, 200, 2000, 2000, LONG_MS));
        s->dynamic = s->ambush_ms >= 2000;
        s->ambush_loss_chance = s->ambush_ms == LONG_MS ? 200 : 600;
        s->loss = s->ambush_ms == 200 ? (uint32_t)PICK(p, 100, 250) : 0;
        if (s->ambush_ms == LONG_MS) {
            s->txn.think_ns = 2000 * ms;
            s->txn.jobs_n = (s->txn.jobs_n + 2) / 3;
        }
        return;
    }
    draw_one_of(s, p, level, names);
    lay_ambushes(s, p, 500);
    avoid_ranges(s, p);
    s->slow = (uint32_t)PICK(p, 0, 100, 300);
    s->txn.jobs_n *= 2;
}

void aim_commit_power(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"power", "blackouts", "returns",  "disks",
                                        "tears", "flushes",   "journals", NULL};

    if (prng_chance(p, 2, 3)) {
        if (prng_chance(p, 1, 3)) {
            late_questions(s, p, level);
            s->ambush_loss_chance = 100;
        } else {
            only_ambushes(s, p, level, 200);
            s->ambush_loss_chance = 600;
            s->txn.think_ns *= 2;
        }
        s->durable = s->dynamic = true;
        s->late_ns = PICK(p, 0, 100 * ms);
        s->flush_ns = PICK(p, 0, 0, 0, 30 * ms);
        return;
    }
    draw_one_of(s, p, level, names);
    lay_ambushes(s, p, 200);
    avoid_ranges(s, p);
    s->txn.covers_intents = false;
    s->txn.blackout_chance = (uint32_t)PICK(p, 0, 100, 400);
}

void aim_commit_splits(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"splits", NULL};

    if (prng_chance(p, 1, 2)) {
        only_ambushes(s, p, level, 1000);
        s->groups_first = 1;
        s->groups_n = 2;
        s->dynamic = true;
        s->ambush_loss_chance /= 4;
        s->txn.range_chance = 0;
        return;
    }
    draw_one_of(s, p, level, names);
    lay_ambushes(s, p, 1000);
    avoid_ranges(s, p);
}

static void divide(struct swarm *s, struct prng *p)
{
    s->groups_n = (uint8_t)PICK(p, 2, 2, 4);
    s->groups_first = s->dynamic && prng_chance(p, 1, 2) ? s->groups_n / 2 : 0;
    s->two_shards = prng_chance(p, 1, 3);
}

/* A cluster of two groups is split again, either while a stage is kept open, or while clients that
 * have not heard of the split go on making commits. */
void aim_commit_resplits(struct swarm *s, struct prng *p, enum level level)
{
    only_ambushes(s, p, level, 1000);
    s->groups_first = 2;
    s->groups_n = 4;
    s->dynamic = true;
    s->durable = prng_chance(p, 1, 3);
    s->ambush_loss_chance /= 4;
    s->txn.range_chance = 0;
    s->txn.keys_n = 8;
    s->txn.stays_in_group = true;
    if (prng_chance(p, 1, 2)) {
        s->ambush_chance = 0;
        s->txn.plain_chance = 0;
        s->txn.replace_chance = 800;
        s->txn.think_ns = 16 * ms;
    }
}

void aim_commit_parts(struct swarm *s, struct prng *p, enum level level)
{
    if (prng_chance(p, 1, 4)) {
        late_questions(s, p, level);
    } else {
        only_ambushes(s, p, level, (uint32_t)PICK(p, 20, 200, 200, 1000));
    }
    s->dynamic = true;
    s->durable = prng_chance(p, 1, 2); /* An ambush can then end with a power cut. */
    s->flush_ns = s->durable ? PICK(p, 0, 0, 0, 30 * ms) : 0;
    divide(s, p);
    s->uses_hash_tags = prng_chance(p, 1, 2);
    s->txn.keys_n = (uint32_t)PICK(p, 3, 4, 8);
    s->txn.range_chance = 0;
    s->txn.stays_in_group = prng_chance(p, 2, 3);
    s->forgets_changes = prng_chance(p, 2, 3);
    if (s->forgets_changes &&
        prng_chance(p, 1, 2)) { /* The gets of a transaction share looks (ABD-28). */
        s->looks = true;
        s->two_shards = false;
        s->txn.stays_in_group = true;
        s->txn.plain_chance = 0;
        s->txn.replace_chance = 1000;
        s->txn.think_ns = 2 * ms;
        s->ambush_loss_chance = 0;
        s->txn.snapshot_chance = 700;
    } else if (prng_chance(p, 2, 3)) { /* After a split the groups move to the further nodes. */
        s->nodes_n = s->hosts_n = (uint8_t)PICK(p, 4, 5);
    }
}

void aim_hash_tags(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"objects", "objects", "redis", NULL};

    draw_one_of(s, p, level, names);
    divide(s, p);
    if (s->dynamic && prng_chance(p, 2, 3)) { /* The first split turns them on. */
        s->groups_first = 1;
        s->two_shards = false;
    }
    s->uses_hash_tags = true;
    s->intent_clients = INTENTS_NO_CLIENT;
    s->upgrades = s->ballast = false;
    s->crash = s->crashes_max = s->leave = 0; /* as in aim_splits */
}

void aim_commit_timers(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"lifetimes", "lifetimes", "expiry", NULL};

    draw_one_of(s, p, level, names);
    avoid_ranges(s, p);
}

void aim_commit_snapshots(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"snapshots", NULL};

    draw_one_of(s, p, level, names);
    lay_ambushes(s, p, 200);
    /* A snapshot suspends staging for a while, so they are few and far between. */
    s->txn.view_chance = (uint32_t)PICK(p, 30, 100);
    s->txn.think_ns = PICK(p, 1, 100) * ms;
}

/* ---- commits and reads across the shards of a node (STG-40, ABD-29) ---- */

/* Draws one of the aims until its cluster has one group of three voters, and gives that workers. */
static void draw_with_workers(struct swarm *s, struct prng *p, enum level level,
                              const char *const *names, size_t n)
{
    const struct swarm ordinary = *s;

    do {
        *s = ordinary;
        aim_find(names[prng_below(p, n)])->draw(s, p, level);
    } while (s->groups_n > 1 || s->groups_first != 0 || s->nodes_n != 3 || s->ballast || s->paged ||
             s->tight);
    /* Of two shards, one has the first three keys of transactions. */
    swarm_add_workers(s, s->txn.keys_n > 4 || s->txn.clients_n == 0 ? (uint8_t)PICK(p, 2, 4) : 4);
}

void aim_worker_commits(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"commits",       "commits",         "commit-races",
                                        "commit-races",  "commit-doubts",   "commit-doubts",
                                        "commit-timers", "commit-snapshots"};

    draw_with_workers(s, p, level, names, countof(names));
}

/* Plain operations run between the branches of one check. */
void aim_worker_races(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"commit-races"};

    draw_with_workers(s, p, level, names, 1);
    s->looks = true;
    s->txn.keys_n = 3;
    s->txn.workers_n = 8;
    s->txn.plain_chance = 800;
}

void aim_worker_power(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"commit-power"};

    draw_with_workers(s, p, level, names, 1);
    if (s->ambush_chance != 0 && prng_chance(p, 1, 2)) {
        s->txn.blackout_chance = (uint32_t)PICK(p, 50, 200);
    }
}

/* A gateway reads atomically if it is not writing the keys itself. */
static void favor_atomic_reads(struct swarm *s)
{
    s->delay_min_ns = 50 * us;
    s->delay_max_ns = 200 * us;
    s->txn.write_chance = 300;
    s->txn.keys_n = (uint32_t)greater(s->txn.keys_n, 4);
}

void aim_worker_reads(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"gateways", "redis", "near-reads"};

    draw_with_workers(s, p, level, names, countof(names));
    favor_atomic_reads(s);
}

/* In half of the runs each gateway is in the zone of a replica (CHK-7). */
void aim_cached_reads(struct swarm *s, struct prng *p, enum level level)
{
    aim_gateways(s, p, level);
    favor_atomic_reads(s);
    s->looks = true;
    s->scattered = false;
    s->txn.gateway_chance = 1000;
    s->txn.write_chance = (uint32_t)PICK(p, 100, 300);
    s->txn.range_chance = 0;
    if (prng_chance(p, 1, 2)) {
        zones_init(&s->zones, 3, 2 * ms);
        for (unsigned i = 0; i < ZONES_CLIENTS_MAX; i++) {
            s->zones.of_client[i] = (uint8_t)prng_below(p, 3);
        }
        s->delay_min_ns = 10 * us;
        s->delay_max_ns = 50 * us;
        s->timeout_ms_min += 32;
        s->timeout_ms_max += 32;
    }
}

void aim_worker_scans(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"offers", "votes",   "collection", "expiry",
                                        "power",  "flushes", "scans"};

    draw_with_workers(s, p, level, names, countof(names));
    if (s->txn.clients_n == 0) {
        s->spans_scans = true;
        s->value_max = (uint32_t)PICK(p, 40, 1000, 3000);
        s->batch_chance = (uint32_t)PICK(p, 200, 600);
        s->keys_n = (uint32_t)greater(s->keys_n, 4);
    }
}

/* ---- paths of three replicas (STG-50) ---- */

/* Draws one of the aims, and gives each of its groups five voters. */
static void draw_with_five(struct swarm *s, struct prng *p, enum level level,
                           const char *const *names, size_t n)
{
    const struct swarm ordinary = *s;

    do {
        *s = ordinary;
        aim_find(names[prng_below(p, n)])->draw(s, p, level);
    } while (s->nodes_n != 3);
    s->hosts_n = (uint8_t)lesser(s->hosts_n + 2U, NODES_MAX);
    if (s->true_clocks_n != 0) { /* Its judges count on a majority of true clocks. */
        s->true_clocks_n = (uint8_t)lesser(s->true_clocks_n + 2U, s->hosts_n);
    }
    s->nodes_n = 5;
    s->has_groups_of_five = true;
}

void aim_five_commits(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"commits",       "commits",          "worker-commits",
                                        "commit-timers", "commit-snapshots", "commit-splits",
                                        "commit-parts"};

    draw_with_five(s, p, level, names, countof(names));
}

void aim_five_races(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"commit-races", "commit-races", "worker-races"};

    draw_with_five(s, p, level, names, countof(names));
}

void aim_five_doubts(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"commit-doubts"};

    draw_with_five(s, p, level, names, 1);
}

void aim_five_power(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"commit-power", "worker-power"};

    draw_with_five(s, p, level, names, 2);
}

void aim_five_reads(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const names[] = {"gateways", "gateways", "worker-reads"};

    draw_with_five(s, p, level, names, countof(names));
    favor_atomic_reads(s);
}
