// SPDX-License-Identifier: Apache-2.0
/* The requests about members: reports, their list, and an empty beginning. CAS-50 to CAS-54 */
#include "trusted/cas/cas_internal.h"

#include "os/json_field.h"
#include "trusted/cas/orders/cas_loss.h"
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

/* CAS-55: machines that stop their nodes at the same moment all see a healthy cluster, and so does
 * one that stops just after another node has failed. So only one gets the turn, and it is told when
 * the other voters were last heard. */
void cas_on_turn(struct cas_turn *t)
{
    enum { TURN_S = 15 }; /* By then the others see that it has left. */
    struct cas *c = t->c;
    const struct cas_machine *machine = cas_machine_of_key(t);
    uint64_t heard_s = UINT32_MAX;
    uint32_t taken_by = 0, unheard = 0;
    struct cas_claim *own = NULL;

    if (machine == NULL) {
        cas_refuse(t, 403, "POLICY", "only a machine that has joined asks for a turn to stop");
        return;
    }
    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cluster_member *m = &c->cluster.members[i];
        struct cas_claim *claim = cas_find_claim(c, m->incarnation);

        if (claim == NULL || (cluster_voters(&c->cluster) >> i & 1) == 0) {
            continue;
        }
        if (m->node == machine->place.node) {
            own = claim;
            continue;
        }
        taken_by = c->clock.steady_s < claim->turn_until_s ? m->node : taken_by;
        if (claim->seen_s < heard_s) {
            heard_s = claim->seen_s;
            unheard = m->node;
        }
    }
    if (own == NULL) { /* It has no vote, so nothing depends on it. */
        cas_answer(t, 200, json_object());
        return;
    }
    if (taken_by == 0) {
        own->turn_until_s = c->clock.steady_s + TURN_S;
    }
    cas_answer(t, 200,
               json_pack("{s:I,s:I,s:I,s:I}", "taken_by", (json_int_t)taken_by, "unheard",
                         (json_int_t)unheard, "heard_s", (json_int_t)heard_s, "now_s",
                         (json_int_t)c->clock.steady_s));
}

/* CAS-67: a former member is shown the configuration without it, on which it ends (MEM-10). Its
 * peers do not dial it any more, so it might never hear of that. */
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

json_t *cas_standing_json(struct cas *c)
{
    const struct config_register *r = &c->reg;
    json_t *o = cas_public(c), *members = json_array();
    struct register_moves moves = register_moves(r);
    const struct reach reach = cas_reach(c);
    const enum register_health health = cas_loss_health(c);
    bool lacks_voter = cas_vacancies(c) > 0;
    struct explain why = {0};

    if (health != REGISTER_HEALTH_CHANGING || !cas_troubles_progress(c, &reach, &why)) {
        cas_loss_explain(c, &why);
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
    (void)json_object_set_new(o, "health", json_string(health_names[health]));
    (void)json_object_set_new(o, "what", json_string(why.text));
    (void)json_object_set_new(o, "replication_factor", json_integer(r->replication_factor));
    (void)json_object_set_new(o, "groups", json_integer(c->cluster.groups_n));
    (void)json_object_set_new(o, "groups_moving", json_integer(moves.groups));
    (void)json_object_set_new(o, "copies_under_way", json_integer(moves.copying));
    (void)json_object_set_new(o, "groups_lost", json_integer(cas_loss_groups(c)));
    (void)json_object_set_new(o, "losses_accepted", json_integer(r->losses_accepted));
    (void)json_object_set_new(o, "members", members);
    cas_level_describe(c, o);
    cas_limits_describe(c, o);
    cas_seats_describe(c, o);
    (void)cas_roster_describe(c, o);
    cas_describe_state(c, &reach, o);
    if (lacks_voter && health == REGISTER_HEALTH_WHOLE) {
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
        json_t *standing = cas_standing_json(t->c), *members = json_object_get(standing, "members");

        /* The operator must not remove a node whose keys the others have no memory for. */
        for (uint32_t i = 0; t->is_operator && i < json_array_size(members); i++) {
            cas_troubles_describe_usage(t->c, i, json_array_get(members, i));
        }
        cas_answer(t, 200, standing);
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
    if (ret->groups_n == t->c->cluster.groups_n && ret->shards == t->c->cluster.shards) {
        ret->shards_first = t->c->cluster.shards_first;
        ret->groups_first = t->c->cluster.groups_first;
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
        cas_answer(t, 200, cas_standing_json(t->c));
    }
}
