// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/orders/cas_loss.h"

#include "common/slots.h"
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"
#include "trusted/membership/keeping.h"

uint32_t cas_loss_groups(struct cas *c)
{
    return ledger_groups_lost(&c->disks.ledger, &c->reg);
}

enum register_health cas_loss_health(struct cas *c)
{
    const enum register_health health = register_health(&c->reg);

    if (health == REGISTER_HEALTH_MAJORITY_LOST && cas_loss_groups(c) == 0) {
        return REGISTER_HEALTH_CHANGING;
    }
    return health;
}

void cas_loss_explain(struct cas *c, struct explain *ret)
{
    if (cas_loss_health(c) == register_health(&c->reg)) {
        register_explain(&c->reg, ret);
    } else {
        explain(ret, "the cluster waits for more nodes to return from their disks");
    }
}

/* The nodes whose disks an accepted loss would give up, as places of the current configuration. */
static uint32_t places_at_stake(struct cas *c)
{
    uint32_t joined = 0;

    for (uint32_t i = 0; i < c->reg.current.members_n; i++) {
        joined |= (uint32_t)(cas_find_claim(c, c->reg.current.members[i].incarnation) != NULL) << i;
    }
    return ledger_disks_needed(&c->disks.ledger, &c->reg, joined);
}

static enum err check_machine(struct cas *c, uint32_t node, struct explain *why)
{
    switch (cas_troubles_machine(c, node)) {
    case CAS_MACHINE_HEARD:
        explain(why,
                "node %u is returning from its disk: its machine was heard a moment ago. Wait for "
                "it, or read its log if it does not start",
                node);
        return ERR_POLICY;
    case CAS_MACHINE_SILENT:
        explain(why,
                "node %u may still return from its disk; start its machine. If that disk is gone "
                "for good, say so first with 'avocado member lost %u'",
                node, node);
        return ERR_POLICY;
    case CAS_MACHINE_GONE:
        break;
    }
    return OK;
}

enum err cas_loss_check_node(struct cas *c, uint32_t node, struct explain *why)
{
    const struct cluster_member *m = cas_find_member(&c->reg.current, node);

    if (m == NULL || (places_at_stake(c) >> (m - c->reg.current.members) & 1) == 0) {
        return OK;
    }
    return check_machine(c, node, why);
}

/* Returns the first such node, or 0. */
static uint32_t node_at_stake(struct cas *c, enum cas_machine_state state)
{
    const uint32_t places = places_at_stake(c);

    for (uint32_t i = 0; i < c->reg.current.members_n; i++) {
        const uint32_t node = c->reg.current.members[i].node;

        if ((places >> i & 1) != 0 && cas_troubles_machine(c, node) == state) {
            return node;
        }
    }
    return 0;
}

enum err cas_loss_check(struct cas *c, struct explain *why)
{
    uint32_t node = node_at_stake(c, CAS_MACHINE_HEARD);

    if (node == 0) {
        node = node_at_stake(c, CAS_MACHINE_SILENT);
    }
    return node == 0 ? OK : check_machine(c, node, why);
}

enum err cas_loss_check_reached(struct cas *c, const struct cluster_member *m, struct explain *why)
{
    const uint32_t live = cas_reach(c).live;
    struct config_register then;

    then = c->reg;
    register_on_lost(&then, m->incarnation);
    if (cas_find_claim(c, m->incarnation) == NULL ||
        register_moves(&then).lost == register_moves(&c->reg).lost) {
        return OK; /* It comes back as a new member, and copies from the others. */
    }
    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cas_claim *other = cas_find_claim(c, c->cluster.members[i].incarnation);
        const struct cluster *known = other != NULL && other->installed == c->reg.current.epoch
                                          ? &c->reg.current
                                          : &c->cluster;
        const int place = keeping_place(known, m->incarnation);

        if ((live >> i & 1) != 0 && other != NULL && other->installed == known->epoch &&
            other->reports_misses && place >= 0 && (other->misses >> place & 1) == 0) {
            explain(why,
                    "node %u still reaches node %u, and some keys would lose their majority "
                    "without it; repair its way to the CAS, or turn its machine off first",
                    c->cluster.members[i].node, m->node);
            return ERR_POLICY;
        }
    }
    return OK;
}

json_t *cas_loss_json(struct cas *c, const struct config_register *next)
{
    const struct cluster *now = &c->reg.current;
    json_t *kept = json_array(), *given_up = json_array();
    uint32_t left = 0, emptied = 0, stale = 0;

    for (uint32_t i = 0; i < now->members_n; i++) {
        const struct cluster_member *m =
            cas_find_member(register_latest(next), now->members[i].node);
        const bool is_left = m != NULL && m->incarnation == now->members[i].incarnation &&
                             !register_is_lost(next, m->incarnation);

        left |= (uint32_t)is_left << i;
        if ((cluster_voters(now) >> i & 1) != 0) {
            (void)json_array_append_new(is_left ? kept : given_up,
                                        json_integer(now->members[i].node));
        }
    }
    for (uint32_t g = 0; g < now->groups_n; g++) {
        const uint32_t slots = slot_first(g + 1, now->groups_n) - slot_first(g, now->groups_n);
        const int voters = __builtin_popcount(now->groups[g].voters);
        const int survivors = __builtin_popcount(now->groups[g].voters & left);

        emptied += survivors == 0 ? slots : 0;
        stale += survivors != 0 && survivors <= voters / 2 ? slots : 0;
    }
    return json_pack("{s:o,s:o,s:i,s:i,s:b}", "kept", kept, "given_up", given_up, "slots_emptied",
                     (int)emptied, "slots_stale", (int)stale, "waits",
                     node_at_stake(c, CAS_MACHINE_HEARD) != 0);
}
