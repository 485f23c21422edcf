// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/orders/cas_cost.h"

#include "common/arithmetic.h"
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"
#include "trusted/membership/capacity.h"

struct cost {
    struct capacity_report reports[CLUSTER_MAX];
    struct capacity_estimate estimate;
    uint64_t as_of_s; /* by clock.steady_s: the reports cover all writes before this */
};

static void estimate(struct cas *c, const struct config_register *next, struct cost *ret)
{
    const uint32_t live = cas_reach(c).live;

    memset(ret->reports, 0, sizeof(ret->reports));
    ret->as_of_s = c->clock.steady_s;
    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        if ((live >> i & 1) != 0) {
            const uint64_t heard_s = cas_troubles_capacity(c, i, &ret->reports[i]);

            /* A node measures as often as it reports, so its figures are up to one poll old. */
            ret->as_of_s = lesser(ret->as_of_s, heard_s - lesser(heard_s, cas_poll_s(c)));
        }
    }
    capacity_estimate(&c->reg, next, ret->reports, &ret->estimate);
}

static enum err check_space(const struct cas *c, const struct capacity_estimate *e,
                            struct explain *why)
{
    const bool is_cache = c->cluster.eviction.mode != EVICTION_NONE;
    uint32_t worst = 0;

    for (const struct capacity_node *n = e->node; n < e->node + e->nodes_n; n++) {
        const uint32_t memory = capacity_percent(n->pinned_host, n->limit.host);
        const uint32_t disk = capacity_percent(n->used.disk, n->limit.disk);

        if (n->lacks_memory && memory > worst) {
            worst = memory;
            explain(
                why,
                "the data does not fit on %u nodes: node %u would use %u %% of its memory%s, and "
                "writes would fail; first add a node, delete keys, or raise the memory to at "
                "least %llu MiB with 'avocado grow --host-memory'",
                e->nodes_n, n->node, memory, is_cache ? " for keys that cannot be evicted" : "",
                (unsigned long long)(n->limit.host >> 20) * (memory + 1) / 80 + 1);
        }
        if (n->lacks_disk && disk > worst) {
            worst = disk;
            explain(why,
                    "the data does not fit on %u nodes: node %u would use %u %% of the disk space "
                    "that it has, and writes would fail; first add a node, delete keys, or enlarge "
                    "the disks",
                    e->nodes_n, n->node, disk);
        }
    }
    return worst == 0 ? OK : ERR_POLICY;
}

/* Members that have not been heard for a while, as places of the current configuration. */
static uint32_t silent_places(struct cas *c)
{
    const uint32_t live = cas_reach(c).live;
    uint32_t silent = 0;

    for (uint32_t i = 0; i < c->reg.current.members_n; i++) {
        const struct cluster_member *m =
            cas_find_member(&c->cluster, c->reg.current.members[i].node);
        const uint32_t place = m == NULL ? 0 : (uint32_t)(m - c->cluster.members);
        const struct cas_claim *claim = m == NULL ? NULL : cas_find_claim(c, m->incarnation);

        if (m != NULL && (live >> place & 1) == 0 && !cas_troubles_is_starting(c, place) &&
            (claim == NULL || cas_is_quiet(c, claim))) {
            silent |= UINT32_C(1) << i;
        }
    }
    return silent;
}

/* The placement does not know who is silent, and a mistyped number removes a healthy node. */
static enum err check_silent(struct cas *c, const struct config_register *next, struct explain *why)
{
    const struct cluster *now = &c->reg.current;
    const uint32_t silent = silent_places(c);
    uint32_t staying = 0, leaving = 0;

    for (uint32_t i = 0; i < now->members_n; i++) {
        if (register_wish_find(next, now->members[i].node) != NULL) {
            staying |= UINT32_C(1) << i;
        } else if (register_wish_find(&c->reg, now->members[i].node) != NULL) {
            leaving |= UINT32_C(1) << i;
        }
    }
    if ((silent & staying) == 0) {
        return OK;
    }
    if (register_slots_outvoted(next, silent) > register_slots_outvoted(&c->reg, silent)) {
        explain(why,
                "node %u does not answer, and some keys would have no quorum without it; first "
                "bring it back, or remove it",
                now->members[__builtin_ctz(silent & staying)].node);
        return ERR_POLICY;
    }
    if ((leaving & ~silent) != 0 && next->wishes_n < c->reg.wishes_n &&
        next->wishes_n - (uint32_t)__builtin_popcount(silent & staying) <
            next->replication_factor) {
        explain(why,
                "node %u does not answer, so without node %u fewer than %u working nodes would be "
                "left; first bring it back, or remove it instead",
                now->members[__builtin_ctz(silent & staying)].node,
                now->members[__builtin_ctz(leaving & ~silent)].node, next->replication_factor);
        return ERR_POLICY;
    }
    return OK;
}

static bool lacks_reports(const struct capacity_estimate *e)
{
    return e->adds_load && e->groups_unknown != 0;
}

enum err cas_cost_check(struct cas *c, const struct config_register *next, struct explain *why)
{
    struct cost cost;

    if (cas_vacancies(c) > 0) {
        return OK;
    }
    estimate(c, next, &cost);
    TRY(check_space(c, &cost.estimate, why));
    TRY(check_silent(c, next, why));
    if (lacks_reports(&cost.estimate)) {
        explain(why, "no node reports the size of some keys, so it is unknown whether they would "
                     "fit; try again when the cluster serves");
        return ERR_POLICY;
    }
    return OK;
}

static json_t *node_json(const struct cas *c, const struct cost *cost,
                         const struct capacity_node *n, uint64_t host_memory)
{
    const struct cluster_member *m = cas_find_member(&c->cluster, n->node);
    const struct capacity_report *now = m == NULL ? NULL : &cost->reports[m - c->cluster.members];
    json_t *o = json_object();

    field_set_unsigned(o, "node", n->node);
    field_set_unsigned(o, "host_after", n->used.host);
    field_set_unsigned(o, "host_pinned", n->pinned_host);
    field_set_unsigned(o, "host_limit", greater(n->limit.host, host_memory));
    field_set_unsigned(o, "copied_bytes", n->copied_bytes);
    if (now != NULL && now->limit.host != 0) {
        field_set_unsigned(o, "host_used", now->all.used.host);
    }
    if (now != NULL && n->limit.disk != 0) {
        field_set_unsigned(o, "disk_used", now->all.used.disk);
        field_set_unsigned(o, "disk_after", n->used.disk);
        field_set_unsigned(o, "disk_limit", n->limit.disk);
    }
    return o;
}

json_t *cas_cost_json(struct cas *c, const struct config_register *next, uint64_t host_memory)
{
    json_t *o = json_object(), *nodes = json_array();
    struct cost cost;
    const struct capacity_estimate *e = &cost.estimate;
    bool evicts = false;

    estimate(c, next, &cost);
    for (uint32_t i = 0; cas_vacancies(c) == 0 && i < e->nodes_n; i++) {
        (void)json_array_append_new(nodes, node_json(c, &cost, &e->node[i], host_memory));
        evicts |= c->cluster.eviction.mode != EVICTION_NONE && e->adds_load &&
                  e->node[i].used.host > greater(e->node[i].limit.host, host_memory);
    }
    (void)json_object_update_new(o,
                                 json_pack("{s:o,s:b,s:b,s:b}", "nodes", nodes, "evicts", evicts,
                                           "adds_load", e->adds_load, "waits", lacks_reports(e)));
    field_set_unsigned(o, "copied_bytes", e->copied_bytes);
    field_set_unsigned(o, "replication_factor", next->replication_factor);
    field_set_unsigned(o, "now_s", c->clock.steady_s);
    field_set_unsigned(o, "as_of_s", cost.as_of_s);
    return o;
}
