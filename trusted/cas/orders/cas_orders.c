// SPDX-License-Identifier: Apache-2.0
/* POST /v1/member: the owner's orders about members (CAS-52), and estimates of them (MEM-40). */
#include "trusted/cas/cas_internal.h"

#include "common/hex.h"
#include "os/json_field.h"
#include "trusted/cas/orders/cas_cost.h"
#include "trusted/cas/orders/cas_loss.h"
#include "trusted/membership/growth.h"
#include "trusted/membership/keeping.h"
#include "trusted/membership/sizes.h"

#include <stdcountof.h>

struct order {
    struct cas *cas;
    const json_t *body;
    uint32_t node;
    struct cas_fleet *fleet; /* the next one */
    bool changes_fleet;
    bool is_estimate;       /* Nothing may change. */
    bool is_forced;         /* The owner overrides the guards. */
    struct explain refusal; /* by the first guard that objects; empty: none does */
    json_t *loss;           /* what an accepted loss keeps and gives up */
};

/* Where a guard writes its objection. A guard refuses what is possible, but probably a mistake. */
static struct explain *objection(struct order *o)
{
    return o->refusal.text[0] == '\0' ? &o->refusal : NULL;
}

/* A new node; 0: the lowest number that is free. */
static enum err describe(struct config_register *r, struct order *o, uint32_t node,
                         struct register_wish *ret, struct explain *why)
{
    const struct cas_machine *absent = cas_fleet_find(o->fleet, node);

    if (absent != NULL && json_object_get(o->body, "address") == NULL) {
        *ret = absent->place;
    } else if (!cas_place_read(o->body, cluster_first_shards(&r->current), ret)) {
        explain(why, "say where the node is to be: address (a literal), control_port, data_port");
        return ERR_USAGE;
    }
    o->node = ret->node = node == 0 ? cas_free_node(o->cas) : node;
    o->changes_fleet = cas_fleet_forget(o->fleet, o->node); /* an absent machine of that number */
    return cas_zones_take_node(o->cas, r, o->node, o->body, why);
}

static bool is_leaving(const struct order *o, const struct config_register *r, uint32_t node)
{
    return register_wish_find(r, node) == NULL && cas_fleet_find(o->fleet, node) == NULL &&
           cas_find_member(register_latest(r), node) != NULL;
}

static enum err order_cancel(struct config_register *r, struct order *o, struct explain *why)
{
    TRY(register_wish_back(r, o->node, why));
    o->changes_fleet = cas_fleet_restore(o->fleet, o->node);
    o->is_forced = true; /* The node still has its data. */
    return OK;
}

static enum err order_add(struct config_register *r, struct order *o, struct explain *why)
{
    struct register_wish w;

    if (is_leaving(o, r, o->node)) {
        return order_cancel(r, o, why);
    }
    TRY(describe(r, o, o->node, &w, why));
    return register_wish_add(r, &w, why);
}

/* The machine of a node that is removed does not start it again, not even from its disk. */
static void remove_machine(struct order *o, uint32_t node)
{
    (void)cas_loss_check_node(o->cas, node, objection(o));
    o->changes_fleet |= cas_fleet_remove(o->fleet, node);
}

static enum err remove_node(struct config_register *r, struct order *o, uint32_t node,
                            struct explain *why)
{
    if (cas_vacancies(o->cas) > 0 || register_wish_find(r, node) == NULL) {
        const bool was_leaving = cas_vacancies(o->cas) == 0 && is_leaving(o, r, node);

        if (cas_fleet_forget(o->fleet, node)) {
            o->changes_fleet = true;
            return OK;
        }
        if (was_leaving) { /* The command was interrupted, or given twice. */
            return OK;
        }
    }
    TRY(register_wish_remove(r, node, why));
    remove_machine(o, node);
    return OK;
}

/* An estimate may be for further nodes, which will be removed after this one. */
static enum err order_remove(struct config_register *r, struct order *o, struct explain *why)
{
    const json_t *further = o->is_estimate ? json_object_get(o->body, "then") : NULL;

    TRY(remove_node(r, o, o->node, why));
    for (size_t i = 0; i < json_array_size(further) && i < CLUSTER_MAX; i++) {
        TRY(remove_node(r, o, (uint32_t)json_integer_value(json_array_get(further, i)), why));
    }
    return OK;
}

static enum err order_replace(struct config_register *r, struct order *o, struct explain *why)
{
    struct register_wish w;
    uint32_t old = o->node;

    if (is_leaving(o, r, old)) {
        explain(why,
                "node %u is being removed or replaced already; 'avocado member list' shows how far "
                "that is, and 'avocado member cancel %u' stops it",
                old, old);
        return ERR_USAGE;
    }
    TRY(describe(r, o, cas_number(o->body, "by"), &w, why));
    TRY(register_wish_replace(r, old, &w, why));
    remove_machine(o, old);
    return OK;
}

static enum err order_zone(struct config_register *r, struct order *o, struct explain *why)
{
    return cas_zones_preview(o->cas, json_object_get(o->body, "zones"), r, why);
}

static enum err order_factor(struct config_register *r, struct order *o, struct explain *why)
{
    return register_wish_factor(r, o->node, why);
}

static enum err order_split(struct config_register *r, struct order *o, struct explain *why)
{
    o->node = cas_number(o->body, "groups"); /* for the audit log */
    TRY(register_split(r, o->node, field_flag(o->body, "hash_tags"), why));
    return cas_limits_check_split(o->cas, register_latest(r), why);
}

static enum err order_workers(struct config_register *r, struct order *o, struct explain *why)
{
    struct cluster wanted = r->current;

    wanted.shards = o->node = cas_number(o->body, "workers"); /* The audit log shows `node`. */
    TRY(register_split_shards(r, wanted.shards, field_flag(o->body, "hash_tags"), why));
    TRY(sizes_check(&o->cas->cluster, &wanted, why));
    TRY(cas_limits_check_workers(o->cas, wanted.shards, why));
    return cas_limits_check_split(o->cas, register_latest(r), why);
}

/* An estimate of all that `avocado grow` would order, one step after the other. */
static enum err order_grow(struct config_register *r, struct order *o, struct explain *why)
{
    const uint32_t groups_n = cas_number(o->body, "groups");
    const uint32_t workers = cas_number(o->body, "workers");
    struct cluster wanted;

    if (!o->is_estimate) {
        explain(why, "'grow' can only be estimated; limits are set in the policy");
        return ERR_USAGE;
    }
    wanted = o->cas->cluster;
    wanted.host_memory = field_unsigned(o->body, "host_memory");
    wanted.enclave_memory = field_unsigned(o->body, "enclave_memory");
    wanted.value_max = cas_number(o->body, "value_max");
    wanted.groups_n = groups_n;
    if (workers != 0 && workers != wanted.shards) {
        TRY(register_check_shards(&wanted, workers, why));
        TRY(cas_limits_check_workers(o->cas, workers, why));
        wanted.shards = workers;
    }
    wanted.shards_by_key |=
        field_flag(o->body, "hash_tags") && !wanted.uses_hash_tags && r->current.shards > 1;
    TRY(cas_limits_check_growth(o->cas, &wanted, why));
    /* The command waits until the cluster is healthy, and we cannot foresee its groups by then. */
    if (groups_n == r->current.groups_n || ((register_health(r) != REGISTER_HEALTH_WHOLE ||
                                             cluster_sharing_members(&r->current) != 0) &&
                                            cluster_split_fits(r->current.groups_n, groups_n, 1))) {
        return OK;
    }
    return register_split(r, groups_n, field_flag(o->body, "hash_tags"), why);
}

/* Somebody whom the owner trusts with it has seen the process end. */
static enum err order_lost(struct config_register *r, struct order *o, struct explain *why)
{
    uint32_t incarnation = cas_number(o->body, "incarnation");

    if (incarnation == 0 && o->node != 0) { /* a person's word, who may have mistyped the number */
        const struct cluster_member *m = cas_find_member(&o->cas->cluster, o->node);
        const struct cas_claim *claim = m == NULL ? NULL : cas_find_claim(o->cas, m->incarnation);

        if (m == NULL || (claim != NULL && !cas_is_quiet(o->cas, claim))) {
            explain(why, "node %u %s; see 'avocado member list'", o->node,
                    m == NULL ? "is no member" : "was heard a moment ago, and is not given up");
            return m == NULL ? ERR_USAGE : ERR_POLICY;
        }
        incarnation = m->incarnation;
        (void)cas_loss_check_reached(o->cas, m, objection(o));
        if (!o->is_estimate && (o->refusal.text[0] == '\0' || o->is_forced)) {
            cas_troubles_declare_gone(o->cas, o->node);
        }
    } else if (!o->is_estimate && keeping_place(&o->cas->cluster, incarnation) >= 0) {
        /* A supervisor says so, and is about to start the node again. */
        cas_troubles_hear_machine(
            o->cas, o->cas->cluster.members[keeping_place(&o->cas->cluster, incarnation)].node);
    }
    cas_troubles_hear_end(o->cas, cas_number(json_object_get(o->body, "ended"), "node"), o->body);
    register_on_lost(r, incarnation);
    return OK;
}

/* CAS-54. Unlike an invite, this leaves the members alone, so it also serves for nodes that run. */
static enum err order_machines(struct config_register *r, struct order *o, struct explain *why)
{
    const json_t *entry;
    size_t i;

    explain(why, "name each machine by its node and the hash of its key, once all seats are taken");
    json_array_foreach(json_object_get(o->body, "machines"), i, entry)
    {
        const struct register_wish *wish = register_wish_find(r, cas_number(entry, "node"));
        const char *key = field_text(entry, "key");
        struct cas_machine m = {.enrolled_s = o->cas->clock.time_s};

        if (cas_vacancies(o->cas) > 0 ||
            !hex_decode(key, strlen(key), HEX_LOWER, m.key_hash, sizeof(m.key_hash))) {
            return ERR_USAGE;
        }
        if (wish == NULL) { /* The node was removed meanwhile, which its machine will hear. */
            continue;
        }
        m.place = *wish;
        if (!cas_fleet_set(o->fleet, &m)) {
            explain(why, "the cluster has too many machines; see 'avocado member remove'");
            return ERR_FULL;
        }
        o->changes_fleet = true;
        o->node++; /* The audit log shows how many. */
    }
    return OK;
}

static enum err order_replace_after(struct config_register *r, struct order *o, struct explain *why)
{
    const json_t *seconds = json_object_get(o->body, "seconds");

    (void)r;
    o->node = cas_number(o->body, "seconds"); /* for the audit log */
    if (!json_is_integer(seconds) ||
        (json_integer_value(seconds) != 0 && o->node < CAS_REPLACE_AFTER_MIN_S)) {
        explain(why, "a silent node is replaced after %d seconds or more, or with 0 never",
                CAS_REPLACE_AFTER_MIN_S);
        return ERR_USAGE;
    }
    o->changes_fleet = o->fleet->replace_after_s != o->node;
    o->fleet->replace_after_s = o->node;
    return OK;
}

/* MEM-13, for a caller that chooses by itself which process to stop. Changes nothing. */
static enum err order_spare(struct config_register *r, struct order *o, struct explain *why)
{
    int place = keeping_place(register_latest(r), cas_number(o->body, "incarnation"));
    const json_t *list = json_object_get(o->body, "sound");
    uint32_t sound = 0;

    for (size_t i = 0; i < json_array_size(list); i++) {
        json_int_t incarnation = json_integer_value(json_array_get(list, i));
        int at = incarnation < 1 || incarnation > UINT32_MAX
                     ? -1
                     : keeping_place(register_latest(r), (uint32_t)incarnation);

        sound |= at < 0 ? 0 : UINT32_C(1) << at;
    }
    if (place < 0 || !register_can_spare(r, (uint32_t)place, sound)) {
        explain(why, "too few other voters answer and hold everything, or something is changing");
        return ERR_POLICY;
    }
    return OK;
}

static enum err order_accept_loss(struct config_register *r, struct order *o, struct explain *why)
{
    struct ledger *l = &o->cas->disks.ledger;
    bool was_given_up[CLUSTER_MAX] = {false};
    enum err err;

    for (uint32_t i = 0; i < l->disks_n; i++) {
        was_given_up[i] = l->disk[i].is_given_up;
    }
    (void)cas_loss_check(o->cas, objection(o));
    cas_disks_give_up(o->cas, r);
    err = register_accept_loss(r, why);
    if (err != OK || o->is_estimate || (o->refusal.text[0] != '\0' && !o->is_forced)) {
        for (uint32_t i = 0; i < l->disks_n; i++) {
            l->disk[i].is_given_up = was_given_up[i];
        }
    }
    o->loss = err == OK ? cas_loss_json(o->cas, r) : NULL;
    return err;
}

static const struct order_kind {
    const char *name;
    enum err (*act)(struct config_register *r, struct order *o, struct explain *why);
    bool moves_data;
} orders[] = {
    {"add", order_add, true},          {"remove", order_remove, true},
    {"replace", order_replace, true},  {"cancel", order_cancel, true},
    {"factor", order_factor, true},    {"zone", order_zone, true},
    {"split", order_split, true},      {"grow", order_grow, true},
    {"lost", order_lost, false},       {"accept-loss", order_accept_loss, false},
    {"spare", order_spare, false},     {"replace-after", order_replace_after, false},
    {"workers", order_workers, false}, {"machines", order_machines, false},
};

static const struct order_kind *find_order(const char *name)
{
    for (size_t i = 0; i < countof(orders); i++) {
        if (strcmp(orders[i].name, name) == 0) {
            return &orders[i];
        }
    }
    return NULL;
}

/* Like the answer to any order, it also has the cluster's standing. */
static void answer_estimate(struct cas_turn *t, const struct order_kind *kind,
                            const struct config_register *next, struct order *o)
{
    json_t *answer = cas_standing_json(t->c);
    json_t *estimate = o->loss != NULL ? json_incref(o->loss) : json_object();

    if (kind->moves_data) {
        (void)json_object_update_new(
            estimate, cas_cost_json(t->c, next, field_unsigned(o->body, "host_memory")));
    }
    if (o->refusal.text[0] != '\0' && !o->is_forced) {
        (void)json_object_set_new(estimate, "refusal", json_string(o->refusal.text));
    }
    /* After each new configuration, members take some seconds to say whom they miss. */
    if (kind->act == order_lost) {
        (void)json_object_set_new(estimate, "waits", json_boolean(o->refusal.text[0] != '\0'));
    }
    (void)json_object_set_new(answer, "estimate", estimate);
    (void)json_object_set_new(answer, "node", json_integer(o->node));
    cas_answer(t, 200, answer);
}

static void commit(struct cas_turn *t, const struct order_kind *kind, struct cas_change *next,
                   const struct order *o)
{
    struct cas_batch b;

    if (next->reg.version != t->c->reg.version && !cas_is_founded(t)) {
        return;
    }
    cas_batch_start(t->c, &b);
    if (next->reg.version != t->c->reg.version || o->changes_fleet) {
        const bool overrides = o->refusal.text[0] != '\0' && field_flag(o->body, "force");

        cas_batch_audit(&b, t->r->now_s, "member", cas_actor(t), "%s %u%s", kind->name,
                        o->node == 0 ? cas_number(t->body, "incarnation") : o->node,
                        overrides ? ", forced" : "");
    }
    if (o->changes_fleet ? cas_change_commit(t, next, &b)
                         : cas_register_commit(t, &next->reg, &b)) {
        json_t *answer = cas_standing_json(t->c);

        (void)json_object_set_new(answer, "node", json_integer(o->node));
        cas_answer(t, 200, answer);
    }
}

void cas_on_member(struct cas_turn *t)
{
    struct cas_change next = cas_change_start(t->c);
    struct order o = {.cas = t->c,
                      .body = t->body,
                      .node = cas_number(t->body, "node"),
                      .fleet = &next.fleet,
                      .is_estimate = field_is(t->body, "do", "estimate"),
                      .is_forced = field_flag(t->body, "force")};
    const struct order_kind *kind;
    const char *what = NULL;
    struct explain why = {0};
    enum err err;

    if (!cas_is_owner(t) || (what = cas_text(t, o.is_estimate ? "order" : "do")) == NULL) {
        return;
    }
    kind = find_order(what);
    if (kind == NULL) {
        cas_refuse(t, 400, "USAGE", "no order '%.32s'", what);
        return;
    }
    err = kind->act(&next.reg, &o, &why);
    if (err == OK && kind->moves_data && next.reg.version != t->c->reg.version) {
        (void)cas_cost_check(t->c, &next.reg, objection(&o));
    }
    if (err != OK) {
        cas_refuse(t, err == ERR_USAGE ? 400 : 409, err_name(err), "%s", why.text);
    } else if (o.is_estimate) {
        answer_estimate(t, kind, &next.reg, &o);
    } else if (o.refusal.text[0] != '\0' && !o.is_forced) {
        cas_refuse(t, 409, "POLICY", "%s. --force overrides this check", o.refusal.text);
    } else if (kind->act != order_zone) {
        commit(t, kind, &next, &o);
    } else if (cas_zones_order(t)) { /* That also stores the zones of the CAS's members. */
        cas_answer(t, 200, cas_standing_json(t->c));
    }
    json_decref(o.loss);
}
