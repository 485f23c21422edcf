// SPDX-License-Identifier: Apache-2.0
/* The requests about members: reports, their list, and the owner's orders. CAS-50 to CAS-54 */
#include "trusted/cas/cas_internal.h"

#include "os/json_field.h"
#include "trusted/membership/growth.h"
#include "trusted/membership/keeping.h"

#include <stdlib.h>

/* ---- members ---- */

/* Everybody's word again: a member may have copied in an epoch that becomes active only now. */
static void hear_all(const struct cas *c, struct config_register *r)
{
    for (uint32_t i = 0; i < 2 * c->claims_n; i++) { /* installed by all, then copied */
        const struct cas_claim *m = &c->claim[i % c->claims_n];

        keeping_hear(r, &(struct keeping_report){.incarnation = m->incarnation,
                                                 .epoch = m->installed,
                                                 .installed = m->installed,
                                                 .copied = m->copied});
    }
}

/* A list of numbers as a set; what is no group is nobody's. */
static uint64_t groups_of(const json_t *list)
{
    uint64_t groups = 0;

    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *number = json_array_get(list, i);
        json_int_t group = json_is_integer(number) ? json_integer_value(number) : -1;

        groups |= group < 0 || group >= GROUPS_MAX ? 0 : UINT64_C(1) << group;
    }
    return groups;
}

/* CAS-55: a member wants to end. It may if a majority of every group is left without it and without
 * those who were told so before and still run. A member that has lost keys goes first, because its
 * successor needs the others to copy from. */
static bool may_leave(struct cas *c, const struct cas_claim *claim)
{
    uint32_t gone[CLUSTER_MAX], n = 0;

    for (uint32_t i = 0; i < c->claims_n; i++) {
        if (c->claim[i].leaves || &c->claim[i] == claim) {
            gone[n++] = c->claim[i].incarnation;
        }
    }
    return register_survives(&c->reg, gone, n) &&
           (claim->leaves || claim->keys_lost != 0 || cas_damaged(c) == 0);
}

/* CAS-67: a former member is shown the configuration without it, on which it ends (MEM-10). Its
 * peers do not dial it any more, so it might never hear of that. Release 0.1 expects a refusal. */
static bool dismiss(struct cas_turn *t)
{
    json_t *answer;

    if (!(t->has_name || t->is_late) || t->name.role != ROLE_REPLICA ||
        keeping_place(&t->c->cluster, t->name.incarnation) >= 0 ||
        json_object_get(t->body, "misses") == NULL) {
        return false;
    }
    answer = cas_public(t->c);
    (void)json_object_del(answer, "revoked");
    cas_answer(t, 200, answer);
    return true;
}

/* MEM-4, MEM-7: in which epoch all shards of the member work, and which groups it has copied there.
 * The member says so itself, and its program was measured. */
void cas_on_report(struct cas_turn *t)
{
    json_int_t installed = field_number(t->body, "installed");
    struct config_register next = t->c->reg;
    struct cas_claim *claim = NULL;
    struct cas_batch b;
    json_t *answer;

    if (dismiss(t) || !cas_is_current(t)) {
        return;
    }
    claim = t->name.role == ROLE_REPLICA ? cas_find_claim(t->c, t->name.incarnation) : NULL;
    if (claim == NULL || installed < 1) {
        cas_refuse(t, 400, "MALFORMED", "a replica reports the epoch that it works under");
        return;
    }
    if (!cas_level_read(t, &claim->levels)) {
        return;
    }
    cas_ca_heard(t);
    cas_care_hear(t);
    claim->installed = (uint64_t)installed;
    claim->copied = groups_of(json_object_get(t->body, "copied"));
    claim->misses = cas_number(t->body, "misses");
    claim->reports_misses = json_object_get(t->body, "misses") != NULL;
    claim->outlives_losses = true;
    claim->acl_version = field_unsigned(t->body, "acl");
    cas_hear_keys(claim, t->body);
    cas_limits_hear(claim, t->body);
    cas_troubles_hear_report(t->c, claim->incarnation, t->body);
    if (!cas_floor_hear(t, &claim->gateways)) {
        return;
    }
    hear_all(t->c, &next);
    cas_batch_start(t->c, &b);
    cas_disks_hear(t, &next, &b);
    if (!cas_register_commit(t, &next, &b) || !cas_heal(t)) {
        return;
    }
    answer = cas_public(t->c);
    cas_disks_answer(t, answer);
    cas_troubles_answer(t->c, answer);
    claim = cas_find_claim(t->c, t->name.incarnation); /* they may have moved */
    if (claim != NULL) {
        claim->leaves = field_flag(t->body, "leaves") && may_leave(t->c, claim);
    }
    if (json_object_get(t->body, "leaves") != NULL) {
        (void)json_object_set_new(answer, "may_leave",
                                  json_boolean(claim == NULL || claim->leaves));
    }
    cas_answer(t, 200, answer);
}

static const char *const health_names[] = {[REGISTER_HEALTH_NONE] = "none",
                                           [REGISTER_HEALTH_WHOLE] = "whole",
                                           [REGISTER_HEALTH_CHANGING] = "changing",
                                           [REGISTER_HEALTH_MAJORITY_LOST] = "majority_lost"};

static json_t *member_json(struct cas *c, uint32_t place)
{
    const struct cluster_member *m = &c->cluster.members[place];
    const struct cas_claim *claim = cas_find_claim(c, m->incarnation);
    json_t *levels = claim == NULL || claim->installed == 0 /* it has not reported yet */
                         ? json_null()
                         : json_pack("[i,i]", (int)claim->levels.oldest, (int)claim->levels.newest);

    return json_pack("{s:o,s:s}", "levels", levels, "program", claim == NULL ? "" : claim->program);
}

/* Where the cluster stands, with the configuration to hand out. */
static json_t *standing_json(struct cas *c)
{
    const struct config_register *r = &c->reg;
    json_t *o = cas_public(c), *members = json_array();
    struct register_moves moves = register_moves(r);
    const struct reach reach = cas_reach(c);
    bool lacks_voter = cas_vacancies(c) > 0;
    struct explain why = {0};

    if (register_health(r) != REGISTER_HEALTH_CHANGING || !cas_troubles_progress(c, &reach, &why)) {
        register_explain(r, &why);
    }
    for (uint32_t i = 0; cas_vacancies(c) == 0 && i < c->cluster.members_n; i++) {
        const struct cas_claim *claim = cas_find_claim(c, c->cluster.members[i].incarnation);
        json_t *member = member_json(c, i);

        cas_describe_member(c, &reach, i, member);
        cas_limits_describe_member(claim, member);
        (void)json_array_append_new(members, member);
        lacks_voter |=
            (cluster_voters(&c->cluster) >> i & 1) != 0 && claim != NULL && cas_is_quiet(c, claim);
    }
    (void)json_object_set_new(o, "health", json_string(health_names[register_health(r)]));
    (void)json_object_set_new(o, "what", json_string(why.text));
    (void)json_object_set_new(o, "replication_factor", json_integer(r->replication_factor));
    (void)json_object_set_new(o, "groups", json_integer(c->cluster.groups_n));
    (void)json_object_set_new(o, "groups_moving", json_integer(moves.groups));
    (void)json_object_set_new(o, "copies_under_way", json_integer(moves.copying));
    (void)json_object_set_new(o, "groups_lost", json_integer(moves.lost));
    (void)json_object_set_new(o, "losses_accepted", json_integer(r->losses_accepted));
    (void)json_object_set_new(o, "members", members);
    cas_level_describe(c, o);
    cas_limits_describe(c, o);
    cas_seats_describe(c, o);
    (void)cas_roster_describe(c, o);
    cas_describe_state(c, &reach, o);
    if (lacks_voter && register_health(r) == REGISTER_HEALTH_WHOLE) {
        (void)json_object_set(o, "health", json_object_get(o, "state"));
        (void)json_object_set(o, "what", json_object_get(o, "advice"));
    }
    cas_disks_advise(c, o);
    cas_troubles_describe(c, &reach, o);
    return o;
}

void cas_on_members(struct cas_turn *t)
{
    if ((t->has_key && memcmp(t->key_hash, t->c->owner_hash, sizeof(t->key_hash)) == 0) ||
        (!t->has_name && cas_operator_may(t)) || cas_is_current(t)) {
        json_t *standing = standing_json(t->c), *members = json_object_get(standing, "members");

        /* The operator must not remove a node whose keys the others have no memory for. */
        for (uint32_t i = 0; t->is_operator && i < json_array_size(members); i++) {
            cas_troubles_describe_usage(t->c, i, json_array_get(members, i));
        }
        cas_answer(t, 200, standing);
    }
}

/* ---- the owner's orders, CAS-52 ---- */

struct order {
    struct cas *cas;
    const json_t *body;
    uint32_t node;
    struct cas_fleet *fleet; /* the next one */
    bool changes_fleet;
};

/* A new node; 0: the lowest number that is free. */
static enum err describe(struct config_register *r, struct order *o, uint32_t node,
                         struct register_wish *ret, struct explain *why)
{
    const struct cas_machine *absent = cas_fleet_find(o->fleet, node);

    if (absent != NULL && json_object_get(o->body, "address") == NULL) {
        *ret = absent->place;
    } else if (!cas_place_read(o->body, r->current.shards, ret)) {
        explain(why, "say where the node is to be: address (a literal), control_port, data_port");
        return ERR_USAGE;
    }
    o->node = ret->node = node == 0 ? cas_free_node(o->cas) : node;
    o->changes_fleet = cas_fleet_forget(o->fleet, o->node); /* an absent machine of that number */
    TRY(json_object_get(o->body, "zone") == NULL ? OK : cas_zones_check_level(o->cas, why));
    return cas_zones_take_node(o->cas, r, o->node, o->body, why);
}

static enum err order_add(struct config_register *r, struct order *o, struct explain *why)
{
    struct register_wish w;

    TRY(describe(r, o, o->node, &w, why));
    return register_wish_add(r, &w, why);
}

static enum err order_remove(struct config_register *r, struct order *o, struct explain *why)
{
    o->changes_fleet = cas_fleet_forget(o->fleet, o->node);
    if (o->changes_fleet && (cas_vacancies(o->cas) > 0 || register_wish_find(r, o->node) == NULL)) {
        return OK;
    }
    return register_wish_remove(r, o->node, why);
}

static enum err order_replace(struct config_register *r, struct order *o, struct explain *why)
{
    struct register_wish w;
    uint32_t old = o->node;

    TRY(describe(r, o, cas_number(o->body, "by"), &w, why));
    o->changes_fleet |= cas_fleet_forget(o->fleet, old);
    return register_wish_replace(r, old, &w, why);
}

static enum err order_factor(struct config_register *r, struct order *o, struct explain *why)
{
    return register_wish_factor(r, o->node, why);
}

static enum err order_split(struct config_register *r, struct order *o, struct explain *why)
{
    o->node = cas_number(o->body, "groups"); /* for the audit log */
    TRY(register_split(r, o->node, field_flag(o->body, "hash_tags"), why));
    return cas_limits_check_split(o->cas, o->node, register_latest(r)->uses_hash_tags, why);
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
    }
    cas_troubles_hear_end(o->cas, cas_number(json_object_get(o->body, "ended"), "node"), o->body);
    register_on_lost(r, incarnation);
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

/* MEM-13, for supervisors of releases before 0.3, which choose by themselves. Changes nothing. */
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
    cas_disks_give_up(o->cas, r);
    return register_accept_loss(r, why);
}

static const struct {
    const char *name;
    enum err (*act)(struct config_register *r, struct order *o, struct explain *why);
} orders[] = {
    {"add", order_add},         {"remove", order_remove},
    {"replace", order_replace}, {"factor", order_factor},
    {"lost", order_lost},       {"accept-loss", order_accept_loss},
    {"spare", order_spare},     {"replace-after", order_replace_after},
    {"split", order_split},
};

void cas_on_member(struct cas_turn *t)
{
    struct cas_change next = cas_change_start(t->c);
    struct order o = {
        .cas = t->c, .body = t->body, .node = cas_number(t->body, "node"), .fleet = &next.fleet};
    const char *what = NULL;
    struct explain why = {0};
    struct cas_batch b;
    size_t i = 0;
    enum err err;

    if (!cas_is_owner(t) || (what = cas_text(t, "do")) == NULL) {
        return;
    }
    if (strcmp(what, "zone") == 0) {
        if (cas_zones_order(t)) {
            cas_answer(t, 200, standing_json(t->c));
        }
        return;
    }
    while (i < sizeof(orders) / sizeof(orders[0]) && strcmp(orders[i].name, what) != 0) {
        i++;
    }
    if (i == sizeof(orders) / sizeof(orders[0])) {
        cas_refuse(t, 400, "USAGE", "no order '%.32s'", what);
        return;
    }
    err = orders[i].act(&next.reg, &o, &why);
    if (err != OK) {
        cas_refuse(t, err == ERR_USAGE ? 400 : 409, err_name(err), "%s", why.text);
        return;
    }
    if (next.reg.version != t->c->reg.version && !cas_is_founded(t)) {
        return;
    }
    cas_batch_start(t->c, &b);
    if (next.reg.version != t->c->reg.version || o.changes_fleet) {
        cas_batch_audit(&b, t->r->now_s, "member", cas_actor(t), "%s %u", orders[i].name,
                        o.node == 0 ? cas_number(t->body, "incarnation") : o.node);
    }
    if (o.changes_fleet ? cas_change_commit(t, &next, &b) : cas_register_commit(t, &next.reg, &b)) {
        json_t *answer = standing_json(t->c);

        (void)json_object_set_new(answer, "node", json_integer(o.node));
        cas_answer(t, 200, answer);
    }
}

/* ---- CAS-40: an empty beginning ---- */

/* The members as the request wants them, else as they were. */
static bool read_beginning(struct cas_turn *t, struct cluster *ret)
{
    const char *text = json_string_value(json_object_get(t->body, "configuration"));
    struct explain why = {0};

    *ret = t->c->reg.current;
    if (text == NULL) {
        return true;
    }
    if (cluster_parse(text, strlen(text), ret, &why) != OK) {
        cas_refuse(t, 400, "MALFORMED", "configuration: %s", why.text);
        return false;
    }
    if (strcmp(ret->members[0].address, CLUSTER_VACANT) == 0) {
        cas_refuse(t, 403, "POLICY", "only the first configuration may have vacant seats");
        return false;
    }
    if (memcmp(ret->id, t->c->cluster.id, sizeof(ret->id)) != 0) {
        cas_refuse(t, 403, "POLICY", "the configuration is of another cluster");
        return false;
    }
    if (ret->eviction.mode != EVICTION_NONE && t->c->cluster.level < LEVEL_0_3) {
        cas_refuse(t, 409, "LEVEL", "eviction needs release 0.3; finish 'avocado upgrade' first");
        return false;
    }
    if (ret->uses_hash_tags && t->c->cluster.level < LEVEL_0_6) {
        cas_refuse(t, 409, "LEVEL", "hash tags need release 0.6; finish 'avocado upgrade' first");
        return false;
    }
    if (ret->groups_n == t->c->cluster.groups_n && ret->shards == t->c->cluster.shards) {
        ret->groups_first = t->c->cluster.groups_first; /* Older clients may still be running. */
    }
    return true;
}

void cas_on_epoch(struct cas_turn *t)
{
    struct config_register next = t->c->reg;
    struct cluster first;
    struct explain why = {0};
    struct cas_batch b;

    if (!cas_is_owner(t)) {
        return;
    }
    if (!field_flag(t->body, "accept_data_loss")) {
        cas_refuse(t, 403, "DATA_AT_RISK",
                   "a new epoch of new members starts empty: say \"accept_data_loss\": true if no "
                   "replica runs any more");
        return;
    }
    if (!read_beginning(t, &first)) {
        return;
    }
    for (uint32_t i = 0; i < t->c->reg.current.members_n; i++) {
        register_on_lost(&next, t->c->reg.current.members[i].incarnation);
    }
    for (uint32_t i = 0; i < t->c->reg.next.members_n; i++) {
        register_on_lost(&next, t->c->reg.next.members[i].incarnation);
    }
    if (register_found_again(&next, &first, &why) != OK) {
        cas_refuse(t, 409, "POLICY", "%s", why.text);
        return;
    }
    cas_batch_start(t->c, &b);
    cas_batch_audit(&b, t->r->now_s, "found again", "owner", "epoch %llu, empty",
                    (unsigned long long)register_latest(&next)->epoch);
    if (cas_register_commit(t, &next, &b)) {
        cas_answer(t, 200, standing_json(t->c));
    }
}
