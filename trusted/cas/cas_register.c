// SPDX-License-Identifier: Apache-2.0
/*
 * The configuration register in the state: changes go in, and signed
 * configurations come out. What may follow what is decided in
 * trusted/membership and nowhere else. MEM-1 to MEM-12, CAS-50 to CAS-54
 */
#include "trusted/cas/cas_internal.h"

#include "trusted/membership/growth.h"
#include "trusted/membership/keeping.h"

#include <stdlib.h>

enum { STEPS_MAX = 4 * CLUSTER_MAX };

static bool is_member(const struct cluster *c, uint32_t incarnation)
{
    return keeping_place(c, incarnation) >= 0;
}

/* Claims of incarnations that are over: their rows go, and then they themselves. */
static void put_claims(const struct cas *c, const struct cluster *latest, struct cas_batch *b)
{
    for (uint32_t i = 0; i < c->claims_n; i++) {
        if (!is_member(latest, c->claim[i].incarnation)) {
            cas_remove_claim(b, c->claim[i].incarnation);
        }
    }
}

static void drop_claims(struct cas *c)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < c->claims_n; i++) {
        if (is_member(&c->cluster, c->claim[i].incarnation)) {
            c->claim[n++] = c->claim[i];
        }
    }
    c->claims_n = n;
}

static void put_next(struct cas_turn *t, const struct config_register *next, const char *yaml,
                     const char *signature, struct cas_batch *b)
{
    const struct cluster *latest = register_latest(next);
    struct explain why = {0};

    cas_put_register(b, next);
    if (yaml == NULL) {
        return;
    }
    register_explain(next, &why);
    cas_put_epoch(b, yaml, signature);
    put_claims(t->c, latest, b);
    cas_batch_audit(b, t->r->now_s, "epoch", "register", "epoch %llu: %u members, %d vote; %.200s",
                    (unsigned long long)latest->epoch, latest->members_n,
                    __builtin_popcount(cluster_voters(latest)), why.text);
}

/* GROW-18: each configuration makes all members connect anew, while clients wait. */
static bool gathers_steps(const struct cas *c, const struct config_register *next)
{
    return c->clock.steady_s < c->gathers_until_s && register_is_rebalancing(next);
}

bool cas_register_commit(struct cas_turn *t, struct config_register *next, struct cas_batch *b)
{
    enum { GATHER_S = 3 };
    struct cas *c = t->c;
    const bool waits = b->n == 0 && gathers_steps(c, next); /* An order comes with rows. */
    const struct cas_disks disks = c->disks;
    char *yaml = NULL, *signature = NULL;
    struct explain why = {0};

    cas_disks_return(t, next, b);
    for (int i = 0;
         !waits && i < STEPS_MAX && cas_disks_may_advance(c, next) && keeping_advance(next, true);
         i++) {
    }
    cas_level_raise(t, next, b);
    cas_disks_put(c, next, b);
    if (next->version == c->reg.version && b->n == 0) {
        return true;
    }
    if (register_latest(next)->epoch != c->cluster.epoch &&
        cas_sign_cluster(&c->ca, register_latest(next), &yaml, &signature, &why) != OK) {
        b->failed = true;
    }
    put_next(t, next, yaml, signature, b);
    if (!cas_commit(t, b)) {
        c->disks = disks;
        free(yaml);
        free(signature);
        return false;
    }
    c->reg = *next;
    c->cluster = *register_latest(next);
    if (yaml != NULL) {
        free(c->cluster_text);
        free(c->cluster_signature);
        c->cluster_text = yaml;
        c->cluster_signature = signature;
        c->gathers_until_s = c->clock.steady_s + GATHER_S;
        drop_claims(c);
    }
    return true;
}

struct cas_change cas_change_start(const struct cas *c)
{
    return (struct cas_change){.reg = c->reg, .fleet = c->fleet};
}

static bool is_absent(const struct config_register *r, uint32_t node)
{
    return register_wish_find(r, node) == NULL && cas_find_member(&r->current, node) == NULL &&
           cas_find_member(register_latest(r), node) == NULL;
}

bool cas_change_set_machine(struct cas_change *next, const struct cas_machine *m)
{
    const struct cas_machine *oldest = NULL;

    if (cas_fleet_set(&next->fleet, m)) {
        return true;
    }
    for (uint32_t i = 0; i < next->fleet.machines_n; i++) {
        const struct cas_machine *other = &next->fleet.machine[i];

        if (is_absent(&next->reg, other->place.node) &&
            (oldest == NULL || other->enrolled_s < oldest->enrolled_s)) {
            oldest = other;
        }
    }
    return oldest != NULL && cas_fleet_forget(&next->fleet, oldest->place.node) &&
           cas_fleet_set(&next->fleet, m);
}

bool cas_change_commit(struct cas_turn *t, struct cas_change *next, struct cas_batch *b)
{
    cas_fleet_put(b, &next->fleet);
    if (!cas_register_commit(t, &next->reg, b)) {
        return false;
    }
    t->c->fleet = next->fleet;
    return true;
}
