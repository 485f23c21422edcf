// SPDX-License-Identifier: Apache-2.0
/* The aims that cut the power of members with a flush interval, or with times to live. */
#include "sim/faults/aims_internal.h"
#include "sim/pick.h"

#include <stdcountof.h>
#include <string.h>

static const uint64_t us = UINT64_C(1000), ms = UINT64_C(1000000);

/* Operations are few, for each read-modify-write flushes all that its shard has recorded. */
static void cuts_in_a_quiet_cluster(struct swarm *s, struct prng *p)
{
    aims_crowd(s, p);
    s->durable = s->dynamic = s->scattered = s->two_shards = true;
    s->flush_ns = PICK(p, 30 * ms, 1000 * ms, 1000 * ms);
    s->groups_n = (uint8_t)PICK(p, 0, 2, 2, 4);
    s->nodes_n = s->hosts_n = (uint8_t)PICK(p, 3, 3, 5);
    s->restart = 6;
    s->partition = (uint32_t)PICK(p, 0, 0, 6);
    s->loss = s->pause = s->reset = s->duplicate = s->slow = 0;
    s->delay_min_ns = 100 * us;
    s->delay_max_ns = PICK(p, 2, 10) * s->delay_min_ns;
    s->fault_ns = PICK(p, 100 * ms, 200 * ms);
}

void aim_flushes(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    cuts_in_a_quiet_cluster(s, p);
    if (prng_chance(p, 1, 3)) { /* Five voters commit in a round of its own. */
        s->groups_n = 0;
        s->nodes_n = s->hosts_n = 5;
    }
    memset(s->flavours, 0, sizeof(s->flavours));
    s->keys_n = (uint32_t)PICK(p, 1, 2, 4);
    s->clients_n = (uint32_t)PICK(p, 3, 5);
    s->rmw_chance = (uint32_t)PICK(p, 400, 700);
    s->delete_chance = (uint32_t)PICK(p, 0, 0, 300);
    s->collect_ns = PICK(p, 0, 0, 20 * ms);
    s->batch_chance = (uint32_t)PICK(p, 0, 0, 100);
    s->impatience = (uint32_t)PICK(p, 0, 0, 200);
    s->think_ns = PICK(p, 2 * ms, 10 * ms, 30 * ms);
}

/* The power fails soon after commits. In half of the runs puts cover the intents of commits, and in
 * the others transactions read what was just put. */
void aim_tears(struct swarm *s, struct prng *p, enum level level)
{
    struct txn_swarm *t = &s->txn;
    bool covers = prng_chance(p, 1, 2);

    (void)level;
    cuts_in_a_quiet_cluster(s, p);
    s->groups_n = (uint8_t)PICK(p, 2, 2, 4);
    s->restart = 1;
    s->fault_ns = 1000 * ms;
    txn_load_draw(s, p);
    s->clients_n = s->keys_n = 1;
    s->ops_n = (s->ops_n + 19) / 20;
    t->jobs_n *= 2;
    t->clients_n = t->workers_n = (uint32_t)PICK(p, 2, 3);
    t->keys_n = 4; /* The first three lie in one shard. */
    t->covers_intents = covers;
    t->clears_records = covers && prng_chance(p, 3, 4);
    t->plain_chance = covers ? 0 : 600;
    t->write_chance = 800;
    t->snapshot_chance = covers ? 200 : 800;
    t->replace_chance = covers ? 200 : 1000;
    t->delete_chance = (uint32_t)PICK(p, 0, 0, 300);
    t->inner_max = (uint32_t)PICK(p, 1, 64);
    t->stall_chance = (uint32_t)PICK(p, 0, 200);
    t->stall_ns = 4 * ms;
    t->think_ns = 40 * s->delay_max_ns;
    t->sweep_chance = (uint32_t)PICK(p, 0, 0, 50);
    t->vanish_chance = (uint32_t)PICK(p, 0, 30);
    t->blackout_chance = 400;
    t->cut_chance = 0;
}

/* DUR-4, DUR-23: at nearly every cut, writes are unflushed while others read their keys. */
void aim_held_answers(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    cuts_in_a_quiet_cluster(s, p);
    s->nodes_n = s->hosts_n = 3;
    s->groups_n = 0;
    s->two_shards = s->scattered = false;
    s->flush_ns = s->partition = 0;
    s->flush_takes_ns = PICK(p, 30 * ms, 100 * ms);
    s->hedge_ns = PICK(p, 1 * ms, 5 * ms);
    s->looks = true;
    s->keys_n = (uint32_t)PICK(p, 2, 4, 8);
    s->clients_n = 8;
    s->get_chance = (uint32_t)PICK(p, 600, 850, 930);
    s->rmw_chance = (uint32_t)PICK(p, 0, 300);
    s->delete_chance = (uint32_t)PICK(p, 0, 300);
    s->collect_ns = PICK(p, 0, 20 * ms);
    s->think_ns = 10 * ms;
    s->ops_n *= 2;
    memset(s->flavours, 0, sizeof(s->flavours));
}

void aim_timers(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    cuts_in_a_quiet_cluster(s, p);
    s->flush_ns = PICK(p, 0, 30 * ms);
    s->nodes_n = s->hosts_n = 3;
    s->keys_n = (uint32_t)PICK(p, 4, KEYS_MAX);
    s->clients_n = 2;
    s->ops_n = (s->ops_n + 1) / 2;
    s->get_chance = 600;
    s->ttl_ms_max = (uint32_t)PICK(p, 300, 3000);
    s->think_ns = PICK(p, 10 * ms, 40 * ms);
    s->jump = (uint32_t)PICK(p, 0, 1);
    s->stop = (uint32_t)PICK(p, 0, 1);
    s->true_clocks_n = (uint8_t)PICK(p, 0, 2, 2);
}

/* Intents stand long on keys with a time to live, while members copy them and return from disks. */
void aim_journals(struct swarm *s, struct prng *p, enum level level)
{
    aim_tears(s, p, level);
    s->flush_ns = 0;
    s->nodes_n = s->hosts_n = 3;
    s->restart = 6;
    s->fault_ns = 200 * ms;
    s->ttl_ms_max = 3000;
    s->true_clocks_n = s->hosts_n;
    s->txn.covers_intents = s->txn.clears_records = false;
    s->txn.plain_chance = s->txn.replace_chance = 300;
    s->txn.vanish_chance = 30;
}

/* DUR-30: single members restart from their disks, some of which are old. */
void aim_restarts(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const worlds[] = {"power", "power", "timers", "journals", "splits"};
    const char *world = worlds[prng_below(p, countof(worlds))];

    aim_find(world)->draw(s, p, level);
    if (strcmp(world, "power") == 0) {
        aims_short_lives(s, p);
        s->keys_n = KEYS_MAX;
        s->delete_chance = s->get_chance = 500;
        s->rmw_chance = 200;
        s->clients_n = 2;
        s->think_ns = 50 * ms;
        s->fault_ns = 200 * ms;
        s->loss = s->partition = s->pause = s->reset = s->change =
            0; /* so that keys are collected */
    }
    s->durable = s->dynamic = s->restarts_alone = true;
    s->restart = 6;
    s->away = 0; /* With this fault no write may end unknown, which a power cut causes. */
}
