// SPDX-License-Identifier: Apache-2.0
/* The aims about memory that is full, paged, or refused. */
#include "sim/faults/aims_internal.h"
#include "sim/gateway/dead_pages.h"
#include "sim/gateway/overload.h"
#include "sim/gateway/recording.h"
#include "sim/pick.h"

#include <stdcountof.h>

static const uint64_t ms = UINT64_C(1000000);

void aim_answers(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    aims_only_registers(s);
    s->ops_n = (s->ops_n + 1) / 2; /* Each of them takes many datagrams. */
    s->one_client = true;
    s->clients_n = 8;
    s->keys_n = (uint32_t)PICK(p, 1, 2);
    s->batch_chance = (uint32_t)PICK(p, 0, 200);
    s->datagram_bytes = DATAGRAM_MAX;
    s->value_max = 36000;
    s->value_limit = 2 * s->value_max; /* A compare-and-set carries two values. */
    s->answers_kept = 1;
    s->duplicate = 0;
    s->fault_ns = 50 * ms;
}

void aim_full(struct swarm *s, struct prng *p, enum level level)
{
    aims_crowd(s, p);
    aims_only_registers(s);
    s->keys_n = (uint32_t)PICK(p, 2, 4);
    s->rmw_chance = (uint32_t)PICK(p, 0, 500);
    s->batch_chance = (uint32_t)PICK(p, 0, 200);
    s->datagram_bytes = DATAGRAM_MAX;
    s->think_ns = PICK(p, 4 * ms, 16 * ms);
    s->fault_ns = PICK(p, 10 * ms, 30 * ms);
    s->squeeze = (uint32_t)PICK(p, 4, 16);
    s->tight = s->ballast = prng_chance(p, 1, 2);
    s->value_max = s->ballast ? 24 : (uint32_t)PICK(p, 40, 3000);
    if (prng_chance(p, 1, 3)) {
        aims_short_lives(s, p);
    }
    if (level == LEVEL_PROTOCOL) {
        return;
    }
    s->dynamic = true;
    if (!s->ballast && prng_chance(p, 1, 2)) {
        /* A host destroys values while they are copied. That is the one loss that three survive. */
        s->tamper = 16;
        s->erases = true;
        s->tampered_n = 1;
    } else {
        s->restart = 4;
    }
    s->change = s->tamper != 0 ? 4 : (uint32_t)PICK(p, 0, 1);
    s->hosts_n = 4;
}

void aim_paged(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    s->keys_n = (uint32_t)PICK(p, 2, 4);
    s->rmw_chance = (uint32_t)PICK(p, 0, 500);
    s->delete_chance = 400;
    s->batch_chance = 0;
    s->ops_n = (s->ops_n + 3) / 4;
    s->datagram_bytes = DATAGRAM_MAX;
    s->loss = (uint32_t)PICK(p, 0, 20);
    s->think_ns = PICK(p, 16 * ms, 64 * ms);
    s->fault_ns = PICK(p, 30 * ms, 100 * ms);
    s->collect_ns = PICK(p, 0, 20 * ms);
    s->tight = s->paged = s->dynamic = true;
    s->restart = (uint32_t)PICK(p, 0, 2);
    s->change = 4;
    s->hosts_n = 5;
    s->heap_bytes = (size_t)4 << 20;
    s->arena_bytes = (size_t)4 << 20;
}

void aim_dead_pages(struct swarm *s, struct prng *p, enum level level)
{
    (void)p;
    (void)level;
    s->play = dead_pages_play;
}

void aim_overload(struct swarm *s, struct prng *p, enum level level)
{
    (void)p;
    (void)level;
    s->play = overload_play;
}

void aim_access_log(struct swarm *s, struct prng *p, enum level level)
{
    (void)p;
    (void)level;
    s->play = recording_play;
}

void aim_allocations(struct swarm *s, struct prng *p, enum level level)
{
    static const char *const worlds[] = {"votes",   "collection", "answers", "expiry", "power",
                                         "repeats", "convoys",    "txns",    "rights", "snapshots",
                                         "paged",   "upgrades",   "ballots", "offers"};

    aim_find(worlds[prng_below(p, countof(worlds))])->draw(s, p, level);
    if (!s->paged && s->txn.clients_n == 0 && s->value_max <= 40 && prng_chance(p, 1, 2)) {
        s->batch_chance = s->ttl_ms_max == 0 ? 200 : s->batch_chance;
        s->value_max = 3000;
    }
    s->late_ms = 0;
    s->failing_site = 1 + (uint32_t)prng_below(p, 56);
}
