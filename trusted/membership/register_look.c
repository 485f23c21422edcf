// SPDX-License-Identifier: Apache-2.0
/* Where the cluster stands, for a person. */
#include "common/slots.h"
#include "trusted/config/explain.h"
#include "trusted/membership/register_internal.h"

#include <stdio.h>

/* Learners that are on their way to a vote, or, with one group, to standing by. */
static uint32_t joining(const struct config_register *r, const struct cluster *c, uint32_t group)
{
    const struct cluster_group *g = &c->groups[group];

    if (g->learners == 0) { /* The CAS asks this for each member and group in each answer. */
        return 0;
    }
    return g->learners &
           (c->groups_n == 1 ? ~register_carry(r->groups[group].copied, &r->current, c)
                             : register_target(r, c, group));
}

struct register_moves register_moves(const struct config_register *r)
{
    struct register_moves m = {0};

    for (uint32_t g = 0; g < r->current.groups_n; g++) {
        const struct cluster_group *c = &register_latest(r)->groups[g];

        m.groups +=
            (r->current.groups_n == 1 ? joining(r, register_latest(r), g) : c->learners) != 0 ||
            c->voters != register_target(r, register_latest(r), g) || !r->groups[g].settled;
        m.copying +=
            register_count(r->current.groups[g].learners & ~r->groups[g].copied & ~r->lost);
        m.lost += register_majority_lost(r, g);
    }
    return m;
}

enum register_health register_health(const struct config_register *r)
{
    struct config_register probe = *r;
    struct register_moves m;

    if (r->phase == REGISTER_EMPTY) {
        return REGISTER_HEALTH_NONE;
    }
    m = register_moves(r);
    if (m.lost > 0) {
        return REGISTER_HEALTH_MAJORITY_LOST;
    }
    return r->phase == REGISTER_ACTIVE && r->lost == 0 && r->current.returning.heirs == 0 &&
                   m.groups == 0 && !cluster_is_split_due(&r->current) && !register_advance(&probe)
               ? REGISTER_HEALTH_WHOLE
               : REGISTER_HEALTH_CHANGING;
}

/* Whether each of its groups keeps a majority without it, and a sound one to copy from. */
static bool others_suffice(const struct config_register *r, uint32_t place, uint32_t sound)
{
    for (uint32_t g = 0; g < r->current.groups_n; g++) {
        uint32_t voters = r->current.groups[g].voters;
        uint32_t rest = voters & ~register_bit(place);

        if (((voters | r->current.groups[g].learners) & register_bit(place)) == 0) {
            continue;
        }
        if (register_count(rest) < register_majority(voters) ||
            register_count(rest & sound) < register_majority(rest)) {
            return false;
        }
    }
    return true;
}

bool register_can_spare(const struct config_register *r, uint32_t place, uint32_t sound)
{
    return register_health(r) == REGISTER_HEALTH_WHOLE && place < r->current.members_n &&
           others_suffice(r, place, sound);
}

/* With a single replica of each key, it might get the only vote before its supervisor ends it. */
bool register_can_spare_learner(const struct config_register *r, uint32_t place, uint32_t sound)
{
    const struct cluster *c = &r->current;
    bool is_joining = false;

    if (register_health(r) != REGISTER_HEALTH_CHANGING || r->phase != REGISTER_ACTIVE ||
        c->returning.heirs != 0 || r->replication_factor < 3 || place >= c->members_n) {
        return false;
    }
    for (uint32_t g = 0; g < c->groups_n; g++) {
        const uint32_t voters = c->groups[g].voters;

        if ((voters & register_bit(place)) != 0 &&
            (voters != register_target(r, c, g) || !r->groups[g].settled ||
             (voters & r->lost) != 0)) {
            return false;
        }
        is_joining |= (joining(r, c, g) & register_bit(place)) != 0;
    }
    return is_joining && others_suffice(r, place, sound);
}

bool register_survives(const struct config_register *r, const uint32_t *incarnations, uint32_t n)
{
    const struct cluster *c = register_latest(r);
    struct config_register then = *r;
    uint32_t living = 0;

    for (uint32_t i = 0; i < n; i++) {
        for (uint32_t place = 0; place < c->members_n; place++) {
            living += c->members[place].incarnation == incarnations[i] &&
                      !register_is_lost(r, incarnations[i]);
        }
        register_on_lost(&then, incarnations[i]);
    }
    return living <= 1 && register_health(&then) != REGISTER_HEALTH_MAJORITY_LOST;
}

void register_slots(const struct config_register *r, uint32_t place, uint32_t *ret_voting,
                    uint32_t *ret_joining)
{
    const struct cluster *c = register_latest(r);

    *ret_voting = *ret_joining = 0;
    for (uint32_t g = 0; g < c->groups_n; g++) {
        uint32_t n = slot_first(g + 1, c->groups_n) - slot_first(g, c->groups_n);

        *ret_voting += (c->groups[g].voters >> place & 1) * n;
        *ret_joining += joining(r, c, g) >> place & 1 ? n : 0;
    }
}

uint32_t register_slots_unserved(const struct config_register *r, uint32_t places)
{
    const struct cluster *c = register_latest(r);
    uint32_t n = 0;

    for (uint32_t g = 0; g < c->groups_n; g++) {
        if (register_count(c->groups[g].voters & places) < register_majority(c->groups[g].voters)) {
            n += slot_first(g + 1, c->groups_n) - slot_first(g, c->groups_n);
        }
    }
    return n;
}

uint32_t register_slots_outvoted(const struct config_register *r, uint32_t silent)
{
    uint32_t n = 0;

    for (uint32_t g = 0; g < r->current.groups_n; g++) {
        if (register_count(register_target(r, &r->current, g) & silent) >
            r->replication_factor / 2) {
            n += slot_first(g + 1, r->current.groups_n) - slot_first(g, r->current.groups_n);
        }
    }
    return n;
}

/* The worst group of all: who of its voters is alive. */
static void explain_loss(const struct config_register *r, struct explain *ret)
{
    uint32_t least = REGISTER_NOWHERE, worst = 0, voters, alive;
    char where[64] = "";

    for (uint32_t g = 0; g < r->current.groups_n; g++) {
        alive = register_count(r->current.groups[g].voters & ~r->lost);
        if (register_majority_lost(r, g) && alive < least) {
            least = alive;
            worst = g;
        }
    }
    voters = r->current.groups[worst].voters;
    if (r->current.groups_n > 1) {
        (void)snprintf(where, sizeof(where), " in %u of %u groups of slots; in the worst",
                       register_moves(r).lost, r->current.groups_n);
    }
    explain(ret,
            "data at risk: majority lost%s: %u of %u voters of epoch %llu still have their memory, "
            "%u are needed; nothing%s is served. If the others cannot come back, 'avocado member "
            "accept-loss' %s",
            where, least, register_count(voters), (unsigned long long)r->current.epoch,
            register_majority(voters), r->current.groups_n > 1 ? " there" : "",
            least == 0 ? "starts empty" : "goes on with what is left, which may be stale");
}

static void explain_change(const struct config_register *r, struct explain *ret)
{
    const struct cluster *c = register_latest(r);
    uint32_t n = 0, voting, slots;
    char nodes[160] = "";
    size_t at = 0;

    for (uint32_t i = 0; i < c->members_n && at < sizeof(nodes); i++) {
        register_slots(r, i, &voting, &slots);
        if (slots != 0) {
            at += (size_t)snprintf(nodes + at, sizeof(nodes) - at, "%s%u", n++ == 0 ? "" : ", ",
                                   c->members[i].node);
        }
    }
    if (r->phase == REGISTER_PENDING) {
        explain(ret, "the configuration of epoch %llu is being handed out",
                (unsigned long long)c->epoch);
    } else if (n > 0) {
        explain(ret, "waiting for %s %s to start and copy", n == 1 ? "node" : "nodes", nodes);
    } else if (r->lost != 0) {
        explain(ret, "%u of %u members are lost, and have yet to be replaced",
                register_count(r->lost), r->current.members_n);
    } else if (c->split_into != 0) {
        explain(ret,
                "waiting for all voters to finish their commits, before the split into %u groups",
                c->split_into);
    } else if (c->shards_into != 0) {
        explain(ret,
                "waiting for all voters to finish their commits, before the split among %u workers",
                c->shards_into);
    } else {
        explain(ret, "%u of %u groups of slots have yet to move", register_moves(r).groups,
                r->current.groups_n);
    }
}

void register_explain(const struct config_register *r, struct explain *ret)
{
    switch (register_health(r)) {
    case REGISTER_HEALTH_NONE:
        explain(ret, "no cluster was founded");
        break;
    case REGISTER_HEALTH_WHOLE:
        explain(ret, "all %u nodes are here, and %u hold each key", r->current.members_n,
                register_count(r->current.groups[0].voters));
        break;
    case REGISTER_HEALTH_MAJORITY_LOST:
        explain_loss(r, ret);
        break;
    case REGISTER_HEALTH_CHANGING:
        explain_change(r, ret);
        break;
    }
}
