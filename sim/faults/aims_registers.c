// SPDX-License-Identifier: Apache-2.0
/* The aims whose load is that of run.c: operations on single keys, and batches of them. */
#include "sim/faults/aims_internal.h"
#include "sim/faults/cache.h"
#include "sim/faults/releases.h"
#include "sim/pick.h"

static const uint64_t us = UINT64_C(1000), ms = UINT64_C(1000000);

static void members_move(struct swarm *s, struct prng *p)
{
    s->dynamic = true;
    s->restart = (uint32_t)PICK(p, 0, 1);
    s->change = (uint32_t)PICK(p, 4, 8);
    s->groups_n = (uint8_t)PICK(p, 0, 1, 2);
    s->hosts_n = (uint8_t)(s->nodes_n + 2);
}

void aim_votes(struct swarm *s, struct prng *p, enum level level)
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

void aim_offers(struct swarm *s, struct prng *p, enum level level)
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

void aim_ballots(struct swarm *s, struct prng *p, enum level level)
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

void aim_collection(struct swarm *s, struct prng *p, enum level level)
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

void aim_paths(struct swarm *s, struct prng *p, enum level level)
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

void aim_leaving(struct swarm *s, struct prng *p, enum level level)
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
void aim_upgrades(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    s->upgrades = s->dynamic = true;
    s->first_level = (uint8_t)PICK(p, LEVEL_FLOOR, LEVEL_NEWEST);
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

void aim_expiry(struct swarm *s, struct prng *p, enum level level)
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

void aim_caches(struct swarm *s, struct prng *p, enum level level)
{
    aim_expiry(s, p, level);
    cache_draw(s, p);
}

void aim_power(struct swarm *s, struct prng *p, enum level level)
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

void aim_repeats(struct swarm *s, struct prng *p, enum level level)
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

void aim_convoys(struct swarm *s, struct prng *p, enum level level)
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

void aim_direct(struct swarm *s, struct prng *p, enum level level)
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

void aim_ends(struct swarm *s, struct prng *p, enum level level)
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
void aim_blackouts(struct swarm *s, struct prng *p, enum level level)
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
    s->late_ns = 100 * ms;
}

/* Writes stand on one disk when the power fails, and clients mostly read afterwards. */
void aim_returns(struct swarm *s, struct prng *p, enum level level)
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

void aim_rekeys(struct swarm *s, struct prng *p, enum level level)
{
    if (prng_chance(p, 1, 2)) {
        aim_returns(s, p, level);
    } else {
        aim_tears(s, p, level);
    }
    s->rotates_keys = true;
}
