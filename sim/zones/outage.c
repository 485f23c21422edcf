// SPDX-License-Identifier: Apache-2.0
#include "sim/zones/outage.h"

#include "sim/faults/aims_internal.h"
#include "sim/faults/plants.h"
#include "sim/pick.h"
#include "sim/reach/points.h"
#include "sim/replicas.h"

static const uint64_t ms = UINT64_C(1000000);

enum { ZONES_N = 3, OUTAGES_MAX = 8 };

void aim_outages(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    s->outages = s->dynamic = s->scattered = true;
    s->hosts_n = NODES_MAX;
    s->nodes_n = (uint8_t)PICK(p, 3, 4, 5, 6);
    s->groups_n = (uint8_t)PICK(p, 1, 2, 4);
    s->keys_n = 4;
    s->rmw_chance = (uint32_t)PICK(p, 0, 500);
    s->change = (uint32_t)PICK(p, 0, 1, 2);
    s->restart = (uint32_t)PICK(p, 0, 0, 1);
    s->keeper = (uint32_t)PICK(p, 0, 0, 1);
    s->evicts = prng_chance(p, 1, 4);
    s->think_ns = PICK(p, 80 * ms, 300 * ms);
    s->fault_ns = PICK(p, 500 * ms, 1500 * ms);
    zones_init(&s->zones, ZONES_N, PICK(p, 0, 1 * ms, 2 * ms));
    for (uint8_t i = NODES_MAX - 1; i > 0; i--) { /* Hosts join in any order of zones. */
        uint8_t k = (uint8_t)prng_below(p, i + 1U), zone = s->zones.of_host[i];

        s->zones.of_host[i] = s->zones.of_host[k];
        s->zones.of_host[k] = zone;
    }
}

/* Again in every turn, since a keeper may have died before it stored them. */
static void name_zones(const struct run *r, struct config_register *k)
{
    for (uint8_t host = 0; r->plants != SIM_PLANT_ZONES_IGNORED && host < NODES_MAX; host++) {
        const char name[] = {(char)('a' + r->swarm.zones.of_host[host]), '\0'};

        register_set_zone(k, registrar_node(host), name);
    }
    register_plan(k);
}

/* Whether every member runs, and the zones can hold each group with a minority in each. */
static bool should_survive(const struct run *r, const struct config_register *k)
{
    const struct replicas *c = replicas_of(r);
    uint32_t nodes[ZONES_N] = {0}, usable = 0;

    for (uint32_t i = 0; i < k->current.members_n; i++) {
        uint8_t p = process_find(c, k->current.members[i].incarnation);

        if (p == NOBODY || c->ends[p].given_up || c->ends[p].is_leaving ||
            !members_has_room_for_ghost(c, p)) {
            return false;
        }
        usable += nodes[r->swarm.zones.of_host[c->ends[p].host]]++ < k->replication_factor / 2;
    }
    return usable >= k->replication_factor && register_health(k) == REGISTER_HEALTH_WHOLE;
}

static void lose_zone(struct run *r, uint8_t zone)
{
    struct replicas *c = replicas_of(r);
    uint64_t back_ns = r->world.now_ns + prng_below(&r->faults, 1500 * ms);

    trace_event(&r->trace, r->world.now_ns, "outage", zone, back_ns, 0);
    reach_mark("lost zone");
    c->outage.n++;
    for (uint8_t host = 0; host < c->hosts_n; host++) {
        if (r->swarm.zones.of_host[host] == zone && c->runs[host] != NOBODY) {
            members_end(r, c->runs[host], false);
            c->host_down_until_ns[host] = back_ns;
        }
    }
}

void outage_turn(struct run *r)
{
    struct replicas *c = replicas_of(r);

    if (!r->swarm.outages || (!c->outage.is_named && prng_chance(&r->faults, 3, 4))) {
        return;
    }
    c->outage.is_named = true;
    name_zones(r, &c->keeper.reg);
    if (!r->healed && c->outage.n < OUTAGES_MAX && should_survive(r, &c->keeper.reg) &&
        prng_chance(&r->faults, 1, 4)) {
        lose_zone(r, (uint8_t)prng_below(&r->faults, ZONES_N));
    }
}
