// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/evictions.h"

#include "sim/faults/aims_internal.h"
#include "sim/faults/plants.h"
#include "sim/pick.h"
#include "sim/reach/points.h"
#include "sim/replicas.h"

static const uint64_t ms = UINT64_C(1000000);
static const uint64_t SILENCE_MAX_NS = UINT64_C(1500000000);

bool evictions_is_silent(const struct run *r, uint8_t host)
{
    return !r->healed && r->world.now_ns < replicas_of(r)->evictions.silent_until_ns[host];
}

static uint32_t live_places(const struct run *r, const struct cluster *k)
{
    const struct replicas *c = replicas_of(r);
    uint32_t live = 0;

    for (uint32_t i = 0; i < k->members_n; i++) {
        uint8_t p = process_find(c, k->members[i].incarnation);

        if (p != NOBODY && !c->ends[p].given_up && !evictions_is_silent(r, c->ends[p].host)) {
            live |= UINT32_C(1) << i;
        }
    }
    return live;
}

static bool decide(const struct run *r, struct config_register *k, uint32_t place)
{
    const struct cluster_member m = k->current.members[place];
    struct explain why;

    if (r->plants != SIM_PLANT_EVICTS_ANYBODY) {
        const uint32_t live = live_places(r, &k->current);

        /* MEM-36: in a third of the runs, the keeper believes that tombstones pile up. */
        return register_evict(k, place, live) ||
               (r->seed % 3 == 0 && register_evict_unreplaced(k, place, live));
    }
    if (register_wish_remove(k, m.node, &why) != OK) {
        return false;
    }
    register_on_lost(k, m.incarnation);
    return true;
}

/* The keeper's clock is its host's, so any silence at all may seem long enough. */
static void evict(struct run *r, uint8_t host)
{
    struct replicas *c = replicas_of(r);
    uint8_t p = c->runs[host];
    int place = p == NOBODY ? -1 : keeping_place(&c->keeper.reg.current, c->ends[p].incarnation);

    if (place >= 0 && members_has_room_for_ghost(c, p) &&
        decide(r, &c->keeper.reg, (uint32_t)place)) {
        trace_event(&r->trace, r->world.now_ns, "evict", p, host, 0);
        reach_mark("evicted member");
        c->ends[p].given_up = c->ends[p].is_ghost = true;
        c->runs[host] = NOBODY;
        c->evictions.is_absent[host] = true;
    }
}

static void take_back(struct replicas *c, uint8_t host)
{
    const struct register_wish w = registrar_wish(host);
    struct explain why;

    c->evictions.is_absent[host] = register_wish_find(&c->keeper.reg, w.node) == NULL &&
                                   register_wish_add(&c->keeper.reg, &w, &why) != OK;
}

void evictions_turn(struct run *r)
{
    struct replicas *c = replicas_of(r);

    for (uint8_t host = 0; r->swarm.evicts && host < c->hosts_n; host++) {
        if (evictions_is_silent(r, host)) {
            if (prng_chance(&r->faults, 1, 4)) {
                evict(r, host);
            }
        } else if (c->evictions.is_absent[host]) {
            take_back(c, host);
        } else if (prng_chance(&r->faults, 1, 32)) {
            c->evictions.silent_until_ns[host] =
                r->world.now_ns + prng_below(&r->faults, SILENCE_MAX_NS);
        }
    }
}

void aim_evictions(struct swarm *s, struct prng *p, enum level level)
{
    (void)level;
    aims_crowd(s, p);
    s->evicts = s->dynamic = s->scattered = true;
    s->nodes_n = s->hosts_n = (uint8_t)PICK(p, 4, 5, 5);
    s->groups_n = (uint8_t)PICK(p, 1, 1, 2);
    s->keys_n = 2;
    s->rmw_chance = (uint32_t)PICK(p, 0, 500);
    s->restart = (uint32_t)PICK(p, 0, 0, 1);
    s->keeper = (uint32_t)PICK(p, 0, 0, 1);
    s->think_ns = PICK(p, 80 * ms, 300 * ms);
    s->fault_ns = PICK(p, 100 * ms, 500 * ms);
}
